select o.kind, o.name, n.oid as schema, o.holder::pg_catalog.regrole as holder, d.relowner::pg_catalog.regrole as owner,
       pg_catalog.pg_has_role(o.holder, 'usage') as is_own,
       -- Only a superuser can give a role an object that this role could not have created.
       pg_catalog.current_setting('is_superuser')::boolean or pg_catalog.has_schema_privilege(d.relowner, n.oid, 'create')
           or not pg_catalog.has_schema_privilege(d.relowner, n.oid, 'usage') as is_accepted
  from pg_catalog.pg_class d, pg_catalog.pg_namespace n,
       lateral (select 'schema', n.nspname::text, n.nspowner
                 where not pg_catalog.has_schema_privilege(d.relowner, n.oid, 'usage')
                 union all
                select case c.relkind when 'c' then 'type' else 'table' end,
                       pg_catalog.format('%I.%I', n.nspname, c.relname), c.relowner
                  from pg_catalog.pg_class c
                 where c.relnamespace = n.oid and pg_catalog.format('%s.%s', n.nspname, c.relname) = any ('{{{relations}}}')
                 union all
                select 'function',
                       pg_catalog.format('%I.%I(%s)', n.nspname, p.proname, pg_catalog.oidvectortypes(p.proargtypes)), p.proowner
                  from pg_catalog.pg_proc p
                 where p.pronamespace = n.oid and p.proname = any ('{{{functions}}}')) as o (kind, name, holder)
 where d.oid = pg_catalog.to_regclass('postrider.deliveries') and n.nspname in ('postrider', 'postrider_identity')
   -- A role without the owner's privileges cannot have migrated, so it got its objects on purpose.
   and o.holder <> d.relowner and pg_catalog.pg_has_role(o.holder, d.relowner, 'usage')
