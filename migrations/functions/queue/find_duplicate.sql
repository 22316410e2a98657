-- Returns the waiting delivery with a dedup key, and keeps it from being claimed until the transaction ends. If there is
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
