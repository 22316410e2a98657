-- A destination can be assigned groups, and then gets only those and their members. Release 0.11.0 would send everyone,
-- so postrider.compatibility keeps it from starting while a destination is assigned.

alter table postrider_identity.scim_destinations add column is_assigned boolean not null default false;
comment on column postrider_identity.scim_destinations.is_assigned is
    'Whether it gets only its groups in scim_assignments, even if none is left. Otherwise it gets everyone.';

create table postrider_identity.scim_assignments (
    destination_id    uuid not null references postrider_identity.scim_destinations on delete cascade,
    group_id          uuid not null,
    group_created_at  timestamptz not null,
    group_external_id text not null,
    primary key (destination_id, group_id),
    unique (group_id, destination_id)
);
comment on table postrider_identity.scim_assignments is
    'The groups of each assigned destination. The row of a removed group stays until an attempt has seen the removal.';
comment on column postrider_identity.scim_assignments.group_created_at is
    'A later group with the same id may be another tenant''s, so the row counts only for the group of this time.';
comment on column postrider_identity.scim_assignments.group_external_id is 'The id by which the host names the group.';

create table postrider_identity.scim_seen_members (
    destination_id uuid not null references postrider_identity.scim_destinations on delete cascade,
    group_id       uuid not null,
    account_id     uuid not null,
    primary key (destination_id, group_id, account_id),
    unique (account_id, destination_id, group_id)
);
comment on table postrider_identity.scim_seen_members is
    'The assigned groups in which the last attempt for each account found it. A group''s attempt compares its members with these.';

create index scim_destinations_by_assignment on postrider_identity.scim_destinations (is_assigned, id);
create index scim_links_by_subject on postrider_identity.scim_links (subject);
create index scim_creations_by_subject on postrider_identity.scim_creations (subject);

-- A service whose role was granted each table by name must still start after the upgrade.
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider_identity.scim_links'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format('grant %s on postrider_identity.scim_assignments, postrider_identity.scim_seen_members to %s',
                                  held.privilege_type, held.role);
    end loop;
end
$$;
