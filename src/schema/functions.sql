declare
    existing  oid[] := array(select f.oid from ({installed}) f);
    -- The functions that migrations have created, before they get their first revision. No role was granted them yet.
    unrevised text[];
    one       record;
    holder    record;
begin
{replacements}
{transfer}
    for one in
        select f.oid, f.name, f.signature, f.is_definer, f.is_for_hosts, f.is_open, f.oid <> all (existing) as is_new,
               r.name is not null as is_restricted, coalesce(r.privilege, 'insert') as privilege,
               coalesce(r.tables, array['postrider.deliveries']) as tables
          from ({installed}) f
          left join (values {restricted}) as r (name, privilege, tables) on r.name = f.name
         where f.is_own
    loop
        if one.is_open then
            execute format('revoke execute on function %s from public', one.signature);
        elsif one.is_new and not one.is_definer then
            -- It has only its caller's privileges. Hosts in Rust need some of these, whatever the default privileges are.
            execute format('grant execute on function %s to public', one.signature);
        end if;
        continue when not one.is_for_hosts or (one.is_open or one.is_new or one.name = any (unrevised)) is not true;
        if one.is_open and not one.is_new then
            raise warning 'postrider: every role could call %, as after a restore without privileges. Now a role needs: grant execute on function % to ROLE',
                one.name, one.signature;
        end if;
        -- A role gets the function if it could do the same to the tables itself.
        for holder in
            select g.role, not exists (select from unnest(one.tables) as t (name)
                                        where not has_table_privilege(g.role, to_regclass(t.name), one.privilege)) as qualifies
              from (select distinct case a.grantee when 0 then 'public' else pg_get_userbyid(a.grantee) end as role
                      from pg_class c, pg_proc p, aclexplode(c.relacl || p.proacl) a
                     where c.oid = 'postrider.deliveries'::regclass and p.oid = one.oid and a.grantee <> p.proowner) g
        loop
            if holder.qualifies then
                execute format('grant execute on function %s to %I', one.signature, holder.role);
            elsif one.is_new and one.is_restricted then
                -- Default privileges were chosen before this function existed.
                execute format('revoke execute on function %s from %I', one.signature, holder.role);
            end if;
        end loop;
    end loop;
end;
