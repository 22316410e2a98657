-- Releases before 0.11.0 no longer run beside this one. They refuse to start. No table is locked.

update postrider.compatibility set oldest_migration = 59;

-- These forms are from 0.2.0 and migration 15. Beside today's, which have more arguments, every call would be ambiguous.
drop function if exists
    postrider.send_webhook(text, text, jsonb, interval, text),
    postrider.send_mail(text[], text, text, text, text, text, jsonb, text, jsonb, text, bytea, bytea, interval, text, text, interval, text);

-- These only call today's functions. So one that a host's view or default uses can stay, and goes on working.
do $$
declare
    unused regprocedure;
begin
    for unused in
        select p.oid from pg_catalog.pg_proc p
         where p.pronamespace = 'postrider'::regnamespace
           and p.proname in ('new_id_in_plpgsql', 'send_mail_with_17_arguments', 'send_webhook_with_5_arguments')
    loop
        begin
            execute pg_catalog.format('drop function %s', unused);
        exception when dependent_objects_still_exist or insufficient_privilege then
            null;
        end;
    end loop;
end
$$;

-- The lane_state of 0.5.0 reads a column that the next migration drops, before today's functions are installed.
do $$
begin
    if pg_catalog.pg_get_functiondef(pg_catalog.to_regproc('postrider.lane_state')) like '%next_retry_at%' then
        create or replace function postrider.lane_state(lane postrider.delivery_lanes) returns text
            language sql stable parallel safe
        return case when lane.stands and lane.failures >= 32 then 'paused'
                    when lane.stands then 'stopped'
                    when lane.resumed_at > statement_timestamp() - interval '20 s' then 'starting'
                    else 'free' end;
    end if;
end
$$;

-- Release 0.1.0 moved the deliveries of a waiting owner out of the due index. The cleanup of each later release has
-- brought them back, so only a database that comes straight from 0.1.0 has any. deliveries_in_lanes finds them.
update postrider.deliveries set claimable = true, parked = false where status = 'pending' and parked and not claimable;
