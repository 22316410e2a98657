-- Returns when a new delivery is due, and wakes the claimers at the commit if that is now. A caller whose deliveries
-- cannot be fetched passes a delay of at most 3599 days, so that a longer one is refused.
create or replace function postrider.schedule(of_channel text, delay interval, max_age interval) returns timestamptz
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
declare
    oldest  interval;
    watched boolean;
begin
    if pg_collation_for(of_channel) <> '"default"' then
        return postrider.schedule(of_channel collate "default", delay, max_age);
    end if;
    select c.max_age, c.watched_until > statement_timestamp() + interval '1 second'
      into oldest, watched
      from postrider.channels c
     where c.name = of_channel;
    if not found then
        oldest := postrider.built_in_max_age(of_channel);
        if oldest is null then
            raise exception 'postrider: there is no channel %', coalesce(left(of_channel, 80), 'null')
                using errcode = 'invalid_parameter_value',
                      hint = 'Start the program that serves it once. These are known: '
                             || coalesce((select string_agg(c.name, ', ' order by c.name) from postrider.channels c), 'none') || '.';
        end if;
    end if;
    if delay > interval '0' then
        -- A delay of ten years is deliberate: the delivery waits to be fetched, and is due at its maximum age to fail then.
        if delay >= interval '3600 days' then
            delay := least(schedule.max_age, oldest);
        elsif delay >= schedule.max_age then
            raise exception 'postrider: the delay reaches the maximum age of % s, so the delivery would never be sent',
                    trim_scale(extract(epoch from schedule.max_age))
                using errcode = 'invalid_parameter_value', hint = 'max_age counts from the call. Add the delay to it, or leave it out.';
        elsif delay >= interval '3599 days' then
            raise exception 'postrider: the delay is too long' using errcode = 'invalid_parameter_value', hint = 'Use less than 3599 days.';
        end if;
        -- In the caller's time zone, a day may not have 24 hours.
        return (statement_timestamp() at time zone 'UTC' + delay) at time zone 'UTC';
    end if;
    -- Transactions that notify commit one after another, so a busy channel is watched instead. They also cannot be prepared.
    if watched is not true then
        watched := postrider.wake_channel(of_channel);
    end if;
    return statement_timestamp();
end
$$;
