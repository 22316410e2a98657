-- A POST whose answer was lost may have created an account that has no link, so the attempt notes it first. Release
-- 0.11.0 ignores this table.

create table postrider_identity.scim_creations (
    destination_id uuid not null references postrider_identity.scim_destinations on delete cascade,
    subject        uuid not null,
    sent_at        timestamptz not null,
    keeps_access   boolean not null default false,
    primary key (destination_id, subject)
);
comment on table postrider_identity.scim_creations is
    'The accounts and groups that a POST may have created at a destination, and that have no link.';
comment on column postrider_identity.scim_creations.sent_at is
    'When the last POST was sent. A search soon after it may not show the new resource yet.';
comment on column postrider_identity.scim_creations.keeps_access is
    'Whether an attempt has since found that the host has disabled or removed the subject.';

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
        execute pg_catalog.format('grant %s on postrider_identity.scim_creations to %s', held.privilege_type, held.role);
    end loop;
end
$$;
