-- Refuses JSON whose text would certainly have more than `most` bytes, without writing that text. PostgreSQL writes every digit
-- of a number such as 1e100000, so kilobytes can become a gigabyte. Callers skip it for values of up to 2 KiB.
create or replace function postrider.check_expansion(what text, value jsonb, most integer) returns void
    language plpgsql immutable strict set search_path = pg_catalog, pg_temp set jit = off
as $$
declare
    -- No value takes eight times the bytes of its text. The operator decompresses a stored one.
    bytes bigint := pg_column_size(value #> '{}') / 8;
begin
    if pg_collation_for(what) <> '"default"' then
        perform postrider.check_expansion(what collate "default", value, most);
        return;
    end if;
    if bytes <= most then
        select sum(scale(n.number) + case when abs(n.number) < 1e20 then 0
                                          else split_part(to_char(n.number, '9EEEE'), 'e', 2)::integer end) into bytes
          from (select jsonb_array_elements(jsonb_path_query_array(value, 'strict $.** ? (@.type() == "number")'))::numeric)
               as n (number);
    end if;
    if bytes > most then
        raise exception 'postrider: the % has % bytes or more', what, bytes
            using errcode = 'program_limit_exceeded',
                  hint = format('Use at most %s, and send a link to the rest. A number counts with all its digits.', most);
    end if;
end
$$;
