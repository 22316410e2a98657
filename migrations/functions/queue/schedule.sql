-- Returns when a new delivery is due, and wakes the claimers at the commit if that is now. A caller whose deliveries
-- cannot be fetched passes a delay of at most 3599 days, so that its delay is compared with the maximum age.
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
            raise exception 'postrider: there is no channel %', coalesce(of_channel, 'null')
                using errcode = 'invalid_parameter_value',
                      hint = 'Start the program that serves it once. These are known: '
                             || coalesce((select string_agg(c.name, ', ' order by c.name) from postrider.channels c), 'none') || '.';
        end if;
    end if;
    if delay > interval '0' then
        oldest := least(schedule.max_age, oldest);
        -- A delay of ten years is deliberate: the delivery waits to be fetched, and is due at its maximum age to fail then.
        if delay >= interval '3600 days' then
            delay := oldest;
        elsif delay >= schedule.max_age or delay >= oldest and exists (
            -- Only a real service knows the channel's age. `postrider dev` and a test's database have a default in its place.
            select from postrider.channels c, postrider.compatibility k
             where c.name = of_channel
               and (c.declared_at > coalesce(k.dev_started_at, '-infinity') or postrider.built_in_max_age(c.name) is null)
        ) then
            raise exception 'postrider: the delay reaches the maximum age of % s, so the delivery would never be sent',
                    trim_scale(extract(epoch from oldest))
                using errcode = 'invalid_parameter_value',
                      hint = format('The age counts from the recording. Record it later, or raise %s.',
                                    case when oldest = schedule.max_age then 'max_age' else '--max-age for ' || of_channel end);
        elsif delay >= oldest then
            raise warning 'postrider: the delay reaches the maximum age of % s', trim_scale(extract(epoch from oldest))
                using hint = format('The delivery will fail unsent, unless the service that sends it has a longer --max-age for %s.', of_channel);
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
