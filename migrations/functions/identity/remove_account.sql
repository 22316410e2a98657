-- Removes the copy of one of the host's accounts, also from its groups and at the SCIM destinations. Returns whether it existed.
create or replace function postrider.remove_account(id text) returns boolean
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp set jit = off
as $$
begin
    if pg_collation_for(id) <> '"default"' then
        return postrider.remove_account(id collate "default");
    end if;
    return postrider_identity.purge_account(postrider.account_id(id));
end
$$;
