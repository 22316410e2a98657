-- Contents for the benchmarks that measure time: a million small successes. 70 % are webhooks to 2,000 endpoints, 20 % mail and
-- 10 % logout tokens. The newest is an hour old, and none has an attempt, so the benchmarks can tell them from their own.
create temporary view contents as
select at, id, case when n % 10 < 2 then 'email' when n % 10 = 2 then 'backchannel_logout' else 'webhook' end as channel,
       md5(k.name)::uuid as owner, k.name as subject, 'https://hooks.example/' || k.name as destination, 'succeeded' as status,
       case when n % 10 < 2 then jsonb_build_object('message', jsonb_build_object('address', k.name || '@rcpt.example'))
            else '{"type": "user.updated"}' end || jsonb_build_object('data', repeat(md5(n::text), 6)) as payload
  from pg_temp.week(1000000, '166 hours', '1 hour'),
       lateral (select (abs(hashint4(n)::bigint) % case when n % 10 < 3 then 100000 else 2000 end)::text offset 0) k (name);
call pg_temp.load('contents');
