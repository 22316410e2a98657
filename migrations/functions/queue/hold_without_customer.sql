-- Turns an owner's part of its customer's hold into a hold of its own, which the customer's release does not end.
create or replace function postrider.hold_without_customer(of_channel text, of_owner text) returns void
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    if pg_collation_for(of_channel) <> '"default"' then
        perform postrider.hold_without_customer(of_channel collate "default", of_owner);
        return;
    end if;

    update postrider.delivery_holds h set customer = null
     where h.channel = of_channel and h.owner = of_owner and h.customer is not null;
end
$$;
