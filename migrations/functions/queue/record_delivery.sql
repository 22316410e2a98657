-- Checks one delivery and records it, for the functions that hosts call. The caller needs the privileges on the tables.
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
