-- Cancels the unfinished ones among the deliveries `ids`: the only statement that does, for Rust and for SQL. The reason, if
-- there is one, replaces their last error. Returns them, with the end of the lease if an attempt is under way. The caller
-- unblocks their ordering keys.
create or replace function postrider.cancel_deliveries(ids uuid[], reason text)
    returns table (id uuid, channel text, ordering_key text, leased_until timestamptz)
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    if pg_collation_for(reason) <> '"default"' then
        return query select c.id, c.channel, c.ordering_key, c.leased_until
                       from postrider.cancel_deliveries(ids, reason collate "default") c;
        return;
    end if;
    return query
        with chosen as materialized (
            select d.id, d.claim_token is not null and d.due_at > statement_timestamp() as is_leased
              from postrider.deliveries d
             where d.id = any (ids) and (d.status in ('pending', 'failed')) is true
             order by d.id
               for no key update)
        update postrider.deliveries d
           set status = 'cancelled', status_since = statement_timestamp(), claim_token = null,
               last_error = coalesce(reason, d.last_error)
          from chosen c
         where d.id = any (array[c.id]) -- with `=`, a plan from the time of a small table could read all rows
     returning d.id, d.channel, d.ordering_key, case when c.is_leased then d.due_at end;
end
$$;
