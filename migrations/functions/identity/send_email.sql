-- Records a notice from one of Postrider's templates, and returns the id of the delivery. docs/sql.md describes the arguments.
create or replace function postrider.send_email(
    address     text,
    template    text,
    fields      jsonb,
    account     text default null,
    delay       interval default interval '0',
    traceparent text default null
) returns uuid
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp set jit = off
as $$
#variable_conflict use_column
declare
    notice  jsonb;
    mailbox text := postrider.mail_address(send_email.address);
    named   text := nullif(send_email.account, '');
    owner   uuid := postrider.mail_owner(named, mailbox);
begin
    if pg_collation_for(address) <> '"default"' then
        return postrider.send_email(address collate "default", template, fields, account, delay, traceparent);
    end if;
    if mailbox is null then
        raise exception 'postrider: the recipient is not an e-mail address'
            using errcode = 'invalid_parameter_value', hint = 'Pass one address, as ada@example.com or Ada <ada@example.com>. Quote a name that contains @.';
    end if;
    if pg_column_size(fields #> '{}') > 2048 then
        perform postrider.check_expansion('payload', fields, 262144);
    end if;
    notice := postrider.checked_notice(send_email.template, send_email.fields);
    if notice is null or send_email.template = 'announcement' then
        raise exception 'postrider: there is no template % for send_email', coalesce(left(send_email.template, 80), 'null')
            using errcode = 'invalid_parameter_value',
                  hint = 'There are account_secured, account_recovered, address_added, address_removed, address_replaced, '
                         'passkey_added, passkey_removed, new_sign_in and alert. For other mail, call send_mail.';
    end if;
    return postrider.record_delivery(
        'email', owner::text, format('account %s', owner),
        jsonb_build_object('account', owner, 'message', jsonb_build_object(
            'kind', 'notification', 'notification', postrider.new_id(), 'address', mailbox,
            'notice', notice || jsonb_build_object('content', send_email.template))),
        subject => coalesce(named, owner::text), traceparent => send_email.traceparent,
        metadata => case when send_email.delay > interval '0' -- as in send_mail
                         then jsonb_build_object('delay_seconds', date_part('epoch', least(send_email.delay, interval '3599 days'))::bigint) end,
        delay => case when send_email.delay > interval '3599 days' then interval '3599 days' else send_email.delay end);
end
$$;
