-- The central statements of release 0.12.0, word for word. They record two deliveries of a key, claim the first in both
-- ways, deliver it, and make the second claimable; the last line says how both stand.
-- Both forms of the claim, and both of the success, have their other conditions switched on.

prepare record (uuid, text, text, text) as
            with event as (
                 insert into postrider.events (id, kind, payload) select $1, $2, $3::jsonb where $2 is not null)
             select postrider.record_deliveries(event => $1, wanted => array(
                 select n from pg_catalog.json_populate_recordset(null::postrider.new_delivery, $4::json) n));

prepare claim (text, interval, uuid, uuid, boolean, bytea, bigint, text[], bigint[], timestamptz[], boolean[], uuid[],
    integer, boolean, bigint[]) as
-- Leases due deliveries, each under a claim token of its own. due.rs explains what it costs.
--
-- The parameters and the words in braces are listed at the end, because pg_stat_activity shows only the first kilobyte.
-- connection/plans.rs explains the planner hints.

-- 1. Read the state of the channel. `l.owner > ''` leaves out the lane that holds the channel's own budget. A row of
-- delivery_releases that is due at -infinity names an ordering key that is still to be unblocked.
-- The channel counts as held if the database is not the one that this process has checked: see restore/watch.rs.
-- Planner hint: each `order by` chooses an index, delivery_releases_of_keys and delivery_wakes_pkey.
with channel as materialized (
    select exists (select from postrider.channels c
                    where c.name = $1 and (c.held_since is not null or c.served_in <> $15::bigint[]))
               or ($15 <> array[(select b.oid::bigint from pg_catalog.pg_database b where b.datname = pg_catalog.current_database()),
                                'postrider.deliveries'::pg_catalog.regclass::bigint]) is true as is_held,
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
            where case when false
                       then (d.status = 'pending' and (d.claimable or d.parked)) is true
                            and d.channel = $1 and d.owner collate "C" = s.owner
                       else d.channel = $1 and d.status = 'pending' and d.claimable end
              and (select not channel.is_held from channel)
              and d.ready_at >= coalesce(s.ready_from, '-infinity'::timestamptz) and d.ready_at <= statement_timestamp()
              -- Only a case fixes the order. The tokens of all leases that still run could fill the server's lock table.
              and case when d.due_at > statement_timestamp() then false
                       when true and not $14 and (
                            select octet_length(b.content) > $13 from postrider.bodies b where b.id = d.event_id) then false
                       -- A mail waits if an earlier mail to the same person must go first. An expired mail does not, because it will only fail.
                       -- Most people have no other mail. Checking that first costs a fraction of a call of earlier_mail.
                       -- Planner hint: the `order by` chooses the index deliveries_ready. It reads from the end, because
                       -- finished mail leaves dead entries at the front.
                       when true and (
                            select true from postrider.deliveries other
                             where (other.status = 'pending' and (other.claimable or other.parked)) is true
                               and other.channel = $1 and other.owner collate "C" = d.owner and other.id <> d.id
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
                when not false then false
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
             where true and d.id = any ($12::uuid[]) and (select not channel.is_held from channel)
               and case when not (d.status = 'pending' and d.claimable and d.due_at <= statement_timestamp()) then false
                        when (select not h.is_probed and (d.id = any (h.tests)) is not true
                                from postrider.delivery_holds h where h.channel = $1 and h.owner = d.owner) then false
                        when d.claim_token is null then true
                        when d.lapsed_leases > 0 then false
                        else pg_try_advisory_xact_lock(hashtextextended(d.claim_token::text, 0)) end
             limit cardinality($12::uuid[])
               for update skip locked) listed
     where true),

-- 3. Mark the singles, which are the suspects and the large deliveries. A claim takes only the longest due of them,
-- and `ctid` breaks a tie.
due as materialized (
    select f.ctid, f.ready_at,
           f.is_suspect or (true and (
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
           d.expires_at,
           case when true
                then (select octet_length(b.content) from postrider.bodies b where b.id = d.event_id) end as body_bytes,
           -- An earlier attempt may have reached the receiver.
           true and (d.lapsed_leases > 0 or array_to_string(d.history, ' ') ~ 'smtp_unanswered|sender_died') is true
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
-- $15  the OIDs that the database and its table of deliveries must have, or null
--
-- The words in braces become true or false, so that PostgreSQL leaves the unused conditions out of its plan.
-- by_owner    each share is one owner's. Otherwise there is one share, of the whole channel
-- listed      $12 is not empty
-- for_mail    this is a mail channel. Otherwise $13 and $14 are null
;

prepare claim_by_owner (text, interval, uuid, uuid, boolean, bytea, bigint, text[], bigint[], timestamptz[], boolean[], uuid[],
    integer, boolean, bigint[]) as
-- Leases due deliveries, each under a claim token of its own. due.rs explains what it costs.
--
-- The parameters and the words in braces are listed at the end, because pg_stat_activity shows only the first kilobyte.
-- connection/plans.rs explains the planner hints.

-- 1. Read the state of the channel. `l.owner > ''` leaves out the lane that holds the channel's own budget. A row of
-- delivery_releases that is due at -infinity names an ordering key that is still to be unblocked.
-- The channel counts as held if the database is not the one that this process has checked: see restore/watch.rs.
-- Planner hint: each `order by` chooses an index, delivery_releases_of_keys and delivery_wakes_pkey.
with channel as materialized (
    select exists (select from postrider.channels c
                    where c.name = $1 and (c.held_since is not null or c.served_in <> $15::bigint[]))
               or ($15 <> array[(select b.oid::bigint from pg_catalog.pg_database b where b.datname = pg_catalog.current_database()),
                                'postrider.deliveries'::pg_catalog.regclass::bigint]) is true as is_held,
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
            where case when true
                       then (d.status = 'pending' and (d.claimable or d.parked)) is true
                            and d.channel = $1 and d.owner collate "C" = s.owner
                       else d.channel = $1 and d.status = 'pending' and d.claimable end
              and (select not channel.is_held from channel)
              and d.ready_at >= coalesce(s.ready_from, '-infinity'::timestamptz) and d.ready_at <= statement_timestamp()
              -- Only a case fixes the order. The tokens of all leases that still run could fill the server's lock table.
              and case when d.due_at > statement_timestamp() then false
                       when true and not $14 and (
                            select octet_length(b.content) > $13 from postrider.bodies b where b.id = d.event_id) then false
                       -- A mail waits if an earlier mail to the same person must go first. An expired mail does not, because it will only fail.
                       -- Most people have no other mail. Checking that first costs a fraction of a call of earlier_mail.
                       -- Planner hint: the `order by` chooses the index deliveries_ready. It reads from the end, because
                       -- finished mail leaves dead entries at the front.
                       when true and (
                            select true from postrider.deliveries other
                             where (other.status = 'pending' and (other.claimable or other.parked)) is true
                               and other.channel = $1 and other.owner collate "C" = d.owner and other.id <> d.id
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
                when not true then false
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
             where true and d.id = any ($12::uuid[]) and (select not channel.is_held from channel)
               and case when not (d.status = 'pending' and d.claimable and d.due_at <= statement_timestamp()) then false
                        when (select not h.is_probed and (d.id = any (h.tests)) is not true
                                from postrider.delivery_holds h where h.channel = $1 and h.owner = d.owner) then false
                        when d.claim_token is null then true
                        when d.lapsed_leases > 0 then false
                        else pg_try_advisory_xact_lock(hashtextextended(d.claim_token::text, 0)) end
             limit cardinality($12::uuid[])
               for update skip locked) listed
     where true),

-- 3. Mark the singles, which are the suspects and the large deliveries. A claim takes only the longest due of them,
-- and `ctid` breaks a tie.
due as materialized (
    select f.ctid, f.ready_at,
           f.is_suspect or (true and (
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
           d.expires_at,
           case when true
                then (select octet_length(b.content) from postrider.bodies b where b.id = d.event_id) end as body_bytes,
           -- An earlier attempt may have reached the receiver.
           true and (d.lapsed_leases > 0 or array_to_string(d.history, ' ') ~ 'smtp_unanswered|sender_died') is true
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
-- $15  the OIDs that the database and its table of deliveries must have, or null
--
-- The words in braces become true or false, so that PostgreSQL leaves the unused conditions out of its plan.
-- by_owner    each share is one owner's. Otherwise there is one share, of the whole channel
-- listed      $12 is not empty
-- for_mail    this is a mail channel. Otherwise $13 and $14 are null
;

prepare outcome (uuid[], uuid[], integer[], smallint[], text[], text[], text, text[], interval[], text[], interval[],
    interval, text, interval, boolean, text[], bytea) as
with written as (
-- Writes outcomes. For a success, success.sql must store the same row.
--
-- $1 to $6 and $8 to $11: the outcomes, as columns   $7: the replica   $12: the maximum age
update postrider.deliveries d
   set (status, status_since, due_at, ready_at) = (
           select case when t.is_too_late then 'failed' else o.status end,
                  case when t.is_too_late or o.status <> 'pending' then statement_timestamp() else d.status_since end,
                  case when o.status = 'pending' then least(t.next_at, t.last_at) else d.due_at end,
                  -- A dead sender's delivery has had its turn, so it does not queue behind a backlog again.
                  case when o.error = 'sender_died' and o.next_at = statement_timestamp() then d.ready_at
                       when o.status = 'pending' then least(t.next_at, t.last_at) else d.ready_at end
             -- A retry after the maximum age is a failure. A deferral is due at that age at the latest.
             from (select l.last_at, l.next_at, o.outcome = 'retried' and l.next_at > l.last_at as is_too_late
                     from (select least(d.status_since + $12, d.expires_at) as last_at,
                                  -- An early try after an outage postpones the regular one only for a Retry-After.
                                  case when o.outcome = 'retried' and d.regular_retry_at > statement_timestamp()
                                       then least(o.next_at, greatest(d.regular_retry_at, o.earliest_retry_at))
                                       else o.next_at end as next_at) l) t),
       earliest_retry_at = o.earliest_retry_at,
       claim_token = null,
       parked = d.parked and o.status <> 'pending',
       attempt = d.attempt - (o.outcome = 'deferred')::integer,
       last_error = split_part(o.error, ' ', 1),
       success_millis = case when o.status = 'succeeded' then o.took end,
       success_code = case when o.status = 'succeeded' then o.code end,
       relay = o.relay,
       provider_message_id = o.provider_message_id,
       -- A first attempt that succeeds needs no entry, because its row says everything.
       history = case when o.status <> 'succeeded' or d.history is not null
                      then postrider.with_attempt(
                          history => d.history, attempt => d.attempt, took => o.took, outcome => o.outcome, replica => $7,
                          error => o.error, code => o.code) end
  from (select e.id, e.token, e.outcome, e.error, e.took, e.code, e.relay, e.provider_message_id,
               statement_timestamp() + e.wait as next_at,
               statement_timestamp() + e.least_wait as earliest_retry_at,
               case when e.outcome in ('retried', 'deferred') then 'pending' else e.outcome end as status
          from unnest($1::uuid[], $2::uuid[], $3::integer[], $4::smallint[], $5::text[], $6::text[],
                      $8::text[], $9::interval[], $10::text[], $11::interval[])
               as e (id, token, took, code, relay, provider_message_id, outcome, wait, error, least_wait)) o
 -- Planner hint: unlike a plain `=`, the array allows only a look-up for each outcome.
 where d.id = any (array[o.id])
   and d.claim_token = o.token -- the fence
   -- The limit on waits for rows, which locked.rs explains. It is set here and not in the session, so that claims can use the same
   -- connection. The table's own lock is taken earlier, and waits up to the call's deadline.
   and (select pg_catalog.set_config('lock_timeout', '100ms', true)) is not null
returning o.token, d.status, d.ordering_key, d.attempts_at_retry > 0 as retried, d.ordinal, d.owner, d.due_at
),
-- Follows `with written as (outcome.sql or success.sql),` and unblocks the next delivery of each ordering key. write.rs
-- explains the handover.
--
-- $13: the channel   $14: the lease of successors, or null for no handover   $15: attempts are counted over all replicas
-- $16: owners that get no handover   $17: the mark of new tokens

-- The keys whose head has ended, each with its row if no host has locked it, and with its next delivery.
ended as materialized (
    select w.token, w.ordering_key, w.retried, k.key_row, k.held_until, n.ctid as next_row,
           case when w.retried then statement_timestamp() else k.ages_from end as ages_from,
           -- Only a claim waits for a standby.
           (select $14::interval is not null and current_setting('synchronous_standby_names') = ''
               and not exists (select from postrider.channels c where c.name = $13 and c.held_since is not null))
           and greatest(n.due_at, k.held_until) <= statement_timestamp()
           -- The owner's limit holds if one of its attempts replaces another that still counts.
           and (not $15 or (n.owner = w.owner and w.due_at > statement_timestamp()))
           and n.owner not in (select unnest($16::text[]))
           -- The owner is not paced.
           and not coalesce((select true from postrider.delivery_holds h where h.channel = $13 and h.owner = n.owner),
                            (select true from postrider.owner_rates r where r.channel = $13 and r.owner = n.owner),
                            (select postrider.lane_state(l) <> 'free'
                               from postrider.delivery_lanes l where l.channel = $13 and l.owner = n.owner),
                            false) as hands_over
      from written w
      left join lateral (
           select t.held_until, t.ages_from,
                  (select case when free.ctid = k.ctid then k.ctid end
                     from postrider.delivery_orderings free
                    where free.ctid = k.ctid
                      for update skip locked) as key_row
             from postrider.delivery_orderings k
            -- The key's times, with those of its postponed ends.
            -- Planner hint: `> false` and the `order by` choose the index delivery_releases_of_keys.
            cross join lateral (
                  select greatest(k.held_until, pg_catalog.max(r.held_until)) as held_until,
                         greatest(k.ages_from, pg_catalog.max(r.postponed_at) filter (where r.restarts_ages)) as ages_from
                    from (select r.held_until, r.postponed_at, r.restarts_ages
                            from postrider.delivery_releases r
                           where r.channel = k.channel and r.ordering_key = k.ordering_key and r.due_at = '-infinity'
                             and (r.restarts_ages or r.held_until > '-infinity') > false
                           order by r.restarts_ages or r.held_until > '-infinity') r) t
            where k.channel = $13 and k.ordering_key = w.ordering_key
           -- Planner hint: with the offset, each key is looked up by itself.
           offset 0) k on true
      left join lateral (
           select n.ctid, n.owner, n.due_at
             from postrider.deliveries n
            where n.channel = $13 and n.ordering_key = w.ordering_key
              and n.ordinal > w.ordinal and n.status in ('pending', 'failed')
            order by n.ordinal
            limit 1) n on true
     where w.ordering_key is not null and w.status in ('succeeded', 'cancelled')
       -- Evaluated first. Otherwise a key could be locked while a later outcome still waits for its row.
       and (select count(*) from written) > 0),

-- Rows are updated by their physical position. A row that has changed since the statement's snapshot has moved, so the update
-- misses it and the end is postponed. This matters most for a key that seems to have no next delivery: a host may just have
-- committed one.
next as (
    update postrider.deliveries d
       set claimable = true,
           claim_token = case when e.hands_over then encode($17::bytea || tidsend(d.ctid), 'hex')::uuid end,
           attempt = d.attempt + e.hands_over::integer,
           lapsed_leases = 0,
           parked = e.hands_over and $15,
           status_since = (select a from postrider.age_start(since => greatest(d.status_since, e.ages_from), channel => $13, owner => d.owner) a),
           due_at = case when e.hands_over then statement_timestamp() + $14 else greatest(d.due_at, e.held_until) end,
           ready_at = greatest(d.due_at, e.held_until, statement_timestamp())
      from ended e
     where d.ctid = e.next_row
       -- Planner hint: `is true` hides a condition from the indexes, so that the row is looked up by its `ctid`.
       and (d.status = 'pending' and not d.claimable and not d.parked and d.claim_token is null) is true
 returning d.claim_token, d.id, d.owner, d.subject, d.ordering_key, d.destination, d.payload::text as payload,
           d.traceparent, d.attempt, d.attempts_at_retry, d.ready_at, statement_timestamp() as claimed_at,
           d.lapsed_leases >= 2 as suspect,
           (date_part('epoch', case when d.expires_at <= statement_timestamp() then interval '1000 years'
                                    else statement_timestamp() - d.status_since end) * 1000000)::bigint as age_micros,
           d.expires_at, e.token as after),

counted as (
    update postrider.delivery_orderings k
       set unfinished = k.unfinished - 1, released_at = statement_timestamp(), ages_from = e.ages_from
      from ended e
     where k.ctid = e.key_row and (e.next_row is null or e.token in (select next.after from next))
 returning e.token),

postponed as (
    insert into postrider.delivery_releases (channel, ordering_key, restarts_ages)
    select $13, e.ordering_key, e.retried from ended e where e.token not in (select counted.token from counted)
 returning 1)

-- A full join is never made by a nested loop, which would take quadratic time.
select w.token, w.status, w.ordering_key, w.retried, next.after is not null as unblocked,
       (select count(*) from postponed) as postponed, next.*
  from written w
  full join next on next.after = w.token;

prepare success_of_key (uuid[], uuid[], integer[], smallint[], text[], text[], text, text[], interval[], text[], interval[],
    interval, text, interval, boolean, text[], bytea) as
with written as (
-- Writes the successes of sends. It stores the same rows as outcome.sql, but computes no retry, so PostgreSQL starts it
-- faster. Before go_on.sql, write.rs adds the other columns that outcome.sql returns.
--
-- In a mail channel, `for_mail` in braces becomes true, and the update also erases the content. Otherwise the trigger
-- deliveries_erase_sealed_body would do that, with a second update of each row.
--
-- $1 to $6: the outcomes, as columns   $7: the replica
update postrider.deliveries d
   set status = 'succeeded',
       status_since = statement_timestamp(),
       earliest_retry_at = null,
       claim_token = null,
       last_error = null,
       payload = case when true and postrider.has_content(payload => d.payload)
                      then postrider.without_content(payload => d.payload) else d.payload end,
       erased_at = case when true and postrider.has_content(payload => d.payload)
                        then statement_timestamp() else d.erased_at end,
       success_millis = o.took,
       success_code = o.code,
       relay = o.relay,
       provider_message_id = o.provider_message_id,
       history = case when d.history is not null
                      then postrider.with_attempt(
                          history => d.history, attempt => d.attempt, took => o.took, outcome => 'succeeded',
                          replica => $7, error => null, code => o.code) end
  -- In `from`, each `unnest` would first copy its values into a table of its own.
  from (select pg_catalog.unnest($1::uuid[]) as id, pg_catalog.unnest($2::uuid[]) as token,
               pg_catalog.unnest($3::integer[]) as took, pg_catalog.unnest($4::smallint[]) as code,
               pg_catalog.unnest($5::text[]) as relay, pg_catalog.unnest($6::text[]) as provider_message_id
         -- The limit on waits for rows, as in outcome.sql.
         where pg_catalog.set_config('lock_timeout', '100ms', true) is not null) o
 -- Planner hint: unlike a plain `=`, the array allows only a look-up for each outcome.
 where d.id = any (array[o.id])
   and d.claim_token = o.token -- the fence
returning o.token
, d.status, d.ordering_key, d.attempts_at_retry > 0 as retried, d.ordinal, d.owner, d.due_at),
-- Follows `with written as (outcome.sql or success.sql),` and unblocks the next delivery of each ordering key. write.rs
-- explains the handover.
--
-- $13: the channel   $14: the lease of successors, or null for no handover   $15: attempts are counted over all replicas
-- $16: owners that get no handover   $17: the mark of new tokens

-- The keys whose head has ended, each with its row if no host has locked it, and with its next delivery.
ended as materialized (
    select w.token, w.ordering_key, w.retried, k.key_row, k.held_until, n.ctid as next_row,
           case when w.retried then statement_timestamp() else k.ages_from end as ages_from,
           -- Only a claim waits for a standby.
           (select $14::interval is not null and current_setting('synchronous_standby_names') = ''
               and not exists (select from postrider.channels c where c.name = $13 and c.held_since is not null))
           and greatest(n.due_at, k.held_until) <= statement_timestamp()
           -- The owner's limit holds if one of its attempts replaces another that still counts.
           and (not $15 or (n.owner = w.owner and w.due_at > statement_timestamp()))
           and n.owner not in (select unnest($16::text[]))
           -- The owner is not paced.
           and not coalesce((select true from postrider.delivery_holds h where h.channel = $13 and h.owner = n.owner),
                            (select true from postrider.owner_rates r where r.channel = $13 and r.owner = n.owner),
                            (select postrider.lane_state(l) <> 'free'
                               from postrider.delivery_lanes l where l.channel = $13 and l.owner = n.owner),
                            false) as hands_over
      from written w
      left join lateral (
           select t.held_until, t.ages_from,
                  (select case when free.ctid = k.ctid then k.ctid end
                     from postrider.delivery_orderings free
                    where free.ctid = k.ctid
                      for update skip locked) as key_row
             from postrider.delivery_orderings k
            -- The key's times, with those of its postponed ends.
            -- Planner hint: `> false` and the `order by` choose the index delivery_releases_of_keys.
            cross join lateral (
                  select greatest(k.held_until, pg_catalog.max(r.held_until)) as held_until,
                         greatest(k.ages_from, pg_catalog.max(r.postponed_at) filter (where r.restarts_ages)) as ages_from
                    from (select r.held_until, r.postponed_at, r.restarts_ages
                            from postrider.delivery_releases r
                           where r.channel = k.channel and r.ordering_key = k.ordering_key and r.due_at = '-infinity'
                             and (r.restarts_ages or r.held_until > '-infinity') > false
                           order by r.restarts_ages or r.held_until > '-infinity') r) t
            where k.channel = $13 and k.ordering_key = w.ordering_key
           -- Planner hint: with the offset, each key is looked up by itself.
           offset 0) k on true
      left join lateral (
           select n.ctid, n.owner, n.due_at
             from postrider.deliveries n
            where n.channel = $13 and n.ordering_key = w.ordering_key
              and n.ordinal > w.ordinal and n.status in ('pending', 'failed')
            order by n.ordinal
            limit 1) n on true
     where w.ordering_key is not null and w.status in ('succeeded', 'cancelled')
       -- Evaluated first. Otherwise a key could be locked while a later outcome still waits for its row.
       and (select count(*) from written) > 0),

-- Rows are updated by their physical position. A row that has changed since the statement's snapshot has moved, so the update
-- misses it and the end is postponed. This matters most for a key that seems to have no next delivery: a host may just have
-- committed one.
next as (
    update postrider.deliveries d
       set claimable = true,
           claim_token = case when e.hands_over then encode($17::bytea || tidsend(d.ctid), 'hex')::uuid end,
           attempt = d.attempt + e.hands_over::integer,
           lapsed_leases = 0,
           parked = e.hands_over and $15,
           status_since = (select a from postrider.age_start(since => greatest(d.status_since, e.ages_from), channel => $13, owner => d.owner) a),
           due_at = case when e.hands_over then statement_timestamp() + $14 else greatest(d.due_at, e.held_until) end,
           ready_at = greatest(d.due_at, e.held_until, statement_timestamp())
      from ended e
     where d.ctid = e.next_row
       -- Planner hint: `is true` hides a condition from the indexes, so that the row is looked up by its `ctid`.
       and (d.status = 'pending' and not d.claimable and not d.parked and d.claim_token is null) is true
 returning d.claim_token, d.id, d.owner, d.subject, d.ordering_key, d.destination, d.payload::text as payload,
           d.traceparent, d.attempt, d.attempts_at_retry, d.ready_at, statement_timestamp() as claimed_at,
           d.lapsed_leases >= 2 as suspect,
           (date_part('epoch', case when d.expires_at <= statement_timestamp() then interval '1000 years'
                                    else statement_timestamp() - d.status_since end) * 1000000)::bigint as age_micros,
           d.expires_at, e.token as after),

counted as (
    update postrider.delivery_orderings k
       set unfinished = k.unfinished - 1, released_at = statement_timestamp(), ages_from = e.ages_from
      from ended e
     where k.ctid = e.key_row and (e.next_row is null or e.token in (select next.after from next))
 returning e.token),

postponed as (
    insert into postrider.delivery_releases (channel, ordering_key, restarts_ages)
    select $13, e.ordering_key, e.retried from ended e where e.token not in (select counted.token from counted)
 returning 1)

-- A full join is never made by a nested loop, which would take quadratic time.
select w.token, w.status, w.ordering_key, w.retried, next.after is not null as unblocked,
       (select count(*) from postponed) as postponed, next.*
  from written w
  full join next on next.after = w.token;

prepare success (uuid[], uuid[], integer[], smallint[], text[], text[], text) as
-- Writes the successes of sends. It stores the same rows as outcome.sql, but computes no retry, so PostgreSQL starts it
-- faster. Before go_on.sql, write.rs adds the other columns that outcome.sql returns.
--
-- In a mail channel, `for_mail` in braces becomes true, and the update also erases the content. Otherwise the trigger
-- deliveries_erase_sealed_body would do that, with a second update of each row.
--
-- $1 to $6: the outcomes, as columns   $7: the replica
update postrider.deliveries d
   set status = 'succeeded',
       status_since = statement_timestamp(),
       earliest_retry_at = null,
       claim_token = null,
       last_error = null,
       payload = case when true and postrider.has_content(payload => d.payload)
                      then postrider.without_content(payload => d.payload) else d.payload end,
       erased_at = case when true and postrider.has_content(payload => d.payload)
                        then statement_timestamp() else d.erased_at end,
       success_millis = o.took,
       success_code = o.code,
       relay = o.relay,
       provider_message_id = o.provider_message_id,
       history = case when d.history is not null
                      then postrider.with_attempt(
                          history => d.history, attempt => d.attempt, took => o.took, outcome => 'succeeded',
                          replica => $7, error => null, code => o.code) end
  -- In `from`, each `unnest` would first copy its values into a table of its own.
  from (select pg_catalog.unnest($1::uuid[]) as id, pg_catalog.unnest($2::uuid[]) as token,
               pg_catalog.unnest($3::integer[]) as took, pg_catalog.unnest($4::smallint[]) as code,
               pg_catalog.unnest($5::text[]) as relay, pg_catalog.unnest($6::text[]) as provider_message_id
         -- The limit on waits for rows, as in outcome.sql.
         where pg_catalog.set_config('lock_timeout', '100ms', true) is not null) o
 -- Planner hint: unlike a plain `=`, the array allows only a look-up for each outcome.
 where d.id = any (array[o.id])
   and d.claim_token = o.token -- the fence
returning o.token;

-- The OIDs that a replica has checked before it claims.
select set_config('replica.oids',
                  array[(select b.oid::bigint from pg_database b where b.datname = current_database()),
                        'postrider.deliveries'::regclass::bigint]::text, false);
execute record ('00000000-0000-7000-8000-000000000000', 'happened', '{}', '[
    {"id": "00000000-0000-7000-8000-000000000001", "channel": "older", "owner": "owner", "subject": "subject",
     "ordering_key": "key", "dedup_key": null, "destination": "destination", "payload": {"n": 1},
     "delay": "0 hours 0.000000 seconds", "ages_from_due": true, "max_age": "24 hours 0.000000 seconds",
     "metadata": {"region": "north"}, "traceparent": null},
    {"id": "00000000-0000-7000-8000-000000000002", "channel": "older", "owner": "owner", "subject": null,
     "ordering_key": "key", "dedup_key": null, "destination": "destination", "payload": {"n": 2},
     "delay": "0 hours 0.000000 seconds", "ages_from_due": true, "max_age": null, "metadata": null, "traceparent": null}]');
execute claim ('older', '60 s', null, null, false, '\x00000000000040008001', 10, '{""}', '{10}', '{null}', '{false}', '{}',
    1048577, true, current_setting('replica.oids')::bigint[]);
-- A token that is known here.
update postrider.deliveries set claim_token = '00000000-0000-4000-8000-000000000000' where claim_token is not null;
execute outcome ('{00000000-0000-7000-8000-000000000001}', '{00000000-0000-4000-8000-000000000000}', '{12}', '{503}', '{null}',
    '{null}', 'replica', '{retried}', '{0 s}', '{503}', '{0 s}', '1 day', 'older', null, false, '{}', null);
execute claim_by_owner ('older', '60 s', null, null, true, '\x00000000000040008002', 1, '{owner}', '{1}', '{null}', '{false}', '{}',
    1048577, true, current_setting('replica.oids')::bigint[]);
update postrider.deliveries set claim_token = '00000000-0000-4000-8000-000000000001' where claim_token is not null and attempt = 2;
execute success_of_key ('{00000000-0000-7000-8000-000000000001}', '{00000000-0000-4000-8000-000000000001}', '{12}', '{200}',
    '{null}', '{null}', 'replica', '{succeeded}', '{0 s}', '{null}', '{null}', '1 day', 'older', null, true, '{}',
    '\x00000000000040008003');
-- A token that no longer holds its row changes nothing.
execute success ('{00000000-0000-7000-8000-000000000002}', '{00000000-0000-4000-8000-000000000001}', '{12}', '{250}', '{null}',
    '{null}', 'replica');

select string_agg(format('%s %s %s', case d.ordinal when 1 then 'first' else 'second' end, d.status,
                         case when d.claimable then 'true' else 'false' end), ', ' order by d.ordinal)
  from postrider.deliveries d where d.channel = 'older';
