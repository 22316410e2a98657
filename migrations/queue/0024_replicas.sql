-- Each process that delivers says so here, with the settings that it must share with the others. An older release does not.
set local lock_timeout = '5s';

create table postrider.replicas (
    id         text primary key,
    release    text not null,
    channels   jsonb not null,
    started_at timestamptz not null,
    seen_at    timestamptz not null
);
comment on table postrider.replicas is 'The processes that deliver. Each renews seen_at every few seconds.';
comment on column postrider.replicas.channels is 'How it serves each channel. Keys appear only as fingerprints.';

alter table postrider.channels add column first_served_at timestamptz;
comment on column postrider.channels.first_served_at is
    'When the first process started that could send in the channel. From then on, one that cannot leaves it to others.';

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
        execute pg_catalog.format('grant %s on postrider.replicas to %s', held.privilege_type, held.role);
    end loop;
end
$$;
