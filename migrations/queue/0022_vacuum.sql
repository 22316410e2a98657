-- With the default cost limit, vacuum sleeps for most of its time and falls behind at some thousand deliveries a second. Values
-- that an operator has set stay. Deliveries can be written meanwhile.
set local lock_timeout = '5s';

do $$
begin
    if not exists (select from pg_catalog.pg_class c, pg_catalog.unnest(c.reloptions) as o (setting)
                    where c.oid = 'postrider.deliveries'::pg_catalog.regclass
                      and o.setting like 'autovacuum_vacuum_cost_limit=%') then
        alter table postrider.deliveries set (autovacuum_vacuum_cost_limit = 10000);
    end if;
end
$$;
