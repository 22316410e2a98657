declare
    one   record;
    given record;
begin
    for one in select m.kind, m.name, m.schema, m.owner from ({misplaced}) m where m.is_own order by m.kind <> 'schema' loop
        execute format('alter %s %s owner to %s', one.kind, one.name, one.owner);
        continue when one.kind <> 'table';
        -- The table would have these grants if the owner had created it. Functions get theirs in functions.sql.
        for given in
            select a.privilege_type, case a.grantee when 0 then 'public' else pg_get_userbyid(a.grantee) end as role
              from pg_default_acl d, aclexplode(d.defaclacl) a
             where d.defaclrole = one.owner and d.defaclnamespace in (0, one.schema) and d.defaclobjtype = 'r'
        loop
            execute format('grant %s on %s to %I', given.privilege_type, one.name, given.role);
        end loop;
    end loop;
end;
