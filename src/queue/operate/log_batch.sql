-- Adds the row of one batch to an entry of the history.
--
-- $1 the batch's deliveries, $2 and $3 the lowest and the highest id of the entry, $4 the kind, $5 the payload.
--
-- The rows of an entry share all but the last eight hexadecimal digits of their ids, which number the batches from 0.
-- So the primary key finds them. The database counts, because another process may continue the action.
with latest_row as (
    select pg_catalog.left(e.id::text, -8) as shared_digits,
           ('x' || pg_catalog.right(e.id::text, 8))::bit(32)::bigint as batch_number
      from postrider.events e
     where e.id between $2 and $3
     order by e.id desc
     limit 1),
next_row as (
    select (l.shared_digits || pg_catalog.lpad(pg_catalog.to_hex(l.batch_number + 1), 8, '0'))::uuid as id
      from latest_row l),
receivers as (
    select pg_catalog.jsonb_object_agg(o.owner, n.name) as names_by_id
      from (select distinct d.channel, d.owner from postrider.deliveries d where d.id = any ($1)) o
     cross join lateral postrider.receiver_name(o.channel, o.owner) as n (name)
     where n.name is not null)
insert into postrider.events (id, kind, payload, is_act)
select coalesce((select n.id from next_row n), $2),
       $4,
       a.action || pg_catalog.jsonb_strip_nulls(pg_catalog.jsonb_build_object(
           'owner_name', postrider.receiver_name(coalesce(a.action ->> 'channel', a.action ->> 'receiver'),
                                                 a.action ->> 'owner'),
           'receivers', (select r.names_by_id from receivers r))),
       true
  from (select $5::jsonb) as a (action)
