-- Erases the secrets of failed deliveries that have reached their maximum age, and looks again at the bodies that
-- release_bodies has left. Cleanup calls it. Returns how many entries it has completed, `most` at most.
create or replace function postrider.erase_overdue(most bigint) returns bigint
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
declare
    entry record;
    done  bigint := 0;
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
            perform from postrider.deliveries d where d.id = entry.delivery for no key update skip locked;
            -- If another session has locked the delivery, the entry stays for the next pass.
            continue when not found and exists (select from postrider.deliveries d where d.id = entry.delivery);
            -- A delivery that an operator has retried gets a new entry if it fails again.
            perform postrider.erase_secret(entry.delivery);
        end if;
        delete from postrider.erasures e where e.delivery = entry.delivery;
        done := done + 1;
    end loop;
    return done;
end
$$;
