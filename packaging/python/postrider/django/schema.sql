-- Postrider 0.12.0. Run this in one transaction. It applies only what the database lacks.

-- A statement of its own, because statement_timeout is read when a statement begins.
do $postrider$
declare
    wanted constant jsonb := $text$ {"check_function_bodies":"on","client_min_messages":"warning","default_transaction_isolation":"read committed","default_transaction_read_only":"off","idle_in_transaction_session_timeout":"0","idle_session_timeout":"0","lock_timeout":"5s","search_path":"pg_catalog","standard_conforming_strings":"on","statement_timeout":"0","transaction_timeout":"0"}$text$;
    before jsonb := (select pg_catalog.jsonb_strip_nulls(pg_catalog.jsonb_object_agg(w.key, pg_catalog.current_setting(w.key, true)))
                       from pg_catalog.jsonb_each_text(wanted) w);
begin
    perform pg_catalog.set_config('postrider.settings_before', before::text, true);
    perform pg_catalog.set_config(b.key, wanted ->> b.key, true) from pg_catalog.jsonb_each_text(before) b;
end
$postrider$;

do $postrider$
declare
    migration record;
    listed    bytea;
    is_whole  boolean;
    missing   jsonb := '[]';
    to_lock   text[] := '{}';
    newest    bigint;
    newer     text;
    started   timestamptz;
begin
    if current_setting('server_version_num')::integer < 140000 then
        raise exception 'postrider: PostgreSQL % is too old: use 14 or newer', current_setting('server_version');
    end if;

    -- The lock of `postrider migrate`.
    started := clock_timestamp();
    while not pg_try_advisory_xact_lock(8101821198635721829) loop
        -- A concurrent build of an index waits for this transaction, so one of the two has to give way.
        if clock_timestamp() > started + interval '1800 s' or exists (
            select from pg_locks l
             where case when l.locktype = 'advisory' and l.granted and ((l.classid::bigint << 32) | l.objid::bigint) = 8101821198635721829
                        then pg_backend_pid() = any (pg_blocking_pids(l.pid)) end)
        then
            raise exception 'postrider: another process is migrating this database. Run this again when it has finished'
                using errcode = 'object_in_use';
        end if;
        perform pg_sleep(0.1);
    end loop;

    if to_regnamespace('postrider') is null then
        create schema postrider;
    end if;
    for migration in
        select m.list, m.is_added, m.version, m.description, decode(m.checksum, 'hex') as checksum, m.locks, m.text,
               max(abs(m.version)) over (partition by m.list) as known
          from (values
(0, 'postrider.queue_migrations', true, 1, $text$deliveries$text$,
'd33511c4d5357f123f7c1441074dee298a4f8cfe6d930c3bc3c8d1495616a9f1caf9647ab9df95458ce80d5040dcc7c0',
'{postrider.deliveries,postrider.delivery_orderings}'::text[],
$text$create table postrider.events (
    id          uuid primary key,
    kind        text not null,
    payload     jsonb not null,
    recorded_at timestamptz not null default statement_timestamp()
);
comment on table postrider.events is 'Facts the host recorded, and what operators did.';
create table postrider.deliveries (
    id                uuid primary key,
    event_id          uuid not null,
    channel           text not null,
    owner             text not null,
    subject           text,
    ordering_key      text,
    ordinal           bigint,
    destination       text not null,
    payload           jsonb not null,
    status            text not null default 'pending',
    status_since      timestamptz not null default statement_timestamp(),
    claimable         boolean not null default true,
    due_at            timestamptz not null default statement_timestamp(),
    claim_token       uuid,
    attempt           integer not null default 0,
    attempts_at_retry integer not null default 0,
    last_error        text,
    created_at        timestamptz not null default statement_timestamp(),

    constraint deliveries_status check (status in ('pending', 'succeeded', 'failed', 'cancelled')),
    constraint deliveries_claimed_are_claimable check (claim_token is null or (status = 'pending' and claimable)),
    constraint deliveries_unordered_are_claimable check (claimable or ordering_key is not null),
    constraint deliveries_ordered_have_ordinals check ((ordering_key is null) = (ordinal is null)),
    constraint deliveries_attempts check (attempt >= attempts_at_retry and attempts_at_retry >= 0),
    constraint deliveries_error_is_a_kind check (last_error ~ '^([1-9][0-9]{2}|[a-z][a-z0-9_]{0,39})$')
);
comment on table postrider.deliveries is 'One row for each message to one destination.';
comment on column postrider.deliveries.status_since is
    'When it entered its status. While pending: when it was created or last retried by an operator, which MAX_AGE counts from.';
comment on column postrider.deliveries.claimable is
    'False while it waits behind the head of its ordering key.';
comment on column postrider.deliveries.due_at is
    'The earliest start of the next attempt. While claim_token is set: the end of the lease.';
comment on column postrider.deliveries.attempts_at_retry is
    'What attempt was when an operator last retried it: the backoff starts over from there.';
create index deliveries_due on postrider.deliveries (channel, due_at)
    where status = 'pending' and claimable;
create index deliveries_order on postrider.deliveries (channel, ordering_key, ordinal)
    where ordering_key is not null and status in ('pending', 'failed');
create index deliveries_by_status on postrider.deliveries (channel, status, status_since, id);
create table postrider.delivery_orderings (
    channel      text not null,
    ordering_key text not null,
    last_ordinal bigint not null,
    unfinished   bigint not null,
    held_until   timestamptz not null default '-infinity',
    primary key (channel, ordering_key)
);
comment on table postrider.delivery_orderings is
    'One row for each key. Locked from drawing an ordinal until commit, so that the order of ordinals is commit order.';
comment on column postrider.delivery_orderings.unfinished is
    'Deliveries of the key that are pending or failed, and those that ended but are still in delivery_releases.';
comment on column postrider.delivery_orderings.held_until is
    'Nothing of the key is sent before: the end of the lease of a delivery that was cancelled in mid-attempt.';
create table postrider.delivery_releases (
    id           bigint generated always as identity primary key,
    channel      text not null,
    ordering_key text not null,
    held_until   timestamptz not null default '-infinity'
);
alter table postrider.deliveries set (
    fillfactor = 80,
    autovacuum_vacuum_scale_factor = 0.02,
    autovacuum_vacuum_threshold = 5000,
    autovacuum_vacuum_cost_delay = 1
);
alter table postrider.delivery_orderings set (fillfactor = 70, autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000);
create table postrider.compatibility (
    only_row         boolean primary key default true check (only_row),
    oldest_migration bigint not null
);
insert into postrider.compatibility (oldest_migration) values (1);
$text$),

(0, 'postrider.queue_migrations', true, 2, $text$audit$text$,
'8e76da9e984ea6f1b2ab838d4c6da53e9f61187044d8aeb0f759b37e1887f2aa2deb74a585cd4b41389d43dd21bf4040',
'{postrider.delivery_orderings,postrider.delivery_releases}'::text[],
$text$alter table postrider.delivery_orderings add column released_at timestamptz not null default '-infinity';
comment on column postrider.delivery_orderings.released_at is
    'When a delivery of the key last ended: the next one of the key has waited for a claim since then, whatever its due_at.';
alter table postrider.delivery_releases add column postponed_at timestamptz not null default statement_timestamp();
$text$),

(0, 'postrider.queue_migrations', true, 3, $text$lapsed leases$text$,
'e8bd9888c2f31ab9eae14579bdfc96a13abb8ac2d87c35338e7500b6db3c0933eaac46c45944c0b3bad277b1b6dda86a',
'{postrider.deliveries}'::text[],
$text$alter table postrider.deliveries add column lapsed_leases smallint not null default 0;
comment on column postrider.deliveries.lapsed_leases is
    'How many leases in a row ran out with no outcome recorded, as of the last claim: each doubles the next lease.';
$text$),

(0, 'postrider.queue_migrations', true, 4, $text$by owner$text$,
'8d778af4cd458c6a5cc3f9510ee2b8a4775e92fa682c0992263e444ed449244dd4a920d65ba0aa1d751012c7ee689ca9',
'{postrider.deliveries}'::text[],
$text$create index deliveries_by_owner on postrider.deliveries (channel, owner, subject) where ordering_key is null;
$text$),

(0, 'postrider.queue_migrations', true, 5, $text$ready$text$,
'6274c733a86c9f44fa3f807ff80feaca2e73230af154fd006fd788301c9de1a7285911d2e38103cf4f4f636d163686d7',
'{postrider.deliveries,postrider.deliveries_due,postrider.deliveries,postrider.deliveries}'::text[],
$text$alter table postrider.deliveries add column ready_at timestamptz not null default statement_timestamp();
comment on column postrider.deliveries.ready_at is
    'Its place in the index of what is due: when it became, or becomes, ready to be claimed. A claim leaves it as it is.';
update postrider.deliveries set ready_at = due_at where status = 'pending' and claimable and claim_token is null;
drop index postrider.deliveries_due;
create index deliveries_due on postrider.deliveries (channel, ready_at)
    where status = 'pending' and claimable;
alter table postrider.deliveries set (fillfactor = 50);
$text$),

(0, 'postrider.queue_migrations', true, 6, $text$owners$text$,
'de6eac1a52ef1603e58ba008778cd4d9f478184a004b08f5ddb35ae1c2a44c14a2f8df6f52531793adb22cfb0532ccce',
'{postrider.deliveries_by_owner}'::text[],
$text$drop index postrider.deliveries_by_owner;
$text$),

(0, 'postrider.queue_migrations', true, 7, $text$lanes$text$,
'a240ac4f047b159417d1ae4888a0a0caf088edc8ca1f8463457f931ee4b529e4ee30e61aa2bc93d6f7b8faf15dcc91be',
'{postrider.deliveries,postrider.deliveries,postrider.deliveries,postrider.deliveries,postrider.delivery_lanes}'::text[],
$text$alter table postrider.deliveries add column parked boolean not null default false;
comment on column postrider.deliveries.parked is
    'It was taken out of the index of what is due and waits, or waited, in the lane of its owner. In the lane: while it is not claimable.';
alter table postrider.deliveries drop constraint deliveries_unordered_are_claimable;
alter table postrider.deliveries add constraint deliveries_unordered_are_claimable
    check (claimable or parked or ordering_key is not null);
create index deliveries_in_lanes on postrider.deliveries (channel, owner, claimable, ready_at)
    where status = 'pending' and parked;
create table postrider.delivery_holds (
    channel    text not null,
    owner      text not null,
    held_since timestamptz not null default statement_timestamp(),
    held_by    text,
    primary key (channel, owner)
);
comment on table postrider.delivery_holds is 'Nothing of these owners is claimed. Written by operators; claims only read it.';
comment on column postrider.delivery_holds.held_by is
    'The operator. Null: held by itself after failures in a row, and tried now and then.';
create table postrider.delivery_lanes (
    channel     text not null,
    owner       text not null,
    turn_at     timestamptz not null default statement_timestamp(),
    stands      boolean not null default false,
    resumed_at  timestamptz,
    begun       integer not null default 0,
    tokens      double precision not null default 1,
    tokens_at   timestamptz not null default statement_timestamp(),
    released_at timestamptz,
    held        boolean not null default false,
    failures    integer not null default 0,
    probes      smallint not null default 0,
    primary key (channel, owner)
);
comment on table postrider.delivery_lanes is
    'Owners whose deliveries wait in lanes of their own. Written by claims and recordings alone, in transactions of milliseconds.';
comment on column postrider.delivery_lanes.owner is 'Empty: the channel itself, where its rate is limited.';
comment on column postrider.delivery_lanes.turn_at is 'When it is looked at next: the longest waiting first.';
comment on column postrider.delivery_lanes.stands is 'It was held, or its receiver asked to be left alone: it starts again slowly.';
comment on column postrider.delivery_lanes.resumed_at is 'When it started again, with begun attempts since.';
comment on column postrider.delivery_lanes.tokens is 'Attempts that its rate allows, as of tokens_at.';
comment on column postrider.delivery_lanes.held is 'An operator held it when it was last looked at.';
comment on column postrider.delivery_lanes.released_at is
    'When an operator''s hold ended: MAX_AGE of what was created before counts from then.';
comment on column postrider.delivery_lanes.failures is 'Attempts in a row that its receiver did not answer, or answered with "later".';
comment on column postrider.delivery_lanes.probes is 'How often it was tried while it held itself.';
create index delivery_lanes_by_turn on postrider.delivery_lanes (channel, turn_at);
alter table postrider.delivery_lanes set (fillfactor = 50, autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000);
$text$),

(0, 'postrider.queue_migrations', true, 8, $text$store operations$text$,
'65a3fe1ab990613aad77b44eda47644795864dd6233e26869f4bb53aab93c778350fcbdb6ab17c214b687b64adecc27d',
'{postrider.deliveries,postrider.deliveries,postrider.deliveries}'::text[],
$text$alter table postrider.deliveries
    add column metadata jsonb,
    add column dedup_key text,
    add column dedup_after uuid;
comment on column postrider.deliveries.metadata is
    'A small object of the host''s own, for operators to read. Never a secret.';
comment on column postrider.deliveries.dedup_key is
    'While it waits, no other is recorded with this key: it stands for them.';
comment on column postrider.deliveries.dedup_after is
    'The claim token of another one of its dedup_key that was being attempted when this one was recorded; all zeros: none.';
create unique index deliveries_dedup on postrider.deliveries
    (channel, dedup_key, dedup_after)
    where dedup_key is not null and status = 'pending';
create index deliveries_by_owner on postrider.deliveries (channel, owner, status)
    where status <> 'succeeded';
$text$),

(0, 'postrider.queue_migrations', true, 9, $text$traceparent$text$,
'd9a23677ba17ec92c9b15bbfdc1354a83e18d1ce7aa4ee88f09905f28df15d618df2b9648d5f1ce01725c2a71abaf659',
'{postrider.deliveries}'::text[],
$text$alter table postrider.deliveries add column traceparent text;
comment on column postrider.deliveries.traceparent is 'W3C Trace Context: the trace, and the span that recorded it.';
$text$),

(0, 'postrider.queue_migrations', true, 10, $text$history$text$,
'3352810a82d6b6369ee21587fd3aad1d6eceeb54f6d8482b27c20f891a53d09900e16e5d07791d18cf9220213d0deba3',
'{postrider.deliveries}'::text[],
$text$alter table postrider.deliveries add column history text[];
comment on column postrider.deliveries.history is
    'The latest attempts: number, end in milliseconds since 1970, milliseconds it took, outcome, replica, error. Null: the first one succeeded, or none ended.';
$text$),

(0, 'postrider.queue_migrations', true, 11, $text$restarted keys$text$,
'8c93942f4a84660ecf2e687bf963a0b2737df1fb39d07009042afd49ad2818a262f386a9b09a64bf3e4e259bb5aa1457',
'{postrider.delivery_orderings,postrider.delivery_releases}'::text[],
$text$alter table postrider.delivery_orderings add column ages_from timestamptz not null default '-infinity';
comment on column postrider.delivery_orderings.ages_from is
    'When the key last went on after an operator retried or cancelled its head: the maximum age of what waited counts from then.';
alter table postrider.delivery_releases add column restarts_ages boolean not null default false;
comment on column postrider.delivery_releases.restarts_ages is
    'An operator had retried or cancelled the delivery that ended: see delivery_orderings.ages_from.';
$text$),

(0, 'postrider.queue_migrations', true, 12, $text$order of subjects$text$,
'd43c77b95386e0ad18c31d3468fdc3cc242002255bad350651eaffe41e19499ee4968bf85a5efa8c284809ccccafbb18',
'{postrider.deliveries,postrider.deliveries,postrider.deliveries}'::text[],
$text$create index deliveries_about_streams on postrider.deliveries (owner, created_at, id)
    where channel = 'ssf_push' and status = 'pending' and (subject = owner) is true;
create index deliveries_in_stream_order on postrider.deliveries (owner, subject)
    where channel = 'ssf_push' and status in ('pending', 'failed') and (ordering_key = owner) is true;
create function postrider.join_order_of_subject() returns trigger language plpgsql as $$
declare
    own_key     text := new.owner || '/' || new.subject;
    own_ordinal bigint;
begin
    update postrider.delivery_orderings o
       set last_ordinal = o.last_ordinal + 1, unfinished = o.unfinished + 1
     where o.channel = new.channel and o.ordering_key = own_key and o.unfinished > 0
    returning o.last_ordinal into own_ordinal;
    if found then
        update postrider.delivery_orderings o
           set unfinished = o.unfinished - 1,
               last_ordinal = case o.last_ordinal when new.ordinal then o.last_ordinal - 1 else o.last_ordinal end
         where o.channel = new.channel and o.ordering_key = new.ordering_key;
        new.ordering_key := own_key;
        new.ordinal := own_ordinal;
        new.claimable := false;
    end if;
    return new;
end
$$;
create trigger deliveries_join_order_of_subject
    before insert on postrider.deliveries
    for each row when (new.channel = 'ssf_push' and new.ordering_key = new.owner and new.subject <> new.owner)
    execute function postrider.join_order_of_subject();
$text$),

(0, 'postrider.queue_migrations', true, 13, $text$channels$text$,
'0a41c4678651d66cbe96d74e6c3103be6fc96c2ceb7324dd5486a757cf609c872062389bb455639be972eb5d8c804e9e',
'{}'::text[],
$text$create table postrider.channels (
    name        text primary key,
    max_age     interval not null,
    errors      jsonb not null,
    declared_at timestamptz not null,

    watched_until timestamptz
);
comment on table postrider.channels is 'Channels as the process that last started with them declared them.';
comment on column postrider.channels.errors is 'The names of the channel''s own error kinds, each with its meaning.';
comment on column postrider.channels.watched_until is
    'Until then, a process looks for new deliveries every few milliseconds, so hosts need not notify it.';
$text$),

(0, 'postrider.queue_migrations', true, 14, $text$enqueue$text$,
'7f89a8477766e1fe31739fb68878d4082aa0e0d7c4f2dbd8e01a439e89e72bde34d55803a17df820aaf9fef31e868822',
'{postrider.deliveries}'::text[],
$text$create function postrider.new_id() returns uuid
    language plpgsql volatile parallel safe
as $$
declare
    micros bigint := extract(epoch from clock_timestamp()) * 1000000;
begin
    return encode(overlay(
        uuid_send(gen_random_uuid())
        placing substring(int8send(micros / 1000), 3) || int2send((28672 + micros % 1000 * 4096 / 1000)::smallint)
        from 1 for 8), 'hex')::uuid;
end
$$;
alter table postrider.deliveries add column expires_at timestamptz;
comment on column postrider.deliveries.expires_at is
    'When the delivery fails unsent, if that is before its channel''s maximum age. An older release ignores it.';
create function postrider.enqueue(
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
            select d.id into found
              from postrider.deliveries d
             where d.channel = enqueue.channel and d.dedup_key = enqueue.dedup_key and d.status = 'pending'
               and d.claim_token is null
             limit 1
               for share;
            exit when found is not null;
            -- Another host may have committed a delivery with this key just now. Then nothing is inserted, and the next
            -- round finds it.
            insert into postrider.deliveries as n
                   (id, event_id, channel, owner, subject, destination, payload, metadata, dedup_key, dedup_after, due_at,
                    ready_at, expires_at, traceparent)
            select new_id, new_id, enqueue.channel, enqueue.owner, enqueue.subject, enqueue.destination, enqueue.payload,
                   enqueue.metadata, enqueue.dedup_key,
                   -- The first free token, as in the Rust interface.
                   (select a.token
                      from (select '00000000-0000-0000-0000-000000000000'::uuid
                             union all
                            select d.claim_token
                              from postrider.deliveries d
                             where d.channel = enqueue.channel and d.dedup_key = enqueue.dedup_key and d.status = 'pending'
                               and d.claim_token is not null) a (token)
                     where not exists (select from postrider.deliveries d
                                        where d.channel = enqueue.channel and d.dedup_key = enqueue.dedup_key
                                          and d.status = 'pending' and d.dedup_after = a.token)
                     order by a.token
                     limit 1),
                   due, due, expires, enqueue.traceparent
                on conflict do nothing
         returning n.id into found;
            exit when found is not null;
        end loop;
        new_id := found;
    else
        if enqueue.ordering_key is not null then
            -- The key's row stays locked until the transaction ends, so the order of ordinals is commit order.
            insert into postrider.delivery_orderings as o (channel, ordering_key, last_ordinal, unfinished)
            values (enqueue.channel, enqueue.ordering_key, 1, 1)
                on conflict on constraint delivery_orderings_pkey do update
               set last_ordinal = o.last_ordinal + 1, unfinished = o.unfinished + 1
         returning o.last_ordinal, o.unfinished > 1, nullif(o.held_until, '-infinity') into ordinal, waits, held;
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
comment on function postrider.enqueue is
    'Records a delivery in the caller''s transaction and returns its id. With a dedup key, this may be the id of one that waits already.';
revoke execute on function postrider.enqueue from public;
$text$),

(0, 'postrider.queue_migrations', true, 15, $text$webhooks$text$,
'f0ca436c17e5c89ba5537ffe4122cc4f3481beeb6cd25700e6cce6f03b53098443524bef653d8d70bb1fb2685a6b7b4f',
'{}'::text[],
$text$create table postrider.webhook_endpoints (
    id            uuid primary key,
    owner         text not null check (octet_length(owner) between 1 and 500),
    url           text not null check (url like 'https://%'),
    event_types   text[] not null check (cardinality(event_types) between 1 and 100),
    description   text not null default '',
    is_ordered    boolean not null default false,
    generation    integer not null default 1 check (generation > 0),
    rotated_at    timestamptz,
    failing_since timestamptz,
    created_at    timestamptz not null default statement_timestamp()
);
comment on table postrider.webhook_endpoints is 'Where the host''s customers want to receive events. An endpoint is the owner of its deliveries.';
comment on column postrider.webhook_endpoints.owner is 'The customer or tenant, by the host''s own name.';
comment on column postrider.webhook_endpoints.event_types is 'Such as invoice.paid; invoice.* for all that begin so; * for all.';
comment on column postrider.webhook_endpoints.generation is
    'The endpoint''s secret is derived from it and a key that is not in the database.';
comment on column postrider.webhook_endpoints.rotated_at is
    'When the generation was raised. For a day, messages also have a signature of the one before.';
comment on column postrider.webhook_endpoints.failing_since is
    'The first attempt that failed since the last one that succeeded. An endpoint that fails for days is held.';
create index webhook_endpoints_by_owner on postrider.webhook_endpoints (owner, id);
create table postrider.owner_rates (
    channel    text not null,
    owner      text not null,
    per_second integer not null check (per_second > 0),
    primary key (channel, owner)
);
comment on table postrider.owner_rates is
    'The most attempts that begin in a second, for owners with a rate of their own. An older release ignores it.';
create function postrider.send_webhook(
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
    place as (
        -- The keys' rows stay locked until the transaction ends, so the order of ordinals is commit order. All sessions
        -- lock them in the same order.
        insert into postrider.delivery_orderings as o (channel, ordering_key, last_ordinal, unfinished)
        select 'webhook', w.id::text, 1, 1 from wanting w where w.is_ordered order by w.id
            on conflict on constraint delivery_orderings_pkey do update
           set last_ordinal = o.last_ordinal + 1, unfinished = o.unfinished + 1
     returning o.ordering_key, o.last_ordinal, o.unfinished, nullif(o.held_until, '-infinity') as held_until),
    inserted as (
        insert into postrider.deliveries
               (id, event_id, channel, owner, subject, ordering_key, destination, payload, ordinal, claimable, due_at, ready_at,
                traceparent)
        select postrider.new_id(), event_id, 'webhook', w.id::text, send_webhook.owner, p.ordering_key, w.url, message,
               p.last_ordinal, coalesce(p.unfinished, 1) = 1,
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
comment on function postrider.send_webhook is
    'Records an event for each endpoint of the owner that wants its type, in the caller''s transaction. Returns how many there are.';
revoke execute on function postrider.send_webhook from public;
$text$),

(0, 'postrider.queue_migrations', true, 16, $text$problems$text$,
'64ac3530d883727bc0718ffdf6c66ecea6eb549ec86bab39671693b584c639d69b52f12b12449b2a23f42090cb54aa66',
'{postrider.deliveries,postrider.channels,postrider.events}'::text[],
$text$create index deliveries_in_trouble on postrider.deliveries (channel, status, last_error, owner)
    where last_error is not null and status in ('pending', 'failed');
alter table postrider.channels
    add column held_since  timestamptz,
    add column held_by     text,
    add column released_at timestamptz;
comment on column postrider.channels.held_since is 'Since when an operator holds the whole channel.';
comment on column postrider.channels.released_at is
    'When the last hold of the channel ended. The age of deliveries that were recorded before counts from then.';
comment on table postrider.channels is
    'Channels as the process that last started with them declared them, and whether an operator holds them.';
create table postrider.channel_activity (
    channel   text not null,
    began_at  timestamptz not null,
    succeeded bigint not null,
    retried   bigint not null,
    failed    bigint not null,
    took      bigint[] not null,
    primary key (channel, began_at)
);
comment on table postrider.channel_activity is
    'Attempts of all replicas in five minutes from began_at, for a week. Charts read it, and nothing else.';
comment on column postrider.channel_activity.took is
    'How many successful deliveries arrived within 10, 25, 50, 100, 250 and 500 ms, 1, 2.5, 5, 10 and 60 s after they were due, and how many later.';
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider.deliveries'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format(
            'grant %s on postrider.channels, postrider.webhook_endpoints, postrider.owner_rates, postrider.channel_activity to %s',
            held.privilege_type, held.role);
        if held.privilege_type = 'INSERT' then
            execute pg_catalog.format('grant execute on function postrider.enqueue, postrider.send_webhook to %s', held.role);
        end if;
    end loop;
end
$$;
create index events_of_operators on postrider.events (recorded_at, id)
    where kind in ('delivery_retried', 'delivery_cancelled', 'deliveries_retried', 'deliveries_cancelled', 'deliveries_made_due',
                   'deliveries_moved', 'owner_held', 'owner_released', 'channel_held', 'channel_released');
$text$),

(0, 'postrider.queue_migrations', true, 17, $text$runs$text$,
'a6abdc9993775ad5614d0dda22b3b97cc94ac23127625cfd12f365e9eb7f972e83d95f6e8fcd14e3a4c7ec17e2b34082',
'{postrider.deliveries,postrider.delivery_releases,postrider.delivery_releases,postrider.delivery_releases,postrider.delivery_releases,postrider.delivery_orderings}'::text[],
$text$alter table postrider.deliveries
    drop constraint deliveries_claimed_are_claimable,
    add constraint deliveries_claimed_are_claimable
        check (claim_token is null or (status = 'pending' and (claimable or not parked))) not valid;
comment on column postrider.deliveries.claimable is
    'False while it waits behind the head of its ordering key or in a lane, and while it is attempted in a run of its key.';
alter table postrider.delivery_releases add column due_at timestamptz not null default '-infinity';
comment on column postrider.delivery_releases.due_at is
    'If finite, this row is the guard of a run, and is deleted from then on. A guard does not count as unfinished.';
create index delivery_releases_due on postrider.delivery_releases (due_at, id);
create unique index delivery_releases_guards on postrider.delivery_releases (channel, ordering_key)
    where due_at > '-infinity';
create function postrider.end_run() returns trigger
    language plpgsql set plan_cache_mode = force_generic_plan set enable_sort = off set enable_seqscan = off
as $$
declare
    head record;
begin
    select d.id, d.claim_token is not null and not d.claimable as in_run into head
      from postrider.deliveries d
     where d.channel = old.channel and d.ordering_key = old.ordering_key and d.status in ('pending', 'failed')
     order by d.ordinal
     limit 1;
    if head.in_run then
        update postrider.deliveries d
           set claimable = true, ready_at = least(d.due_at, pg_catalog.statement_timestamp())
         where d.id = (select f.id from postrider.deliveries f
                        where f.id = head.id and f.claim_token is not null
                          for no key update skip locked);
        if not found then
            -- Another session has locked the delivery, so the guard stays for the next try.
            return null;
        end if;
    end if;
    delete from postrider.delivery_releases r where r.id = old.id;
    return null;
end
$$;
create trigger delivery_releases_end_run
    before delete on postrider.delivery_releases
    for each row when (old.due_at > '-infinity' and pg_catalog.pg_trigger_depth() = 0)
    execute function postrider.end_run();
create function postrider.forget_guards() returns trigger language plpgsql as $$
begin
    delete from postrider.delivery_releases r
     using forgotten f
     where r.channel = f.channel and r.ordering_key = f.ordering_key and r.due_at > '-infinity';
    return null;
end
$$;
create trigger delivery_orderings_forget_guards
    after delete on postrider.delivery_orderings referencing old table as forgotten
    for each statement execute function postrider.forget_guards();
$text$),

(0, 'postrider.queue_migrations', true, 18, $text$check of runs$text$,
'030e3ec54348d5a744f2b0bac83b2e727d89aa13fcaaa224395ab5ae61ec86bc7303c5354ad98979c278fbdbfe81f139',
'{}'::text[],
$text$alter table postrider.deliveries validate constraint deliveries_claimed_are_claimable;
$text$),

(0, 'postrider.queue_migrations', true, 19, $text$turns$text$,
'd0280f682a7d280e5f8ef120e4876cb64f3763d3f5e0174fae3ff0dc80634494e547063daf4fc3856ac07dbf83b1bf59',
'{postrider.deliveries}'::text[],
$text$create index deliveries_ready on postrider.deliveries (channel, owner collate "C", ready_at)
    where (status = 'pending' and (claimable or parked)) is true;
comment on column postrider.deliveries.parked is
    'With a claim token: the attempt counts for a limit over all replicas. If not claimable: an older release moved it into a lane.';
comment on table postrider.delivery_lanes is
    'The pace of owners that are or were held, paused or under a rate. Written in transactions of milliseconds.';
$text$),

(0, 'postrider.queue_migrations', true, 20, $text$busy hosts$text$,
'2f56104e3105f6bc730e9606e4d5f68af1a3883b47fdf0f31c251f85b3be5226f35c25f6b7dfae848eee20392b75626b',
'{postrider.delivery_orderings,postrider.delivery_orderings,postrider.delivery_orderings,postrider.delivery_orderings}'::text[],
$text$alter table postrider.delivery_orderings
    add column drawn_in timestamptz,
    add column draws smallint not null default 0;
comment on column postrider.delivery_orderings.drawn_in is 'The start of the transaction that last drew an ordinal.';
comment on column postrider.delivery_orderings.draws is
    'How often it did. At 16, the row lags behind the deliveries until its next update, which is the commit at the latest.';
create function postrider.catch_up_key() returns trigger language plpgsql as 'begin return new; end';
create function postrider.update_lagging_key() returns trigger language plpgsql as 'begin return null; end';
revoke execute on function postrider.update_lagging_key from public;
create trigger delivery_orderings_catch_up
    before update on postrider.delivery_orderings
    for each row when (old.draws >= 16) execute function postrider.catch_up_key();
create constraint trigger delivery_orderings_catch_up_at_commit
    after update of draws on postrider.delivery_orderings deferrable initially deferred
    for each row when (new.draws >= 16) execute function postrider.update_lagging_key();
alter table postrider.delivery_orderings
    enable always trigger delivery_orderings_catch_up,
    enable always trigger delivery_orderings_catch_up_at_commit;
$text$),

(0, 'postrider.queue_migrations', true, 21, $text$postponed ends$text$,
'f25ffd06ee087c017fe7b133a86a0c52ff6cb48df2d2b230cf47b5b26a91c5bf07ba2b46e84fde8bffad82c5c4e74923',
'{postrider.delivery_releases}'::text[],
$text$create index delivery_releases_of_keys on postrider.delivery_releases
    (channel, ordering_key, (restarts_ages or held_until > '-infinity'))
    where due_at = '-infinity';
$text$),

(0, 'postrider.queue_migrations', true, 22, $text$vacuum$text$,
'c778dea436e3f767e5685c011eec5b43bf4766423fe93d2e93a900a574445eb712a90041535b19df4fd328583ded5afb',
'{}'::text[],
$text$do $$
begin
    if not exists (select from pg_catalog.pg_class c, pg_catalog.unnest(c.reloptions) as o (setting)
                    where c.oid = 'postrider.deliveries'::pg_catalog.regclass
                      and o.setting like 'autovacuum_vacuum_cost_limit=%') then
        alter table postrider.deliveries set (autovacuum_vacuum_cost_limit = 10000);
    end if;
end
$$;
$text$),

(0, 'postrider.queue_migrations', true, 23, $text$functions$text$,
'168edbf4f22d8457d27db049bea8659f571cb4d1a00d28cfb629beae628b1cf60c563c8f81671080fa7935475232bc7e',
'{postrider.compatibility}'::text[],
$text$alter table postrider.compatibility
    add column queue_functions    integer not null default 0,
    add column identity_functions integer not null default 0;
comment on column postrider.compatibility.queue_functions is
    'The revision of the queue''s functions. No release replaces those of a higher revision than its own.';
comment on column postrider.compatibility.identity_functions is 'The same for the functions that need the identity schema.';
$text$),

(0, 'postrider.queue_migrations', true, 24, $text$replicas$text$,
'77410ac089b4c33f932fe349256dda79ef71f6ecad1a8e336c6a98b9bf6ce89136ccef537fe342648b1155f3466c9eae',
'{postrider.channels}'::text[],
$text$create table postrider.replicas (
    id         text primary key,
    release    text not null,
    channels   jsonb not null,
    started_at timestamptz not null,
    seen_at    timestamptz not null
);
comment on table postrider.replicas is 'The processes that deliver. Each renews seen_at every few seconds.';
comment on column postrider.replicas.channels is 'How it serves each channel. Keys appear only as fingerprints.';
alter table postrider.channels add column first_served_at timestamptz;
comment on column postrider.channels.first_served_at is
    'When the first process started that could send in the channel. From then on, one that cannot leaves it to others.';
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider.deliveries'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format('grant %s on postrider.replicas to %s', held.privilege_type, held.role);
    end loop;
end
$$;
$text$),

(0, 'postrider.queue_migrations', true, 25, $text$erasures$text$,
'0dad195bbb6841069525d699cc77bfad8b82e174b6f941412586eb6211b42401f2c877db0b2114a7798a0b5ab12e97ef',
'{postrider.deliveries,postrider.deliveries}'::text[],
$text$alter table postrider.deliveries add column erased_at timestamptz;
comment on column postrider.deliveries.erased_at is 'When the secret part of its payload was erased. It cannot be retried then.';
create table postrider.erasures (
    due_at   timestamptz not null,
    delivery uuid primary key
);
create index erasures_due on postrider.erasures (due_at);
comment on table postrider.erasures is 'Failed deliveries that keep a sealed body for a retry, and when cleanup erases it.';
create function postrider.erase_sealed_body() returns trigger language plpgsql as 'begin return null; end';
create trigger deliveries_erase_sealed_body
    after update of status on postrider.deliveries
    for each row when (new.channel = 'email' and new.status <> 'pending' and new.status <> old.status
                       and new.payload -> 'message' ? 'sealed')
    execute function postrider.erase_sealed_body();
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider.deliveries'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format('grant %s on postrider.erasures to %s', held.privilege_type, held.role);
    end loop;
end
$$;
$text$),

(0, 'postrider.queue_migrations', true, 26, $text$api$text$,
'c1ba4ccfde188967acc536daebf603ec693d156d8e1f8f484875ae9c3e947b34062e144eff5abf7c93fc9931e466c3ec',
'{postrider.deliveries,postrider.webhook_endpoints,postrider.delivery_holds}'::text[],
$text$create index deliveries_log on postrider.deliveries (owner, status_since, id) where channel = 'webhook' and status = 'succeeded';
create table postrider.api_tokens (
    id           uuid primary key,
    name         text not null unique,
    digest       bytea not null unique,
    customer     text,
    is_read_only boolean not null,
    created_at   timestamptz not null default statement_timestamp(),
    created_by   text not null
);
comment on table postrider.api_tokens is 'The tokens of the HTTP API. Revoking one deletes its row. Without a row, the API is off.';
comment on column postrider.api_tokens.digest is 'SHA-256 of the token, which is 256 random bits.';
comment on column postrider.api_tokens.customer is 'If set, the token reaches only the webhook endpoints of this customer.';
create table postrider.api_requests (
    key_digest     bytea primary key,
    request_digest bytea not null,
    result         text not null default '',
    created_at     timestamptz not null default statement_timestamp()
);
comment on table postrider.api_requests is
    'Requests with an Idempotency-Key, for a day. The digests are keyed with the token, so they reveal nothing of a request.';
comment on column postrider.api_requests.result is 'The id or the number that the request came to.';
create index api_requests_by_age on postrider.api_requests (created_at);
alter table postrider.webhook_endpoints add column customer_url text;
comment on column postrider.webhook_endpoints.customer_url is
    'The last URL that a customer''s token set. From then on, only a current URL that differs from it may be in a private network.';
alter table postrider.delivery_holds add column is_soft boolean not null default false;
comment on column postrider.delivery_holds.is_soft is
    'held_by is a customer or Postrider itself. The customer may end the hold, and an operator''s hold replaces it.';
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider.deliveries'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format('grant %s on postrider.api_tokens, postrider.api_requests to %s', held.privilege_type, held.role);
    end loop;
end
$$;
$text$),

(0, 'postrider.queue_migrations', true, 27, $text$endpoint secrets$text$,
'9f7d8fa11fe3898f2bb21dba9271aa7f2abbb8b4dedc713a696194136d5c471e2dd957ea6873d60f5550c3517f3c7901',
'{postrider.webhook_endpoints}'::text[],
$text$alter table postrider.webhook_endpoints
    add column earlier_rotations timestamptz[] not null default '{}',
    add column header_names text[] not null default '{}',
    add column sealed jsonb not null default '{}';
comment on column postrider.webhook_endpoints.earlier_rotations is
    'The rotations before rotated_at. Each one within the last day keeps one more generation of the secret in use.';
comment on column postrider.webhook_endpoints.header_names is 'The names of the endpoint''s own headers, for lists.';
comment on column postrider.webhook_endpoints.sealed is
    'Headers by origin and secrets by generation, encrypted under the webhook key. Each opens only for this endpoint and label.';
$text$),

(0, 'postrider.queue_migrations', true, 28, $text$development$text$,
'9cc8cc5ee9c1c0c9c7e8db2c0c9c600bc50797fc4008efe5a1e56af978722b9a203b300962b77ae30fd844477d759fad',
'{postrider.webhook_endpoints,postrider.compatibility}'::text[],
$text$alter table postrider.webhook_endpoints
    drop constraint webhook_endpoints_url_check,
    add constraint webhook_endpoints_url_check
        check (url like 'https://%' or url ~ '^http://(([a-z0-9_-]+[.])*localhost|127([.][0-9]+){3}|\[::1\])(:[0-9]+)?/');
alter table postrider.compatibility add column dev_started_at timestamptz;
comment on column postrider.compatibility.dev_started_at is
    'When `postrider dev` last started here. A built-in channel that was declared later was declared by a real service.';
$text$),

(0, 'postrider.queue_migrations', true, 29, $text$attempts and acts$text$,
'af538bda3d8d2bd2e05db11f87e767057e162bcdfdda7304e825b06ea0bbfbd33c32a8e8396ae3d33d4154b966b4343b',
'{postrider.events,postrider.events_of_operators,postrider.events,postrider.deliveries}'::text[],
$text$alter table postrider.events add column is_act boolean not null default false;
comment on column postrider.events.is_act is 'An operator or a token did this. The payload names the author in "by".';
drop index postrider.events_of_operators;
create index events_of_operators on postrider.events (recorded_at, id)
    where is_act
       or kind in ('delivery_retried', 'delivery_cancelled', 'deliveries_retried', 'deliveries_cancelled', 'deliveries_made_due',
                   'deliveries_moved', 'owner_held', 'owner_released', 'channel_held', 'channel_released');
alter table postrider.deliveries add column success_millis integer, add column success_code smallint;
comment on column postrider.deliveries.success_millis is 'How long the attempt that succeeded took.';
comment on column postrider.deliveries.success_code is 'The HTTP status or SMTP code of the attempt that succeeded.';
comment on column postrider.deliveries.history is
    'The latest attempts: number, end in milliseconds since 1970, milliseconds it took, outcome, replica, error, code of the answer. Null: the first one succeeded, or none ended.';
$text$),

(0, 'postrider.queue_migrations', true, 30, $text$single index entries$text$,
'505c951ed3df3c54108f5769d71a3a892695d049fff226773d74b54a5284aeb41941d90689bb15e516531dcf2fc10a7c',
'{}'::text[],
$text$alter index postrider.deliveries_due set (deduplicate_items = off);
alter index postrider.deliveries_ready set (deduplicate_items = off);
alter index postrider.deliveries_in_lanes set (deduplicate_items = off);
$text$),

(0, 'postrider.queue_migrations', true, 31, $text$rates of customers$text$,
'2dfa273bb1cd5675da4b999e58d80becd5c07c8c8a62629a1c5abe8d50e95521745368c68432098576eb6f65739703b6',
'{postrider.owner_rates}'::text[],
$text$alter table postrider.owner_rates
    add column ceiling integer,
    add column only_lowers boolean not null default false,
    add column left_by text;
comment on column postrider.owner_rates.ceiling is
    'The highest rate that the customer may set. If null, that is per_second, unless only_lowers is set.';
comment on column postrider.owner_rates.only_lowers is
    'No operator gave this owner its rate, so the channel''s limit for each owner applies too.';
comment on column postrider.owner_rates.left_by is
    'The customer who removed this owner. The customer''s next endpoint inherits the rate.';
$text$),

(0, 'postrider.queue_migrations', true, 32, $text$without first replicas$text$,
'9c2303739a747ac7fd491748b7f2bb43c4ee1d5d84ce027fe9892f54ebabf1a69e4a33dde0ed99dbdf7bf2edd9dc0142',
'{postrider.deliveries}'::text[],
$text$drop trigger deliveries_join_order_of_subject on postrider.deliveries;
drop function postrider.join_order_of_subject;
update postrider.compatibility set oldest_migration = 30;
$text$),

(0, 'postrider.queue_migrations', true, 33, $text$new deliveries$text$,
'e6531565f8b1d4198efa2972372a9d5f59d4d10a225bde4f5b90189834def25eb83df08558b4aceae16805fa2e89038d',
'{}'::text[],
$text$create type postrider.new_delivery as (
    id           uuid,
    channel      text,
    owner        text,
    subject      text,
    ordering_key text,
    dedup_key    text,
    destination  text,
    payload      jsonb,
    delay        interval,
    max_age      interval,
    metadata     jsonb,
    traceparent  text
);
$text$),

(0, 'postrider.queue_migrations', true, 34, $text$kinds of holds$text$,
'9c5dd6ec6c03e3b2bf50fc4d19ccccc5b741ea3aeca7eb955d8ac236f79724b94c40c452e82bbf7dc3cc0606ff854906',
'{postrider.delivery_holds,postrider.delivery_lanes,postrider.delivery_holds,postrider.delivery_holds}'::text[],
$text$alter table postrider.delivery_holds
    add column kind text not null default 'operator',
    add column is_probed boolean not null default false;
comment on column postrider.delivery_holds.kind is 'Who began it: operator, customer or automatic.';
comment on column postrider.delivery_holds.is_probed is
    'One delivery at a time tests the receiver, and a success ends the hold. The others go on ageing.';
comment on column postrider.delivery_holds.held_by is 'The author. Null if the hold is probed.';
comment on column postrider.delivery_holds.is_soft is 'Only for replicas of 0.2.0, which do not read the kind.';
alter table postrider.delivery_lanes add column operator_released_at timestamptz;
comment on column postrider.delivery_lanes.released_at is 'When the last hold ended that was not probed. Ages count from then.';
comment on column postrider.delivery_lanes.operator_released_at is 'When the last hold of an operator ended.';
comment on column postrider.delivery_lanes.held is 'Only for replicas of 0.2.0, which note here that they have seen a hold.';
create function postrider.infer_hold_kind() returns trigger language plpgsql as $$
begin
    new.is_probed := new.held_by is null;
    new.kind := case when new.is_probed or (new.is_soft and new.held_by = 'postrider') then 'automatic'
                     when new.is_soft then 'customer' else 'operator' end;
    return new;
end
$$;
create trigger delivery_holds_infer_kind
    before insert or update on postrider.delivery_holds
    for each row when ((new.kind = 'operator') = (new.is_soft or new.held_by is null) or new.is_probed <> (new.held_by is null))
    execute function postrider.infer_hold_kind();
create function postrider.end_hold() returns trigger language plpgsql as 'begin return null; end';
create trigger delivery_holds_end after delete on postrider.delivery_holds for each row execute function postrider.end_hold();
$text$),

(0, 'postrider.queue_migrations', true, 35, $text$earlier holds$text$,
'1bbec6244d38afda078fe1bbf6cce277f32417b0b73f67ab4274c03d164078f490c00625f8a42bf92c29aecbba72a12c',
'{}'::text[],
$text$update postrider.delivery_holds set kind = 'operator' where is_soft or held_by is null;
update postrider.delivery_lanes l
   set held = false, released_at = statement_timestamp()
 where l.held and not exists (select from postrider.delivery_holds h where h.channel = l.channel and h.owner = l.owner);
update postrider.delivery_lanes set operator_released_at = released_at where released_at is not null;
$text$),

(0, 'postrider.queue_migrations', true, 36, $text$bodies$text$,
'ea8e884e21fd49921a8251a73cc0c9c18249ea32de2bbc243ba811cf8d148d348f8c70ad648bf3732e250af870a13314',
'{postrider.bodies,postrider.deliveries,postrider.deliveries}'::text[],
$text$create table postrider.bodies (
    id         uuid primary key,
    deliveries uuid[] not null,
    content    bytea not null
);
alter table postrider.bodies alter column content set storage external;
comment on table postrider.bodies is
    'Large content, by the event_id of its deliveries. It is deleted when all of them are deleted or erased.';
alter type postrider.new_delivery add attribute replaces boolean;
drop trigger deliveries_erase_sealed_body on postrider.deliveries;
create trigger deliveries_erase_sealed_body
    after update of status on postrider.deliveries
    for each row when (new.channel in ('announcement', 'email') and new.status <> 'pending' and new.status <> old.status
                       and new.payload -> 'message' ? 'sealed')
    execute function postrider.erase_sealed_body();
do $$
begin
    alter table postrider.deliveries alter column payload set compression lz4;
exception when feature_not_supported then
    null; -- the server was built without it
end
$$;
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider.deliveries'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format('grant %s on postrider.bodies to %s', held.privilege_type, held.role);
    end loop;
end
$$;
$text$),

(0, 'postrider.queue_migrations', true, 37, $text$tests and tokens$text$,
'f60f02a001ccd738ff44764f1c9f7868737ce76c28cd7e4bf4c82826e39404d0bedaa842a74bacaef6ae9e14ec17760f',
'{postrider.delivery_holds,postrider.api_tokens,postrider.api_tokens,postrider.api_tokens}'::text[],
$text$alter table postrider.delivery_holds add column tests uuid[];
comment on column postrider.delivery_holds.tests is 'Test messages that get one attempt in spite of the hold.';
alter table postrider.api_tokens
    add column expires_at timestamptz,
    add column permissions text[] not null default '{}';
comment on column postrider.api_tokens.expires_at is 'From then on, the token is refused. Null: never.';
comment on column postrider.api_tokens.permissions is 'What it may do besides managing receivers: events, mail, tokens.';
create index api_tokens_by_customer on postrider.api_tokens (customer, id) where customer is not null;
create index api_tokens_by_expiry on postrider.api_tokens (expires_at) where expires_at is not null;
$text$),

(0, 'postrider.queue_migrations', true, 38, $text$search$text$,
'56503d96532d9967a537fa26f84114f23f008d7f7a9510fc7afeab9726a7672598eb467d59dc9a5c9e5e7001fd31e3aa',
'{postrider.deliveries,postrider.deliveries,postrider.deliveries,postrider.deliveries,postrider.deliveries,postrider.deliveries}'::text[],
$text$create index deliveries_succeeded_by_owner on postrider.deliveries (owner collate "C", id)
    where (status = 'succeeded') is true;
create index deliveries_by_reference on postrider.deliveries (lower(left(metadata ->> 'reference', 254)) collate "C", id)
    where status <> 'pending' and (metadata ? 'reference') is true;
create index deliveries_pending_by_reference on postrider.deliveries (lower(left(metadata ->> 'reference', 254)) collate "C", id)
    where status = 'pending' and (metadata ? 'reference') is true;
create index deliveries_by_recipient on postrider.deliveries (lower(left(payload #>> '{message,address}', 254)) collate "C", id)
    where status <> 'pending' and (channel = 'email' or (channel = 'announcement' and payload ? 'message')) is true;
create index deliveries_pending_by_recipient on postrider.deliveries (lower(left(payload #>> '{message,address}', 254)) collate "C", id)
    where status = 'pending' and (channel = 'email' or (channel = 'announcement' and payload ? 'message')) is true;
create index deliveries_by_message_id on postrider.deliveries (
    lower(left(coalesce(metadata ->> 'message_id', substring(split_part(replace(encode(decode(
        substring(left(payload #>> '{message,mime}', 8192), '^(?:[A-Za-z0-9+/]{4})*'),
        'base64'), 'escape'), chr(13), ''), repeat(chr(10), 2), 1), '(?in)^message-id:[[:space:]]*<([^>]+)>')), 254)) collate "C", id)
    where status <> 'pending'
      and (channel in ('email', 'announcement') and (metadata ? 'message_id' or payload -> 'message' ? 'mime')) is true;
$text$),

(0, 'postrider.queue_migrations', true, 39, $text$rules on update$text$,
'bdbdef8c71876a5dc8b0ba97ba94b1b41bb7570047a9a512fb4a116b5039012505dfc650515f7330a0930a74e6f70307',
'{postrider.deliveries,postrider.deliveries,postrider.deliveries,postrider.deliveries,postrider.deliveries,postrider.deliveries,postrider.deliveries}'::text[],
$text$create function postrider.refuse_broken_rule() returns trigger language plpgsql as 'begin return null; end';
alter table postrider.deliveries
    drop constraint if exists deliveries_status,
    drop constraint if exists deliveries_claimed_are_claimable,
    drop constraint if exists deliveries_unordered_are_claimable,
    drop constraint if exists deliveries_ordered_have_ordinals,
    drop constraint if exists deliveries_attempts,
    drop constraint if exists deliveries_error_is_a_kind;
create constraint trigger deliveries_status
    after update of status on postrider.deliveries
    for each row when (new.status <> all ('{pending,succeeded,failed,cancelled}'::text[]))
    execute function postrider.refuse_broken_rule();
create constraint trigger deliveries_claimed_are_claimable
    after update of claim_token, status, claimable, parked on postrider.deliveries
    for each row when (new.claim_token is not null and (new.status <> 'pending' or (new.parked and not new.claimable)))
    execute function postrider.refuse_broken_rule();
create constraint trigger deliveries_unordered_are_claimable
    after update of claimable, parked, ordering_key on postrider.deliveries
    for each row when (not new.claimable and not new.parked and new.ordering_key is null)
    execute function postrider.refuse_broken_rule();
create constraint trigger deliveries_ordered_have_ordinals
    after update of ordering_key, ordinal on postrider.deliveries
    for each row when ((new.ordering_key is null) <> (new.ordinal is null))
    execute function postrider.refuse_broken_rule();
create constraint trigger deliveries_attempts
    after update of attempt, attempts_at_retry on postrider.deliveries
    for each row when (new.attempts_at_retry not between 0 and new.attempt)
    execute function postrider.refuse_broken_rule();
create constraint trigger deliveries_error_is_a_kind
    after update of last_error on postrider.deliveries
    for each row when (new.last_error !~ '^([1-9][0-9]{2}|[a-z][a-z0-9_]{0,39})$')
    execute function postrider.refuse_broken_rule();
$text$),

(0, 'postrider.queue_migrations', true, -40, $text$no new runs$text$,
'ce5a4859fc1a49fcf84a93f2cdcb8463a18d1097174b7034045e19bee5e136cd3d3611acf87849ca0096968d54f2a156',
'{postrider.delivery_releases}'::text[],
$text$alter table postrider.delivery_releases add constraint delivery_releases_no_guards check (due_at = '-infinity') not valid;
update postrider.compatibility set oldest_migration = 39;
$text$),

(0, 'postrider.queue_migrations', true, -41, $text$end of runs$text$,
'28997c744e2db06f3066b6d60bd34012c9f4ed2c084379cfc30990e27de88f075e8cc9626d3868a2acda87f5c11a7561',
'{}'::text[],
$text$delete from postrider.delivery_releases where due_at > '-infinity';
do $$
begin
    if exists (select from postrider.delivery_releases where due_at > '-infinity') then
        raise lock_not_available using
            message = 'postrider: another session has locked a delivery that a replica of 0.2.0 was sending',
            hint = 'Stop all replicas of 0.2.0, and migrate again.';
    end if;
end
$$;
alter table postrider.delivery_releases validate constraint delivery_releases_no_guards;
$text$),

(0, 'postrider.queue_migrations', true, -42, $text$without second replicas$text$,
'6c26b2c7b1047af134990c7a5db1caa53b417b0042ea672df33be33db529ed55d94baa94755705d68a66b640d0e193a4',
'{postrider.delivery_orderings,postrider.delivery_releases,postrider.delivery_holds}'::text[],
$text$drop trigger delivery_orderings_forget_guards on postrider.delivery_orderings;
drop trigger delivery_releases_end_run on postrider.delivery_releases;
drop trigger delivery_holds_infer_kind on postrider.delivery_holds;
drop function postrider.forget_guards, postrider.end_run, postrider.infer_hold_kind;
comment on column postrider.delivery_releases.due_at is 'Always -infinity. Statements name it to use the indexes.';
comment on index postrider.delivery_releases_guards is 'Empty. The audit of 0.3.0 expects it.';
comment on column postrider.delivery_holds.is_soft is 'Unused. Replicas of 0.3.0 still write it.';
$text$),

(0, 'postrider.queue_migrations', true, -43, $text$postponed cancels$text$,
'3de3e2b3993120b6101299b0d23cd46c5940c8f205710701a9fa2640359f748b40308fe8847a55c0feb69fad02d6cfa0',
'{}'::text[],
$text$create table postrider.postponed_cancels (
    delivery uuid not null,
    id       uuid not null default pg_catalog.gen_random_uuid(),
    primary key (delivery, id)
);
comment on table postrider.postponed_cancels is
    'Deliveries that were replaced while another session had locked them. Claims cancel them instead of taking them.';
comment on column postrider.postponed_cancels.id is 'Lets two logins name the same delivery without waiting for each other.';
comment on column postrider.deliveries.dedup_after is
    'Tells the pending deliveries of a dedup_key apart: the claim token or id of an earlier one, a random value, or all zeros.';
comment on column postrider.deliveries.claimable is 'False while it waits behind the head of its ordering key.';
comment on column postrider.delivery_lanes.held is 'Unused.';
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider.deliveries'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format('grant %s on postrider.postponed_cancels to %s', held.privilege_type, held.role);
    end loop;
end
$$;
$text$),

(0, 'postrider.queue_migrations', true, -44, $text$former urls$text$,
'e71c92501dbe9a2e632c052b088f2cc6d7bdf46816066af09853363e68bf38508c1b35e672bcecd0316dfd8baa454d96',
'{postrider.webhook_endpoints,postrider.webhook_endpoints}'::text[],
$text$create function postrider.note_former_url() returns trigger language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
    former bytea := sha256(convert_to(to_jsonb(old) ->> tg_argv[0], 'UTF8'));
begin
    new.former_urls := (former || array_remove(old.former_urls, former))[:100];
    return new;
end
$$;
alter table postrider.webhook_endpoints
    add column former_urls       bytea[],
    add column former_urls_since timestamptz not null default pg_catalog.now();
comment on column postrider.webhook_endpoints.former_urls is
    'The SHA-256 of its earlier URLs. Only a delivery with one of them follows to the current URL.';
comment on column postrider.webhook_endpoints.former_urls_since is 'URLs that it gave up before this time are unknown.';
create trigger webhook_endpoints_note_former_url
    before update of url on postrider.webhook_endpoints
    for each row when (old.url <> coalesce(new.url, ''))
    execute function postrider.note_former_url('url');
$text$),

(0, 'postrider.queue_migrations', true, -45, $text$actors of replicas$text$,
'ca7e54d973085bbde81058ff215b8b4649fc284378c6d793a6a43769faa19017220b8ed4503f4ca8e3ff2c6b5ca5f20d',
'{postrider.replicas}'::text[],
$text$alter table postrider.replicas
    add column host    text,
    add column program text,
    add column pid     bigint,
    add column actors  jsonb;
comment on column postrider.replicas.host is 'The name of its machine or pod.';
comment on column postrider.replicas.program is 'The file name of its executable.';
comment on column postrider.replicas.actors is
    'Each actor at seen_at. Empty before the actors start, and null if its release does not report them.';
$text$),

(0, 'postrider.queue_migrations', true, -46, $text$relay budgets$text$,
'a324c43fd1289b93b30cf4279899d39c18e42b03b2c47c3bac9349d83b9acc0227b658c6bd270e1d498a3b9ee65acc5e',
'{}'::text[],
$text$create table postrider.relay_budgets (
    relay                   text primary key,
    only_urgent_until       timestamptz not null default pg_catalog.now(),
    connection_wanted_until timestamptz not null default pg_catalog.now(),
    next_turn_at            timestamptz not null default pg_catalog.now(),
    bulk_by_hour            jsonb not null default '{}'
);
comment on table postrider.relay_budgets is 'Lets replicas share the limits of each mail relay.';
comment on column postrider.relay_budgets.relay is 'Its URL without the login.';
comment on column postrider.relay_budgets.only_urgent_until is 'Urgent mail has met a limit, so other mail pauses until then.';
comment on column postrider.relay_budgets.connection_wanted_until is 'A replica gets no connection, so the others each give one up.';
comment on column postrider.relay_budgets.next_turn_at is 'The first free turn at the rate that the operator has stated.';
comment on column postrider.relay_budgets.bulk_by_hour is 'The bulk mails of the last day by hour since 1970, if they have a limit.';
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider.deliveries'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format('grant %s on postrider.relay_budgets to %s', held.privilege_type, held.role);
    end loop;
end
$$;
$text$),

(0, 'postrider.queue_migrations', true, -47, $text$periods$text$,
'a2b55f712898481a05ee22cbd5fc0a30b6f0a380be8fed9330b35eecef7eeecf41de49eba6f5cb5801e8bd9afc1960bc',
'{postrider.deliveries,postrider.deliveries,postrider.deliveries,postrider.deliveries,postrider.deliveries,postrider.deliveries}'::text[],
$text$create index deliveries_period_owner on postrider.deliveries (
    ((('x' || left(id::text, 7))::bit(25)::bigint << 32) + hashtext(owner)), id)
    where (status = 'succeeded') is true;
create index deliveries_period_reference on postrider.deliveries (
    ((('x' || left(id::text, 7))::bit(25)::bigint << 32) + hashtext(lower(metadata ->> 'reference'))), id)
    where (metadata ? 'reference') is true;
create index deliveries_period_address on postrider.deliveries (
    ((('x' || left(id::text, 7))::bit(25)::bigint << 32)
     + hashtext(lower(coalesce(payload #>> '{message,address}', payload #>> '{subject,user,email}')))), id)
    where (channel = any ('{email,announcement,ssf_poll,ssf_push}')) is true;
create index deliveries_period_message_id on postrider.deliveries (
    ((('x' || left(id::text, 7))::bit(25)::bigint << 32)
     + hashtext(lower(coalesce(metadata ->> 'message_id', substring(split_part(replace(encode(decode(
           substring(left(payload #>> '{message,mime}', 8192), '^(?:[A-Za-z0-9+/]{4})*'),
           'base64'), 'escape'), chr(13), ''), repeat(chr(10), 2), 1), '(?in)^message-id:[[:space:]]*<([^>]+)>'))))), id)
    where (channel = any ('{email,announcement}') and (metadata ? 'message_id' or payload -> 'message' ? 'mime')) is true;
create index deliveries_period_subject on postrider.deliveries (
    ((('x' || left(id::text, 7))::bit(25)::bigint << 32)
     + hashtext(case when channel = any ('{email,announcement}') and payload #> '{message,recipients,1}' is not null then ''
                     else subject end)), id)
    where case when channel = any ('{email,announcement}') then subject <> owner or payload #> '{message,recipients,1}' is not null
               else channel <> 'webhook' and subject is not null end;
create index deliveries_by_subject on postrider.deliveries (channel, owner, subject, ordinal)
    where channel = any ('{scim,ssf_poll,ssf_push}') and status = any ('{pending,failed}');
$text$),

(0, 'postrider.queue_migrations', true, -48, $text$small bodies$text$,
'a6aa67d5d6dee840793e1af2c555a484237c84237db5e739d390d0dcf8be49095276a377a8cd96a20d820060f22d890a',
'{postrider.bodies,postrider.erasures}'::text[],
$text$alter table postrider.bodies alter column content set storage extended;
do $$
begin
    alter table postrider.bodies alter column content set compression lz4;
exception when feature_not_supported then
    null; -- the server was built without it
end
$$;
comment on table postrider.bodies is
    'Content that is stored apart, by the event_id of its deliveries. It is deleted when all of them are deleted or erased.';
alter table postrider.erasures add column body uuid;
comment on column postrider.erasures.body is 'A body that cleanup deletes if no delivery needs it. The delivery is then a random value.';
$text$),

(0, 'postrider.queue_migrations', true, -49, $text$history$text$,
'59e638530338ef4084ca5e2e97fbd2599db7d3ee50c90642a2571d0a5f8135d5d563e57accb927e9eda991a73a6e2fb8',
'{postrider.api_tokens,postrider.events,postrider.events,postrider.api_tokens}'::text[],
$text$alter table postrider.api_tokens add column is_send_only boolean not null default false;
comment on column postrider.api_tokens.is_send_only is 'It has only its permissions, and manages neither receivers nor deliveries.';
create index events_without_sign_ins on postrider.events (recorded_at, id)
    where case when kind in ('token_added', 'token_revoked') then not starts_with(payload ->> 'by', 'token ') and is_act
               else is_act
                    or kind in ('delivery_retried', 'delivery_cancelled', 'deliveries_retried', 'deliveries_cancelled',
                                'deliveries_made_due', 'deliveries_moved', 'owner_held', 'owner_released', 'channel_held',
                                'channel_released') end;
create index events_by_address on postrider.events using gin (
    string_to_array(btrim(regexp_replace(lower(regexp_replace(payload::text, repeat(chr(92), 2) || '.', ' ', 'g')),
        '(?:[^@]*[^@a-z0-9._+-])?([a-z0-9._+-]{0,64})[a-z0-9._+-]*(@[a-z0-9]{0,63})|[^@]+$',
        chr(92) || '1' || chr(92) || '2 ', 'g')), ' '))
    with (fastupdate = off)
    where case when is_act
                    or kind in ('delivery_retried', 'delivery_cancelled', 'deliveries_retried', 'deliveries_cancelled',
                                'deliveries_made_due', 'deliveries_moved', 'owner_held', 'owner_released', 'channel_held',
                                'channel_released')
               then strpos(payload::text, '@') > 0 end;
create index api_tokens_by_address on postrider.api_tokens using gin (
    string_to_array(btrim(regexp_replace(lower(name || ' ' || created_by),
        '(?:[^@]*[^@a-z0-9._+-])?([a-z0-9._+-]{0,64})[a-z0-9._+-]*(@[a-z0-9]{0,63})|[^@]+$',
        chr(92) || '1' || chr(92) || '2 ', 'g')), ' '))
    with (fastupdate = off);
$text$),

(0, 'postrider.queue_migrations', true, -50, $text$operator plans$text$,
'cfbc4c63e7835d87c9d3c2447d85b1c8ad09feec63ce16cef99f23e9795c6cc9a874a656c1478d2465fc9f396c311904',
'{postrider.operator_plans}'::text[],
$text$create table postrider.operator_plans (
    id         uuid primary key,
    action     text not null,
    planned_at timestamptz not null,
    deliveries bytea not null,
    planned    integer not null,
    state      text not null default 'planned',
    run_by     text,
    seen       integer not null default 0,
    done       integer not null default 0,
    under_way  integer not null default 0,
    touched_at timestamptz not null default pg_catalog.statement_timestamp()
);
alter table postrider.operator_plans alter column deliveries set storage external;
comment on table postrider.operator_plans is 'The bulk retries and cancels that the admin page and the API have offered, and their results.';
comment on column postrider.operator_plans.action is 'retry or cancel.';
comment on column postrider.operator_plans.planned_at is 'A delivery whose status has changed since then is skipped.';
comment on column postrider.operator_plans.deliveries is 'Their ids, 16 bytes each. Empty once the plan has ended.';
comment on column postrider.operator_plans.state is 'planned, running, stopped or done.';
comment on column postrider.operator_plans.run_by is 'The operator who confirmed it.';
comment on column postrider.operator_plans.seen is 'The deliveries that were changed or skipped. It commits with each batch.';
comment on column postrider.operator_plans.touched_at is 'The last change. An hour later the plan has expired, and the next new plan deletes it.';
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider.deliveries'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format('grant %s on postrider.operator_plans to %s', held.privilege_type, held.role);
    end loop;
end
$$;
$text$),

(0, 'postrider.queue_migrations', true, -51, $text$removed receivers$text$,
'ab5c668c687f585cc6351199efb2c7e057209b6ea0dc0991a7b266471ac9f83aff62d347e1ec975af93126eec1e94a39',
'{postrider.events}'::text[],
$text$create index events_of_removed_receivers on postrider.events (lower(left(split_part(payload ->> 'name', ' (', 1), 200)))
    where kind = 'receiver_removed';
$text$),

(0, 'postrider.queue_migrations', true, -52, $text$last settings$text$,
'f36cb88f1b4635f6b3254bb9ef6b35abbff266e9572ea405b96b34f01ccf878e31fdacce709ba5a0901a072829787e6d',
'{postrider.compatibility}'::text[],
$text$alter table postrider.compatibility add column last_settings jsonb not null default '{}';
comment on column postrider.compatibility.last_settings is
    'The issuer and the fingerprints of the webhook keys at the last start. Others suggest a copy of production.';
$text$),

(0, 'postrider.queue_migrations', true, -53, $text$paused retries$text$,
'0a27100253bdc17561b50ae221cf84af284a10e7422c2e5f988c55a269a779a67ad6ff716c1256d7740d3813516d51f3',
'{postrider.delivery_lanes,postrider.operator_plans}'::text[],
$text$alter table postrider.delivery_lanes add column next_retry_at timestamptz, add column dead_destination integer;
comment on column postrider.delivery_lanes.next_retry_at is 'While the owner''s retries are paused: when the next one may go.';
comment on column postrider.delivery_lanes.dead_destination is
    'The hash of a destination that gets only probes, as of turn_at. Only explanations read it.';
alter table postrider.operator_plans add column act text;
comment on column postrider.operator_plans.act is 'The id and the fields of its entry in the history, as JSON. Null if an earlier release made it.';
$text$),

(0, 'postrider.queue_migrations', true, -54, $text$end of outages$text$,
'7d3ad67532ffda964115b5c8c5f7b8a6729d775f648e81fa753e3510d217066bd4e7443276108dfb3f8d172ac4ce25bb',
'{postrider.deliveries}'::text[],
$text$alter table postrider.deliveries
    add column earliest_retry_at timestamptz,
    add column was_brought_forward boolean not null default false;
comment on column postrider.deliveries.earliest_retry_at is
    'After a failure at the receiver: its time, plus any Retry-After. The end of an outage brings the retry forward no further.';
comment on column postrider.deliveries.was_brought_forward is
    'The end of an outage has shortened a backoff. That happens once, or once more after an operator''s retry.';
$text$),

(0, 'postrider.queue_migrations', true, -55, $text$sealed simple messages$text$,
'c2ca412fde44bc29bd74fa2876899a39f2781407ce80d7aa7e868d7a67efc761ed8cd1ff55b56773ddf0e43618f50881',
'{postrider.deliveries,postrider.deliveries}'::text[],
$text$drop trigger deliveries_erase_sealed_body on postrider.deliveries;
create trigger deliveries_erase_sealed_body
    after update of status on postrider.deliveries
    for each row when (new.status <> 'pending' and new.status <> old.status
                       and (new.channel in ('announcement', 'email') or (new.owner = 'provider' and new.payload ? 'postrider_simple'))
                       and new.payload -> 'message' ? 'sealed')
    execute function postrider.erase_sealed_body();
$text$),

(0, 'postrider.queue_migrations', true, -56, $text$served from$text$,
'19f709e611ebf8d930b1eabd2f4b43670493cefec0953b6e98b649579fb772dadb8c46d14d4407f0de7444872a32334e',
'{postrider.channels}'::text[],
$text$alter table postrider.channels add column served_from text[] not null default '{}';
comment on column postrider.channels.served_from is
    'The tables in which senders of the channel have ever looked for accounts: "host", "reference", or both.';
$text$),

(0, 'postrider.queue_migrations', true, -57, $text$regular retries$text$,
'404bac890bf0934fc331d139e9010f7c9ee3f7443ef1467ddca8e11782ce2eb938ab0c77120e849b6447d09e7f9416fb',
'{postrider.deliveries}'::text[],
$text$alter table postrider.deliveries add column regular_retry_at timestamptz;
comment on column postrider.deliveries.regular_retry_at is
    'When the retry was due before the end of an outage brought it forward. Until then, no backoff ends later.';
$text$),

(0, 'postrider.queue_migrations', true, -58, $text$receipts$text$,
'abcc13a0edc72b5839e7a6062bde08183fdf7c905028637b763644b84924d421a43daf5f1bf1139ecc7fa2192816e392',
'{postrider.deliveries}'::text[],
$text$alter table postrider.deliveries add column relay text, add column provider_message_id text;
comment on column postrider.deliveries.relay is 'The relay that accepted the mail, as a URL without its login.';
comment on column postrider.deliveries.provider_message_id is
    'The id that this relay gave the mail, if it is a UUID or has the form that Amazon SES uses.';
$text$),

(0, 'postrider.queue_migrations', true, -59, $text$holds of customers$text$,
'54c1bd2caeb197764382fcdeb5baf3b6bf852f6ffe96957c87b45d547be2204ce17df6524d2e2868dd485147ab6ffcb4',
'{postrider.delivery_holds,postrider.delivery_holds,postrider.webhook_endpoints,postrider.webhook_endpoints,postrider.delivery_holds,postrider.delivery_holds}'::text[],
$text$create function postrider.check_customer_hold() returns trigger language plpgsql as 'begin return null; end';
alter table postrider.delivery_holds
    add column customer     text,
    add column paused_since timestamptz,
    add column paused_by    text;
comment on column postrider.delivery_holds.customer is
    'The webhook customer whose hold this one is part of. That hold is the row with the customer as its owner.';
comment on column postrider.delivery_holds.paused_since is
    'The start of a customer''s own hold, which applies again when this hold of an operator ends.';
comment on column postrider.delivery_holds.paused_by is 'The author of the hold that began at paused_since.';
create index delivery_holds_by_customer on postrider.delivery_holds (customer) where customer is not null;
create trigger webhook_endpoints_check_hold
    after insert or update of owner on postrider.webhook_endpoints
    for each row execute function postrider.check_customer_hold('at once');
create constraint trigger webhook_endpoints_check_hold_at_commit
    after insert or update of owner on postrider.webhook_endpoints deferrable initially deferred
    for each row execute function postrider.check_customer_hold('at commit');
create constraint trigger delivery_holds_cover_at_commit
    after insert on postrider.delivery_holds deferrable initially deferred
    for each row when (new.channel = 'webhook' and new.kind = 'operator' and new.customer is null)
    execute function postrider.check_customer_hold('at commit');
create constraint trigger delivery_holds_uncover_at_commit
    after delete on postrider.delivery_holds deferrable initially deferred
    for each row when (old.channel = 'webhook' and old.kind = 'operator' and old.customer is null)
    execute function postrider.check_customer_hold('at commit');
$text$),

(0, 'postrider.queue_migrations', true, -60, $text$erasure at success$text$,
'45ad9fb9dd6ca37031e875a7d5442f5c8306eafdd3719ff62405aeb3ad0d0f83a1d9d9b754b127bd7b1fdaedd31d49bd',
'{postrider.deliveries,postrider.deliveries}'::text[],
$text$drop trigger deliveries_erase_sealed_body on postrider.deliveries;
create trigger deliveries_erase_sealed_body
    after update of status on postrider.deliveries
    for each row when (new.status <> 'pending'
                       and (new.channel = any ('{announcement,email}')
                            or (new.owner = 'provider' and new.payload ? 'postrider_simple'))
                       and new.payload -> 'message' ?| case when new.status = 'succeeded'
                                                            then '{body,clear,fields,mime,notice,sealed,subject}'::text[]
                                                            else '{sealed}'::text[] end)
    execute function postrider.erase_sealed_body();
$text$),

(0, 'postrider.queue_migrations', true, -61, $text$redirected urls$text$,
'b2923a34992d03da818a6750e189778b634370a0d12518a710eacf29827fbc71e56e7243e2521558534e4b505936f5ad',
'{postrider.webhook_endpoints}'::text[],
$text$alter table postrider.webhook_endpoints add column redirected_urls bytea[];
comment on column postrider.webhook_endpoints.redirected_urls is
    'Those of former_urls that a change has redirected. An attempt sends its customer''s deliveries to the current URL.';
$text$),

(0, 'postrider.queue_migrations', true, -62, $text$restores$text$,
'6db022890c47209df6a84f23d647f3c85abc4d5769487b815e581678611a8951e6f0da22522fb87a2c7c6e443081e10f',
'{postrider.channels,postrider.deliveries}'::text[],
$text$alter table postrider.channels
    add column served_in   bigint[],
    add column marked_by   xid8,
    add column restored_at timestamptz;
comment on column postrider.channels.served_in is
    'The OIDs of the database and of its table of deliveries, as a sender saw them. A restore has other OIDs.';
comment on column postrider.channels.marked_by is
    'The transaction that last wrote served_in. A server that has not reached it yet got the row from a dump.';
comment on column postrider.channels.restored_at is
    'When a restore was noticed, until an operator releases it. A hold that began at this time is that of the restore.';
alter table postrider.deliveries add column recorded_in oid default 'postrider.deliveries'::regclass;
comment on column postrider.deliveries.recorded_in is
    'The OID of this table at recording. If the table has another OID now, the delivery came with a dump.';
$text$),

(0, 'postrider.queue_migrations', true, -63, $text$keys as locks$text$,
'e0e9d8236d457a9771353f706ca2ea2ea388fd9bc6b14a5aec3a82174d3c24c6c230840ccd048b0c4151d5c5a96f1800',
'{postrider.deliveries}'::text[],
$text$create function postrider.detach_failure() returns trigger language plpgsql as 'begin return null; end';
create constraint trigger deliveries_detach_failure
    after update of status on postrider.deliveries deferrable initially deferred
    for each row when (new.status = 'failed' and new.ordering_key is not null and new.channel = any ('{scim,ssf_push}'))
    execute function postrider.detach_failure();
comment on trigger deliveries_detach_failure on postrider.deliveries is
    'Takes a failed SCIM change or security event out of its ordering key, so that it blocks nothing.';
create table postrider.delivery_wakes (
    channel      text not null,
    ordering_key text not null,
    ordinal      bigint not null,
    due_at       timestamptz not null default pg_catalog.statement_timestamp(),
    id           uuid not null default pg_catalog.gen_random_uuid(),
    primary key (channel, due_at, id)
);
comment on table postrider.delivery_wakes is
    'Ordering keys that have got a new delivery behind their head. A claim makes that head due, and deletes the row.';
comment on column postrider.delivery_wakes.ordinal is 'The place of the new delivery in its key.';
comment on column postrider.delivery_wakes.due_at is 'When a claim looks at the head. This is put off during an attempt.';
comment on column postrider.delivery_wakes.id is 'Lets a host insert without waiting for any other session.';
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider.deliveries'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format('grant %s on postrider.delivery_wakes to %s', held.privilege_type, held.role);
    end loop;
end
$$;
$text$),

(0, 'postrider.queue_migrations', true, -64, $text$without old releases$text$,
'61efb31d44b26f746488a4a68a5c2f47698d56a42793202867f7e68dfb5c4f1a2a2e15d474d37ad56da90d65061e8e8c',
'{}'::text[],
$text$update postrider.compatibility set oldest_migration = 59;
drop function if exists
    postrider.send_webhook(text, text, jsonb, interval, text),
    postrider.send_mail(text[], text, text, text, text, text, jsonb, text, jsonb, text, bytea, bytea, interval, text, text, interval, text);
do $$
declare
    unused regprocedure;
begin
    for unused in
        select p.oid from pg_catalog.pg_proc p
         where p.pronamespace = 'postrider'::regnamespace
           and p.proname in ('new_id_in_plpgsql', 'send_mail_with_17_arguments', 'send_webhook_with_5_arguments')
    loop
        begin
            execute pg_catalog.format('drop function %s', unused);
        exception when dependent_objects_still_exist or insufficient_privilege then
            null;
        end;
    end loop;
end
$$;
do $$
begin
    if pg_catalog.pg_get_functiondef(pg_catalog.to_regproc('postrider.lane_state')) like '%next_retry_at%' then
        create or replace function postrider.lane_state(lane postrider.delivery_lanes) returns text
            language sql stable parallel safe
        return case when lane.stands and lane.failures >= 32 then 'paused'
                    when lane.stands then 'stopped'
                    when lane.resumed_at > statement_timestamp() - interval '20 s' then 'starting'
                    else 'free' end;
    end if;
end
$$;
update postrider.deliveries set claimable = true, parked = false where status = 'pending' and parked and not claimable;
$text$),

(0, 'postrider.queue_migrations', true, -65, $text$unused columns and indexes$text$,
'f44f2746079a4d6a42ba5a896fe24a3cf1eca0b1274cdde35a99710cd35bacc18f346b9da5d4de8083c7958726fa6a1e',
'{postrider.delivery_lanes,postrider.delivery_releases_guards,postrider.deliveries_about_streams,postrider.deliveries_by_message_id,postrider.deliveries_by_recipient,postrider.deliveries_by_reference,postrider.deliveries_in_stream_order,postrider.deliveries_log,postrider.deliveries_pending_by_recipient,postrider.deliveries_pending_by_reference,postrider.deliveries_succeeded_by_owner}'::text[],
$text$alter table postrider.delivery_lanes drop column held, drop column next_retry_at, drop column dead_destination;
drop index postrider.delivery_releases_guards;
drop index if exists
    postrider.deliveries_about_streams,
    postrider.deliveries_by_message_id,
    postrider.deliveries_by_recipient,
    postrider.deliveries_by_reference,
    postrider.deliveries_in_stream_order,
    postrider.deliveries_log,
    postrider.deliveries_pending_by_recipient,
    postrider.deliveries_pending_by_reference,
    postrider.deliveries_succeeded_by_owner;
$text$),

(0, 'postrider.queue_migrations', true, -66, $text$ended access$text$,
'fd1357f0205058e7d430688d241de087c60e5e9411255d64de81821f73299a3a9b381b4123f8654709da6f46a6767ef2',
'{postrider.events}'::text[],
$text$create index events_of_ended_access on postrider.events ((payload ->> 'account_id')) where kind = 'access_ended';
$text$),

(0, 'postrider.queue_migrations', true, -67, $text$ages from due$text$,
'f67074fb6fa5748c86521c8513d4b1478e5bc4182b7a7bdec63718be4037e32d946c09aa4a3cb179124ddf380c2a7e19',
'{}'::text[],
$text$do $$
begin
    alter type postrider.new_delivery add attribute ages_from_due boolean;
exception when duplicate_column then
    null;
end
$$;
$text$),

(0, 'postrider.queue_migrations', true, -68, $text$without 0 11$text$,
'09459a6706c4a575820c0d9460975918bc62afcdfe46ebc1b384b5dc09c9473a1bd079b859d33512b2dd1bafcea49fa0',
'{}'::text[],
$text$update postrider.compatibility set oldest_migration = 67;
$text$),

(0, 'postrider.queue_migrations', true, -69, $text$one rule of erasure$text$,
'4c75c279a2c25f0352b68706a8e62447bfea05d96e37998a14a5135b6d43b5e77f124c94fc456b601b87f6f2195244cd',
'{postrider.deliveries,postrider.deliveries}'::text[],
$text$drop trigger deliveries_erase_sealed_body on postrider.deliveries;
create trigger deliveries_erase_sealed_body
    after update of status on postrider.deliveries
    for each row when (new.status <> 'pending'
                       and (new.channel = any ('{announcement,email}')
                            or (new.owner = 'provider' and new.payload ? 'postrider_simple'))
                       and (new.status = 'succeeded' or new.expires_at is not null)
                       and new.payload -> 'message' ?| '{body,clear,fields,mime,notice,sealed,subject}'::text[])
    execute function postrider.erase_sealed_body();
$text$),

(0, 'postrider.queue_migrations', true, -70, $text$holds of addresses$text$,
'11f047ee8fc162077aa4643a83edc23cbeed16a0a89eb666504389ee621b76361d14df084b59ac935a875fecad06d231',
'{postrider.delivery_holds}'::text[],
$text$alter table postrider.delivery_holds add column address text;
comment on column postrider.delivery_holds.address is 'Set if the hold also covers the mail of other owners to this address. The owner is derived from it. After an erasure, it is the word erased.';
$text$),

(0, 'postrider.queue_migrations', true, -71, $text$twins and former customers$text$,
'4d96355a803a8f60f1371842c60bbbea971312b8ffab47443f45ee913583daf2f3923c48c488852bb2402ab65c5485e9',
'{postrider.webhook_endpoints,postrider.webhook_endpoints}'::text[],
$text$alter table postrider.webhook_endpoints
    add column sorted_event_types text[],
    add column former_generations jsonb not null default '{}';
comment on column postrider.webhook_endpoints.sorted_event_types is
    'The event types, sorted and distinct, when the endpoint was last checked for twins. Null if it never was.';
comment on column postrider.webhook_endpoints.former_generations is
    'The last generation of each former customer. Its secret signs only the messages that were recorded for that customer.';
create unique index webhook_endpoints_without_twins on postrider.webhook_endpoints (
    owner, pg_catalog.hashtextextended(url, 0), pg_catalog.hash_array_extended(sorted_event_types, 0))
    where sorted_event_types @> event_types and sorted_event_types <@ event_types;
$text$),

(0, 'postrider.queue_migrations', true, -72, $text$copies$text$,
'75a1b891bd7114c6d6a604caab357f713ebddb8f0391d172cf6dfd6119916a11d17ec09e82bee79f69f895ba528cf0be',
'{postrider.replicas,postrider.channels,postrider.deliveries}'::text[],
$text$create table postrider.database_marks (
    id         uuid primary key default gen_random_uuid(),
    oids       bigint[] not null,
    server     bigint,
    written_by xid
);
comment on table postrider.database_marks is
    'One row, which says where senders have used this data. A dump that is loaded here adds a second one.';
comment on column postrider.database_marks.oids is 'The OIDs of the database and of its table of deliveries.';
comment on column postrider.database_marks.server is 'The system identifier of the server, if the sender may read it.';
comment on column postrider.database_marks.written_by is
    'The xmin of this row. A copy of the files keeps that. A dump and pg_repack do not.';
create table postrider.database_addresses (
    address text primary key,
    used_at timestamptz not null
);
comment on table postrider.database_addresses is
    'The addresses at which senders have used this database in the last week. A snapshot has another one.';
comment on column postrider.database_addresses.used_at is 'Renewed each hour, and when a replica shuts down.';
alter table postrider.replicas add column addresses text[];
comment on column postrider.replicas.addresses is
    'The addresses of the database in its URL. Null if its release does not report them.';
alter table postrider.channels add column old_mail_before timestamptz;
comment on column postrider.channels.old_mail_before is
    'While a restore is held: mail from another server or database came with the copy if it was recorded before this.';
alter table postrider.deliveries add column recorded_on bigint;
comment on column postrider.deliveries.recorded_on is 'For urgent mail, the value of this_database() at recording.';
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider.channels'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format('grant %s on postrider.database_marks, postrider.database_addresses to %s',
                                  held.privilege_type, held.role);
    end loop;
end
$$;
$text$),

(1, 'postrider.identity_migrations', true, 1, $text$reference domain$text$,
'5796cbcf235ba9594990953f850dfad4f72c58df25abf8cbf9eb7e83d09b8381b6ad8c3a2422d5d3ed27ab5ffa4c662d',
'{postrider_identity.accounts,postrider_identity.oidc_clients,postrider_identity.sessions,postrider_identity.sessions,postrider_identity.oidc_clients,postrider_identity.oidc_authorization_codes,postrider_identity.oidc_authorization_codes,postrider_identity.sessions}'::text[],
$text$do $$ begin if to_regnamespace('postrider_identity') is null then create schema postrider_identity; end if; end $$;
create table postrider_identity.accounts (
    id         uuid primary key,
    handle     text not null unique,
    state      text not null default 'active' check (state in ('active', 'disabled')),
    created_at timestamptz not null default statement_timestamp()
);
create table postrider_identity.sessions (
    id         uuid primary key,
    account_id uuid not null references postrider_identity.accounts on delete cascade,
    created_at timestamptz not null default statement_timestamp(),
    expires_at timestamptz not null default statement_timestamp() + interval '30 days',
    revoked_at timestamptz,
    revoked_by text check (revoked_by in ('sign_out', 'administrator', 'security', 'account_deleted'))
);
create index sessions_of_account on postrider_identity.sessions (account_id) where revoked_at is null;
create table postrider_identity.oidc_clients (
    id                                  text primary key,
    name                                text not null,
    backchannel_logout_uri              text check (backchannel_logout_uri like 'https://%'),
    backchannel_logout_session_required boolean not null default false,
    id_token_signed_response_alg        text not null default 'ES256'
                                        check (id_token_signed_response_alg in ('ES256', 'RS256', 'EdDSA')),
    created_at                          timestamptz not null default statement_timestamp()
);
create table postrider_identity.oidc_authorization_codes (
    code_digest bytea primary key,
    client_id   text not null references postrider_identity.oidc_clients on delete cascade,
    session_id  uuid not null references postrider_identity.sessions on delete cascade,
    issued_at   timestamptz not null default statement_timestamp(),
    redeemed_at timestamptz
);
create table postrider_identity.oidc_session_clients (
    session_id     uuid not null references postrider_identity.sessions on delete cascade,
    client_id      text not null references postrider_identity.oidc_clients on delete cascade,
    sub            text not null,
    sid            text not null,
    first_token_at timestamptz not null default statement_timestamp(),
    primary key (session_id, client_id)
);
comment on table postrider_identity.oidc_session_clients is
    'Clients that received tokens from a session, with the sub and sid that their ID tokens carry. Filled by a trigger, so that no release can redeem a code and forget it.';
create function postrider_identity.note_session_client() returns trigger language plpgsql as $$
declare
    session postrider_identity.sessions;
begin
    -- Locked, so that a revocation that is under way either sees this client or ends the session first.
    select s.* into session from postrider_identity.sessions s
     where s.id = new.session_id and s.revoked_at is null
       for share;
    if not found then
        raise exception 'session % has ended: its codes are no longer redeemed', new.session_id
            using errcode = 'restrict_violation';
    end if;
    insert into postrider_identity.oidc_session_clients (session_id, client_id, sub, sid)
    values (session.id, new.client_id, session.account_id::text, session.id::text)
        on conflict (session_id, client_id) do nothing;
    return null;
end
$$;
create trigger note_session_client_on_redeem
    after update of redeemed_at on postrider_identity.oidc_authorization_codes
    for each row when (old.redeemed_at is null and new.redeemed_at is not null)
    execute function postrider_identity.note_session_client();
create trigger note_session_client_on_insert
    after insert on postrider_identity.oidc_authorization_codes
    for each row when (new.redeemed_at is not null)
    execute function postrider_identity.note_session_client();
create function postrider_identity.refuse_unrevoked_end() returns trigger language plpgsql as $$
begin
    raise exception 'session % is neither revoked nor expired: end it with revoke_sessions, which tells its clients', old.id
        using errcode = 'restrict_violation';
end
$$;
create trigger sessions_end_by_revocation
    before delete on postrider_identity.sessions
    for each row when (old.revoked_at is null and old.expires_at > statement_timestamp())
    execute function postrider_identity.refuse_unrevoked_end();
$text$),

(1, 'postrider.identity_migrations', true, 2, $text$mail$text$,
'00e9fb7e9c768aacbe8a1c8eb0ef43901492585c11936cf2a68643e65833b137d29b8f083e5388848100082352758944',
'{postrider_identity.accounts,postrider_identity.accounts,postrider_identity.accounts,postrider_identity.sessions,postrider_identity.oidc_authorization_codes,postrider_identity.accounts,postrider_identity.email_addresses,postrider_identity.accounts,postrider_identity.email_addresses,postrider_identity.announcements,postrider_identity.accounts,postrider_identity.announcements,postrider_identity.notifications,postrider_identity.email_addresses,postrider_identity.accounts}'::text[],
$text$alter table postrider_identity.accounts drop constraint accounts_state_check;
alter table postrider_identity.accounts
    add constraint accounts_state_check check (state in ('active', 'disabled', 'closed')) not valid;
alter table postrider_identity.accounts validate constraint accounts_state_check;
comment on column postrider_identity.accounts.state is
    'Disabled by an administrator, closed by its owner; both keep what they have until the account is purged.';
create index accounts_active on postrider_identity.accounts (id) where state = 'active';
create index sessions_by_account on postrider_identity.sessions (account_id);
create index oidc_authorization_codes_by_session on postrider_identity.oidc_authorization_codes (session_id);
create function postrider_identity.uuid_v7() returns uuid language sql volatile as $$
    select encode(
        set_bit(set_bit(
            overlay(uuid_send(gen_random_uuid())
                    placing substring(int8send(floor(extract(epoch from clock_timestamp()) * 1000)::bigint) from 3)
                    from 1 for 6),
            52, 1), 53, 1),
        'hex')::uuid
$$;
create table postrider_identity.email_addresses (
    id                  uuid primary key,
    account_id          uuid not null references postrider_identity.accounts on delete cascade,
    address             text not null check (address like '%_@_%'),
    is_primary          boolean not null default false,
    verified_at         timestamptz,
    removed_at          timestamptz,
    replaced_by         uuid references postrider_identity.email_addresses on delete set null,
    verification_digest bytea check (octet_length(verification_digest) = 32),
    created_at          timestamptz not null default statement_timestamp(),

    constraint email_addresses_primary_are_verified check (not is_primary or (verified_at is not null and removed_at is null)),
    constraint email_addresses_replaced_are_removed check (replaced_by is null or removed_at is not null)
);
comment on table postrider_identity.email_addresses is
    'The addresses of accounts, those removed too: what was sent to them says so by their id.';
comment on column postrider_identity.email_addresses.verification_digest is
    'SHA-256 of the token of the last verification link; the token itself is stored nowhere.';
create unique index email_addresses_one_primary on postrider_identity.email_addresses (account_id) where is_primary;
create unique index email_addresses_one_owner on postrider_identity.email_addresses (lower(address))
    where verified_at is not null and removed_at is null;
create unique index email_addresses_once on postrider_identity.email_addresses (account_id, lower(address))
    where removed_at is null;
create unique index email_addresses_by_digest on postrider_identity.email_addresses (verification_digest);
create index email_addresses_of_account on postrider_identity.email_addresses (account_id);
create index email_addresses_by_replacement on postrider_identity.email_addresses (replaced_by) where replaced_by is not null;
create table postrider_identity.recoveries (
    id           uuid primary key,
    account_id   uuid not null references postrider_identity.accounts on delete cascade,
    address_id   uuid not null references postrider_identity.email_addresses on delete cascade,
    token_digest bytea not null unique check (octet_length(token_digest) = 32),
    created_at   timestamptz not null default statement_timestamp(),
    expires_at   timestamptz not null default statement_timestamp() + interval '1 hour',
    used_at      timestamptz,
    cancelled_at timestamptz,
    undo_until   timestamptz,

    constraint recoveries_end_once check (used_at is null or cancelled_at is null),
    constraint recoveries_used_are_undone check (undo_until is null or used_at is not null)
);
comment on table postrider_identity.recoveries is
    'Ways back into an account, each by a link to the address that was its primary one when it was requested, and good while it is.';
comment on column postrider_identity.recoveries.token_digest is
    'SHA-256 of the token of its link; the token itself is stored nowhere.';
comment on column postrider_identity.recoveries.undo_until is
    'Until then a passkey of the account undoes it; null: nothing does.';
create index recoveries_of_account on postrider_identity.recoveries (account_id);
create index recoveries_of_address on postrider_identity.recoveries (address_id);
create table postrider_identity.announcements (
    id         uuid primary key,
    subject    text not null check (subject <> ''),
    text       text not null check (text <> ''),
    essential  boolean not null default false,
    created_by text not null,
    created_at timestamptz not null default statement_timestamp(),
    sent_at    timestamptz
);
comment on table postrider_identity.announcements is
    'Administrators'' announcements. What was sent never changes: senders read it when they send.';
create function postrider_identity.refuse_change_of_sent() returns trigger language plpgsql as $$
begin
    raise exception 'announcement % is sent: what it says never changes', old.id using errcode = 'restrict_violation';
end
$$;
create trigger sent_announcements_never_change
    before update on postrider_identity.announcements
    for each row when (
        old.sent_at is not null
        and (new.id, new.subject, new.text, new.essential, new.sent_at)
            is distinct from (old.id, old.subject, old.text, old.essential, old.sent_at)
    )
    execute function postrider_identity.refuse_change_of_sent();
create table postrider_identity.notifications (
    id              uuid primary key,
    account_id      uuid not null references postrider_identity.accounts on delete cascade,
    kind            text not null check (kind ~ '^[a-z][a-z_]*$'),
    facts           jsonb not null default '{}',
    announcement_id uuid references postrider_identity.announcements,
    created_at      timestamptz not null default statement_timestamp(),
    read_at         timestamptz,

    constraint notifications_of_announcements check ((kind = 'announcement') = (announcement_id is not null))
);
comment on table postrider_identity.notifications is
    'The inboxes. An announcement''s text stays in its own table; being in the inbox is what makes a recipient.';
create index notifications_of_account on postrider_identity.notifications (account_id, id);
create unique index notifications_of_announcement on postrider_identity.notifications (announcement_id, account_id)
    where announcement_id is not null;
create table postrider_identity.notification_addressees (
    notification_id uuid not null references postrider_identity.notifications on delete cascade,
    address_id      uuid not null references postrider_identity.email_addresses on delete cascade,
    primary key (notification_id, address_id)
);
comment on table postrider_identity.notification_addressees is
    'The addresses that a notification is mailed to, each once, as they were when it was written. None: no e-mail.';
create index notification_addressees_of_address on postrider_identity.notification_addressees (address_id);
create table postrider_identity.email_preferences (
    account_id    uuid primary key references postrider_identity.accounts on delete cascade,
    announcements boolean not null default true,
    changed_at    timestamptz not null default statement_timestamp()
);
comment on table postrider_identity.email_preferences is
    'What an account wants by e-mail, where it ever said so; no row: everything.';
$text$),

(1, 'postrider.identity_migrations', true, 3, $text$announcements of accounts$text$,
'ca3f1fa866c5152d53e3b9c712a6d044ff38dea819afe24f9bc7459a242735b823db39405f10e2b9de36ad0c363c3b82',
'{postrider.deliveries}'::text[],
$text$create index deliveries_of_announcements on postrider.deliveries (owner)
    where channel = 'announcement' and ordering_key is null;
$text$),

(1, 'postrider.identity_migrations', true, 4, $text$event streams$text$,
'e5ad2ba9adf96104917cc6e2fbb8e6c52733d9af8e80b1e739f3f9b9a3e5493ca2b089dddb1e995d4657740ee0bef8d1',
'{postrider.deliveries,postrider.deliveries}'::text[],
$text$create table postrider_identity.event_streams (
    id             uuid primary key,
    receiver       text not null check (receiver <> ''),
    audience       text not null check (audience <> ''),
    method         text not null check (method in ('push', 'poll')),
    endpoint       text check (endpoint like 'https://%'),
    secret         text check (secret ~ '^[a-z]{1,20}:[A-Za-z0-9_-][A-Za-z0-9_.-]{0,99}$'),
    events         text[] not null,
    subject_format text not null default 'complex' check (subject_format in ('complex', 'iss_sub', 'email')),
    algorithm      text not null default 'RS256' check (algorithm in ('ES256', 'RS256', 'EdDSA')),
    status         text not null default 'enabled' check (status in ('enabled', 'paused', 'disabled')),
    status_reason  text,
    status_since   timestamptz not null default statement_timestamp(),
    created_at     timestamptz not null default statement_timestamp(),

    constraint event_streams_are_pushed_somewhere check ((method = 'push') = (endpoint is not null)),
    constraint event_streams_are_fetched_by_who_may check (method = 'push' or secret is not null)
);
comment on column postrider_identity.event_streams.secret is
    'Names the value of the Authorization header, as file:NAME or env:NAME. The value itself is stored nowhere.';
create index deliveries_to_fetch on postrider.deliveries (owner, id)
    where channel = 'ssf_poll' and status = 'pending';
create index deliveries_to_fetch_of_streams on postrider.deliveries (owner, id)
    where channel = 'ssf_poll' and status = 'pending' and (subject = owner) is true;
$text$),

(1, 'postrider.identity_migrations', true, 5, $text$provisioning$text$,
'88418fa168f4e8a568b9745cb016e4ea0ac13223132d07c9200b3aab9c080356a1119126245ac88d3bd9062568815be7',
'{postrider_identity.groups,postrider_identity.accounts,postrider_identity.scim_destinations,postrider.deliveries}'::text[],
$text$create table postrider_identity.groups (
    id         uuid primary key,
    name       text not null unique check (name <> ''),
    created_at timestamptz not null default statement_timestamp()
);
create table postrider_identity.group_members (
    group_id   uuid not null references postrider_identity.groups on delete cascade,
    account_id uuid not null references postrider_identity.accounts on delete cascade,
    primary key (group_id, account_id)
);
create index group_members_by_account on postrider_identity.group_members (account_id);
create table postrider_identity.scim_destinations (
    id         uuid primary key,
    name       text not null unique check (name <> ''),
    base_url   text not null check (base_url like 'https://%'),
    secret     text not null check (secret ~ '^[a-z]{1,20}:[A-Za-z0-9_-][A-Za-z0-9_.-]{0,99}$'),
    status     text not null default 'enabled' check (status in ('enabled', 'paused')),
    patches    boolean,
    created_at timestamptz not null default statement_timestamp()
);
comment on column postrider_identity.scim_destinations.secret is
    'Names the value of the Authorization header, as file:NAME or env:NAME. The value itself is stored nowhere.';
comment on column postrider_identity.scim_destinations.patches is
    'Whether it takes PATCH, as its ServiceProviderConfig says; null: not asked yet.';
create table postrider_identity.scim_links (
    destination_id uuid not null references postrider_identity.scim_destinations on delete cascade,
    subject        uuid not null,
    kind           text not null check (kind in ('user', 'group')),
    remote_id      text not null check (remote_id <> ''),
    etag           text,
    content        jsonb not null,
    members        text[] not null default '{}',
    primary key (destination_id, subject)
);
comment on table postrider_identity.scim_links is
    'What a destination has of accounts and groups. A row stays when its account goes: it is what the deletion there needs.';
comment on column postrider_identity.scim_links.content is
    'A digest of each attribute as it was last sent.';
comment on column postrider_identity.scim_links.members is
    'The remote ids of those whom a group has there.';
create index scim_links_by_remote_id on postrider_identity.scim_links (destination_id, remote_id);
create index deliveries_of_scim on postrider.deliveries (owner, subject, ordinal)
    where channel = 'scim' and status = 'pending';
$text$),

(1, 'postrider.identity_migrations', true, 6, $text$logout options$text$,
'3443e572aff4bc470ec4f8ff7e15858ed2c6f3bda354125c094c37cb1923a8fe512cf076b8649848b9691ce096434f72',
'{postrider_identity.oidc_clients}'::text[],
$text$alter table postrider_identity.oidc_clients
    add column logout_jti_per_attempt boolean not null default false,
    add column logout_omit_typ        boolean not null default false,
    add column logout_retry_400       boolean not null default false;
comment on column postrider_identity.oidc_clients.logout_jti_per_attempt is
    'Each attempt to deliver a logout token has a jti of its own.';
comment on column postrider_identity.oidc_clients.logout_omit_typ is
    'The header of logout tokens has no typ.';
comment on column postrider_identity.oidc_clients.logout_retry_400 is
    'A logout token that is refused with 400 is sent again.';
$text$),

(1, 'postrider.identity_migrations', true, 7, $text$scim subjects$text$,
'd049e28b9d9392b014a28f720f97a3f66a4fe2c16d348663e74af7475b5ea005eb01c26d1e784518322ba53549f04d47',
'{postrider_identity.scim_links,postrider_identity.scim_links,postrider.deliveries}'::text[],
$text$alter table postrider_identity.scim_links add column missing uuid[] not null default '{}';
comment on column postrider_identity.scim_links.missing is
    'The accounts of a group that the destination did not have when the group was last sent.';
create index scim_links_with_missing_members on postrider_identity.scim_links (destination_id) where missing <> '{}';
create function postrider_identity.order_by_scim_subject() returns trigger language plpgsql as $$
declare
    own_key text := new.owner || '/' || new.subject;
    own record;
begin
    -- The transaction has locked the destination's key, so no other can add to it meanwhile.
    if exists (select from postrider.deliveries d
                where d.channel = 'scim' and d.status = 'pending' and d.owner = new.owner and d.subject = new.subject
                  and d.ordering_key = new.owner)
       or exists (select from postrider.deliveries d
                   where d.channel = 'scim' and d.status = 'failed' and d.status <> 'succeeded' and d.owner = new.owner
                     and d.ordering_key = new.owner and d.subject = new.subject)
    then
        return new;
    end if;
    insert into postrider.delivery_orderings as o (channel, ordering_key, last_ordinal, unfinished)
    values (new.channel, own_key, 1, 1)
        on conflict (channel, ordering_key) do update
       set last_ordinal = o.last_ordinal + 1, unfinished = o.unfinished + 1
 returning o.last_ordinal, o.unfinished, o.held_until into own;
    update postrider.delivery_orderings o
       set unfinished = o.unfinished - 1
     where o.channel = new.channel and o.ordering_key = new.owner;
    new.ordering_key := own_key;
    new.ordinal := own.last_ordinal;
    new.claimable := own.unfinished = 1;
    new.due_at := greatest(new.due_at, own.held_until);
    new.ready_at := greatest(new.ready_at, own.held_until);
    return new;
end
$$;
create trigger order_by_scim_subject
    before insert on postrider.deliveries
    for each row when (new.channel = 'scim' and new.ordering_key = new.owner and new.subject is not null)
    execute function postrider_identity.order_by_scim_subject();
$text$),

(1, 'postrider.identity_migrations', true, 8, $text$subject claim$text$,
'afb92165388aab7ea9ef874c388925852e7f846df2736af83a66114ef1a519262257c34899db50c060475c4acb03e84e',
'{postrider_identity.event_streams}'::text[],
$text$alter table postrider_identity.event_streams
    add column subject_claim text not null default 'sub_id'
        check (subject_claim in ('sub_id', 'subject', 'both', 'subject_user'));
comment on column postrider_identity.event_streams.subject_claim is
    'sub_id of the token, subject of the event, both, or the member user of subject, as Okta expects it.';
$text$),

(1, 'postrider.identity_migrations', true, 9, $text$scim method$text$,
'029e2e2fce61193c99e885fc499ddb3ca52fce4ec2367292d5b9b639fe845ce69c0466aa1e5f4cdb645054e95afde20d',
'{postrider_identity.scim_destinations}'::text[],
$text$alter table postrider_identity.scim_destinations
    add column method text check (method in ('patch', 'put'));
comment on column postrider_identity.scim_destinations.method is
    'Set by an operator; null: as the column patches says.';
$text$),

(1, 'postrider.identity_migrations', true, 10, $text$messages from sql$text$,
'f4dd967a36f76c7dcab6dd5652f7acc22f07b5db34fb40744be84d87725d9bd365f280c4fc855e77c141ad46330e0d14',
'{}'::text[],
$text$create function postrider.log_out(
    subject     text,
    session     text default null,
    client      text default null,
    traceparent text default null
) returns bigint
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_column
declare
    told     record;
    recorded bigint := 0;
begin
    if coalesce(log_out.subject, log_out.session) is null then
        raise exception 'postrider: log_out needs a subject, a session or both'
            using errcode = 'null_value_not_allowed',
                  hint = 'They are the sub and the sid of the ID tokens that your service issued.';
    end if;
    for told in
        select c.id, c.backchannel_logout_uri as uri,
               jsonb_strip_nulls(jsonb_build_object(
                   'client_id', c.id, 'sub', log_out.subject, 'sid', log_out.session,
                   'algorithm', c.id_token_signed_response_alg,
                   'options', nullif(jsonb_strip_nulls(jsonb_build_object(
                       'jti_per_attempt', nullif(c.logout_jti_per_attempt, false),
                       'omit_typ', nullif(c.logout_omit_typ, false),
                       'retry_400', nullif(c.logout_retry_400, false))), '{}'))) as payload
          from postrider_identity.oidc_clients c
         where c.backchannel_logout_uri is not null and c.id = coalesce(log_out.client, c.id)
         order by c.id
    loop
        perform postrider.enqueue('backchannel_logout', told.id, told.uri, told.payload,
                                  subject => coalesce(log_out.subject, log_out.session), traceparent => log_out.traceparent);
        recorded := recorded + 1;
    end loop;
    if recorded = 0 and log_out.client is not null then
        raise exception 'postrider: there is no client % with a logout URI', log_out.client
            using errcode = 'invalid_parameter_value', hint = 'See `postrider clients list`.';
    end if;
    return recorded;
end
$$;
comment on function postrider.log_out is
    'Tells all registered clients, or one, that a subject or one of its sessions has ended. Returns how many are told.';
create function postrider.send_email(
    address     text,
    template    text,
    fields      jsonb,
    account     text default null,
    delay       interval default interval '0',
    traceparent text default null
) returns uuid
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_column
declare
    required text[] := case send_email.template
        when 'account_secured' then '{handle,page,done}'
        when 'account_recovered' then '{handle,page}'
        when 'address_added' then '{handle,page}'
        when 'address_removed' then '{handle,page}'
        when 'address_replaced' then '{handle,page}'
        when 'passkey_added' then '{handle,page,passkey}'
        when 'passkey_removed' then '{handle,page,passkey}'
        when 'new_sign_in' then '{handle,page,device}'
        when 'alert' then '{handle,page,title,text}'
    end;
    notice   jsonb := jsonb_strip_nulls(send_email.fields);
    wrong    text;
    owner    uuid;
begin
    if required is null then
        raise exception 'postrider: there is no template % for send_email', coalesce(send_email.template, 'null')
            using errcode = 'invalid_parameter_value',
                  hint = 'There are account_secured, account_recovered, address_added, address_removed, address_replaced, '
                         'passkey_added, passkey_removed, new_sign_in and alert.';
    end if;
    if coalesce(send_email.address, '') !~ '^[^[:cntrl:]]+@[^[:cntrl:][:space:]@]+$' or length(send_email.address) > 320 then
        raise exception 'postrider: the recipient is not an e-mail address' using errcode = 'invalid_parameter_value';
    end if;
    if jsonb_typeof(notice) is distinct from 'object' then
        raise exception 'postrider: the fields of a template are a JSON object' using errcode = 'invalid_parameter_value';
    end if;
    -- An invalid time is PostgreSQL's own error, which quotes it.
    notice := notice || jsonb_build_object('at', coalesce((notice ->> 'at')::timestamptz, statement_timestamp()));
    select f.name into wrong
      from (select unnest(required || '{undo,alerts}'::text[]) as name) f
     where case f.name
               when 'done' then jsonb_typeof(notice -> f.name) is distinct from 'array'
                   or not notice -> f.name <@ '["sessions_ended", "recoveries_cancelled", "passkeys_removed", "addresses_removed"]'
               when 'page' then coalesce(notice ->> f.name, '') !~ '^https?://[^[:space:]<>"]+$'
               when 'undo' then notice ->> f.name !~ '^https?://[^[:space:]<>"]+$'
               when 'alerts' then notice ->> f.name !~ '^https?://[^[:space:]<>"]+$'
               else jsonb_typeof(notice -> f.name) is distinct from 'string'
           end
     limit 1;
    if wrong is not null then
        raise exception 'postrider: the template % needs another value for the field %', send_email.template, wrong
            using errcode = 'invalid_parameter_value',
                  detail = format('It needs %s.', array_to_string(required, ', ')),
                  hint = case when wrong = 'done' then 'done is a list of sessions_ended, recoveries_cancelled, passkeys_removed and addresses_removed.'
                              when wrong in ('page', 'undo', 'alerts') then 'It is an https URL.'
                              else 'It is a text.' end;
    end if;
    -- The channel names accounts by UUID. Other names get one that is always the same.
    owner := case when send_email.account ~* '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then send_email.account
                  else md5('postrider account ' || coalesce(send_email.account, lower(send_email.address))) end::uuid;
    return postrider.enqueue(
        'email', owner::text, format('account %s', owner),
        jsonb_build_object('account', owner, 'message', jsonb_build_object(
            'kind', 'notification', 'notification', postrider.new_id(), 'address', send_email.address,
            'notice', notice || jsonb_build_object('content', send_email.template))),
        subject => coalesce(send_email.account, owner::text), delay => send_email.delay, traceparent => send_email.traceparent);
end
$$;
comment on function postrider.send_email is
    'Sends a notice from one of Postrider''s templates. Returns the id of the delivery.';
create function postrider.tell_streams(
    event       text,
    subject     text,
    details     jsonb default '{}',
    session     text default null,
    email       text default null,
    traceparent text default null
) returns bigint
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_column
declare
    required text[] := case when tell_streams.event = 'credential-change' then '{credential,change}' else '{}' end;
    optional text[] := case tell_streams.event
        when 'session-revoked' then '{by,reason}'
        when 'credential-change' then '{by,reason}'
        when 'account-disabled' then '{reason}'
        when 'account-enabled' then '{}'
        when 'account-purged' then '{}'
        when 'account-credential-change-required' then '{}'
        when 'recovery-activated' then '{}'
        when 'recovery-information-changed' then '{}'
    end;
    -- Details that have a fixed list of values.
    words    jsonb := '{
        "by": ["admin", "user", "policy", "system"],
        "change": ["create", "revoke", "update", "delete"],
        "credential": ["password", "pin", "x509", "fido2-platform", "fido2-roaming", "fido-u2f", "verifiable-credential",
                       "phone-voice", "phone-sms", "app"]
    }';
    wrong    text;
    said     jsonb;
    event_id uuid := postrider.new_id();
    told     record;
    recorded bigint := 0;
begin
    if optional is null then
        raise exception 'postrider: there is no event % for streams', coalesce(tell_streams.event, 'null')
            using errcode = 'invalid_parameter_value',
                  hint = 'There are session-revoked, credential-change, account-disabled, account-enabled, account-purged, '
                         'account-credential-change-required, recovery-activated and recovery-information-changed.';
    end if;
    if coalesce(tell_streams.subject, '') = '' or jsonb_typeof(tell_streams.details) is distinct from 'object' then
        raise exception 'postrider: tell_streams needs a subject, and an object of details'
            using errcode = 'invalid_parameter_value', hint = 'The subject is the sub of the ID tokens that your service issued.';
    end if;
    if tell_streams.event = 'account-disabled' then
        words := words || '{"reason": ["hijacking", "bulk-account"]}';
    end if;
    select d.name into wrong
      from (select unnest(required) as name union select jsonb_object_keys(tell_streams.details)) d
     where d.name <> all (required || optional) or jsonb_typeof(tell_streams.details -> d.name) is distinct from 'string'
        or not coalesce(words -> d.name @> (tell_streams.details -> d.name), true)
     limit 1;
    if wrong is not null then
        raise exception 'postrider: the event % needs another value for the detail %, or does not have it', tell_streams.event, wrong
            using errcode = 'invalid_parameter_value',
                  detail = format('Its details are %s.', coalesce(nullif(array_to_string(required || optional, ', '), ''), 'none')),
                  hint = case when words ? wrong then format('%s is one of %s.', wrong, words -> wrong) end;
    end if;
    -- Those with details are objects, the others words.
    said := case
        when tell_streams.event = 'account-disabled' then jsonb_build_object('account_disabled', tell_streams.details)
        when tell_streams.event in ('session-revoked', 'credential-change') then
            jsonb_build_object(replace(tell_streams.event, '-', '_'), jsonb_build_object(
                'by', 'system', 'reason', case tell_streams.event when 'session-revoked' then 'the session was ended'
                                                                  else 'a credential of the account was changed' end)
                || tell_streams.details)
        else to_jsonb(tell_streams.event) end;
    for told in
        select s.id::text as id, s.method, coalesce(s.endpoint, 'urn:ietf:rfc:8936') as destination,
               jsonb_strip_nulls(jsonb_build_object(
                   'audience', s.audience, 'issued_at', floor(extract(epoch from statement_timestamp()))::bigint,
                   'transaction', event_id, 'event', said, 'algorithm', s.algorithm,
                   'subject_claim', nullif(s.subject_claim, 'sub_id'),
                   'subject', case
                       when s.subject_format = 'email' and tell_streams.email is not null
                           then jsonb_build_object('user', jsonb_build_object('email', tell_streams.email))
                       when s.subject_format = 'complex' and tell_streams.session is not null
                           then jsonb_build_object('session', jsonb_build_object(
                               'user', jsonb_build_object('iss_sub', tell_streams.subject), 'session', tell_streams.session))
                       else jsonb_build_object('user', jsonb_build_object('iss_sub', tell_streams.subject)) end)) as payload
          from postrider_identity.event_streams s
         where s.status <> 'disabled' and tell_streams.event = any (s.events)
         order by s.id
    loop
        -- Events about one subject are pushed in order. Those that the receiver fetches wait until it does.
        perform postrider.enqueue(
            case told.method when 'push' then 'ssf_push' else 'ssf_poll' end, told.id, told.destination, told.payload,
            subject => tell_streams.subject,
            ordering_key => case told.method when 'push' then told.id || '/' || tell_streams.subject end,
            delay => case told.method when 'push' then interval '0' else interval '10 years' end,
            traceparent => tell_streams.traceparent);
        recorded := recorded + 1;
    end loop;
    return recorded;
end
$$;
comment on function postrider.tell_streams is
    'Tells the receivers of security events that asked for this event about a subject. Returns how many streams there are.';
revoke execute on function postrider.log_out, postrider.send_email, postrider.tell_streams from public;
do $$
declare
    held record;
begin
    for held in
        select case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_proc p, pg_catalog.aclexplode(p.proacl) a
         where p.oid = 'postrider.enqueue'::pg_catalog.regproc and a.grantee <> p.proowner and a.privilege_type = 'EXECUTE'
    loop
        execute pg_catalog.format(
            'grant execute on function postrider.log_out, postrider.send_email, postrider.tell_streams to %s', held.role);
    end loop;
end
$$;
$text$),

(1, 'postrider.identity_migrations', true, 11, $text$accounts of hosts$text$,
'0bf6e3cf21e639eea3316cea19356f8e811febf9a1f57d5ac5611fbef6e8bd0c56521d1928c12ad6dcb0d7222a761438',
'{postrider_identity.accounts,postrider_identity.groups}'::text[],
$text$alter table postrider_identity.accounts
    add column external_id text,
    add column given_name  text,
    add column family_name text,
    add column language    text;
comment on column postrider_identity.accounts.external_id is
    'The host''s own id, from which postrider.account_id derives the UUID. Null for an account of the reference domain.';
comment on column postrider_identity.accounts.language is 'A language tag such as de-CH (RFC 5646).';
alter table postrider_identity.groups add column external_id text;
comment on column postrider_identity.groups.external_id is
    'The host''s own id, from which postrider.group_id derives the UUID. Null for a group of the reference domain.';
$text$),

(1, 'postrider.identity_migrations', true, 12, $text$managed streams$text$,
'411fbcaed22b528b06287668fda842b71768d2f36668f91bef2c39184a8ebbc1f18eb4d722d4115a9562c13b57725e01',
'{postrider_identity.event_streams,postrider_identity.event_streams,postrider_identity.oidc_clients,postrider_identity.scim_destinations}'::text[],
$text$alter table postrider_identity.event_streams
    add column client_id text check (client_id <> ''),
    add column description text,
    add column events_requested text[],
    add column sealed_authorization bytea,
    add column status_chosen_at timestamptz,
    add column verified_at timestamptz,
    drop constraint event_streams_endpoint_check,
    add constraint event_streams_endpoint_check
        check (endpoint like 'https://%' or endpoint ~ '^http://(([a-z0-9_-]+[.])*localhost|127([.][0-9]+){3}|\[::1\])(:[0-9]+)?/');
comment on column postrider_identity.event_streams.client_id is
    'The OAuth client that created the stream and manages it. Null if an operator added it.';
comment on column postrider_identity.event_streams.description is 'The receiver''s own words for the stream.';
comment on column postrider_identity.event_streams.events_requested is 'The URIs that the receiver asked for, also unknown ones.';
comment on column postrider_identity.event_streams.sealed_authorization is
    'The receiver''s Authorization header, sealed for this stream and endpoint under a key that is not in the database.';
comment on column postrider_identity.event_streams.status_chosen_at is
    'Equals status_since if the receiver chose the status. It cannot undo an operator''s choice.';
comment on column postrider_identity.event_streams.verified_at is 'When the receiver last asked for a verification event.';
create index event_streams_by_client on postrider_identity.event_streams (client_id, id) where client_id is not null;
alter table postrider_identity.oidc_clients
    drop constraint oidc_clients_backchannel_logout_uri_check,
    add constraint oidc_clients_backchannel_logout_uri_check
        check (backchannel_logout_uri like 'https://%'
               or backchannel_logout_uri ~ '^http://(([a-z0-9_-]+[.])*localhost|127([.][0-9]+){3}|\[::1\])(:[0-9]+)?/');
alter table postrider_identity.scim_destinations
    drop constraint scim_destinations_base_url_check,
    add constraint scim_destinations_base_url_check
        check (base_url like 'https://%' or base_url ~ '^http://(([a-z0-9_-]+[.])*localhost|127([.][0-9]+){3}|\[::1\])(:[0-9]+)?/');
$text$),

(1, 'postrider.identity_migrations', true, 13, $text$without first replicas$text$,
'0979c7fa488f0053258fc22e1b15fa2efe98f1f556fad5aa4d80b30fe31e5c49632ea20c6a3657df413fdeddee9b60c8',
'{postrider.deliveries}'::text[],
$text$drop trigger order_by_scim_subject on postrider.deliveries;
drop function postrider_identity.order_by_scim_subject;
$text$),

(1, 'postrider.identity_migrations', true, 14, $text$paused destinations$text$,
'0d06e20d02abe29f089e9022ccb25ffeb3265372b0a738cdbd4421f69c8f2c64e7a6d78487da6804f57c0f4fe4f5e5c4',
'{}'::text[],
$text$with paused as (update postrider_identity.scim_destinations set status = 'enabled' where status = 'paused' returning id)
insert into postrider.delivery_holds (channel, owner, kind, held_by)
select 'scim', paused.id::text, 'operator', 'an operator' from paused
    on conflict (channel, owner) do update set kind = excluded.kind, held_by = excluded.held_by, is_soft = false, is_probed = false;
$text$),

(1, 'postrider.identity_migrations', true, 15, $text$search$text$,
'8ccd2cb2dbee44d828606813dfba3c103e5ad0006ad5caf1484cbab1297f5c4cec772eb7fc26dff97f099fadb50d87d2',
'{postrider_identity.accounts,postrider_identity.email_addresses}'::text[],
$text$create index accounts_by_lower_handle on postrider_identity.accounts (lower(handle));
create index email_addresses_without_owner on postrider_identity.email_addresses (lower(address))
    where verified_at is null or removed_at is not null;
$text$),

(1, 'postrider.identity_migrations', true, 16, $text$wanted addresses$text$,
'c1b8a8fc0f69f9133677e05ad6e7d092edae347ffd1ce4b913c846a80c920eddd6312f07bd5c35a6eed52b88303830e8',
'{postrider_identity.accounts,postrider_identity.accounts}'::text[],
$text$alter table postrider_identity.accounts add column wanted_address text;
comment on column postrider_identity.accounts.wanted_address is
    'The address from the last put_account, while another account has it.';
create index accounts_by_wanted_address on postrider_identity.accounts (lower(wanted_address)) where wanted_address is not null;
$text$),

(1, 'postrider.identity_migrations', true, -17, $text$former urls$text$,
'f552d683e4f16d81561eded1148b32a92bec3750360155cc97baabd1aa88fa4ad4519913ca0a0233ad9b609e3903e4d6',
'{postrider_identity.oidc_clients,postrider_identity.oidc_clients,postrider_identity.event_streams,postrider_identity.event_streams}'::text[],
$text$alter table postrider_identity.oidc_clients
    add column former_urls       bytea[],
    add column former_urls_since timestamptz not null default pg_catalog.now();
comment on column postrider_identity.oidc_clients.former_urls is
    'The SHA-256 of its earlier URLs. Only a delivery with one of them follows to the current URL.';
comment on column postrider_identity.oidc_clients.former_urls_since is 'URLs that it gave up before this time are unknown.';
create trigger oidc_clients_note_former_url
    before update of backchannel_logout_uri on postrider_identity.oidc_clients
    for each row when (old.backchannel_logout_uri <> coalesce(new.backchannel_logout_uri, ''))
    execute function postrider.note_former_url('backchannel_logout_uri');
alter table postrider_identity.event_streams
    add column former_urls       bytea[],
    add column former_urls_since timestamptz not null default pg_catalog.now();
comment on column postrider_identity.event_streams.former_urls is
    'The SHA-256 of its earlier URLs. Only a delivery with one of them follows to the current URL.';
comment on column postrider_identity.event_streams.former_urls_since is 'URLs that it gave up before this time are unknown.';
create trigger event_streams_note_former_url
    before update of endpoint on postrider_identity.event_streams
    for each row when (old.endpoint <> coalesce(new.endpoint, ''))
    execute function postrider.note_former_url('endpoint');
$text$),

(1, 'postrider.identity_migrations', true, -18, $text$scim doubts$text$,
'9101a6152f89b3b5326c4209edb66617aea882af1926e572bad0a8f6b1854553e46fdb0a89b3adbe5407293c2eeccc2d',
'{postrider_identity.scim_links,postrider_identity.scim_links}'::text[],
$text$alter table postrider_identity.scim_links
    add column doubted_attributes text[] not null default '{}',
    add column doubted_members    text[] not null default '{}',
    add column unread_members     jsonb;
comment on column postrider_identity.scim_links.doubted_attributes is
    'Attributes to send again; * for all, and members to read these anew. Anyone appends, and only an attempt removes.';
comment on column postrider_identity.scim_links.doubted_members is
    'The remote ids of users who may or may not be in the group there. Anyone appends, and only an attempt removes.';
comment on column postrider_identity.scim_links.unread_members is
    'How far the members of the group have been read from the destination; null if there is nothing left to read.';
create index scim_links_of_groups on postrider_identity.scim_links (destination_id) where kind = 'group';
$text$),

(1, 'postrider.identity_migrations', true, -19, $text$scim revocations$text$,
'd3e2bcd1e7f5b43b14160be645c6cf20e693bfbcffe1837a71f962b8f7fd662dd8339bb51bdfc5a0308e1c4b0e62d5dc',
'{postrider_identity.scim_links}'::text[],
$text$alter table postrider_identity.scim_links
    add column keeps_access text[] not null default '{}',
    add column revocation   jsonb;
comment on column postrider_identity.scim_links.keeps_access is
    'The remote ids whose access has not been seen to end: of members who left, or of this resource if it is disabled or deleted.';
comment on column postrider_identity.scim_links.revocation is
    'The last request that was sent to end that access, and its result; null if there is none.';
$text$),

(1, 'postrider.identity_migrations', true, -20, $text$scim creations$text$,
'ce497f62afbd5539f0f824c657effa3bc3dd860cad3db514a2c03894f93f7de871348891b0ed717726d559a88c09240d',
'{postrider_identity.scim_destinations}'::text[],
$text$create table postrider_identity.scim_creations (
    destination_id uuid not null references postrider_identity.scim_destinations on delete cascade,
    subject        uuid not null,
    sent_at        timestamptz not null,
    keeps_access   boolean not null default false,
    primary key (destination_id, subject)
);
comment on table postrider_identity.scim_creations is
    'The accounts and groups that a POST may have created at a destination, and that have no link.';
comment on column postrider_identity.scim_creations.sent_at is
    'When the last POST was sent. A search soon after it may not show the new resource yet.';
comment on column postrider_identity.scim_creations.keeps_access is
    'Whether an attempt has since found that the host has disabled or removed the subject.';
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider_identity.scim_links'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format('grant %s on postrider_identity.scim_creations to %s', held.privilege_type, held.role);
    end loop;
end
$$;
$text$),

(1, 'postrider.identity_migrations', true, -21, $text$without old releases$text$,
'7cb5780620916853818fe672c8e9bc7dd30dce113e2739672181450154da74e8ca53c64e3a3e53e29af50e4351185e9d',
'{postrider_identity.scim_destinations,postrider.delivery_holds,postrider.deliveries_of_announcements,postrider.deliveries_of_scim,postrider.deliveries_to_fetch_of_streams}'::text[],
$text$alter table postrider_identity.scim_destinations drop column status;
alter table postrider.delivery_holds drop column is_soft;
drop index if exists
    postrider.deliveries_of_announcements,
    postrider.deliveries_of_scim,
    postrider.deliveries_to_fetch_of_streams;
do $$
begin
    drop function if exists postrider_identity.uuid_v7;
exception when dependent_objects_still_exist or insufficient_privilege then
    null;
end
$$;
$text$),

(1, 'postrider.identity_migrations', true, -22, $text$scim assignments$text$,
'04de2b87a0eb37c2fff5b863d025365bf80851402726b8b8adbe1e5f0e345c65f1ea996b4d4088fc83fc211f5dbc1d68',
'{postrider_identity.scim_destinations,postrider_identity.scim_destinations,postrider_identity.scim_destinations,postrider_identity.scim_destinations,postrider_identity.scim_links,postrider_identity.scim_creations}'::text[],
$text$alter table postrider_identity.scim_destinations add column is_assigned boolean not null default false;
comment on column postrider_identity.scim_destinations.is_assigned is
    'Whether it gets only its groups in scim_assignments, even if none is left. Otherwise it gets everyone.';
create table postrider_identity.scim_assignments (
    destination_id    uuid not null references postrider_identity.scim_destinations on delete cascade,
    group_id          uuid not null,
    group_created_at  timestamptz not null,
    group_external_id text not null,
    primary key (destination_id, group_id),
    unique (group_id, destination_id)
);
comment on table postrider_identity.scim_assignments is
    'The groups of each assigned destination. The row of a removed group stays until an attempt has seen the removal.';
comment on column postrider_identity.scim_assignments.group_created_at is
    'A later group with the same id may be another tenant''s, so the row counts only for the group of this time.';
comment on column postrider_identity.scim_assignments.group_external_id is 'The id by which the host names the group.';
create table postrider_identity.scim_seen_members (
    destination_id uuid not null references postrider_identity.scim_destinations on delete cascade,
    group_id       uuid not null,
    account_id     uuid not null,
    primary key (destination_id, group_id, account_id),
    unique (account_id, destination_id, group_id)
);
comment on table postrider_identity.scim_seen_members is
    'The assigned groups in which the last attempt for each account found it. A group''s attempt compares its members with these.';
create index scim_destinations_by_assignment on postrider_identity.scim_destinations (is_assigned, id);
create index scim_links_by_subject on postrider_identity.scim_links (subject);
create index scim_creations_by_subject on postrider_identity.scim_creations (subject);
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider_identity.scim_links'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format('grant %s on postrider_identity.scim_assignments, postrider_identity.scim_seen_members to %s',
                                  held.privilege_type, held.role);
    end loop;
end
$$;
$text$),

(1, 'postrider.identity_migrations', true, -23, $text$scim first creation$text$,
'033081a0aa504ff0b2d19b3455b2ab0d0b59f57cbc29b2774d93e2935d0a6e92a6d2d5636c54cc66125383cf681a8527',
'{postrider_identity.scim_creations}'::text[],
$text$alter table postrider_identity.scim_creations add column first_sent_at timestamptz not null default now();
comment on column postrider_identity.scim_creations.first_sent_at is
    'When the first POST without an answer was sent. A resource that is older is not its result.';
$text$),

(1, 'postrider.identity_migrations', true, -24, $text$scim unnoted creations$text$,
'3e2fd8f0ec3d9ae4d4b03636215f8193266378938549ea5a5977010f80f03a78e508b523e28734d4d2860c16f320db9c',
'{}'::text[],
$text$update postrider_identity.scim_creations set first_sent_at = sent_at where first_sent_at > sent_at;
do $$
declare
    noted_since timestamptz := now();
begin
    -- Migration 20 came with the release that notes each POST. Only `migrate` keeps this list.
    if to_regclass('postrider.identity_migrations') is not null then
        noted_since := (select m.installed_on from postrider.identity_migrations m where abs(m.version) = 20);
    end if;

    insert into postrider_identity.scim_creations (destination_id, subject, sent_at, first_sent_at)
    select s.id, u.subject, now(), min(u.created_at)
      from (select d.owner, d.created_at,
                   case when d.subject ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then d.subject::uuid end as subject
              from postrider.deliveries d
             where d.channel = 'scim' and d.status in ('pending', 'failed')
               and d.created_at < noted_since
               and exists (select from unnest(d.history) as h (entry)
                            where split_part(h.entry, ' ', 6) ~ '^(timeout|protocol|5[0-9][0-9])$')) u
      join postrider_identity.scim_destinations s on s.id::text = u.owner
     where u.subject is not null
       and not exists (select from postrider_identity.scim_links l where l.destination_id = s.id and l.subject = u.subject)
     group by s.id, u.subject
        on conflict (destination_id, subject) do nothing;
end
$$;
$text$)
               ) as m (part, list, is_added, version, description, checksum, locks, text)
         order by m.part, abs(m.version)
    loop
        if to_regclass(migration.list) is null then
            continue when not migration.is_added;
            execute format('create table %s (
                                version bigint primary key, description text not null,
                                installed_on timestamptz not null default now(), success boolean not null,
                                checksum bytea not null, execution_time bigint not null)', migration.list);
        end if;
        execute format('select (select max(abs(version)) from %1$s), (select checksum from %1$s where version = $1),
                               (select success from %1$s where version = $1)', migration.list)
           into newest, listed, is_whole using migration.version;
        if newest > migration.known then
            newer := format('to %s %s; this release knows %s', migration.list, newest, migration.known);
        end if;
        if listed <> migration.checksum then
            raise exception 'postrider: migration % in % was applied with another text', abs(migration.version), migration.list;
        elsif not is_whole then
            raise exception 'postrider: `postrider migrate` was interrupted while it built an index. Run it again to finish';
        elsif newest is null and migration.list = 'postrider.queue_migrations' and to_regclass('postrider.compatibility') is not null then
            raise exception using message = $text$Postrider's tables exist, but postrider.queue_migrations lists no migration, as after `pg_dump --schema-only` or a truncate. Copy the rows from the original database with `pg_dump --data-only --table 'postrider.*_migrations' --table postrider.compatibility`. Or, if the tables hold nothing that you need, run `drop schema if exists postrider, postrider_identity cascade`. Then migrate again$text$;
        elsif listed is null then
            missing := missing || to_jsonb(migration);
            to_lock := to_lock || migration.locks;
        end if;
    end loop;

    if newer is not null then
        if missing <> '[]' or (select c.oldest_migration from postrider.compatibility c) > 72 then
            raise exception 'postrider: a newer release has migrated the database (%): use that release', newer;
        end if;
    end if;

    if missing <> '[]' then
declare
             one record;
         begin
             for one in select m.name, m.holder, m.owner from (select o.kind, o.name, n.oid as schema, o.holder::pg_catalog.regrole as holder, d.relowner::pg_catalog.regrole as owner,
       pg_catalog.pg_has_role(o.holder, 'usage') as is_own,
       -- Only a superuser can give a role an object that this role could not have created.
       pg_catalog.current_setting('is_superuser')::boolean or pg_catalog.has_schema_privilege(d.relowner, n.oid, 'create')
           or not pg_catalog.has_schema_privilege(d.relowner, n.oid, 'usage') as is_accepted
  from pg_catalog.pg_class d, pg_catalog.pg_namespace n,
       lateral (select 'schema', n.nspname::text, n.nspowner
                 where not pg_catalog.has_schema_privilege(d.relowner, n.oid, 'usage')
                 union all
                select case c.relkind when 'c' then 'type' else 'table' end,
                       pg_catalog.format('%I.%I', n.nspname, c.relname), c.relowner
                  from pg_catalog.pg_class c
                 where c.relnamespace = n.oid and pg_catalog.format('%s.%s', n.nspname, c.relname) = any ('{postrider.events,postrider.deliveries,postrider.delivery_orderings,postrider.delivery_releases,postrider.compatibility,postrider.delivery_holds,postrider.delivery_lanes,postrider.channels,postrider.webhook_endpoints,postrider.owner_rates,postrider.channel_activity,postrider.replicas,postrider.erasures,postrider.api_tokens,postrider.api_requests,postrider.new_delivery,postrider.bodies,postrider.postponed_cancels,postrider.relay_budgets,postrider.operator_plans,postrider.delivery_wakes,postrider.database_marks,postrider.database_addresses,postrider_identity.accounts,postrider_identity.sessions,postrider_identity.oidc_clients,postrider_identity.oidc_authorization_codes,postrider_identity.oidc_session_clients,postrider_identity.email_addresses,postrider_identity.recoveries,postrider_identity.announcements,postrider_identity.notifications,postrider_identity.notification_addressees,postrider_identity.email_preferences,postrider_identity.event_streams,postrider_identity.groups,postrider_identity.group_members,postrider_identity.scim_destinations,postrider_identity.scim_links,postrider_identity.scim_creations,postrider_identity.scim_assignments,postrider_identity.scim_seen_members,postrider.queue_migrations,postrider.identity_migrations}')
                 union all
                select 'function',
                       pg_catalog.format('%I.%I(%s)', n.nspname, p.proname, pg_catalog.oidvectortypes(p.proargtypes)), p.proowner
                  from pg_catalog.pg_proc p
                 where p.pronamespace = n.oid and p.proname = any ('{call_this_database,cancel_deliveries,cancel_replaced,catch_up_key,check_expansion,check_size,checked_delivery,deliveries_of,detach_failure,draw_ordinals,earlier_mail,end_hold,enqueue,enqueue_replacing,enqueue_replacing_within,erase_deliveries,erase_overdue,erase_secret,find_duplicate,forget_bodies,hold_with_customer,hold_without_customer,is_next,last_age_start,last_delivery_ids,last_unfinished_ordinal,lower_forms,read_traceparent,record_deliveries,record_delivery,record_one,refuse_broken_rule,refuse_destination,release_bodies,release_owners,results,schedule,set_subject,try_call,update_lagging_key,with_attempt,apply_customer_hold,built_in_fields,call_with_json,call_with_texts,channel_of_bulk_mail,check_customer_hold,check_mail_attachments,check_mail_content,check_mail_headers,check_mail_offered,checked_notice,computed_md5,erase,erase_from_history,erase_sealed_body,follow_endpoint_release,key_of_subject,log_out_client,log_out_client_in_full,mail_address,metadata_of_reference,name_digest,new_destination,note_former_url,receiver_name,record_webhooks,send_mail,send_mail_in_full,send_webhook,sender_of_mime,unfit_field,without_secret,account_id,address_keys,age_start,built_in_channels,built_in_max_age,has_content,index_key,is_urgent_mail,key_of_mail,lane_state,mail_owner,mail_recipient,make_delivery,new_id,periods,sends_current_state,this_database,wake_channel,wake_words,without_content,erase_accounts,group_id,log_out,note_session_client,pass_on_address,provision,purge_account,put_account,put_group,put_member,refuse_change_of_sent,refuse_unrevoked_end,remove_account,remove_group,remove_member,scim_destinations_of,send_email,set_announcements,tell_streams,wants_announcements}')) as o (kind, name, holder)
 where d.oid = pg_catalog.to_regclass('postrider.deliveries') and n.nspname in ('postrider', 'postrider_identity')
   -- A role without the owner's privileges cannot have migrated, so it got its objects on purpose.
   and o.holder <> d.relowner and pg_catalog.pg_has_role(o.holder, d.relowner, 'usage')
) m where not m.is_own order by m.kind <> 'table', m.name loop
                 raise exception 'postrider: % belongs to %, but the deliveries belong to %, as after an upgrade by an administrator. Migrate once as %, which gives everything to %',
                     one.name, one.holder, one.owner, one.holder, one.owner using errcode = 'object_not_in_prerequisite_state';
             end loop;
             for one in select n.nspname, d.relowner::regrole as owner from pg_class d, pg_namespace n
                         where d.oid = to_regclass('postrider.deliveries') and n.nspname in ('postrider', 'postrider_identity')
                           and pg_get_userbyid(d.relowner) <> current_user and not current_setting('is_superuser')::boolean
                           and has_schema_privilege(d.relowner, n.oid, 'usage')
                           and not has_schema_privilege(d.relowner, n.oid, 'create') loop
                 raise exception 'postrider: % owns the deliveries, but cannot be given new tables. Migrate again after: grant create on schema % to %', one.owner, one.nspname, one.owner using errcode = 'object_not_in_prerequisite_state';
             end loop;
         end;
    end if;
    to_lock := to_lock || array(select m.name from (select o.kind, o.name, n.oid as schema, o.holder::pg_catalog.regrole as holder, d.relowner::pg_catalog.regrole as owner,
       pg_catalog.pg_has_role(o.holder, 'usage') as is_own,
       -- Only a superuser can give a role an object that this role could not have created.
       pg_catalog.current_setting('is_superuser')::boolean or pg_catalog.has_schema_privilege(d.relowner, n.oid, 'create')
           or not pg_catalog.has_schema_privilege(d.relowner, n.oid, 'usage') as is_accepted
  from pg_catalog.pg_class d, pg_catalog.pg_namespace n,
       lateral (select 'schema', n.nspname::text, n.nspowner
                 where not pg_catalog.has_schema_privilege(d.relowner, n.oid, 'usage')
                 union all
                select case c.relkind when 'c' then 'type' else 'table' end,
                       pg_catalog.format('%I.%I', n.nspname, c.relname), c.relowner
                  from pg_catalog.pg_class c
                 where c.relnamespace = n.oid and pg_catalog.format('%s.%s', n.nspname, c.relname) = any ('{postrider.events,postrider.deliveries,postrider.delivery_orderings,postrider.delivery_releases,postrider.compatibility,postrider.delivery_holds,postrider.delivery_lanes,postrider.channels,postrider.webhook_endpoints,postrider.owner_rates,postrider.channel_activity,postrider.replicas,postrider.erasures,postrider.api_tokens,postrider.api_requests,postrider.new_delivery,postrider.bodies,postrider.postponed_cancels,postrider.relay_budgets,postrider.operator_plans,postrider.delivery_wakes,postrider.database_marks,postrider.database_addresses,postrider_identity.accounts,postrider_identity.sessions,postrider_identity.oidc_clients,postrider_identity.oidc_authorization_codes,postrider_identity.oidc_session_clients,postrider_identity.email_addresses,postrider_identity.recoveries,postrider_identity.announcements,postrider_identity.notifications,postrider_identity.notification_addressees,postrider_identity.email_preferences,postrider_identity.event_streams,postrider_identity.groups,postrider_identity.group_members,postrider_identity.scim_destinations,postrider_identity.scim_links,postrider_identity.scim_creations,postrider_identity.scim_assignments,postrider_identity.scim_seen_members,postrider.queue_migrations,postrider.identity_migrations}')
                 union all
                select 'function',
                       pg_catalog.format('%I.%I(%s)', n.nspname, p.proname, pg_catalog.oidvectortypes(p.proargtypes)), p.proowner
                  from pg_catalog.pg_proc p
                 where p.pronamespace = n.oid and p.proname = any ('{call_this_database,cancel_deliveries,cancel_replaced,catch_up_key,check_expansion,check_size,checked_delivery,deliveries_of,detach_failure,draw_ordinals,earlier_mail,end_hold,enqueue,enqueue_replacing,enqueue_replacing_within,erase_deliveries,erase_overdue,erase_secret,find_duplicate,forget_bodies,hold_with_customer,hold_without_customer,is_next,last_age_start,last_delivery_ids,last_unfinished_ordinal,lower_forms,read_traceparent,record_deliveries,record_delivery,record_one,refuse_broken_rule,refuse_destination,release_bodies,release_owners,results,schedule,set_subject,try_call,update_lagging_key,with_attempt,apply_customer_hold,built_in_fields,call_with_json,call_with_texts,channel_of_bulk_mail,check_customer_hold,check_mail_attachments,check_mail_content,check_mail_headers,check_mail_offered,checked_notice,computed_md5,erase,erase_from_history,erase_sealed_body,follow_endpoint_release,key_of_subject,log_out_client,log_out_client_in_full,mail_address,metadata_of_reference,name_digest,new_destination,note_former_url,receiver_name,record_webhooks,send_mail,send_mail_in_full,send_webhook,sender_of_mime,unfit_field,without_secret,account_id,address_keys,age_start,built_in_channels,built_in_max_age,has_content,index_key,is_urgent_mail,key_of_mail,lane_state,mail_owner,mail_recipient,make_delivery,new_id,periods,sends_current_state,this_database,wake_channel,wake_words,without_content,erase_accounts,group_id,log_out,note_session_client,pass_on_address,provision,purge_account,put_account,put_group,put_member,refuse_change_of_sent,refuse_unrevoked_end,remove_account,remove_group,remove_member,scim_destinations_of,send_email,set_announcements,tell_streams,wants_announcements}')) as o (kind, name, holder)
 where d.oid = pg_catalog.to_regclass('postrider.deliveries') and n.nspname in ('postrider', 'postrider_identity')
   -- A role without the owner's privileges cannot have migrated, so it got its objects on purpose.
   and o.holder <> d.relowner and pg_catalog.pg_has_role(o.holder, d.relowner, 'usage')
) m where m.kind = 'table' and m.is_own);

    -- All tables at once, because a later wait for one of them could deadlock with a login.
declare
    tables constant regclass[] := array(
        select c.oid
          from pg_class c
         where c.oid in (select coalesce(i.indrelid, to_regclass(r.name))
                           from unnest(to_lock) as r (name)
                           left join pg_index i on i.indexrelid = to_regclass(r.name))
         order by array_position(array['accounts', 'sessions', 'email_addresses', 'groups', 'group_members', 'oidc_clients', 'event_streams', 'scim_destinations', 'webhook_endpoints', 'replicas', 'channels', 'events', 'delivery_orderings', 'deliveries'], c.relname::text), c.relname);
    here         constant oid := (select d.oid from pg_database d where d.datname = current_database());
    before       constant text := current_setting('lock_timeout');
    deadline     constant timestamptz := clock_timestamp() + interval '300 s';
    -- A login looks for a deadlock only after this timeout, and by then we have given way.
    check_after  constant interval := current_setting('deadlock_timeout');
    longest_try  constant interval := least(interval '500 ms', check_after / 2);
    try          interval := least(interval '50 ms', longest_try);
    give_way_at  timestamptz;
    transactions text[];
    backends     integer[];
    one          regclass;
begin
    while tables <> '{}' loop
        -- Logins would queue behind a request for the lock. So first outlast the transactions that use the tables now.
        transactions := null;
        loop
            select array_agg(l.virtualtransaction), array_agg(distinct l.pid) into transactions, backends
              from pg_locks l
             where l.database = here and l.relation = any (tables::oid[]) and l.granted
               and l.pid is distinct from pg_backend_pid() and l.mode not in ('ShareUpdateExclusiveLock', 'SIReadLock')
               and (transactions is null or l.virtualtransaction = any (transactions));
            if exists (select from unnest(backends) as b (pid) where pg_backend_pid() = any (pg_blocking_pids(b.pid))) then
                raise exception 'postrider: cannot lock %, because a transaction that uses it waits for a lock that this one took earlier. Run this in a transaction of its own',
                    array_to_string(tables, ', ') using errcode = 'object_in_use';
            elsif clock_timestamp() > deadline then
                raise exception 'postrider: cannot lock % without holding up logins, because it is in use by %',
                    array_to_string(tables, ', '),
                    coalesce('backend ' || array_to_string(backends, ', ', 'none (a prepared transaction)'), 'a vacuum or slow transactions')
                    using errcode = 'lock_not_available', hint = 'Try again when that has ended.';
            end if;
            exit when transactions is null;
            perform pg_sleep(0.02);
        end loop;
        begin
            -- No login waits for this mode. Autovacuum gives way to it, but only when the server looks for a deadlock.
            perform set_config('lock_timeout', ceil(extract(epoch from check_after) * 1000 + 1000)::text, true);
            execute format('lock table %s in share update exclusive mode', array_to_string(tables, ', '));
            give_way_at := clock_timestamp() + try;
            foreach one in array tables loop
                perform set_config('lock_timeout', greatest(1, ceil(extract(epoch from give_way_at - clock_timestamp()) * 1000))::text, true);
                execute format('lock table %s in access exclusive mode', one);
            end loop;
            exit;
        exception when lock_not_available or deadlock_detected then
            -- The locks of this try are released. Let the logins that waited catch up.
            perform pg_sleep(extract(epoch from try));
            try := least(try * 3, longest_try);
        end;
    end loop;
    perform set_config('lock_timeout', before, true);
end;


begin
    -- A part of script.sql, which declares the variables.
    for migration in
        select m.list, m.version, m.description, m.checksum, m.text
          from rows from (jsonb_to_recordset(missing) as (list text, version bigint, description text, checksum bytea, text text))
               with ordinality as m
         order by m.ordinality
    loop
        started := clock_timestamp();
        execute migration.text;
        execute format('insert into %s (version, description, success, checksum, execution_time) values ($1, $2, true, $3, $4)',
                       migration.list)
          using migration.version, migration.description, migration.checksum,
                (extract(epoch from clock_timestamp() - started) * 1e9)::bigint;
    end loop;

exception when dependent_objects_still_exist then
    -- The server names the objects only in a detail, which most drivers do not show. And its hint is to cascade.
    declare
        dependents text;
    begin
        get stacked diagnostics dependents = pg_exception_detail;
        raise exception 'postrider: the upgrade drops something that your own objects use: %. Change them, or drop them and create them again after the upgrade. Then migrate again',
            replace(dependents, E'\n', '; ') using errcode = 'dependent_objects_still_exist';
    end;
end;


declare
    existing  oid[] := array(select f.oid from (select p.oid, p.proname::text as name,
                pg_catalog.format('%I.%I(%s)', n.nspname, p.proname, pg_catalog.oidvectortypes(p.proargtypes)) as signature,
                p.prosecdef as is_definer, p.prosecdef and p.prorettype <> 'pg_catalog.trigger'::pg_catalog.regtype as is_for_hosts,
                -- The default comes first in the list. An operator's own grant to public comes after the owner's entry.
                p.prosecdef and (p.proacl is null or p.proacl[1]::text like '=%') is true as is_open,
                pg_catalog.pg_has_role(p.proowner, 'usage') as is_own,
                p.prorettype = 'pg_catalog.trigger'::pg_catalog.regtype
                    or pg_catalog.has_function_privilege(p.oid, 'execute') as is_allowed
           from pg_catalog.pg_proc p
           join pg_catalog.pg_namespace n on n.oid = p.pronamespace
          where n.nspname in ('postrider', 'postrider_identity') and p.proname in ('call_this_database', 'cancel_deliveries', 'cancel_replaced', 'catch_up_key', 'check_expansion', 'check_size', 'checked_delivery', 'deliveries_of', 'detach_failure', 'draw_ordinals', 'earlier_mail', 'end_hold', 'enqueue', 'enqueue_replacing', 'enqueue_replacing_within', 'erase_deliveries', 'erase_overdue', 'erase_secret', 'find_duplicate', 'forget_bodies', 'hold_with_customer', 'hold_without_customer', 'is_next', 'last_age_start', 'last_delivery_ids', 'last_unfinished_ordinal', 'lower_forms', 'read_traceparent', 'record_deliveries', 'record_delivery', 'record_one', 'refuse_broken_rule', 'refuse_destination', 'release_bodies', 'release_owners', 'results', 'schedule', 'set_subject', 'try_call', 'update_lagging_key', 'with_attempt', 'apply_customer_hold', 'built_in_fields', 'call_with_json', 'call_with_texts', 'channel_of_bulk_mail', 'check_customer_hold', 'check_mail_attachments', 'check_mail_content', 'check_mail_headers', 'check_mail_offered', 'checked_notice', 'computed_md5', 'erase', 'erase_from_history', 'erase_sealed_body', 'follow_endpoint_release', 'key_of_subject', 'log_out_client', 'log_out_client_in_full', 'mail_address', 'metadata_of_reference', 'name_digest', 'new_destination', 'note_former_url', 'receiver_name', 'record_webhooks', 'send_mail', 'send_mail_in_full', 'send_webhook', 'sender_of_mime', 'unfit_field', 'without_secret', 'account_id', 'address_keys', 'age_start', 'built_in_channels', 'built_in_max_age', 'has_content', 'index_key', 'is_urgent_mail', 'key_of_mail', 'lane_state', 'mail_owner', 'mail_recipient', 'make_delivery', 'new_id', 'periods', 'sends_current_state', 'this_database', 'wake_channel', 'wake_words', 'without_content', 'erase_accounts', 'group_id', 'log_out', 'note_session_client', 'pass_on_address', 'provision', 'purge_account', 'put_account', 'put_group', 'put_member', 'refuse_change_of_sent', 'refuse_unrevoked_end', 'remove_account', 'remove_group', 'remove_member', 'scim_destinations_of', 'send_email', 'set_announcements', 'tell_streams', 'wants_announcements')
          order by signature) f);
    -- The functions that migrations have created, before they get their first revision. No role was granted them yet.
    unrevised text[];
    one       record;
    holder    record;
begin
if to_regclass('postrider.queue_migrations') is not null and (select queue_functions from postrider.compatibility) < 30 then
unrevised := unrevised || (select array['call_this_database', 'cancel_deliveries', 'cancel_replaced', 'catch_up_key', 'check_expansion', 'check_size', 'checked_delivery', 'deliveries_of', 'detach_failure', 'draw_ordinals', 'earlier_mail', 'end_hold', 'enqueue', 'enqueue_replacing', 'enqueue_replacing_within', 'erase_deliveries', 'erase_overdue', 'erase_secret', 'find_duplicate', 'forget_bodies', 'hold_with_customer', 'hold_without_customer', 'is_next', 'last_age_start', 'last_delivery_ids', 'last_unfinished_ordinal', 'lower_forms', 'read_traceparent', 'record_deliveries', 'record_delivery', 'record_one', 'refuse_broken_rule', 'refuse_destination', 'release_bodies', 'release_owners', 'results', 'schedule', 'set_subject', 'try_call', 'update_lagging_key', 'with_attempt', 'apply_customer_hold', 'built_in_fields', 'call_with_json', 'call_with_texts', 'channel_of_bulk_mail', 'check_customer_hold', 'check_mail_attachments', 'check_mail_content', 'check_mail_headers', 'check_mail_offered', 'checked_notice', 'computed_md5', 'erase', 'erase_from_history', 'erase_sealed_body', 'follow_endpoint_release', 'key_of_subject', 'log_out_client', 'log_out_client_in_full', 'mail_address', 'metadata_of_reference', 'name_digest', 'new_destination', 'note_former_url', 'receiver_name', 'record_webhooks', 'send_mail', 'send_mail_in_full', 'send_webhook', 'sender_of_mime', 'unfit_field', 'without_secret', 'account_id', 'address_keys', 'age_start', 'built_in_channels', 'built_in_max_age', 'has_content', 'index_key', 'is_urgent_mail', 'key_of_mail', 'lane_state', 'mail_owner', 'mail_recipient', 'make_delivery', 'new_id', 'periods', 'sends_current_state', 'this_database', 'wake_channel', 'wake_words', 'without_content'] from postrider.compatibility where queue_functions = 0);

execute $text$-- Keeps PostgreSQL from inlining this_database. An insert would prepare that whole expression in every channel, although
-- only urgent mail evaluates it. This needs no search path, because its one name has a schema.
create or replace function postrider.call_this_database() returns bigint
    language plpgsql stable
as $$
begin
    return postrider.this_database();
end
$$;
$text$;

execute $text$-- Cancels the unfinished ones among the deliveries `ids`: the only statement that does, for Rust and for SQL. The reason, if
-- there is one, replaces their last error. Returns them, with the end of the lease if an attempt is under way. The caller
-- unblocks their ordering keys.
create or replace function postrider.cancel_deliveries(ids uuid[], reason text)
    returns table (id uuid, channel text, ordering_key text, leased_until timestamptz)
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    if pg_collation_for(reason) <> '"default"' then
        return query select c.id, c.channel, c.ordering_key, c.leased_until
                       from postrider.cancel_deliveries(ids, reason collate "default") c;
        return;
    end if;
    return query
        with chosen as materialized (
            select d.id, d.claim_token is not null and d.due_at > statement_timestamp() as is_leased
              from postrider.deliveries d
             where d.id = any (ids) and (d.status in ('pending', 'failed')) is true
             order by d.id
               for no key update)
        update postrider.deliveries d
           set status = 'cancelled', status_since = statement_timestamp(), claim_token = null,
               last_error = coalesce(reason, d.last_error)
          from chosen c
         where d.id = any (array[c.id]) -- with `=`, a plan from the time of a small table could read all rows
     returning d.id, d.channel, d.ordering_key, case when c.is_leased then d.due_at end;
end
$$;
$text$;

execute $text$-- Cancels the pending deliveries with a dedup key, because a newer one replaces them. Returns the dedup_after for that one.
--
-- A delivery under way is cancelled too: it may still arrive, but it is not tried again after the newer one. A login must not
-- wait for a row that another session has locked, so that cancel is postponed: see src/queue/claim/postponed_cancels.rs. The
-- order chooses the index, as in last_unfinished_ordinal.
--
-- The deliveries that this transaction has cancelled stay in the index until it ends. So it notes the token of its last one in one of
-- 64 settings, and the next call with that key looks only there. Under read committed, the first call notes nothing: most transactions make no
-- second one, and before PostgreSQL 16, a session's first use of a setting costs as much as the insert.
create or replace function postrider.cancel_replaced(of_channel text, of_key text) returns uuid
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
declare
    older   record;
    is_free boolean;
    newest  uuid := '00000000-0000-0000-0000-000000000000';
    taken   uuid[];
    locks   integer := coalesce(nullif(current_setting('postrider.replaced_keys', true), ''), '0');
    hash    bigint := hashtextextended('postrider ' || of_channel || ' ' || of_key collate "default", 0);
    note    text := 'postrider.replaced_' || (hash & 63);
    lowest  uuid := '00000000-0000-0000-0000-000000000000';
    highest uuid := 'ffffffff-ffff-ffff-ffff-ffffffffffff';
    own     uuid;
    has_snapshot boolean := current_setting('transaction_isolation') in ('repeatable read', 'serializable');
begin
    if pg_collation_for(of_channel) <> '"default"' then
        return postrider.cancel_replaced(of_channel collate "default", of_key);
    end if;
    if starts_with(current_setting(note, true), hash || ' ') then
        own := right(current_setting(note), 36);
        perform from postrider.deliveries d
         where d.channel = of_channel and d.dedup_key = of_key and d.status = 'pending' and d.dedup_after between own and own
         order by d.dedup_after;
        if found then
            lowest := own;
            highest := own;
        end if;
    -- Logins with the same key take turns, so that each sees the delivery of the one before. No operator takes this lock. The
    -- server has room for few locks, so a transaction with many keys relies on the token below.
    elsif locks < 32 and not has_snapshot then
        -- `perform` would run a whole query.
        is_free := pg_advisory_xact_lock(hash) is null;
        is_free := set_config('postrider.replaced_keys', (locks + 1)::text, true) is null;
    end if;
    for older in
        select d.id, d.dedup_after from postrider.deliveries d
         where d.channel = of_channel and d.dedup_key = of_key and d.status = 'pending' and d.dedup_after between lowest and highest
         order by d.dedup_after
    loop
        newest := greatest(newest, older.id);
        -- Only a snapshot needs the subtransaction. Many of them slow all sessions of the server down.
        if has_snapshot then
            begin
                is_free := exists (select from postrider.deliveries d where d.id = older.id for no key update skip locked);
                perform postrider.cancel_deliveries(array[older.id], 'superseded') where is_free;
            exception when serialization_failure then
                -- A claim has changed it since the snapshot. That must not fail a login.
                is_free := false;
            end;
        else
            is_free := exists (select from postrider.deliveries d where d.id = older.id for no key update skip locked);
            perform postrider.cancel_deliveries(array[older.id], 'superseded') where is_free;
        end if;
        if not is_free then
            insert into postrider.postponed_cancels (delivery) values (older.id);
            taken := taken || older.dedup_after;
        end if;
    end loop;
    -- Two hosts that see the same deliveries choose the same token. So the second waits for the first, and then cancels its
    -- delivery, unless a snapshot hides that one. With the token of a locked row, the insert would wait for that lock.
    own := case when has_snapshot or newest = any (taken) then gen_random_uuid() else newest end;
    if locks > 0 or has_snapshot then
        note := set_config(note, hash || ' ' || own, true);
    end if;
    return own;
end
$$;
$text$;

execute $text$-- Trigger before an update of a row of delivery_orderings that lags (see draw_ordinals). The row first catches up, so other
-- statements need not know of the lag.
create or replace function postrider.catch_up_key() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
declare
    lag bigint := greatest(0, postrider.last_unfinished_ordinal(old.channel, old.ordering_key) - old.last_ordinal);
begin
    -- Logical replication fires this trigger too, with a row that has caught up already.
    if new.last_ordinal > old.last_ordinal then
        return new;
    end if;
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
$text$;

execute $text$-- Refuses JSON whose text would certainly have more than `most` bytes, without writing that text. PostgreSQL writes every digit
-- of a number such as 1e100000, so kilobytes can become a gigabyte. Callers skip it for values of up to 2 KiB.
create or replace function postrider.check_expansion(what text, value jsonb, most integer) returns void
    language plpgsql immutable strict set search_path = pg_catalog, pg_temp set jit = off
as $$
declare
    -- No value takes eight times the bytes of its text. The operator decompresses a stored one.
    bytes bigint := pg_column_size(value #> '{}') / 8;
begin
    if pg_collation_for(what) <> '"default"' then
        perform postrider.check_expansion(what collate "default", value, most);
        return;
    end if;
    if bytes <= most then
        select sum(scale(n.number) + case when abs(n.number) < 1e20 then 0
                                          else split_part(to_char(n.number, '9EEEE'), 'e', 2)::integer end) into bytes
          from (select jsonb_array_elements(jsonb_path_query_array(value, 'strict $.** ? (@.type() == "number")'))::numeric)
               as n (number);
    end if;
    if bytes > most then
        raise exception 'postrider: the % has % bytes or more', what, bytes
            using errcode = 'program_limit_exceeded',
                  hint = format('Use at most %s, and send a link to the rest. A number counts with all its digits.', most);
    end if;
end
$$;
$text$;

execute $text$-- Refuses JSON of more than `most` bytes. Like Rust, it does not count the space that PostgreSQL writes after each colon and
-- comma. Counting those is slow, so callers ask only if the text with the spaces is too long.
create or replace function postrider.check_size(what text, value jsonb, most integer) returns void
    language plpgsql immutable set search_path = pg_catalog, pg_temp
as $$
declare
    written text := value::text;
    bytes   bigint := octet_length(written);
begin
    if pg_collation_for(what) <> '"default"' then
        perform postrider.check_size(what collate "default", value, most);
        return;
    end if;
    if bytes <= 2 * most then
        -- Without escaped backslashes and quotes, every second part between quotes is outside the strings.
        select bytes - sum(octet_length(p.part) - octet_length(replace(p.part, ' ', ''))) into bytes
          from string_to_table(replace(replace(written, E'\\\\', ''), E'\\"', ''), '"') with ordinality as p (part, nth)
         where p.nth % 2 = 1;
    end if;
    if bytes > most then
        raise exception 'postrider: the % has % bytes', what, bytes
            using errcode = 'program_limit_exceeded', hint = format('Use at most %s, and send a link to the rest.', most);
    end if;
end
$$;
$text$;

execute $text$-- Checks one delivery, wakes its channel at the commit, and returns it for record_deliveries. NewDelivery has the same checks in
-- Rust, and tests/database/queue/same_rules.rs compares the two. A fan-out checks its first delivery and copies it.
-- The short ways of log_out and log_out_client skip this function, so a new rule may need a bound there.
create or replace function postrider.checked_delivery(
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
) returns postrider.new_delivery
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_variable
declare
    one postrider.new_delivery;
begin
    if pg_collation_for(channel) <> '"default"' then
        return postrider.checked_delivery(
            channel collate "default", owner, destination, payload, subject, ordering_key, dedup_key, delay, max_age,
            metadata, traceparent);
    end if;
    if owner is null or destination is null or payload is null or delay is null then
        raise exception 'postrider: owner, destination, payload and delay cannot be null'
            using errcode = 'null_value_not_allowed';
    end if;
    if least(octet_length(owner), octet_length(subject), octet_length(ordering_key), octet_length(dedup_key)) = 0
       or greatest(octet_length(owner), octet_length(subject), octet_length(ordering_key), octet_length(dedup_key)) > 500 then
        raise exception 'postrider: owner, subject, ordering_key and dedup_key have 1 to 500 bytes each'
            using errcode = 'invalid_parameter_value',
                  detail = format('They have %s, %s, %s and %s.', octet_length(owner), octet_length(subject),
                                  octet_length(ordering_key), octet_length(dedup_key)),
                  hint = 'Leave a key out, or pass null, if there is none.';
    end if;
    if octet_length(destination) not between 1 and 8192 then
        raise exception 'postrider: the destination has % bytes', octet_length(destination)
            using errcode = 'invalid_parameter_value', hint = 'Use 1 to 8192.';
    end if;
    if pg_column_size(payload #> '{}') > 2048 then
        perform postrider.check_expansion('payload', payload, 262144);
    end if;
    if octet_length(payload::text) > 262144 then
        perform postrider.check_size('payload', payload, 262144);
    end if;
    if metadata is not null then
        -- Drivers often send a missing value as JSON's null.
        metadata := nullif(metadata, 'null');
        if pg_column_size(metadata #> '{}') > 2048 then
            perform postrider.check_expansion('metadata', metadata, 4096);
        end if;
        if octet_length(metadata::text) > 4096 then
            perform postrider.check_size('metadata', metadata, 4096);
        end if;
        if jsonb_typeof(metadata) <> 'object'
           or metadata @? 'strict $.** ? (@.type() == "number" && @.abs() > 1.7976931348623157e308)'
           or metadata @? 'strict $.**{127} ? (@.type() == "object" || @.type() == "array")' then
            raise exception 'postrider: the metadata is not a JSON object that other programs can read'
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass an object with at most 127 levels, whose numbers fit double precision.';
        end if;
    end if;
    if max_age <= interval '0' then
        raise exception 'postrider: max_age is not a positive interval'
            using errcode = 'invalid_parameter_value', hint = 'Leave it out for the maximum age of the channel.';
    end if;
    if ordering_key is not null and dedup_key is not null then
        raise exception 'postrider: a delivery has an ordering key or a dedup key, not both'
            using errcode = 'invalid_parameter_value';
    end if;
    one := postrider.make_delivery(
        id => postrider.new_id(), channel => channel, owner => owner, destination => destination, payload => payload, subject => subject,
        ordering_key => ordering_key, dedup_key => dedup_key,
        delay => postrider.schedule(channel, delay, max_age) - statement_timestamp(),
        max_age => case when max_age is not null then least(max_age, interval '876000 hours') end,
        metadata => metadata, traceparent => postrider.read_traceparent(traceparent));
    -- A delivery that waits to be fetched is due only at its maximum age: see schedule.
    one.ages_from_due := delay < interval '3600 days';
    return one;
end
$$;
$text$;

execute $text$-- The ids of all deliveries of some owners in some channels. The order by owner chooses the index, as in last_unfinished_ordinal.
create or replace function postrider.deliveries_of(channels text[], owners text[]) returns uuid[]
    language plpgsql stable set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
begin
    if pg_collation_for(channels) <> '"default"' then
        return postrider.deliveries_of(channels collate "default", owners);
    end if;
    return array(
        select d.id
          from unnest(channels) as c (name), unnest(owners) as o (name),
               lateral (select d.id
                          from postrider.deliveries d
                         where d.channel = c.name and d.owner >= o.name and d.owner <= o.name and d.status <> 'succeeded'
                         order by d.owner, d.status) d
         union all
        select d.id
          from postrider.deliveries d
         where (d.status = 'succeeded') is true
           and postrider.index_key(d.id, d.owner) = any (array(
                   select postrider.index_key(p.id, o.name) from postrider.periods() as p (id), unnest(owners) as o (name)))
           and (d.channel = any (channels) and d.owner = any (owners)) is true);
end
$$;
$text$;

execute $text$-- Trigger after an ordered delivery has failed, in a channel whose later deliveries matter more than their order. Takes the
-- failure out of its key, so that it blocks nothing. It waits for no lock.
create or replace function postrider.detach_failure() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    -- This runs at the commit. By then the failure may be cancelled, retried or moved. Each of these keeps the key's
    -- count right by itself.
    -- Planner hint: `is true` hides a condition from the indexes, so that the row is looked up by id.
    update postrider.deliveries d set ordering_key = null, ordinal = null, claimable = true
     where d.id = new.id and (d.status = 'failed' and d.channel = new.channel and d.ordering_key = new.ordering_key) is true;
    if not found then
        return null;
    end if;

    -- Cleanup finds a key only through its latest delivery. So a key that has no later one is forgotten here.
    perform from postrider.delivery_orderings o
      where o.channel = new.channel and o.ordering_key = new.ordering_key
        and o.last_ordinal = new.ordinal and o.unfinished = 1 and o.held_until < statement_timestamp()
        for update skip locked;
    if found then
        delete from postrider.delivery_orderings o where o.channel = new.channel and o.ordering_key = new.ordering_key;
        return null;
    end if;

    -- The next claim counts this end and unblocks the key. The maximum age starts over for deliveries that were blocked by
    -- a failure from before the upgrade, or that have waited for an operator's retry.
    insert into postrider.delivery_releases (channel, ordering_key, restarts_ages)
    values (new.channel, new.ordering_key, old.status = 'failed' or new.attempts_at_retry > 0);
    return null;
end
$$;
$text$;

execute $text$-- Draws the next ordinals of a key. The caller inserts their deliveries before it draws again. The key's row stays locked
-- until the transaction ends, so the order of ordinals is commit order.
--
-- Each update leaves a version of the row that the next one has to walk past. So after 16 draws in one transaction the row
-- is left alone, and the ordinals follow from the deliveries.
--
-- If the channel sends the current state, the first draw of a transaction wakes the key's head: see src/queue/ordering/wake.rs.
create or replace function postrider.draw_ordinals(
    of_channel text, of_key text, added bigint, out last_ordinal bigint, out waits boolean, out held_until timestamptz
)
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
declare
    is_first_draw boolean;
begin
    if pg_collation_for(of_channel) <> '"default"' then
        select r.last_ordinal, r.waits, r.held_until into last_ordinal, waits, held_until from postrider.draw_ordinals(
            of_channel collate "default", of_key, added) r;
        return;
    end if;
    insert into postrider.delivery_orderings as o (channel, ordering_key, last_ordinal, unfinished, drawn_in, draws)
    values (of_channel, of_key, added, added, pg_catalog.now(), 1)
        on conflict on constraint delivery_orderings_pkey do update
       set last_ordinal = o.last_ordinal + added, unfinished = o.unfinished + added, drawn_in = excluded.drawn_in,
           draws = case when o.drawn_in = excluded.drawn_in then o.draws + 1 else 1 end
     where o.draws < 16
 returning o.last_ordinal, o.unfinished > added, nullif(o.held_until, '-infinity'), o.draws = 1
      into last_ordinal, waits, held_until, is_first_draw;
    if not found then
        last_ordinal := postrider.last_unfinished_ordinal(of_channel, of_key) + added;
        waits := true;
    elsif waits then
        if is_first_draw and postrider.sends_current_state(of_channel) then
            insert into postrider.delivery_wakes (channel, ordering_key, ordinal) values (of_channel, of_key, last_ordinal);
        end if;
    end if;
end
$$;
$text$;

execute $text$-- The delivery that one which was `recorded` then must wait for, in a channel whose owners are people. It waits for an earlier one
-- of its owner that is due, or whose attempt began in the last two seconds. If a relay's limit has deferred both, it also waits for
-- one that is under way, or due in about a minute.
--
-- Order must not keep a reset waiting, so a delivery passes one that is slow, replaced, waits for a retry, or has a body of over
-- `large` bytes. A claim also passes one that has been due for two seconds and that a host or an operator has locked. An owner
-- with over eight due deliveries is a mailbox for alerts or a whole tenant, and gets many at once. Without a `lease`, no
-- attempt counts as new.
create or replace function postrider.earlier_mail(
    of_channel text, of_owner text, recorded timestamptz, lease interval, large integer, is_claim boolean
) returns uuid
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
declare
    other      record;
    seen       integer := 0;
    earlier    uuid;
    limited    uuid;
    is_limited boolean := false;
    -- Claims lock deliveries too, and share this lock meanwhile. So a claim that gets it alone knows that no other one runs.
    claims     bigint := hashtextextended('postrider order ' || of_channel, 0);
begin
    if pg_collation_for(of_channel) <> '"default"' then
        return postrider.earlier_mail(of_channel collate "default", of_owner, recorded, lease, large, is_claim);
    end if;
    for other in
        select d.id, d.event_id, d.created_at, d.claim_token, d.due_at - statement_timestamp() as due_in,
               (d.due_at <= statement_timestamp() + interval '90 seconds'
                and d.last_error in ('relay_busy', 'sending_limit', 'too_many_logins')) is true as is_limited
          from postrider.deliveries d
         where (d.status = 'pending' and (d.claimable or d.parked)) is true
           and d.channel = of_channel and d.owner collate "C" = of_owner
           and d.ready_at <= statement_timestamp() + interval '90 seconds'
         order by d.ready_at
         limit 9
    loop
        seen := seen + 1;
        -- If the lock is taken, the other claim is passing locked deliveries, so this one waits.
        if (case when seen = 2 and lease is not null then not pg_try_advisory_xact_lock_shared(claims) end) then
            return other.id;
        end if;
        is_limited := is_limited or (other.created_at = recorded and other.is_limited);
        continue when earlier is not null or other.created_at >= recorded;
        continue when exists (select from postrider.postponed_cancels c where c.delivery = other.id)
                   or exists (select from postrider.bodies b where b.id = other.event_id and octet_length(b.content) > large);
        if is_claim and other.claim_token is null and other.due_in < interval '-2 seconds' then
            -- The other claim may have ended after the first try.
            continue when case when not pg_try_advisory_xact_lock_shared(claims) then false
                               when exists (select from postrider.deliveries d where d.id = other.id for update skip locked) then false
                               when not pg_try_advisory_xact_lock(claims) then false
                               else not exists (select from postrider.deliveries d where d.id = other.id for update skip locked) end;
        end if;
        limited := coalesce(limited, case when other.is_limited then other.id end);
        -- Another replica's claim may have begun a moment after this one.
        if (case when other.claim_token is null then other.due_in <= interval '0'
                 else other.due_in - lease between interval '-2 seconds' and interval '1 second' end) then
            earlier := other.id;
        end if;
    end loop;
    return case when seen < 9 then coalesce(earlier, case when is_limited then limited end) end;
end
$$;
$text$;

execute $text$-- Trigger after a hold is deleted: the one place that releases an owner, whichever release or person deletes the row. It
-- stores the time, from which the ages of the waiting deliveries count, and lets the owner start again slowly.
create or replace function postrider.end_hold() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
as $$
begin
    insert into postrider.delivery_lanes as l (channel, owner, stands, released_at, operator_released_at)
    values (old.channel, old.owner, true, case when not old.is_probed then statement_timestamp() end,
            case when old.kind = 'operator' then statement_timestamp() end)
        on conflict (channel, owner) do update
       set stands = true, failures = 0, probes = 0,
           -- The next probe can be an hour away. A pause that the receiver asked for stays.
           turn_at = case when l.failures > 0 then least(l.turn_at, statement_timestamp()) else l.turn_at end,
           released_at = greatest(l.released_at, excluded.released_at),
           operator_released_at = greatest(l.operator_released_at, excluded.operator_released_at);

    if old.address is not null then
        -- A deferred mail does not name its hold. If another one covers it, its attempt defers it again. Mail
        -- that is due in over an hour was set aside by a restore.
        update postrider.deliveries d
           set status_since = statement_timestamp(), due_at = statement_timestamp(), ready_at = statement_timestamp()
         where d.id = any (array(
               select w.id
                 from postrider.deliveries w
                where w.channel = old.channel and w.status = 'pending' and w.last_error = 'address_held' and w.claim_token is null
                  and w.due_at <= clock_timestamp() + make_interval(hours => 1)
                  for no key update skip locked));
    end if;
    return null;
end
$$;
$text$;

execute $text$-- Records a delivery and returns its id. docs/sql.md describes the arguments.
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
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp set jit = off
as $$
declare
    caller name;
begin
    if pg_collation_for(channel) <> '"default"' then
        return postrider.enqueue(
            channel collate "default", owner, destination, payload, subject, ordering_key, dedup_key, delay, max_age,
            metadata, traceparent);
    end if;
    -- Built-in channels sign the payload and send receivers' secrets to the destination. So only a role that could write the
    -- row anyway may choose them. current_user is the function's owner here.
    if channel = any (postrider.built_in_channels()) then
        caller := coalesce(nullif(current_setting('role'), 'none'), session_user);
        if not has_table_privilege(caller, 'postrider.deliveries', 'insert') then
            raise exception 'postrider: % may not choose the destination and payload in the built-in channel %', caller, channel
                using errcode = 'insufficient_privilege',
                      hint = format('Call send_webhook, log_out, send_email or tell_streams. Or, as the tables'' owner: '
                                    'grant insert on postrider.deliveries to %I;', caller);
        end if;
    end if;
    return postrider.record_delivery(
        channel, owner, destination, payload, subject => subject, ordering_key => ordering_key, dedup_key => dedup_key,
        delay => delay, max_age => max_age, metadata => metadata, traceparent => traceparent);
end
$$;
$text$;

execute $text$-- Like enqueue, but cancels a waiting delivery with the same dedup key instead of dropping the new one.
create or replace function postrider.enqueue_replacing(
    channel     text,
    owner       text,
    destination text,
    payload     jsonb,
    dedup_key   text,
    subject     text default null,
    max_age     interval default null
) returns uuid
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp set jit = off
as $$
begin
    if pg_collation_for(channel) <> '"default"' then
        return postrider.enqueue_replacing(channel collate "default", owner, destination, payload, dedup_key, subject, max_age);
    end if;
    return postrider.enqueue_replacing_within(channel, owner, destination, payload, dedup_key, subject, max_age);
end
$$;
$text$;

execute $text$-- Like enqueue_replacing, within a trace. Grants name the arguments of that function, so it cannot get another.
create or replace function postrider.enqueue_replacing_within(
    channel     text,
    owner       text,
    destination text,
    payload     jsonb,
    dedup_key   text,
    subject     text default null,
    max_age     interval default null,
    traceparent text default null
) returns uuid
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp set jit = off
as $$
declare
    delivery postrider.new_delivery;
begin
    if pg_collation_for(channel) <> '"default"' then
        return postrider.enqueue_replacing_within(
            channel collate "default", owner, destination, payload, dedup_key, subject, max_age, traceparent);
    end if;
    if channel = any (postrider.built_in_channels()) then
        raise exception 'postrider: enqueue_replacing does not record in the built-in channel %', channel
            using errcode = 'invalid_parameter_value', hint = 'To replace a mail, call send_mail with replace => true.';
    end if;
    delivery := postrider.checked_delivery(
        channel, owner, destination, payload, subject => subject, dedup_key => dedup_key, max_age => max_age, traceparent => traceparent);
    delivery.replaces := true;
    return (postrider.record_deliveries(delivery.id, array[delivery]))[1];
end
$$;
$text$;

execute $text$-- Deletes deliveries that the caller has locked. An attempt under way may still arrive, and its outcome is discarded.
--
-- Ordered ones are cancelled first. The next claim counts these ends and unblocks each key,
-- and the key waits for the lease of an attempt under way. Cleanup forgets a key together with its latest delivery. So while
-- a key is in use, its deliveries stay, without their content.
create or replace function postrider.erase_deliveries(ids uuid[]) returns void
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    bodies uuid[];
begin
    -- Most people have none, and planning the statements below takes milliseconds.
    if cardinality(ids) = 0 then
        return;
    end if;
    bodies := array(
        select b.id from postrider.bodies b where b.id = any (array(select d.event_id from postrider.deliveries d where d.id = any (ids))));
    -- A key that lags (see draw_ordinals) must count its deliveries before any of them ends.
    update postrider.delivery_orderings o set draws = 0
      from postrider.deliveries d
     where d.id = any (ids) and o.channel = d.channel and o.ordering_key = d.ordering_key and o.draws >= 16;
    insert into postrider.delivery_releases (channel, ordering_key, held_until, restarts_ages)
    select c.channel, c.ordering_key, coalesce(c.leased_until, '-infinity'), true
      from postrider.cancel_deliveries(
               array(select d.id from postrider.deliveries d where d.id = any (ids) and d.ordering_key is not null), null) c;
    update postrider.deliveries d
       set destination = 'erased', payload = '{}', metadata = null, provider_message_id = null
     where d.id = any (ids) and d.ordering_key is not null;
    -- A subquery could run again for each row, and lock other keys each time.
    with idle as materialized (
        select o.channel, o.ordering_key
          from postrider.deliveries d
          join postrider.delivery_orderings o on o.channel = d.channel and o.ordering_key = d.ordering_key
         where d.id = any (ids) and o.unfinished = 0 and o.held_until < statement_timestamp()
           for update of o skip locked)
    delete from postrider.delivery_orderings o using idle where o.channel = idle.channel and o.ordering_key = idle.ordering_key;
    delete from postrider.deliveries d
     where d.id = any (ids)
       -- Planner hint: unlike `not exists`, this is always a look-up by the key.
       and (select true from postrider.delivery_orderings o where o.channel = d.channel and o.ordering_key = d.ordering_key) is null;
    perform postrider.release_bodies(bodies);
end
$$;
$text$;

execute $text$-- Erases the content of failed and cancelled messages whose own maximum age has passed, and looks again at the
-- bodies that release_bodies has left. Cleanup calls it. Returns how many entries it has completed, `most` at most.
create or replace function postrider.erase_overdue(most bigint) returns bigint
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
declare
    entry      record;
    kept_until timestamptz;
    done       bigint := 0;
begin
    for entry in
        select e.delivery, e.body
          from postrider.erasures e
         where e.due_at <= pg_catalog.statement_timestamp()
         order by e.due_at
         limit most
           for update skip locked
    loop
        if entry.body is not null then
            perform postrider.forget_bodies(array[entry.body]);
        else
            select d.expires_at into kept_until from postrider.deliveries d where d.id = entry.delivery for no key update skip locked;
            -- If another session has locked the delivery, the entry stays for the next pass.
            continue when not found and exists (select from postrider.deliveries d where d.id = entry.delivery);
            -- The delivery decides: a retry can remove its maximum age, and 0.12.0 made entries for the channel's.
            if kept_until > statement_timestamp() then
                update postrider.erasures e
                   set due_at = least(kept_until, statement_timestamp() + make_interval(hours => 720))
                 where e.delivery = entry.delivery;
                done := done + 1;
                continue;
            elsif kept_until is not null then
                -- A delivery that is pending again is left alone. The trigger erases it at its end.
                perform postrider.erase_secret(entry.delivery);
            end if;
        end if;
        delete from postrider.erasures e where e.delivery = entry.delivery;
        done := done + 1;
    end loop;
    return done;
end
$$;
$text$;

execute $text$-- Erases the secret part of a delivery's payload: the only statement that does. The delivery cannot be retried afterwards.
create or replace function postrider.erase_secret(delivery uuid) returns void
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    event uuid;
begin
    update postrider.deliveries d
       set payload = postrider.without_secret(d.payload), erased_at = statement_timestamp()
     where d.id = delivery and (d.status <> 'pending' and d.erased_at is null) is true
 returning d.event_id into event;
    perform postrider.release_bodies(array[b.id]) from postrider.bodies b where b.id = event;
end
$$;
$text$;

execute $text$-- Returns the waiting delivery with a dedup key, and keeps it from being claimed until the transaction ends. If there is
-- none, returns the dedup_after for a new one. The orders choose the index, as in last_unfinished_ordinal.
create or replace function postrider.find_duplicate(of_channel text, of_key text, out waiting uuid, out free_token uuid)
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
declare
    tokens uuid[];
    taken  uuid[];
    seen   uuid;
    locks  integer := coalesce(nullif(current_setting('postrider.replaced_keys', true), ''), '0');
begin
    if pg_collation_for(of_channel) <> '"default"' then
        select r.waiting, r.free_token into waiting, free_token
          from postrider.find_duplicate(of_channel collate "default", of_key) r;
        return;
    end if;
    loop
        select pg_catalog.array_agg(p.claim_token), pg_catalog.array_agg(p.dedup_after) into tokens, taken
          -- A delivery whose cancel is postponed no longer waits. Neither does one that a restore has set aside, or one from
          -- a dump or a template that is not held yet: see src/queue/restore. The delivery's id then serves as the token.
          -- A snapshot shows nothing until a sender has held it, so there an old mail still counts for its key.
          from (select coalesce(d.claim_token,
                                (select c.delivery from postrider.postponed_cancels c where c.delivery = d.id limit 1),
                                case when d.ready_at > timestamptz '3000-01-01 00:00+00' then d.id
                                     when d.recorded_in is distinct from d.tableoid or d.recorded_on <> postrider.this_database()
                                     then (select d.id from postrider.channels c
                                            where c.name = d.channel
                                              and (c.served_in[2] <> d.tableoid::bigint
                                                   or pg_relation_filepath(d.tableoid) not like '%/' || c.served_in[1] || '/%')) end) as claim_token,
                       d.dedup_after
                  from postrider.deliveries d
                 where d.channel = of_channel and d.dedup_key = of_key and d.status = 'pending'
                 order by d.dedup_after) p;
        exit when pg_catalog.array_position(tokens, null) is null;
        if current_setting('transaction_isolation') = 'repeatable read' then
            -- The lock is an error if a claim has changed the delivery since the snapshot. That one no longer waits.
            for seen in
                select d.id from postrider.deliveries d
                 where d.channel = of_channel and d.dedup_key = of_key and d.status = 'pending' and d.claim_token is null
                   and array_position(tokens, d.id) is null
                 order by d.dedup_after
            loop
                begin
                    select d.id into waiting from postrider.deliveries d where d.id = seen for share;
                    return;
                exception when serialization_failure then
                    continue;
                end;
            end loop;
            -- The snapshot does not show which tokens are taken now.
            free_token := gen_random_uuid();
            return;
        end if;
        select d.id into waiting
          from postrider.deliveries d
         where d.channel = of_channel and d.dedup_key = of_key and d.status = 'pending' and d.claim_token is null
           and array_position(tokens, d.id) is null
         order by d.dedup_after
         limit 1
           for share;
        if found then
            return;
        end if;
    end loop;
    -- A login that replaces this key must wait before it has the lock of cancel_replaced. Otherwise it would deadlock with this
    -- transaction, if that replaces the key later too.
    if locks < 32 then
        perform pg_try_advisory_xact_lock(hashtextextended('postrider ' || of_channel || ' ' || of_key, 0)),
                set_config('postrider.replaced_keys', (locks + 1)::text, true);
    end if;
    -- The first free token. There is always one: each delivery under way takes one and adds its own.
    free_token := '00000000-0000-0000-0000-000000000000';
    if free_token = any (taken) then
        select pg_catalog.min(t.token::text collate "C") into free_token
          from pg_catalog.unnest(tokens) as t (token)
         where pg_catalog.array_position(taken, t.token) is null;
    end if;
end
$$;
$text$;

execute $text$-- Deletes those of the bodies `ids` that no delivery can send any more: the only statement that does. Returns how many.
--
-- It skips a body that another session has locked, and two transactions that end a body's last deliveries each see the other's.
-- So call it after such a transaction has committed, and call release_bodies inside one.
create or replace function postrider.forget_bodies(ids uuid[]) returns bigint
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
    set enable_tidscan = on
as $$
declare
    forgotten bigint;
begin
    delete from postrider.bodies
     where ctid = any (array(
           select b.ctid
             from postrider.bodies b
            where b.id = any (ids)
              and not exists (select from postrider.deliveries d where d.id = any (b.deliveries) and d.erased_at is null offset 0)
              for update skip locked));
    get diagnostics forgotten = row_count;
    return forgotten;
end
$$;
$text$;

execute $text$-- Gives each of these owners a hold that is part of its customer's. Returns those whose hold is new.
--
-- An owner that an operator holds separately keeps that hold. With `is_recheck`, one that an operator has released since
-- the transaction began stays released.
create or replace function postrider.hold_with_customer(
    of_channel text, of_customer text, owners text[], author text, is_recheck boolean) returns text[]
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    changed text[];
begin
    if pg_collation_for(of_channel) <> '"default"' then
        return postrider.hold_with_customer(of_channel collate "default", of_customer, owners, author, is_recheck);
    end if;

    with held as (
        insert into postrider.delivery_holds as h (channel, owner, kind, held_by, customer)
        select of_channel, o.owner, 'operator', author, of_customer
          from unnest(owners) as o (owner)
         -- The conflict below would lock the row, and so wait for other operators.
         where (select own.kind from postrider.delivery_holds own where own.channel = of_channel and own.owner = o.owner)
               is distinct from 'operator'
           and (select is_recheck and l.operator_released_at >= transaction_timestamp()
                  from postrider.delivery_lanes l where l.channel = of_channel and l.owner = o.owner) is not true
         order by o.owner -- so that two transactions cannot deadlock
            on conflict (channel, owner) do update
           set kind = 'operator', held_by = excluded.held_by, held_since = excluded.held_since,
               customer = excluded.customer, is_probed = false, tests = null,
               paused_since = case when h.kind = 'customer' then h.held_since end,
               paused_by = case when h.kind = 'customer' then h.held_by end
         where h.kind <> 'operator'
     returning h.owner)
    select array(select held.owner from held order by held.owner) into changed;
    return changed;
end
$$;
$text$;

execute $text$-- Turns an owner's part of its customer's hold into a hold of its own, which the customer's release does not end.
create or replace function postrider.hold_without_customer(of_channel text, of_owner text) returns void
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    if pg_collation_for(of_channel) <> '"default"' then
        perform postrider.hold_without_customer(of_channel collate "default", of_owner);
        return;
    end if;

    update postrider.delivery_holds h set customer = null
     where h.channel = of_channel and h.owner = of_owner and h.customer is not null;
end
$$;
$text$;

execute $text$-- Nothing calls this. But for a role that only records, the Django migrations of 0.12.0 fail if it does not exist. Drop it when
-- that release no longer runs beside the current one.
create or replace function postrider.is_next(of_channel text, of_owner text, recorded timestamptz, lease interval, large integer)
    returns boolean
    language plpgsql stable set search_path = pg_catalog, pg_temp
as $$
begin
    return postrider.earlier_mail(of_channel, of_owner, recorded, lease, large, false) is null;
end
$$;
$text$;

execute $text$-- The time from which the age of a key's last unfinished delivery counts. It is in the future until all delays in the key have ended.
-- last_unfinished_ordinal explains the planner's settings.
create or replace function postrider.last_age_start(of_channel text, of_key text) returns timestamptz
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
begin
    if pg_collation_for(of_channel) <> '"default"' then
        return postrider.last_age_start(of_channel collate "default", of_key);
    end if;
    return (select d.status_since
              from postrider.deliveries d
             where d.channel = of_channel and d.ordering_key = of_key and d.status in ('pending', 'failed')
             order by d.ordinal desc
             limit 1);
end
$$;
$text$;

execute $text$-- The deliveries of this transaction's last call of log_out, send_webhook or tell_streams. These functions return counts, so
-- each leaves its ids in a setting. It ends with the transaction, and so reaches no other client of a pooler.
create or replace function postrider.last_delivery_ids() returns uuid[]
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
begin
    return coalesce(nullif(pg_catalog.current_setting('postrider.last_delivery_ids', true), ''), '{}')::uuid[];
end
$$;
$text$;

execute $text$-- If the statistics say that nothing is pending, all indexes of pending deliveries look equally cheap. So this function asks
-- for an order that only the right index has, and forbids sorts.
create or replace function postrider.last_unfinished_ordinal(of_channel text, of_key text) returns bigint
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
begin
    if pg_collation_for(of_channel) <> '"default"' then
        return postrider.last_unfinished_ordinal(of_channel collate "default", of_key);
    end if;
    return (select d.ordinal
              from postrider.deliveries d
             where d.channel = of_channel and d.ordering_key = of_key and d.status in ('pending', 'failed')
             order by d.ordinal desc
             limit 1);
end
$$;
$text$;

execute $text$-- The values that lower() gives for a text in any letter case, such as an address. The indexes hold these values.
--
-- Most locales have one. Turkish and Azerbaijani lower I to a dotless i, so each i doubles their number. To keep the list short,
-- the letters after the eighth i count only as they were passed, all small, or all capital.
create or replace function postrider.lower_forms(words text) returns text[]
    language plpgsql immutable strict parallel safe set search_path = pg_catalog, pg_temp
as $$
declare
    dotted text;
    forms  text[];
    place  integer;
begin
    if pg_collation_for(words) <> '"default"' then
        return postrider.lower_forms(words collate "default");
    end if;
    if lower('I') = 'i' then
        return array[lower(words)];
    end if;
    dotted := lower(replace(words, 'I', 'i'));
    forms := array[dotted];
    foreach place in array (array_positions(string_to_array(dotted, null), 'i'))[:8] loop
        forms := forms || array(select overlay(f.form placing lower('I') from place) from unnest(forms) as f (form));
    end loop;
    return forms || lower(words) || replace(dotted, 'i', lower('I'));
end
$$;
$text$;

execute $text$-- Reads a traceparent as postrider_actors::TraceParent does. A malformed one is null, not an error: it usually comes from a
-- request's header, and W3C Trace Context 3.2 says to ignore it.
create or replace function postrider.read_traceparent(given text) returns text
    language plpgsql immutable strict parallel safe set search_path = pg_catalog, pg_temp
as $$
declare
    digits constant text := '0123456789abcdef';
begin
    if pg_collation_for(given) <> '"default"' then
        return postrider.read_traceparent(given collate "default");
    end if;
    if translate(left(given, 55), digits, repeat('0', 16)) <> '00-00000000000000000000000000000000-0000000000000000-00'
       or left(given, 2) = 'ff' or substr(given, 4, 32) = repeat('0', 32) or substr(given, 37, 16) = repeat('0', 16)
       -- Only a later version may have more fields.
       or (octet_length(given) > 55 and (left(given, 2) = '00' or substr(given, 56, 1) <> '-')) then
        return null;
    end if;
    return '00' || substr(given, 3, 51) || '0' || (strpos(digits, substr(given, 55, 1)) - 1) % 4;
end
$$;
$text$;

execute $text$-- Inserts deliveries, for Rust and for SQL. Only record_one inserts too. The caller has checked the values, and needs the
-- privileges on the tables. Returns an id for each one. If a waiting delivery has the same dedup key, it is the id of that one,
-- unless the new one `replaces` it.
--
-- Deliveries with the same ordering key are sent in the order that they have here. Ordering keys, and then dedup keys, are taken
-- in sorted order, so two calls that share keys cannot deadlock.
--
-- Each delivery gets a ready_at of its own, also among the many of one statement. A claim's cursor could not advance between equal ones.
--
-- The maximum age counts from status_since, so a delayed delivery gets the end of its delay there. Replicas of 0.11.0 then
-- agree on its age. The deliveries behind it in its ordering key get that time too, or they would expire while they wait for it.
create or replace function postrider.record_deliveries(event uuid, wanted postrider.new_delivery[]) returns uuid[]
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set plan_cache_mode = force_generic_plan
as $$
declare
    -- In the caller's time zone, a day may not have 24 hours.
    utc_now   timestamp;
    one       postrider.new_delivery := wanted[1];
    expires   timestamptz;
    ids       uuid[];
    has_order boolean;
    has_dedup boolean;
    key       record;
    nth       integer;
    -- The places of the ordered ones, by their position in `wanted`.
    ordinals  bigint[];
    waits     boolean[];
    held      timestamptz[];
    ages_from timestamptz[];
    latest    timestamptz;
    waiting   uuid;
    token     uuid;
    inserted  bigint;
begin
    -- Most calls end here. Preparing a statement costs more than running it for one row, so this one is as short as it can be.
    if cardinality(wanted) = 1 and one.ordering_key is null and one.dedup_key is null and one.delay = '0' then
        if one.max_age is not null then
            expires := (statement_timestamp() at time zone 'UTC' + one.max_age) at time zone 'UTC';
        end if;
        insert into postrider.deliveries
               (id, event_id, channel, owner, subject, destination, payload, ready_at, expires_at, metadata, traceparent,
                recorded_on)
        values (one.id, event, one.channel, one.owner, one.subject, one.destination, coalesce(one.payload, 'null'),
                clock_timestamp(), expires, one.metadata, one.traceparent,
                case when postrider.is_urgent_mail(one.channel) then postrider.call_this_database() end);
        return array[one.id];
    end if;

    utc_now := statement_timestamp() at time zone 'UTC';
    ids := '{}';
    foreach one in array wanted loop
        ids := array_append(ids, one.id);
        has_order := has_order or one.ordering_key is not null;
        has_dedup := has_dedup or one.dedup_key is not null;
    end loop;
    if has_dedup and cardinality(wanted) > 1 then
        -- A dedup key may need a second try, and must not keep a later key meanwhile. So each gets a call of its own.
        perform postrider.record_deliveries(event, array(select w from unnest(wanted) w where w.dedup_key is null));
        for nth in
            select w.ordinality from unnest(wanted) with ordinality w
             where w.dedup_key is not null
             order by w.channel collate "C", w.dedup_key collate "C", w.ordinality
        loop
            ids[nth] := (postrider.record_deliveries(event, wanted[nth:nth]))[1];
        end loop;
        return ids;
    end if;
    if has_order then
        for key in
            select k.channel, k.ordering_key, k.members, p.last_ordinal - cardinality(k.members) as before, p.waits, p.held_until
              from (select w.channel, w.ordering_key, array_agg(w.ordinality order by w.ordinality) as members
                      from unnest(wanted) with ordinality w
                     where w.ordering_key is not null
                     group by w.channel, w.ordering_key
                     order by w.channel collate "C", w.ordering_key collate "C") k
             cross join lateral postrider.draw_ordinals(k.channel, k.ordering_key, cardinality(k.members)) p
        loop
            latest := case when key.waits then postrider.last_age_start(key.channel, key.ordering_key) end;
            for place in 1 .. cardinality(key.members) loop
                nth := key.members[place];
                ordinals[nth] := key.before + place;
                waits[nth] := key.waits or place > 1;
                held[nth] := key.held_until;
                ages_from[nth] := latest;
                if (wanted[nth]).ages_from_due then
                    latest := greatest(latest, (utc_now + (wanted[nth]).delay) at time zone 'UTC');
                end if;
            end loop;
        end loop;
    end if;
    while cardinality(wanted) > 0 loop
        if has_dedup and one.replaces then
            token := postrider.cancel_replaced(one.channel, one.dedup_key);
        elsif has_dedup then
            select f.waiting, f.free_token into waiting, token from postrider.find_duplicate(one.channel, one.dedup_key) f;
            if waiting is not null then
                return array[waiting];
            end if;
        end if;
        insert into postrider.deliveries
               (id, event_id, channel, owner, subject, ordering_key, ordinal, claimable, dedup_key, dedup_after, destination,
                payload, status_since, due_at, ready_at, expires_at, metadata, traceparent, recorded_on)
        select w.id, event, w.channel, w.owner, w.subject, w.ordering_key, ordinals[w.ordinality],
               waits[w.ordinality] is not true, w.dedup_key, token, w.destination,
               coalesce(w.payload, 'null'), -- Rust passes the fields as JSON, whose null becomes SQL's
               greatest(case when w.ages_from_due then (utc_now + w.delay) at time zone 'UTC' else statement_timestamp() end,
                        ages_from[w.ordinality]),
               due.at, greatest(due.at, (clock_timestamp() at time zone 'UTC' + w.delay) at time zone 'UTC'),
               (utc_now + w.max_age) at time zone 'UTC', w.metadata, w.traceparent,
               case when postrider.is_urgent_mail(w.channel) then postrider.call_this_database() end
          from unnest(wanted) with ordinality w
         cross join lateral (select greatest((utc_now + w.delay) at time zone 'UTC', held[w.ordinality])) as due (at)
            on conflict do nothing;
        get diagnostics inserted = row_count;
        exit when inserted = cardinality(wanted);
        -- Another host may have committed a delivery with this dedup key just now. The next round finds it.
        if has_dedup is not true then
            raise unique_violation using message = 'postrider: a unique index on postrider.deliveries refuses a delivery';
        end if;
    end loop;
    return ids;
end
$$;
$text$;

execute $text$-- Checks one delivery and records it, for the functions that hosts call. The caller needs the privileges on the tables.
create or replace function postrider.record_delivery(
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
    traceparent   text default null,
    event_id      uuid default null
) returns uuid
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_variable
declare
    one postrider.new_delivery;
begin
    if pg_collation_for(channel) <> '"default"' then
        return postrider.record_delivery(
            channel collate "default", owner, destination, payload, subject, ordering_key, dedup_key, delay, max_age,
            metadata, traceparent, event_id);
    end if;
    one := postrider.checked_delivery(
        channel, owner, destination, payload, subject, ordering_key, dedup_key, delay, max_age, metadata, traceparent);
    return (postrider.record_deliveries(coalesce(event_id, one.id), array[one]))[1];
end
$$;
$text$;

execute $text$-- Inserts one delivery that is due now and has no ordering key, and wakes its channel at the commit. It does in one statement what
-- schedule and record_deliveries do for such a delivery. With `replaced_key`, the delivery replaces those with that dedup key.
-- Without `event`, the delivery's id is also its event's. The caller has checked the values and the channel, and needs the
-- privileges on the tables.
--
-- Its callers have fixed the search path and the collation, so it saves the time for both. Any role can call it with another path,
-- and the session keeps what PL/pgSQL has compiled then. Statements are read anew when the path changes, but the types of variables
-- are not: so qualify the type of every variable, as in pg_catalog.uuid.
create or replace function postrider.record_one(
    new_id uuid, of_channel text, of_owner text, of_subject text, to_destination text, new_payload jsonb, max_age interval,
    new_metadata jsonb, trace text, replaced_key text, event uuid
) returns uuid
    language plpgsql volatile
as $$
declare
    expires pg_catalog.timestamptz;
    woken   pg_catalog.bool;
    token   pg_catalog.uuid;
begin
    if max_age is not null then
        -- In the caller's time zone, a day may not have 24 hours.
        expires := (statement_timestamp() at time zone 'UTC' + max_age) at time zone 'UTC';
    end if;

    if replaced_key is null then
        insert into postrider.deliveries
               (id, event_id, channel, owner, subject, destination, payload, ready_at, expires_at, metadata, traceparent,
                recorded_on)
        values (new_id, coalesce(event, new_id), of_channel, of_owner, of_subject, to_destination, new_payload, clock_timestamp(), expires,
                new_metadata, trace, case when postrider.is_urgent_mail(of_channel) then postrider.call_this_database() end)
     returning case when (select c.watched_until > statement_timestamp() + interval '1 second'
                            from postrider.channels c where c.name = of_channel) is not true
                    then postrider.wake_channel(postrider.wake_words(of_channel, of_owner)) end into woken;
    else
        loop
            token := postrider.cancel_replaced(of_channel, replaced_key);
            insert into postrider.deliveries
                   (id, event_id, channel, owner, subject, destination, payload, ready_at, expires_at, metadata, traceparent,
                    dedup_key, dedup_after, recorded_on)
            values (new_id, coalesce(event, new_id), of_channel, of_owner, of_subject, to_destination, new_payload, clock_timestamp(), expires,
                    new_metadata, trace, replaced_key, token,
                    case when postrider.is_urgent_mail(of_channel) then postrider.call_this_database() end)
                on conflict do nothing
         returning case when (select c.watched_until > statement_timestamp() + interval '1 second'
                                from postrider.channels c where c.name = of_channel) is not true
                        then postrider.wake_channel(of_channel) end into woken;
            -- Another host may have committed a delivery with this key just now. The next round cancels it.
            exit when found;
        end loop;
    end if;
    return new_id;
end
$$;
$text$;

execute $text$-- Fails an update that breaks a rule of the deliveries, as a check constraint would. The rule is the trigger's condition.
create or replace function postrider.refuse_broken_rule() returns trigger
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
begin
    raise check_violation using
        message = format('postrider: the change of delivery %s breaks the rule %s', new.id, tg_name),
        hint = 'Change deliveries with the command line or the admin page. In psql, \d postrider.deliveries shows the rules.',
        schema = tg_table_schema, table = tg_table_name, constraint = tg_name;
end
$$;
$text$;

execute $text$-- Fails a delivery that this transaction has just recorded, because no sender would take its destination.
create or replace function postrider.refuse_destination(delivery uuid) returns void
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    update postrider.deliveries d set status = 'failed', last_error = 'refused_destination' where d.id = delivery;
end
$$;
$text$;

execute $text$-- Deletes the bodies of `events` that no delivery needs, in a transaction that has deleted or erased deliveries of these events.
--
-- Another transaction may be ending a body's other deliveries, unseen. So erase_overdue looks again at each body that stays.
create or replace function postrider.release_bodies(events uuid[]) returns void
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    if postrider.forget_bodies(events) < cardinality(events) then
        -- With a key of its own, an entry waits for no other session.
        insert into postrider.erasures (due_at, delivery, body)
        select statement_timestamp(), gen_random_uuid(), b.id from postrider.bodies b where b.id = any (events);
    end if;
end
$$;
$text$;

execute $text$-- Ends the holds of these owners, and returns those that were held. If an operator's hold lay over a customer's own,
-- the customer's applies again.
create or replace function postrider.release_owners(of_channel text, owners text[]) returns text[]
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    released text[];
begin
    if pg_collation_for(of_channel) <> '"default"' then
        return postrider.release_owners(of_channel collate "default", owners);
    end if;

    -- The lanes come first, as in the statements that hold and release automatically.
    perform from postrider.delivery_lanes l
      where l.channel = of_channel and l.owner = any (owners)
      order by l.owner
        for no key update;

    with ended as (
        delete from postrider.delivery_holds h
         where h.channel = of_channel and h.owner = any (owners)
     returning h.owner, h.paused_since, h.paused_by),
    paused as (
        insert into postrider.delivery_holds (channel, owner, kind, held_since, held_by)
        select of_channel, e.owner, 'customer', e.paused_since, e.paused_by
          from ended e
         where e.paused_since is not null)
    select array(select e.owner from ended e order by e.owner) into released;
    return released;
end
$$;
$text$;

execute $text$-- The state of deliveries in the order of `ids`, without their payloads and destinations. A deleted delivery has no row.
create or replace function postrider.results(ids uuid[])
    returns table (id uuid, channel text, status text, attempts integer, last_error text, owner text, created_at timestamptz,
                   ended_at timestamptz)
    language sql stable security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
    select d.id, d.channel, d.status, d.attempt, d.last_error, d.owner, d.created_at,
           case when d.status <> 'pending' then d.status_since end
      from unnest(ids) with ordinality as wanted (id, nth)
      join postrider.deliveries d on d.id = wanted.id
     order by wanted.nth
$$;
$text$;

execute $text$-- Returns when a new delivery is due, and wakes the claimers at the commit if that is now. A caller whose deliveries
-- cannot be fetched passes a delay of at most 3599 days, so that a longer one is refused.
create or replace function postrider.schedule(of_channel text, delay interval, max_age interval) returns timestamptz
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
declare
    oldest  interval;
    watched boolean;
begin
    if pg_collation_for(of_channel) <> '"default"' then
        return postrider.schedule(of_channel collate "default", delay, max_age);
    end if;
    select c.max_age, c.watched_until > statement_timestamp() + interval '1 second'
      into oldest, watched
      from postrider.channels c
     where c.name = of_channel;
    if not found then
        oldest := postrider.built_in_max_age(of_channel);
        if oldest is null then
            raise exception 'postrider: there is no channel %', coalesce(left(of_channel, 80), 'null')
                using errcode = 'invalid_parameter_value',
                      hint = 'Start the program that serves it once. These are known: '
                             || coalesce((select string_agg(c.name, ', ' order by c.name) from postrider.channels c), 'none') || '.';
        end if;
    end if;
    if delay > interval '0' then
        -- A delay of ten years is deliberate: the delivery waits to be fetched, and is due at its maximum age to fail then.
        if delay >= interval '3600 days' then
            delay := least(schedule.max_age, oldest);
        elsif delay >= schedule.max_age then
            raise exception 'postrider: the delay reaches the maximum age of % s, so the delivery would never be sent',
                    trim_scale(extract(epoch from schedule.max_age))
                using errcode = 'invalid_parameter_value', hint = 'max_age counts from the call. Add the delay to it, or leave it out.';
        elsif delay >= interval '3599 days' then
            raise exception 'postrider: the delay is too long' using errcode = 'invalid_parameter_value', hint = 'Use less than 3599 days.';
        end if;
        -- In the caller's time zone, a day may not have 24 hours.
        return (statement_timestamp() at time zone 'UTC' + delay) at time zone 'UTC';
    end if;
    -- Transactions that notify commit one after another, so a busy channel is watched instead. They also cannot be prepared.
    if watched is not true then
        watched := postrider.wake_channel(of_channel);
    end if;
    return statement_timestamp();
end
$$;
$text$;

execute $text$-- Makes an account the subject of deliveries that the caller has locked, so that a search for that subject finds them.
create or replace function postrider.set_subject(ids uuid[], account uuid) returns void
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    update postrider.deliveries d set subject = account::text where d.id = any (ids);
end
$$;
$text$;

execute $text$-- Runs a statement that returns one JSON value, with the caller's own privileges and with `parameters` as $1. Returns
-- {"value": ...}, or {"error": ...} after it has undone the statement, so the caller's transaction stays usable.
--
-- The packages for Python and Node.js make every call through this function. A savepoint of their own would take three
-- statements, and the host's statements on the same connection can come in between: a rollback to the savepoint would
-- undo them, and a call could run after the host's rollback.
create or replace function postrider.try_call(statement text, parameters text[]) returns jsonb
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
declare
    value   jsonb;
    message text;
    detail  text;
    hint    text;
begin
    if pg_collation_for(statement) <> '"default"' then
        return postrider.try_call(statement collate "default", parameters);
    end if;
    execute statement into value using parameters;
    return jsonb_build_object('value', value);
exception
    -- After a deadlock or a serialization failure, the host must repeat its whole transaction.
    when transaction_rollback then
        raise;
    when others then
        get stacked diagnostics message = message_text, detail = pg_exception_detail, hint = pg_exception_hint;
        return jsonb_build_object(
            'error', jsonb_build_object('code', sqlstate, 'message', message, 'detail', detail, 'hint', hint));
end
$$;
$text$;

execute $text$-- Trigger at the commit of a transaction that left a row of delivery_orderings lagging. The role that commits may have no
-- privilege on any table.
create or replace function postrider.update_lagging_key() returns trigger
    language plpgsql security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    update postrider.delivery_orderings o set draws = 0
     where o.channel = new.channel and o.ordering_key = new.ordering_key and o.draws >= 16;
    return null;
end
$$;
$text$;

execute $text$-- Adds an attempt that has just ended to a delivery's history, and keeps the latest 20. This is the only writer of the format,
-- which src/queue/outcome/history.rs reads. The cause of a TLS error follows the error, after a space.
create or replace function postrider.with_attempt(
    history text[], attempt integer, took integer, outcome text, replica text, error text, code smallint
) returns text[]
    language plpgsql stable parallel safe set search_path = pg_catalog, pg_temp
as $$
begin
    if pg_collation_for(outcome) <> '"default"' then
        return postrider.with_attempt(history, attempt, took, outcome collate "default", replica, error, code);
    end if;
    return (array_append(history, concat_ws(
        ' ', attempt, (extract(epoch from statement_timestamp()) * 1000)::bigint, took, outcome, replica, error,
        case when error is not null then code end)))[greatest(1, cardinality(history) - 18):];
end
$$;
$text$;

execute $text$-- Holds the endpoints of a customer that is held, or releases those of one that no longer is. Returns the endpoints
-- that it changed. Claims know only owners, so each endpoint gets a hold of its own, which names the customer. Only
-- webhooks have customers.
create or replace function postrider.apply_customer_hold(
    of_channel text, of_customer text, only_endpoint uuid, is_recheck boolean) returns text[]
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    author    text;
    endpoints text[];
begin
    if pg_collation_for(of_channel) <> '"default"' then
        return postrider.apply_customer_hold(of_channel collate "default", of_customer, only_endpoint, is_recheck);
    end if;
    if of_channel <> 'webhook' then
        return '{}';
    end if;

    select h.held_by into author
      from postrider.delivery_holds h
     where h.channel = 'webhook' and h.owner = of_customer and h.kind = 'operator';
    -- One endpoint has statements of its own, because a plan for both cases would read the whole customer for each row of an
    -- import. Planner hint: `is true` rules out the index by customer.
    if not found then
        if only_endpoint is null then
            endpoints := array(select h.owner from postrider.delivery_holds h where h.customer = of_customer);
        else
            endpoints := array(
                select h.owner from postrider.delivery_holds h
                 where h.channel = 'webhook' and h.owner = only_endpoint::text and (h.customer = of_customer) is true);
        end if;
        return case when endpoints = '{}' then endpoints else postrider.release_owners('webhook', endpoints) end;
    end if;

    -- A role may hold owners without reading endpoints. The trigger check_customer_hold then covers them at the commit.
    if not has_table_privilege('postrider.webhook_endpoints', 'select') then
        return '{}';
    end if;

    if only_endpoint is null then
        endpoints := array(select e.id::text from postrider.webhook_endpoints e where e.owner = of_customer);
    else
        endpoints := array(
            select e.id::text from postrider.webhook_endpoints e where e.id = only_endpoint and (e.owner = of_customer) is true);
    end if;
    return postrider.hold_with_customer('webhook', of_customer, endpoints, author, is_recheck);
end
$$;
$text$;

execute $text$-- The fields that a built-in template needs, or null for any other template.
create or replace function postrider.built_in_fields(template text) returns text[]
    language plpgsql immutable parallel safe set search_path = pg_catalog, pg_temp
as $$
begin
    if pg_collation_for(template) <> '"default"' then
        return postrider.built_in_fields(template collate "default");
    end if;
    return case template
        when 'verification_link' then '{handle,link}'
        when 'recovery_link' then '{handle,link,expires_at}'
        when 'account_secured' then '{handle,page,done}'
        when 'account_recovered' then '{handle,page}'
        when 'address_added' then '{handle,page}'
        when 'address_removed' then '{handle,page}'
        when 'address_replaced' then '{handle,page}'
        when 'passkey_added' then '{handle,page,passkey}'
        when 'passkey_removed' then '{handle,page,passkey}'
        when 'new_sign_in' then '{handle,page,device}'
        when 'alert' then '{handle,page,title,text}'
        when 'announcement' then '{handle,page,subject,text}'
    end;
end
$$;
$text$;

execute $text$-- Makes a common call for Rust's `Statement`, and returns the ids of the deliveries. `given` has one JSON object with
-- all arguments. call_with_texts says why these functions exist. Like record_one, it fixes no search path.
create or replace function postrider.call_with_json(function text, given text[]) returns jsonb
    language plpgsql volatile
as $$
declare
    ids pg_catalog.jsonb;
begin
    if function = 'send_mail' then
        select to_jsonb(postrider.send_mail(
                   recipients => m.recipients, subject => m.subject, text => m.text, html => m.html, sender => m.sender,
                   reply_to => m.reply_to, headers => m.headers, template => m.template, fields => m.fields,
                   language => m.language, mime => decode(m.mime, 'base64'), sealed => decode(m.sealed, 'base64'),
                   max_age => m.max_age, dedup_key => m.dedup_key, account => m.account, delay => m.delay,
                   traceparent => m.traceparent, attachments => m.attachments, bulk => m.bulk, replace => m.replace,
                   reference => m.reference))
          into ids
          from json_to_record(given[1]::json) as m (
                   recipients text[], subject text, text text, html text, sender text, reply_to text, headers jsonb,
                   template text, fields jsonb, language text, mime text, sealed text, max_age interval, dedup_key text,
                   account text, delay interval, traceparent text, attachments jsonb, bulk boolean, replace boolean,
                   reference text);
    elsif function = 'send_webhook' then
        select case when postrider.send_webhook(
                             owner => m.owner, type => m.type, data => m.data::jsonb, delay => m.delay,
                             traceparent => m.traceparent, reference => m.reference) >= 0
                    then to_jsonb(postrider.last_delivery_ids()) end
          into ids
          from json_to_record(given[1]::json) as m (
                   owner text, type text, data text, delay interval, traceparent text, reference text);
    elsif function = 'log_out_client' then
        select jsonb_build_array(postrider.log_out_client(
                   client => m.client, uri => m.uri, subject => m.subject, session => m.session,
                   algorithm => m.algorithm, traceparent => m.traceparent))
          into ids
          from json_to_record(given[1]::json) as m (
                   client text, uri text, subject text, session text, algorithm text, traceparent text);
    elsif function = 'log_out' then
        select case when postrider.log_out(
                             subject => m.subject, session => m.session, client => m.client,
                             traceparent => m.traceparent) >= 0
                    then to_jsonb(postrider.last_delivery_ids()) end
          into ids
          from json_to_record(given[1]::json) as m (subject text, session text, client text, traceparent text);
    else
        raise exception 'postrider: call_with_json cannot call %', function using errcode = 'invalid_parameter_value';
    end if;
    return ids;
end
$$;
$text$;

execute $text$-- Makes a common call for the packages for Python and Node.js, and returns its result. try_call plans its statement at
-- each call, which is costly for a function with many defaults. The statements here keep their plans.
--
-- `given` has the arguments as texts. Null, or the end of the array, means the default. Each argument that a statement
-- names costs time, so common mail has short forms. Released packages rely on each form, so never change one. A new
-- form needs a function with a new name, because the packages only ask whether this one exists.
--
-- It runs inside try_call, so it fixes neither the search path nor the collation. The rule in the head of record_one applies. It has
-- only its caller's privileges. Each statement has a `from`, because PL/pgSQL checks the privileges of a plain expression only once
-- in a transaction, and the role can change in between.
create or replace function postrider.call_with_texts(form text, given text[]) returns jsonb
    language plpgsql volatile
as $$
declare
    result pg_catalog.jsonb;
begin
    if form = 'mail' then
        select to_jsonb(postrider.send_mail(
            recipients => given[1]::text[], subject => given[2], text => given[3], html => given[4], sender => given[5],
            max_age => given[6]::interval))
          into result from (select) once;
    elsif form = 'sealed mail' then
        select to_jsonb(postrider.send_mail(
            recipients => given[1]::text[], sealed => given[2]::bytea, max_age => given[3]::interval,
            sender => given[4], headers => given[5]::jsonb, account => given[6], reference => given[7]))
          into result from (select) once;
    elsif form = 'webhook' then
        select to_jsonb(postrider.send_webhook(
            owner => given[1], type => given[2], data => given[3]::jsonb,
            delay => coalesce(given[4]::interval, interval '0'), traceparent => given[5], reference => given[6]))
          into result from (select) once;
    elsif form = 'client logout' then
        select to_jsonb(postrider.log_out_client(
            client => given[1], uri => given[2], subject => given[3], session => given[4], algorithm => given[5],
            traceparent => given[6]))
          into result from (select) once;
    elsif form = 'logout' then
        select to_jsonb(postrider.log_out(
            subject => given[1], session => given[2], client => given[3], traceparent => given[4]))
          into result from (select) once;
    elsif form = 'any mail' then
        select to_jsonb(postrider.send_mail(
            recipients => given[1]::text[], sealed => given[2]::bytea, max_age => given[3]::interval,
            dedup_key => given[4], replace => coalesce(given[5]::boolean, false), sender => given[6],
            headers => given[7]::jsonb, account => given[8], reference => given[9], traceparent => given[10],
            subject => given[11], text => given[12], html => given[13], template => given[14],
            fields => given[15]::jsonb, language => given[16], mime => given[17]::bytea, reply_to => given[18],
            attachments => given[19]::jsonb, bulk => coalesce(given[20]::boolean, false),
            delay => coalesce(given[21]::interval, interval '0')))
          into result from (select) once;
    else
        raise exception 'postrider: call_with_texts has no form %', form using errcode = 'invalid_parameter_value';
    end if;
    return result;
end
$$;
$text$;

execute $text$-- The channel that sends bulk mail. That is `announcement`, unless the running replicas could
-- send a mail only in `email`: hosts in Rust that did not give both channels the same mailer.
create or replace function postrider.channel_of_bulk_mail() returns text
    language plpgsql stable set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    return case when (select bool_or((r.channels #> '{announcement,offers}' = r.channels #> '{email,offers}'
                                      and r.channels #> '{announcement,settings}' = r.channels #> '{email,settings}') is true)
                        from postrider.replicas r
                       where r.seen_at > statement_timestamp() - interval '15 seconds'
                         and r.channels #> '{email,offers}' ? 'domains') is false
                then 'email' else 'announcement' end;
end
$$;
$text$;

execute $text$-- Trigger after an endpoint is added or gets another customer, and after a hold of webhooks begins or ends.
--
-- A transaction that adds an endpoint and one that holds its customer cannot see each other. A lock from the first
-- statement on would make the customer's request wait for billing's transaction. So both check again when they commit,
-- one after the other, and the later one sees the earlier. Above READ COMMITTED it does not, which the manual states as
-- a limit.
--
-- It runs with its owner's privileges, because a role may add endpoints without any right to holds.
create or replace function postrider.check_customer_hold() returns trigger
    language plpgsql security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    is_at_commit boolean := tg_argv[0] = 'at commit';
    -- One lock for all customers, because a lock for each could fill the server's lock table during an import.
    lock_key     bigint := hashtextextended('postrider holds of customers', 0);
    endpoint     uuid;
    is_locked    boolean;
begin
    if tg_op = 'UPDATE' and old.owner = new.owner then
        return null;
    end if;
    if tg_table_name = 'webhook_endpoints' then
        endpoint := new.id;
    end if;

    -- The backlog is the former customer's, so the endpoint stays held. That customer's release no longer ends it.
    if tg_op = 'UPDATE' and not is_at_commit then
        perform postrider.hold_without_customer('webhook', endpoint::text);
    end if;

    -- `set constraints all immediate` keeps the lock for a whole transaction. So the wait has a deadline, and joins no
    -- queue.
    while is_at_commit loop
        is_locked := case when endpoint is null then pg_try_advisory_xact_lock(lock_key)
                          else pg_try_advisory_xact_lock_shared(lock_key) end;
        exit when is_locked or clock_timestamp() > statement_timestamp() + interval '900 ms';
        perform pg_sleep(0.005);
    end loop;

    perform postrider.apply_customer_hold('webhook', coalesce(new.owner, old.owner), endpoint, is_at_commit);
    return null;
end
$$;
$text$;

execute $text$-- Refuses attachments that the sender would refuse. src/channels/mail/message/attachment.rs has the same rules.
create or replace function postrider.check_mail_attachments(attachments jsonb) returns void
    language plpgsql immutable strict set search_path = pg_catalog, pg_temp
as $$
declare
    token  constant text := '[!#$%&''*+.0-9A-Z^_`a-z{|}~-]+';
    one    jsonb;
    nth    integer := 0;
    digits text;
    bytes  bytea;
begin
    if jsonb_typeof(attachments) <> 'array' or attachments @? 'strict $ ? (@.size() > 100)' then
        raise exception 'postrider: attachments is not a list of at most 100 files'
            using errcode = 'invalid_parameter_value', hint = 'Pass [{"filename": "invoice.pdf", "content": "…base64…"}].';
    end if;
    for one in select jsonb_array_elements(attachments) loop
        nth := nth + 1;
        if (case when jsonb_typeof(one) = 'object' then
                jsonb_typeof(one -> 'filename') = 'string' and jsonb_typeof(one -> 'content') = 'string'
                and one - '{filename,content,content_type,content_id}'::text[] = '{}'
                and not one @? 'strict $.* ? (@.type() != "string" && @.type() != "null")' end) is not true then
            raise exception 'postrider: attachment number % is malformed', nth
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass an object with the texts filename and content, and if you like content_type and content_id.';
        end if;
        if octet_length(one ->> 'filename') not between 1 and 255 or one ->> 'filename' ~ E'[[:cntrl:]\\u2028\\u2029]' then
            raise exception 'postrider: the filename of attachment number % is empty, too long or not one line', nth
                using errcode = 'invalid_parameter_value', hint = 'Pass 1 to 255 bytes without a control character.';
        end if;
        if octet_length(one ->> 'content_type') > 200
           or nullif(one ->> 'content_type', '') collate "C" !~ format('^%1$s/%1$s( *; *%1$s=(%1$s|"[ !#-:<-[^-~]*"))*$', token) then
            raise exception 'postrider: the content_type of attachment number % is not a media type', nth
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass up to 200 bytes, such as application/pdf or text/calendar; method=REQUEST.';
        end if;
        if octet_length(one ->> 'content_id') > 200 or one ->> 'content_id' collate "C" !~ '^[!-;=?-~]{0,200}$' then
            raise exception 'postrider: the content_id of attachment number % is malformed', nth
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass what follows cid: in the HTML, such as logo. Use up to 200 ASCII characters without <, > or a space.';
        end if;
        -- A pattern would be slow for megabytes. The error of decode would repeat a character of the content.
        digits := rtrim(one ->> 'content', E' \t\r\n');
        begin
            bytes := decode(digits, 'base64');
        exception when invalid_parameter_value then
            bytes := null;
        end;
        -- decode also takes padding in the middle.
        if bytes is null or substr(digits collate "C", nullif(strpos(digits collate "C", '='), 0)) not in ('=', '==') then
            raise exception 'postrider: the content of attachment number % is not base64', nth
                using errcode = 'invalid_parameter_value', hint = 'Pass encode(bytes, ''base64'').';
        end if;
    end loop;
end
$$;
$text$;

execute $text$-- Refuses the arguments of send_mail from which no message can be made. Returns the fields of a template as they are stored.
-- No error repeats the content, because errors end up in logs. The short way of send_mail skips this function, so a new rule may
-- need a bound there.
create or replace function postrider.check_mail_content(
    subject text, text text, html text, sender text, reply_to text, headers jsonb, template text, fields jsonb, language text,
    mime bytea, sealed bytea, attachments jsonb
) returns jsonb
    language plpgsql stable set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_variable
declare
    -- The format's version, key id, nonce and tag, and the byte that tells MIME from JSON.
    seal_bytes  constant integer := 38;
    is_one_kind boolean;
    notice      jsonb;
begin
    if pg_collation_for(subject) <> '"default"' then
        return postrider.check_mail_content(
            subject collate "default", text, html, sender, reply_to, headers, template, fields, language, mime, sealed, attachments);
    end if;
    if mime is not null then
        is_one_kind := num_nonnulls(subject, text, html, reply_to, headers, template, fields, language, sealed, attachments) = 0;
    elsif sealed is not null then
        is_one_kind := num_nonnulls(subject, text, html, reply_to, headers, language, attachments) = 0
            and (fields is null or template is not null);
    elsif template is not null then
        is_one_kind := coalesce(subject, text, html) is null;
    else
        is_one_kind := subject is not null and coalesce(text, html) is not null and fields is null and language is null;
    end if;
    if not is_one_kind then
        raise exception 'postrider: a mail needs exactly one kind of content'
            using errcode = 'invalid_parameter_value',
                  hint = 'Pass a subject with text or html, or a template with its fields and language, or mime, or sealed. '
                         'With the last two, reply_to, headers and attachments belong inside.';
    end if;
    if coalesce(sender, reply_to) is not null then
        if greatest(octet_length(sender), octet_length(reply_to)) > 998
           or (sender is not null and postrider.mail_address(sender) is null)
           or (reply_to is not null and postrider.mail_address(reply_to) is null) then
            raise exception 'postrider: sender or reply_to is not an e-mail address'
                using errcode = 'invalid_parameter_value', hint = 'Pass one address, as ada@example.com or Ada <ada@example.com>. Quote a name that contains @.';
        end if;
    end if;
    if octet_length(subject) > 998 or subject ~ E'[[:cntrl:]\\u2028\\u2029]' then
        raise exception 'postrider: the subject has a line break, a control character or over 998 bytes'
            using errcode = 'invalid_parameter_value', hint = 'Pass one line of text.';
    end if;
    if attachments is not null then
        perform postrider.check_mail_attachments(attachments);
    end if;
    if sealed is not null then
        if octet_length(sealed) < seal_bytes or substring(sealed for 1) <> decode('01', 'hex') then
            raise exception 'postrider: sealed is not a sealed message'
                using errcode = 'invalid_parameter_value', hint = 'Pass its bytes, not hex or base64. The first byte is 1.';
        end if;
    elsif headers is not null then
        perform postrider.check_mail_headers(headers);
    end if;
    if template is not null then
        if template !~ '^[a-z0-9][a-z0-9_-]{0,63}$' or jsonb_typeof(fields) <> 'object'
           or octet_length(language) > 1000
           -- One tag, or a list as in Accept-Language.
           or (language || ',') !~ '^( *([A-Za-z]{2,8}([-_][0-9A-Za-z]{1,8}){0,4}|[*])( *; *[Qq]=[01]([.][0-9]*)?)? *,)+$' then
            raise exception 'postrider: the template, its fields or its language is malformed'
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass a name such as team_invitation, a JSON object, and a language such as de or de-CH.';
        end if;
    end if;
    -- Beside a seal, the fields are blank, so only their shape can be checked.
    if template is not null and sealed is null then
        if template in ('verification_link', 'recovery_link') then
            raise exception 'postrider: the template % has a secret link, which must not be stored in clear', template
                using errcode = 'invalid_parameter_value', hint = 'Seal the template and its fields, and pass them as sealed.';
        end if;
        notice := postrider.checked_notice(template, fields);
    end if;
    -- The sender's domain is not checked. Frameworks hide the error of a reset, so its mail must wait instead.
    if template is not null and notice is null then
        perform postrider.check_mail_offered(null, template, fields);
    end if;
    if mime is not null then
        perform postrider.sender_of_mime(mime);
    end if;
    return coalesce(notice, fields);
end
$$;
$text$;

execute $text$-- Refuses extra headers that could change the structure, the route or the origin of a message. message/extra_headers.rs has
-- the same rules in Rust, because SQL cannot look into a sealed mail.
create or replace function postrider.check_mail_headers(headers jsonb) returns void
    language plpgsql immutable set search_path = pg_catalog, pg_temp set jit = off
as $$
declare
    header    record;
    is_object boolean;
begin
    if jsonb_typeof(headers) <> 'object' then
        raise exception 'postrider: the headers are not a JSON object'
            using errcode = 'invalid_parameter_value', hint = 'Pass names and texts, such as {"X-Tenant": "acme"}.';
    end if;
    if (select count(*) > 30 or count(*) > count(distinct lower(k.name))
          from (select jsonb_object_keys(headers) limit 31) as k (name)) then
        raise exception 'postrider: there are over 30 headers, or one name stands twice'
            using errcode = 'invalid_parameter_value', hint = 'Names that differ only in case are the same.';
    end if;
    for header in select h.key, lower(h.key collate "C") as name, h.value #>> '{}' as value, jsonb_typeof(h.value) as type
                    from jsonb_each(headers) h
    loop
        if header.name !~ '^x-(?!envelope|forwarded|origina|received)[a-z0-9-]{1,60}$'
           and header.name <> all ('{auto-submitted,content-language,feedback-id,importance,in-reply-to,list-id,list-unsubscribe,'
                                   'list-unsubscribe-post,precedence,references}') then
            raise exception 'postrider: the header % is not allowed', to_json(left(header.key, 80))
                using errcode = 'invalid_parameter_value',
                      hint = 'Use a name that begins with X- and says nothing about the route, or Auto-Submitted, '
                             'Content-Language, Feedback-ID, Importance, In-Reply-To, List-Id, List-Unsubscribe, '
                             'List-Unsubscribe-Post, Precedence or References.';
        end if;
        if header.type <> 'string' or octet_length(header.value) not between 1 and 900
           or header.value ~ E'[[:cntrl:]\\u2028\\u2029]' or (header.name !~ '^x-' and header.value ~ '[^ -~]') then
            raise exception 'postrider: the value of the header % is not allowed', header.key
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass a text of one line with 1 to 900 bytes. Only headers that begin with X- may have more than ASCII.';
        end if;
        -- SendGrid takes options from this header, but also recipients.
        if header.name = 'x-smtpapi' then
            begin
                is_object := json_typeof(header.value::json) = 'object';
            exception when data_exception then
                is_object := false;
            end;
            if not is_object or header.value ~ '[^ -~]|=[?]'
               or replace(header.value, ' ', '') ~* E'"(to|b?cc)":|\\\\u00[4-7]' then
                raise exception 'postrider: the value of the header % is not allowed', header.key
                    using errcode = 'invalid_parameter_value',
                          hint = 'Pass a JSON object in ASCII, without =?, an escaped ASCII letter, or the keys to, cc and bcc.';
            end if;
        end if;
    end loop;
end
$$;
$text$;

execute $text$-- Refuses a sender's domain that no running replica has. If none runs, the call cannot know, and the mail waits for
-- a replica that has it. Each send checks again. Only the HTTP API passes a sender, because its caller sees the refusal.
--
-- It also refuses fields that the template cannot render. It judges only their shape, because the fields of sealed mail
-- come with their values blanked.
create or replace function postrider.check_mail_offered(sender text, template text, fields jsonb) returns void
    language plpgsql stable set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    domain   text := lower(substring(sender collate "C" from '@([^@>[:space:]]+)>?[[:space:]]*$'));
    built_in text[];
    wrong    text;
    offers   jsonb[];
    version  record;
begin
    if pg_collation_for(sender) <> '"default"' then
        perform postrider.check_mail_offered(sender collate "default", template, fields);
        return;
    end if;
    if sender ~ '[^ -~]' then
        -- The invisible characters of a pasted sender are no part of its domain.
        domain := coalesce(lower(split_part(postrider.mail_address(sender), '@', -1) collate "C"), domain);
    end if;
    if template is not null then
        fields := coalesce(fields, '{}');
        if fields @? 'strict $.**{100}' or fields @? 'strict $.** ? (@ > 1e308 || @ < -1e308)' then
            raise exception 'postrider: the fields are nested 100 levels deep, or have a number above 1e308'
                using errcode = 'invalid_parameter_value', hint = 'Pass only what the template shows, and long numbers as texts.';
        end if;
        built_in := postrider.built_in_fields(template);
    end if;
    if built_in is not null then
        select f.name into wrong
          from unnest(built_in || case when template = 'announcement' then '{unsubscribe}'::text[]
                                       when 'page' = any (built_in) then '{at,undo,alerts}' end) as f (name)
         where case when coalesce(fields -> f.name, 'null') = 'null' then f.name = any (built_in)
                    when f.name = 'done' then
                        jsonb_typeof(fields -> f.name) <> 'array' or fields @? 'strict $.done[*] ? (@.type() != "string")'
                    else jsonb_typeof(fields -> f.name) <> 'string' end
         limit 1;
        if wrong is not null then
            raise exception 'postrider: the template % needs another value for the field %', template, wrong
                using errcode = 'invalid_parameter_value', detail = format('It needs %s.', array_to_string(built_in, ', ')),
                      hint = case wrong when 'done' then 'It is a list of texts.' else 'It is a text.' end;
        end if;
        -- Every replica has it.
        template := null;
    end if;
    if domain is null and template is null then
        return;
    end if;
    select array_agg(r.channels #> '{email,offers}') into offers
      from postrider.replicas r
     where r.seen_at > statement_timestamp() - interval '15 seconds' and r.channels #> '{email,offers}' ? 'domains';
    if offers is null then
        return;
    end if;
    -- SQL cannot convert an international domain or a literal. If a replica allows any of these, the send checks them.
    if domain is not null and not exists (
           select from unnest(offers) as o (offer)
            where o.offer -> 'domains' ?| array[domain, '*'] or (domain ~ '[^0-9a-z.-]' and o.offer ->> 'domains' ~ 'xn--|"[[]')) then
        raise exception 'postrider: mail from the domain % is not allowed', domain
            using errcode = 'invalid_parameter_value',
                  hint = format('Choose another sender, or start `postrider serve` with --mail-domain %s.', domain);
    end if;
    if template is null then
        return;
    end if;
    -- While a template changes, the fields must fit one of its versions.
    with offered as (
        select distinct o.offer -> ('template ' || template) as names, o.offer -> ('shape ' || template) ->> 0 as shape
          from unnest(offers) as o (offer)
         where o.offer ? ('template ' || template))
    select o.names, fields ?& array(select jsonb_array_elements_text(o.names)) as has_names, u.place, u.kind into version
      from offered o
     cross join lateral postrider.unfit_field(o.shape::jsonb, fields) u
     order by has_names desc, u.place nulls first
     limit 1;
    if not found then
        -- The template may be deployed next. Frameworks hide the error of a reset, so its mail must wait instead.
        return;
    end if;
    if not version.has_names then
        raise exception 'postrider: the template % needs the fields %', template, version.names
            using errcode = 'invalid_parameter_value', hint = 'Pass each of them, with null if it has no value.';
    end if;
    if version.place is not null then
        raise exception 'postrider: the template % needs % in the field %', template,
                case version.kind when 'list' then 'a list' when 'object' then 'an object'
                                  when 'value' then 'a text, number or boolean' else 'a value' end, version.place
            using errcode = 'invalid_parameter_value',
                  hint = format('Pass it as %s.json does, or null if it has no value.', template);
    end if;
end
$$;
$text$;

execute $text$-- The fields of a built-in notice as they are stored, or null if `template` is no such notice. Wrong fields are an error.
create or replace function postrider.checked_notice(template text, fields jsonb) returns jsonb
    language plpgsql stable set search_path = pg_catalog, pg_temp
    set timezone = 'UTC' set datestyle = 'ISO, MDY'
as $$
declare
    required text[];
    known    text[];
    notice   jsonb := jsonb_strip_nulls(fields);
    happened timestamptz;
    wrong    text;
begin
    if pg_collation_for(template) <> '"default"' then
        return postrider.checked_notice(template collate "default", fields);
    end if;
    required := postrider.built_in_fields(template);
    if required is null or 'link' = any (required) then
        return null;
    end if;
    if jsonb_typeof(notice) is distinct from 'object' then
        raise exception 'postrider: the fields of a template are a JSON object' using errcode = 'invalid_parameter_value';
    end if;
    -- An invalid time is PostgreSQL's own error, which quotes it.
    happened := coalesce((notice ->> 'at')::timestamptz, statement_timestamp());
    if happened not between '1970-01-01Z' and '9999-01-01Z' then
        raise exception 'postrider: the field at is not a time between the years 1970 and 9999'
            using errcode = 'invalid_parameter_value', hint = 'Leave it out for the present time.';
    end if;
    known := required || case template when 'announcement' then '{unsubscribe}'::text[] else '{undo,alerts}' end;
    -- No template shows other fields, and the sender may be unable to read them.
    notice := (notice - array(select jsonb_object_keys(notice - known))) || jsonb_build_object('at', happened);
    select f.name into wrong
      from unnest(known) as f (name)
     where case
               when f.name = 'done' then jsonb_typeof(notice -> f.name) is distinct from 'array'
                   or not notice -> f.name <@ '["sessions_ended", "recoveries_cancelled", "passkeys_removed", "addresses_removed"]'
               when f.name = 'page' then coalesce(notice ->> f.name, '') !~ '^https?://[^[:space:]<>"]+$'
               when f.name in ('undo', 'alerts', 'unsubscribe') then notice ->> f.name !~ '^https?://[^[:space:]<>"]+$'
               else jsonb_typeof(notice -> f.name) is distinct from 'string'
           end
     limit 1;
    if wrong is not null then
        raise exception 'postrider: the template % needs another value for the field %', template, wrong
            using errcode = 'invalid_parameter_value',
                  detail = format('It needs %s.', array_to_string(required, ', ')),
                  hint = case when wrong = 'done' then 'done is a list of sessions_ended, recoveries_cancelled, passkeys_removed and addresses_removed.'
                              when wrong in ('page', 'undo', 'alerts', 'unsubscribe') then 'It is an https URL.'
                              else 'It is a text.' end;
    end if;
    return notice;
end
$$;
$text$;

execute $text$-- The MD5 digest of RFC 1321 as a UUID, for servers that refuse to compute it: see name_digest.
create or replace function postrider.computed_md5(message bytea) returns uuid
    language plpgsql immutable strict parallel safe set search_path = pg_catalog, pg_temp
as $$
declare
    -- Words have 32 bits without a sign. They are kept in bigint, so that no sum overflows.
    mask   constant bigint := 4294967295;
    sines  constant bigint[] := '{
        3614090360, 3905402710, 606105819, 3250441966, 4118548399, 1200080426, 2821735955, 4249261313,
        1770035416, 2336552879, 4294925233, 2304563134, 1804603682, 4254626195, 2792965006, 1236535329,
        4129170786, 3225465664, 643717713, 3921069994, 3593408605, 38016083, 3634488961, 3889429448,
        568446438, 3275163606, 4107603335, 1163531501, 2850285829, 4243563512, 1735328473, 2368359562,
        4294588738, 2272392833, 1839030562, 4259657740, 2763975236, 1272893353, 4139469664, 3200236656,
        681279174, 3936430074, 3572445317, 76029189, 3654602809, 3873151461, 530742520, 3299628645,
        4096336452, 1126891415, 2878612391, 4237533241, 1700485571, 2399980690, 4293915773, 2240044497,
        1873313359, 4264355552, 2734768916, 1309151649, 4149444226, 3174756917, 718787259, 3951481745}';
    shifts constant integer[] := '{7, 12, 17, 22, 5, 9, 14, 20, 4, 11, 16, 23, 6, 10, 15, 21}';
    -- Zeros fill the last block. Its last two words are replaced by the length in bits.
    padded bytea := message || decode('80' || repeat('00', 8 + ((55 - length(message)) & 63)), 'hex');
    words  bigint[] := '{}';
    state  bigint[] := '{1732584193, 4023233417, 2562383102, 271733878}';
    a bigint;
    b bigint;
    c bigint;
    d bigint;
    mixed bigint;
begin
    for at in 0 .. length(padded) - 12 by 4 loop
        words := words || (get_byte(padded, at) | (get_byte(padded, at + 1) << 8) | (get_byte(padded, at + 2) << 16)
                           | (get_byte(padded, at + 3)::bigint << 24));
    end loop;
    words := words || array[(length(message) * 8::bigint) & mask, length(message) >> 29];
    for block in 1 .. cardinality(words) by 16 loop
        a := state[1];
        b := state[2];
        c := state[3];
        d := state[4];
        for step in 0 .. 63 loop
            mixed := ((a + sines[step + 1] + case
                when step < 16 then (d # (b & (c # d))) + words[block + step]
                when step < 32 then (c # (d & (b # c))) + words[block + (5 * step + 1) % 16]
                when step < 48 then (b # c # d) + words[block + (3 * step + 5) % 16]
                else (c # (b | (d # mask))) + words[block + 7 * step % 16] end) & mask) << shifts[step / 16 * 4 + step % 4 + 1];
            a := d;
            d := c;
            c := b;
            -- The bits that were shifted out come in again at the low end.
            b := (b + mixed + (mixed >> 32)) & mask;
        end loop;
        state := array[(state[1] + a) & mask, (state[2] + b) & mask, (state[3] + c) & mask, (state[4] + d) & mask];
    end loop;
    -- Each word is written with its lowest byte first.
    return regexp_replace(encode(int8send(state[1]) || int8send(state[2]) || int8send(state[3]) || int8send(state[4]), 'hex'),
                          '.{8}(..)(..)(..)(..)', E'\\4\\3\\2\\1', 'g')::uuid;
end
$$;
$text$;

execute $text$-- Erases a person, who is named by account, by address or by both. Returns how many deliveries it erased, and how many
-- remain because they must still be sent, together with the rows that are in use. docs/sql.md says what it finds.
create or replace function postrider.erase(
    account  text default null,
    address  text default null,
    channels text[] default '{}',
    out erased    bigint,
    out remaining bigint
)
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
    set enable_bitmapscan = on
as $$
declare
    named     text := nullif(account, '');
    mailbox   text;
    -- The subjects of the person's deliveries. Some hosts use the address as one.
    names     text[];
    mailboxes text[];
    -- Former addresses, each with the time from which its mail is another account's.
    former    jsonb := '{}';
    accounts  uuid[];
    ids       uuid[];
    -- Other people's sealed mail that names the person.
    shared    uuid[];
    goodbyes  uuid[];
    person    uuid;
    announcements bigint := 0;
    has_account boolean := false;
    visible   text;
begin
    if pg_collation_for(account) <> '"default"' then
        select r.erased, r.remaining into erased, remaining from postrider.erase(account collate "default", address, channels) r;
        return;
    end if;
    if greatest(octet_length(account), octet_length(address)) > 8192 then
        raise exception 'postrider: the account or the address for erase has over 8192 bytes'
            using errcode = 'invalid_parameter_value', hint = 'Pass the id of one account, one address or both.';
    end if;
    mailbox := nullif(btrim(address, E' \t\r\n'), '');
    if coalesce(named, mailbox) is null or mailbox !~ '^[^<>]+@[^<>[:space:],]+$' then
        raise exception 'postrider: erase needs an account, an address or both'
            using errcode = 'invalid_parameter_value', hint = 'Pass the address without a name, as ada@example.com.';
    end if;
    if channels && postrider.built_in_channels() then
        raise exception 'postrider: the channels of erase cannot include a built-in one'
            using errcode = 'invalid_parameter_value', hint = 'Name only channels of your own whose subjects are accounts.';
    end if;
    -- Earlier releases stored a pasted address with its invisible characters, so both forms count. But if an account
    -- has the pasted form, the clean one may be another account's. A later call can no longer tell.
    mailboxes := coalesce(postrider.lower_forms(mailbox), '{}');
    visible := nullif(postrider.mail_address(mailbox), mailbox);
    if visible is not null and to_regnamespace('postrider_identity') is not null then
        if exists (select from postrider_identity.email_addresses e
                    where lower(e.address) = any (mailboxes) and e.verified_at is not null and e.removed_at is null
                      and exists (select from postrider_identity.email_addresses other
                                   where lower(other.address) = any (postrider.lower_forms(visible))
                                     and other.verified_at is not null and other.removed_at is null
                                     and other.account_id <> e.account_id)) then
            visible := null;
        end if;
    end if;
    mailboxes := mailboxes || postrider.lower_forms(visible);
    if named is not null and to_regnamespace('postrider_identity') is not null then
        -- Anyone can sign up with another person's address, and then ask to be erased.
        if exists (select from postrider_identity.email_addresses e
                    where lower(e.address) = any (mailboxes) and e.verified_at is not null and e.removed_at is null
                      and e.account_id <> postrider.account_id(named)) then
            raise warning 'postrider: another account has verified this address, so only the account is erased'
                using hint = 'To erase that other account too, pass the address alone.';
            mailbox := null;
            mailboxes := '{}';
        end if;
    end if;
    names := array_remove(array[named, postrider.account_id(named)::text, mailbox], null) || mailboxes;
    if to_regnamespace('postrider_identity') is not null then
        accounts := postrider.account_id(named) || array(
            select e.account_id from postrider_identity.email_addresses e
             where lower(e.address) = any (mailboxes) and e.verified_at is not null and e.removed_at is null);
        ids := postrider.deliveries_of('{announcement}', accounts::text[]);
        -- Of an address that the account has had twice, the later time counts.
        select coalesce(jsonb_object_agg(f.form, coalesce(taken.since, 'infinity') order by e.verified_at), '{}') into former
          from postrider_identity.email_addresses e
         cross join unnest(postrider.lower_forms(e.address)) as f (form)
         cross join lateral (select min(n.verified_at) from postrider_identity.email_addresses n
                              where lower(n.address) = any (postrider.lower_forms(e.address)) and n.account_id <> e.account_id
                                and n.verified_at > e.verified_at
                                -- Planner hint: this is always true. Each side has the condition of one index on the address.
                                and (n.verified_at is not null and n.removed_at is null or n.removed_at is not null)) as taken (since)
         -- Planner hint: `is true` rules out the index of all former addresses.
         where (e.verified_at is not null and e.removed_at is not null) is true and e.account_id = any (accounts);
        select names || p.ids, mailboxes || p.addresses, cardinality(p.ids) > 0 into names, mailboxes, has_account
          from postrider_identity.erase_accounts(postrider.account_id(named), mailbox) as p (ids, addresses);
        -- Announcements have gone with their account.
        select count(distinct a.id) into announcements
          from unnest(ids) as a (id)
         where not exists (select from postrider.deliveries d where d.id = a.id);
    end if;
    if nullif(btrim(address), '') is null and cardinality(mailboxes) = 0 then
        raise warning 'postrider: no address of this account is known, so mail that was recorded without an account stays'
            using hint = 'Call erase again with each address that the person has had.';
    end if;
    -- The indexes give candidates.
    ids := postrider.deliveries_of('{announcement,email}', names) || array(
        with periods (id) as materialized (select p.id from postrider.periods() as p (id))
        select d.id
          from postrider.deliveries d
         where (d.channel = any ('{email,announcement,ssf_poll,ssf_push}')) is true
           and postrider.index_key(d.id, lower(coalesce(d.payload #>> '{message,address}', d.payload #>> '{subject,user,email}')))
               = any (array(select postrider.index_key(p.id, a.address)
                              from periods p, unnest(mailboxes || array(select jsonb_object_keys(former))) as a (address)))
         union all
        select d.id
          from postrider.deliveries d
         where case when d.channel = any ('{email,announcement}')
                    then d.subject <> d.owner or d.payload #> '{message,recipients,1}' is not null
                    else d.channel <> 'webhook' and d.subject is not null end
           and postrider.index_key(d.id, case when d.channel = any ('{email,announcement}')
                                                   and d.payload #> '{message,recipients,1}' is not null then ''
                                              else d.subject end)
               = any (array(select postrider.index_key(p.id, n.name) from periods p, unnest(names) as n (name))));
    -- Sealed mail keeps all recipients until it is sent, because the seal opens only with them. If it names several, it stands under
    -- the empty subject. All deliveries of a call have the same list, so one of them is read.
    shared := array(
        select unnest(calls.ids)
          from (select array_agg(d.id) as ids, bool_or(d.subject = any (names)) as has_name
                  from postrider.deliveries d
                 where case when d.channel = any ('{email,announcement}')
                            then d.subject <> d.owner or d.payload #> '{message,recipients,1}' is not null
                            else d.channel <> 'webhook' and d.subject is not null end
                   and postrider.index_key(d.id, case when d.channel = any ('{email,announcement}')
                                                           and d.payload #> '{message,recipients,1}' is not null then ''
                                                      else d.subject end)
                       = any (array(select postrider.index_key(p.id, '') from postrider.periods() as p (id)))
                   and (d.channel in ('announcement', 'email')) is true
                 group by d.event_id) calls
         where (select calls.has_name or exists (
                       select from jsonb_array_elements_text(d.payload #> '{message,recipients}') as r (recipient)
                        where case when r.recipient ~ '[^ -~]' -- an invisible character can stand inside the address
                                        or exists (select from unnest(mailboxes || array(select jsonb_object_keys(former))) as a (one)
                                                    where strpos(lower(r.recipient), a.one) > 0)
                                   then lower(postrider.mail_address(r.recipient)) = any (mailboxes)
                                        or d.created_at < (former ->> lower(postrider.mail_address(r.recipient)))::timestamptz end)
                  from postrider.deliveries d
                 where d.id = calls.ids[1] and jsonb_typeof(d.payload #> '{message,recipients}') = 'array'));
    select count(*), array_agg(d.id) filter (where m.is_theirs) into remaining, ids
      from postrider.deliveries d
     cross join lateral (
            select case when d.channel in ('announcement', 'email') then
                            d.subject = any (names) or d.owner = any (names)
                            or (lower(d.payload #>> '{message,address}') = any (mailboxes)
                                or d.created_at < (former ->> lower(d.payload #>> '{message,address}'))::timestamptz)
                               -- She may have signed up again. Mail that names no account has its address as its owner.
                               and (named is null or d.status <> 'pending'
                                    or d.owner = postrider.mail_owner(null, d.payload #>> '{message,address}')::text)
                        when d.channel in ('ssf_poll', 'ssf_push') then
                            d.subject = any (names) or lower(d.payload #>> '{subject,user,email}') = any (mailboxes)
                        else d.subject = any (names) end) as m (is_theirs)
     where d.id = any (ids || shared)
       -- The subject of a webhook is a customer, not a person.
       and (d.channel = any (array_remove(postrider.built_in_channels(), 'webhook') || channels)
            -- The subject of a simple message is an account. An earlier call leaves an ordered one without its payload.
            or d.payload ? 'postrider_simple' or (d.destination = 'erased' and d.payload = '{}')) is true
       and (m.is_theirs or d.id in (select unnest(shared)));
    if remaining = 0 and not has_account then
        -- This is no error, because a host repeats the call, and many of its users have had no mail lately.
        raise notice 'postrider: erase found no account and no delivery of this person'
            using hint = 'Pass your own id of the account, not its user name.';
    end if;
    -- Messages that end the person's access elsewhere must still be sent. A later SCIM change replaces a failed one.
    ids := array(
        select d.id
          from postrider.deliveries d
         where d.id = any (ids)
           and case when d.status in ('succeeded', 'cancelled') then false
                    when d.channel = 'backchannel_logout' then d.status = 'pending'
                    when d.channel = 'scim' then
                        d.status = 'pending'
                        or not exists (select from postrider.deliveries later
                                        where later.channel = 'scim' and later.status = 'pending' and later.owner = d.owner
                                          and later.subject = d.subject and (later.created_at, later.id) > (d.created_at, d.id))
                    when d.channel in ('ssf_poll', 'ssf_push') then
                        d.payload -> 'event' = '"account-purged"'
                        or (d.status = 'pending' and d.payload -> 'event' ?| '{session_revoked,account_disabled}')
               end is not true
         order by d.id
           for update);

    -- Any urgent mail without a delay may be her goodbye. But a hold of her mail could keep it, and her address, for ever.
    goodbyes := array(
        select d.id
          from postrider.deliveries d
         where d.id = any (ids) and (d.channel = 'email' and d.status = 'pending') is true
           and d.metadata -> 'delay_seconds' is null
           -- Planner hint: unlike `not exists`, this is always a look-up by the key.
           and (select h.is_probed from postrider.delivery_holds h where h.channel = 'email' and h.owner = d.owner) is not false
           and (select h.address from postrider.delivery_holds h
                 where h.channel = 'email' and h.owner = postrider.mail_owner(null, d.payload #>> '{message,address}')::text) is null);
    if cardinality(goodbyes) > 0 then
        ids := array(select unnest(ids) except select unnest(goodbyes));
        -- Her addresses have gone with her account, so a later call can find this mail only by its subject.
        person := coalesce(postrider.account_id(named), (array_remove(accounts, null))[1]);
        perform postrider.set_subject(array(
            select d.id
              from postrider.deliveries d
             where d.id = any (goodbyes) and person is not null and d.subject = d.owner
               and d.owner = postrider.mail_owner(null, d.payload #>> '{message,address}')::text), person);
    end if;

    perform postrider.erase_deliveries(ids);
    erased := cardinality(ids) + announcements;
    -- This comes last, so that the call waits for nothing while it holds the rows of tokens and holds.
    remaining := remaining - cardinality(ids) + postrider.erase_from_history(
        former || coalesce((select jsonb_object_agg(a.one, 'infinity'::text) from unnest(mailboxes) as a (one)), '{}'));
end
$$;
$text$;

execute $text$-- The part of postrider.erase that replaces addresses by the word "erased": in acts, in the names of tokens, in the filters of plans,
-- in holds, and wherever an author is stored. `addresses` has each address in lower case, with the time until
-- which it was the person's.
--
-- It runs in a host's transaction, so it waits for no row. It returns how many it has skipped.
create or replace function postrider.erase_from_history(addresses jsonb) returns bigint
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
    set enable_bitmapscan = on
as $$
declare
    address text;
    until   timestamptz;
    pattern text;
    ids     uuid[];
    place   record;
    changed bigint;
    skipped bigint := 0;
begin
    -- No longer text is an address, and its pattern could be too complex for the server.
    for address, until in select a.key, a.value from jsonb_each_text(addresses) a where length(a.key) <= 320 loop
        -- It must not be a part of a longer address, such as o'hara@example.com. A hyphen may follow, as in the name of a token.
        pattern := '(?<![[:alnum:]._+-]|[[:alnum:]]'')' || regexp_replace(address, E'[][\\\\^$.|?*+(){}]', E'\\\\\\&', 'g')
                   || '(?![[:alnum:]]|[[:alnum:]-]*[.][[:alnum:]])';

        ids := array(
            select t.id
              from postrider.api_tokens t
             where postrider.address_keys(t.name || ' ' || t.created_by) @> postrider.address_keys(address)
               and t.name || ' ' || t.created_by ~* pattern and t.created_at < until);
        -- The tokens keep working, because anyone can sign up with an address and then ask to be erased. The end of the id keeps
        -- their names unique.
        update postrider.api_tokens t
           set name = regexp_replace(t.name, pattern, 'erased', 'gi')
                      || case when t.name ~* pattern and right(t.name, 13) <> right(t.id::text, 13) then right(t.id::text, 13) else '' end,
               created_by = regexp_replace(t.created_by, pattern, 'erased', 'gi')
         where t.id = any (array(select o.id from postrider.api_tokens o where o.id = any (ids) for update skip locked));
        get diagnostics changed = row_count;
        skipped := skipped + cardinality(ids) - changed;

        ids := array(
            select e.id
              from postrider.events e
             where case when e.is_act
                             or e.kind in ('delivery_retried', 'delivery_cancelled', 'deliveries_retried', 'deliveries_cancelled',
                                           'deliveries_made_due', 'deliveries_moved', 'owner_held', 'owner_released', 'channel_held',
                                           'channel_released')
                        then strpos(e.payload::text, '@') > 0 end
               and postrider.address_keys(regexp_replace(e.payload::text, repeat(chr(92), 2) || '.', ' ', 'g'))
                   @> postrider.address_keys(address)
               and e.recorded_at < until
               and exists (select from jsonb_path_query(e.payload, 'strict $.** ? (@.type() == "string")') as s (string)
                            where s.string #>> '{}' ~* pattern));
        -- Each string is decoded first. A replacement in the JSON text could break an escape.
        update postrider.events e
           set payload = (
               select string_agg(case when t.token[1] like '"%@%'
                                      then to_jsonb(regexp_replace(t.token[1]::jsonb #>> '{}', pattern, 'erased', 'gi'))::text
                                      else t.token[1] end, '' order by t.nth)::jsonb
                 from regexp_matches(e.payload::text, E'"(?:[^"\\\\]|\\\\.)*"|[^"]+', 'g') with ordinality as t (token, nth))
         where e.id = any (array(select o.id from postrider.events o where o.id = any (ids) for update skip locked));
        get diagnostics changed = row_count;
        skipped := skipped + cardinality(ids) - changed;

        -- These tables grow with operators' work, and not with accounts or deliveries, so they have no index for this.
        -- The last is missing without the identity schema.
        for place in
            select p.name, p.author, p.since
              from (values ('postrider.channels', 'held_by', 'held_since'),
                           ('postrider.delivery_holds', 'address', 'held_since'),
                           ('postrider.delivery_holds', 'held_by', 'held_since'),
                           ('postrider.delivery_holds', 'paused_by', 'paused_since'),
                           ('postrider.operator_plans', 'run_by', 'planned_at'),
                           ('postrider.operator_plans', 'act', 'planned_at'),
                           ('postrider_identity.announcements', 'created_by', 'created_at')) as p (name, author, since)
             where to_regclass(p.name) is not null
        loop
            execute format(
                'with named as materialized (select t.ctid as place from %1$s t where t.%2$s ~* $1 and t.%3$s < $2),
                      changed as (
                          update %1$s t set %2$s = regexp_replace(t.%2$s, $1, ''erased'', ''gi'')
                           where t.ctid = any (array(select o.ctid from %1$s o where o.ctid = any (array(table named))
                                                        for no key update skip locked))
                       returning 1)
                 select $3 + (select count(*) from named) - (select count(*) from changed)', place.name, place.author, place.since)
               into skipped using pattern, until, skipped;
        end loop;
    end loop;
    return skipped;
end
$$;
$text$;

execute $text$-- Trigger after a mail or a simple message has succeeded, or has ended otherwise with a maximum age of its own. Erases
-- its content, sealed or not. An operator can still retry it until that age, so erase_overdue erases it then.
create or replace function postrider.erase_sealed_body() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
    set timezone = 'UTC'
as $$
begin
    if new.erased_at is not null then
        -- success.sql has erased the payload in its own update, and has left only the body.
        perform postrider.release_bodies(array[new.event_id]);
        return null;
    end if;

    if new.status <> 'succeeded' and new.expires_at > statement_timestamp() then
        -- The entry must not outlive a deleted delivery by years, so erase_overdue renews it.
        insert into postrider.erasures (due_at, delivery)
        values (least(new.expires_at, statement_timestamp() + interval '720 hours'), new.id)
            on conflict (delivery) do update set due_at = excluded.due_at;
    else
        perform postrider.erase_secret(new.id);
    end if;
    return null;
end
$$;
$text$;

execute $text$-- Follows the end of an operator's hold of one endpoint. If that was a hold of its own, the endpoint comes under its
-- customer's hold, if there is one. If it was a part of the customer's hold, that ends with the last held endpoint. A
-- caller that releases a customer endpoint by endpoint would otherwise leave its later endpoints held.
create or replace function postrider.follow_endpoint_release(of_channel text, endpoint uuid, was_part boolean)
    returns void
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    of_customer text;
begin
    if pg_collation_for(of_channel) <> '"default"' then
        perform postrider.follow_endpoint_release(of_channel collate "default", endpoint, was_part);
        return;
    end if;
    if of_channel <> 'webhook' or not has_table_privilege('postrider.webhook_endpoints', 'select') then
        return;
    end if;

    select e.owner into of_customer from postrider.webhook_endpoints e where e.id = endpoint;
    if not found then
        return;
    elsif not was_part then
        perform postrider.apply_customer_hold('webhook', of_customer, endpoint, false);
        return;
    end if;

    -- A release of the customer locks its row before those of its endpoints, so a wait here could deadlock.
    perform from postrider.delivery_holds h
      where h.channel = 'webhook' and h.owner = of_customer
        and not exists (select from postrider.webhook_endpoints e
                          join postrider.delivery_holds part on part.channel = 'webhook' and part.owner = e.id::text
                         where e.owner = of_customer and part.kind = 'operator')
        for update of h skip locked;
    if found then
        perform postrider.release_owners('webhook', array[of_customer]);
    end if;
end
$$;
$text$;

execute $text$-- The ordering key of a security event, for Rust and SQL: the stream's id, a slash and the `sub` that the receiver knows.
--
-- Older releases ordered by the whole stream, and then by the account's id. While such a key has an unfinished delivery about
-- the account, new events follow it there. The order by subject chooses the index, as in last_unfinished_ordinal.
create or replace function postrider.key_of_subject(stream text, account text, sub text) returns text
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
begin
    if pg_collation_for(stream) <> '"default"' then
        return postrider.key_of_subject(stream collate "default", account, sub);
    end if;
    if postrider.last_unfinished_ordinal('ssf_push', stream) is not null then
        if account = (select d.subject
                        from postrider.deliveries d
                       where d.channel = 'ssf_push' and d.status in ('pending', 'failed') and (d.ordering_key = d.owner) is true
                         and d.owner = stream and d.subject >= account and d.subject <= account
                       order by d.subject
                       limit 1)
           and postrider.last_unfinished_ordinal('ssf_push', stream || '/' || account) is null then
            return stream;
        end if;
    end if;
    if account <> sub then
        -- A key has at most 500 bytes.
        if pg_catalog.octet_length(stream || '/' || sub) > 500
           or postrider.last_unfinished_ordinal('ssf_push', stream || '/' || account) is not null then
            return stream || '/' || account;
        end if;
    end if;
    -- A subject may have 500 bytes itself, and must not fail the host's transaction once a stream exists.
    if pg_catalog.octet_length(stream || '/' || sub) > 500 then
        return stream || '/' || encode(sha256(convert_to(sub, 'UTF8')), 'hex');
    end if;
    return stream || '/' || sub;
end
$$;
$text$;

execute $text$-- Tells one client, which need not be registered, that a subject or one of its sessions has ended. Returns the id of the
-- delivery. The caller chooses where a signed token goes, so grant this function with care.
--
-- A plain https URL takes a short way, as in send_mail.
create or replace function postrider.log_out_client(
    client      text,
    uri         text,
    subject     text,
    session     text default null,
    algorithm   text default null,
    traceparent text default null
) returns uuid
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp set jit = off
    set plan_cache_mode = force_generic_plan
as $$
begin
    if pg_collation_for(client) <> '"default"' then
        return postrider.log_out_client(client collate "default", uri, subject, session, algorithm, traceparent);
    end if;

    if client is not null and coalesce(subject, session) is not null
       and least(octet_length(client), octet_length(subject), octet_length(session)) > 0
       and greatest(octet_length(client), octet_length(subject), octet_length(session), octet_length(uri)) <= 500
       and (algorithm is null or algorithm in ('ES256', 'RS256', 'EdDSA'))
       and uri ~ '^https://[A-Za-z0-9.-]+(?::[1-9][0-9]?[0-9]?[0-9]?)?(?:/[!$-;=?-Z_a-z~]*)?$' then
        return postrider.record_one(
            postrider.new_id(), 'backchannel_logout', client, coalesce(subject, session), uri,
            jsonb_strip_nulls(jsonb_object('{client_id,sub,sid,algorithm}', array[client, subject, session, coalesce(algorithm, 'ES256')])),
            null, null, postrider.read_traceparent(traceparent), null, null);
    end if;

    return postrider.log_out_client_in_full(client, uri, subject, session, algorithm, traceparent);
end
$$;
$text$;

execute $text$-- The full way of log_out_client: it takes every call, and has all the refusals. The caller needs the privileges on the tables.
create or replace function postrider.log_out_client_in_full(
    client text, uri text, subject text, session text, algorithm text, traceparent text
) returns uuid
    language plpgsql volatile set search_path = pg_catalog, pg_temp set standard_conforming_strings = on
as $$
declare
    -- A token cannot have an empty claim, and some languages have no null.
    sub     text := nullif(subject, '');
    sid     text := nullif(session, '');
    signing text := coalesce(nullif(algorithm, ''), 'ES256');
    one     postrider.new_delivery;
    new_id  uuid;
begin
    if pg_collation_for(client) <> '"default"' then
        return postrider.log_out_client_in_full(client collate "default", uri, subject, session, algorithm, traceparent);
    end if;
    if coalesce(client, '') = '' or coalesce(sub, sid) is null then
        raise exception 'postrider: log_out_client needs a client, and a subject, a session or both'
            using errcode = 'null_value_not_allowed',
                  hint = 'They are the aud, the sub and the sid of the ID tokens that your service issued to this client.';
    end if;
    if coalesce(uri, '') !~* '^https?://[^[:space:]/?#][^[:space:]]*$' then
        raise exception 'postrider: the logout URI of the client % is not an https URL', left(client, 500)
            using errcode = 'invalid_parameter_value', hint = 'Pass its backchannel_logout_uri, and skip a client that has none.';
    end if;
    if signing not in ('ES256', 'RS256', 'EdDSA') then
        raise exception 'postrider: cannot sign a logout token with %', left(signing, 80)
            using errcode = 'invalid_parameter_value', hint = 'Use ES256, RS256 or EdDSA.';
    end if;
    one := postrider.checked_delivery(
        'backchannel_logout', client, uri,
        jsonb_strip_nulls(jsonb_object('{client_id,sub,sid,algorithm}', array[client, sub, sid, signing])),
        subject => coalesce(sub, sid), traceparent => traceparent);
    new_id := (postrider.record_deliveries(one.id, array[one]))[1];
    -- No sender takes such a URI. An error would keep the session alive because of one client's settings, so the delivery
    -- fails at once instead. The sender judges the address, because its settings say which networks are open.
    if uri collate "C" !~* '^(https://([^][/?#@:\\]+|\[[0-9a-f:.]+\])|http://(([a-z0-9_-]+[.])*localhost[.]?|127[.][0-9.]+|\[::1\]))(:[0-9]*)?([/?][^#\\]*)?$'
       or substring(uri collate "C" from '^[^/]+//[^/?]*:([0-9]+)(?:[/?]|$)')::numeric not between 1 and 65535 then
        perform postrider.refuse_destination(new_id);
        raise warning 'postrider: the logout of the client % has failed, because Postrider cannot send to its URI', client
            using hint = 'Use an https URL without user, password and fragment, or send this logout yourself.';
    end if;
    return new_id;
end
$$;
$text$;

execute $text$-- The address in `ada@example.com` or `Ada <ada@example.com>`, or null if the text is neither. EmailAddress::parse_with_name
-- has the same rules in Rust. Only Rust has Unicode's tables, so it can still refuse an international domain.
--
-- A text of over 8192 bytes is refused unread, because the steps below take forty times its size in memory.
--
-- The result lacks the invisible characters that come along when an address is copied from a page: soft hyphens, zero-width spaces,
-- word joiners, byte-order marks and marks of direction. U+200C and U+200D stay, because Persian needs them.
create or replace function postrider.mail_address(typed text) returns text
    language plpgsql immutable strict parallel safe set search_path = pg_catalog, pg_temp
as $$
declare
    address    text := case when octet_length(typed) <= 8192 then btrim(typed, E' \t\r\n') end;
    domain     text;
    local_part text;
    literal    text;
    charset    name;
    visible    text;
begin
    if pg_collation_for(typed) <> '"default"' then
        return postrider.mail_address(typed collate "default");
    end if;
    if address ~ '[^ -~]' then
        -- The pattern has the octal bytes of UTF-8, because a character's number depends on the database's encoding.
        charset := case getdatabaseencoding() when 'SQL_ASCII' then 'SQL_ASCII' else 'UTF8' end;
        visible := convert_from(decode(regexp_replace(
            encode(convert_to(address, charset), 'escape'),
            E'\\\\(?:302\\\\255|330\\\\234|342\\\\200\\\\(?:21[367]|25[2-6])|342\\\\201\\\\(?:24[067]|25[01])|357\\\\273\\\\277)',
            '', 'g'), 'escape'), charset);
        -- A text that is an address only with these characters keeps them, because earlier releases accepted it.
        visible := postrider.mail_address(nullif(visible, address));
        if visible is not null then
            return visible;
        end if;
        if address ~ E'[[:cntrl:]\\u2028\\u2029]' then
            return null;
        end if;
    end if;
    if right(address, 1) = '>' then
        address := substring(address from E'^(?:"(?:[^"\\\\]|\\\\.)*" *|[^@<>]*)<([^<>]*)>$');
    end if;
    -- Before the @, a quoted string or an atom. After it, a literal, or labels without ASCII's punctuation.
    if address is null
       or address !~ (E'^(?:"(?:[^"<>\\\\]|\\\\[ -;=?-~])+"|[.]*[^][ "(),.:;<>@\\\\][^][ "(),:;<>@\\\\]*)@'
                      || E'(?:\\[[0-9A-Za-z:.]+\\]|[^ -/:-@[-`{-~]+(?:(?:[.]|-+)[^ -/:-@[-`{-~]+)*)$') then
        return null;
    end if;
    -- Most addresses end here, because the remaining rules are about long ones, literals and other scripts.
    if octet_length(address) <= 64 and address !~ '[^ -Z^-~]' then
        return address;
    end if;

    domain := split_part(address, '@', -1);
    local_part := left(address, -1 - length(domain));
    if local_part ~ '^[.]|^[^"]*[.](?:[.]|$)' then
        -- Such dots are sent in quotes, which count.
        local_part := '"' || local_part || '"';
    end if;
    if octet_length(local_part) > 64 or octet_length(local_part) + length(domain) > 253 or domain ~ '[^.]{64}'
       -- White space; in the domain also marks of direction, private characters and wide punctuation.
       or address ~ E'[\\u00a0\\u1680\\u2000-\\u200a\\u202f\\u205f\\u3000]'
       or domain ~ E'[\\u200e\\u200f\\u202a-\\u202e\\u2066-\\u2069\\ue000-\\uf8ff\\uff01-\\uff0c\\uff0f\\uff1a-\\uff20\\ufffd]' then
        return null;
    end if;
    if left(domain, 1) <> '[' then
        return address;
    end if;
    -- Each group of an IPv6 address becomes #. An IPv4 address becomes the two groups that it stands for at the end of one.
    literal := regexp_replace(
        lower(btrim(domain, '[]') collate "C"),
        '(^|:)(?:(?:25[0-5]|(?:2[0-4]|1[0-9]|[1-9]?)[0-9])[.]){3}(?:25[0-5]|(?:2[0-4]|1[0-9]|[1-9]?)[0-9])$', E'\\1#:#');
    literal := regexp_replace(literal, ':[0-9a-f]{1,4}', ':#', 'g');
    if literal ~ '^#:#$|^ipv6:#(?::#){7}$'
       or (literal ~ '^ipv6:(?:#(?::#)*)?::(?:#(?::#)*)?$' and literal !~ '(?:#:+){7}#') then
        return address;
    end if;
    return null;
end
$$;
$text$;

execute $text$-- The metadata that holds a caller's reference for the search. Null for an empty one.
create or replace function postrider.metadata_of_reference(reference text) returns jsonb
    language plpgsql stable strict set search_path = pg_catalog, pg_temp
as $$
begin
    if pg_collation_for(reference) <> '"default"' then
        return postrider.metadata_of_reference(reference collate "default");
    end if;
    if octet_length(reference) > 200 or reference ~ '[[:cntrl:]]' then
        raise exception 'postrider: the reference has a line break, a control character or over 200 bytes'
            using errcode = 'invalid_parameter_value', hint = 'Pass a few words that support would search for, such as invoice 7.';
    end if;
    return case when reference <> '' then jsonb_build_object('reference', reference) end;
end
$$;
$text$;

execute $text$-- The MD5 digest of a name, as a UUID. Stored ids of accounts and groups are such digests, so the algorithm must stay. It
-- protects nothing here.
--
-- A server in FIPS mode refuses md5 with an error whose code depends on its version. computed_md5 has the same result, but
-- would slow down every mail. Parallel queries cannot catch errors, so this function and its callers are not parallel safe.
create or replace function postrider.name_digest(name text) returns uuid
    language plpgsql immutable strict set search_path = pg_catalog, pg_temp
as $$
begin
    if pg_collation_for(name) <> '"default"' then
        return postrider.name_digest(name collate "default");
    end if;
    return md5(name)::uuid;
exception when others then
    return postrider.computed_md5(convert_to(name, getdatabaseencoding()));
end
$$;
$text$;

execute $text$-- The current URL of a delivery's receiver, which an operator's retry goes to. Null if the delivery keeps its own.
--
-- Only a delivery that has an earlier URL of its receiver follows. Any other URL was its caller's choice.
-- An event stays with its customer, so it does not follow an endpoint that another customer has now. A SCIM attempt reads the
-- URL itself. A role that may use only the queue cannot see the receivers, and changes no URL.
create or replace function postrider.new_destination(delivery uuid) returns text
    language plpgsql stable set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    one      record;
    owner_id uuid;
    new_url  text;
    former   bytea[];
    since    timestamptz;
begin
    select d.channel, d.owner, d.subject, d.destination, d.created_at, d.event_id into one
      from postrider.deliveries d where d.id = delivery;
    if one.owner ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then
        owner_id := one.owner::uuid;
    end if;
    if one.channel = 'webhook' then
        if has_table_privilege('postrider.webhook_endpoints', 'select') then
            select e.url, e.former_urls, e.former_urls_since into new_url, former, since
              from postrider.webhook_endpoints e where e.id = owner_id and e.owner = one.subject;
        end if;
    elsif one.channel in ('backchannel_logout', 'ssf_push')
          and has_schema_privilege(to_regnamespace('postrider_identity')::oid, 'usage') then
        if one.channel = 'ssf_push' and has_table_privilege('postrider_identity.event_streams', 'select') then
            select s.endpoint, s.former_urls, s.former_urls_since into new_url, former, since
              from postrider_identity.event_streams s where s.id = owner_id;
        elsif one.channel = 'backchannel_logout' and has_table_privilege('postrider_identity.oidc_clients', 'select') then
            select c.backchannel_logout_uri, c.former_urls, c.former_urls_since into new_url, former, since
              from postrider_identity.oidc_clients c where c.id = one.owner;
        end if;
    end if;
    if sha256(convert_to(one.destination, 'UTF8')) = any (former)
       -- An older delivery may have a URL that was not noted, so it follows too. The exception is a logout without an event of
       -- its own, as log_out_client and enqueue record it.
       or (one.created_at < since and not (one.channel = 'backchannel_logout' and one.event_id = delivery)) then
        return nullif(new_url, one.destination);
    end if;
    return null;
end
$$;
$text$;

execute $text$-- Trigger before a receiver's URL changes. Its argument names the column. It keeps the latest 100 URLs for new_destination,
-- as digests, because a URL can hold a secret.
create or replace function postrider.note_former_url() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
as $$
declare
    former bytea := sha256(convert_to(to_jsonb(old) ->> tg_argv[0], 'UTF8'));
begin
    new.former_urls := (former || array_remove(old.former_urls, former))[:100];
    return new;
end
$$;
$text$;

execute $text$-- The present name of a registered receiver, for the history. `kind` is its channel, or a noun such as "endpoint".
--
-- Null for a person, because erase could not find her handle in the history. Null also if the role may not read the receivers.
create or replace function postrider.receiver_name(kind text, owner text) returns text
    language plpgsql stable strict set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    owner_id uuid;
begin
    if pg_collation_for(kind) <> '"default"' then
        return postrider.receiver_name(kind collate "default", owner);
    end if;
    if owner ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then
        owner_id := owner::uuid;
    end if;
    if kind in ('webhook', 'endpoint') then
        if has_table_privilege('postrider.webhook_endpoints', 'select') then
            return (select e.owner || coalesce(' (' || nullif(left(e.description, 200), '') || ')', '')
                      from postrider.webhook_endpoints e where e.id = owner_id);
        end if;
    elsif has_schema_privilege(to_regnamespace('postrider_identity')::oid, 'usage') is not true then
        return null;
    elsif kind in ('backchannel_logout', 'client') then
        if has_table_privilege('postrider_identity.oidc_clients', 'select') then
            return (select c.name from postrider_identity.oidc_clients c where c.id = receiver_name.owner);
        end if;
    elsif kind in ('ssf_poll', 'ssf_push', 'stream') then
        if has_table_privilege('postrider_identity.event_streams', 'select') then
            return (select s.receiver from postrider_identity.event_streams s where s.id = owner_id);
        end if;
    elsif kind in ('scim', 'destination') then
        if has_table_privilege('postrider_identity.scim_destinations', 'select') then
            return (select d.name from postrider_identity.scim_destinations d where d.id = owner_id);
        end if;
    end if;
    return null;
end
$$;
$text$;

execute $text$-- The full way of send_webhook: records a message for each of a customer's endpoints, in their order, and returns the ids.
-- The caller has checked the message, and needs the privileges on the tables. Like record_one, it fixes no search path.
create or replace function postrider.record_webhooks(
    customer text, endpoints uuid[], urls text[], are_ordered boolean[], message jsonb, delay interval, labels jsonb, traceparent text
) returns uuid[]
    language plpgsql volatile
as $$
#variable_conflict use_variable
declare
    event_id pg_catalog.uuid := postrider.new_id();
    next_id  pg_catalog.uuid := event_id;
    wanted   postrider.new_delivery[];
    ids      pg_catalog.uuid[];
begin
    delay := postrider.schedule('webhook', least(delay, interval '3599 days'), null) - statement_timestamp();
    if delay > interval '0' then
        -- A reminder for next month must not hold up all other messages of an ordered endpoint, so it takes no place in the order.
        if delay >= coalesce((select c.max_age from postrider.channels c where c.name = 'webhook'), postrider.built_in_max_age('webhook')) then
            are_ordered := null;
        end if;
    end if;
    for nth in 1 .. cardinality(endpoints) loop
        if wanted is not null then
            next_id := postrider.new_id();
            -- Each one has a copy of the message, so a call gets a bounded number.
            if cardinality(wanted) = 100 then
                ids := array_cat(ids, postrider.record_deliveries(event_id, wanted));
                wanted := null;
            end if;
        end if;
        wanted := array_append(wanted, postrider.make_delivery(
            id => next_id, channel => 'webhook', owner => endpoints[nth]::text, destination => urls[nth], payload => message,
            subject => customer, ordering_key => case when are_ordered[nth] then endpoints[nth]::text end, delay => delay,
            metadata => labels, traceparent => traceparent));
    end loop;
    return array_cat(ids, postrider.record_deliveries(event_id, wanted));
end
$$;
$text$;

execute $text$-- Records one e-mail for each recipient, and returns the ids of the deliveries in that order. Rust calls it too.
-- docs/mail.md describes the arguments.
--
-- PL/pgSQL prepares each expression anew in each transaction, so every check costs a login time, even one that finds nothing.
-- The common call therefore takes a short way: one plain address, with short texts or a seal. That way only accepts, and leaves
-- any other call to send_mail_in_full. tests/database/channels/short_ways compares the two.
-- The full way also resets a caller's collation. The explicit casts spare PL/pgSQL a separate expression for each conversion.
create or replace function postrider.send_mail(
    recipients  text[],
    subject     text default null,
    text        text default null,
    html        text default null,
    sender      text default null,
    reply_to    text default null,
    headers     jsonb default null,
    template    text default null,
    fields      jsonb default null,
    language    text default null,
    mime        bytea default null,
    sealed      bytea default null,
    max_age     interval default null,
    dedup_key   text default null,
    account     text default null,
    delay       interval default interval '0',
    traceparent text default null,
    attachments jsonb default null,
    bulk        boolean default false,
    replace     boolean default false,
    reference   text default null
) returns uuid[]
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp set jit = off
    set plan_cache_mode = force_generic_plan
as $$
#variable_conflict use_variable
declare
    -- mail_address returns such a text unchanged, if it has at most 64 bytes.
    plain_address constant text := '^[A-Za-z0-9_+-][A-Za-z0-9._+-]*@[A-Za-z0-9]+(?:[.-][A-Za-z0-9]+)*$';
    mailbox  text := recipients[1];
    -- The sender's address without its name.
    origin   text;
    id       uuid;
    owner    text;
    own_key  text;
    metadata jsonb;
    message  jsonb;
    body     bytea;
begin
    <<short_way>>
    begin
        exit short_way when pg_collation_for(recipients) <> '"default"' or bulk or mime is not null or delay <> '0'
                         or coalesce(headers, fields, attachments) is not null
                         or coalesce(reply_to, template, language) is not null
                         or (case when replace then dedup_key is null else dedup_key is not null end) or cardinality(recipients) <> 1;
        exit short_way when (octet_length(mailbox) <= 64 and mailbox ~ plain_address) is not true;
        if sealed is null then
            -- These texts fit into the payload even if each byte needs an escape.
            exit short_way when (least(octet_length(text), octet_length(html)) > 0
                                 and greatest(octet_length(text), octet_length(html)) <= 20000
                                 and octet_length(subject) <= 998 and subject !~ E'[[:cntrl:]\\u2028\\u2029]') is not true;
        else
            -- A seal has 38 bytes around its content. A content of over 180 KiB is shown to operators as large.
            exit short_way when coalesce(subject, text, html) is not null or octet_length(sealed) not between 38 and 38 + 184320
                             or get_byte(sealed, 0) <> 1;
        end if;

        if sender is not null then
            origin := sender;
            if sender like '%>' then
                exit short_way when octet_length(sender) > 998 or sender !~ E'^[^[:cntrl:]\\u2028\\u2029@<>]*<[^<>]+>$';
                origin := rtrim(split_part(sender, '<', 2), '>');
            end if;
            exit short_way when (octet_length(origin) <= 64 and origin ~ plain_address) is not true;
        end if;

        if max_age is not null then
            exit short_way when max_age <= '0' or max_age > '876000 hours';
        end if;
        if coalesce(dedup_key, reference, traceparent) is not null then
            if dedup_key is not null then
                exit short_way when octet_length(dedup_key) not between 1 and 400;
                own_key := postrider.key_of_mail(dedup_key, mailbox);
            end if;
            if reference is not null then
                exit short_way when octet_length(reference) not between 1 and 200 or reference ~ '[[:cntrl:]]';
                metadata := jsonb_build_object('reference', reference);
            end if;
            traceparent := postrider.read_traceparent(traceparent);
        end if;
        if account is null then
            -- This is what mail_owner comes to for an address, without two calls. A server in FIPS mode refuses md5.
            begin
                owner := md5('postrider account ' || lower(mailbox))::uuid::text;
            exception when others then
                owner := postrider.computed_md5(convert_to('postrider account ' || lower(mailbox), getdatabaseencoding()));
            end;
        else
            exit short_way when octet_length(account) not between 1 and 500;
            owner := postrider.account_id(account)::text;
        end if;

        id := postrider.new_id();
        if sealed is null then
            message := jsonb_object('{kind,address,sender,subject,text,html}', array['mail', mailbox, sender, subject, text, html]);
        elsif octet_length(sealed) <= 38 + 2048 then
            message := jsonb_build_object('kind', 'mail', 'address', mailbox, 'sender', sender, 'recipients', recipients,
                                          'sealed', replace(encode(sealed, 'base64'), E'\n', ''));
        else
            body := sealed;
            message := jsonb_build_object('kind', 'mail', 'address', mailbox, 'sender', sender, 'recipients', recipients,
                                          'sealed', '', 'small', true, 'body', id);
        end if;
        id := postrider.record_one(
            id, 'email', owner, coalesce(account, owner), 'account ' || owner,
            jsonb_strip_nulls(jsonb_build_object('account', owner, 'message', message)), max_age, metadata, traceparent, own_key, null);
        if body is not null then
            insert into postrider.bodies (id, deliveries, content) values (id, array[id], body);
        end if;
        return array[id];
    end;

    return postrider.send_mail_in_full(
        recipients, subject, text, html, sender, reply_to, headers, template, fields, language, mime, sealed, max_age, dedup_key,
        account, delay, traceparent, attachments, bulk, replace, reference);
end
$$;
$text$;

execute $text$-- The full way of send_mail: it takes every call, and has all the refusals. The caller needs the privileges on the tables.
-- No error repeats the content, because errors end up in logs.
create or replace function postrider.send_mail_in_full(
    recipients text[], subject text, text text, html text, sender text, reply_to text, headers jsonb, template text, fields jsonb,
    language text, mime bytea, sealed bytea, max_age interval, dedup_key text, account text, delay interval, traceparent text,
    attachments jsonb, bulk boolean, replace boolean, reference text
) returns uuid[]
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_variable
declare
    -- A longer finished or sealed message goes to postrider.bodies. Base64 would add a third, and spoil the compression.
    most_inline constant integer := 2048;
    most_bytes  constant integer := 16777216;
    -- The format's version, key id, nonce and tag, and the byte that tells MIME from JSON.
    seal_bytes  constant integer := 38;
    event_id  uuid := postrider.new_id();
    plain     text := nullif(send_mail_in_full.text, '');
    channel   text := 'email';
    parts     jsonb;
    given     jsonb;
    written   text;
    -- Null for short texts.
    bytes     bigint;
    body      bytea;
    message   jsonb;
    metadata  jsonb;
    recipient text;
    mailbox   text;
    mailboxes text[] := '{}';
    -- An address that stands twice, as in To and Cc, gets one mail.
    distinct_ones text[] := '{}';
    owner     text;
    next_id   uuid := event_id;
    own_key   text;
    payload   jsonb;
    -- One delivery that is due now needs only one statement.
    is_single boolean;
    wanted    postrider.new_delivery[];
    ids       uuid[];
begin
    if pg_collation_for(recipients) <> '"default"' then
        return postrider.send_mail_in_full(
            recipients collate "default", subject, text, html, sender, reply_to, headers, template, fields, language, mime,
            sealed, max_age, dedup_key, account, delay, traceparent, attachments, bulk, replace, reference);
    end if;
    -- Frameworks and drivers often send a missing value as an empty text or as JSON's null.
    if '' in (html, sender, reply_to, language, account, dedup_key) then
        html := nullif(html, '');
        sender := nullif(sender, '');
        reply_to := nullif(reply_to, '');
        language := nullif(language, '');
        account := nullif(account, '');
        dedup_key := nullif(dedup_key, '');
    end if;
    if coalesce(headers, fields, attachments) is not null or template is not null then
        headers := nullif(nullif(headers, 'null'), '{}');
        fields := coalesce(nullif(nullif(fields, 'null'), '{}'), case when template is not null then '{}'::jsonb end);
        attachments := nullif(nullif(attachments, 'null'), '[]');
    end if;

    if coalesce(cardinality(recipients), 0) not between 1 and 100 or array_ndims(recipients) <> 1 then
        raise exception 'postrider: a mail needs a list of 1 to 100 recipients'
            using errcode = 'invalid_parameter_value', hint = 'Pass them as array[''ada@example.com'']. For more, call it again.';
    end if;
    if coalesce(dedup_key, account) is not null then
        if octet_length(dedup_key) > 400 or octet_length(account) > 500 then
            raise exception 'postrider: the dedup_key has % bytes, and the account %',
                coalesce(octet_length(dedup_key), 0), coalesce(octet_length(account), 0)
                using errcode = 'invalid_parameter_value', hint = 'Use at most 400 for the key, and 500 for the account.';
        end if;
    end if;
    if replace and dedup_key is null then
        raise exception 'postrider: replace needs a dedup_key'
            using errcode = 'invalid_parameter_value', hint = 'Pass the same key, such as sign-in code, with each of these mails.';
    end if;
    if max_age is not null then
        if max_age <= interval '0' then
            raise exception 'postrider: max_age is not a positive interval'
                using errcode = 'invalid_parameter_value', hint = 'Leave it out for the maximum age of the channel.';
        end if;
        max_age := least(max_age, interval '876000 hours');
    end if;

    -- The size comes before the checks that read the content, so that a refusal is quick.
    if coalesce(headers, fields, attachments) is not null then
        foreach given in array array[headers, fields, attachments] loop
            if pg_column_size(given #> '{}') > 2048 then
                perform postrider.check_expansion('message', given, most_bytes);
            end if;
        end loop;
    end if;
    if mime is not null or sealed is not null then
        bytes := coalesce(octet_length(mime), octet_length(sealed) - seal_bytes);
    elsif greatest(octet_length(subject), octet_length(plain), octet_length(html)) > most_bytes then
        bytes := greatest(octet_length(subject), octet_length(plain), octet_length(html));
    else
        parts := jsonb_strip_nulls(jsonb_object(
            '{subject,text,html,reply_to,template,language}', array[subject, plain, html, reply_to, template, language]));
        -- The fields stay apart, because each operator would build their tree, which can take a hundred times their size.
        if coalesce(headers, attachments) is not null then
            parts := parts || (jsonb_build_object('headers', headers, 'attachments', attachments)
                               - array[case when headers is null then 'headers' end,
                                       case when attachments is null then 'attachments' end]);
        end if;
        -- Writing it costs time, and short texts alone reach no limit.
        if coalesce(headers, fields, attachments) is not null or pg_column_size(parts) > 32768 then
            written := parts::text;
            bytes := octet_length(written) + coalesce(octet_length(', "fields": ' || fields::text), 0);
        end if;
    end if;
    if bytes > most_bytes then
        raise exception 'postrider: the message has % bytes', bytes
            using errcode = 'program_limit_exceeded',
                  hint = format('Use at most %s, with attachments in base64, and send a link to the rest.', most_bytes);
    end if;
    fields := postrider.check_mail_content(
        subject, plain, html, sender, reply_to, headers, template, fields, language, mime, sealed, attachments);

    if parts is null then
        if bytes > most_inline then
            body := coalesce(sealed, 'M'::bytea || mime);
        end if;
        message := jsonb_strip_nulls(jsonb_build_object(
            'mime', case when body is null then replace(encode(mime, 'base64'), E'\n', '') end,
            -- Even if it is empty, it makes the trigger erase the content.
            'sealed', replace(encode(case when body is null then sealed else substring(sealed for 0) end, 'base64'), E'\n', ''),
            -- Operators are told of a body only if the mail is large.
            'small', case when body is not null and bytes <= 184320 then true end,
            -- The seal opens only with all of them.
            'recipients', case when sealed is not null then recipients end,
            'template', template));
    else
        message := parts;
        -- Texts stay in the payload as long as they fit, because a body costs a second row.
        if attachments is not null or bytes > 260000 then
            body := 'J'::bytea || convert_to(
                case when fields is null then written else left(written, -1) || ', "fields": ' || fields::text || '}' end, 'UTF8');
            message := jsonb_strip_nulls(jsonb_build_object('template', template));
        elsif fields is not null then
            message := jsonb_set(parts, '{fields}', fields);
        end if;
    end if;

    if bulk then
        channel := postrider.channel_of_bulk_mail();
    end if;
    if reference is not null then
        metadata := postrider.metadata_of_reference(reference);
    end if;
    if mime is not null then
        -- For the search.
        metadata := nullif(coalesce(metadata, '{}') || jsonb_strip_nulls(jsonb_build_object('message_id', left(substring(
            split_part(replace(encode(substring(mime for 6144), 'escape'), E'\r', ''), E'\n\n', 1),
            '(?in)^message-id:[[:space:]]*<([^>]+)>'), 254))), '{}');
    end if;
    if traceparent is not null then
        traceparent := postrider.read_traceparent(traceparent);
    end if;

    is_single := cardinality(recipients) = 1 and coalesce(delay, '0') = '0' and (dedup_key is null or replace is true);
    if not is_single then
        delay := postrider.schedule(channel, least(coalesce(delay, interval '0'), interval '3599 days'), max_age) - statement_timestamp();
        if delay > interval '0' then
            -- For the mail's Date. Replicas of 0.11.0 would refuse a new member of the payload.
            metadata := coalesce(metadata, '{}') || jsonb_build_object('delay_seconds', date_part('epoch', delay)::bigint);
        end if;
    end if;
    foreach recipient in array recipients loop
        mailbox := postrider.mail_address(recipient);
        if mailbox is null then
            raise exception 'postrider: recipient number % is not an e-mail address', cardinality(mailboxes) + 1
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass one address in each element, as ada@example.com or Ada <ada@example.com>. Quote a name that contains @.';
        end if;
        mailboxes := array_append(mailboxes, mailbox);
        continue when mailbox = any (distinct_ones);
        distinct_ones := array_append(distinct_ones, mailbox);
        owner := postrider.mail_owner(account, mailbox)::text;
        if payload is not null then
            next_id := postrider.new_id();
        end if;
        if dedup_key is not null then
            own_key := postrider.key_of_mail(dedup_key, mailbox);
        end if;
        payload := jsonb_build_object('account', owner, 'message', message || jsonb_strip_nulls(jsonb_object(
            '{kind,address,sender,body}', array['mail', mailbox, sender, case when body is not null then event_id::text end])));
        exit when is_single;
        wanted := array_append(wanted, postrider.make_delivery(
            id => next_id, channel => channel, owner => owner, destination => 'account ' || owner, payload => payload,
            subject => coalesce(account, owner), dedup_key => own_key, delay => delay, max_age => max_age, metadata => metadata,
            traceparent => traceparent, replaces => replace));
    end loop;

    if is_single then
        ids := array[postrider.record_one(
            event_id, channel, owner, coalesce(account, owner), 'account ' || owner, payload, max_age, metadata, traceparent, own_key, null)];
        if body is not null then
            insert into postrider.bodies (id, deliveries, content) values (event_id, ids, body);
        end if;
        return ids;
    end if;

    ids := postrider.record_deliveries(event_id, wanted);
    if body is not null then
        -- A recipient whose earlier mail still waits needs no body.
        insert into postrider.bodies (id, deliveries, content)
        select event_id, n.deliveries, body
          from (select array_agg(w.id) from unnest(wanted) w where w.id = any (ids)) as n (deliveries)
         where n.deliveries is not null;
    end if;
    if cardinality(ids) < cardinality(mailboxes) then
        return array(select ids[array_position(distinct_ones, m.address)]
                       from unnest(mailboxes) with ordinality as m (address, nth)
                      order by m.nth);
    end if;
    return ids;
end
$$;
$text$;

execute $text$-- Records an event for each endpoint of the owner that wants its type, and returns how many there are. Rust calls it too.
--
-- One unordered endpoint without a delay takes a short way, as in send_mail.
create or replace function postrider.send_webhook(
    owner       text,
    type        text,
    data        jsonb,
    delay       interval default interval '0',
    traceparent text default null,
    reference   text default null
) returns bigint
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_indexscan = on set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan
as $$
#variable_conflict use_variable
declare
    message   jsonb;
    labels    jsonb;
    endpoint  record;
    pattern   text;
    -- The last endpoint that wants this type. Most customers have no other, and need no arrays.
    last_id   uuid;
    last_url  text;
    has_order boolean;
    -- The endpoints before it.
    owners    uuid[];
    urls      text[];
    orders    boolean[];
    ids       uuid[];
    noted     text;
begin
    if pg_collation_for(owner) <> '"default"' then
        return postrider.send_webhook(owner collate "default", type, data, delay, traceparent, reference);
    end if;
    if owner is null or type is null or data is null or delay is null or type !~ '^[A-Za-z0-9_-]+([.][A-Za-z0-9_-]+)*$' then
        raise exception 'postrider: send_webhook needs an owner, data, and a type such as invoice.paid'
            using errcode = 'invalid_parameter_value', hint = 'A type has letters, digits, _ and -, in parts separated by dots.';
    end if;
    if pg_column_size(data #> '{}') > 2048 then
        perform postrider.check_expansion('message', data, 262144);
    end if;
    message := jsonb_build_object(
        'type', type, 'data', data, 'timestamp', to_char(statement_timestamp() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'));
    if octet_length(message::text) > 262144 then
        perform postrider.check_size('message', message, 262144);
    end if;
    if coalesce(reference, traceparent) is not null then
        labels := postrider.metadata_of_reference(reference);
        traceparent := postrider.read_traceparent(traceparent);
    end if;

    -- All sessions lock the keys in the order of the ids. Planner hint: only webhook_endpoints_by_owner gives this order without a
    -- sort. With `=`, the primary key would too. `using` spares a new connection the look-up of the default sort operator.
    for endpoint in
        select e.id, e.url, e.event_types, e.is_ordered
          from postrider.webhook_endpoints e
         where e.owner between owner and owner
         order by e.owner using <, e.id using <
    loop
        foreach pattern in array endpoint.event_types loop
            exit when pattern = '*' or pattern = type;
            exit when pattern like '%.*' and starts_with(type, left(pattern, -1));
            pattern := null;
        end loop;
        continue when pattern is null;
        if last_id is not null then
            owners := array_append(owners, last_id);
            urls := array_append(urls, last_url);
            orders := array_append(orders, has_order);
        end if;
        last_id := endpoint.id;
        last_url := endpoint.url;
        has_order := endpoint.is_ordered;
    end loop;

    -- The notes are assigned, because `perform` would run a whole query.
    -- Without an explicit cast, PL/pgSQL would prepare a separate expression for the conversion in each transaction.
    if owners is null and not has_order and delay = '0' then
        noted := set_config('postrider.last_delivery_ids', format('{%s}', postrider.record_one(
            postrider.new_id(), 'webhook', last_id::text, owner, last_url, message, null, labels, traceparent, null, null)), true);
        return 1::bigint;
    elsif last_id is null then
        noted := set_config('postrider.last_delivery_ids', '{}', true);
        return 0::bigint;
    end if;

    ids := postrider.record_webhooks(
        owner, array_append(owners, last_id), array_append(urls, last_url), array_append(orders, has_order), message, delay, labels,
        traceparent);
    noted := set_config('postrider.last_delivery_ids', ids::text, true);
    return cardinality(ids)::bigint;
end
$$;
$text$;

execute $text$-- The address in the From header of a finished message, if it has one. It is an error if the sender would refuse the message.
-- message/raw_mime.rs has the same rules in Rust. The time grows linearly with the size.
create or replace function postrider.sender_of_mime(mime bytea) returns text
    language plpgsql stable strict set search_path = pg_catalog, pg_temp set jit = off
as $$
declare
    -- Without a byte-order mark. This also makes a copy in memory: each part of a stored value would be decompressed anew.
    bytes   bytea := substring(mime from case when substring(mime for 3) = decode('efbbbf', 'hex') then 4 else 1 end);
    -- A backslash stands twice, and a byte beyond ASCII as a backslash and three digits. So the encoding does not matter.
    message text := replace(encode(bytes, 'escape'), E'\r\n', E'\n');
    field   constant text := E'[0-9A-Za-z](?:[]-~!-9;-[]|\\\\\\\\)*:';
    header  text;
    name    text;
    start   text;
    lowered text;
    place   integer;
    address text;
begin
    if left(message, 2000) !~ ('^' || field) then
        raise exception 'postrider: the MIME message does not begin with a header'
            using errcode = 'invalid_parameter_value', hint = 'Pass the bytes of the whole message, not encoded again.';
    end if;
    -- A line of 999 bytes covers one of these blocks of 500. So only the surroundings of a block without a line end are split.
    if position(decode('00', 'hex') in bytes) > 0 or position(E'\r' in message) > 0
       or exists (select from generate_series(1, octet_length(bytes) - 499, 500) as b (first)
                   cross join string_to_table(encode(substring(bytes from b.first - 499 for 1498), 'escape'), E'\n') as l (line)
                   where position(decode('0a', 'hex') in substring(bytes from b.first for 500)) = 0
                     and octet_length(decode(rtrim(l.line, E'\r'), 'escape')) > 998) then
        raise exception 'postrider: the MIME message has a NUL, a lone CR or a line of over 998 bytes'
            using errcode = 'invalid_parameter_value', hint = 'Encode its parts as quoted-printable or base64.';
    end if;
    -- Each field on one line, after a line end.
    header := E'\n' || replace(replace(rtrim(split_part(message, E'\n\n', 1), E'\n'), E'\t', ' '), E'\n ', ' ');
    if header !~ (E'^(?:\n' || field || E'[^\n]*)+$') then
        raise exception 'postrider: the MIME message has a malformed header'
            using errcode = 'invalid_parameter_value', hint = 'Put an empty line between the headers and the body.';
    end if;
    lowered := lower(header collate "C");
    foreach name in array '{Sender,From}'::text[] loop
        start := E'\n' || lower(name collate "C") || ':';
        place := position(start in lowered);
        address := null;
        continue when place = 0;
        address := split_part(substr(header, place + length(start)), E'\n', 1);
        if position(E'\\' in address) > 0 then
            begin
                address := convert_from(decode(address, 'escape'), 'UTF8');
            exception when character_not_in_repertoire then
                address := '';
            end;
        end if;
        address := case when octet_length(address) <= 998 then postrider.mail_address(address) end;
        if address is null or position(start in substr(lowered, place + 1)) > 0 then
            raise exception 'postrider: the header % of the MIME message is not one e-mail address', name
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass one address, as ada@example.com or Ada <ada@example.com>, without a comment after it. '
                             || 'Quote a name that contains @ or parentheses.';
        end if;
    end loop;
    return address;
end
$$;
$text$;

execute $text$-- The first place at which `fields` lack the shape that a template needs, and the kind of value needed. Both are null if
-- the fields fit. src/channels/mail/content/field_schema.rs defines shapes and has the same rule. Null fits everywhere.
create or replace function postrider.unfit_field(shape jsonb, fields jsonb, out place text, out kind text)
    language plpgsql immutable parallel safe set search_path = pg_catalog, pg_temp set jit = off
as $$
begin
    -- The search below makes a row of each value. For long lists, one path for each place in the shape is far quicker.
    if pg_column_size(fields #> '{}') > 8192 then
        if not exists (
            with recursive places (path, needs, absent) as (
                select 'strict $', shape, null
                 union all
                select p.path || case p.needs ->> 'kind' when 'list' then ' ? (@.type() == "array")[*]'
                                     else format(' ? (exists(@.%1$s)).%1$s', to_json(w.name)) end,
                       w.needs,
                       case when p.needs ->> 'kind' = 'object' and w.needs -> 'is_required' = 'true'
                            then format('%s ? (@ != null && (exists(@.%s)) is unknown)', p.path, to_json(w.name)) end
                  from places p
                 cross join lateral jsonb_each(p.needs -> 'within') as w (name, needs))
            select from places p
             where fields @? p.absent::jsonpath
                or fields @? (p.path || case p.needs ->> 'kind'
                                            when 'list' then ' ? (@ != null && @.type() != "array")'
                                            when 'object' then ' ? (@ != null && @.type() != "object")'
                                            when 'value' then ' ? (@.type() == "array" || @.type() == "object")' end)::jsonpath)
        then
            return;
        end if;
    end if;
    with recursive places (path, needs, value) as (
        select '', shape, fields
         union all
        select p.path || inside.step, w.needs, inside.value
          from places p
         cross join lateral jsonb_each(p.needs -> 'within') as w (name, needs)
         cross join lateral (
                select '.' || w.name, p.value -> w.name
                 where p.needs ->> 'kind' = 'object' and jsonb_typeof(p.value) = 'object'
                 union all
                select '[' || i.nth - 1 || ']', i.item
                  from jsonb_array_elements(case when p.needs ->> 'kind' = 'list' and jsonb_typeof(p.value) = 'array'
                                                 then p.value end) with ordinality as i (item, nth)
               ) as inside (step, value))
    select substr(p.path, 2), case when p.value is null then 'present' else p.needs ->> 'kind' end into place, kind
      from places p
     where case coalesce(jsonb_typeof(p.value), 'missing')
               when 'missing' then p.needs -> 'is_required' = 'true'
               when 'null' then false
               when 'array' then p.needs ->> 'kind' <> 'list'
               when 'object' then p.needs ->> 'kind' <> 'object'
               else p.needs ->> 'kind' <> 'value'
           end
     limit 1;
end
$$;
$text$;

execute $text$-- A payload without the part that erase_secret erases. A host that calls enqueue can store a `message` of any type.
create or replace function postrider.without_secret(payload jsonb) returns jsonb
    language plpgsql immutable parallel safe set search_path = pg_catalog, pg_temp
as $$
begin
    return case when jsonb_typeof(payload -> 'message') = 'object' then postrider.without_content(payload) else payload end;
end
$$;
$text$;

execute $text$-- Derives an account's UUID from the host's own id. It never changes, so the deliveries of an account
-- that is removed and put again stay in order. The length spares a new connection the pattern.
create or replace function postrider.account_id(id text) returns uuid
    language sql immutable
return case when octet_length(id) = 36 and id ~* '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then id::uuid
            else postrider.name_digest('postrider account ' || id) end;
$text$;

execute $text$-- The keys of the indexes events_by_address and api_tokens_by_address: one for each @ in a text, with the local part before it and
-- the start of the domain. A token's name goes on behind the domain, so a key ends early. Addresses can share a key, so a reader
-- compares the address too.
create or replace function postrider.address_keys(words text) returns text[]
    language sql immutable parallel safe
return string_to_array(btrim(regexp_replace(lower(words),
    '(?:[^@]*[^@a-z0-9._+-])?([a-z0-9._+-]{0,64})[a-z0-9._+-]*(@[a-z0-9]{0,63})|[^@]+$',
    chr(92) || '1' || chr(92) || '2 ', 'g')), ' ');
$text$;

execute $text$-- A pending delivery's age counts from status_since, or from the end of a later hold of the channel or the owner. During a delay,
-- status_since is in the future: see record_deliveries.
--
-- It returns a set of one row, because PostgreSQL then puts its text into the statement that calls it.
create or replace function postrider.age_start(since timestamptz, channel text, owner text) returns setof timestamptz
    language sql stable parallel safe
begin atomic
    select greatest(since, (select c.released_at from postrider.channels c where c.name = age_start.channel),
                    (select l.released_at from postrider.delivery_lanes l where l.channel = age_start.channel and l.owner = age_start.owner));
end;
$text$;

execute $text$-- The channels that Postrider ships: the only list in SQL. A test compares it with `channels::built_in` in Rust.
create or replace function postrider.built_in_channels() returns text[]
    language sql immutable parallel safe
return '{announcement,backchannel_logout,email,scim,ssf_poll,ssf_push,webhook}'::text[];
$text$;

execute $text$-- The default maximum age of a channel that Postrider ships, or null for any other channel. With it, a host can record
-- before any process has served the channel.
create or replace function postrider.built_in_max_age(of_channel text) returns interval
    language sql immutable parallel safe
return case when of_channel = 'backchannel_logout' then interval '1 hour'
            when of_channel = 'announcement' then interval '72 hours'
            when of_channel = any (postrider.built_in_channels()) then interval '24 hours' end;
$text$;

execute $text$-- Whether the payload of a mail or a simple message has content, or names a body. Each kind of content has one of these members.
-- The trigger deliveries_erase_sealed_body has the same list.
create or replace function postrider.has_content(payload jsonb) returns boolean
    language sql immutable parallel safe
return payload -> 'message' ?| '{body,clear,fields,mime,notice,sealed,subject}'::text[];
$text$;

execute $text$-- The first column of the indexes deliveries_period_*: the period of the id, and then a hash of the key. Keys can share a hash, so
-- a reader compares the key too. Any id of the same period gives the same value.
create or replace function postrider.index_key(id uuid, key text) returns bigint
    language sql immutable parallel safe
return (('x' || left(id::text, 7))::bit(25)::bigint << 32) + hashtext(key);
$text$;

execute $text$-- Whether this is the one channel whose new deliveries are sent from a held copy. Only those need deliveries.recorded_on.
create or replace function postrider.is_urgent_mail(of_channel text) returns boolean
    language sql immutable parallel safe
return of_channel = 'email';
$text$;

execute $text$-- The dedup key of one recipient's mail. It has a digest of the address, because lists show the key.
create or replace function postrider.key_of_mail(dedup_key text, address text) returns text
    language sql stable parallel safe
return dedup_key || ' ' || left(encode(sha256(convert_to(address, 'UTF8')), 'hex'), 32);
$text$;

execute $text$-- Names the state of a lane. An owner whose lane is not `free` must ask it before each attempt.
create or replace function postrider.lane_state(lane postrider.delivery_lanes) returns text
    language sql stable parallel safe
return case when lane.stands and lane.failures >= 32 then 'paused'
            when lane.stands then 'stopped'
            when lane.resumed_at > statement_timestamp() - interval '20 s' then 'starting'
            else 'free' end;
$text$;

execute $text$-- The owner of an e-mail. The channel names accounts by UUID, so any other name, or else the address, gets one that is always
-- the same.
create or replace function postrider.mail_owner(account text, address text) returns uuid
    language sql immutable
return postrider.account_id(coalesce(account, lower(address)));
$text$;

execute $text$-- The address in the payload of a mail, in lower case. Null for links and announcements, which read it at the send.
create or replace function postrider.mail_recipient(payload jsonb) returns text
    language sql immutable parallel safe
return lower(payload #>> '{message,address}');
$text$;

execute $text$-- The only place that lists the fields of a new_delivery by position. Callers name the arguments.
--
-- PostgreSQL stores this expression parsed, and fills a field that the type gains later with null. So hosts go on recording
-- between a migration and the new functions. The same cast in PL/pgSQL would fail.
create or replace function postrider.make_delivery(
    id           uuid,
    channel      text,
    owner        text,
    destination  text,
    payload      jsonb,
    subject      text default null,
    ordering_key text default null,
    dedup_key    text default null,
    delay        interval default interval '0',
    max_age      interval default null,
    metadata     jsonb default null,
    traceparent  text default null,
    replaces     boolean default false
) returns postrider.new_delivery
    language sql immutable parallel safe
return row(id, channel, owner, subject, ordering_key, dedup_key, destination, payload, delay, max_age, metadata, traceparent,
           replaces, true /* ages_from_due */)::postrider.new_delivery;
$text$;

execute $text$-- A UUID of version 7, as the Rust interface makes them. The twelve bits after the milliseconds are their fraction, so that
-- later ones sort after earlier ones (RFC 9562 6.2, method 3). The variant and the random bits are those of a version 4.
create or replace function postrider.new_id() returns uuid
    language sql volatile parallel safe
return (overlay(lpad(to_hex((date_part('epoch', clock_timestamp()) * 4096000)::bigint), 15, '0') placing '7' from 13 for 0)
        || right(gen_random_uuid()::text, 18))::uuid;
$text$;

execute $text$-- An id for each period of index_key that can have deliveries between `lowest` and `highest`, the newest first.
--
-- It counts through the last nine days, and leaps from delivery to delivery outside them. Cleanup deletes successes after seven
-- days, and a leap would read all that it has deleted since a backup began.
create or replace function postrider.periods(
    lowest  uuid default '00000000-0000-0000-0000-000000000000',
    highest uuid default 'ffffffff-ffff-ffff-ffff-ffffffffffff'
) returns setof uuid
    language sql stable
begin atomic
    with recursive step (id) as (
        (select d.id from postrider.deliveries d where d.id between lowest and highest order by d.id desc limit 1)
        union all
        select case when date_part('epoch', now()) - (p.began << 16) / 1000 between 0 and 9 * 86400 then before.id
                    else (select d.id from postrider.deliveries d where d.id between lowest and before.id order by d.id desc limit 1) end
          from step s
          -- In units of 65,536 ms, which are the first eight digits of an id.
         cross join lateral (select ('x' || left(s.id::text, 7))::bit(25)::bigint << 7) as p (began)
         cross join lateral (select rpad(lpad(to_hex(p.began - 1), 8, '0'), 32, 'f')::uuid) as before (id)
         where p.began > 0 and before.id >= lowest)
    select s.id from step s where s.id is not null;
end;
$text$;

execute $text$-- Whether each attempt of a channel sends the current state of its subject, and so carries all later changes too.
create or replace function postrider.sends_current_state(of_channel text) returns boolean
    language sql immutable parallel safe
return of_channel = 'scim';
$text$;

execute $text$-- A number that stands for this database until its server restarts. A template's copy, a snapshot and a standby have another.
--
-- A table's file is in a folder that has the database's OID as its name. The path costs less than a subquery of
-- pg_database.
create or replace function postrider.this_database() returns bigint
    language sql stable parallel safe
return hashtextextended(split_part(pg_relation_filepath('pg_catalog.pg_class'::regclass), '/', -2),
                        (date_part('epoch', pg_postmaster_start_time()) * 1000000)::bigint);
$text$;

execute $text$-- Wakes a channel's claimers at the commit, unless the host has switched that off. Callers assign the result to a variable,
-- because `perform` would run a whole query.
--
-- The pattern has PostgreSQL's words for false. A cast would fail the transaction for any unknown word.
create or replace function postrider.wake_channel(channel text) returns boolean
    language sql volatile
return case when current_setting('postrider.notify', true) ~* '^ *(off?|no?|0|f|fa|fal|false?) *$' then false
            else pg_notify('postrider_wake', channel) is not null end;
$text$;

execute $text$-- The notification for one new delivery. It names a webhook's endpoint, so that the claim need not search for it. Any role can
-- listen, so it names no other owner: that could be a person.
--
-- It names none after a call of this transaction has noted its ids. PostgreSQL merges equal notifications, so a bulk import
-- sends only two.
create or replace function postrider.wake_words(channel text, owner text) returns text
    language sql stable parallel safe
return case when channel = 'webhook' and (current_setting('postrider.last_delivery_ids', true) <> '') is not true
            then 'webhook,owner:' || owner else channel end;
$text$;

execute $text$-- The payload of a mail or a simple message without its content. Its `message` must be an object. The subject goes too, because
-- codes stand there. The addresses and the template's name stay for searches, and so does the id of a body that is yet to be deleted.
create or replace function postrider.without_content(payload jsonb) returns jsonb
    language sql immutable parallel safe
return jsonb_set(payload, '{message}', case
    when payload #> '{message,notice,content}' is null
    then (payload -> 'message') - '{attachments,clear,fields,headers,html,mime,recipients,reply_to,sealed,subject,text}'::text[]
    else jsonb_set((payload -> 'message') - 'notice', '{template}', payload #> '{message,notice,content}') end);
$text$;

update postrider.compatibility set queue_functions = 30;
end if;
if to_regclass('postrider.identity_migrations') is not null and (select identity_functions from postrider.compatibility) < 30 then
unrevised := unrevised || (select array['erase_accounts', 'group_id', 'log_out', 'note_session_client', 'pass_on_address', 'provision', 'purge_account', 'put_account', 'put_group', 'put_member', 'refuse_change_of_sent', 'refuse_unrevoked_end', 'remove_account', 'remove_group', 'remove_member', 'scim_destinations_of', 'send_email', 'set_announcements', 'tell_streams', 'wants_announcements'] from postrider.compatibility where identity_functions = 0);

execute $text$-- The part of postrider.erase that needs the identity schema. It purges `account` and the account that has verified `mailbox`,
-- and returns their ids and addresses. An address that is not verified may be another person's, so it is not returned.
create or replace function postrider_identity.erase_accounts(account uuid, mailbox text, out names text[], out mailboxes text[])
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
    set enable_bitmapscan = on
as $$
declare
    accounts uuid[];
    forms    text[];
begin
    if pg_collation_for(mailbox) <> '"default"' then
        select r.names, r.mailboxes into names, mailboxes
          from postrider_identity.erase_accounts(account, mailbox collate "default") r;
        return;
    end if;
    -- If an account has the address with its invisible characters, the clean one may be another account's.
    forms := postrider.lower_forms(mailbox);
    if not exists (select from postrider_identity.email_addresses e
                    where lower(e.address) = any (forms) and e.verified_at is not null and e.removed_at is null) then
        forms := forms || postrider.lower_forms(nullif(postrider.mail_address(mailbox), mailbox));
    end if;
    accounts := array(
        select a.id
          from postrider_identity.accounts a
         where a.id = any (account || array(select e.account_id from postrider_identity.email_addresses e
                                             where lower(e.address) = any (forms) and e.verified_at is not null
                                               and e.removed_at is null))
         order by a.id
           for update);
    names := accounts::text[] || array(select a.external_id from postrider_identity.accounts a
                                        where a.id = any (accounts) and a.external_id is not null);
    mailboxes := array(select unnest(postrider.lower_forms(e.address)) from postrider_identity.email_addresses e
                        where e.account_id = any (accounts) and e.verified_at is not null and e.removed_at is null);
    perform postrider_identity.purge_account(a.id) from unnest(accounts) as a (id);
    -- Other accounts may have had these addresses, or have asked for them.
    delete from postrider_identity.email_addresses e
     where lower(e.address) = any (mailboxes || forms)
       -- Planner hint: this is always true. Each side has the condition of one index on the address.
       and (e.verified_at is not null and e.removed_at is null or e.verified_at is null or e.removed_at is not null);
    update postrider_identity.accounts a set wanted_address = null
     where lower(a.wanted_address) = any (mailboxes || forms) and a.wanted_address is not null;
end
$$;
$text$;

execute $text$-- Derives a group's UUID from the host's own id. It differs from that of an account with the same id.
create or replace function postrider.group_id(id text) returns uuid
    language plpgsql immutable strict set search_path = pg_catalog, pg_temp
as $$
begin
    if pg_collation_for(id) <> '"default"' then
        return postrider.group_id(id collate "default");
    end if;
    return postrider.name_digest('postrider group ' || id);
end
$$;
$text$;

execute $text$-- Tells all registered clients, or one, that a subject or one of its sessions has ended, and returns how many are told.
-- docs/sql.md describes the arguments. src/channels/logout writes the same rows.
create or replace function postrider.log_out(
    subject     text,
    session     text default null,
    client      text default null,
    traceparent text default null
) returns bigint
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
#variable_conflict use_column
declare
    -- A token cannot have an empty claim, and some languages have no null.
    sub      text := nullif(log_out.subject, '');
    sid      text := nullif(log_out.session, '');
    -- It differs from each delivery's id. That is how new_destination tells these logouts from those of log_out_client.
    event_id uuid := postrider.new_id();
    trace    text;
    told     record;
    one      postrider.new_delivery;
    checked  postrider.new_delivery;
    wanted   postrider.new_delivery[];
    ids      uuid[] := '{}';
begin
    if pg_collation_for(subject) <> '"default"' then
        return postrider.log_out(subject collate "default", session, client, traceparent);
    end if;
    -- The size is checked here, because the names are copied for each client below.
    if (greatest(octet_length(sub), octet_length(sid)) <= 262144) is not true then
        if coalesce(sub, sid) is not null then
            raise exception 'postrider: the subject or the session has % bytes', greatest(octet_length(sub), octet_length(sid))
                using errcode = 'program_limit_exceeded', hint = 'Pass the sub and the sid of an ID token. A subject has at most 500 bytes.';
        end if;
        raise exception 'postrider: log_out needs a subject, a session or both'
            using errcode = 'null_value_not_allowed',
                  hint = 'They are the sub and the sid of the ID tokens that your service issued.';
    end if;
    if traceparent is not null then
        trace := postrider.read_traceparent(traceparent);
    end if;

    -- Do not force a generic plan here. It would read all clients to find the one that is named.
    for told in
        select c.id, c.backchannel_logout_uri as uri, c.backchannel_logout_session_required as needs_sid,
               jsonb_strip_nulls(jsonb_build_object(
                   'client_id', c.id, 'sub', sub, 'sid', sid, 'algorithm', c.id_token_signed_response_alg,
                   'options', nullif(jsonb_strip_nulls(jsonb_build_object(
                       'jti_per_attempt', nullif(c.logout_jti_per_attempt, false),
                       'omit_typ', nullif(c.logout_omit_typ, false),
                       'retry_400', nullif(c.logout_retry_400, false))), '{}'))) as payload
          from postrider_identity.oidc_clients c
         where c.backchannel_logout_uri is not null and c.id = coalesce(log_out.client, c.id)
         order by c.id using < -- `using` spares a new connection the look-up of the default sort operator
    loop
        -- One client's settings must not keep the session alive.
        if octet_length(told.id) not between 1 and 500 or octet_length(told.uri) > 8192 then
            raise warning 'postrider: the client % is not told, because its id or its logout URI cannot be recorded',
                          left(told.id, 80)
                using hint = 'An id has 1 to 500 bytes, and a URI at most 8192. Remove the client, and add it again.';
            continue;
        end if;
        if sid is null and told.needs_sid then
            raise warning 'postrider: the client % requires a session, but this logout names only a subject', told.id
                using hint = 'The client may refuse it. Call log_out once for each session, with session => its sid.';
        end if;
        one := postrider.make_delivery(
            postrider.new_id(), 'backchannel_logout', told.id, told.uri, told.payload, subject => coalesce(sub, sid), traceparent => trace);
        wanted := array_append(wanted, one);
    end loop;

    -- One client and short names take a short way, as in send_mail.
    if cardinality(wanted) = 1 and greatest(octet_length(sub), octet_length(sid)) <= 500 then
        ids := array[postrider.record_one(
            one.id, one.channel, one.owner, one.subject, one.destination, one.payload, null, null, trace, null, event_id)];
    elsif wanted is not null then
        -- The deliveries differ only in their clients, which the loop has checked. So one check stands for all, and wakes the channel.
        one := wanted[1];
        checked := postrider.checked_delivery(one.channel, one.owner, one.destination, one.payload, one.subject);
        ids := postrider.record_deliveries(event_id, wanted);
    end if;
    -- An error would undo the sign-out itself.
    if wanted is null and log_out.client is not null then
        raise warning 'postrider: there is no client % with a logout URI, so it is not told', left(log_out.client, 500)
            using hint = 'See `postrider clients list`, or call log_out_client, which needs no list.';
    end if;
    -- `perform` would run a whole query.
    ids := set_config('postrider.last_delivery_ids', ids::text, true);
    return cardinality(ids);
end
$$;
$text$;

execute $text$-- Trigger after an authorization code is redeemed: notes that the client has tokens from the session.
create or replace function postrider_identity.note_session_client() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    session record;
begin
    -- Locked, so that a revocation that is under way either sees this client or ends the session first.
    select s.id, s.account_id into session from postrider_identity.sessions s
     where s.id = new.session_id and s.revoked_at is null
       for share;
    if not found then
        raise exception 'session % has ended: its codes are no longer redeemed', new.session_id
            using errcode = 'restrict_violation';
    end if;
    insert into postrider_identity.oidc_session_clients (session_id, client_id, sub, sid)
    values (session.id, new.client_id, session.account_id::text, session.id::text)
        on conflict (session_id, client_id) do nothing;
    return null;
end
$$;
$text$;

execute $text$-- Gives an address that no account has to the oldest account that wants it, and records that change.
--
-- The caller has locked the previous holder, so waiting for another account could deadlock with the host. An account that is
-- being changed is skipped. It gets the address from its next put_account, or from `postrider scim sync`.
create or replace function postrider_identity.pass_on_address(mailbox text) returns void
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    heir   uuid;
    wanted text;
begin
    if pg_collation_for(mailbox) <> '"default"' then
        perform postrider_identity.pass_on_address(mailbox collate "default");
        return;
    end if;
    select a.id, a.wanted_address into heir, wanted
      from postrider_identity.accounts a
     where lower(a.wanted_address) = lower(mailbox) and a.wanted_address is not null
       and not exists (select from postrider_identity.email_addresses e
                        where lower(e.address) = lower(mailbox) and e.verified_at is not null and e.removed_at is null)
     order by a.created_at, a.id
     limit 1
       for no key update of a skip locked;
    if not found then
        return;
    end if;
    insert into postrider_identity.email_addresses (id, account_id, address, is_primary, verified_at)
    values (postrider.new_id(), heir, wanted, true, statement_timestamp())
        on conflict do nothing;
    if found then
        update postrider_identity.accounts a set wanted_address = null where a.id = heir;
        perform postrider_identity.provision(heir, '{}');
    end if;
end
$$;
$text$;

execute $text$-- Records the change of an account, of groups or of both for the SCIM destinations that must hear of each.
-- src/channels/scim/order.rs writes the same rows, and explains the key that a whole destination shares. `removed_as` is the
-- host's id of the account, or else of the group, if that is being removed: the deletion may have to search for it.
--
-- Keys are locked subject by subject, in the order of the arguments, as a host does with one call after another.
create or replace function postrider_identity.provision(account uuid, groups uuid[], removed_as text default null) returns void
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    event        uuid;
    changed      uuid;
    about        jsonb;
    destinations uuid[];
    told         record;
    key          text;
    wanted       postrider.new_delivery[];
begin
    if pg_collation_for(removed_as) <> '"default"' then
        perform postrider_identity.provision(account, groups, removed_as collate "default");
        return;
    end if;
    if not exists (select from postrider_identity.scim_destinations) then
        return;
    end if;

    foreach changed in array array_remove(account || groups, null) loop
        -- As in remove_member, a membership is locked just before its group's keys. Any sooner could deadlock with remove_group.
        if changed <> account then
            perform from postrider_identity.group_members m where m.group_id = changed and m.account_id = account for update;
        end if;

        about := jsonb_strip_nulls(jsonb_build_object(
            'subject', jsonb_build_object('kind', case when changed = account then 'user' else 'group' end, 'id', changed),
            'external_id', case when changed = account or account is null then nullif(removed_as, changed::text) end));
        destinations := postrider_identity.scim_destinations_of(changed);
        wanted := null;
        for told in
            -- Both columns of the index are compared by =, so no statistics can make this read the other keys.
            select d.id::text as owner, d.base_url,
                   (select true from postrider.delivery_orderings o
                     where o.channel = 'scim' and o.ordering_key = d.id::text and o.unfinished > 0 for update) as has_shared_key
              from (select d.id, d.base_url from postrider_identity.scim_destinations d
                     where d.id = any (destinations) order by d.id offset 0) d
        loop
            key := told.owner || '/' || changed;
            if told.has_shared_key then
                if exists (select from postrider.deliveries d
                            where d.channel = 'scim' and d.ordering_key = told.owner and d.subject = changed::text
                              and d.status in ('pending', 'failed')) then
                    key := told.owner;
                end if;
            end if;
            wanted := wanted || postrider.make_delivery(
                id => postrider.new_id(), channel => 'scim', owner => told.owner, destination => told.base_url, payload => about,
                subject => changed::text, ordering_key => key);
        end loop;
        continue when wanted is null;

        if event is null then
            event := postrider.new_id();
            perform postrider.schedule('scim', interval '0', null);
        end if;
        perform postrider.record_deliveries(event, wanted);
    end loop;
end
$$;
$text$;

execute $text$-- Deletes an account as delete_account does in Rust (src/identity/purge.rs), and returns whether it existed. Only the host
-- knows the `sub` of one of its own accounts, so it tells the streams about those itself.
create or replace function postrider_identity.purge_account(account uuid) returns boolean
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    hosts_id text;
    session  uuid;
    groups   uuid[];
begin
    select a.external_id into hosts_id from postrider_identity.accounts a where a.id = account for update;
    if not found then
        return false;
    end if;
    for session in
        update postrider_identity.sessions s set revoked_at = statement_timestamp(), revoked_by = 'account_deleted'
         where s.account_id = account and s.revoked_at is null
        returning s.id
    loop
        perform postrider.log_out(t.sub, t.sid, t.client_id)
           from postrider_identity.oidc_session_clients t
           join postrider_identity.oidc_clients c on c.id = t.client_id
          where t.session_id = session and c.backchannel_logout_uri is not null;
        perform postrider.tell_streams('session-revoked', coalesce(hosts_id, account::text),
                                       '{"reason": "the account was deleted"}', session::text);
    end loop;
    perform postrider.erase_deliveries(array(
        select d.id from postrider.deliveries d
         where d.id = any ((select postrider.deliveries_of('{announcement}', array[account::text]))::uuid[])
           and d.ordering_key is null and not d.payload ? 'message'
         order by d.id
           for update));
    -- The order is the one that the manual asks of hosts.
    groups := array(
        select m.group_id
          from postrider_identity.group_members m
          join postrider_identity.groups g on g.id = m.group_id
         where m.account_id = account
         order by coalesce(g.external_id, g.id::text) collate "C");
    perform postrider_identity.provision(account, groups, hosts_id);
    -- Without a destination, provision has locked no membership. The deletion would lock them in any order.
    perform from postrider_identity.group_members m where m.account_id = account order by array_position(groups, m.group_id) for update;
    if hosts_id is null then
        perform postrider.tell_streams('account-purged', account::text);
    end if;
    delete from postrider_identity.accounts a where a.id = account;
    return true;
end
$$;
$text$;

execute $text$-- Creates or changes the copy of one of the host's accounts. Returns whether anything changed; if not, it records nothing.
-- docs/scim.md describes the arguments.
--
-- An omitted argument keeps its value. Null removes the address, a name or the language, so their default is a marker.
create or replace function postrider.put_account(
    id          text,
    user_name   text,
    address     text default '<unchanged>',
    given_name  text default '<unchanged>',
    family_name text default '<unchanged>',
    active      boolean default null,
    language    text default '<unchanged>'
) returns boolean
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
#variable_conflict use_column
declare
    omitted constant text := '<unchanged>';
    longest constant integer := 500;
    account uuid := postrider.account_id(put_account.id);
    -- An over-long address is refused as an empty one, without any work on it.
    typed   text := case when octet_length(put_account.address) > 8192 then ''
                         else nullif(btrim(nullif(put_account.address, omitted)), '') end;
    mailbox text := postrider.mail_address(typed);
    tag     text := nullif(replace(nullif(put_account.language collate "default", omitted), '_', '-'), '');
    given   text := nullif(btrim(nullif(put_account.given_name, omitted)), '');
    family  text := nullif(btrim(nullif(put_account.family_name, omitted)), '');
    status  text := case when put_account.active is false then 'disabled' else 'active' end;
    stored  record;
    changed boolean;
    present text;
    wanted  text;
begin
    if pg_collation_for(id) <> '"default"' then
        return postrider.put_account(id collate "default", user_name, address, given_name, family_name, active, language);
    end if;
    if (length(put_account.id) between 1 and 500 and length(put_account.user_name) between 1 and 500) is not true then
        raise exception 'postrider: put_account needs an id and a user_name of 1 to 500 characters'
            using errcode = 'invalid_parameter_value', hint = 'If your accounts have no user name, pass the address as one.';
    end if;
    -- A destination repeats the names in its responses, and a response that is too large would fail even a disabling.
    if greatest(length(given), length(family)) > longest then
        -- A name must not keep a leaver active. Nor may one that an earlier release has stored fail each later call.
        if put_account.active is not false and not exists (
               select from postrider_identity.accounts a
                where a.id = account
                  and (length(given) > longest and left(given, longest) is distinct from left(a.given_name, longest)) is not true
                  and (length(family) > longest and left(family, longest) is distinct from left(a.family_name, longest)) is not true)
        then
            raise exception 'postrider: a name of the account % has more than % characters', put_account.id, longest
                using errcode = 'invalid_parameter_value', hint = format('Shorten it, for example with left(name, %s).', longest);
        end if;
        raise warning 'postrider: a name of the account % is cut to % characters', put_account.id, longest;
        given := left(given, longest);
        family := left(family, longest);
    end if;
    if typed is not null and mailbox is null then
        -- An account is a copy of the host's row, so its address needs only the form of one. Release 0.2.0 stored such
        -- addresses, so these rules must never become stricter, even if those of mail_address do.
        typed := btrim(typed, E' \t\r\n');
        mailbox := coalesce(substring(typed from E'^(?:"(?:[^"\\\\]|\\\\.)*" *|[^@<>]*)<([^<>]*)>$'), typed);
        if typed ~ '[[:cntrl:]]' or length(mailbox) > 254 or octet_length(mailbox) - octet_length(split_part(mailbox, '@', -1)) > 65
           or mailbox !~ (E'^(?:"(?:[^"<>\\\\]|\\\\[^<>])+"|[.]*[^][ "(),.:;<>@\\\\][^][ "(),:;<>@\\\\]*)@'
                          || E'(?:\\[[0-9A-Za-z:.]+\\]|[^ -/:-@[-`{-~]+(?:(?:[.]|-+)[^ -/:-@[-`{-~]+)*)$') then
            raise exception 'postrider: the address of the account % is not an e-mail address', put_account.id
                using errcode = 'invalid_parameter_value', hint = 'Pass postrider.mail_address(address) to leave out an invalid one.';
        end if;
        raise warning 'postrider: no mail can be sent to the address of the account %', put_account.id
            using hint = 'It is stored as it is. Look for an invisible character, or for a domain that cannot exist.';
    end if;
    if tag !~ '^[A-Za-z]{2,8}(-[A-Za-z0-9]{1,8}){0,8}$' then
        raise exception 'postrider: the language of the account % is not a language tag', put_account.id
            using errcode = 'invalid_parameter_value', hint = 'Pass one such as de or de-CH.';
    end if;
    loop
        if exists (select from postrider_identity.accounts a where a.handle = put_account.user_name and a.id <> account) then
            raise exception 'postrider: another account has the user name of the account %', put_account.id
                using errcode = 'unique_violation', hint = 'Rename or remove the other account first.';
        end if;
        -- No constraint is named, because two first calls can also meet in the index of user names.
        insert into postrider_identity.accounts (id, external_id, handle, state, given_name, family_name, language)
        values (account, put_account.id, put_account.user_name, status, given, family, tag)
            on conflict do nothing;
        changed := found;
        -- Transactions about one person take turns, even if nothing changes. The lock of `do update` would wait for an announcement.
        select a.state, a.given_name, a.family_name, a.language, a.wanted_address into stored
          from postrider_identity.accounts a
         where a.id = account
           for no key update;
        exit when found; -- otherwise the account has just been removed, or its user name taken
    end loop;

    -- These values were read under the lock, so none is older than another transaction's change.
    status := case when put_account.active is null then stored.state else status end;
    given := case when put_account.given_name = omitted then left(stored.given_name, longest) else given end;
    family := case when put_account.family_name = omitted then left(stored.family_name, longest) else family end;
    tag := case when put_account.language = omitted then stored.language else tag end;
    update postrider_identity.accounts a
       set external_id = put_account.id, handle = put_account.user_name, state = status, given_name = given, family_name = family,
           language = tag
     where a.id = account
       and (a.external_id, a.handle, a.state, a.given_name, a.family_name, a.language)
           is distinct from (put_account.id, put_account.user_name, status, given, family, tag);
    changed := changed or found;

    select e.address into present from postrider_identity.email_addresses e where e.account_id = account and e.is_primary;
    if put_account.address = omitted then
        mailbox := coalesce(present, stored.wanted_address);
    end if;
    if mailbox is distinct from present then
        -- The former address stays, so that erase finds the mail that went there.
        update postrider_identity.email_addresses e set is_primary = false, removed_at = statement_timestamp()
         where e.account_id = account and e.is_primary;
        changed := changed or found;
        if mailbox is not null then
            delete from postrider_identity.email_addresses e
             where e.account_id = account and lower(e.address) = lower(mailbox) and e.removed_at is null;
            insert into postrider_identity.email_addresses (id, account_id, address, is_primary, verified_at)
            values (postrider.new_id(), account, mailbox, true, statement_timestamp())
                on conflict do nothing;
            changed := changed or found;
            -- Many hosts let accounts share an address, so this must not fail their transaction.
            if not found then
                wanted := mailbox;
                raise warning 'postrider: the account % gets no address while another account has the same one', put_account.id;
            end if;
        end if;
    end if;
    update postrider_identity.accounts a set wanted_address = wanted where a.id = account and a.wanted_address is distinct from wanted;
    if changed then
        perform postrider_identity.provision(account, '{}');
    end if;
    if present is not null and present is distinct from mailbox then
        perform postrider_identity.pass_on_address(present);
    end if;
    return changed;
end
$$;
$text$;

execute $text$-- Creates or renames the copy of one of the host's groups. Returns whether anything changed; if not, it records nothing.
create or replace function postrider.put_group(id text, name text) returns boolean
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
#variable_conflict use_column
declare
    own_id uuid := postrider.group_id(put_group.id);
begin
    if pg_collation_for(id) <> '"default"' then
        return postrider.put_group(id collate "default", name);
    end if;
    if (length(put_group.id) between 1 and 500 and length(put_group.name) between 1 and 500) is not true then
        raise exception 'postrider: put_group needs an id and a name of 1 to 500 characters' using errcode = 'invalid_parameter_value';
    end if;
    loop
        if exists (select from postrider_identity.groups g where g.name = put_group.name and g.id <> own_id) then
            raise exception 'postrider: another group has the name of the group %', put_group.id
                using errcode = 'unique_violation', hint = 'Rename or remove the other group first.';
        end if;
        -- This waits for a transaction that changes the group. No constraint is named, because two first calls can also meet in
        -- the index of names.
        insert into postrider_identity.groups (id, external_id, name) values (own_id, put_group.id, put_group.name)
            on conflict do nothing;
        exit when found;
        update postrider_identity.groups g set name = put_group.name where g.id = own_id and g.name <> put_group.name;
        exit when found;
        -- The group must stay for put_member. Logins share this lock, so two that took it before a rename would deadlock.
        perform from postrider_identity.groups g where g.id = own_id for key share;
        if found then
            return false;
        end if;
    end loop;
    perform postrider_identity.provision(null, array[own_id]);
    return true;
end
$$;
$text$;

execute $text$-- Adds an account to a group, both by the host's ids. Returns whether it was no member before; if it was, nothing is recorded.
-- Until the commit, it locks the account, and the group with a shared lock. A new member also locks the membership,
-- and the group itself if there is a SCIM destination.
create or replace function postrider.put_member(group_id text, account_id text) returns boolean
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
#variable_conflict use_column
declare
    joined uuid := postrider.group_id(put_member.group_id);
    member uuid := postrider.account_id(put_member.account_id);
begin
    if pg_collation_for(group_id) <> '"default"' then
        return postrider.put_member(group_id collate "default", account_id);
    end if;
    perform from postrider_identity.accounts a where a.id = member for no key update;
    if not found then
        raise exception 'postrider: there is no account %', left(put_member.account_id, 500)
            using errcode = 'foreign_key_violation', hint = 'Call put_account first.';
    end if;
    perform from postrider_identity.groups g where g.id = joined for key share;
    if not found then
        raise exception 'postrider: there is no group %', left(put_member.group_id, 500)
            using errcode = 'foreign_key_violation', hint = 'Call put_group first.';
    end if;
    insert into postrider_identity.group_members (group_id, account_id) values (joined, member) on conflict do nothing;
    if not found then
        return false;
    end if;
    -- At REPEATABLE READ, a concurrent change of the account would miss this group's destinations. Now it fails, and is repeated.
    update postrider_identity.accounts a set state = a.state
     where a.id = member and exists (select from postrider_identity.scim_assignments s where s.group_id = joined);
    perform postrider_identity.provision(null, array[joined]);
    return true;
end
$$;
$text$;

execute $text$-- Trigger before an update that changes the text of an announcement that was sent.
create or replace function postrider_identity.refuse_change_of_sent() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
as $$
begin
    raise exception 'announcement % is sent: what it says never changes', old.id using errcode = 'restrict_violation';
end
$$;
$text$;

execute $text$-- Trigger before a delete of a session that is neither revoked nor expired.
create or replace function postrider_identity.refuse_unrevoked_end() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
as $$
begin
    raise exception 'session % is neither revoked nor expired: end it with revoke_sessions, which tells its clients', old.id
        using errcode = 'restrict_violation';
end
$$;
$text$;

execute $text$-- Removes the copy of one of the host's accounts, also from its groups and at the SCIM destinations. Returns whether it existed.
-- It locks the account and its groups until the commit. It can deadlock with Rust's delete_account if that removes
-- another member of the same group.
create or replace function postrider.remove_account(id text) returns boolean
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    account uuid;
    mailbox text;
begin
    if pg_collation_for(id) <> '"default"' then
        return postrider.remove_account(id collate "default");
    end if;
    account := postrider.account_id(id);
    select e.address into mailbox from postrider_identity.email_addresses e where e.account_id = account and e.is_primary;
    if not postrider_identity.purge_account(account) then
        return false;
    end if;
    perform postrider_identity.pass_on_address(mailbox);
    return true;
end
$$;
$text$;

execute $text$-- Removes the copy of one of the host's groups, also at the SCIM destinations. Returns whether it existed.
-- It locks the group until the commit, so it waits for every transaction that has put the group or a member of it.
create or replace function postrider.remove_group(id text) returns boolean
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    own_id uuid := postrider.group_id(id);
begin
    if pg_collation_for(id) <> '"default"' then
        return postrider.remove_group(id collate "default");
    end if;
    delete from postrider_identity.groups g where g.id = own_id;
    if not found then
        return false;
    end if;
    perform postrider_identity.provision(null, array[own_id], id);
    return true;
end
$$;
$text$;

execute $text$-- Removes an account from a group, both by the host's ids. Returns whether it was a member.
-- Until the commit, it locks the membership, and the group if there is a SCIM destination.
create or replace function postrider.remove_member(group_id text, account_id text) returns boolean
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    left_group uuid := postrider.group_id(group_id);
    member     uuid := postrider.account_id(account_id);
begin
    if pg_collation_for(group_id) <> '"default"' then
        return postrider.remove_member(group_id collate "default", account_id);
    end if;
    delete from postrider_identity.group_members m where m.group_id = left_group and m.account_id = member;
    if not found then
        return false;
    end if;
    perform postrider_identity.provision(null, array[left_group]);
    return true;
end
$$;
$text$;

execute $text$-- The SCIM destinations that must hear of a change of an account or a group: those that get everyone, those that are assigned
-- the group or one of the account's groups, and those that may have it. It reads no other destination.
--
-- At REPEATABLE READ, a transaction misses an assignment that an operator makes after its first statement, as it misses a new
-- destination. A sync then finds the change.
create or replace function postrider_identity.scim_destinations_of(subject uuid) returns uuid[]
    language plpgsql stable set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    for_everyone uuid[] := array(select d.id from postrider_identity.scim_destinations d where d.is_assigned = false);
begin
    -- A host with its own directory has no assignments, and may have no privileges on the tables below.
    if not exists (select from postrider_identity.scim_destinations d where d.is_assigned = true) then
        return for_everyone;
    end if;
    return for_everyone || array(
        select a.destination_id from postrider_identity.scim_assignments a
         where a.group_id = any (scim_destinations_of.subject || array(
                   select m.group_id from postrider_identity.group_members m where m.account_id = scim_destinations_of.subject))
         union all
        -- The host may put the membership back before the group's attempt has seen it gone.
        select m.destination_id from postrider_identity.scim_seen_members m where m.account_id = scim_destinations_of.subject
         union all
        select l.destination_id from postrider_identity.scim_links l where l.subject = scim_destinations_of.subject
         union all
        select c.destination_id from postrider_identity.scim_creations c where c.subject = scim_destinations_of.subject);
end
$$;
$text$;

execute $text$-- Records a notice from one of Postrider's templates, and returns the id of the delivery. docs/sql.md describes the arguments.
create or replace function postrider.send_email(
    address     text,
    template    text,
    fields      jsonb,
    account     text default null,
    delay       interval default interval '0',
    traceparent text default null
) returns uuid
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp set jit = off
as $$
#variable_conflict use_column
declare
    notice  jsonb;
    mailbox text := postrider.mail_address(send_email.address);
    named   text := nullif(send_email.account, '');
    owner   uuid := postrider.mail_owner(named, mailbox);
begin
    if pg_collation_for(address) <> '"default"' then
        return postrider.send_email(address collate "default", template, fields, account, delay, traceparent);
    end if;
    if mailbox is null then
        raise exception 'postrider: the recipient is not an e-mail address'
            using errcode = 'invalid_parameter_value', hint = 'Pass one address, as ada@example.com or Ada <ada@example.com>. Quote a name that contains @.';
    end if;
    if pg_column_size(fields #> '{}') > 2048 then
        perform postrider.check_expansion('payload', fields, 262144);
    end if;
    notice := postrider.checked_notice(send_email.template, send_email.fields);
    if notice is null or send_email.template = 'announcement' then
        raise exception 'postrider: there is no template % for send_email', coalesce(left(send_email.template, 80), 'null')
            using errcode = 'invalid_parameter_value',
                  hint = 'There are account_secured, account_recovered, address_added, address_removed, address_replaced, '
                         'passkey_added, passkey_removed, new_sign_in and alert. For other mail, call send_mail.';
    end if;
    return postrider.record_delivery(
        'email', owner::text, format('account %s', owner),
        jsonb_build_object('account', owner, 'message', jsonb_build_object(
            'kind', 'notification', 'notification', postrider.new_id(), 'address', mailbox,
            'notice', notice || jsonb_build_object('content', send_email.template))),
        subject => coalesce(named, owner::text), traceparent => send_email.traceparent,
        metadata => case when send_email.delay > interval '0' -- as in send_mail
                         then jsonb_build_object('delay_seconds', date_part('epoch', least(send_email.delay, interval '3599 days'))::bigint) end,
        delay => case when send_email.delay > interval '3599 days' then interval '3599 days' else send_email.delay end);
end
$$;
$text$;

execute $text$-- Sets whether the account with this id of the host's gets announcements by e-mail. Returns whether the choice changed.
-- Until the commit, it locks the choice, and keeps the account from being renamed or removed.
create or replace function postrider.set_announcements(account text, wanted boolean) returns boolean
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    chooser uuid := postrider.account_id(account);
begin
    if pg_collation_for(account) <> '"default"' then
        return postrider.set_announcements(account collate "default", wanted);
    end if;
    if wanted is null then
        raise exception 'postrider: set_announcements needs a choice'
            using errcode = 'invalid_parameter_value', hint = 'Pass true or false as wanted.';
    end if;
    -- An opt-out that is dropped in silence would let the next announcement through.
    perform from postrider_identity.accounts a where a.id = chooser for key share;
    if not found then
        raise exception 'postrider: there is no account %', left(account, 500)
            using errcode = 'foreign_key_violation', hint = 'Call put_account first.';
    end if;

    -- An account without a row gets announcements.
    if wanted then
        update postrider_identity.email_preferences p set announcements = true, changed_at = statement_timestamp()
         where p.account_id = chooser and not p.announcements;
    else
        insert into postrider_identity.email_preferences as p (account_id, announcements) values (chooser, false)
            on conflict (account_id) do update set announcements = false, changed_at = excluded.changed_at
         where p.announcements;
    end if;
    return found;
end
$$;
$text$;

execute $text$-- Records a security event for each stream that asked for it, and returns how many there are. docs/sql.md describes the
-- arguments. src/channels/ssf/fan_out.rs writes the same rows.
create or replace function postrider.tell_streams(
    event       text,
    subject     text,
    details     jsonb default '{}',
    session     text default null,
    email       text default null,
    traceparent text default null
) returns bigint
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
#variable_conflict use_column
declare
    required text[] := case when tell_streams.event = 'credential-change' then '{credential,change}' else '{}' end;
    optional text[] := case tell_streams.event
        when 'session-revoked' then '{by,reason}'
        when 'credential-change' then '{by,reason}'
        when 'account-disabled' then '{reason}'
        when 'account-enabled' then '{}'
        when 'account-purged' then '{}'
        when 'account-credential-change-required' then '{}'
        when 'recovery-activated' then '{}'
        when 'recovery-information-changed' then '{}'
    end;
    -- Details that have a fixed list of values.
    words    jsonb := '{
        "by": ["admin", "user", "policy", "system"],
        "change": ["create", "revoke", "update", "delete"],
        "credential": ["password", "pin", "x509", "fido2-platform", "fido2-roaming", "fido-u2f", "verifiable-credential",
                       "phone-voice", "phone-sms", "app"]
    }';
    given    jsonb;
    sid      text := nullif(tell_streams.session, '');
    mailbox  text := nullif(tell_streams.email, '');
    wrong    text;
    said     jsonb;
    about    jsonb;
    event_id uuid := postrider.new_id();
    told     record;
    one      postrider.new_delivery;
    wanted   postrider.new_delivery[];
    ids      uuid[] := '{}';
begin
    if pg_collation_for(event) <> '"default"' then
        return postrider.tell_streams(event collate "default", subject, details, session, email, traceparent);
    end if;
    if optional is null then
        raise exception 'postrider: there is no event % for streams', coalesce(left(tell_streams.event, 80), 'null')
            using errcode = 'invalid_parameter_value',
                  hint = 'There are session-revoked, credential-change, account-disabled, account-enabled, account-purged, '
                         'account-credential-change-required, recovery-activated and recovery-information-changed.';
    end if;
    if pg_column_size(details #> '{}') > 2048 then
        perform postrider.check_expansion('payload', details, 262144);
    end if;
    given := jsonb_strip_nulls(tell_streams.details);
    if coalesce(tell_streams.subject, '') = '' or jsonb_typeof(given) is distinct from 'object' then
        raise exception 'postrider: tell_streams needs a subject, and an object of details'
            using errcode = 'invalid_parameter_value', hint = 'The subject is the sub of the ID tokens that your service issued.';
    end if;
    -- CAEP allows no empty reason.
    if btrim(given ->> 'reason') = '' then
        given := given - 'reason';
    end if;
    if tell_streams.event = 'account-disabled' then
        words := words || '{"reason": ["hijacking", "bulk-account"]}';
    end if;
    select d.name into wrong
      from (select unnest(required) as name union select jsonb_object_keys(given)) d
     where d.name <> all (required || optional) or jsonb_typeof(given -> d.name) is distinct from 'string'
        or not coalesce(words -> d.name @> (given -> d.name), true)
     order by d.name
     limit 1;
    if wrong is not null then
        raise exception 'postrider: the event % needs another value for the detail %, or does not have it',
                        tell_streams.event, left(wrong, 80)
            using errcode = 'invalid_parameter_value',
                  detail = format('Its details are %s.', coalesce(nullif(array_to_string(required || optional, ', '), ''), 'none')),
                  hint = case when words ? wrong then format('%s is one of %s.', wrong, words -> wrong)
                              else 'Pass only those details, each as a string.' end;
    end if;
    -- Those with details are objects, the others words.
    said := case
        when tell_streams.event = 'account-disabled' then jsonb_build_object('account_disabled', given)
        when tell_streams.event in ('session-revoked', 'credential-change') then
            jsonb_build_object(replace(tell_streams.event, '-', '_'), jsonb_build_object(
                'by', 'system', 'reason', case tell_streams.event when 'session-revoked' then 'the session was ended'
                                                                  else 'a credential of the account was changed' end)
                || given)
        else to_jsonb(tell_streams.event) end;
    for told in
        select s.id::text as id, s.receiver, s.method, coalesce(s.endpoint, 'urn:ietf:rfc:8936') as destination, s.subject_format,
               jsonb_strip_nulls(jsonb_build_object(
                   'audience', s.audience, 'issued_at', floor(extract(epoch from statement_timestamp()))::bigint,
                   'transaction', event_id, 'event', said, 'algorithm', s.algorithm,
                   'subject_claim', nullif(s.subject_claim, 'sub_id'))) as payload
          from postrider_identity.event_streams s
         where s.status <> 'disabled' and tell_streams.event = any (s.events)
         order by s.id
    loop
        if told.subject_format = 'email' and mailbox is null then
            select e.address into mailbox
              from postrider_identity.email_addresses e
             where e.account_id = postrider.account_id(tell_streams.subject) and e.is_primary;
            if mailbox is null then
                raise warning 'postrider: the stream of % knows accounts by address, but this event names only a subject', told.receiver
                    using hint = 'The receiver may ignore the event. Pass the address as email => ''ada@example.com''.';
            end if;
        end if;
        about := case
            when told.subject_format = 'email' and mailbox is not null
                then jsonb_build_object('user', jsonb_build_object('email', coalesce(postrider.mail_address(mailbox), mailbox)))
            when told.subject_format = 'complex' and sid is not null
                then jsonb_build_object('session', jsonb_build_object(
                    'user', jsonb_build_object('iss_sub', tell_streams.subject), 'session', sid))
            else jsonb_build_object('user', jsonb_build_object('iss_sub', tell_streams.subject)) end;
        about := told.payload || jsonb_build_object('subject', about);
        -- Events about one subject are pushed in order. Those that the receiver fetches wait until it does.
        if one.channel is distinct from 'ssf_' || told.method then
            one := postrider.checked_delivery(
                'ssf_' || told.method, told.id, told.destination, about, subject => tell_streams.subject,
                delay => case told.method when 'push' then interval '0' else interval '10 years' end,
                traceparent => tell_streams.traceparent);
        else
            one.id := postrider.new_id();
            one.owner := told.id;
            one.destination := told.destination;
            one.payload := about;
        end if;
        if told.method = 'push' then
            one.ordering_key := postrider.key_of_subject(told.id, tell_streams.subject, tell_streams.subject);
        end if;
        wanted := wanted || one;
    end loop;
    if wanted is not null then
        ids := postrider.record_deliveries(event_id, wanted);
    end if;
    perform set_config('postrider.last_delivery_ids', ids::text, true);
    return cardinality(ids);
end
$$;
$text$;

execute $text$-- Returns whether the account with this id of the host's gets announcements by e-mail, or null if there is no such account.
create or replace function postrider.wants_announcements(account text) returns boolean
    language plpgsql stable security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    if pg_collation_for(account) <> '"default"' then
        return postrider.wants_announcements(account collate "default");
    end if;
    return (select coalesce(p.announcements, true)
              from postrider_identity.accounts a
              left join postrider_identity.email_preferences p on p.account_id = a.id
             where a.id = postrider.account_id(account));
end
$$;
$text$;

update postrider.compatibility set identity_functions = 30;
end if;

declare
    one   record;
    given record;
begin
    for one in select m.kind, m.name, m.schema, m.owner from (select o.kind, o.name, n.oid as schema, o.holder::pg_catalog.regrole as holder, d.relowner::pg_catalog.regrole as owner,
       pg_catalog.pg_has_role(o.holder, 'usage') as is_own,
       -- Only a superuser can give a role an object that this role could not have created.
       pg_catalog.current_setting('is_superuser')::boolean or pg_catalog.has_schema_privilege(d.relowner, n.oid, 'create')
           or not pg_catalog.has_schema_privilege(d.relowner, n.oid, 'usage') as is_accepted
  from pg_catalog.pg_class d, pg_catalog.pg_namespace n,
       lateral (select 'schema', n.nspname::text, n.nspowner
                 where not pg_catalog.has_schema_privilege(d.relowner, n.oid, 'usage')
                 union all
                select case c.relkind when 'c' then 'type' else 'table' end,
                       pg_catalog.format('%I.%I', n.nspname, c.relname), c.relowner
                  from pg_catalog.pg_class c
                 where c.relnamespace = n.oid and pg_catalog.format('%s.%s', n.nspname, c.relname) = any ('{postrider.events,postrider.deliveries,postrider.delivery_orderings,postrider.delivery_releases,postrider.compatibility,postrider.delivery_holds,postrider.delivery_lanes,postrider.channels,postrider.webhook_endpoints,postrider.owner_rates,postrider.channel_activity,postrider.replicas,postrider.erasures,postrider.api_tokens,postrider.api_requests,postrider.new_delivery,postrider.bodies,postrider.postponed_cancels,postrider.relay_budgets,postrider.operator_plans,postrider.delivery_wakes,postrider.database_marks,postrider.database_addresses,postrider_identity.accounts,postrider_identity.sessions,postrider_identity.oidc_clients,postrider_identity.oidc_authorization_codes,postrider_identity.oidc_session_clients,postrider_identity.email_addresses,postrider_identity.recoveries,postrider_identity.announcements,postrider_identity.notifications,postrider_identity.notification_addressees,postrider_identity.email_preferences,postrider_identity.event_streams,postrider_identity.groups,postrider_identity.group_members,postrider_identity.scim_destinations,postrider_identity.scim_links,postrider_identity.scim_creations,postrider_identity.scim_assignments,postrider_identity.scim_seen_members,postrider.queue_migrations,postrider.identity_migrations}')
                 union all
                select 'function',
                       pg_catalog.format('%I.%I(%s)', n.nspname, p.proname, pg_catalog.oidvectortypes(p.proargtypes)), p.proowner
                  from pg_catalog.pg_proc p
                 where p.pronamespace = n.oid and p.proname = any ('{call_this_database,cancel_deliveries,cancel_replaced,catch_up_key,check_expansion,check_size,checked_delivery,deliveries_of,detach_failure,draw_ordinals,earlier_mail,end_hold,enqueue,enqueue_replacing,enqueue_replacing_within,erase_deliveries,erase_overdue,erase_secret,find_duplicate,forget_bodies,hold_with_customer,hold_without_customer,is_next,last_age_start,last_delivery_ids,last_unfinished_ordinal,lower_forms,read_traceparent,record_deliveries,record_delivery,record_one,refuse_broken_rule,refuse_destination,release_bodies,release_owners,results,schedule,set_subject,try_call,update_lagging_key,with_attempt,apply_customer_hold,built_in_fields,call_with_json,call_with_texts,channel_of_bulk_mail,check_customer_hold,check_mail_attachments,check_mail_content,check_mail_headers,check_mail_offered,checked_notice,computed_md5,erase,erase_from_history,erase_sealed_body,follow_endpoint_release,key_of_subject,log_out_client,log_out_client_in_full,mail_address,metadata_of_reference,name_digest,new_destination,note_former_url,receiver_name,record_webhooks,send_mail,send_mail_in_full,send_webhook,sender_of_mime,unfit_field,without_secret,account_id,address_keys,age_start,built_in_channels,built_in_max_age,has_content,index_key,is_urgent_mail,key_of_mail,lane_state,mail_owner,mail_recipient,make_delivery,new_id,periods,sends_current_state,this_database,wake_channel,wake_words,without_content,erase_accounts,group_id,log_out,note_session_client,pass_on_address,provision,purge_account,put_account,put_group,put_member,refuse_change_of_sent,refuse_unrevoked_end,remove_account,remove_group,remove_member,scim_destinations_of,send_email,set_announcements,tell_streams,wants_announcements}')) as o (kind, name, holder)
 where d.oid = pg_catalog.to_regclass('postrider.deliveries') and n.nspname in ('postrider', 'postrider_identity')
   -- A role without the owner's privileges cannot have migrated, so it got its objects on purpose.
   and o.holder <> d.relowner and pg_catalog.pg_has_role(o.holder, d.relowner, 'usage')
) m where m.is_own order by m.kind <> 'schema' loop
        execute format('alter %s %s owner to %s', one.kind, one.name, one.owner);
        continue when one.kind <> 'table';
        -- The table would have these grants if the owner had created it. Functions get theirs in functions.sql.
        for given in
            select a.privilege_type, case a.grantee when 0 then 'public' else pg_get_userbyid(a.grantee) end as role
              from pg_default_acl d, aclexplode(d.defaclacl) a
             where d.defaclrole = one.owner and d.defaclnamespace in (0, one.schema) and d.defaclobjtype = 'r'
        loop
            execute format('grant %s on %s to %I', given.privilege_type, one.name, given.role);
        end loop;
    end loop;
end;

    for one in
        select f.oid, f.name, f.signature, f.is_definer, f.is_for_hosts, f.is_open, f.oid <> all (existing) as is_new,
               r.name is not null as is_restricted, coalesce(r.privilege, 'insert') as privilege,
               coalesce(r.tables, array['postrider.deliveries']) as tables
          from (select p.oid, p.proname::text as name,
                pg_catalog.format('%I.%I(%s)', n.nspname, p.proname, pg_catalog.oidvectortypes(p.proargtypes)) as signature,
                p.prosecdef as is_definer, p.prosecdef and p.prorettype <> 'pg_catalog.trigger'::pg_catalog.regtype as is_for_hosts,
                -- The default comes first in the list. An operator's own grant to public comes after the owner's entry.
                p.prosecdef and (p.proacl is null or p.proacl[1]::text like '=%') is true as is_open,
                pg_catalog.pg_has_role(p.proowner, 'usage') as is_own,
                p.prorettype = 'pg_catalog.trigger'::pg_catalog.regtype
                    or pg_catalog.has_function_privilege(p.oid, 'execute') as is_allowed
           from pg_catalog.pg_proc p
           join pg_catalog.pg_namespace n on n.oid = p.pronamespace
          where n.nspname in ('postrider', 'postrider_identity') and p.proname in ('call_this_database', 'cancel_deliveries', 'cancel_replaced', 'catch_up_key', 'check_expansion', 'check_size', 'checked_delivery', 'deliveries_of', 'detach_failure', 'draw_ordinals', 'earlier_mail', 'end_hold', 'enqueue', 'enqueue_replacing', 'enqueue_replacing_within', 'erase_deliveries', 'erase_overdue', 'erase_secret', 'find_duplicate', 'forget_bodies', 'hold_with_customer', 'hold_without_customer', 'is_next', 'last_age_start', 'last_delivery_ids', 'last_unfinished_ordinal', 'lower_forms', 'read_traceparent', 'record_deliveries', 'record_delivery', 'record_one', 'refuse_broken_rule', 'refuse_destination', 'release_bodies', 'release_owners', 'results', 'schedule', 'set_subject', 'try_call', 'update_lagging_key', 'with_attempt', 'apply_customer_hold', 'built_in_fields', 'call_with_json', 'call_with_texts', 'channel_of_bulk_mail', 'check_customer_hold', 'check_mail_attachments', 'check_mail_content', 'check_mail_headers', 'check_mail_offered', 'checked_notice', 'computed_md5', 'erase', 'erase_from_history', 'erase_sealed_body', 'follow_endpoint_release', 'key_of_subject', 'log_out_client', 'log_out_client_in_full', 'mail_address', 'metadata_of_reference', 'name_digest', 'new_destination', 'note_former_url', 'receiver_name', 'record_webhooks', 'send_mail', 'send_mail_in_full', 'send_webhook', 'sender_of_mime', 'unfit_field', 'without_secret', 'account_id', 'address_keys', 'age_start', 'built_in_channels', 'built_in_max_age', 'has_content', 'index_key', 'is_urgent_mail', 'key_of_mail', 'lane_state', 'mail_owner', 'mail_recipient', 'make_delivery', 'new_id', 'periods', 'sends_current_state', 'this_database', 'wake_channel', 'wake_words', 'without_content', 'erase_accounts', 'group_id', 'log_out', 'note_session_client', 'pass_on_address', 'provision', 'purge_account', 'put_account', 'put_group', 'put_member', 'refuse_change_of_sent', 'refuse_unrevoked_end', 'remove_account', 'remove_group', 'remove_member', 'scim_destinations_of', 'send_email', 'set_announcements', 'tell_streams', 'wants_announcements')
          order by signature) f
          left join (values ('erase', 'delete', array['postrider.deliveries', 'postrider_identity.accounts']), ('log_out_client', 'insert', array['postrider.deliveries']), ('put_account', 'insert', array['postrider.deliveries', 'postrider_identity.accounts']), ('put_group', 'insert', array['postrider.deliveries', 'postrider_identity.accounts']), ('put_member', 'insert', array['postrider.deliveries', 'postrider_identity.accounts']), ('remove_account', 'delete', array['postrider.deliveries', 'postrider_identity.accounts']), ('remove_group', 'delete', array['postrider.deliveries', 'postrider_identity.accounts']), ('remove_member', 'delete', array['postrider.deliveries', 'postrider_identity.accounts']), ('results', 'select', array['postrider.deliveries']), ('set_announcements', 'insert', array['postrider.deliveries', 'postrider_identity.accounts']), ('wants_announcements', 'select', array['postrider.deliveries', 'postrider_identity.accounts'])) as r (name, privilege, tables) on r.name = f.name
         where f.is_own
    loop
        if one.is_open then
            execute format('revoke execute on function %s from public', one.signature);
        elsif one.is_new and not one.is_definer then
            -- It has only its caller's privileges. Hosts in Rust need some of these, whatever the default privileges are.
            execute format('grant execute on function %s to public', one.signature);
        end if;
        continue when not one.is_for_hosts or (one.is_open or one.is_new or one.name = any (unrevised)) is not true;
        if one.is_open and not one.is_new then
            raise warning 'postrider: every role could call %, as after a restore without privileges. Now a role needs: grant execute on function % to ROLE',
                one.name, one.signature;
        end if;
        -- A role gets the function if it could do the same to the tables itself.
        for holder in
            select g.role, not exists (select from unnest(one.tables) as t (name)
                                        where not has_table_privilege(g.role, to_regclass(t.name), one.privilege)) as qualifies
              from (select distinct case a.grantee when 0 then 'public' else pg_get_userbyid(a.grantee) end as role
                      from pg_class c, pg_proc p, aclexplode(c.relacl || p.proacl) a
                     where c.oid = 'postrider.deliveries'::regclass and p.oid = one.oid and a.grantee <> p.proowner) g
        loop
            if holder.qualifies then
                execute format('grant execute on function %s to %I', one.signature, holder.role);
            elsif one.is_new and one.is_restricted then
                -- Default privileges were chosen before this function existed.
                execute format('revoke execute on function %s from %I', one.signature, holder.role);
            end if;
        end loop;
    end loop;
end;

end
$postrider$;

-- Your migration tool may go on in this transaction.
do $postrider$
begin
    perform pg_catalog.set_config(s.key, s.value, true)
       from pg_catalog.jsonb_each_text(nullif(pg_catalog.current_setting('postrider.settings_before', true), '')::jsonb) s;
end
$postrider$;
