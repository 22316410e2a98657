-- Records a notice from one of Postrider's templates, and returns the id of the delivery. docs/sql.md describes the arguments.
create or replace function postrider.send_email(
    address     text,
    template    text,
    fields      jsonb,
    account     text default null,
    delay       interval default interval '0',
    traceparent text default null
) returns uuid
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_column
declare
    required text[] := case send_email.template
        when 'account_secured' then '{handle,page,done}'
        when 'account_recovered' then '{handle,page}'
        when 'address_added' then '{handle,page}'
        when 'address_removed' then '{handle,page}'
        when 'address_replaced' then '{handle,page}'
        when 'passkey_added' then '{handle,page,passkey}'
        when 'passkey_removed' then '{handle,page,passkey}'
        when 'new_sign_in' then '{handle,page,device}'
        when 'alert' then '{handle,page,title,text}'
    end;
    notice   jsonb := jsonb_strip_nulls(send_email.fields);
    mailbox  text := postrider.mail_address(send_email.address);
    named    text := nullif(send_email.account, '');
    happened timestamptz;
    wrong    text;
    owner    uuid;
begin
    if required is null then
        raise exception 'postrider: there is no template % for send_email', coalesce(send_email.template, 'null')
            using errcode = 'invalid_parameter_value',
                  hint = 'There are account_secured, account_recovered, address_added, address_removed, address_replaced, '
                         'passkey_added, passkey_removed, new_sign_in and alert.';
    end if;
    if mailbox is null then
        raise exception 'postrider: the recipient is not an e-mail address'
            using errcode = 'invalid_parameter_value', hint = 'Pass one address, as ada@example.com or Ada <ada@example.com>.';
    end if;
    if jsonb_typeof(notice) is distinct from 'object' then
        raise exception 'postrider: the fields of a template are a JSON object' using errcode = 'invalid_parameter_value';
    end if;
    -- An invalid time is PostgreSQL's own error, which quotes it.
    happened := coalesce((notice ->> 'at')::timestamptz, statement_timestamp());
    if happened not between '1970-01-01Z' and '9999-01-01Z' then
        raise exception 'postrider: the field at is not a time between the years 1970 and 9999'
            using errcode = 'invalid_parameter_value', hint = 'Leave it out for the present time.';
    end if;
    notice := notice || jsonb_build_object('at', happened);
    select f.name into wrong
      from (select unnest(required || '{undo,alerts}'::text[]) as name) f
     where case f.name
               when 'done' then jsonb_typeof(notice -> f.name) is distinct from 'array'
                   or not notice -> f.name <@ '["sessions_ended", "recoveries_cancelled", "passkeys_removed", "addresses_removed"]'
               when 'page' then coalesce(notice ->> f.name, '') !~ '^https?://[^[:space:]<>"]+$'
               when 'undo' then notice ->> f.name !~ '^https?://[^[:space:]<>"]+$'
               when 'alerts' then notice ->> f.name !~ '^https?://[^[:space:]<>"]+$'
               else jsonb_typeof(notice -> f.name) is distinct from 'string'
           end
     limit 1;
    if wrong is not null then
        raise exception 'postrider: the template % needs another value for the field %', send_email.template, wrong
            using errcode = 'invalid_parameter_value',
                  detail = format('It needs %s.', array_to_string(required, ', ')),
                  hint = case when wrong = 'done' then 'done is a list of sessions_ended, recoveries_cancelled, passkeys_removed and addresses_removed.'
                              when wrong in ('page', 'undo', 'alerts') then 'It is an https URL.'
                              else 'It is a text.' end;
    end if;
    -- The channel names accounts by UUID. Other names get one that is always the same.
    owner := case when named ~* '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then named
                  else md5('postrider account ' || coalesce(named, lower(mailbox))) end::uuid;
    return postrider.record_delivery(
        'email', owner::text, format('account %s', owner),
        jsonb_build_object('account', owner, 'message', jsonb_build_object(
            'kind', 'notification', 'notification', postrider.new_id(), 'address', mailbox,
            'notice', notice || jsonb_build_object('content', send_email.template))),
        subject => coalesce(named, owner::text), delay => send_email.delay, traceparent => send_email.traceparent);
end
$$;
