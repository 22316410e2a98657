-- Lists the tables among $1 whose policies apply to this role, each with a statement that tries them: see row_security.rs.
select t.name, pg_catalog.quote_ident(current_user),
       pg_catalog.format('select bool_and((((%s)) and (%s)) is true)
                            from (select %s from unnest(array[true, false]) is_full, unnest(%L::text[]) word) as %I',
                         coalesce(policies.one_of, 'false'), coalesce(policies.all_of, 'true'), invented.columns,
                         array(select word[1] from pg_catalog.regexp_matches(
                                   pg_catalog.concat(policies.one_of, policies.all_of), '\x27([^\x27]*)\x27', 'g') as word) || '7'::text,
                         c.relname)
  from pg_catalog.pg_class c
  join pg_catalog.pg_namespace n on n.oid = c.relnamespace,
       pg_catalog.format('%I.%I', n.nspname, c.relname) as t (name),
       lateral (select pg_catalog.string_agg(rule, ') or (') filter (where p.polpermissive) as one_of,
                       pg_catalog.string_agg(rule, ') and (') filter (where not p.polpermissive) as all_of
                  from pg_catalog.pg_policy p, pg_catalog.pg_get_expr(p.polqual, p.polrelid) as rule
                 where p.polrelid = c.oid and p.polcmd in ('r', '*')
                   and exists (select from pg_catalog.unnest(p.polroles) as r (role)
                                where case when r.role = 0 then true else pg_catalog.pg_has_role(r.role, 'usage') end)) policies,
       lateral (select pg_catalog.string_agg(
                           case when y.typcategory = 'B' then pg_catalog.format('is_full as %I', a.attname)
                                when y.typcategory = 'S'
                                then pg_catalog.format('case when is_full or %L then word end as %I', a.attnotnull, a.attname)
                                else pg_catalog.format(
                                    'case when is_full or %L then %L::%s end as %I', a.attnotnull,
                                    case when y.typcategory = 'A' then '{}'
                                         when y.typcategory = 'D' then 'epoch'
                                         when y.typname = 'uuid' then pg_catalog.repeat('7', 32)
                                         when y.typcategory in ('N', 'T') or y.typname in ('bytea', 'jsonb') then '7' end,
                                    pg_catalog.format_type(a.atttypid, null), a.attname) end, ', ') as columns
                  from pg_catalog.pg_attribute a
                  join pg_catalog.pg_type y on y.oid = a.atttypid
                 where a.attrelid = c.oid and a.attnum > 0) invented
 -- pg_class has no index for one schema, and a host may have very many tables.
 where c.oid = any (array(select d.objid from pg_catalog.pg_depend d
                           where d.refclassid = 'pg_catalog.pg_namespace'::pg_catalog.regclass
                             and d.refobjid in (pg_catalog.to_regnamespace('postrider'), pg_catalog.to_regnamespace('postrider_identity'))))
   and c.relrowsecurity and pg_catalog.row_security_active(c.oid)
   and (c.relname = any ($1::text[]) or pg_catalog.cardinality($1::text[]) = 0 and c.relname <> 'events')
 order by t.name
