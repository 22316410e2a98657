-- Deletes the bodies of `events` that no delivery needs, in a transaction that has deleted or erased deliveries of these events.
--
-- Another transaction may be ending a body's other deliveries, unseen. So erase_overdue looks again at each body that stays.
create or replace function postrider.release_bodies(events uuid[]) returns void
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    if postrider.forget_bodies(events) < cardinality(events) then
        -- With a key of its own, an entry waits for no other session.
        insert into postrider.erasures (due_at, delivery, body)
        select statement_timestamp(), gen_random_uuid(), b.id from postrider.bodies b where b.id = any (events);
    end if;
end
$$;
