-- Fills the queue with :rows successes of the last week: four fifths are webhooks, and the rest is mail.
--
-- The oldest hundredth is mail as MIME, the next one mail as HTML, and the third one webhooks. So a benchmark can delete old rows
-- of one kind. The rest mixes webhooks and HTML. Each row copies one that the program's own functions have recorded.

-- Indexes are built faster than they are filled.
create temporary table dropped as
select i.indexrelid::regclass::text as name, pg_get_indexdef(i.indexrelid) as definition
  from pg_index i where i.indrelid = 'postrider.deliveries'::regclass and not i.indisprimary;
select 'drop index ' || name from dropped \gexec

select count(history.record('mime', n)) from generate_series(1, :rows / 100) n;
select history.record('html', 0);
select history.record('webhook', 0);
create temporary table recorded as
select row_number() over (order by d.id) as n, d.channel, d.payload, d.metadata, b.content
  from postrider.deliveries d left join postrider.bodies b on b.id = d.event_id;
truncate postrider.deliveries, postrider.bodies;
select payload as html from recorded where n = :rows / 100 + 1 \gset
select payload as webhook from recorded where channel = 'webhook' \gset

-- The oldest row is an hour younger than a week, so cleanup leaves it alone for that long.
select now() as loaded_at \gset
create temporary view places as
select n, at, (lpad(to_hex((date_part('epoch', at) * 1000)::bigint), 12, '0') || '70008000' || left(md5(n::text), 12))::uuid as id
  from (select n, :'loaded_at'::timestamptz - (:rows + 1 - n) * (interval '167 hours' / :rows) as at
          from generate_series(1, :rows) n offset 0) times
offset 0;

insert into postrider.bodies (id, deliveries, content)
select p.id, array[p.id], r.content
  from (select * from places limit :rows / 100) p join recorded r using (n)
 where r.content is not null
 order by n;

create index on recorded (n);
set enable_seqscan = off;
set jit = off;
insert into postrider.deliveries (id, event_id, channel, owner, subject, destination, payload, metadata, status, created_at, due_at,
                                  ready_at, status_since, attempt, success_millis, success_code)
select p.id, p.id, case when k.is_mail then 'email' else 'webhook' end, o.owner,
       case when k.is_mail then o.owner else 'customer-' || k.customer end,
       case when k.is_mail then 'account ' || o.owner else :'receiver' || '/' || k.customer end,
       case when k.is_mime then (select jsonb_set(r.payload, '{message,body}', to_jsonb(p.id), false) from recorded r where r.n = p.n)
            when k.is_mail then jsonb_set(:'html', '{message,address}', to_jsonb(history.address(p.n)))
                                || jsonb_build_object('account', o.owner)
            else :'webhook' end,
       case when k.is_mime then (select r.metadata from recorded r where r.n = p.n) end,
       'succeeded', p.at, p.at, p.at, p.at + interval '20 ms', 1, 20, case when k.is_mail then 250 else 200 end
  from places p,
       lateral (select p.n <= :rows / 100, p.n <= :rows / 100 * 2 or (p.n > :rows / 100 * 3 and p.n % 97 < 18), history.customer(p.n)
                offset 0) k (is_mime, is_mail, customer),
       lateral (select case when k.is_mail then postrider.mail_owner(null, history.address(p.n))
                            else md5(k.customer::text)::uuid end::text
                offset 0) o (owner);
reset enable_seqscan;

set maintenance_work_mem = '512MB';
select definition from dropped \gexec
vacuum analyze;
