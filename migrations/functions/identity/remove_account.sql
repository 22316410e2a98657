-- Removes the copy of one of the host's accounts, also from its groups and at the SCIM destinations. Returns whether it existed.
create or replace function postrider.remove_account(id text) returns boolean
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
as $$
begin
    return postrider_identity.purge_account(postrider.account_id(id));
end
$$;
