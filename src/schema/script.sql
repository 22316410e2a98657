-- Postrider {release}. Run this in one transaction. It applies only what the database lacks.

-- A statement of its own, because statement_timeout is read when a statement begins.
do $postrider$
declare
    wanted constant jsonb := {settings};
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
    to_lock   text[] := '{{}}';
    newest    bigint;
    newer     text;
    started   timestamptz;
begin
    if current_setting('server_version_num')::integer < {oldest_server} then
        raise exception 'postrider: PostgreSQL % is too old: use {oldest_major} or newer', current_setting('server_version');
    end if;

    -- The lock of `postrider migrate`.
    started := clock_timestamp();
    while not pg_try_advisory_xact_lock({lock}) loop
        -- A concurrent build of an index waits for this transaction, so one of the two has to give way.
        if clock_timestamp() > started + interval '{longest_wait} s' or exists (
            select from pg_locks l
             where case when l.locktype = 'advisory' and l.granted and ((l.classid::bigint << 32) | l.objid::bigint) = {lock}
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
{migrations}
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
        elsif newest is null and migration.list = '{queue_list}' and to_regclass('postrider.compatibility') is not null then
            raise exception using message = {unlisted};
        elsif listed is null then
            missing := missing || to_jsonb(migration);
            to_lock := to_lock || migration.locks;
        end if;
    end loop;

    if newer is not null then
        if missing <> '[]' or (select c.oldest_migration from postrider.compatibility c) > {newest_of_queue} then
            raise exception 'postrider: a newer release has migrated the database (%): use that release', newer;
        end if;
    end if;

    if missing <> '[]' then
{refuse_other_owner}
    end if;
    to_lock := to_lock || {tables_to_transfer};

    -- All tables at once, because a later wait for one of them could deadlock with a login.
{lock_tables}

{apply}

{functions}
end
$postrider$;

-- Your migration tool may go on in this transaction.
do $postrider$
begin
    perform pg_catalog.set_config(s.key, s.value, true)
       from pg_catalog.jsonb_each_text(nullif(pg_catalog.current_setting('postrider.settings_before', true), '')::jsonb) s;
end
$postrider$;
