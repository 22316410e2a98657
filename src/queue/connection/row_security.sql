-- Lists the tables among $1 whose policies apply to this role. Each comes with the condition that a visible row meets, the names
-- that can refer to the row, and the columns that are never null.
select t.name, pg_catalog.quote_ident(current_user),
       (select pg_catalog.format('((%s OR false) AND %s)',
                                 -- Beside `true` the others do not matter, and may name a schema that this role cannot use.
                                 case when pg_catalog.bool_or(p.polpermissive and rule = 'true') then 'true'
                                      else coalesce(pg_catalog.string_agg(rule, ' OR ') filter (where p.polpermissive), 'false') end,
                                 coalesce(pg_catalog.string_agg(rule, ' AND ') filter (where not p.polpermissive), 'true'))
          from pg_catalog.pg_policy p, pg_catalog.pg_get_expr(p.polqual, p.polrelid) as rule
         where p.polrelid = c.oid and p.polcmd in ('r', '*')
           and exists (select from pg_catalog.unnest(p.polroles) as r (role)
                        where case when r.role = 0 then true else pg_catalog.pg_has_role(r.role, 'usage') end)),
       array(select a.attname::text from pg_catalog.pg_attribute a where a.attrelid = c.oid) || c.relname::text,
       array(select pg_catalog.quote_ident(a.attname) from pg_catalog.pg_attribute a where a.attrelid = c.oid and a.attnotnull)
  from pg_catalog.pg_class c
  join pg_catalog.pg_namespace n on n.oid = c.relnamespace,
       pg_catalog.format('%I.%I', n.nspname, c.relname) as t (name)
 -- pg_class has no index for one schema, and a host may have very many tables.
 where c.oid = any (array(select d.objid from pg_catalog.pg_depend d
                           where d.refclassid = 'pg_catalog.pg_namespace'::pg_catalog.regclass
                             and d.refobjid in (pg_catalog.to_regnamespace('postrider'), pg_catalog.to_regnamespace('postrider_identity'))))
   and c.relrowsecurity and pg_catalog.row_security_active(c.oid)
   and (c.relname = any ($1::text[]) or pg_catalog.cardinality($1::text[]) = 0 and c.relname <> 'events')
 order by t.name
