-- Derives an account's UUID from the host's own id. It never changes, so the deliveries of an account
-- that is removed and put again stay in order. The length spares a new connection the pattern.
create or replace function postrider.account_id(id text) returns uuid
    language sql immutable
return case when octet_length(id) = 36 and id ~* '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then id::uuid
            else postrider.name_digest('postrider account ' || id) end;
