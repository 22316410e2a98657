-- Returns whether the account with this id of the host's gets announcements by e-mail, or null if there is no such account.
create or replace function postrider.wants_announcements(account text) returns boolean
    language plpgsql stable security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    if pg_collation_for(account) <> '"default"' then
        return postrider.wants_announcements(account collate "default");
    end if;
    return (select coalesce(p.announcements, true)
              from postrider_identity.accounts a
              left join postrider_identity.email_preferences p on p.account_id = a.id
             where a.id = postrider.account_id(account));
end
$$;
