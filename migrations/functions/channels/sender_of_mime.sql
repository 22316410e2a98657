-- The address in the From header of a finished message, if it has one. It is an error if the sender would refuse the message.
-- message/raw_mime.rs has the same rules in Rust. The time grows linearly with the size.
create or replace function postrider.sender_of_mime(mime bytea) returns text
    language plpgsql stable strict set search_path = pg_catalog, pg_temp set jit = off
as $$
declare
    -- Without a byte-order mark. This also makes a copy in memory: each part of a stored value would be decompressed anew.
    bytes   bytea := substring(mime from case when substring(mime for 3) = decode('efbbbf', 'hex') then 4 else 1 end);
    -- A backslash stands twice, and a byte beyond ASCII as a backslash and three digits. So the encoding does not matter.
    message text := replace(encode(bytes, 'escape'), E'\r\n', E'\n');
    field   constant text := E'[0-9A-Za-z](?:[]-~!-9;-[]|\\\\\\\\)*:';
    header  text;
    name    text;
    start   text;
    lowered text;
    place   integer;
    address text;
begin
    if left(message, 2000) !~ ('^' || field) then
        raise exception 'postrider: the MIME message does not begin with a header'
            using errcode = 'invalid_parameter_value', hint = 'Pass the bytes of the whole message, not encoded again.';
    end if;
    -- A line of 999 bytes covers one of these blocks of 500. So only the surroundings of a block without a line end are split.
    if position(decode('00', 'hex') in bytes) > 0 or position(E'\r' in message) > 0
       or exists (select from generate_series(1, octet_length(bytes) - 499, 500) as b (first)
                   cross join string_to_table(encode(substring(bytes from b.first - 499 for 1498), 'escape'), E'\n') as l (line)
                   where position(decode('0a', 'hex') in substring(bytes from b.first for 500)) = 0
                     and octet_length(decode(rtrim(l.line, E'\r'), 'escape')) > 998) then
        raise exception 'postrider: the MIME message has a NUL, a lone CR or a line of over 998 bytes'
            using errcode = 'invalid_parameter_value', hint = 'Encode its parts as quoted-printable or base64.';
    end if;
    -- Each field on one line, after a line end.
    header := E'\n' || replace(replace(rtrim(split_part(message, E'\n\n', 1), E'\n'), E'\t', ' '), E'\n ', ' ');
    if header !~ (E'^(?:\n' || field || E'[^\n]*)+$') then
        raise exception 'postrider: the MIME message has a malformed header'
            using errcode = 'invalid_parameter_value', hint = 'Put an empty line between the headers and the body.';
    end if;
    lowered := lower(header collate "C");
    foreach name in array '{Sender,From}'::text[] loop
        start := E'\n' || lower(name collate "C") || ':';
        place := position(start in lowered);
        address := null;
        continue when place = 0;
        address := split_part(substr(header, place + length(start)), E'\n', 1);
        if position(E'\\' in address) > 0 then
            begin
                address := convert_from(decode(address, 'escape'), 'UTF8');
            exception when character_not_in_repertoire then
                address := '';
            end;
        end if;
        address := case when octet_length(address) <= 998 then postrider.mail_address(address) end;
        if address is null or position(start in substr(lowered, place + 1)) > 0 then
            raise exception 'postrider: the header % of the MIME message is not one e-mail address', name
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass one address, as ada@example.com or Ada <ada@example.com>, without a comment after it. '
                             || 'Quote a name that contains @ or parentheses.';
        end if;
    end loop;
    return address;
end
$$;
