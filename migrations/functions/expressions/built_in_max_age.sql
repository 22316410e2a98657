-- The default maximum age of a channel that Postrider ships, or null for any other channel. With it, a host can record
-- before any process has served the channel.
create or replace function postrider.built_in_max_age(of_channel text) returns interval
    language sql immutable parallel safe
return case when of_channel = 'backchannel_logout' then interval '1 hour'
            when of_channel = 'announcement' then interval '72 hours'
            when of_channel = any (postrider.built_in_channels()) then interval '24 hours' end;
