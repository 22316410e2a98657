-- The time from which the age of a key's last unfinished delivery counts. It is in the future until all delays in the key have ended.
-- last_unfinished_ordinal explains the planner's settings.
create or replace function postrider.last_age_start(of_channel text, of_key text) returns timestamptz
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
begin
    if pg_collation_for(of_channel) <> '"default"' then
        return postrider.last_age_start(of_channel collate "default", of_key);
    end if;
    return (select d.status_since
              from postrider.deliveries d
             where d.channel = of_channel and d.ordering_key = of_key and d.status in ('pending', 'failed')
             order by d.ordinal desc
             limit 1);
end
$$;
