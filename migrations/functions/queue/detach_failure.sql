-- Trigger after an ordered delivery has failed, in a channel whose later deliveries matter more than their order. Takes the
-- failure out of its key, so that it blocks nothing. It waits for no lock.
create or replace function postrider.detach_failure() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
begin
    -- This runs at the commit. By then the failure may be cancelled, retried or moved. Each of these keeps the key's
    -- count right by itself.
    -- Planner hint: `is true` hides a condition from the indexes, so that the row is looked up by id.
    update postrider.deliveries d set ordering_key = null, ordinal = null, claimable = true
     where d.id = new.id and (d.status = 'failed' and d.channel = new.channel and d.ordering_key = new.ordering_key) is true;
    if not found then
        return null;
    end if;

    -- Cleanup finds a key only through its latest delivery. So a key that has no later one is forgotten here.
    perform from postrider.delivery_orderings o
      where o.channel = new.channel and o.ordering_key = new.ordering_key
        and o.last_ordinal = new.ordinal and o.unfinished = 1 and o.held_until < statement_timestamp()
        for update skip locked;
    if found then
        delete from postrider.delivery_orderings o where o.channel = new.channel and o.ordering_key = new.ordering_key;
        return null;
    end if;

    -- The next claim counts this end and unblocks the key. The maximum age starts over for deliveries that were blocked by
    -- a failure from before the upgrade, or that have waited for an operator's retry.
    insert into postrider.delivery_releases (channel, ordering_key, restarts_ages)
    values (new.channel, new.ordering_key, old.status = 'failed' or new.attempts_at_retry > 0);
    return null;
end
$$;
