-- Removes the copy of one of the host's accounts, also from its groups and at the SCIM destinations. Returns whether it existed.
-- It locks the account and its groups until the commit. It can deadlock with Rust's delete_account if that removes
-- another member of the same group.
create or replace function postrider.remove_account(id text) returns boolean
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    account uuid;
    mailbox text;
begin
    if pg_collation_for(id) <> '"default"' then
        return postrider.remove_account(id collate "default");
    end if;
    account := postrider.account_id(id);
    select e.address into mailbox from postrider_identity.email_addresses e where e.account_id = account and e.is_primary;
    if not postrider_identity.purge_account(account) then
        return false;
    end if;
    perform postrider_identity.pass_on_address(mailbox);
    return true;
end
$$;
