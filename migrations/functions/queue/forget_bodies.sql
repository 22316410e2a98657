-- Deletes those of the bodies `ids` that no delivery can send any more: the only statement that does. Returns how many.
--
-- It skips a body that another session has locked, and two transactions that end a body's last deliveries each see the other's.
-- So call it after such a transaction has committed, and call release_bodies inside one.
create or replace function postrider.forget_bodies(ids uuid[]) returns bigint
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
    set enable_tidscan = on
as $$
declare
    forgotten bigint;
begin
    delete from postrider.bodies
     where ctid = any (array(
           select b.ctid
             from postrider.bodies b
            where b.id = any (ids)
              and not exists (select from postrider.deliveries d where d.id = any (b.deliveries) and d.erased_at is null offset 0)
              for update skip locked));
    get diagnostics forgotten = row_count;
    return forgotten;
end
$$;
