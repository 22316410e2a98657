-- Records one e-mail for each recipient, and returns the ids of the deliveries in that order. Rust calls it too.
-- docs/mail.md describes the arguments.
--
-- PL/pgSQL prepares each expression anew in each transaction, so every check costs a login time, even one that finds nothing.
-- The common call therefore takes a short way: one plain address, with short texts or a seal. That way only accepts, and leaves
-- any other call to send_mail_in_full. tests/database/channels/short_ways compares the two.
-- The full way also resets a caller's collation. The explicit casts spare PL/pgSQL a separate expression for each conversion.
create or replace function postrider.send_mail(
    recipients  text[],
    subject     text default null,
    text        text default null,
    html        text default null,
    sender      text default null,
    reply_to    text default null,
    headers     jsonb default null,
    template    text default null,
    fields      jsonb default null,
    language    text default null,
    mime        bytea default null,
    sealed      bytea default null,
    max_age     interval default null,
    dedup_key   text default null,
    account     text default null,
    delay       interval default interval '0',
    traceparent text default null,
    attachments jsonb default null,
    bulk        boolean default false,
    replace     boolean default false,
    reference   text default null
) returns uuid[]
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp set jit = off
    set plan_cache_mode = force_generic_plan
as $$
#variable_conflict use_variable
declare
    -- mail_address returns such a text unchanged, if it has at most 64 bytes.
    plain_address constant text := '^[A-Za-z0-9_+-][A-Za-z0-9._+-]*@[A-Za-z0-9]+(?:[.-][A-Za-z0-9]+)*$';
    mailbox  text := recipients[1];
    -- The sender's address without its name.
    origin   text;
    id       uuid;
    owner    text;
    own_key  text;
    metadata jsonb;
    message  jsonb;
    body     bytea;
begin
    <<short_way>>
    begin
        exit short_way when pg_collation_for(recipients) <> '"default"' or bulk or mime is not null or delay <> '0'
                         or coalesce(headers, fields, attachments) is not null
                         or coalesce(reply_to, template, language) is not null
                         or (case when replace then dedup_key is null else dedup_key is not null end) or cardinality(recipients) <> 1;
        exit short_way when (octet_length(mailbox) <= 64 and mailbox ~ plain_address) is not true;
        if sealed is null then
            -- These texts fit into the payload even if each byte needs an escape.
            exit short_way when (least(octet_length(text), octet_length(html)) > 0
                                 and greatest(octet_length(text), octet_length(html)) <= 20000
                                 and octet_length(subject) <= 998 and subject !~ E'[[:cntrl:]\\u2028\\u2029]') is not true;
        else
            -- A seal has 38 bytes around its content. A content of over 180 KiB is shown to operators as large.
            exit short_way when coalesce(subject, text, html) is not null or octet_length(sealed) not between 38 and 38 + 184320
                             or get_byte(sealed, 0) <> 1;
        end if;

        if sender is not null then
            origin := sender;
            if sender like '%>' then
                exit short_way when octet_length(sender) > 998 or sender !~ E'^[^[:cntrl:]\\u2028\\u2029@<>]*<[^<>]+>$';
                origin := rtrim(split_part(sender, '<', 2), '>');
            end if;
            exit short_way when (octet_length(origin) <= 64 and origin ~ plain_address) is not true;
        end if;

        if max_age is not null then
            exit short_way when max_age <= '0' or max_age > '876000 hours';
        end if;
        if coalesce(dedup_key, reference, traceparent) is not null then
            if dedup_key is not null then
                exit short_way when octet_length(dedup_key) not between 1 and 400;
                own_key := postrider.key_of_mail(dedup_key, mailbox);
            end if;
            if reference is not null then
                exit short_way when octet_length(reference) not between 1 and 200 or reference ~ '[[:cntrl:]]';
                metadata := jsonb_build_object('reference', reference);
            end if;
            traceparent := postrider.read_traceparent(traceparent);
        end if;
        if account is null then
            -- This is what mail_owner comes to for an address, without two calls. A server in FIPS mode refuses md5.
            begin
                owner := md5('postrider account ' || lower(mailbox))::uuid::text;
            exception when others then
                owner := postrider.computed_md5(convert_to('postrider account ' || lower(mailbox), getdatabaseencoding()));
            end;
        else
            exit short_way when octet_length(account) not between 1 and 500;
            owner := postrider.account_id(account)::text;
        end if;

        id := postrider.new_id();
        if sealed is null then
            message := jsonb_object('{kind,address,sender,subject,text,html}', array['mail', mailbox, sender, subject, text, html]);
        elsif octet_length(sealed) <= 38 + 2048 then
            message := jsonb_build_object('kind', 'mail', 'address', mailbox, 'sender', sender, 'recipients', recipients,
                                          'sealed', replace(encode(sealed, 'base64'), E'\n', ''));
        else
            body := sealed;
            message := jsonb_build_object('kind', 'mail', 'address', mailbox, 'sender', sender, 'recipients', recipients,
                                          'sealed', '', 'small', true, 'body', id);
        end if;
        id := postrider.record_one(
            id, 'email', owner, coalesce(account, owner), 'account ' || owner,
            jsonb_strip_nulls(jsonb_build_object('account', owner, 'message', message)), max_age, metadata, traceparent, own_key, null);
        if body is not null then
            insert into postrider.bodies (id, deliveries, content) values (id, array[id], body);
        end if;
        return array[id];
    end;

    return postrider.send_mail_in_full(
        recipients, subject, text, html, sender, reply_to, headers, template, fields, language, mime, sealed, max_age, dedup_key,
        account, delay, traceparent, attachments, bulk, replace, reference);
end
$$;
