-- If the statistics say that nothing is pending, all indexes of pending deliveries look equally cheap. So this function asks
-- for an order that only the right index has, and forbids sorts.
create or replace function postrider.last_unfinished_ordinal(of_channel text, of_key text) returns bigint
    language plpgsql volatile set enable_sort = off set enable_seqscan = off
as $$
begin
    return (select d.ordinal
              from postrider.deliveries d
             where d.channel = of_channel and d.ordering_key = of_key and d.status in ('pending', 'failed')
             order by d.ordinal desc
             limit 1);
end
$$;
