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
  full join next on next.after = w.token
