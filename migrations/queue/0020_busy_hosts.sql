-- Each call in a long transaction costs the same. An older release goes on as before. No row is rewritten.

-- Hosts queue behind this lock. Fail soon and be run again, instead of delaying them.
set local lock_timeout = '5s';

alter table postrider.delivery_orderings
    add column drawn_in timestamptz,
    add column draws smallint not null default 0;
comment on column postrider.delivery_orderings.drawn_in is 'The start of the transaction that last drew an ordinal.';
comment on column postrider.delivery_orderings.draws is
    'How often it did. At 16, the row lags behind the deliveries until its next update, which is the commit at the latest.';

-- If the statistics say that nothing is pending, all indexes of pending deliveries look equally cheap. So the functions
-- below ask for an order that only the right index has, and forbid sorts.

create function postrider.last_unfinished_ordinal(of_channel text, of_key text) returns bigint
    language plpgsql volatile set enable_sort = off set enable_seqscan = off
as $$
begin
    return (select d.ordinal
              from postrider.deliveries d
             where d.channel = of_channel and d.ordering_key = of_key and d.status in ('pending', 'failed')
             order by d.ordinal desc
             limit 1);
end
$$;

-- Draws the next ordinals of a key. The caller inserts their deliveries before it draws again. The key's row stays locked
-- until the transaction ends, so the order of ordinals is commit order.
--
-- Each update leaves a version of the row that the next one has to walk past. So after 16 draws in one transaction the row
-- is left alone, and the ordinals follow from the deliveries.
create function postrider.draw_ordinals(
    of_channel text, of_key text, added bigint, out last_ordinal bigint, out waits boolean, out held_until timestamptz
)
    language plpgsql volatile
as $$
begin
    insert into postrider.delivery_orderings as o (channel, ordering_key, last_ordinal, unfinished, drawn_in, draws)
    values (of_channel, of_key, added, added, pg_catalog.now(), 1)
        on conflict on constraint delivery_orderings_pkey do update
       set last_ordinal = o.last_ordinal + added, unfinished = o.unfinished + added, drawn_in = excluded.drawn_in,
           -- Triggers move deliveries out of the key of a whole receiver in mid-insert, so it must not lag (migration 12).
           draws = case when of_channel in ('scim', 'ssf_push') and of_key not like '%/%' then 1
                        when o.drawn_in = excluded.drawn_in then o.draws + 1 else 1 end
     where o.draws < 16
 returning o.last_ordinal, o.unfinished > added, nullif(o.held_until, '-infinity') into last_ordinal, waits, held_until;
    if not found then
        last_ordinal := postrider.last_unfinished_ordinal(of_channel, of_key) + added;
        waits := true;
    end if;
end
$$;

-- Any update of a lagging row first catches up, so other statements, also those of older releases, need not know of this.
create function postrider.catch_up_key() returns trigger
    language plpgsql set enable_sort = off set enable_seqscan = off
as $$
declare
    lag bigint := greatest(0, postrider.last_unfinished_ordinal(old.channel, old.ordering_key) - old.last_ordinal);
begin
    if new.unfinished >= old.unfinished then
        new.unfinished := new.unfinished + lag;
    else
        -- The transaction has cancelled deliveries, perhaps some that were not counted yet.
        new.unfinished := (select pg_catalog.count(*)
                             from (select from postrider.deliveries d
                                    where d.channel = old.channel and d.ordering_key = old.ordering_key
                                      and d.status in ('pending', 'failed')
                                    order by d.ordinal) unfinished)
                        + (select pg_catalog.count(*) from postrider.delivery_releases r
                            where r.channel = old.channel and r.ordering_key = old.ordering_key and r.due_at = '-infinity');
    end if;
    new.last_ordinal := new.last_ordinal + lag;
    new.draws := 0;
    return new;
end
$$;
create trigger delivery_orderings_catch_up
    before update on postrider.delivery_orderings
    for each row when (old.draws >= 16) execute function postrider.catch_up_key();

-- The role that commits may have no privilege on any table.
create function postrider.update_lagging_key() returns trigger
    language plpgsql security definer set search_path = pg_catalog, pg_temp
as $$
begin
    update postrider.delivery_orderings o set draws = 0
     where o.channel = new.channel and o.ordering_key = new.ordering_key and o.draws >= 16;
    return null;
end
$$;
create constraint trigger delivery_orderings_catch_up_at_commit
    after update of draws on postrider.delivery_orderings deferrable initially deferred
    for each row when (new.draws >= 16) execute function postrider.update_lagging_key();
revoke execute on function postrider.update_lagging_key from public;

-- Bulk imports often set session_replication_role, which switches ordinary triggers off.
alter table postrider.delivery_orderings
    enable always trigger delivery_orderings_catch_up,
    enable always trigger delivery_orderings_catch_up_at_commit;

-- Returns the waiting delivery with a dedup key, and keeps it from being claimed until the transaction ends. If there is
-- none, returns the dedup_after for a new one.
create function postrider.find_duplicate(of_channel text, of_key text, out waiting uuid, out free_token uuid)
    language plpgsql volatile set enable_sort = off set enable_seqscan = off
as $$
declare
    tokens uuid[];
    taken  uuid[];
begin
    loop
        select pg_catalog.array_agg(p.claim_token), pg_catalog.array_agg(p.dedup_after) into tokens, taken
          from (select d.claim_token, d.dedup_after
                  from postrider.deliveries d
                 where d.channel = of_channel and d.dedup_key = of_key and d.status = 'pending'
                 order by d.dedup_after) p;
        exit when pg_catalog.array_position(tokens, null) is null;
        select d.id into waiting
          from postrider.deliveries d
         where d.channel = of_channel and d.dedup_key = of_key and d.status = 'pending' and d.claim_token is null
         order by d.dedup_after
         limit 1
           for share;
        if found then
            return;
        end if;
    end loop;
    -- The first free token. There is always one: each delivery under way takes one and adds its own.
    free_token := '00000000-0000-0000-0000-000000000000';
    if free_token = any (taken) then
        select pg_catalog.min(t.token::text collate "C") into free_token
          from pg_catalog.unnest(tokens) as t (token)
         where pg_catalog.array_position(taken, t.token) is null;
    end if;
end
$$;

-- These run with the caller's privileges on the tables. Hosts in Rust need them, whatever the default privileges are.
grant execute on function postrider.last_unfinished_ordinal, postrider.draw_ordinals, postrider.find_duplicate to public;

create or replace function postrider.enqueue(
    channel       text,
    owner         text,
    destination   text,
    payload       jsonb,
    subject       text default null,
    ordering_key  text default null,
    dedup_key     text default null,
    delay         interval default interval '0',
    max_age       interval default null,
    metadata      jsonb default null,
    traceparent   text default null
) returns uuid
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_column
declare
    new_id  uuid := postrider.new_id();
    found   uuid;
    token   uuid;
    oldest  interval;
    watched boolean;
    expires timestamptz := statement_timestamp() + enqueue.max_age;
    due     timestamptz;
    ordinal bigint;
    waits   boolean := false;
    held    timestamptz;
begin
    select c.max_age, coalesce(c.watched_until > statement_timestamp() + interval '1 second', false)
      into oldest, watched
      from postrider.channels c
     where c.name = enqueue.channel;
    if oldest is null then
        raise exception 'postrider: there is no channel %', coalesce(enqueue.channel, 'null')
            using errcode = 'invalid_parameter_value',
                  hint = 'Start the program that serves it once. These are known: '
                         || coalesce((select string_agg(c.name, ', ' order by c.name) from postrider.channels c), 'none') || '.';
    end if;
    if enqueue.owner is null or enqueue.destination is null or enqueue.payload is null or enqueue.delay is null then
        raise exception 'postrider: owner, destination, payload and delay cannot be null'
            using errcode = 'null_value_not_allowed';
    end if;
    if enqueue.ordering_key is not null and enqueue.dedup_key is not null then
        raise exception 'postrider: a delivery has an ordering key or a dedup key, not both'
            using errcode = 'invalid_parameter_value';
    end if;
    if octet_length(enqueue.payload::text) > 262144 then
        raise exception 'postrider: the payload has % bytes', octet_length(enqueue.payload::text)
            using errcode = 'program_limit_exceeded', hint = 'Use at most 262144, and send a link to the rest.';
    end if;
    if least(octet_length(enqueue.owner), octet_length(enqueue.subject), octet_length(enqueue.ordering_key),
             octet_length(enqueue.dedup_key)) = 0
       or greatest(octet_length(enqueue.owner), octet_length(enqueue.subject), octet_length(enqueue.ordering_key),
                   octet_length(enqueue.dedup_key)) > 500 then
        raise exception 'postrider: owner, subject, ordering_key and dedup_key have 1 to 500 bytes each'
            using errcode = 'invalid_parameter_value',
                  detail = format('They have %s, %s, %s and %s.', octet_length(enqueue.owner), octet_length(enqueue.subject),
                                  octet_length(enqueue.ordering_key), octet_length(enqueue.dedup_key)),
                  hint = 'Leave a key out, or pass null, if there is none.';
    end if;
    if enqueue.max_age <= interval '0' then
        raise exception 'postrider: max_age is not a positive interval' using errcode = 'invalid_parameter_value';
    end if;
    -- It is due at its maximum age at the latest, to fail then.
    due := statement_timestamp() + greatest(interval '0', least(enqueue.delay, enqueue.max_age, oldest));

    if enqueue.dedup_key is not null then
        loop
            select f.waiting, f.free_token into found, token from postrider.find_duplicate(enqueue.channel, enqueue.dedup_key) f;
            exit when found is not null;
            -- Another host may have committed a delivery with this key just now. Then nothing is inserted, and the next
            -- round finds it.
            insert into postrider.deliveries as n
                   (id, event_id, channel, owner, subject, destination, payload, metadata, dedup_key, dedup_after, due_at,
                    ready_at, expires_at, traceparent)
            select new_id, new_id, enqueue.channel, enqueue.owner, enqueue.subject, enqueue.destination, enqueue.payload,
                   enqueue.metadata, enqueue.dedup_key, token, due, due, expires, enqueue.traceparent
                on conflict do nothing
         returning n.id into found;
            exit when found is not null;
        end loop;
        new_id := found;
    else
        if enqueue.ordering_key is not null then
            select p.last_ordinal, p.waits, p.held_until into ordinal, waits, held
              from postrider.draw_ordinals(enqueue.channel, enqueue.ordering_key, 1) p;
        end if;
        insert into postrider.deliveries
               (id, event_id, channel, owner, subject, ordering_key, destination, payload, ordinal, claimable, due_at,
                ready_at, expires_at, metadata, traceparent)
        values (new_id, new_id, enqueue.channel, enqueue.owner, enqueue.subject, enqueue.ordering_key, enqueue.destination,
                enqueue.payload, ordinal, not waits, greatest(due, held), greatest(due, held), expires, enqueue.metadata,
                enqueue.traceparent);
    end if;
    -- Transactions that notify commit one after another, so a busy channel is watched instead.
    if due <= statement_timestamp() and not watched then
        perform pg_notify('postrider_wake', enqueue.channel);
    end if;
    return new_id;
end
$$;

create or replace function postrider.send_webhook(
    owner       text,
    type        text,
    data        jsonb,
    delay       interval default interval '0',
    traceparent text default null
) returns bigint
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_column
declare
    event_id uuid := postrider.new_id();
    message  jsonb;
    recorded bigint;
    due      timestamptz;
    oldest   interval;
    watched  boolean;
begin
    if send_webhook.owner is null or send_webhook.data is null or send_webhook.delay is null
       or coalesce(send_webhook.type, '') !~ '^[A-Za-z0-9_-]+([.][A-Za-z0-9_-]+)*$' then
        raise exception 'postrider: send_webhook needs an owner, data, and a type such as invoice.paid'
            using errcode = 'invalid_parameter_value', hint = 'A type has letters, digits, _ and -, in parts separated by dots.';
    end if;
    message := jsonb_build_object('type', send_webhook.type, 'data', send_webhook.data, 'timestamp',
                                  to_char(statement_timestamp() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'));
    if octet_length(message::text) > 262144 then
        raise exception 'postrider: the message has % bytes', octet_length(message::text)
            using errcode = 'program_limit_exceeded', hint = 'Use at most 262144, and send a link to the rest.';
    end if;
    select c.max_age, c.watched_until > statement_timestamp() + interval '1 second'
      into oldest, watched
      from postrider.channels c
     where c.name = 'webhook';
    -- It is due at its maximum age at the latest, to fail then.
    due := statement_timestamp() + greatest(interval '0', least(send_webhook.delay, coalesce(oldest, interval '1 day')));
    with wanting as materialized (
        select e.id, e.url, e.is_ordered
          from postrider.webhook_endpoints e
         where e.owner = send_webhook.owner
           and exists (select from unnest(e.event_types) as t (wanted)
                        where t.wanted in ('*', send_webhook.type)
                           or (t.wanted like '%.*' and starts_with(send_webhook.type, left(t.wanted, -1))))),
    place as materialized (
        -- All sessions lock the keys in the same order.
        select k.ordering_key, p.last_ordinal, p.waits, p.held_until
          from (select w.id::text as ordering_key from wanting w where w.is_ordered order by w.id) k
         cross join lateral postrider.draw_ordinals('webhook', k.ordering_key, 1) p),
    inserted as (
        insert into postrider.deliveries
               (id, event_id, channel, owner, subject, ordering_key, destination, payload, ordinal, claimable, due_at, ready_at,
                traceparent)
        select postrider.new_id(), event_id, 'webhook', w.id::text, send_webhook.owner, p.ordering_key, w.url, message,
               p.last_ordinal, p.waits is not true,
               greatest(due, p.held_until),
               greatest(due, p.held_until),
               send_webhook.traceparent
          from wanting w
          left join place p on p.ordering_key = w.id::text
     returning 1)
    select count(*) into recorded from inserted;
    if recorded > 0 and due <= statement_timestamp() and watched is not true then
        perform pg_notify('postrider_wake', 'webhook');
    end if;
    return recorded;
end
$$;
