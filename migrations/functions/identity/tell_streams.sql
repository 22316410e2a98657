-- Records a security event for each stream that asked for it, and returns how many there are. docs/sql.md describes the
-- arguments. src/channels/ssf/fan_out.rs writes the same rows.
create or replace function postrider.tell_streams(
    event       text,
    subject     text,
    details     jsonb default '{}',
    session     text default null,
    email       text default null,
    traceparent text default null
) returns bigint
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
#variable_conflict use_column
declare
    required text[] := case when tell_streams.event = 'credential-change' then '{credential,change}' else '{}' end;
    optional text[] := case tell_streams.event
        when 'session-revoked' then '{by,reason}'
        when 'credential-change' then '{by,reason}'
        when 'account-disabled' then '{reason}'
        when 'account-enabled' then '{}'
        when 'account-purged' then '{}'
        when 'account-credential-change-required' then '{}'
        when 'recovery-activated' then '{}'
        when 'recovery-information-changed' then '{}'
    end;
    -- Details that have a fixed list of values.
    words    jsonb := '{
        "by": ["admin", "user", "policy", "system"],
        "change": ["create", "revoke", "update", "delete"],
        "credential": ["password", "pin", "x509", "fido2-platform", "fido2-roaming", "fido-u2f", "verifiable-credential",
                       "phone-voice", "phone-sms", "app"]
    }';
    given    jsonb;
    sid      text := nullif(tell_streams.session, '');
    mailbox  text := nullif(tell_streams.email, '');
    wrong    text;
    said     jsonb;
    about    jsonb;
    event_id uuid := postrider.new_id();
    told     record;
    one      postrider.new_delivery;
    wanted   postrider.new_delivery[];
    ids      uuid[] := '{}';
begin
    if pg_collation_for(event) <> '"default"' then
        return postrider.tell_streams(event collate "default", subject, details, session, email, traceparent);
    end if;
    if optional is null then
        raise exception 'postrider: there is no event % for streams', coalesce(left(tell_streams.event, 80), 'null')
            using errcode = 'invalid_parameter_value',
                  hint = 'There are session-revoked, credential-change, account-disabled, account-enabled, account-purged, '
                         'account-credential-change-required, recovery-activated and recovery-information-changed.';
    end if;
    if pg_column_size(details #> '{}') > 2048 then
        perform postrider.check_expansion('payload', details, 262144);
    end if;
    given := jsonb_strip_nulls(tell_streams.details);
    if coalesce(tell_streams.subject, '') = '' or jsonb_typeof(given) is distinct from 'object' then
        raise exception 'postrider: tell_streams needs a subject, and an object of details'
            using errcode = 'invalid_parameter_value', hint = 'The subject is the sub of the ID tokens that your service issued.';
    end if;
    -- CAEP allows no empty reason.
    if btrim(given ->> 'reason') = '' then
        given := given - 'reason';
    end if;
    if tell_streams.event = 'account-disabled' then
        words := words || '{"reason": ["hijacking", "bulk-account"]}';
    end if;
    select d.name into wrong
      from (select unnest(required) as name union select jsonb_object_keys(given)) d
     where d.name <> all (required || optional) or jsonb_typeof(given -> d.name) is distinct from 'string'
        or not coalesce(words -> d.name @> (given -> d.name), true)
     order by d.name
     limit 1;
    if wrong is not null then
        raise exception 'postrider: the event % needs another value for the detail %, or does not have it',
                        tell_streams.event, left(wrong, 80)
            using errcode = 'invalid_parameter_value',
                  detail = format('Its details are %s.', coalesce(nullif(array_to_string(required || optional, ', '), ''), 'none')),
                  hint = case when words ? wrong then format('%s is one of %s.', wrong, words -> wrong)
                              else 'Pass only those details, each as a string.' end;
    end if;
    -- Those with details are objects, the others words.
    said := case
        when tell_streams.event = 'account-disabled' then jsonb_build_object('account_disabled', given)
        when tell_streams.event in ('session-revoked', 'credential-change') then
            jsonb_build_object(replace(tell_streams.event, '-', '_'), jsonb_build_object(
                'by', 'system', 'reason', case tell_streams.event when 'session-revoked' then 'the session was ended'
                                                                  else 'a credential of the account was changed' end)
                || given)
        else to_jsonb(tell_streams.event) end;
    for told in
        select s.id::text as id, s.receiver, s.method, coalesce(s.endpoint, 'urn:ietf:rfc:8936') as destination, s.subject_format,
               jsonb_strip_nulls(jsonb_build_object(
                   'audience', s.audience, 'issued_at', floor(extract(epoch from statement_timestamp()))::bigint,
                   'transaction', event_id, 'event', said, 'algorithm', s.algorithm,
                   'subject_claim', nullif(s.subject_claim, 'sub_id'))) as payload
          from postrider_identity.event_streams s
         where s.status <> 'disabled' and tell_streams.event = any (s.events)
         order by s.id
    loop
        if told.subject_format = 'email' and mailbox is null then
            select e.address into mailbox
              from postrider_identity.email_addresses e
             where e.account_id = postrider.account_id(tell_streams.subject) and e.is_primary;
            if mailbox is null then
                raise warning 'postrider: the stream of % knows accounts by address, but this event names only a subject', told.receiver
                    using hint = 'The receiver may ignore the event. Pass the address as email => ''ada@example.com''.';
            end if;
        end if;
        about := case
            when told.subject_format = 'email' and mailbox is not null
                then jsonb_build_object('user', jsonb_build_object('email', coalesce(postrider.mail_address(mailbox), mailbox)))
            when told.subject_format = 'complex' and sid is not null
                then jsonb_build_object('session', jsonb_build_object(
                    'user', jsonb_build_object('iss_sub', tell_streams.subject), 'session', sid))
            else jsonb_build_object('user', jsonb_build_object('iss_sub', tell_streams.subject)) end;
        about := told.payload || jsonb_build_object('subject', about);
        -- Events about one subject are pushed in order. Those that the receiver fetches wait until it does.
        if one.channel is distinct from 'ssf_' || told.method then
            one := postrider.checked_delivery(
                'ssf_' || told.method, told.id, told.destination, about, subject => tell_streams.subject,
                delay => case told.method when 'push' then interval '0' else interval '10 years' end,
                traceparent => tell_streams.traceparent);
        else
            one.id := postrider.new_id();
            one.owner := told.id;
            one.destination := told.destination;
            one.payload := about;
        end if;
        if told.method = 'push' then
            one.ordering_key := postrider.key_of_subject(told.id, tell_streams.subject, tell_streams.subject);
        end if;
        wanted := wanted || one;
    end loop;
    if wanted is not null then
        ids := postrider.record_deliveries(event_id, wanted);
    end if;
    perform set_config('postrider.last_delivery_ids', ids::text, true);
    return cardinality(ids);
end
$$;
