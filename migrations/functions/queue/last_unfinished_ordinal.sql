-- If the statistics say that nothing is pending, all indexes of pending deliveries look equally cheap. So this function asks
-- for an order that only the right index has, and forbids sorts.
create or replace function postrider.last_unfinished_ordinal(of_channel text, of_key text) returns bigint
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
begin
    if pg_collation_for(of_channel) <> '"default"' then
        return postrider.last_unfinished_ordinal(of_channel collate "default", of_key);
    end if;
    return (select d.ordinal
              from postrider.deliveries d
             where d.channel = of_channel and d.ordering_key = of_key and d.status in ('pending', 'failed')
             order by d.ordinal desc
             limit 1);
end
$$;
