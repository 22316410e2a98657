-- Trigger after a mail or a simple message has succeeded, or after a sealed one has ended in any way. Erases its content, unless it
-- has failed before its maximum age: an operator can still retry that one, so erase_overdue erases it later.
create or replace function postrider.erase_sealed_body() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
    set timezone = 'UTC'
as $$
declare
    kept_until timestamptz;
begin
    if new.erased_at is not null then
        -- success.sql has erased the payload in its own update, and has left only the body.
        perform postrider.release_bodies(array[new.event_id]);
        return null;
    end if;

    if new.status = 'failed' and new.last_error is distinct from 'expired' then
        kept_until := least(new.expires_at, old.status_since + coalesce(
            (select c.max_age from postrider.channels c where c.name = new.channel), postrider.built_in_max_age(new.channel)));
    end if;
    if kept_until > pg_catalog.statement_timestamp() then
        insert into postrider.erasures (due_at, delivery) values (kept_until, new.id)
            on conflict (delivery) do update set due_at = excluded.due_at;
    else
        perform postrider.erase_secret(new.id);
    end if;
    return null;
end
$$;
