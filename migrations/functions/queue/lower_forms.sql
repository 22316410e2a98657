-- The values that lower() gives for a text in any letter case, such as an address. The indexes hold these values.
--
-- Most locales have one. Turkish and Azerbaijani lower I to a dotless i, so each i doubles their number. To keep the list short,
-- the letters after the eighth i count only as they were passed, all small, or all capital.
create or replace function postrider.lower_forms(words text) returns text[]
    language plpgsql immutable strict parallel safe set search_path = pg_catalog, pg_temp
as $$
declare
    dotted text;
    forms  text[];
    place  integer;
begin
    if pg_collation_for(words) <> '"default"' then
        return postrider.lower_forms(words collate "default");
    end if;
    if lower('I') = 'i' then
        return array[lower(words)];
    end if;
    dotted := lower(replace(words, 'I', 'i'));
    forms := array[dotted];
    foreach place in array (array_positions(string_to_array(dotted, null), 'i'))[:8] loop
        forms := forms || array(select overlay(f.form placing lower('I') from place) from unnest(forms) as f (form));
    end loop;
    return forms || lower(words) || replace(dotted, 'i', lower('I'));
end
$$;
