-- A week of history for the benchmarks that measure time: a million successes with small contents. Seven tenths are webhooks to
-- 2,000 endpoints, two are mail and one is logout tokens. The newest is an hour old, and none has an attempt, so the benchmarks
-- can tell them from their own. benches/history has the large contents.
insert into postrider.deliveries (id, event_id, channel, owner, subject, destination, payload, status, created_at, due_at, ready_at,
                                  status_since)
select i.id, i.id, case when n % 10 < 2 then 'email' when n % 10 = 2 then 'backchannel_logout' else 'webhook' end,
       md5(k.name)::uuid, k.name, 'https://hooks.example/' || k.name,
       case when n % 10 < 2 then jsonb_build_object('message', jsonb_build_object('address', k.name || '@rcpt.example'))
            else '{"type": "user.updated"}' end || jsonb_build_object('data', repeat(md5(n::text), 6)),
       'succeeded', t.at, t.at, t.at, t.at
  from generate_series(1, 1000000) n,
       lateral (select now() - interval '166 hours' + n * interval '594 ms' offset 0) as t (at),
       lateral (select (lpad(to_hex((date_part('epoch', t.at) * 1000)::bigint), 12, '0') || '70008000' || left(md5(n::text), 12))::uuid
                offset 0) as i (id),
       lateral (select (abs(hashint4(n)::bigint) % case when n % 10 < 3 then 100000 else 2000 end)::text offset 0) as k (name)
