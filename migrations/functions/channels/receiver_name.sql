-- The present name of a registered receiver, for the history. `kind` is its channel, or a noun such as "endpoint".
--
-- Null for a person, because erase could not find her handle in the history. Null also if the role may not read the receivers.
create or replace function postrider.receiver_name(kind text, owner text) returns text
    language plpgsql stable strict set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    owner_id uuid;
begin
    if pg_collation_for(kind) <> '"default"' then
        return postrider.receiver_name(kind collate "default", owner);
    end if;
    if owner ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then
        owner_id := owner::uuid;
    end if;
    if kind in ('webhook', 'endpoint') then
        if has_table_privilege('postrider.webhook_endpoints', 'select') then
            return (select e.owner || coalesce(' (' || nullif(left(e.description, 200), '') || ')', '')
                      from postrider.webhook_endpoints e where e.id = owner_id);
        end if;
    elsif has_schema_privilege(to_regnamespace('postrider_identity')::oid, 'usage') is not true then
        return null;
    elsif kind in ('backchannel_logout', 'client') then
        if has_table_privilege('postrider_identity.oidc_clients', 'select') then
            return (select c.name from postrider_identity.oidc_clients c where c.id = receiver_name.owner);
        end if;
    elsif kind in ('ssf_poll', 'ssf_push', 'stream') then
        if has_table_privilege('postrider_identity.event_streams', 'select') then
            return (select s.receiver from postrider_identity.event_streams s where s.id = owner_id);
        end if;
    elsif kind in ('scim', 'destination') then
        if has_table_privilege('postrider_identity.scim_destinations', 'select') then
            return (select d.name from postrider_identity.scim_destinations d where d.id = owner_id);
        end if;
    end if;
    return null;
end
$$;
