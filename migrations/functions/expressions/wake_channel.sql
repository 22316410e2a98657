-- Wakes a channel's claimers at the commit, unless the host has switched that off. Callers assign the result to a variable,
-- because `perform` would run a whole query.
--
-- The pattern has PostgreSQL's words for false. A cast would fail the transaction for any unknown word.
create or replace function postrider.wake_channel(channel text) returns boolean
    language sql volatile
return case when current_setting('postrider.notify', true) ~* '^ *(off?|no?|0|f|fa|fal|false?) *$' then false
            else pg_notify('postrider_wake', channel) is not null end;
