-- The part of postrider.erase that replaces addresses by the word "erased": in acts, in the names of tokens, in the filters of plans,
-- in holds, and wherever an author is stored. `addresses` has each address in lower case, with the time until
-- which it was the person's.
--
-- It runs in a host's transaction, so it waits for no row. It returns how many it has skipped.
create or replace function postrider.erase_from_history(addresses jsonb) returns bigint
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
    set enable_bitmapscan = on
as $$
declare
    address text;
    until   timestamptz;
    pattern text;
    ids     uuid[];
    place   record;
    changed bigint;
    skipped bigint := 0;
begin
    -- No longer text is an address, and its pattern could be too complex for the server.
    for address, until in select a.key, a.value from jsonb_each_text(addresses) a where length(a.key) <= 320 loop
        -- It must not be a part of a longer address, such as o'hara@example.com. A hyphen may follow, as in the name of a token.
        pattern := '(?<![[:alnum:]._+-]|[[:alnum:]]'')' || regexp_replace(address, E'[][\\\\^$.|?*+(){}]', E'\\\\\\&', 'g')
                   || '(?![[:alnum:]]|[[:alnum:]-]*[.][[:alnum:]])';

        ids := array(
            select t.id
              from postrider.api_tokens t
             where postrider.address_keys(t.name || ' ' || t.created_by) @> postrider.address_keys(address)
               and t.name || ' ' || t.created_by ~* pattern and t.created_at < until);
        -- The tokens keep working, because anyone can sign up with an address and then ask to be erased. The end of the id keeps
        -- their names unique.
        update postrider.api_tokens t
           set name = regexp_replace(t.name, pattern, 'erased', 'gi')
                      || case when t.name ~* pattern and right(t.name, 13) <> right(t.id::text, 13) then right(t.id::text, 13) else '' end,
               created_by = regexp_replace(t.created_by, pattern, 'erased', 'gi')
         where t.id = any (array(select o.id from postrider.api_tokens o where o.id = any (ids) for update skip locked));
        get diagnostics changed = row_count;
        skipped := skipped + cardinality(ids) - changed;

        ids := array(
            select e.id
              from postrider.events e
             where case when e.is_act
                             or e.kind in ('delivery_retried', 'delivery_cancelled', 'deliveries_retried', 'deliveries_cancelled',
                                           'deliveries_made_due', 'deliveries_moved', 'owner_held', 'owner_released', 'channel_held',
                                           'channel_released')
                        then strpos(e.payload::text, '@') > 0 end
               and postrider.address_keys(regexp_replace(e.payload::text, repeat(chr(92), 2) || '.', ' ', 'g'))
                   @> postrider.address_keys(address)
               and e.recorded_at < until
               and exists (select from jsonb_path_query(e.payload, 'strict $.** ? (@.type() == "string")') as s (string)
                            where s.string #>> '{}' ~* pattern));
        -- Each string is decoded first. A replacement in the JSON text could break an escape.
        update postrider.events e
           set payload = (
               select string_agg(case when t.token[1] like '"%@%'
                                      then to_jsonb(regexp_replace(t.token[1]::jsonb #>> '{}', pattern, 'erased', 'gi'))::text
                                      else t.token[1] end, '' order by t.nth)::jsonb
                 from regexp_matches(e.payload::text, E'"(?:[^"\\\\]|\\\\.)*"|[^"]+', 'g') with ordinality as t (token, nth))
         where e.id = any (array(select o.id from postrider.events o where o.id = any (ids) for update skip locked));
        get diagnostics changed = row_count;
        skipped := skipped + cardinality(ids) - changed;

        -- These tables grow with operators' work, and not with accounts or deliveries, so they have no index for this.
        -- The last is missing without the identity schema.
        for place in
            select p.name, p.author, p.since
              from (values ('postrider.channels', 'held_by', 'held_since'),
                           ('postrider.delivery_holds', 'address', 'held_since'),
                           ('postrider.delivery_holds', 'held_by', 'held_since'),
                           ('postrider.delivery_holds', 'paused_by', 'paused_since'),
                           ('postrider.operator_plans', 'run_by', 'planned_at'),
                           ('postrider.operator_plans', 'act', 'planned_at'),
                           ('postrider_identity.announcements', 'created_by', 'created_at')) as p (name, author, since)
             where to_regclass(p.name) is not null
        loop
            execute format(
                'with named as materialized (select t.ctid as place from %1$s t where t.%2$s ~* $1 and t.%3$s < $2),
                      changed as (
                          update %1$s t set %2$s = regexp_replace(t.%2$s, $1, ''erased'', ''gi'')
                           where t.ctid = any (array(select o.ctid from %1$s o where o.ctid = any (array(table named))
                                                        for no key update skip locked))
                       returning 1)
                 select $3 + (select count(*) from named) - (select count(*) from changed)', place.name, place.author, place.since)
               into skipped using pattern, until, skipped;
        end loop;
    end loop;
    return skipped;
end
$$;
