-- Whether each attempt of a channel sends the current state of its subject, and so carries all later changes too.
create or replace function postrider.sends_current_state(of_channel text) returns boolean
    language sql immutable parallel safe
return of_channel = 'scim';
