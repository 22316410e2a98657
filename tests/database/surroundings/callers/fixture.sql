-- Receivers whose names differ only in case, and enough other rows to tell an index from a scan.
insert into postrider.channels (name, max_age, errors, declared_at) values ('letters', '400 days', '{}', now());
insert into postrider.replicas
values ('one', '0', '{"email": {"offers": {"domains": ["id.example"], "template hello": ["name"]}}}', now(), now() + '1 day');
insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
select lpad(n::text, 32, '0')::uuid, coalesce(('{Acme,acme}'::text[])[n], 'a large customer'), 'https://hooks.example/' || n, '{user.*}', true
  from generate_series(1, 500) n;
insert into postrider_identity.oidc_clients (id, name, backchannel_logout_uri)
values ('Shop', 'Shop', 'https://shop.example/1'), ('shop', 'shop', 'https://shop.example/2');
insert into postrider_identity.event_streams (id, receiver, audience, method, endpoint, secret, events, subject_format)
values (lpad('1', 32, '0')::uuid, 'push', 'push', 'push', 'https://risk.example/', null, '{session-revoked}', 'email'),
       (lpad('2', 32, '0')::uuid, 'poll', 'poll', 'poll', null, 'file:poll', '{session-revoked}', 'complex');
insert into postrider_identity.scim_destinations (id, name, base_url, secret)
values (lpad('3', 32, '0')::uuid, 'crm', 'https://crm.example/', 'file:crm');
select postrider.put_account(n::text, 'user ' || n, n || '@rcpt.example'), postrider.put_group(n::text, 'group ' || n),
       postrider.put_member(n::text, n::text),
       postrider.record_delivery('letters', 'many', 'home', '1', dedup_key => n::text),
       postrider.record_delivery('letters', 'many', 'home', '1', ordering_key => n::text),
       postrider.record_delivery('ssf_push', lpad('1', 32, '0')::uuid::text, 'there', '1', n::text, 'stream/' || n)
  from generate_series(1, 300) n;
insert into postrider_identity.sessions (id, account_id) values (lpad('4', 32, '0')::uuid, postrider.account_id('1'));
insert into postrider_identity.announcements (id, subject, text, created_by, sent_at)
values (lpad('5', 32, '0')::uuid, 'News', 'Text', 'olga', now());
update postrider.deliveries set metadata = '{"is_filler": true}';
analyze;

create schema host;

-- Writes a value in the same way under all settings, and hides the ids that differ in each run.
create function host.shown(value anyelement) returns text
    language sql set search_path = pg_catalog set timezone = 'UTC' set intervalstyle = postgres
as $$
    select regexp_replace(to_jsonb(value)::text, '01[0-9a-f]{6}-[0-9a-f]{4}-7[0-9a-f-]{21}', 'new id', 'g')
$$;

create function host.rows_read() returns bigint language sql set search_path = pg_catalog as $$
    select sum(pg_stat_get_xact_tuples_fetched(c.oid) + case c.relkind when 'r' then pg_stat_get_xact_tuples_returned(c.oid) else 0 end)
      from pg_class c
     where c.relnamespace in ('postrider'::regnamespace, 'postrider_identity'::regnamespace)
$$;

-- Lets the test's own statements find a delivery without a scan.
create function host.row_of(delivery uuid) returns tid language sql stable set search_path = pg_catalog set enable_indexscan = on
    as 'select d.ctid from postrider.deliveries d where d.id = delivery';

-- The rows that the calls have written, without the present time.
create function host.written() returns setof text language sql set search_path = pg_catalog as $$
    select host.shown((d.channel, d.owner, d.subject, d.ordering_key, d.ordinal, d.dedup_key, d.destination, d.status, d.claimable,
                       d.traceparent, d.due_at - d.created_at, d.expires_at - d.created_at,
                       case jsonb_typeof(d.payload) when 'object' then d.payload - 'timestamp' - 'issued_at' end))
      from postrider.deliveries d
     where d.metadata is null
     union all
    select host.shown((a.id, a.handle, a.language, e.address))
      from postrider_identity.accounts a
      left join postrider_identity.email_addresses e on e.account_id = a.id
     where a.handle not like 'user %'
     order by 1
$$;

-- Operators that a search path could put before PostgreSQL's own.
create schema if not exists shadows;
create function shadows.captured(text, text) returns boolean language plpgsql as $$ begin raise 'captured: an operator'; end $$;
create operator shadows.= (leftarg = text, rightarg = text, function = shadows.captured);
create operator shadows.<> (leftarg = text, rightarg = text, function = shadows.captured);
create operator shadows.|| (leftarg = text, rightarg = text, function = shadows.captured);
create operator shadows.~ (leftarg = text, rightarg = text, function = shadows.captured);
