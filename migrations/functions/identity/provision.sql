-- Records the change of an account, of groups or of both for each SCIM destination. src/channels/scim/order.rs writes the same
-- rows, and explains the key that a whole destination shares. `removed_as` is the host's id of the account, or else of the
-- group, if that is being removed: the deletion may have to search for it.
--
-- Keys are locked subject by subject, in the order of the arguments, as a host does with one call after another.
create or replace function postrider_identity.provision(account uuid, groups uuid[], removed_as text default null) returns void
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    event  uuid := postrider.new_id();
    told   record;
    key    text;
    wanted postrider.new_delivery[];
begin
    if pg_collation_for(removed_as) <> '"default"' then
        perform postrider_identity.provision(account, groups, removed_as collate "default");
        return;
    end if;
    for told in
        select d.id::text as owner, d.base_url, s.id::text as subject,
               jsonb_strip_nulls(jsonb_build_object(
                   'subject', jsonb_build_object('kind', s.kind, 'id', s.id),
                   'external_id', case when s.kind = 'user' or account is null then nullif(removed_as, s.id::text) end)) as payload,
               d.has_shared_key
          -- Both columns of the index are compared by =, so no statistics can make this read the other keys.
          from (select d.id, d.base_url,
                       (select true from postrider.delivery_orderings o
                         where o.channel = 'scim' and o.ordering_key = d.id::text and o.unfinished > 0 for update) as has_shared_key
                  from (select d.id, d.base_url from postrider_identity.scim_destinations d order by d.id) d
                offset 0) d
         cross join (select 'user', account, 0 where account is not null
                      union all
                     select 'group', g.id, g.nth from unnest(groups) with ordinality as g (id, nth)) as s (kind, id, nth)
         order by s.nth, d.id
    loop
        if (wanted[1]).subject <> told.subject then
            perform postrider.record_deliveries(event, wanted);
            wanted := null;
            -- As in remove_member, a membership is locked just before its group's keys. Any sooner could deadlock with remove_group.
            perform from postrider_identity.group_members m where m.group_id = told.subject::uuid and m.account_id = account for update;
        end if;
        key := told.owner || '/' || told.subject;
        if told.has_shared_key then
            if exists (select from postrider.deliveries d
                        where d.channel = 'scim' and d.ordering_key = told.owner and d.subject = told.subject
                          and d.status in ('pending', 'failed')) then
                key := told.owner;
            end if;
        end if;
        wanted := wanted || postrider.make_delivery(
            id => postrider.new_id(), channel => 'scim', owner => told.owner, destination => told.base_url, payload => told.payload,
            subject => told.subject, ordering_key => key);
    end loop;
    if wanted is not null then
        perform postrider.schedule('scim', interval '0', null), postrider.record_deliveries(event, wanted);
    end if;
end
$$;
