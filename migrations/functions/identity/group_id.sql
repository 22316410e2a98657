-- Derives a group's UUID from the host's own id. It differs from that of an account with the same id.
create or replace function postrider.group_id(id text) returns uuid
    language plpgsql immutable strict set search_path = pg_catalog, pg_temp
as $$
begin
    if pg_collation_for(id) <> '"default"' then
        return postrider.group_id(id collate "default");
    end if;
    return postrider.name_digest('postrider group ' || id);
end
$$;
