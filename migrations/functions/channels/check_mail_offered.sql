-- Refuses a sender's domain that no running replica has. If none runs, the call cannot know, and the mail waits for
-- a replica that has it. Each send checks again. Only the HTTP API passes a sender, because its caller sees the refusal.
--
-- It also refuses fields that the template cannot render. It judges only their shape, because the fields of sealed mail
-- come with their values blanked.
create or replace function postrider.check_mail_offered(sender text, template text, fields jsonb) returns void
    language plpgsql stable set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    domain   text := lower(substring(sender collate "C" from '@([^@>[:space:]]+)>?[[:space:]]*$'));
    built_in text[];
    wrong    text;
    offers   jsonb[];
    version  record;
begin
    if pg_collation_for(sender) <> '"default"' then
        perform postrider.check_mail_offered(sender collate "default", template, fields);
        return;
    end if;
    if sender ~ '[^ -~]' then
        -- The invisible characters of a pasted sender are no part of its domain.
        domain := coalesce(lower(split_part(postrider.mail_address(sender), '@', -1) collate "C"), domain);
    end if;
    if template is not null then
        fields := coalesce(fields, '{}');
        if fields @? 'strict $.**{100}' or fields @? 'strict $.** ? (@ > 1e308 || @ < -1e308)' then
            raise exception 'postrider: the fields are nested 100 levels deep, or have a number above 1e308'
                using errcode = 'invalid_parameter_value', hint = 'Pass only what the template shows, and long numbers as texts.';
        end if;
        built_in := postrider.built_in_fields(template);
    end if;
    if built_in is not null then
        select f.name into wrong
          from unnest(built_in || case when template = 'announcement' then '{unsubscribe}'::text[]
                                       when 'page' = any (built_in) then '{at,undo,alerts}' end) as f (name)
         where case when coalesce(fields -> f.name, 'null') = 'null' then f.name = any (built_in)
                    when f.name = 'done' then
                        jsonb_typeof(fields -> f.name) <> 'array' or fields @? 'strict $.done[*] ? (@.type() != "string")'
                    else jsonb_typeof(fields -> f.name) <> 'string' end
         limit 1;
        if wrong is not null then
            raise exception 'postrider: the template % needs another value for the field %', template, wrong
                using errcode = 'invalid_parameter_value', detail = format('It needs %s.', array_to_string(built_in, ', ')),
                      hint = case wrong when 'done' then 'It is a list of texts.' else 'It is a text.' end;
        end if;
        -- Every replica has it.
        template := null;
    end if;
    if domain is null and template is null then
        return;
    end if;
    select array_agg(r.channels #> '{email,offers}') into offers
      from postrider.replicas r
     where r.seen_at > statement_timestamp() - interval '15 seconds' and r.channels #> '{email,offers}' ? 'domains';
    if offers is null then
        return;
    end if;
    -- SQL cannot convert an international domain or a literal. If a replica allows any of these, the send checks them.
    if domain is not null and not exists (
           select from unnest(offers) as o (offer)
            where o.offer -> 'domains' ?| array[domain, '*'] or (domain ~ '[^0-9a-z.-]' and o.offer ->> 'domains' ~ 'xn--|"[[]')) then
        raise exception 'postrider: mail from the domain % is not allowed', domain
            using errcode = 'invalid_parameter_value',
                  hint = format('Choose another sender, or start `postrider serve` with --mail-domain %s.', domain);
    end if;
    if template is null then
        return;
    end if;
    -- While a template changes, the fields must fit one of its versions.
    with offered as (
        select distinct o.offer -> ('template ' || template) as names, o.offer -> ('shape ' || template) ->> 0 as shape
          from unnest(offers) as o (offer)
         where o.offer ? ('template ' || template))
    select o.names, fields ?& array(select jsonb_array_elements_text(o.names)) as has_names, u.place, u.kind into version
      from offered o
     cross join lateral postrider.unfit_field(o.shape::jsonb, fields) u
     order by has_names desc, u.place nulls first
     limit 1;
    if not found then
        -- The template may be deployed next. Frameworks hide the error of a reset, so its mail must wait instead.
        return;
    end if;
    if not version.has_names then
        raise exception 'postrider: the template % needs the fields %', template, version.names
            using errcode = 'invalid_parameter_value', hint = 'Pass each of them, with null if it has no value.';
    end if;
    if version.place is not null then
        raise exception 'postrider: the template % needs % in the field %', template,
                case version.kind when 'list' then 'a list' when 'object' then 'an object'
                                  when 'value' then 'a text, number or boolean' else 'a value' end, version.place
            using errcode = 'invalid_parameter_value',
                  hint = format('Pass it as %s.json does, or null if it has no value.', template);
    end if;
end
$$;
