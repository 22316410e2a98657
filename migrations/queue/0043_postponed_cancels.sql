-- A login that replaces a delivery does not wait for another session's lock on it. No row is rewritten.

create table postrider.postponed_cancels (
    delivery uuid not null,
    id       uuid not null default pg_catalog.gen_random_uuid(),
    primary key (delivery, id)
);
comment on table postrider.postponed_cancels is
    'Deliveries that were replaced while another session had locked them. Claims cancel them instead of taking them.';
comment on column postrider.postponed_cancels.id is 'Lets two logins name the same delivery without waiting for each other.';

comment on column postrider.deliveries.dedup_after is
    'Tells the pending deliveries of a dedup_key apart: the claim token or id of an earlier one, a random value, or all zeros.';
comment on column postrider.deliveries.claimable is 'False while it waits behind the head of its ordering key.';
comment on column postrider.delivery_lanes.held is 'Unused.';

-- A service whose role was granted each table by name must still start after the upgrade.
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider.deliveries'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format('grant %s on postrider.postponed_cancels to %s', held.privilege_type, held.role);
    end loop;
end
$$;
