-- Inserts deliveries, for Rust and for SQL. Only record_one inserts too. The caller has checked the values, and needs the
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
