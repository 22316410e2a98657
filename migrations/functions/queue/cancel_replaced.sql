-- Cancels the pending deliveries with a dedup key, because a newer one replaces them. Returns the dedup_after for that one.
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
