-- The ids of all deliveries of some owners in some channels. The order by owner chooses the index, as in last_unfinished_ordinal.
create or replace function postrider.deliveries_of(channels text[], owners text[]) returns uuid[]
    language plpgsql stable set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = off set jit = off
as $$
begin
    if pg_collation_for(channels) <> '"default"' then
        return postrider.deliveries_of(channels collate "default", owners);
    end if;
    return array(
        select d.id
          from unnest(channels) as c (name), unnest(owners) as o (name),
               lateral (select d.id
                          from postrider.deliveries d
                         where d.channel = c.name and d.owner >= o.name and d.owner <= o.name and d.status <> 'succeeded'
                         order by d.owner, d.status) d
         union all
        select d.id
          from postrider.deliveries d
         where (d.status = 'succeeded') is true
           and postrider.index_key(d.id, d.owner) = any (array(
                   select postrider.index_key(p.id, o.name) from postrider.periods() as p (id), unnest(owners) as o (name)))
           and (d.channel = any (channels) and d.owner = any (owners)) is true);
end
$$;
