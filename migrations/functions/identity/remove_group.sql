-- Removes the copy of one of the host's groups, also at the SCIM destinations. Returns whether it existed.
-- It locks the group until the commit, so it waits for every transaction that has put the group or a member of it.
create or replace function postrider.remove_group(id text) returns boolean
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    own_id uuid := postrider.group_id(id);
begin
    if pg_collation_for(id) <> '"default"' then
        return postrider.remove_group(id collate "default");
    end if;
    delete from postrider_identity.groups g where g.id = own_id;
    if not found then
        return false;
    end if;
    perform postrider_identity.provision(null, array[own_id], id);
    return true;
end
$$;
