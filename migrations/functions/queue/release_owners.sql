-- Ends the holds of these owners, and returns those that were held. If an operator's hold lay over a customer's own,
-- the customer's applies again.
create or replace function postrider.release_owners(of_channel text, owners text[]) returns text[]
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    released text[];
begin
    if pg_collation_for(of_channel) <> '"default"' then
        return postrider.release_owners(of_channel collate "default", owners);
    end if;

    -- The lanes come first, as in the statements that hold and release automatically.
    perform from postrider.delivery_lanes l
      where l.channel = of_channel and l.owner = any (owners)
      order by l.owner
        for no key update;

    with ended as (
        delete from postrider.delivery_holds h
         where h.channel = of_channel and h.owner = any (owners)
     returning h.owner, h.paused_since, h.paused_by),
    paused as (
        insert into postrider.delivery_holds (channel, owner, kind, held_since, held_by)
        select of_channel, e.owner, 'customer', e.paused_since, e.paused_by
          from ended e
         where e.paused_since is not null)
    select array(select e.owner from ended e order by e.owner) into released;
    return released;
end
$$;
