-- Records a delivery and returns its id. docs/sql.md describes the arguments.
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
