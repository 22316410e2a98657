-- Trigger before an update of a row of delivery_orderings that lags (see draw_ordinals). The row first catches up, so other
-- statements need not know of the lag.
create or replace function postrider.catch_up_key() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
declare
    lag bigint := greatest(0, postrider.last_unfinished_ordinal(old.channel, old.ordering_key) - old.last_ordinal);
begin
    -- Logical replication fires this trigger too, with a row that has caught up already.
    if new.last_ordinal > old.last_ordinal then
        return new;
    end if;
    if new.unfinished >= old.unfinished then
        new.unfinished := new.unfinished + lag;
    else
        -- The transaction has cancelled deliveries, perhaps some that were not counted yet.
        new.unfinished := (select pg_catalog.count(*)
                             from (select from postrider.deliveries d
                                    where d.channel = old.channel and d.ordering_key = old.ordering_key
                                      and d.status in ('pending', 'failed')
                                    order by d.ordinal) unfinished)
                        + (select pg_catalog.count(*) from postrider.delivery_releases r
                            where r.channel = old.channel and r.ordering_key = old.ordering_key and r.due_at = '-infinity');
    end if;
    new.last_ordinal := new.last_ordinal + lag;
    new.draws := 0;
    return new;
end
$$;
