-- Derives a group's UUID from the host's own id. It differs from that of an account with the same id.
create or replace function postrider.group_id(id text) returns uuid
    language sql immutable strict parallel safe
as $$
    select pg_catalog.md5('postrider group ' || id)::uuid
$$;
