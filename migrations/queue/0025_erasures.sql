-- The sealed body of a mail is erased when the mail can no longer be sent. A trigger does it, so that it also happens when an
-- older release or an operator's own SQL ends the delivery. No row is rewritten.
set local lock_timeout = '5s';

alter table postrider.deliveries add column erased_at timestamptz;
comment on column postrider.deliveries.erased_at is 'When the secret part of its payload was erased. It cannot be retried then.';

create table postrider.erasures (
    due_at   timestamptz not null,
    delivery uuid primary key
);
create index erasures_due on postrider.erasures (due_at);
comment on table postrider.erasures is 'Failed deliveries that keep a sealed body for a retry, and when cleanup erases it.';

-- migrations/functions has the text. The trigger runs after the update, because one that runs before it would lock each
-- updated row of every channel first, whatever its condition says.
create function postrider.erase_sealed_body() returns trigger language plpgsql as 'begin return null; end';
create trigger deliveries_erase_sealed_body
    after update of status on postrider.deliveries
    for each row when (new.channel = 'email' and new.status <> 'pending' and new.status <> old.status
                       and new.payload -> 'message' ? 'sealed')
    execute function postrider.erase_sealed_body();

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
        execute pg_catalog.format('grant %s on postrider.erasures to %s', held.privilege_type, held.role);
    end loop;
end
$$;
