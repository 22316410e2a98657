-- Deletes deliveries that the caller has locked. An attempt under way may still arrive, and its outcome is discarded.
--
-- Ordered ones are cancelled first. The next claim counts these ends and unblocks each key,
-- and the key waits for the lease of an attempt under way. Cleanup forgets a key together with its latest delivery. So while
-- a key is in use, its deliveries stay, without their content.
create or replace function postrider.erase_deliveries(ids uuid[]) returns void
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    bodies uuid[];
begin
    -- Most people have none, and planning the statements below takes milliseconds.
    if cardinality(ids) = 0 then
        return;
    end if;
    bodies := array(
        select b.id from postrider.bodies b where b.id = any (array(select d.event_id from postrider.deliveries d where d.id = any (ids))));
    -- A key that lags (see draw_ordinals) must count its deliveries before any of them ends.
    update postrider.delivery_orderings o set draws = 0
      from postrider.deliveries d
     where d.id = any (ids) and o.channel = d.channel and o.ordering_key = d.ordering_key and o.draws >= 16;
    insert into postrider.delivery_releases (channel, ordering_key, held_until, restarts_ages)
    select c.channel, c.ordering_key, coalesce(c.leased_until, '-infinity'), true
      from postrider.cancel_deliveries(
               array(select d.id from postrider.deliveries d where d.id = any (ids) and d.ordering_key is not null), null) c;
    update postrider.deliveries d
       set destination = 'erased', payload = '{}', metadata = null, provider_message_id = null
     where d.id = any (ids) and d.ordering_key is not null;
    -- A subquery could run again for each row, and lock other keys each time.
    with idle as materialized (
        select o.channel, o.ordering_key
          from postrider.deliveries d
          join postrider.delivery_orderings o on o.channel = d.channel and o.ordering_key = d.ordering_key
         where d.id = any (ids) and o.unfinished = 0 and o.held_until < statement_timestamp()
           for update of o skip locked)
    delete from postrider.delivery_orderings o using idle where o.channel = idle.channel and o.ordering_key = idle.ordering_key;
    delete from postrider.deliveries d
     where d.id = any (ids)
       -- Planner hint: unlike `not exists`, this is always a look-up by the key.
       and (select true from postrider.delivery_orderings o where o.channel = d.channel and o.ordering_key = d.ordering_key) is null;
    perform postrider.release_bodies(bodies);
end
$$;
