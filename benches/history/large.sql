-- Contents for `make history`: :rows successes with the messages of messages.sql. Four fifths are webhooks, and the rest is mail.
--
-- The oldest hundredth is mail as MIME, the next one mail as HTML, and the third one webhooks. So a benchmark can delete old rows
-- of one kind. The rest mixes webhooks and HTML. Each row copies one that the program's own functions have recorded.

select count(history.record('mime', n)) from generate_series(1, :rows / 100) n;
select history.record('html', 0);
select history.record('webhook', 0);
create temporary table recorded as
select row_number() over (order by d.id) as n, d.channel, d.payload, d.metadata, b.content
  from postrider.deliveries d left join postrider.bodies b on b.id = d.event_id;
create index on recorded (n);
truncate postrider.deliveries, postrider.bodies;
select payload as html from recorded where n = :rows / 100 + 1 \gset
select payload as webhook from recorded where channel = 'webhook' \gset

-- The oldest row is an hour younger than a week, so cleanup leaves it alone for that long.
create temporary view contents as
select p.at, p.id, case when k.is_mail then 'email' else 'webhook' end as channel, o.owner,
       case when k.is_mail then o.owner else 'customer-' || k.customer end as subject,
       case when k.is_mail then 'account ' || o.owner else :'receiver' || '/' || k.customer end as destination,
       case when k.is_mime then (select jsonb_set(r.payload, '{message,body}', to_jsonb(p.id), false) from recorded r where r.n = p.n)
            when k.is_mail then jsonb_set(:'html', '{message,address}', to_jsonb(history.address(p.n)))
                                || jsonb_build_object('account', o.owner)
            else :'webhook' end as payload,
       case when k.is_mime then (select r.metadata from recorded r where r.n = p.n) end as metadata,
       'succeeded' as status, 1 as attempt, 20 as success_millis, case when k.is_mail then 250 else 200 end as success_code
  from pg_temp.week(:rows, '167 hours', '1 s') p,
       lateral (select p.n <= :rows / 100, p.n <= :rows / 100 * 2 or (p.n > :rows / 100 * 3 and p.n % 97 < 18), history.customer(p.n)
                offset 0) k (is_mime, is_mail, customer),
       lateral (select case when k.is_mail then postrider.mail_owner(null, history.address(p.n))
                            else md5(k.customer::text)::uuid end::text
                offset 0) o (owner);
set enable_seqscan = off;
call pg_temp.load('contents');

insert into postrider.bodies (id, deliveries, content)
select d.id, array[d.id], r.content
  from (select id, row_number() over (order by id) as n from postrider.deliveries order by id limit :rows / 100) d join recorded r using (n)
 where r.content is not null
 order by n;
