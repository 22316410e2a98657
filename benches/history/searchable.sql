-- Contents for the search: :rows small deliveries. 70 % are webhooks, 25 % mail and 5 % logout tokens. Endpoint 0 has a
-- tenth of the webhooks. One delivery in 97 has failed, and so have all during two hours five days ago.

insert into postrider.webhook_endpoints (id, owner, url, event_types, description, created_at)
select md5(n::text)::uuid, 'customer-' || n, 'https://hooks.example/' || n, '{*}', 'Production', now() - interval '1 year'
  from generate_series(0, 4999) n;

create temporary view contents as
select at, id, k.channel, 'https://hooks.example/in' as destination, 1 as attempt,
       case when k.error is null then 'succeeded' else 'failed' end as status, k.error as last_error,
       case k.channel when 'webhook' then md5((case when n % 200 < 20 then 0 else n / 20 % 5000 end)::text)::uuid::text
                      when 'email' then md5('user' || n % 500009)::uuid::text else 'client ' || n / 20 % 20 end as owner,
       case when k.channel = 'webhook' and n % 100000 = 1 then '{"type": "user.deleted", "data": {}}'
            when k.channel = 'webhook' then '{"type": "invoice.paid", "timestamp": "2026-01-31T09:30:00.000Z", "data": {"invoice": 7}}'
            when k.channel = 'email' and n % 200 = 15 then jsonb_build_object('message', jsonb_build_object(
                 'kind', 'mail', 'address', 'user' || n % 500009 || '@rcpt.example',
                 'mime', encode(convert_to('Message-ID: <' || n || E'@host.example>\r\n\r\nText', 'UTF8'), 'base64')))
            when k.channel = 'email' then jsonb_build_object('message', jsonb_build_object(
                 'kind', 'mail', 'address', 'user' || n % 500009 || '@rcpt.example', 'template', 'welcome'))
            else '{}' end as payload,
       case when n % 20 < 7 then jsonb_build_object('reference', 'invoice ' || n)
            when n % 20 = 14 then '{"reference": "password reset"}' end as metadata
  from pg_temp.week(:rows, '168 hours', '1 s'),
       lateral (select case when n % 20 < 14 then 'webhook' when n % 20 < 19 then 'email' else 'backchannel_logout' end,
                       case when n % 97 = 0 then case when n % 1000 = 0 then 'tls' else '503' end
                            when n between :rows * 2 / 7 and :rows * 2 / 7 + :rows / 84 then 'timeout' end offset 0) k (channel, error);
call pg_temp.load('contents');
