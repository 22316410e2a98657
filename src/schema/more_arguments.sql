    -- With more arguments, PostgreSQL creates a second function beside the first, and calls would be ambiguous. So the new one
    -- takes over the name, the owner and the grants. This serves only the functions from before 0.3.0: a grant that names the
    -- earlier types fails afterwards, so no function may gain an argument again.
    for one in
        select n.oid, n.signature, o.signature as earlier, o.is_open, p.proacl, pg_get_userbyid(p.proowner) as owner,
               p.pronamespace::regnamespace as schema, n.name, format('%s_with_%s_arguments', n.name, p.pronargs) as renamed,
               pg_get_function_arguments(p.oid) as arguments, pg_get_function_result(p.oid) as result,
               (select string_agg('$' || nth, ', ' order by nth) from generate_series(1, p.pronargs) nth) as passed
          from ({installed}) n
          join ({installed}) o on starts_with(n.signature, left(o.signature, -1) || ',')
          join pg_proc p on p.oid = o.oid
         where n.oid <> all (existing)
    loop
        existing := existing || one.oid;
        execute format('alter function %s owner to %I', one.signature, one.owner);
        if not one.is_open then
            for holder in
                select case a.grantee when 0 then 'public' else pg_get_userbyid(a.grantee) end as role
                  from pg_proc p, aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) a
                 where p.oid = one.oid and a.grantee <> p.proowner
            loop
                execute format('revoke execute on function %s from %I', one.signature, holder.role);
            end loop;
        end if;
        for holder in
            select case a.grantee when 0 then 'public' else pg_get_userbyid(a.grantee) end as role, a.is_grantable
              from aclexplode(one.proacl) a
             where pg_get_userbyid(a.grantee) <> one.owner
        loop
            execute format('grant execute on function %s to %I %s', one.signature, holder.role,
                           case when holder.is_grantable then 'with grant option' end);
        end loop;
        -- Dropping the earlier one would fail a statement that is calling it, and a view that names it.
        if not exists (select from postrider.channels) and not exists (select from postrider.deliveries)
           and not exists (select from pg_depend d where d.refobjid = one.earlier::regprocedure and d.deptype = 'n') then
            execute format('drop function %s', one.earlier);
        else
            execute format('alter function %s rename to %I', one.earlier, one.renamed);
            execute format(
                'create or replace function %s.%I(%s) returns %s language plpgsql set search_path = pg_catalog, pg_temp as %L',
                one.schema, one.renamed, one.arguments, one.result,
                format('begin return %s.%I(%s); end', one.schema, one.name, one.passed));
        end if;
    end loop;
