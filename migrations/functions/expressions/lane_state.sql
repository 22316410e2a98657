-- Names the state of a lane. An owner whose lane is not `free` must ask it before each attempt.
create or replace function postrider.lane_state(lane postrider.delivery_lanes) returns text
    language sql stable parallel safe
return case when lane.stands and lane.failures >= 32 then 'paused'
            when lane.stands then 'stopped'
            when lane.resumed_at > statement_timestamp() - interval '20 s' then 'starting'
            else 'free' end;
