-- The channels that Postrider ships: the only list in SQL. A test compares it with `channels::built_in` in Rust.
create or replace function postrider.built_in_channels() returns text[]
    language sql immutable parallel safe
return '{announcement,backchannel_logout,email,scim,ssf_poll,ssf_push,webhook}'::text[];
