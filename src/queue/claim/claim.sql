-- Leases due deliveries, each under a claim token of its own. due.rs explains what it costs.
--
-- The parameters and the words in braces are listed at the end, because pg_stat_activity shows only the first kilobyte.
-- connection/plans.rs explains the planner hints.

-- 1. Read the state of the channel. `l.owner > ''` leaves out the lane that holds the channel's own budget. A row of
-- delivery_releases that is due at -infinity names an ordering key that is still to be unblocked.
-- The channel counts as held if the database is not the one that this process has checked: see restore/watch.rs.
-- Planner hint: each `order by` chooses an index: database_marks_pkey, delivery_releases_of_keys and delivery_wakes_pkey.
with channel as materialized (
    select exists (select from postrider.channels c where c.name = $1 and c.held_since is not null)
               or ($15 <> array(select m.xmin::text || pg_catalog.pg_relation_filepath(m.tableoid)
                                       || (' ' || 'postrider.deliveries'::pg_catalog.regclass::bigint::text)
                                  from postrider.database_marks m order by m.id)) is true as is_held,
           exists (select from postrider.delivery_lanes l where l.channel = $1 and l.owner > '')
               or exists (select from postrider.delivery_holds h where h.channel = $1)
               or exists (select from postrider.owner_rates r where r.channel = $1) as has_lanes,
           (select true from postrider.delivery_releases r
             where r.channel = $1 and r.due_at = '-infinity' order by r.ordering_key limit 1) is true
               or (select true from postrider.delivery_wakes w
                    where w.channel = $1 and w.due_at <= statement_timestamp() order by w.due_at limit 1) is true
               or exists (select from postrider.postponed_cancels) as has_postponed),

-- 2. Find and lock the candidates. A due delivery that still has a claim token is one whose lease ran out. If an earlier
-- lease ran out too, it is a suspect.
found as (
    -- The longest due of each share.
   (select first.ctid, first.ready_at, first.event_id, first.is_suspect
      from unnest($8::text[], $9::bigint[], $10::timestamptz[], $11::boolean[]) as s (owner, most, ready_from, is_allowed)
     cross join lateral (
           select d.ctid, d.ready_at, d.event_id, d.claim_token is not null and d.lapsed_leases > 0 as is_suspect
             from postrider.deliveries d
            -- Planner hint: each branch repeats the condition of its index, deliveries_ready or deliveries_due.
            where case when {by_owner}
                       then (d.status = 'pending' and (d.claimable or d.parked)) is true
                            and d.channel = $1 and d.owner collate "C" = s.owner
                       else d.channel = $1 and d.status = 'pending' and d.claimable end
              and (select not channel.is_held from channel)
              and d.ready_at >= coalesce(s.ready_from, '-infinity'::timestamptz) and d.ready_at <= statement_timestamp()
              -- Only a case fixes the order. The tokens of all leases that still run could fill the server's lock table.
              and case when d.due_at > statement_timestamp() or {d_is_old} then false
                       when {for_mail} and not $14 and (
                            select octet_length(b.content) > $13 from postrider.bodies b where b.id = d.event_id) then false
                       -- A mail waits if an earlier mail to the same person must go first. An expired mail does not, because it will only fail.
                       -- Most people have no other mail. Checking that first costs a fraction of a call of earlier_mail.
                       -- Planner hint: the `order by` chooses the index deliveries_ready. It reads from the end, because
                       -- finished mail leaves dead entries at the front.
                       when {for_mail} and (
                            select true from postrider.deliveries other
                             where (other.status = 'pending' and (other.claimable or other.parked)) is true
                               and other.channel = $1 and other.owner collate "C" = d.owner and other.id <> d.id
                               and not {other_is_old}
                             order by other.ready_at desc limit 1) is true
                            and postrider.earlier_mail(
                                of_channel => $1, of_owner => d.owner, recorded => d.created_at, lease => $2::interval,
                                large => $13, is_claim => true) is not null
                            and (least(d.expires_at, (
                                 select a + c.max_age
                                   from postrider.age_start(since => d.status_since, channel => $1, owner => d.owner) a, postrider.channels c
                                  where c.name = $1)) < statement_timestamp()) is not true then false
                       when d.claim_token is null then true
                       -- A suspect waits until the lease of this process's last suspect has ended.
                       when d.lapsed_leases > 0 and exists (
                            select from postrider.deliveries last
                             where last.id = $3 and last.claim_token = $4
                               and last.due_at > statement_timestamp()) then false
                       -- If this lock is taken, the sending process still has to write the outcome: see outcome/locked.rs.
                       else pg_try_advisory_xact_lock(hashtextextended(d.claim_token::text, 0)) end
            order by d.ready_at
            limit s.most
              for update skip locked) first
     -- An owner may have been held or paced since the shares were allocated.
     where case when (select not channel.has_lanes from channel) then true
                when not {by_owner} then false
                when s.is_allowed
                then (select h.is_probed from postrider.delivery_holds h where h.channel = $1 and h.owner = s.owner) is not false
                else not coalesce((select true from postrider.delivery_holds h where h.channel = $1 and h.owner = s.owner),
                                  (select true from postrider.owner_rates r where r.channel = $1 and r.owner = s.owner),
                                  (select postrider.lane_state(l) <> 'free'
                                     from postrider.delivery_lanes l where l.channel = $1 and l.owner = s.owner),
                                  false) end
     limit $7)
     union all
    -- The deliveries that need no turn.
    select listed.ctid, listed.ready_at, listed.event_id, false
      from (select d.ctid, d.ready_at, d.event_id
              from postrider.deliveries d
             where {listed} and d.id = any ($12::uuid[]) and (select not channel.is_held from channel)
               and case when not (d.status = 'pending' and d.claimable and d.due_at <= statement_timestamp()) then false
                        when {d_is_old} then false
                        when (select not h.is_probed and (d.id = any (h.tests)) is not true
                                from postrider.delivery_holds h where h.channel = $1 and h.owner = d.owner) then false
                        when d.claim_token is null then true
                        when d.lapsed_leases > 0 then false
                        else pg_try_advisory_xact_lock(hashtextextended(d.claim_token::text, 0)) end
             limit cardinality($12::uuid[])
               for update skip locked) listed
     where {listed}),

-- 3. Mark the singles, which are the suspects and the large deliveries. A claim takes only the longest due of them,
-- and `ctid` breaks a tie.
due as materialized (
    select f.ctid, f.ready_at,
           f.is_suspect or ({for_mail} and (
               select octet_length(b.content) > $13 from postrider.bodies b where b.id = f.event_id) is true) as is_single
      from found f),

-- 4. Lease the candidates. claimed_row.rs reads the returned columns by position.
claimed as (
    update postrider.deliveries d
       set claim_token = encode($6::bytea || tidsend(d.ctid), 'hex')::uuid,
           attempt = d.attempt + 1,
           lapsed_leases = case when d.claim_token is null then 0 else least(d.lapsed_leases + 1, 6) end,
           -- After a lease that ran out, the next one is longer, so that a delivery that kills its workers backs off.
           due_at = statement_timestamp()
                    + case when d.claim_token is null then $2
                           else greatest($2, least($2 * (1 << least(d.lapsed_leases + 1, 6)), interval '1 hour')) end,
           -- A suspect goes to the end of the line. If it ends this process, the other suspects come first next time.
           ready_at = case when d.claim_token is not null and d.lapsed_leases > 0 then statement_timestamp() else d.ready_at end,
           -- If an operator has ended a delay early, the age counts from this attempt.
           status_since = (select a from postrider.age_start(
                               since => least(d.status_since, statement_timestamp()), channel => $1, owner => d.owner) a),
           claimable = true,
           -- On a claimed delivery, `parked` means that other replicas count this attempt for --owner-in-flight.
           parked = d.parked or $5
     -- Planner hint: unlike a join, the array allows only a look-up for each row.
     where d.ctid = any (array(
           select due.ctid
             from due
            where not due.is_single
               or not exists (select from due other
                               where other.is_single and (other.ready_at, other.ctid) < (due.ready_at, due.ctid))))
       -- A newer delivery has replaced it: see postponed_cancels.rs.
       and (d.dedup_key is null or not exists (select from postrider.postponed_cancels c where c.delivery = d.id))
 returning d.claim_token, d.id, d.owner, d.subject, d.ordering_key, d.destination, d.payload::text as payload,
           d.traceparent, d.attempt, d.attempts_at_retry, d.ready_at, statement_timestamp() as claimed_at,
           -- This count already includes the lease that has just run out.
           d.lapsed_leases >= 2 as suspect,
           -- Past its own maximum age it counts as older than any channel allows.
           (date_part('epoch', case when d.expires_at <= statement_timestamp() then interval '1000 years'
                                    else statement_timestamp() - d.status_since end) * 1000000)::bigint as age_micros,
           d.expires_at, {receiver_version} as receiver_version,
           case when {for_mail}
                then (select octet_length(b.content) from postrider.bodies b where b.id = d.event_id) end as body_bytes,
           -- An earlier attempt may have reached the receiver.
           {for_mail} and (d.lapsed_leases > 0 or array_to_string(d.history, ' ') ~ 'smtp_unanswered|sender_died') is true
               as was_unanswered,
           d.last_error is not null as has_error, d.event_id, d.metadata ->> 'delay_seconds' as delay_seconds)

-- 5. Return the state of the channel beside each lease, or alone if there is no lease.
select beside.has_lanes, beside.has_postponed, beside.singles_left, beside.server, claimed.*, beside.searched_at,
       -- Without a standby or an ordering key, the commit need not wait for the disk. This is evaluated once.
       (select set_config('synchronous_commit', 'off', true)
         where current_setting('synchronous_standby_names') = ''
           and not exists (select from claimed c where c.ordering_key is not null))
  from (select channel.has_lanes, channel.has_postponed,
               exists (select from due where due.is_single offset 1) as singles_left,
               case when current_setting('synchronous_standby_names') <> '' then pg_postmaster_start_time() end as server,
               case when not (channel.is_held or channel.has_lanes) then statement_timestamp() end as searched_at
          from channel
        -- Planner hint: with the offset, these columns are evaluated once, not for each row.
        offset 0) beside
  left join claimed on true

-- $1   the channel
-- $2   the duration of a lease
-- $3   the id of this process's last suspect
-- $4   the claim token of that suspect
-- $5   whether other replicas must be able to count these attempts
-- $6   the mark that all new tokens begin with; see give_back.rs
-- $7   the slots of all shares together
-- $8   for each share, its owner
-- $9   for each share, its slots
-- $10  for each share, the position at which its search begins; null is the front
-- $11  for each share, whether the owner's lane has allowed it
-- $12  the deliveries that need no turn, although their owners are held or paused
-- $13  the bytes above which a body is large. It is lower while the process has no room for a medium body either
-- $14  whether a delivery with a large body may begin
-- $15  the fingerprint that the database must have, or null
-- $16  in a database that may be a copy, the time of its old mail: see restore/mail.rs
--
-- The words in braces become true or false, so that PostgreSQL leaves the unused conditions out of its plan.
-- by_owner    each share is one owner's. Otherwise there is one share, of the whole channel
-- listed      $12 is not empty
-- for_mail    this is a mail channel. Otherwise $13 and $14 are null
-- receiver_version is the channel's own expression, or null.
-- d_is_old and other_is_old are false too, unless $16 is set. They then say whether that delivery came with the copy.
