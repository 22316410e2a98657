-- Reads a traceparent as postrider_actors::TraceParent does. A malformed one is null, not an error: it usually comes from a
-- request's header, and W3C Trace Context 3.2 says to ignore it.
create or replace function postrider.read_traceparent(given text) returns text
    language plpgsql immutable strict parallel safe set search_path = pg_catalog, pg_temp
as $$
declare
    digits constant text := '0123456789abcdef';
begin
    if pg_collation_for(given) <> '"default"' then
        return postrider.read_traceparent(given collate "default");
    end if;
    if translate(left(given, 55), digits, repeat('0', 16)) <> '00-00000000000000000000000000000000-0000000000000000-00'
       or left(given, 2) = 'ff' or substr(given, 4, 32) = repeat('0', 32) or substr(given, 37, 16) = repeat('0', 16)
       -- Only a later version may have more fields.
       or (octet_length(given) > 55 and (left(given, 2) = '00' or substr(given, 56, 1) <> '-')) then
        return null;
    end if;
    return '00' || substr(given, 3, 51) || '0' || (strpos(digits, substr(given, 55, 1)) - 1) % 4;
end
$$;
