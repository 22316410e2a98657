-- A pending delivery's age counts from status_since, or from the end of a later hold of the channel or the owner. During a delay,
-- status_since is in the future: see record_deliveries.
--
-- It returns a set of one row, because PostgreSQL then puts its text into the statement that calls it.
create or replace function postrider.age_start(since timestamptz, channel text, owner text) returns setof timestamptz
    language sql stable parallel safe
begin atomic
    select greatest(since, (select c.released_at from postrider.channels c where c.name = age_start.channel),
                    (select l.released_at from postrider.delivery_lanes l where l.channel = age_start.channel and l.owner = age_start.owner));
end;
