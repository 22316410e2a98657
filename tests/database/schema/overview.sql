-- The lines of one schema's file: the name of the object, its comment, and its definition.
with relations as (
    select c.oid, c.relname, c.relkind, c.reloptions from pg_class c
     where c.relnamespace = $1::text::regnamespace and c.relkind in ('r', 'c')
), members as (
    select r.oid, a.attnum::integer as place, r.relname || '.' || a.attname as name, col_description(r.oid, a.attnum) as comment,
           concat_ws(' ', rpad(a.attname, max(length(a.attname)) over (partition by r.oid)),
                     replace(format_type(a.atttypid, a.atttypmod), 'timestamp with time zone', 'timestamptz'),
                     case when a.attnotnull then 'NOT NULL' end,
                     case when a.attidentity = 'a' then 'GENERATED ALWAYS AS IDENTITY' end,
                     'DEFAULT ' || pg_get_expr(d.adbin, r.oid, true)) as text
      from relations r
      join pg_attribute a on a.attrelid = r.oid and a.attnum > 0 and not a.attisdropped
      left join pg_attrdef d on d.adrelid = r.oid and d.adnum = a.attnum
     union all
    -- PostgreSQL 18 also lists each NOT NULL here.
    select r.oid, 2000 + strpos('pufcx', c.contype::text), c.conname, null, pg_get_constraintdef(c.oid, true)
      from relations r join pg_constraint c on c.conrelid = r.oid and c.contype not in ('n', 't')
), lines as (
    select r.oid, 0 as place, r.relname::text as name,
           obj_description(r.oid, 'pg_class') as comment,
           format(case r.relkind when 'c' then 'CREATE TYPE %s AS (' else 'CREATE TABLE %s (' end, r.oid::regclass) as text
      from relations r
     union all
    select m.oid, m.place, m.name, m.comment,
           '    ' || m.text || lead(','::text, 1, '') over (partition by m.oid order by m.place, m.name collate "C")
      from members m
     union all
    select r.oid, 3000, '', null, concat(')', ' WITH (' || array_to_string(r.reloptions, ', ') || ')', ';') from relations r
     union all
    select i.indrelid, 4000, c.relname, obj_description(c.oid, 'pg_class'),
           replace(replace(pg_get_indexdef(c.oid, 0, true), ' USING btree', ''), ' WHERE ', E'\n    WHERE ') || ';'
      from pg_index i join pg_class c on c.oid = i.indexrelid join relations r on r.oid = i.indrelid
     where not exists (select from pg_constraint k where k.conindid = c.oid and k.contype <> 'f')
     union all
    select t.tgrelid, 5000, t.tgname, null,
           regexp_replace(replace(pg_get_triggerdef(t.oid, true), ' NOT DEFERRABLE INITIALLY IMMEDIATE', ''),
                          ' (FOR EACH|EXECUTE) ', E'\n    \\1 ', 'g') || ';'
      from pg_trigger t where not t.tgisinternal
)
select l.name, coalesce(l.comment, ''), regexp_replace(l.text, '''::(text|timestamp with time zone)(?![[])', '''', 'g')
  from lines l join relations r on r.oid = l.oid
 order by r.relname, l.place, l.name collate "C"
