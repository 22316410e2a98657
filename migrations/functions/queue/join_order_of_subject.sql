-- Trigger before an insert into deliveries. An older release records a security event to the order of its whole stream. If
-- the account has unfinished deliveries in an order of its own, the new one goes there, behind them. The release has locked
-- the stream's key and drawn an ordinal, which is given back.
create or replace function postrider.join_order_of_subject() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    own_key     text := new.owner || '/' || new.subject;
    own_ordinal bigint;
begin
    update postrider.delivery_orderings o
       set last_ordinal = o.last_ordinal + 1, unfinished = o.unfinished + 1
     where o.channel = new.channel and o.ordering_key = own_key and o.unfinished > 0
    returning o.last_ordinal into own_ordinal;
    if found then
        update postrider.delivery_orderings o
           set unfinished = o.unfinished - 1,
               last_ordinal = case o.last_ordinal when new.ordinal then o.last_ordinal - 1 else o.last_ordinal end
         where o.channel = new.channel and o.ordering_key = new.ordering_key;
        new.ordering_key := own_key;
        new.ordinal := own_ordinal;
        new.claimable := false;
    end if;
    return new;
end
$$;
