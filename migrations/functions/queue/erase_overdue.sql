-- Erases the content of failed and cancelled messages whose own maximum age has passed, and looks again at the
-- bodies that release_bodies has left. Cleanup calls it. Returns how many entries it has completed, `most` at most.
create or replace function postrider.erase_overdue(most bigint) returns bigint
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
declare
    entry      record;
    kept_until timestamptz;
    done       bigint := 0;
begin
    for entry in
        select e.delivery, e.body
          from postrider.erasures e
         where e.due_at <= pg_catalog.statement_timestamp()
         order by e.due_at
         limit most
           for update skip locked
    loop
        if entry.body is not null then
            perform postrider.forget_bodies(array[entry.body]);
        else
            select d.expires_at into kept_until from postrider.deliveries d where d.id = entry.delivery for no key update skip locked;
            -- If another session has locked the delivery, the entry stays for the next pass.
            continue when not found and exists (select from postrider.deliveries d where d.id = entry.delivery);
            -- The delivery decides: a retry can remove its maximum age, and 0.12.0 made entries for the channel's.
            if kept_until > statement_timestamp() then
                update postrider.erasures e
                   set due_at = least(kept_until, statement_timestamp() + make_interval(hours => 720))
                 where e.delivery = entry.delivery;
                done := done + 1;
                continue;
            elsif kept_until is not null then
                -- A delivery that is pending again is left alone. The trigger erases it at its end.
                perform postrider.erase_secret(entry.delivery);
            end if;
        end if;
        delete from postrider.erasures e where e.delivery = entry.delivery;
        done := done + 1;
    end loop;
    return done;
end
$$;
