-- Checks one delivery, wakes its channel at the commit, and returns it for record_deliveries. NewDelivery has the same checks in
-- Rust, and tests/database/queue/same_rules.rs compares the two. A fan-out checks its first delivery and copies it.
-- The short ways of log_out and log_out_client skip this function, so a new rule may need a bound there.
create or replace function postrider.checked_delivery(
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
) returns postrider.new_delivery
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_variable
declare
    one postrider.new_delivery;
begin
    if pg_collation_for(channel) <> '"default"' then
        return postrider.checked_delivery(
            channel collate "default", owner, destination, payload, subject, ordering_key, dedup_key, delay, max_age,
            metadata, traceparent);
    end if;
    if owner is null or destination is null or payload is null or delay is null then
        raise exception 'postrider: owner, destination, payload and delay cannot be null'
            using errcode = 'null_value_not_allowed';
    end if;
    if least(octet_length(owner), octet_length(subject), octet_length(ordering_key), octet_length(dedup_key)) = 0
       or greatest(octet_length(owner), octet_length(subject), octet_length(ordering_key), octet_length(dedup_key)) > 500 then
        raise exception 'postrider: owner, subject, ordering_key and dedup_key have 1 to 500 bytes each'
            using errcode = 'invalid_parameter_value',
                  detail = format('They have %s, %s, %s and %s.', octet_length(owner), octet_length(subject),
                                  octet_length(ordering_key), octet_length(dedup_key)),
                  hint = 'Leave a key out, or pass null, if there is none.';
    end if;
    if octet_length(destination) not between 1 and 8192 then
        raise exception 'postrider: the destination has % bytes', octet_length(destination)
            using errcode = 'invalid_parameter_value', hint = 'Use 1 to 8192.';
    end if;
    if pg_column_size(payload #> '{}') > 2048 then
        perform postrider.check_expansion('payload', payload, 262144);
    end if;
    if octet_length(payload::text) > 262144 then
        perform postrider.check_size('payload', payload, 262144);
    end if;
    if metadata is not null then
        -- Drivers often send a missing value as JSON's null.
        metadata := nullif(metadata, 'null');
        if pg_column_size(metadata #> '{}') > 2048 then
            perform postrider.check_expansion('metadata', metadata, 4096);
        end if;
        if octet_length(metadata::text) > 4096 then
            perform postrider.check_size('metadata', metadata, 4096);
        end if;
        if jsonb_typeof(metadata) <> 'object'
           or metadata @? 'strict $.** ? (@.type() == "number" && @.abs() > 1.7976931348623157e308)'
           or metadata @? 'strict $.**{127} ? (@.type() == "object" || @.type() == "array")' then
            raise exception 'postrider: the metadata is not a JSON object that other programs can read'
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass an object with at most 127 levels, whose numbers fit double precision.';
        end if;
    end if;
    if max_age <= interval '0' then
        raise exception 'postrider: max_age is not a positive interval'
            using errcode = 'invalid_parameter_value', hint = 'Leave it out for the maximum age of the channel.';
    end if;
    if ordering_key is not null and dedup_key is not null then
        raise exception 'postrider: a delivery has an ordering key or a dedup key, not both'
            using errcode = 'invalid_parameter_value';
    end if;
    one := postrider.make_delivery(
        id => postrider.new_id(), channel => channel, owner => owner, destination => destination, payload => payload, subject => subject,
        ordering_key => ordering_key, dedup_key => dedup_key,
        delay => postrider.schedule(channel, delay, max_age) - statement_timestamp(),
        max_age => case when max_age is not null then least(max_age, interval '876000 hours') end,
        metadata => metadata, traceparent => postrider.read_traceparent(traceparent));
    -- A delivery that waits to be fetched is due only at its maximum age: see schedule.
    one.ages_from_due := delay < interval '3600 days';
    return one;
end
$$;
