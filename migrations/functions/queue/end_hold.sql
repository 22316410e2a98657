-- Trigger after a hold is deleted: the one place that releases an owner, whichever release or person deletes the row. It
-- stores the time, from which the ages of the waiting deliveries count, and lets the owner start again slowly.
create or replace function postrider.end_hold() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
as $$
begin
    insert into postrider.delivery_lanes as l (channel, owner, stands, released_at, operator_released_at)
    values (old.channel, old.owner, true, case when not old.is_probed then statement_timestamp() end,
            case when old.kind = 'operator' then statement_timestamp() end)
        on conflict (channel, owner) do update
       set stands = true, failures = 0, probes = 0,
           -- The next probe can be an hour away. A pause that the receiver asked for stays.
           turn_at = case when l.failures > 0 then least(l.turn_at, statement_timestamp()) else l.turn_at end,
           released_at = greatest(l.released_at, excluded.released_at),
           operator_released_at = greatest(l.operator_released_at, excluded.operator_released_at);

    if old.address is not null then
        -- A deferred mail does not name its hold. If another one covers it, its attempt defers it again. Mail
        -- that is due in over an hour was set aside by a restore.
        update postrider.deliveries d
           set status_since = statement_timestamp(), due_at = statement_timestamp(), ready_at = statement_timestamp()
         where d.id = any (array(
               select w.id
                 from postrider.deliveries w
                where w.channel = old.channel and w.status = 'pending' and w.last_error = 'address_held' and w.claim_token is null
                  and w.due_at <= clock_timestamp() + make_interval(hours => 1)
                  for no key update skip locked));
    end if;
    return null;
end
$$;
