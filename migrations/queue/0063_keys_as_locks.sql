-- In scim and ssf_push, no failure blocks its ordering key. In scim, no backoff holds up a later change either. No row is
-- read: cleanup frees the keys that are blocked now.

-- migrations/functions has the text. Cleanup detaches the failures that are stored until it is installed.
create function postrider.detach_failure() returns trigger language plpgsql as 'begin return null; end';

-- A trigger sees every failure, also an expiry and one that an earlier release stores. PostgreSQL reads the condition anew
-- for each outcome of any channel, so it is short. The function runs at the commit, because it may lock a key's row, for
-- which hosts wait.
create constraint trigger deliveries_detach_failure
    after update of status on postrider.deliveries deferrable initially deferred
    for each row when (new.status = 'failed' and new.ordering_key is not null and new.channel = any ('{scim,ssf_push}'))
    execute function postrider.detach_failure();
comment on trigger deliveries_detach_failure on postrider.deliveries is
    'Takes a failed SCIM change or security event out of its ordering key, so that it blocks nothing.';

create table postrider.delivery_wakes (
    channel      text not null,
    ordering_key text not null,
    ordinal      bigint not null,
    due_at       timestamptz not null default pg_catalog.statement_timestamp(),
    id           uuid not null default pg_catalog.gen_random_uuid(),
    primary key (channel, due_at, id)
);
comment on table postrider.delivery_wakes is
    'Ordering keys that have got a new delivery behind their head. A claim makes that head due, and deletes the row.';
comment on column postrider.delivery_wakes.ordinal is 'The place of the new delivery in its key.';
comment on column postrider.delivery_wakes.due_at is 'When a claim looks at the head. This is put off during an attempt.';
comment on column postrider.delivery_wakes.id is 'Lets a host insert without waiting for any other session.';

-- A service whose role was granted each table by name must still record after the upgrade.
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
        execute pg_catalog.format('grant %s on postrider.delivery_wakes to %s', held.privilege_type, held.role);
    end loop;
end
$$;
