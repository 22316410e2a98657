-- The deliveries and endpoints of one size, for history/load.sql. Each set is a multiple of :scale.
--
-- Each customer has one endpoint, except `chain`. `deep` has a backlog beyond the 10,000 at which views stop counting,
-- `bulk` has the input of bulk jobs, and `quiet` has the same few deliveries at both sizes.

create temporary view endpoints as
select name, md5(name)::uuid as id, regexp_replace(name, '^chain-.*', 'chain') as customer
  from (select 'customer-' || n from generate_series(0, 200 * :scale - 1) n
        union all select 'chain-' || n from generate_series(1, 10 * :scale) n
        union all values ('deep'), ('bulk'), ('quiet'), ('ordered')) names (name);

insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered, created_at)
select id, customer, :'receiver' || '/' || name, '{*}', name = 'ordered', now() - interval '1 year' from endpoints;

insert into postrider_identity.oidc_clients (id, name, backchannel_logout_uri)
select 'client-' || n, 'Client ' || n, :'receiver' || '/logout' from generate_series(0, 9) n;

-- A mail as the program's own function records it.
begin;
select postrider.send_mail(array['model@rcpt.example'], 'Welcome', 'Hello.');
select payload as mail from postrider.deliveries \gset
rollback;

create temporary view sets (at, id, channel, name, status) as
select at, id, case when n % 10 < 7 then 'webhook' when n % 10 < 9 then 'email' else 'backchannel_logout' end,
       case when n % 10 < 7 then 'customer-' || n / 10 % (200 * :scale) else 'user' || n / 10 % (1000 * :scale) end,
       'succeeded'
  from pg_temp.week(20000 * :scale, '166 hours', '1 hour')
union all select at, id, 'webhook', 'quiet', case when n % 2 = 0 then 'failed' else 'succeeded' end from pg_temp.week(20, '165 hours', '2 hours')
union all select at, id, 'webhook', 'deep', 'pending' from pg_temp.week(10500 * :scale, '59 min', '30 min')
union all select at, id, 'webhook', 'bulk', 'pending' from pg_temp.week(3000 * :scale, '29 min', '20 min')
-- Each of these endpoints is an incident of its own.
union all select at, id, 'webhook', 'customer-' || n / 3, 'pending' from pg_temp.week(30 * :scale, '19 min', '10 min')
union all select at, id, 'webhook', 'chain-' || n, 'pending' from pg_temp.week(10 * :scale, '19 min', '11 min')
union all select at, id, 'email', 'user' || n, 'pending' from pg_temp.week(3000 * :scale, '9 min', '5 min');

create temporary view contents as
select at, id, channel, status, 1 as attempt,
       case channel when 'webhook' then md5(name)::uuid::text when 'email' then account else 'client-0' end as owner,
       case channel when 'email' then account else regexp_replace(name, '^chain-.*', 'chain') end as subject,
       case channel when 'email' then 'account ' || account else :'receiver' || '/' || name end as destination,
       case channel when 'webhook' then '{"type": "invoice.paid", "timestamp": "2026-01-31T09:30:00.000Z", "data": {}}'
                    when 'email' then jsonb_set(:'mail', '{message,address}', to_jsonb(name || '@rcpt.example'))
                    else '{}' end as payload,
       jsonb_build_object('reference', id) as metadata,
       case when status <> 'succeeded' then case channel when 'email' then 'timeout' else '503' end end as last_error
  from sets, lateral (select case channel when 'email' then postrider.mail_owner(null, name || '@rcpt.example')::text end) m (account)
 order by at;
call pg_temp.load('contents');

-- Nothing is due, so a sender takes only what a job records.
update postrider.deliveries set due_at = now() + interval '3 hours', ready_at = now() + interval '3 hours' where status = 'pending';

insert into postrider.delivery_holds (channel, owner, held_by)
select 'webhook', md5('customer-' || n)::uuid, 'ops' from generate_series(1, 5 * :scale) n;

insert into postrider.events (id, kind, payload, recorded_at, is_act)
select id, 'owner_released', jsonb_build_object('by', 'ops', 'channel', 'webhook', 'owner', md5('customer-' || n % 200)::uuid), at, true
  from pg_temp.week(1000 * :scale, '160 hours', '1 hour');

insert into postrider.api_tokens (id, name, digest, customer, is_read_only, created_by, expires_at)
select id, 'portal-' || name, sha256(name::bytea), customer, false, 'ops', now() + interval '1 day' from endpoints;
