-- Contents for ../history/load.sql: 20,000 successes, half of them mail. With these, each index has more than one level.
create temporary view contents as
select at, id, case when is_mail then 'email' else 'webhook' end as channel, md5(name)::uuid as owner, 'succeeded' as status,
       'https://hooks.example/' || name as destination,
       case when is_mail then jsonb_build_object('message', jsonb_build_object('address', name || '@old.example'))
            else '{"type": "user.updated"}' end as payload
  from pg_temp.week(20000, '24 hours', '1 hour'),
       lateral (select n % 2 = 0 as is_mail, case when n % 2 = 0 then n else n % 200 end::text as name) kind;
call pg_temp.load('contents');
