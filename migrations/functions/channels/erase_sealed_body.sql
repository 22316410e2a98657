-- Trigger after a mail or a simple message has succeeded, or has ended otherwise with a maximum age of its own. Erases
-- its content, sealed or not. An operator can still retry it until that age, so erase_overdue erases it then.
create or replace function postrider.erase_sealed_body() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
    set timezone = 'UTC'
as $$
begin
    if new.erased_at is not null then
        -- success.sql has erased the payload in its own update, and has left only the body.
        perform postrider.release_bodies(array[new.event_id]);
        return null;
    end if;

    if new.status <> 'succeeded' and new.expires_at > statement_timestamp() then
        -- The entry must not outlive a deleted delivery by years, so erase_overdue renews it.
        insert into postrider.erasures (due_at, delivery)
        values (least(new.expires_at, statement_timestamp() + interval '720 hours'), new.id)
            on conflict (delivery) do update set due_at = excluded.due_at;
    else
        perform postrider.erase_secret(new.id);
    end if;
    return null;
end
$$;
