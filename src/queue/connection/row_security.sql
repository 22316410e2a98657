-- Lists the conditions that a row of the tables $1 must meet before this role may read (r), update (w) or delete (d) it. Each stands
-- once, and says whether it applies to reading. The manual's policy gives no condition.
select t.name, pg_catalog.quote_ident(current_user), policies.rule, pg_catalog.bool_or(command = 'r') as is_for_reading
  from pg_catalog.pg_class c
  join pg_catalog.pg_namespace n on n.oid = c.relnamespace,
       pg_catalog.format('%I.%I', n.nspname, c.relname) as t (name),
       pg_catalog.unnest('{r,w,d}'::pg_catalog."char"[]) as command,
       lateral (
        select pg_catalog.format('(%s) AND %s',
                                 case when pg_catalog.bool_or(p.polpermissive and rule = 'true') then 'true'
                                      else coalesce(pg_catalog.string_agg(rule, ' OR ') filter (where p.polpermissive), 'false') end,
                                 coalesce(pg_catalog.string_agg(rule, ' AND ') filter (where not p.polpermissive), 'true'))
          from pg_catalog.pg_policy p, pg_catalog.pg_get_expr(p.polqual, p.polrelid) as rule
         where p.polrelid = c.oid and p.polcmd in (command, '*')
           and exists (select from pg_catalog.unnest(p.polroles) as r (role)
                        where case when r.role = 0 then true else pg_catalog.pg_has_role(r.role, 'usage') end)) as policies (rule)
 -- pg_class has no index for one schema, and a host may have very many tables.
 where c.oid = any (array(select d.objid from pg_catalog.pg_depend d
                           where d.refclassid = 'pg_catalog.pg_namespace'::pg_catalog.regclass
                             and d.refobjid in (pg_catalog.to_regnamespace('postrider'), pg_catalog.to_regnamespace('postrider_identity'))))
   and c.relrowsecurity and pg_catalog.row_security_active(c.oid)
   and (c.relname = any ($1::text[]) or pg_catalog.cardinality($1::text[]) = 0 and c.relname <> 'events')
   and (command = 'r' or c.relname not similar to 'compatibility|%migrations')
   and policies.rule <> '(true) AND true'
 group by t.name, policies.rule
 order by t.name, is_for_reading desc
