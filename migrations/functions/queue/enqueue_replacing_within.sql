-- Like enqueue_replacing, within a trace. Grants name the arguments of that function, so it cannot get another.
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
