declare
    retired constant text[] := array(
        select i.name from unnest({indexes}) as i (name) join pg_class c on c.oid = to_regclass(i.name)
         where pg_has_role(c.relowner, 'usage'));
begin
    if retired <> '{{}}' then
        -- Later releases report their actors.
        if not exists (select from postrider.replicas r where r.actors is null and r.seen_at > now() - interval '1 minute') then
{lock}
            -- Another process may have dropped them meanwhile.
            execute 'drop index if exists ' || array_to_string(retired, ', ');
        end if;
    end if;
exception when lock_not_available or object_in_use or read_only_sql_transaction then
    null; -- They only slow down writes, so they can wait for the next call.
end;
