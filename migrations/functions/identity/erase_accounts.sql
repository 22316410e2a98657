-- The part of postrider.erase that needs the identity schema. It purges `account` and the account that has verified `mailbox`,
-- and returns their ids and addresses. An address that is not verified may be another person's, so it is not returned.
create or replace function postrider_identity.erase_accounts(account uuid, mailbox text, out names text[], out mailboxes text[])
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
    set enable_bitmapscan = on
as $$
declare
    accounts uuid[];
    forms    text[];
begin
    if pg_collation_for(mailbox) <> '"default"' then
        select r.names, r.mailboxes into names, mailboxes
          from postrider_identity.erase_accounts(account, mailbox collate "default") r;
        return;
    end if;
    -- If an account has the address with its invisible characters, the clean one may be another account's.
    forms := postrider.lower_forms(mailbox);
    if not exists (select from postrider_identity.email_addresses e
                    where lower(e.address) = any (forms) and e.verified_at is not null and e.removed_at is null) then
        forms := forms || postrider.lower_forms(nullif(postrider.mail_address(mailbox), mailbox));
    end if;
    accounts := array(
        select a.id
          from postrider_identity.accounts a
         where a.id = any (account || array(select e.account_id from postrider_identity.email_addresses e
                                             where lower(e.address) = any (forms) and e.verified_at is not null
                                               and e.removed_at is null))
         order by a.id
           for update);
    names := accounts::text[] || array(select a.external_id from postrider_identity.accounts a
                                        where a.id = any (accounts) and a.external_id is not null);
    mailboxes := array(select unnest(postrider.lower_forms(e.address)) from postrider_identity.email_addresses e
                        where e.account_id = any (accounts) and e.verified_at is not null and e.removed_at is null);
    perform postrider_identity.purge_account(a.id) from unnest(accounts) as a (id);
    -- Other accounts may have had these addresses, or have asked for them.
    delete from postrider_identity.email_addresses e
     where lower(e.address) = any (mailboxes || forms)
       -- Planner hint: this is always true. Each side has the condition of one index on the address.
       and (e.verified_at is not null and e.removed_at is null or e.verified_at is null or e.removed_at is not null);
    update postrider_identity.accounts a set wanted_address = null
     where lower(a.wanted_address) = any (mailboxes || forms) and a.wanted_address is not null;
end
$$;
