-- The deliveries of this transaction's last call of log_out, send_webhook or tell_streams. These functions return counts, so
-- each leaves its ids in a setting. It ends with the transaction, and so reaches no other client of a pooler.
create or replace function postrider.last_delivery_ids() returns uuid[]
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
begin
    return coalesce(nullif(pg_catalog.current_setting('postrider.last_delivery_ids', true), ''), '{}')::uuid[];
end
$$;
