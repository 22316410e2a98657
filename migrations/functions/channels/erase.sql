-- Erases a person, who is named by account, by address or by both. Returns how many deliveries it erased, and how many
-- remain because they must still be sent, together with the rows that are in use. docs/sql.md says what it finds.
create or replace function postrider.erase(
    account  text default null,
    address  text default null,
    channels text[] default '{}',
    out erased    bigint,
    out remaining bigint
)
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
    set enable_bitmapscan = on
as $$
declare
    named     text := nullif(account, '');
    mailbox   text;
    -- The subjects of the person's deliveries. Some hosts use the address as one.
    names     text[];
    mailboxes text[];
    -- Former addresses, each with the time from which its mail is another account's.
    former    jsonb := '{}';
    accounts  uuid[];
    ids       uuid[];
    -- Other people's sealed mail that names the person.
    shared    uuid[];
    goodbyes  uuid[];
    person    uuid;
    announcements bigint := 0;
    has_account boolean := false;
    visible   text;
begin
    if pg_collation_for(account) <> '"default"' then
        select r.erased, r.remaining into erased, remaining from postrider.erase(account collate "default", address, channels) r;
        return;
    end if;
    if greatest(octet_length(account), octet_length(address)) > 8192 then
        raise exception 'postrider: the account or the address for erase has over 8192 bytes'
            using errcode = 'invalid_parameter_value', hint = 'Pass the id of one account, one address or both.';
    end if;
    mailbox := nullif(btrim(address, E' \t\r\n'), '');
    if coalesce(named, mailbox) is null or mailbox !~ '^[^<>]+@[^<>[:space:],]+$' then
        raise exception 'postrider: erase needs an account, an address or both'
            using errcode = 'invalid_parameter_value', hint = 'Pass the address without a name, as ada@example.com.';
    end if;
    if channels && postrider.built_in_channels() then
        raise exception 'postrider: the channels of erase cannot include a built-in one'
            using errcode = 'invalid_parameter_value', hint = 'Name only channels of your own whose subjects are accounts.';
    end if;
    -- Earlier releases stored a pasted address with its invisible characters, so both forms count. But if an account
    -- has the pasted form, the clean one may be another account's. A later call can no longer tell.
    mailboxes := coalesce(postrider.lower_forms(mailbox), '{}');
    visible := nullif(postrider.mail_address(mailbox), mailbox);
    if visible is not null and to_regnamespace('postrider_identity') is not null then
        if exists (select from postrider_identity.email_addresses e
                    where lower(e.address) = any (mailboxes) and e.verified_at is not null and e.removed_at is null
                      and exists (select from postrider_identity.email_addresses other
                                   where lower(other.address) = any (postrider.lower_forms(visible))
                                     and other.verified_at is not null and other.removed_at is null
                                     and other.account_id <> e.account_id)) then
            visible := null;
        end if;
    end if;
    mailboxes := mailboxes || postrider.lower_forms(visible);
    if named is not null and to_regnamespace('postrider_identity') is not null then
        -- Anyone can sign up with another person's address, and then ask to be erased.
        if exists (select from postrider_identity.email_addresses e
                    where lower(e.address) = any (mailboxes) and e.verified_at is not null and e.removed_at is null
                      and e.account_id <> postrider.account_id(named)) then
            raise warning 'postrider: another account has verified this address, so only the account is erased'
                using hint = 'To erase that other account too, pass the address alone.';
            mailbox := null;
            mailboxes := '{}';
        end if;
    end if;
    names := array_remove(array[named, postrider.account_id(named)::text, mailbox], null) || mailboxes;
    if to_regnamespace('postrider_identity') is not null then
        accounts := postrider.account_id(named) || array(
            select e.account_id from postrider_identity.email_addresses e
             where lower(e.address) = any (mailboxes) and e.verified_at is not null and e.removed_at is null);
        ids := postrider.deliveries_of('{announcement}', accounts::text[]);
        -- Of an address that the account has had twice, the later time counts.
        select coalesce(jsonb_object_agg(f.form, coalesce(taken.since, 'infinity') order by e.verified_at), '{}') into former
          from postrider_identity.email_addresses e
         cross join unnest(postrider.lower_forms(e.address)) as f (form)
         cross join lateral (select min(n.verified_at) from postrider_identity.email_addresses n
                              where lower(n.address) = any (postrider.lower_forms(e.address)) and n.account_id <> e.account_id
                                and n.verified_at > e.verified_at
                                -- Planner hint: this is always true. Each side has the condition of one index on the address.
                                and (n.verified_at is not null and n.removed_at is null or n.removed_at is not null)) as taken (since)
         -- Planner hint: `is true` rules out the index of all former addresses.
         where (e.verified_at is not null and e.removed_at is not null) is true and e.account_id = any (accounts);
        select names || p.ids, mailboxes || p.addresses, cardinality(p.ids) > 0 into names, mailboxes, has_account
          from postrider_identity.erase_accounts(postrider.account_id(named), mailbox) as p (ids, addresses);
        -- Announcements have gone with their account.
        select count(distinct a.id) into announcements
          from unnest(ids) as a (id)
         where not exists (select from postrider.deliveries d where d.id = a.id);
    end if;
    if nullif(btrim(address), '') is null and cardinality(mailboxes) = 0 then
        raise warning 'postrider: no address of this account is known, so mail that was recorded without an account stays'
            using hint = 'Call erase again with each address that the person has had.';
    end if;
    -- The indexes give candidates.
    ids := postrider.deliveries_of('{announcement,email}', names) || array(
        with periods (id) as materialized (select p.id from postrider.periods() as p (id))
        select d.id
          from postrider.deliveries d
         where (d.channel = any ('{email,announcement,ssf_poll,ssf_push}')) is true
           and postrider.index_key(d.id, lower(coalesce(d.payload #>> '{message,address}', d.payload #>> '{subject,user,email}')))
               = any (array(select postrider.index_key(p.id, a.address)
                              from periods p, unnest(mailboxes || array(select jsonb_object_keys(former))) as a (address)))
         union all
        select d.id
          from postrider.deliveries d
         where case when d.channel = any ('{email,announcement}')
                    then d.subject <> d.owner or d.payload #> '{message,recipients,1}' is not null
                    else d.channel <> 'webhook' and d.subject is not null end
           and postrider.index_key(d.id, case when d.channel = any ('{email,announcement}')
                                                   and d.payload #> '{message,recipients,1}' is not null then ''
                                              else d.subject end)
               = any (array(select postrider.index_key(p.id, n.name) from periods p, unnest(names) as n (name))));
    -- Sealed mail keeps all recipients until it is sent, because the seal opens only with them. If it names several, it stands under
    -- the empty subject. All deliveries of a call have the same list, so one of them is read.
    shared := array(
        select unnest(calls.ids)
          from (select array_agg(d.id) as ids, bool_or(d.subject = any (names)) as has_name
                  from postrider.deliveries d
                 where case when d.channel = any ('{email,announcement}')
                            then d.subject <> d.owner or d.payload #> '{message,recipients,1}' is not null
                            else d.channel <> 'webhook' and d.subject is not null end
                   and postrider.index_key(d.id, case when d.channel = any ('{email,announcement}')
                                                           and d.payload #> '{message,recipients,1}' is not null then ''
                                                      else d.subject end)
                       = any (array(select postrider.index_key(p.id, '') from postrider.periods() as p (id)))
                   and (d.channel in ('announcement', 'email')) is true
                 group by d.event_id) calls
         where (select calls.has_name or exists (
                       select from jsonb_array_elements_text(d.payload #> '{message,recipients}') as r (recipient)
                        where case when r.recipient ~ '[^ -~]' -- an invisible character can stand inside the address
                                        or exists (select from unnest(mailboxes || array(select jsonb_object_keys(former))) as a (one)
                                                    where strpos(lower(r.recipient), a.one) > 0)
                                   then lower(postrider.mail_address(r.recipient)) = any (mailboxes)
                                        or d.created_at < (former ->> lower(postrider.mail_address(r.recipient)))::timestamptz end)
                  from postrider.deliveries d
                 where d.id = calls.ids[1] and jsonb_typeof(d.payload #> '{message,recipients}') = 'array'));
    select count(*), array_agg(d.id) filter (where m.is_theirs) into remaining, ids
      from postrider.deliveries d
     cross join lateral (
            select case when d.channel in ('announcement', 'email') then
                            d.subject = any (names) or d.owner = any (names)
                            or (lower(d.payload #>> '{message,address}') = any (mailboxes)
                                or d.created_at < (former ->> lower(d.payload #>> '{message,address}'))::timestamptz)
                               -- She may have signed up again. Mail that names no account has its address as its owner.
                               and (named is null or d.status <> 'pending'
                                    or d.owner = postrider.mail_owner(null, d.payload #>> '{message,address}')::text)
                        when d.channel in ('ssf_poll', 'ssf_push') then
                            d.subject = any (names) or lower(d.payload #>> '{subject,user,email}') = any (mailboxes)
                        else d.subject = any (names) end) as m (is_theirs)
     where d.id = any (ids || shared)
       -- The subject of a webhook is a customer, not a person.
       and (d.channel = any (array_remove(postrider.built_in_channels(), 'webhook') || channels)
            -- The subject of a simple message is an account. An earlier call leaves an ordered one without its payload.
            or d.payload ? 'postrider_simple' or (d.destination = 'erased' and d.payload = '{}')) is true
       and (m.is_theirs or d.id in (select unnest(shared)));
    if remaining = 0 and not has_account then
        -- This is no error, because a host repeats the call, and many of its users have had no mail lately.
        raise notice 'postrider: erase found no account and no delivery of this person'
            using hint = 'Pass your own id of the account, not its user name.';
    end if;
    -- Messages that end the person's access elsewhere must still be sent. A later SCIM change replaces a failed one.
    ids := array(
        select d.id
          from postrider.deliveries d
         where d.id = any (ids)
           and case when d.status in ('succeeded', 'cancelled') then false
                    when d.channel = 'backchannel_logout' then d.status = 'pending'
                    when d.channel = 'scim' then
                        d.status = 'pending'
                        or not exists (select from postrider.deliveries later
                                        where later.channel = 'scim' and later.status = 'pending' and later.owner = d.owner
                                          and later.subject = d.subject and (later.created_at, later.id) > (d.created_at, d.id))
                    when d.channel in ('ssf_poll', 'ssf_push') then
                        d.payload -> 'event' = '"account-purged"'
                        or (d.status = 'pending' and d.payload -> 'event' ?| '{session_revoked,account_disabled}')
               end is not true
         order by d.id
           for update);

    -- Any urgent mail without a delay may be her goodbye. But a hold of her mail could keep it, and her address, for ever.
    goodbyes := array(
        select d.id
          from postrider.deliveries d
         where d.id = any (ids) and (d.channel = 'email' and d.status = 'pending') is true
           and d.metadata -> 'delay_seconds' is null
           -- Planner hint: unlike `not exists`, this is always a look-up by the key.
           and (select h.is_probed from postrider.delivery_holds h where h.channel = 'email' and h.owner = d.owner) is not false
           and (select h.address from postrider.delivery_holds h
                 where h.channel = 'email' and h.owner = postrider.mail_owner(null, d.payload #>> '{message,address}')::text) is null);
    if cardinality(goodbyes) > 0 then
        ids := array(select unnest(ids) except select unnest(goodbyes));
        -- Her addresses have gone with her account, so a later call can find this mail only by its subject.
        person := coalesce(postrider.account_id(named), (array_remove(accounts, null))[1]);
        perform postrider.set_subject(array(
            select d.id
              from postrider.deliveries d
             where d.id = any (goodbyes) and person is not null and d.subject = d.owner
               and d.owner = postrider.mail_owner(null, d.payload #>> '{message,address}')::text), person);
    end if;

    perform postrider.erase_deliveries(ids);
    erased := cardinality(ids) + announcements;
    -- This comes last, so that the call waits for nothing while it holds the rows of tokens and holds.
    remaining := remaining - cardinality(ids) + postrider.erase_from_history(
        former || coalesce((select jsonb_object_agg(a.one, 'infinity'::text) from unnest(mailboxes) as a (one)), '{}'));
end
$$;
