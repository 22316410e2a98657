-- The SQL that this release printed or showed in its manual, and objects of a host that depend on its functions.

-- # Grants
grant usage on schema postrider, postrider_identity to :app;
grant select, insert, update, delete on all tables in schema postrider, postrider_identity to :app;
alter default privileges in schema postrider, postrider_identity grant select, insert, update, delete on tables to :app;
grant execute on all functions in schema postrider to :app;
alter default privileges in schema postrider grant execute on functions to :app;
grant usage on schema postrider to :app;
grant execute on function postrider.send_mail, postrider.send_webhook to :app;

-- # Objects
-- The dump has another account with the name that the manual uses.
update postrider_identity.accounts set handle = 'earlier ada' where handle = 'ada';
insert into postrider.channels (name, max_age, errors, declared_at) values ('audit_witness', '1 day', '{}', now());
create table invoices as select 7 as id, 'acme' as customer, null::timestamptz as paid_at;
create function tell_paid() returns trigger language plpgsql as $$
begin
    perform postrider.send_webhook(new.customer, 'invoice.paid', jsonb_build_object('invoice', new.id));
    return null;
end
$$;
create trigger tell_paid after update of paid_at on invoices
    for each row when (old.paid_at is null and new.paid_at is not null) execute function tell_paid();
create view paid as select postrider.send_webhook('acme', 'invoice.paid', '{}', '0', null);
create function sign_out(who text) returns bigint return postrider.log_out(who);
create function welcome(who text) returns uuid[] return postrider.send_mail(array[who], 'Welcome', text => 'Hello.');

-- # Calls
select postrider.send_webhook('acme', 'invoice.paid', '{"invoice": 7}', reference => 'invoice 7');
select postrider.send_webhook('acme', 'invoice.paid', jsonb_build_object('invoice', n)) from generate_series(1, 3) n;
select postrider.log_out('ada', session => 's1');
select postrider.send_mail(array['ada@example.com'], subject => 'Welcome', text => 'Hello, Ada.');
select postrider.send_mail(array['bob@example.com'], subject => 'Welcome', text => 'Hello, Bob.');
select postrider.send_mail(array['ada@rcpt.example'], subject => 'Welcome', text => 'Hello, Ada.');
select postrider.send_mail(array['ada@rcpt.example'], subject => 'News', text => 'We have moved.', bulk => true);
select postrider.send_mail(array['ada@rcpt.example'], subject => 'Your code', text => 'It is 493 817.',
                           dedup_key => 'sign-in code', replace => true);
select postrider.send_mail(
    array['ada@rcpt.example'], subject => 'Invoice 7', text => 'Here is your invoice.', reference => 'invoice 7',
    attachments => jsonb_build_array(jsonb_build_object(
        'filename', 'invoice-7.pdf', 'content_type', 'application/pdf', 'content', encode('%PDF-1.7', 'base64'))));
select postrider.send_mail(array['ada@rcpt.example'], template => 'new_sign_in',
    fields => '{"handle": "ada", "device": "Firefox on Linux", "page": "https://id.example/account"}');
select postrider.send_webhook('acme', 'invoice.paid', '{"invoice": 7}');
select postrider.put_account('42', 'ada', 'ada@rcpt.example');
select postrider.put_group('bakers', 'Bakers'), postrider.put_member('bakers', '42');
select postrider.remove_member('millers', '42');
select postrider.put_account('42', 'ada', 'ada@rcpt.example', 'Ada', 'Lovelace');
select postrider.put_account('42', 'ada', 'ada@rcpt.example', 'Ada', 'Lovelace', active => false);
select postrider.send_mail(array['ada@example.com'], 'Reset your password', 'Open this link.', reference => 'password reset');
select postrider.send_email('ada@rcpt.example', 'new_sign_in',
    '{"handle": "ada", "device": "Firefox on Linux", "page": "https://id.example/account"}');
select postrider.tell_streams('session-revoked', 'ada', session => 's1');
select postrider.tell_streams('credential-change', 'ada', '{"credential": "password", "change": "update", "by": "user"}');
select postrider.enqueue(
    channel     => 'audit_witness',
    owner       => 'witness',
    destination => 'witness.jsonl',
    payload     => '{"size": 7}',
    ordering_key => 'audit log'
);
select owner, status, attempts, last_error from postrider.results(postrider.last_delivery_ids());
select postrider.log_out('ada');
select erased, remaining from postrider.erase(account => 'ada', address => 'ada@rcpt.example');
select postrider.erase(account => 'ada', address => a)
  from unnest(array['ada@rcpt.example', 'lovelace@old.example']) as a;
select postrider.tell_streams('session-revoked', 'ada', '{"by": "admin"}', session => 's1');
select count(*) from postrider.deliveries
 where channel = 'webhook' and subject = 'acme' and payload @> '{"type": "invoice.paid"}';
select postrider.send_webhook('acme', 'invoice.sent', '{"invoice": 7}');
select postrider.send_webhook('acme', 'invoice.due', '{"invoice": 7}', delay => '10 hours');
select postrider.send_webhook('acme', 'invoice.paid', '{"invoice": 6}', reference => 'invoice 6');
select max(version) from postrider.queue_migrations;
update invoices set paid_at = now();
select send_webhook, sign_out('ada') from paid;
select welcome('ada@rcpt.example');
select postrider.send_mail('{ada@rcpt.example}', 'All by position', 'Hello.',
    null, null, null, null, null, null, null, null, null, null, null, null, '0', null);
select postrider.send_mail(
    array['uli@rcpt.example'],
    template => 'invitation',
    language => 'de-CH',
    fields   => '{"team": {"name": "Talmühle"}, "roles": null, "address": "uli@rcpt.example", "token": "Zq71"}');
select postrider.log_out_client('shop', 'https://shop.example/logout', 'ada', session => 's1');
select postrider.enqueue_replacing('audit_witness', 'witness', 'witness.jsonl', '{"size": 8}', 'latest size', max_age => '1 hour');
select postrider.account_id('42')::text;
select postrider.put_account('42', 'ada', 'ada@rcpt.example', active => true);
select relay, provider_message_id from postrider.deliveries where channel = 'email';
select postrider.enqueue('audit_witness', 'witness', 'witness.jsonl', '{"size": 7}', ordering_key => 'audit log');
select postrider.try_call('select to_jsonb(postrider.log_out($1[1]))', array['']) #>> '{error,message}';
select postrider.set_announcements('42', false);
select postrider.wants_announcements('42');
select postrider.put_account('42', 'ada', 'ada@rcpt.example', active => false);
select postrider.put_group('acme', 'Acme'), postrider.put_group('globex', 'Globex');
select postrider.put_member('acme', '42');
select postrider.remove_member('acme', '42');
select postrider.log_out('42');
select postrider.tell_streams('account-disabled', '42');
select recorded_at, payload ->> 'owner_name' as destination, payload ->> 'ended' as ended, payload ->> 'evidence' as evidence
  from postrider.events
 where kind = 'access_ended' and payload ->> 'account_id' = postrider.account_id('42')::text
 order by recorded_at;
select postrider.send_mail(array['ada@rcpt.example'], subject => 'Trial', text => 'It ends soon.', delay => '12 hours');
select postrider.put_account('43', 'bob', postrider.mail_address('bob@rcpt.example'));
select postrider.remove_group('globex'), postrider.remove_account('43');
select id, event_id, channel, owner, subject, ordering_key, destination, payload, metadata, status, status_since, attempt,
       last_error, created_at, relay, provider_message_id
  from postrider.deliveries;
select id, kind, payload, recorded_at from postrider.events;
select channel, owner, kind, held_since, held_by from postrider.delivery_holds;
select id, owner, url, description, event_types, is_ordered, failing_since, created_at from postrider.webhook_endpoints;
