-- Records the change of an account, of groups or of both for each SCIM destination. src/channels/scim/order.rs writes the same
-- rows, and explains the key that a whole destination shares. `removed_as` is the host's id of the account, or else of the
-- group, if that is being removed: the deletion may have to search for it.
create or replace function postrider_identity.provision(account uuid, groups uuid[], removed_as text default null) returns void
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    event  uuid := postrider.new_id();
    shared text[] := array(select o.ordering_key
                             from postrider.delivery_orderings o
                            where o.channel = 'scim' and o.unfinished > 0
                              and o.ordering_key = any (array(select d.id::text from postrider_identity.scim_destinations d))
                            order by o.ordering_key
                              for update);
    told   record;
    key    text;
begin
    if pg_collation_for(removed_as) <> '"default"' then
        perform postrider_identity.provision(account, groups, removed_as collate "default");
        return;
    end if;
    for told in
        select d.id::text as owner, d.base_url, s.id::text as subject,
               jsonb_strip_nulls(jsonb_build_object(
                   'subject', jsonb_build_object('kind', s.kind, 'id', s.id),
                   'external_id', case when s.kind = 'user' or account is null then nullif(removed_as, s.id::text) end)) as payload
          from postrider_identity.scim_destinations d
         cross join (select 'user', account where account is not null
                      union all
                     select 'group', unnest(groups)) as s (kind, id)
         -- All sessions lock the keys in the same order.
         order by d.id, s.id
    loop
        key := told.owner || '/' || told.subject;
        if told.owner = any (shared) then
            if exists (select from postrider.deliveries d
                        where d.channel = 'scim' and d.ordering_key = told.owner and d.subject = told.subject
                          and d.status in ('pending', 'failed')) then
                key := told.owner;
            end if;
        end if;
        perform postrider.record_delivery('scim', told.owner, told.base_url, told.payload, subject => told.subject,
                                          ordering_key => key, event_id => event);
    end loop;
end
$$;
