-- Records the change of an account, of groups or of both for the SCIM destinations that must hear of each.
-- src/channels/scim/order.rs writes the same rows, and explains the key that a whole destination shares. `removed_as` is the
-- host's id of the account, or else of the group, if that is being removed: the deletion may have to search for it.
--
-- Keys are locked subject by subject, in the order of the arguments, as a host does with one call after another.
create or replace function postrider_identity.provision(account uuid, groups uuid[], removed_as text default null) returns void
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    event        uuid;
    changed      uuid;
    about        jsonb;
    destinations uuid[];
    told         record;
    key          text;
    wanted       postrider.new_delivery[];
begin
    if pg_collation_for(removed_as) <> '"default"' then
        perform postrider_identity.provision(account, groups, removed_as collate "default");
        return;
    end if;
    if not exists (select from postrider_identity.scim_destinations) then
        return;
    end if;

    foreach changed in array array_remove(account || groups, null) loop
        -- As in remove_member, a membership is locked just before its group's keys. Any sooner could deadlock with remove_group.
        if changed <> account then
            perform from postrider_identity.group_members m where m.group_id = changed and m.account_id = account for update;
        end if;

        about := jsonb_strip_nulls(jsonb_build_object(
            'subject', jsonb_build_object('kind', case when changed = account then 'user' else 'group' end, 'id', changed),
            'external_id', case when changed = account or account is null then nullif(removed_as, changed::text) end));
        destinations := postrider_identity.scim_destinations_of(changed);
        wanted := null;
        for told in
            -- Both columns of the index are compared by =, so no statistics can make this read the other keys.
            select d.id::text as owner, d.base_url,
                   (select true from postrider.delivery_orderings o
                     where o.channel = 'scim' and o.ordering_key = d.id::text and o.unfinished > 0 for update) as has_shared_key
              from (select d.id, d.base_url from postrider_identity.scim_destinations d
                     where d.id = any (destinations) order by d.id offset 0) d
        loop
            key := told.owner || '/' || changed;
            if told.has_shared_key then
                if exists (select from postrider.deliveries d
                            where d.channel = 'scim' and d.ordering_key = told.owner and d.subject = changed::text
                              and d.status in ('pending', 'failed')) then
                    key := told.owner;
                end if;
            end if;
            wanted := wanted || postrider.make_delivery(
                id => postrider.new_id(), channel => 'scim', owner => told.owner, destination => told.base_url, payload => about,
                subject => changed::text, ordering_key => key);
        end loop;
        continue when wanted is null;

        if event is null then
            event := postrider.new_id();
            perform postrider.schedule('scim', interval '0', null);
        end if;
        perform postrider.record_deliveries(event, wanted);
    end loop;
end
$$;
