declare
    tables constant regclass[] := array(
        select c.oid
          from pg_class c
         where c.oid in (select coalesce(i.indrelid, to_regclass(r.name))
                           from unnest({relations}) as r (name)
                           left join pg_index i on i.indexrelid = to_regclass(r.name))
         order by array_position(array['{order}'], c.relname::text), c.relname);
    here         constant oid := (select d.oid from pg_database d where d.datname = current_database());
    before       constant text := current_setting('lock_timeout');
    deadline     constant timestamptz := clock_timestamp() + interval '{patience} s';
    -- A login looks for a deadlock only after this timeout, and by then we have given way.
    check_after  constant interval := current_setting('deadlock_timeout');
    longest_try  constant interval := least(interval '500 ms', check_after / 2);
    try          interval := least(interval '50 ms', longest_try);
    give_way_at  timestamptz;
    transactions text[];
    backends     integer[];
    one          regclass;
begin
    while tables <> '{{}}' loop
        -- Logins would queue behind a request for the lock. So first outlast the transactions that use the tables now.
        transactions := null;
        loop
            select array_agg(l.virtualtransaction), array_agg(distinct l.pid) into transactions, backends
              from pg_locks l
             where l.database = here and l.relation = any (tables::oid[]) and l.granted
               and l.pid is distinct from pg_backend_pid() and l.mode not in ('ShareUpdateExclusiveLock', 'SIReadLock')
               and (transactions is null or l.virtualtransaction = any (transactions));
            if exists (select from unnest(backends) as b (pid) where pg_backend_pid() = any (pg_blocking_pids(b.pid))) then
                raise exception 'postrider: cannot lock %, because a transaction that uses it waits for a lock that this one took earlier. Run this in a transaction of its own',
                    array_to_string(tables, ', ') using errcode = 'object_in_use';
            elsif clock_timestamp() > deadline then
                raise exception 'postrider: cannot lock % without holding up logins, because it is in use by %',
                    array_to_string(tables, ', '),
                    coalesce('backend ' || array_to_string(backends, ', ', 'none (a prepared transaction)'), 'a vacuum or slow transactions')
                    using errcode = 'lock_not_available', hint = 'Try again when that has ended.';
            end if;
            exit when transactions is null;
            perform pg_sleep(0.02);
        end loop;
        begin
            -- No login waits for this mode. Autovacuum gives way to it, but only when the server looks for a deadlock.
            perform set_config('lock_timeout', ceil(extract(epoch from check_after) * 1000 + 1000)::text, true);
            execute format('lock table %s in share update exclusive mode', array_to_string(tables, ', '));
            give_way_at := clock_timestamp() + try;
            foreach one in array tables loop
                perform set_config('lock_timeout', greatest(1, ceil(extract(epoch from give_way_at - clock_timestamp()) * 1000))::text, true);
                execute format('lock table %s in access exclusive mode', one);
            end loop;
            exit;
        exception when lock_not_available or deadlock_detected then
            -- The locks of this try are released. Let the logins that waited catch up.
            perform pg_sleep(extract(epoch from try));
            try := least(try * 3, longest_try);
        end;
    end loop;
    perform set_config('lock_timeout', before, true);
end;
