-- Creates or changes the copy of one of the host's accounts. Returns whether anything changed; if not, it records nothing.
-- docs/scim.md describes the arguments.
--
-- An omitted argument keeps its value. Null removes the address, a name or the language, so their default is a marker.
create or replace function postrider.put_account(
    id          text,
    user_name   text,
    address     text default '<unchanged>',
    given_name  text default '<unchanged>',
    family_name text default '<unchanged>',
    active      boolean default null,
    language    text default '<unchanged>'
) returns boolean
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
#variable_conflict use_column
declare
    omitted constant text := '<unchanged>';
    longest constant integer := 500;
    account uuid := postrider.account_id(put_account.id);
    -- An over-long address is refused as an empty one, without any work on it.
    typed   text := case when octet_length(put_account.address) > 8192 then ''
                         else nullif(btrim(nullif(put_account.address, omitted)), '') end;
    mailbox text := postrider.mail_address(typed);
    tag     text := nullif(replace(nullif(put_account.language collate "default", omitted), '_', '-'), '');
    given   text := nullif(btrim(nullif(put_account.given_name, omitted)), '');
    family  text := nullif(btrim(nullif(put_account.family_name, omitted)), '');
    status  text := case when put_account.active is false then 'disabled' else 'active' end;
    stored  record;
    changed boolean;
    present text;
    wanted  text;
begin
    if pg_collation_for(id) <> '"default"' then
        return postrider.put_account(id collate "default", user_name, address, given_name, family_name, active, language);
    end if;
    if (length(put_account.id) between 1 and 500 and length(put_account.user_name) between 1 and 500) is not true then
        raise exception 'postrider: put_account needs an id and a user_name of 1 to 500 characters'
            using errcode = 'invalid_parameter_value', hint = 'If your accounts have no user name, pass the address as one.';
    end if;
    -- A destination repeats the names in its responses, and a response that is too large would fail even a disabling.
    if greatest(length(given), length(family)) > longest then
        -- A name must not keep a leaver active. Nor may one that an earlier release has stored fail each later call.
        if put_account.active is not false and not exists (
               select from postrider_identity.accounts a
                where a.id = account
                  and (length(given) > longest and left(given, longest) is distinct from left(a.given_name, longest)) is not true
                  and (length(family) > longest and left(family, longest) is distinct from left(a.family_name, longest)) is not true)
        then
            raise exception 'postrider: a name of the account % has more than % characters', put_account.id, longest
                using errcode = 'invalid_parameter_value', hint = format('Shorten it, for example with left(name, %s).', longest);
        end if;
        raise warning 'postrider: a name of the account % is cut to % characters', put_account.id, longest;
        given := left(given, longest);
        family := left(family, longest);
    end if;
    if typed is not null and mailbox is null then
        -- An account is a copy of the host's row, so its address needs only the form of one. Release 0.2.0 stored such
        -- addresses, so these rules must never become stricter, even if those of mail_address do.
        typed := btrim(typed, E' \t\r\n');
        mailbox := coalesce(substring(typed from E'^(?:"(?:[^"\\\\]|\\\\.)*" *|[^@<>]*)<([^<>]*)>$'), typed);
        if typed ~ '[[:cntrl:]]' or length(mailbox) > 254 or octet_length(mailbox) - octet_length(split_part(mailbox, '@', -1)) > 65
           or mailbox !~ (E'^(?:"(?:[^"<>\\\\]|\\\\[^<>])+"|[.]*[^][ "(),.:;<>@\\\\][^][ "(),:;<>@\\\\]*)@'
                          || E'(?:\\[[0-9A-Za-z:.]+\\]|[^ -/:-@[-`{-~]+(?:(?:[.]|-+)[^ -/:-@[-`{-~]+)*)$') then
            raise exception 'postrider: the address of the account % is not an e-mail address', put_account.id
                using errcode = 'invalid_parameter_value', hint = 'Pass postrider.mail_address(address) to leave out an invalid one.';
        end if;
        raise warning 'postrider: no mail can be sent to the address of the account %', put_account.id
            using hint = 'It is stored as it is. Look for an invisible character, or for a domain that cannot exist.';
    end if;
    if tag !~ '^[A-Za-z]{2,8}(-[A-Za-z0-9]{1,8}){0,8}$' then
        raise exception 'postrider: the language of the account % is not a language tag', put_account.id
            using errcode = 'invalid_parameter_value', hint = 'Pass one such as de or de-CH.';
    end if;
    loop
        if exists (select from postrider_identity.accounts a where a.handle = put_account.user_name and a.id <> account) then
            raise exception 'postrider: another account has the user name of the account %', put_account.id
                using errcode = 'unique_violation', hint = 'Rename or remove the other account first.';
        end if;
        -- No constraint is named, because two first calls can also meet in the index of user names.
        insert into postrider_identity.accounts (id, external_id, handle, state, given_name, family_name, language)
        values (account, put_account.id, put_account.user_name, status, given, family, tag)
            on conflict do nothing;
        changed := found;
        -- Transactions about one person take turns, even if nothing changes. The lock of `do update` would wait for an announcement.
        select a.state, a.given_name, a.family_name, a.language, a.wanted_address into stored
          from postrider_identity.accounts a
         where a.id = account
           for no key update;
        exit when found; -- otherwise the account has just been removed, or its user name taken
    end loop;

    -- These values were read under the lock, so none is older than another transaction's change.
    status := case when put_account.active is null then stored.state else status end;
    given := case when put_account.given_name = omitted then left(stored.given_name, longest) else given end;
    family := case when put_account.family_name = omitted then left(stored.family_name, longest) else family end;
    tag := case when put_account.language = omitted then stored.language else tag end;
    update postrider_identity.accounts a
       set external_id = put_account.id, handle = put_account.user_name, state = status, given_name = given, family_name = family,
           language = tag
     where a.id = account
       and (a.external_id, a.handle, a.state, a.given_name, a.family_name, a.language)
           is distinct from (put_account.id, put_account.user_name, status, given, family, tag);
    changed := changed or found;

    select e.address into present from postrider_identity.email_addresses e where e.account_id = account and e.is_primary;
    if put_account.address = omitted then
        mailbox := coalesce(present, stored.wanted_address);
    end if;
    if mailbox is distinct from present then
        -- The former address stays, so that erase finds the mail that went there.
        update postrider_identity.email_addresses e set is_primary = false, removed_at = statement_timestamp()
         where e.account_id = account and e.is_primary;
        changed := changed or found;
        if mailbox is not null then
            delete from postrider_identity.email_addresses e
             where e.account_id = account and lower(e.address) = lower(mailbox) and e.removed_at is null;
            insert into postrider_identity.email_addresses (id, account_id, address, is_primary, verified_at)
            values (postrider.new_id(), account, mailbox, true, statement_timestamp())
                on conflict do nothing;
            changed := changed or found;
            -- Many hosts let accounts share an address, so this must not fail their transaction.
            if not found then
                wanted := mailbox;
                raise warning 'postrider: the account % gets no address while another account has the same one', put_account.id;
            end if;
        end if;
    end if;
    update postrider_identity.accounts a set wanted_address = wanted where a.id = account and a.wanted_address is distinct from wanted;
    if changed then
        perform postrider_identity.provision(account, '{}');
    end if;
    if present is not null and present is distinct from mailbox then
        perform postrider_identity.pass_on_address(present);
    end if;
    return changed;
end
$$;
