-- Reads a sample of each channel's deliveries, and returns one row of facts for each group of deliveries that are alike.
--
-- $1   the channels in which no replica sends
-- $2   the built-in channels
-- $3   the errors of ordinary deferrals
-- $4   the subject of test messages
-- $5   the channels to read
-- $6   for each of $5, the time of its last success
-- $7   for each of $5, the start of the period that is counted
-- $8   the time before which a failure is old
-- $9   the most deliveries in a channel's sample
-- $10  the ids of the deliveries that get a row of their own
-- $11  the status of the sample
-- $12  the owner of the sample
-- $13  the errors that only say that the time ran out
-- $14  the errors that are a fault even without a counted attempt
-- $15  the errors of a message that cannot be read
-- $16  the channels in which the verdict needs the last two faults of each delivery
--
-- facts.rs fills the braces. The sample is a query from sample.rs. No other piece contains a parameter.
with alike as (
    -- Deliveries are alike if they agree in these 20 columns.
    select case when d.id = any ($10) then d.id end as id,
           d.channel,
           d.owner,
           -- All messages of a simple channel have one owner. A message without an account counts as a person of its own.
           case when d.owner = '{provider}' and d.channel <> all ($2) then coalesce(d.subject, d.id::text) end as account,
           case when d.status = 'cancelled' and {was_cancelled_by_postrider} then 'cancelled_by_postrider'
                when d.status = 'pending' and d.claim_token is null
                 and d.id in (select p.delivery from postrider.postponed_cancels p) then 'cancel_postponed'
                else d.status end as status,
           d.last_error,
           {last_attempt_cause} as last_cause,
           -- These errors only say that the time ran out. The attempt before the last one says why.
           case when d.last_error = any ($13)
                then (pg_catalog.string_to_array(d.history[greatest(pg_catalog.cardinality(d.history) - 1, 1)], ' '))
                     [{position_of_error}:{position_of_detail}] end as earlier_fault,
           f.is_head,
           case when not f.is_head then d.ordering_key end as ordering_key,
           -- A head has a fault if its last attempt is the reason why it waits. It has none if no replica makes the next attempt.
           -- A host's channel defers for reasons of its own, so its deferrals are no fault, unless a message cannot be read.
           f.is_head
           and (d.status = 'pending' and not (d.due_at < {late_since} and d.channel = any ($1))
                and (d.attempt - (d.claim_token is not null)::integer > d.attempts_at_retry and d.last_error <> 'unfetched'
                     or d.last_error = any ($14)
                     or (d.channel = any ($2) or d.last_error = any ($15))
                        and {last_attempt_outcome} = 'deferred' and {last_attempt_error} = d.last_error
                        and (d.last_error <> all ($3) or {last_attempt_cause} is not null))) is true as has_fault,
           d.claim_token is not null as is_claimed,
           ({last_attempt_outcome} = 'deferred') is true as is_deferred,
           d.due_at <= pg_catalog.statement_timestamp() as is_due,
           -- A mail that is deferred for lack of a free connection is never due for long, so its age counts.
           case when d.channel = any ($2) and d.last_error = 'timeout' and d.claim_token is null
                then d.status_since else d.due_at end < {late_since} as is_late,
           (d.subject = $4) is true as is_test,
           d.status = 'failed' and d.status_since < $8 as is_old,
           d.erased_at is not null as is_erased,
           (d.status = 'failed' and d.expires_at <= pg_catalog.statement_timestamp()) is true as is_past_own_max_age,
           d.status = 'pending' and {is_set_aside} as is_set_aside,

           -- The counts and times of each group.
           pg_catalog.count(*) as deliveries,
           pg_catalog.count(d.ordering_key) as ordered,
           pg_catalog.min(f.since) as since,
           pg_catalog.max(f.since) as latest,
           -- A mail may have waited for its mailbox first, so another error began after the last such attempt. Other
           -- changes of the error are one outage, as when an application crashes again and again behind a proxy.
           pg_catalog.min(coalesce(
               case when d.status = 'pending' and d.channel = any ($16) and pg_catalog.cardinality(d.history) > 1
                    then (select pg_catalog.to_timestamp({next_attempt_ended_at_millis}::double precision / 1000)
                            from pg_catalog.generate_series(pg_catalog.cardinality(d.history), 1, -1) as a (n)
                           where nullif({nth_attempt_error}, d.last_error) in ('450', '452', 'mailbox_full')
                           limit 1) end,
               f.since)) as error_since,
           pg_catalog.min(d.due_at) as due_at,
           pg_catalog.min(d.ready_at) as ready_at,
           pg_catalog.count(*) filter (where f.since > c.counted_since) as lately,
           pg_catalog.count(*) filter (where d.created_at > c.last_success) as after_success,
           pg_catalog.min(d.created_at) filter (where d.created_at > c.last_success) as first_after_success,
           pg_catalog.min(d.event_id::text) as event,
           pg_catalog.min(d.subject) as subject,
           pg_catalog.min(d.created_at) as recorded,
           pg_catalog.array_agg(pg_catalog.split_part(d.history[f.fault_index], ' ', {position_of_detail}))
               filter (where d.channel = any ($16) and f.fault_index > 0) as fault_details,
           pg_catalog.array_agg(pg_catalog.array_to_string(
               (pg_catalog.string_to_array(d.history[f.fault_index - 1], ' '))[{position_of_error}:{position_of_detail}], ' '))
               filter (where d.channel = any ($16) and f.fault_index > 1) as previous_faults,
           coalesce(pg_catalog.sum((select {unfinished} - 1 from postrider.delivery_orderings o
                                     where o.channel = d.channel and o.ordering_key = d.ordering_key))
                    filter (where f.is_head and d.ordering_key is not null and d.last_error is not null), 0)::bigint as blocked
      from rows from (pg_catalog.unnest($5), pg_catalog.unnest($6), pg_catalog.unnest($7)) as c (name, last_success, counted_since)
     cross join lateral ({sample}) d
     cross join lateral (
           select d.ordering_key is null or d.claimable or d.parked or d.claim_token is not null as is_head,
                  -- The place in the history of the last attempt that says why.
                  pg_catalog.cardinality(d.history) - (d.last_error = any ($13))::integer as fault_index,
                  case when d.status <> 'pending' then d.status_since
                       when d.last_error is null then d.due_at
                       else coalesce(pg_catalog.to_timestamp({first_attempt_ended_at_millis}::double precision / 1000),
                                     d.status_since) end as since) f
     group by 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20)

select a.id, a.channel, a.owner, a.account, a.status, a.earlier_fault, a.fault_details, a.previous_faults,
       a.is_head, a.has_fault, a.is_claimed, a.is_deferred, a.is_due, a.is_late, a.is_test, a.is_old, a.is_erased, a.is_past_own_max_age,
       a.is_set_aside, a.deliveries, a.ordered, a.since, a.latest, a.due_at, a.ready_at, a.lately, a.after_success, a.first_after_success,
       a.error_since, a.event, a.subject, a.recorded, a.blocked,
       head.has_failed as head_has_failed,
       coalesce(head.error, a.last_error, '') as error,
       case when head.error is null then a.last_cause else head.cause end as cause,
       (select pg_catalog.jsonb_object_agg(c.name, c.errors) from postrider.channels c)
           -> a.channel ->> coalesce(head.error, a.last_error) as meaning,
       (select pg_catalog.jsonb_object_agg(c.name, c.errors) from postrider.channels c)
           -> a.channel ->> a.earlier_fault[1] as earlier_meaning
  from alike a
  -- Deliveries that wait behind the head of their key get its error, if the head has failed or has a fault.
  left join lateral (
       select d.status = 'failed' as has_failed, d.last_error as error, {last_attempt_cause} as cause
         from (select {columns}
                 from postrider.deliveries d
                where d.channel = a.channel and d.ordering_key = a.ordering_key and d.status in ('pending', 'failed')
                  and a.status = 'pending' and not a.is_head
                order by d.ordinal
                limit 1) d
        where d.status = 'failed'
           -- The rule of has_fault again. A test keeps the two copies the same.
           or (d.status = 'pending' and not (d.due_at < {late_since} and d.channel = any ($1))
               and (d.attempt - (d.claim_token is not null)::integer > d.attempts_at_retry and d.last_error <> 'unfetched'
                    or d.last_error = any ($14)
                    or (d.channel = any ($2) or d.last_error = any ($15))
                       and {last_attempt_outcome} = 'deferred' and {last_attempt_error} = d.last_error
                       and (d.last_error <> all ($3) or {last_attempt_cause} is not null))) is true) head on true
