-- Holds the endpoints of a customer that is held, or releases those of one that no longer is. Returns the endpoints
-- that it changed. Claims know only owners, so each endpoint gets a hold of its own, which names the customer. Only
-- webhooks have customers.
create or replace function postrider.apply_customer_hold(
    of_channel text, of_customer text, only_endpoint uuid, is_recheck boolean) returns text[]
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    author    text;
    endpoints text[];
begin
    if pg_collation_for(of_channel) <> '"default"' then
        return postrider.apply_customer_hold(of_channel collate "default", of_customer, only_endpoint, is_recheck);
    end if;
    if of_channel <> 'webhook' then
        return '{}';
    end if;

    select h.held_by into author
      from postrider.delivery_holds h
     where h.channel = 'webhook' and h.owner = of_customer and h.kind = 'operator';
    -- One endpoint has statements of its own, because a plan for both cases would read the whole customer for each row of an
    -- import. Planner hint: `is true` rules out the index by customer.
    if not found then
        if only_endpoint is null then
            endpoints := array(select h.owner from postrider.delivery_holds h where h.customer = of_customer);
        else
            endpoints := array(
                select h.owner from postrider.delivery_holds h
                 where h.channel = 'webhook' and h.owner = only_endpoint::text and (h.customer = of_customer) is true);
        end if;
        return case when endpoints = '{}' then endpoints else postrider.release_owners('webhook', endpoints) end;
    end if;

    -- A role may hold owners without reading endpoints. The trigger check_customer_hold then covers them at the commit.
    if not has_table_privilege('postrider.webhook_endpoints', 'select') then
        return '{}';
    end if;

    if only_endpoint is null then
        endpoints := array(select e.id::text from postrider.webhook_endpoints e where e.owner = of_customer);
    else
        endpoints := array(
            select e.id::text from postrider.webhook_endpoints e where e.id = only_endpoint and (e.owner = of_customer) is true);
    end if;
    return postrider.hold_with_customer('webhook', of_customer, endpoints, author, is_recheck);
end
$$;
