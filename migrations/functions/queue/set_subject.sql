-- Makes an account the subject of deliveries that the caller has locked, so that a search for that subject finds them.
create or replace function postrider.set_subject(ids uuid[], account uuid) returns void
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    update postrider.deliveries d set subject = account::text where d.id = any (ids);
end
$$;
