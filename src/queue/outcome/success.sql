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
       payload = case when {for_mail} and postrider.has_content(payload => d.payload)
                      then postrider.without_content(payload => d.payload) else d.payload end,
       erased_at = case when {for_mail} and postrider.has_content(payload => d.payload)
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
