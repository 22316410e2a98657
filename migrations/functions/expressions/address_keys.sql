-- The keys of the indexes events_by_address and api_tokens_by_address: one for each @ in a text, with the local part before it and
-- the start of the domain. A token's name goes on behind the domain, so a key ends early. Addresses can share a key, so a reader
-- compares the address too.
create or replace function postrider.address_keys(words text) returns text[]
    language sql immutable parallel safe
return string_to_array(btrim(regexp_replace(lower(words),
    '(?:[^@]*[^@a-z0-9._+-])?([a-z0-9._+-]{0,64})[a-z0-9._+-]*(@[a-z0-9]{0,63})|[^@]+$',
    chr(92) || '1' || chr(92) || '2 ', 'g')), ' ');
