-- The first place at which `fields` lack the shape that a template needs, and the kind of value needed. Both are null if
-- the fields fit. src/channels/mail/content/field_schema.rs defines shapes and has the same rule. Null fits everywhere.
create or replace function postrider.unfit_field(shape jsonb, fields jsonb, out place text, out kind text)
    language plpgsql immutable parallel safe set search_path = pg_catalog, pg_temp set jit = off
as $$
begin
    -- The search below makes a row of each value. For long lists, one path for each place in the shape is far quicker.
    if pg_column_size(fields #> '{}') > 8192 then
        if not exists (
            with recursive places (path, needs, absent) as (
                select 'strict $', shape, null
                 union all
                select p.path || case p.needs ->> 'kind' when 'list' then ' ? (@.type() == "array")[*]'
                                     else format(' ? (exists(@.%1$s)).%1$s', to_json(w.name)) end,
                       w.needs,
                       case when p.needs ->> 'kind' = 'object' and w.needs -> 'is_required' = 'true'
                            then format('%s ? (@ != null && (exists(@.%s)) is unknown)', p.path, to_json(w.name)) end
                  from places p
                 cross join lateral jsonb_each(p.needs -> 'within') as w (name, needs))
            select from places p
             where fields @? p.absent::jsonpath
                or fields @? (p.path || case p.needs ->> 'kind'
                                            when 'list' then ' ? (@ != null && @.type() != "array")'
                                            when 'object' then ' ? (@ != null && @.type() != "object")'
                                            when 'value' then ' ? (@.type() == "array" || @.type() == "object")' end)::jsonpath)
        then
            return;
        end if;
    end if;
    with recursive places (path, needs, value) as (
        select '', shape, fields
         union all
        select p.path || inside.step, w.needs, inside.value
          from places p
         cross join lateral jsonb_each(p.needs -> 'within') as w (name, needs)
         cross join lateral (
                select '.' || w.name, p.value -> w.name
                 where p.needs ->> 'kind' = 'object' and jsonb_typeof(p.value) = 'object'
                 union all
                select '[' || i.nth - 1 || ']', i.item
                  from jsonb_array_elements(case when p.needs ->> 'kind' = 'list' and jsonb_typeof(p.value) = 'array'
                                                 then p.value end) with ordinality as i (item, nth)
               ) as inside (step, value))
    select substr(p.path, 2), case when p.value is null then 'present' else p.needs ->> 'kind' end into place, kind
      from places p
     where case coalesce(jsonb_typeof(p.value), 'missing')
               when 'missing' then p.needs -> 'is_required' = 'true'
               when 'null' then false
               when 'array' then p.needs ->> 'kind' <> 'list'
               when 'object' then p.needs ->> 'kind' <> 'object'
               else p.needs ->> 'kind' <> 'value'
           end
     limit 1;
end
$$;
