-- Trigger after an endpoint is added or gets another customer, and after a hold of webhooks begins or ends.
--
-- A transaction that adds an endpoint and one that holds its customer cannot see each other. A lock from the first
-- statement on would make the customer's request wait for billing's transaction. So both check again when they commit,
-- one after the other, and the later one sees the earlier. Above READ COMMITTED it does not, which the manual states as
-- a limit.
--
-- It runs with its owner's privileges, because a role may add endpoints without any right to holds.
create or replace function postrider.check_customer_hold() returns trigger
    language plpgsql security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    is_at_commit boolean := tg_argv[0] = 'at commit';
    -- One lock for all customers, because a lock for each could fill the server's lock table during an import.
    lock_key     bigint := hashtextextended('postrider holds of customers', 0);
    endpoint     uuid;
    is_locked    boolean;
begin
    if tg_op = 'UPDATE' and old.owner = new.owner then
        return null;
    end if;
    if tg_table_name = 'webhook_endpoints' then
        endpoint := new.id;
    end if;

    -- The backlog is the former customer's, so the endpoint stays held. That customer's release no longer ends it.
    if tg_op = 'UPDATE' and not is_at_commit then
        perform postrider.hold_without_customer('webhook', endpoint::text);
    end if;

    -- `set constraints all immediate` keeps the lock for a whole transaction. So the wait has a deadline, and joins no
    -- queue.
    while is_at_commit loop
        is_locked := case when endpoint is null then pg_try_advisory_xact_lock(lock_key)
                          else pg_try_advisory_xact_lock_shared(lock_key) end;
        exit when is_locked or clock_timestamp() > statement_timestamp() + interval '900 ms';
        perform pg_sleep(0.005);
    end loop;

    perform postrider.apply_customer_hold('webhook', coalesce(new.owner, old.owner), endpoint, is_at_commit);
    return null;
end
$$;
