-- Trigger after a delete from delivery_orderings. Claims reach a guard only through its key, so it must not outlive the key.
create or replace function postrider.forget_guards() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    delete from postrider.delivery_releases r
     using forgotten f
     where r.channel = f.channel and r.ordering_key = f.ordering_key and r.due_at > '-infinity';
    return null;
end
$$;
