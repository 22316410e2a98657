-- Refuses extra headers that could change the structure, the route or the origin of a message. message/extra_headers.rs has
-- the same rules in Rust, because SQL cannot look into a sealed mail.
create or replace function postrider.check_mail_headers(headers jsonb) returns void
    language plpgsql immutable set search_path = pg_catalog, pg_temp set jit = off
as $$
declare
    header    record;
    is_object boolean;
begin
    if jsonb_typeof(headers) <> 'object' then
        raise exception 'postrider: the headers are not a JSON object'
            using errcode = 'invalid_parameter_value', hint = 'Pass names and texts, such as {"X-Tenant": "acme"}.';
    end if;
    if (select count(*) > 30 or count(*) > count(distinct lower(k.name))
          from (select jsonb_object_keys(headers) limit 31) as k (name)) then
        raise exception 'postrider: there are over 30 headers, or one name stands twice'
            using errcode = 'invalid_parameter_value', hint = 'Names that differ only in case are the same.';
    end if;
    for header in select h.key, lower(h.key collate "C") as name, h.value #>> '{}' as value, jsonb_typeof(h.value) as type
                    from jsonb_each(headers) h
    loop
        if header.name !~ '^x-(?!envelope|forwarded|origina|received)[a-z0-9-]{1,60}$'
           and header.name <> all ('{auto-submitted,content-language,feedback-id,importance,in-reply-to,list-id,list-unsubscribe,'
                                   'list-unsubscribe-post,precedence,references}') then
            raise exception 'postrider: the header % is not allowed', to_json(left(header.key, 80))
                using errcode = 'invalid_parameter_value',
                      hint = 'Use a name that begins with X- and says nothing about the route, or Auto-Submitted, '
                             'Content-Language, Feedback-ID, Importance, In-Reply-To, List-Id, List-Unsubscribe, '
                             'List-Unsubscribe-Post, Precedence or References.';
        end if;
        if header.type <> 'string' or octet_length(header.value) not between 1 and 900
           or header.value ~ E'[[:cntrl:]\\u2028\\u2029]' or (header.name !~ '^x-' and header.value ~ '[^ -~]') then
            raise exception 'postrider: the value of the header % is not allowed', header.key
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass a text of one line with 1 to 900 bytes. Only headers that begin with X- may have more than ASCII.';
        end if;
        -- SendGrid takes options from this header, but also recipients.
        if header.name = 'x-smtpapi' then
            begin
                is_object := json_typeof(header.value::json) = 'object';
            exception when data_exception then
                is_object := false;
            end;
            if not is_object or header.value ~ '[^ -~]|=[?]'
               or replace(header.value, ' ', '') ~* E'"(to|b?cc)":|\\\\u00[4-7]' then
                raise exception 'postrider: the value of the header % is not allowed', header.key
                    using errcode = 'invalid_parameter_value',
                          hint = 'Pass a JSON object in ASCII, without =?, an escaped ASCII letter, or the keys to, cc and bcc.';
            end if;
        end if;
    end loop;
end
$$;
