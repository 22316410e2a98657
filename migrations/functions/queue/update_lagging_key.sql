-- Trigger at the commit of a transaction that left a row of delivery_orderings lagging. The role that commits may have no
-- privilege on any table.
create or replace function postrider.update_lagging_key() returns trigger
    language plpgsql security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    update postrider.delivery_orderings o set draws = 0
     where o.channel = new.channel and o.ordering_key = new.ordering_key and o.draws >= 16;
    return null;
end
$$;
