-- The address in `ada@example.com` or `Ada <ada@example.com>`, or null if the text is neither. EmailAddress::parse_with_name
-- has the same rules in Rust. Only Rust has Unicode's tables, so it can still refuse an international domain.
--
-- A text of over 8192 bytes is refused unread, because the steps below take forty times its size in memory.
--
-- The result lacks the invisible characters that come along when an address is copied from a page: soft hyphens, zero-width spaces,
-- word joiners, byte-order marks and marks of direction. U+200C and U+200D stay, because Persian needs them.
create or replace function postrider.mail_address(typed text) returns text
    language plpgsql immutable strict parallel safe set search_path = pg_catalog, pg_temp
as $$
declare
    address    text := case when octet_length(typed) <= 8192 then btrim(typed, E' \t\r\n') end;
    domain     text;
    local_part text;
    literal    text;
    charset    name;
    visible    text;
begin
    if pg_collation_for(typed) <> '"default"' then
        return postrider.mail_address(typed collate "default");
    end if;
    if address ~ '[^ -~]' then
        -- The pattern has the octal bytes of UTF-8, because a character's number depends on the database's encoding.
        charset := case getdatabaseencoding() when 'SQL_ASCII' then 'SQL_ASCII' else 'UTF8' end;
        visible := convert_from(decode(regexp_replace(
            encode(convert_to(address, charset), 'escape'),
            E'\\\\(?:302\\\\255|330\\\\234|342\\\\200\\\\(?:21[367]|25[2-6])|342\\\\201\\\\(?:24[067]|25[01])|357\\\\273\\\\277)',
            '', 'g'), 'escape'), charset);
        -- A text that is an address only with these characters keeps them, because earlier releases accepted it.
        visible := postrider.mail_address(nullif(visible, address));
        if visible is not null then
            return visible;
        end if;
        if address ~ E'[[:cntrl:]\\u2028\\u2029]' then
            return null;
        end if;
    end if;
    if right(address, 1) = '>' then
        address := substring(address from E'^(?:"(?:[^"\\\\]|\\\\.)*" *|[^@<>]*)<([^<>]*)>$');
    end if;
    -- Before the @, a quoted string or an atom. After it, a literal, or labels without ASCII's punctuation.
    if address is null
       or address !~ (E'^(?:"(?:[^"<>\\\\]|\\\\[ -;=?-~])+"|[.]*[^][ "(),.:;<>@\\\\][^][ "(),:;<>@\\\\]*)@'
                      || E'(?:\\[[0-9A-Za-z:.]+\\]|[^ -/:-@[-`{-~]+(?:(?:[.]|-+)[^ -/:-@[-`{-~]+)*)$') then
        return null;
    end if;
    -- Most addresses end here, because the remaining rules are about long ones, literals and other scripts.
    if octet_length(address) <= 64 and address !~ '[^ -Z^-~]' then
        return address;
    end if;

    domain := split_part(address, '@', -1);
    local_part := left(address, -1 - length(domain));
    if local_part ~ '^[.]|^[^"]*[.](?:[.]|$)' then
        -- Such dots are sent in quotes, which count.
        local_part := '"' || local_part || '"';
    end if;
    if octet_length(local_part) > 64 or octet_length(local_part) + length(domain) > 253 or domain ~ '[^.]{64}'
       -- White space; in the domain also marks of direction, private characters and wide punctuation.
       or address ~ E'[\\u00a0\\u1680\\u2000-\\u200a\\u202f\\u205f\\u3000]'
       or domain ~ E'[\\u200e\\u200f\\u202a-\\u202e\\u2066-\\u2069\\ue000-\\uf8ff\\uff01-\\uff0c\\uff0f\\uff1a-\\uff20\\ufffd]' then
        return null;
    end if;
    if left(domain, 1) <> '[' then
        return address;
    end if;
    -- Each group of an IPv6 address becomes #. An IPv4 address becomes the two groups that it stands for at the end of one.
    literal := regexp_replace(
        lower(btrim(domain, '[]') collate "C"),
        '(^|:)(?:(?:25[0-5]|(?:2[0-4]|1[0-9]|[1-9]?)[0-9])[.]){3}(?:25[0-5]|(?:2[0-4]|1[0-9]|[1-9]?)[0-9])$', E'\\1#:#');
    literal := regexp_replace(literal, ':[0-9a-f]{1,4}', ':#', 'g');
    if literal ~ '^#:#$|^ipv6:#(?::#){7}$'
       or (literal ~ '^ipv6:(?:#(?::#)*)?::(?:#(?::#)*)?$' and literal !~ '(?:#:+){7}#') then
        return address;
    end if;
    return null;
end
$$;
