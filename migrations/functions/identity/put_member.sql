-- Adds an account to a group, both by the host's ids. Returns whether it was no member before; if it was, nothing is recorded.
-- Until the commit, it locks the account, and the group with a shared lock. A new member also locks the membership,
-- and the group itself if there is a SCIM destination.
create or replace function postrider.put_member(group_id text, account_id text) returns boolean
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
#variable_conflict use_column
declare
    joined uuid := postrider.group_id(put_member.group_id);
    member uuid := postrider.account_id(put_member.account_id);
begin
    if pg_collation_for(group_id) <> '"default"' then
        return postrider.put_member(group_id collate "default", account_id);
    end if;
    perform from postrider_identity.accounts a where a.id = member for no key update;
    if not found then
        raise exception 'postrider: there is no account %', left(put_member.account_id, 500)
            using errcode = 'foreign_key_violation', hint = 'Call put_account first.';
    end if;
    perform from postrider_identity.groups g where g.id = joined for key share;
    if not found then
        raise exception 'postrider: there is no group %', left(put_member.group_id, 500)
            using errcode = 'foreign_key_violation', hint = 'Call put_group first.';
    end if;
    insert into postrider_identity.group_members (group_id, account_id) values (joined, member) on conflict do nothing;
    if not found then
        return false;
    end if;
    -- At REPEATABLE READ, a concurrent change of the account would miss this group's destinations. Now it fails, and is repeated.
    update postrider_identity.accounts a set state = a.state
     where a.id = member and exists (select from postrider_identity.scim_assignments s where s.group_id = joined);
    perform postrider_identity.provision(null, array[joined]);
    return true;
end
$$;
