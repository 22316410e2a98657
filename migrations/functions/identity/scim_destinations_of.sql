-- The SCIM destinations that must hear of a change of an account or a group: those that get everyone, those that are assigned
-- the group or one of the account's groups, and those that may have it. It reads no other destination.
--
-- At REPEATABLE READ, a transaction misses an assignment that an operator makes after its first statement, as it misses a new
-- destination. A sync then finds the change.
create or replace function postrider_identity.scim_destinations_of(subject uuid) returns uuid[]
    language plpgsql stable set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    for_everyone uuid[] := array(select d.id from postrider_identity.scim_destinations d where d.is_assigned = false);
begin
    -- A host with its own directory has no assignments, and may have no privileges on the tables below.
    if not exists (select from postrider_identity.scim_destinations d where d.is_assigned = true) then
        return for_everyone;
    end if;
    return for_everyone || array(
        select a.destination_id from postrider_identity.scim_assignments a
         where a.group_id = any (scim_destinations_of.subject || array(
                   select m.group_id from postrider_identity.group_members m where m.account_id = scim_destinations_of.subject))
         union all
        -- The host may put the membership back before the group's attempt has seen it gone.
        select m.destination_id from postrider_identity.scim_seen_members m where m.account_id = scim_destinations_of.subject
         union all
        select l.destination_id from postrider_identity.scim_links l where l.subject = scim_destinations_of.subject
         union all
        select c.destination_id from postrider_identity.scim_creations c where c.subject = scim_destinations_of.subject);
end
$$;
