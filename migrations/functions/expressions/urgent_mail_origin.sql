-- The value of deliveries.recorded_on for a new delivery. Only urgent mail needs one, because a copy holds all other channels.
create or replace function postrider.urgent_mail_origin(of_channel text) returns bigint
    language sql stable parallel safe
return case when of_channel = 'email' then postrider.this_database() end;
