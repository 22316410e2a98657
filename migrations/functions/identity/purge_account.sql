-- Deletes an account as delete_account does in Rust (src/identity/purge.rs), and returns whether it existed. Only the host
-- knows the `sub` of one of its own accounts, so it tells the streams about those itself.
create or replace function postrider_identity.purge_account(account uuid) returns boolean
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    hosts_id text;
    session  uuid;
    groups   uuid[];
begin
    select a.external_id into hosts_id from postrider_identity.accounts a where a.id = account for update;
    if not found then
        return false;
    end if;
    for session in
        update postrider_identity.sessions s set revoked_at = statement_timestamp(), revoked_by = 'account_deleted'
         where s.account_id = account and s.revoked_at is null
        returning s.id
    loop
        perform postrider.log_out(t.sub, t.sid, t.client_id)
           from postrider_identity.oidc_session_clients t
           join postrider_identity.oidc_clients c on c.id = t.client_id
          where t.session_id = session and c.backchannel_logout_uri is not null;
        perform postrider.tell_streams('session-revoked', coalesce(hosts_id, account::text),
                                       '{"reason": "the account was deleted"}', session::text);
    end loop;
    perform postrider.erase_deliveries(array(
        select d.id from postrider.deliveries d
         where d.id = any ((select postrider.deliveries_of('{announcement}', array[account::text]))::uuid[])
           and d.ordering_key is null and not d.payload ? 'message'
         order by d.id
           for update));
    -- The order is the one that the manual asks of hosts.
    groups := array(
        select m.group_id
          from postrider_identity.group_members m
          join postrider_identity.groups g on g.id = m.group_id
         where m.account_id = account
         order by coalesce(g.external_id, g.id::text) collate "C");
    perform postrider_identity.provision(account, groups, hosts_id);
    -- Without a destination, provision has locked no membership. The deletion would lock them in any order.
    perform from postrider_identity.group_members m where m.account_id = account order by array_position(groups, m.group_id) for update;
    if hosts_id is null then
        perform postrider.tell_streams('account-purged', account::text);
    end if;
    delete from postrider_identity.accounts a where a.id = account;
    return true;
end
$$;
