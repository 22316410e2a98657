-- Erases the secret part of a delivery's payload: the only statement that does. The delivery cannot be retried afterwards.
create or replace function postrider.erase_secret(delivery uuid) returns void
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    event uuid;
begin
    update postrider.deliveries d
       set payload = postrider.without_secret(d.payload), erased_at = statement_timestamp()
     where d.id = delivery and (d.status <> 'pending' and d.erased_at is null) is true
 returning d.event_id into event;
    perform postrider.release_bodies(array[b.id]) from postrider.bodies b where b.id = event;
end
$$;
