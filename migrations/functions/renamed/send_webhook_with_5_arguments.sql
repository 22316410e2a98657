-- The send_webhook of 0.2.0. A host's views and functions of that time call it under this name, and so do their dumps.
create or replace function postrider.send_webhook_with_5_arguments(
    owner       text,
    type        text,
    data        jsonb,
    delay       interval default interval '0',
    traceparent text default null
) returns bigint
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
begin
    return postrider.send_webhook(
        owner, type, data, delay, traceparent);
end
$$;
