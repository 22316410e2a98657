-- Lets a sender recognise a snapshot, a dump that is loaded into existing tables, and the mail that came with them.
-- No row is rewritten.

-- pg_dump writes the tables in the order of their names, so a running sender sees a loaded mark before the deliveries.
create table postrider.database_marks (
    id         uuid primary key default gen_random_uuid(),
    oids       bigint[] not null,
    server     bigint,
    written_by xid
);
comment on table postrider.database_marks is
    'One row, which says where senders have used this data. A dump that is loaded here adds a second one.';
comment on column postrider.database_marks.oids is 'The OIDs of the database and of its table of deliveries.';
comment on column postrider.database_marks.server is 'The system identifier of the server, if the sender may read it.';
comment on column postrider.database_marks.written_by is
    'The xmin of this row. A copy of the files keeps that. A dump and pg_repack do not.';

create table postrider.database_addresses (
    address text primary key,
    used_at timestamptz not null
);
comment on table postrider.database_addresses is
    'The addresses at which senders have used this database in the last week. A snapshot has another one.';
comment on column postrider.database_addresses.used_at is 'Renewed each hour, and when a replica shuts down.';

alter table postrider.replicas add column addresses text[];
comment on column postrider.replicas.addresses is
    'The addresses of the database in its URL. Null if its release does not report them.';

alter table postrider.channels add column old_mail_before timestamptz;
comment on column postrider.channels.old_mail_before is
    'While a restore is held: mail from another server or database came with the copy if it was recorded before this.';

alter table postrider.deliveries add column recorded_on bigint;
comment on column postrider.deliveries.recorded_on is 'For urgent mail, the value of this_database() at recording.';

-- A replica whose role was granted each table by name must still start after the upgrade.
do $$
declare
    held record;
begin
    for held in
        select a.privilege_type,
               case a.grantee when 0 then 'public' else pg_catalog.quote_ident(pg_catalog.pg_get_userbyid(a.grantee)) end as role
          from pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
         where c.oid = 'postrider.channels'::pg_catalog.regclass and a.grantee <> c.relowner
           and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
        execute pg_catalog.format('grant %s on postrider.database_marks, postrider.database_addresses to %s',
                                  held.privilege_type, held.role);
    end loop;
end
$$;
