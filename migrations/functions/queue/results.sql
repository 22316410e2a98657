-- The state of deliveries in the order of `ids`, without their payloads and destinations. A deleted delivery has no row.
create or replace function postrider.results(ids uuid[])
    returns table (id uuid, channel text, status text, attempts integer, last_error text, owner text, created_at timestamptz,
                   ended_at timestamptz)
    language sql stable security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
    select d.id, d.channel, d.status, d.attempt, d.last_error, d.owner, d.created_at,
           case when d.status <> 'pending' then d.status_since end
      from unnest(ids) with ordinality as wanted (id, nth)
      join postrider.deliveries d on d.id = wanted.id
     order by wanted.nth
$$;
