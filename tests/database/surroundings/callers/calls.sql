-- One statement on each line, in one transaction. The type `label` is text with the caller's collation. A line that begins
-- with `select` is a query whose rows count as its result.
select postrider.account_id('Ida'::label), postrider.account_id('0000000A-0000-0000-0000-000000000000'::label) as own
select postrider.group_id('Ida'::label), postrider.name_digest('Ida'::label), postrider.computed_md5('Ida')
select postrider.mail_owner(null, 'Ida@rcpt.example'::label), postrider.mail_address('Ida <Ida@rcpt.example>'::label)
select postrider.built_in_max_age('email'::label), postrider.built_in_max_age('EMAIL'::label) as other, postrider.built_in_channels()
select postrider.sends_current_state('scim'::label), postrider.sends_current_state('SCIM'::label) as other
select postrider.read_traceparent('00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01'::label)
select postrider.try_call('select to_jsonb($1[1] = $1[2])', array['Ida'::label::text, 'ida'])
select pg_catalog.cardinality(postrider.with_attempt(null, 1, 5, 'retried'::label, 'ab12cd34', '503', 503::smallint))
select postrider.new_id()
select postrider.check_mail_headers('{"X-Tenant": "Acme"}') is null
select postrider.check_mail_offered('ida@ID.example'::label, 'hello'::label, '{"name": "Ida"}') is null
select postrider.built_in_fields('alert'::label), postrider.built_in_fields('ALERT'::label) as other
select * from postrider.unfit_field('{"kind": "object", "within": {"a": {"kind": "list", "within": {"": {"kind": "value"}}}}}', '{"a": [1, {}]}')
select postrider.check_expansion('payload'::label, '[1e30, 0.5]', 40) is null
select postrider.check_size('payload'::label, '{"a": "b c"}', 11) is null
select postrider.sender_of_mime(pg_catalog.convert_to(E'From: Zoë <zoe@id.example>\r\n\r\nC:\\', 'UTF8'))
select postrider.checked_notice('address_added'::label, '{"handle": "ida", "page": "https://id.example", "at": "03/04/2026 05:06"}')
select postrider.checked_notice('Address_Added'::label, '{}')
select postrider.schedule('letters'::label, '0', null) is null

-- At least one of these times lies beyond a change of the clocks.
select postrider.enqueue('letters'::label, 'ida', 'home', '1', delay => '100 days', max_age => '200 days')
select postrider.enqueue('letters'::label, 'ida', 'home', '1', delay => '200 days', max_age => '300 days')
select postrider.enqueue('letters', 'ida', 'home', '1', dedup_key => 'Once'::label)
select postrider.enqueue('letters', 'ida', 'home', '1', dedup_key => 'once'::label)
select postrider.enqueue_replacing('letters'::label, 'ida', 'home', '1', 'Code'::label) from pg_catalog.generate_series(1, 2)
select postrider.enqueue_replacing_within('letters'::label, 'ida', 'home', '1', 'Code'::label)
select * from postrider.find_duplicate('letters', 'ONCE'::label)
select (postrider.checked_delivery('letters'::label, 'ida', 'home', '1')).channel
select postrider.record_delivery('letters', 'ida', 'home', '1', ordering_key => 'Key'::label)
select postrider.record_deliveries(postrider.new_id(), array(select postrider.make_delivery(postrider.new_id(), 'letters', 'ida', 'home', '1', ordering_key => k.o, dedup_key => k.d, delay => '100 days', max_age => '200 days') from (values ('Key'::label, null::label), ('key', null), (null, 'Once'), (null, 'ONCE'), (null, null)) k (o, d)))
select postrider.last_unfinished_ordinal('letters', 'key'::label)
select postrider.last_age_start('letters', 'key'::label) is null
select postrider.has_content('{"message": {"Subject": "a"}}'), postrider.without_content('{"message": {"text": "a", "Text": "b"}}')
select postrider.earlier_mail('letters', 'IDA'::label, 'infinity', '1 minute', 100, true) is null
select a > '-infinity' from postrider.age_start('2026-01-01', 'letters', 'IDA') a
select postrider.lane_state(null)
select postrider.is_next('letters', 'IDA'::label, 'infinity', '1 minute', 100)
select * from postrider.draw_ordinals('letters', 'key'::label, 1)
select postrider.index_key('00000000000000000000000000000001', 'Ida'::label)
select pg_catalog.cardinality(postrider.deliveries_of(array['letters'::label], array['ida'::label, 'IDA']))
select postrider.key_of_subject('00000000-0000-0000-0000-000000000001', 'Ida'::label, 'ida'::label)

select postrider.send_webhook('Acme'::label, 'user.added'::label, '{"weight": 0.1}')
select r.channel, r.status, r.owner from postrider.results(postrider.last_delivery_ids()) r
select postrider.new_destination((postrider.last_delivery_ids())[1])
select postrider.receiver_name('client'::label, 'Shop'::label), postrider.receiver_name('webhook', 'acme'::label) as other
select postrider.send_webhook('ACME'::label, 'user.added', '{}'), postrider.send_webhook('acme', 'USER.added'::label, '{}') as other
select postrider.send_mail(array['ida@rcpt.example'::label, 'Ida@rcpt.example'], 'Hi'::label, 'Hello', dedup_key => 'hi')
select postrider.send_mail('{ida@rcpt.example}', template => 'hello'::label, fields => '{"name": "Ida"}', language => 'de')
select postrider.send_mail('{ida@rcpt.example}', account => 'Ida'::label, mime => pg_catalog.convert_to(E'To: ida\r\n\r\nü', 'UTF8'))
select postrider.send_mail('{ida@rcpt.example}', 'Hi', 'Again', dedup_key => 'hi'::label, replace => true, reference => 'Code'::label)
select postrider.send_mail('{ida@rcpt.example}', 'Hi', 'News', bulk => true), postrider.channel_of_bulk_mail()
select postrider.send_mail(array['Ida@rcpt.example'::label], 'Hi', 'Hello', sender => 'Ida <ida@ID.example>', max_age => '100 days')
select postrider.send_mail(array['Ida@rcpt.example'::label], sealed => pg_catalog.decode(pg_catalog.repeat('01', 3000), 'hex'), max_age => '200 days')
select postrider.send_mail_in_full(array['Ida@rcpt.example'::label], 'Hi', 'Hello', null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null)
select postrider.key_of_mail('Code'::label, 'Ida@rcpt.example'), postrider.wake_channel('letters'::label), postrider.this_database() is null, postrider.call_this_database() is null
select postrider.wake_words('letters'::label, 'ida'::label), postrider.is_urgent_mail('email'::label), postrider.mail_recipient('{"message": {"address": "Ida@rcpt.example"}}'::jsonb)
select postrider.log_out_client('Shop'::label, 'https://shop.example/out'::label, 'Ida')
select postrider.log_out_client_in_full('Shop'::label, 'https://shop.example/out'::label, 'Ida', null, null, null)
select postrider.check_mail_attachments('[{"filename": "ü", "content": "YQ==", "content_type": "a/b; c=d"}]'::jsonb) is null
select postrider.check_mail_content('Hi'::label, 'Hello', null, null, null, null, null, null, null, null, null, null)
select postrider.metadata_of_reference('Invoice 7'::label), postrider.cancel_replaced('letters'::label, 'ONCE'::label)
select * from postrider.cancel_deliveries(array[postrider.enqueue('letters', 'ida', 'home', '1')], 'superseded'::label)
select postrider.forget_bodies(array[postrider.new_id()]), postrider.release_bodies(array[postrider.new_id()]) is null
select postrider.send_email('Ida@rcpt.example'::label, 'address_added', '{"handle": "ida", "page": "https://id.example", "at": "2026-07-01 12:00Z"}')
select postrider.log_out('Ida'::label, 's1', 'shop'::label)
select postrider.log_out_client('Shop'::label, 'http://[::1]/out'::label, 'Ida')
select postrider.try_call('select postrider.call_with_texts(''webhook'', $1)', array['Acme'::label::text, 'user.added', '{}'])
select postrider.try_call('select postrider.call_with_json(''log_out'', $1)', array['{"subject": "Ida"}'::label::text])
select postrider.put_account('Ida'::label, 'Ida'::label, 'Ida@rcpt.example'::label, language => 'de_CH'::label)
select postrider.put_account('ida'::label, 'ida'::label, 'ida@rcpt.example'::label)
select postrider.tell_streams('session-revoked'::label, 'Ida'::label, '{"by": "admin"}', 's1')
select postrider.put_group('Mill'::label, 'Mill'::label), postrider.put_group('mill'::label, 'mill'::label) as other
select postrider.set_announcements('Ida'::label, false)
select postrider.wants_announcements('Ida'::label), postrider.wants_announcements('ida'::label) as other
select postrider.put_member('Mill'::label, 'Ida'::label)
select postrider.remove_member('mill'::label, 'Ida'::label), postrider.remove_group('mill'::label)
select postrider_identity.provision(postrider.account_id('8'), '{}', 'Eight'::label) is null
select cardinality(postrider_identity.scim_destinations_of(postrider.account_id('8'::label)))
select postrider_identity.pass_on_address('IDA@rcpt.example'::label) is null
select postrider.remove_account('ida'::label), postrider_identity.purge_account(postrider.account_id('9'))
select * from postrider_identity.erase_accounts(null, '10@RCPT.example'::label)
select postrider.put_account('Eve', 'Eve', 'eve@rcpt.example'), postrider.log_out('Eve'), postrider.log_out('eve') as other
select * from postrider.erase('Eve'::label, 'EVE@rcpt.example'::label, array['letters'::label])
select postrider.set_subject(array[postrider.enqueue('letters', 'ida', 'home', '1')], postrider.account_id('Ida')) is null
select postrider.lower_forms('Ida@rcpt.example'::label)
select postrider.address_keys('token Ida@rcpt.example-5c0a for <eve@id.example>'::label)
insert into postrider.events (id, kind, payload, is_act) values ('00000000000000000000000000000007', 'owner_held', '{"by": "token I+a@rcpt.example-5c0a"}', true)
select postrider.erase_from_history('{"i+a@rcpt.example": "infinity"}')
select e.payload from postrider.events e where e.ctid = (select pg_catalog.max(o.ctid) from postrider.events o where o.is_act)
select postrider.erase_deliveries(array[postrider.enqueue('letters', 'ida', 'home', '1', ordering_key => 'erased')]) is null

-- Triggers.
select postrider.enqueue('letters', 'ida', 'home', '1', ordering_key => 'long'::label) from pg_catalog.generate_series(1, 17)
set constraints all immediate
insert into postrider.delivery_holds (channel, owner) values ('letters', 'Ida'::label)
select postrider.release_owners('letters'::label, '{ida}'), postrider.release_owners('letters'::label, '{Ida}')
insert into postrider.delivery_holds (channel, owner, held_by) values ('webhook', 'Acme'::label, 'kim')
insert into postrider.webhook_endpoints (id, owner, url, event_types) values ('00000000000000000000000000009001', 'Acme'::label, 'https://hooks.example/new', '{*}')
select postrider.apply_customer_hold('webhook', 'Acme'::label, null, false), postrider.apply_customer_hold('webhook', 'acme'::label, null, false)
select postrider.hold_with_customer('letters'::label, 'Acme', '{Ida}', 'kim', false), postrider.hold_without_customer('letters'::label, 'ida')
select postrider.follow_endpoint_release('webhook'::label, '00000000000000000000000000009001', true)
delete from postrider.delivery_holds
update postrider_identity.oidc_clients set backchannel_logout_uri = 'https://shop.example/3'::label
insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, expires_at) values ('00000000000000000000000000000006', postrider.new_id(), 'email', 'ida', 'there', '{"message": {"sealed": "AQ=="}}', pg_catalog.statement_timestamp() + pg_catalog.make_interval(hours => 1))
update postrider.deliveries set status = 'failed' where ctid = host.row_of('00000000000000000000000000000006')
insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, ordering_key, ordinal) select '00000000000000000000000000000007', postrider.new_id(), 'scim', 'ida', 'there', '{}', 'Ida', last_ordinal from postrider.draw_ordinals('scim', 'Ida'::label, 1)
update postrider.deliveries set status = 'failed' where ctid = host.row_of('00000000000000000000000000000007')
update postrider.erasures set due_at = '2020-01-01Z'
select postrider.erase_overdue(10)
select postrider.erase_secret('00000000000000000000000000000006') is null, postrider.without_secret('{"message": {"sealed": "AQ=="}}')
select postrider.refuse_destination(postrider.enqueue('letters', 'ida', 'nowhere', '1')) is null
insert into postrider_identity.oidc_authorization_codes (code_digest, client_id, session_id, redeemed_at) values ('code', 'Shop', '00000000000000000000000000000004', '2020-01-01Z')

-- Mistakes. The messages count as results.
delete from postrider_identity.sessions
update postrider.deliveries set status = 'lost' where ctid = host.row_of('00000000000000000000000000000006')
update postrider_identity.announcements set subject = 'Other news'
select postrider.enqueue('LETTERS'::label, 'ida', 'home', '1')
select postrider.tell_streams('session-revoked', 'Ida'::label, '{"x": "1", "y": "2", "a": "3", "zz": "4"}')
