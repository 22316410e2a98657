-- Gives each of these owners a hold that is part of its customer's. Returns those whose hold is new.
--
-- An owner that an operator holds separately keeps that hold. With `is_recheck`, one that an operator has released since
-- the transaction began stays released.
create or replace function postrider.hold_with_customer(
    of_channel text, of_customer text, owners text[], author text, is_recheck boolean) returns text[]
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    changed text[];
begin
    if pg_collation_for(of_channel) <> '"default"' then
        return postrider.hold_with_customer(of_channel collate "default", of_customer, owners, author, is_recheck);
    end if;

    with held as (
        insert into postrider.delivery_holds as h (channel, owner, kind, held_by, customer)
        select of_channel, o.owner, 'operator', author, of_customer
          from unnest(owners) as o (owner)
         -- The conflict below would lock the row, and so wait for other operators.
         where (select own.kind from postrider.delivery_holds own where own.channel = of_channel and own.owner = o.owner)
               is distinct from 'operator'
           and (select is_recheck and l.operator_released_at >= transaction_timestamp()
                  from postrider.delivery_lanes l where l.channel = of_channel and l.owner = o.owner) is not true
         order by o.owner -- so that two transactions cannot deadlock
            on conflict (channel, owner) do update
           set kind = 'operator', held_by = excluded.held_by, held_since = excluded.held_since,
               customer = excluded.customer, is_probed = false, tests = null,
               paused_since = case when h.kind = 'customer' then h.held_since end,
               paused_by = case when h.kind = 'customer' then h.held_by end
         where h.kind <> 'operator'
     returning h.owner)
    select array(select held.owner from held order by held.owner) into changed;
    return changed;
end
$$;
