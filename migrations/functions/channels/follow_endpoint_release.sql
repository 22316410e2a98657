-- Follows the end of an operator's hold of one endpoint. If that was a hold of its own, the endpoint comes under its
-- customer's hold, if there is one. If it was a part of the customer's hold, that ends with the last held endpoint. A
-- caller that releases a customer endpoint by endpoint would otherwise leave its later endpoints held.
create or replace function postrider.follow_endpoint_release(of_channel text, endpoint uuid, was_part boolean)
    returns void
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    of_customer text;
begin
    if pg_collation_for(of_channel) <> '"default"' then
        perform postrider.follow_endpoint_release(of_channel collate "default", endpoint, was_part);
        return;
    end if;
    if of_channel <> 'webhook' or not has_table_privilege('postrider.webhook_endpoints', 'select') then
        return;
    end if;

    select e.owner into of_customer from postrider.webhook_endpoints e where e.id = endpoint;
    if not found then
        return;
    elsif not was_part then
        perform postrider.apply_customer_hold('webhook', of_customer, endpoint, false);
        return;
    end if;

    -- A release of the customer locks its row before those of its endpoints, so a wait here could deadlock.
    perform from postrider.delivery_holds h
      where h.channel = 'webhook' and h.owner = of_customer
        and not exists (select from postrider.webhook_endpoints e
                          join postrider.delivery_holds part on part.channel = 'webhook' and part.owner = e.id::text
                         where e.owner = of_customer and part.kind = 'operator')
        for update of h skip locked;
    if found then
        perform postrider.release_owners('webhook', array[of_customer]);
    end if;
end
$$;
