-- The statements with which release 0.1.0 recorded a delivery. Such deliveries can still be waiting in a database.

prepare draw_ordinals (text[], text[], bigint[]) as
    insert into postrider.delivery_orderings as o (channel, ordering_key, last_ordinal, unfinished)
       select k.channel, k.ordering_key, k.added, k.added
         from unnest($1::text[], $2::text[], $3::bigint[]) as k (channel, ordering_key, added)
           on conflict (channel, ordering_key) do update
          set last_ordinal = o.last_ordinal + excluded.last_ordinal,
              unfinished = o.unfinished + excluded.unfinished
    returning o.channel, o.ordering_key, o.last_ordinal, o.unfinished,
              nullif(o.held_until, '-infinity') as held_until;

prepare record (uuid, text, text, uuid, text, text, text, text, text, text, bigint, boolean, interval, timestamptz, text, text) as
    with event as (
        insert into postrider.events (id, kind, payload)
        select $1, $2, $3::jsonb where $2 is not null)
    insert into postrider.deliveries
           (id, event_id, channel, owner, subject, ordering_key, destination, payload, ordinal, claimable, due_at, ready_at,
            metadata, traceparent)
    select n.id, $1, n.channel, n.owner, n.subject, n.ordering_key, n.destination, n.payload::jsonb, n.ordinal, not n.waits,
           greatest(statement_timestamp() + n.delay, n.held_until), greatest(statement_timestamp() + n.delay, n.held_until),
           n.metadata::jsonb, n.traceparent
      from (values ($4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16)) as n (id, channel, owner, subject, ordering_key, destination, payload, ordinal, waits, delay, held_until,
                               metadata, traceparent);
