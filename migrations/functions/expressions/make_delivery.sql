-- The only place that lists the fields of a new_delivery by position. Callers name the arguments.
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
