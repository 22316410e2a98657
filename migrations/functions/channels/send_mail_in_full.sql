-- The full way of send_mail: it takes every call, and has all the refusals. The caller needs the privileges on the tables.
-- No error repeats the content, because errors end up in logs.
create or replace function postrider.send_mail_in_full(
    recipients text[], subject text, text text, html text, sender text, reply_to text, headers jsonb, template text, fields jsonb,
    language text, mime bytea, sealed bytea, max_age interval, dedup_key text, account text, delay interval, traceparent text,
    attachments jsonb, bulk boolean, replace boolean, reference text
) returns uuid[]
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_variable
declare
    -- A longer finished or sealed message goes to postrider.bodies. Base64 would add a third, and spoil the compression.
    most_inline constant integer := 2048;
    most_bytes  constant integer := 16777216;
    -- The format's version, key id, nonce and tag, and the byte that tells MIME from JSON.
    seal_bytes  constant integer := 38;
    event_id  uuid := postrider.new_id();
    plain     text := nullif(send_mail_in_full.text, '');
    channel   text := 'email';
    parts     jsonb;
    given     jsonb;
    written   text;
    -- Null for short texts.
    bytes     bigint;
    body      bytea;
    message   jsonb;
    metadata  jsonb;
    recipient text;
    mailbox   text;
    mailboxes text[] := '{}';
    -- An address that stands twice, as in To and Cc, gets one mail.
    distinct_ones text[] := '{}';
    owner     text;
    next_id   uuid := event_id;
    own_key   text;
    payload   jsonb;
    -- One delivery that is due now needs only one statement.
    is_single boolean;
    wanted    postrider.new_delivery[];
    ids       uuid[];
begin
    if pg_collation_for(recipients) <> '"default"' then
        return postrider.send_mail_in_full(
            recipients collate "default", subject, text, html, sender, reply_to, headers, template, fields, language, mime,
            sealed, max_age, dedup_key, account, delay, traceparent, attachments, bulk, replace, reference);
    end if;
    -- Frameworks and drivers often send a missing value as an empty text or as JSON's null.
    if '' in (html, sender, reply_to, language, account, dedup_key) then
        html := nullif(html, '');
        sender := nullif(sender, '');
        reply_to := nullif(reply_to, '');
        language := nullif(language, '');
        account := nullif(account, '');
        dedup_key := nullif(dedup_key, '');
    end if;
    if coalesce(headers, fields, attachments) is not null or template is not null then
        headers := nullif(nullif(headers, 'null'), '{}');
        fields := coalesce(nullif(nullif(fields, 'null'), '{}'), case when template is not null then '{}'::jsonb end);
        attachments := nullif(nullif(attachments, 'null'), '[]');
    end if;

    if coalesce(cardinality(recipients), 0) not between 1 and 100 or array_ndims(recipients) <> 1 then
        raise exception 'postrider: a mail needs a list of 1 to 100 recipients'
            using errcode = 'invalid_parameter_value', hint = 'Pass them as array[''ada@example.com'']. For more, call it again.';
    end if;
    if coalesce(dedup_key, account) is not null then
        if octet_length(dedup_key) > 400 or octet_length(account) > 500 then
            raise exception 'postrider: the dedup_key has % bytes, and the account %',
                coalesce(octet_length(dedup_key), 0), coalesce(octet_length(account), 0)
                using errcode = 'invalid_parameter_value', hint = 'Use at most 400 for the key, and 500 for the account.';
        end if;
    end if;
    if replace and dedup_key is null then
        raise exception 'postrider: replace needs a dedup_key'
            using errcode = 'invalid_parameter_value', hint = 'Pass the same key, such as sign-in code, with each of these mails.';
    end if;
    if max_age is not null then
        if max_age <= interval '0' then
            raise exception 'postrider: max_age is not a positive interval'
                using errcode = 'invalid_parameter_value', hint = 'Leave it out for the maximum age of the channel.';
        end if;
        max_age := least(max_age, interval '876000 hours');
    end if;

    -- The size comes before the checks that read the content, so that a refusal is quick.
    if coalesce(headers, fields, attachments) is not null then
        foreach given in array array[headers, fields, attachments] loop
            if pg_column_size(given #> '{}') > 2048 then
                perform postrider.check_expansion('message', given, most_bytes);
            end if;
        end loop;
    end if;
    if mime is not null or sealed is not null then
        bytes := coalesce(octet_length(mime), octet_length(sealed) - seal_bytes);
    elsif greatest(octet_length(subject), octet_length(plain), octet_length(html)) > most_bytes then
        bytes := greatest(octet_length(subject), octet_length(plain), octet_length(html));
    else
        parts := jsonb_strip_nulls(jsonb_object(
            '{subject,text,html,reply_to,template,language}', array[subject, plain, html, reply_to, template, language]));
        -- The fields stay apart, because each operator would build their tree, which can take a hundred times their size.
        if coalesce(headers, attachments) is not null then
            parts := parts || (jsonb_build_object('headers', headers, 'attachments', attachments)
                               - array[case when headers is null then 'headers' end,
                                       case when attachments is null then 'attachments' end]);
        end if;
        -- Writing it costs time, and short texts alone reach no limit.
        if coalesce(headers, fields, attachments) is not null or pg_column_size(parts) > 32768 then
            written := parts::text;
            bytes := octet_length(written) + coalesce(octet_length(', "fields": ' || fields::text), 0);
        end if;
    end if;
    if bytes > most_bytes then
        raise exception 'postrider: the message has % bytes', bytes
            using errcode = 'program_limit_exceeded',
                  hint = format('Use at most %s, with attachments in base64, and send a link to the rest.', most_bytes);
    end if;
    fields := postrider.check_mail_content(
        subject, plain, html, sender, reply_to, headers, template, fields, language, mime, sealed, attachments);

    if parts is null then
        if bytes > most_inline then
            body := coalesce(sealed, 'M'::bytea || mime);
        end if;
        message := jsonb_strip_nulls(jsonb_build_object(
            'mime', case when body is null then replace(encode(mime, 'base64'), E'\n', '') end,
            -- Even if it is empty, it makes the trigger erase the content.
            'sealed', replace(encode(case when body is null then sealed else substring(sealed for 0) end, 'base64'), E'\n', ''),
            -- Operators are told of a body only if the mail is large.
            'small', case when body is not null and bytes <= 184320 then true end,
            -- The seal opens only with all of them.
            'recipients', case when sealed is not null then recipients end,
            'template', template));
    else
        message := parts;
        -- Texts stay in the payload as long as they fit, because a body costs a second row.
        if attachments is not null or bytes > 260000 then
            body := 'J'::bytea || convert_to(
                case when fields is null then written else left(written, -1) || ', "fields": ' || fields::text || '}' end, 'UTF8');
            message := jsonb_strip_nulls(jsonb_build_object('template', template));
        elsif fields is not null then
            message := jsonb_set(parts, '{fields}', fields);
        end if;
    end if;

    if bulk then
        channel := postrider.channel_of_bulk_mail();
    end if;
    if reference is not null then
        metadata := postrider.metadata_of_reference(reference);
    end if;
    if mime is not null then
        -- For the search.
        metadata := nullif(coalesce(metadata, '{}') || jsonb_strip_nulls(jsonb_build_object('message_id', left(substring(
            split_part(replace(encode(substring(mime for 6144), 'escape'), E'\r', ''), E'\n\n', 1),
            '(?in)^message-id:[[:space:]]*<([^>]+)>'), 254))), '{}');
    end if;
    if traceparent is not null then
        traceparent := postrider.read_traceparent(traceparent);
    end if;

    is_single := cardinality(recipients) = 1 and coalesce(delay, '0') = '0' and (dedup_key is null or replace is true);
    if not is_single then
        delay := postrider.schedule(channel, least(coalesce(delay, interval '0'), interval '3599 days'), max_age) - statement_timestamp();
        if delay > interval '0' then
            -- For the mail's Date. Replicas of 0.11.0 would refuse a new member of the payload.
            metadata := coalesce(metadata, '{}') || jsonb_build_object('delay_seconds', date_part('epoch', delay)::bigint);
        end if;
    end if;
    foreach recipient in array recipients loop
        mailbox := postrider.mail_address(recipient);
        if mailbox is null then
            raise exception 'postrider: recipient number % is not an e-mail address', cardinality(mailboxes) + 1
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass one address in each element, as ada@example.com or Ada <ada@example.com>. Quote a name that contains @.';
        end if;
        mailboxes := array_append(mailboxes, mailbox);
        continue when mailbox = any (distinct_ones);
        distinct_ones := array_append(distinct_ones, mailbox);
        owner := postrider.mail_owner(account, mailbox)::text;
        if payload is not null then
            next_id := postrider.new_id();
        end if;
        if dedup_key is not null then
            own_key := postrider.key_of_mail(dedup_key, mailbox);
        end if;
        payload := jsonb_build_object('account', owner, 'message', message || jsonb_strip_nulls(jsonb_object(
            '{kind,address,sender,body}', array['mail', mailbox, sender, case when body is not null then event_id::text end])));
        exit when is_single;
        wanted := array_append(wanted, postrider.make_delivery(
            id => next_id, channel => channel, owner => owner, destination => 'account ' || owner, payload => payload,
            subject => coalesce(account, owner), dedup_key => own_key, delay => delay, max_age => max_age, metadata => metadata,
            traceparent => traceparent, replaces => replace));
    end loop;

    if is_single then
        ids := array[postrider.record_one(
            event_id, channel, owner, coalesce(account, owner), 'account ' || owner, payload, max_age, metadata, traceparent, own_key, null)];
        if body is not null then
            insert into postrider.bodies (id, deliveries, content) values (event_id, ids, body);
        end if;
        return ids;
    end if;

    ids := postrider.record_deliveries(event_id, wanted);
    if body is not null then
        -- A recipient whose earlier mail still waits needs no body.
        insert into postrider.bodies (id, deliveries, content)
        select event_id, n.deliveries, body
          from (select array_agg(w.id) from unnest(wanted) w where w.id = any (ids)) as n (deliveries)
         where n.deliveries is not null;
    end if;
    if cardinality(ids) < cardinality(mailboxes) then
        return array(select ids[array_position(distinct_ones, m.address)]
                       from unnest(mailboxes) with ordinality as m (address, nth)
                      order by m.nth);
    end if;
    return ids;
end
$$;
