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
