-- Sets whether the account with this id of the host's gets announcements by e-mail. Returns whether the choice changed.
-- Until the commit, it locks the choice, and keeps the account from being renamed or removed.
create or replace function postrider.set_announcements(account text, wanted boolean) returns boolean
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    chooser uuid := postrider.account_id(account);
begin
    if pg_collation_for(account) <> '"default"' then
        return postrider.set_announcements(account collate "default", wanted);
    end if;
    if wanted is null then
        raise exception 'postrider: set_announcements needs a choice'
            using errcode = 'invalid_parameter_value', hint = 'Pass true or false as wanted.';
    end if;
    -- An opt-out that is dropped in silence would let the next announcement through.
    perform from postrider_identity.accounts a where a.id = chooser for key share;
    if not found then
        raise exception 'postrider: there is no account %', left(account, 500)
            using errcode = 'foreign_key_violation', hint = 'Call put_account first.';
    end if;

    -- An account without a row gets announcements.
    if wanted then
        update postrider_identity.email_preferences p set announcements = true, changed_at = statement_timestamp()
         where p.account_id = chooser and not p.announcements;
    else
        insert into postrider_identity.email_preferences as p (account_id, announcements) values (chooser, false)
            on conflict (account_id) do update set announcements = false, changed_at = excluded.changed_at
         where p.announcements;
    end if;
    return found;
end
$$;
