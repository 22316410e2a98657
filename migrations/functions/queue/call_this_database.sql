-- Keeps PostgreSQL from inlining this_database. An insert would prepare that whole expression in every channel, although
-- only urgent mail evaluates it. This needs no search path, because its one name has a schema.
create or replace function postrider.call_this_database() returns bigint
    language plpgsql stable
as $$
begin
    return postrider.this_database();
end
$$;
