-- Fills a database with `test.rows` finished deliveries of the last week. They are copies of deliveries that the real functions
-- have recorded. Everything else is the same in each size: the receivers, Ada's and Bob's messages, and the failures.
insert into postrider.webhook_endpoints (id, owner, url, event_types)
select md5('endpoint ' || n)::uuid, 'customer' || n, 'https://hooks.example/' || n, '{*}' from generate_series(0, 20) n;
insert into postrider_identity.event_streams (id, receiver, audience, method, endpoint, events, subject_format)
values (md5('stream')::uuid, 'risk', 'risk', 'push', 'https://risk.example/', '{session-revoked}', 'email');
insert into postrider_identity.scim_destinations (id, name, base_url, secret)
values (md5('destination')::uuid, 'crm', 'https://crm.example/', 'file:crm');

create function public.messages_of(person text) returns void language plpgsql as $$
declare
    address text[] := array[person || '@rcpt.example'];
begin
    perform postrider.put_account(person, person, address[1]);
    perform postrider.send_webhook('customer20', 'user.added', to_jsonb(person), reference => person);
    perform postrider.send_mail(address, 'Hello', html => '<p>Hello</p>', account => person, reference => person);
    perform postrider.send_mail(address, mime => convert_to(format(E'Message-ID: <%s@id.example>\r\n\r\nHello', person), 'UTF8'));
    perform postrider.send_mail(address, 'News', 'Attached.', bulk => true,
                                attachments => '[{"filename": "a.txt", "content_type": "text/plain", "content": "aGk="}]');
    perform postrider.log_out_client('shop', 'https://shop.example/out', person);
    perform postrider.tell_streams('session-revoked', person, '{}', 'session');
end
$$;

select public.messages_of('somebody');
create temporary table copies as
select n, at, id, format('%s', postrider.account_id('person' || n / 8)) as account, d.event_id as body, d.original
  from (select d.event_id, to_jsonb(d)::text as original, row_number() over (order by d.id) - 1 as nth, count(*) over () as kinds
          from postrider.deliveries d) d
  join generate_series(1, current_setting('test.rows')::integer) n on n % d.kinds = d.nth
 cross join lateral (select now() - interval '167 hours' * (1 - n / current_setting('test.rows')::float8)) as t (at)
 cross join lateral (select (lpad(to_hex((date_part('epoch', at) * 1000)::bigint), 12, '0') || '70008' || left(md5(n::text), 15))::uuid)
       as i (id);

insert into postrider.deliveries
select d.*
  from copies c
 cross join lateral (
       select replace(replace(replace(replace(replace(replace(c.original,
           c.body::text, c.id::text),
           postrider.account_id('somebody')::text, c.account),
           postrider.mail_owner(null, 'somebody@rcpt.example')::text, c.account),
           'somebody', 'person' || c.n / 8),
           'customer20', 'customer' || c.n / 8 % 20),
           md5('endpoint 20')::uuid::text, md5('endpoint ' || c.n / 8 % 20)::uuid::text)::jsonb
        offset 0) as j (copy)
 cross join jsonb_populate_record(null::postrider.deliveries, j.copy || jsonb_build_object(
       'id', c.id, 'event_id', c.id, 'status', case when c.n % 53 = 0 then 'cancelled' else 'succeeded' end, 'attempt', 1,
       'created_at', c.at, 'status_since', c.at, 'due_at', c.at, 'ready_at', c.at)) d
 order by c.n;
insert into postrider.bodies (id, deliveries, content)
select c.id, array[c.id], b.content from copies c join postrider.bodies b on b.id = c.body order by c.n;
insert into postrider.events (id, kind, payload, recorded_at, is_act)
select c.id, 'something_happened', '{"by": "olga"}', c.at, c.n % 10 = 0 from copies c order by c.n;
-- A portal's sign-ins, which name their people. Ada's are the same in each size.
insert into postrider.api_tokens (id, name, digest, customer, is_read_only, created_by)
select gen_random_uuid(), person || '@rcpt.example-5c0a', person::bytea, 'customer1', false, 'token portal'
  from (select 'person' || c.n from copies c where c.n % 3 = 0 union all values ('ada0'), ('ada1')) as p (person);
insert into postrider.events (id, kind, payload, is_act)
select t.id, 'token_added', jsonb_build_object('name', t.name, 'by', t.created_by), true from postrider.api_tokens t;
insert into postrider.delivery_orderings (channel, ordering_key, last_ordinal, unfinished)
select d.channel, d.ordering_key, max(d.ordinal), 0 from postrider.deliveries d where d.ordering_key is not null group by 1, 2
    on conflict do nothing;

select public.messages_of(person) from unnest('{ada0,ada1,bob0,bob1}'::text[]) person;
select postrider.send_webhook('customer20', 'user.refused', '{}') from generate_series(1, 10);
update postrider.deliveries set status = 'failed', last_error = '500', attempt = 1 where payload::text like '%user.refused%';
-- Deliveries that are late cost more to count. These are late from the start, so that a slow run compares with a fast one.
update postrider.deliveries
   set status_since = now() - interval '1 minute', due_at = now() - interval '1 minute', ready_at = now() - interval '1 minute'
 where status = 'pending';
