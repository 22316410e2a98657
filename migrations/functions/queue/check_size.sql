-- Refuses JSON of more than `most` bytes. Like Rust, it does not count the space that PostgreSQL writes after each colon and
-- comma. Counting those is slow, so callers ask only if the text with the spaces is too long.
create or replace function postrider.check_size(what text, value jsonb, most integer) returns void
    language plpgsql immutable set search_path = pg_catalog, pg_temp
as $$
declare
    written text := value::text;
    bytes   bigint := octet_length(written);
begin
    if pg_collation_for(what) <> '"default"' then
        perform postrider.check_size(what collate "default", value, most);
        return;
    end if;
    if bytes <= 2 * most then
        -- Without escaped backslashes and quotes, every second part between quotes is outside the strings.
        select bytes - sum(octet_length(p.part) - octet_length(replace(p.part, ' ', ''))) into bytes
          from string_to_table(replace(replace(written, E'\\\\', ''), E'\\"', ''), '"') with ordinality as p (part, nth)
         where p.nth % 2 = 1;
    end if;
    if bytes > most then
        raise exception 'postrider: the % has % bytes', what, bytes
            using errcode = 'program_limit_exceeded', hint = format('Use at most %s, and send a link to the rest.', most);
    end if;
end
$$;
