-- Removes an account from a group, both by the host's ids. Returns whether it was a member.
-- Until the commit, it locks the membership, and the group if there is a SCIM destination.
create or replace function postrider.remove_member(group_id text, account_id text) returns boolean
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    left_group uuid := postrider.group_id(group_id);
    member     uuid := postrider.account_id(account_id);
begin
    if pg_collation_for(group_id) <> '"default"' then
        return postrider.remove_member(group_id collate "default", account_id);
    end if;
    delete from postrider_identity.group_members m where m.group_id = left_group and m.account_id = member;
    if not found then
        return false;
    end if;
    perform postrider_identity.provision(null, array[left_group]);
    return true;
end
$$;
