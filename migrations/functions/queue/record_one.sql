-- Inserts one delivery that is due now and has no ordering key, and wakes its channel at the commit. It does in one statement what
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
