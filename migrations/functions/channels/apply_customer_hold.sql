-- Holds the endpoints of a customer that is held, or releases those of one that no longer is. Returns the endpoints
-- that it changed. Claims know only owners, so each endpoint gets a hold of its own, which names the customer.
--
-- An endpoint that an operator holds separately keeps that hold. With `is_recheck`, one that an operator has released
-- since the transaction began stays released.
create or replace function postrider.apply_customer_hold(of_customer text, only_endpoint uuid, is_recheck boolean)
    returns text[]
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    author  text;
    changed text[];
begin
    if pg_collation_for(of_customer) <> '"default"' then
        return postrider.apply_customer_hold(of_customer collate "default", only_endpoint, is_recheck);
    end if;

    select h.held_by into author
      from postrider.delivery_holds h
     where h.channel = 'webhook' and h.owner = of_customer and h.kind = 'operator';
    if not found then
        changed := array(
            select h.owner from postrider.delivery_holds h
             where h.customer = of_customer and (only_endpoint is null or h.owner = only_endpoint::text));
        return case when changed = '{}' then changed else postrider.release_owners('webhook', changed) end;
    end if;

    -- A role may hold owners without reading endpoints. The trigger check_customer_hold then covers them at the commit.
    if not has_table_privilege('postrider.webhook_endpoints', 'select') then
        return '{}';
    end if;

    with held as (
        insert into postrider.delivery_holds as h (channel, owner, kind, held_by, customer)
        select 'webhook', e.id::text, 'operator', author, of_customer
          from postrider.webhook_endpoints e
         where e.owner = of_customer and (only_endpoint is null or e.id = only_endpoint)
           -- The conflict below would lock the row, and so wait for other operators.
           and (select o.kind from postrider.delivery_holds o where o.channel = 'webhook' and o.owner = e.id::text)
               is distinct from 'operator'
           and (select is_recheck and l.operator_released_at >= transaction_timestamp()
                  from postrider.delivery_lanes l where l.channel = 'webhook' and l.owner = e.id::text) is not true
         order by e.id -- so that two transactions cannot deadlock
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
