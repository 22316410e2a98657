-- The full way of send_webhook: records a message for each of a customer's endpoints, in their order, and returns the ids.
-- The caller has checked the message, and needs the privileges on the tables. Like record_one, it fixes no search path.
create or replace function postrider.record_webhooks(
    customer text, endpoints uuid[], urls text[], are_ordered boolean[], message jsonb, delay interval, labels jsonb, traceparent text
) returns uuid[]
    language plpgsql volatile
as $$
#variable_conflict use_variable
declare
    event_id pg_catalog.uuid := postrider.new_id();
    next_id  pg_catalog.uuid := event_id;
    wanted   postrider.new_delivery[];
    ids      pg_catalog.uuid[];
begin
    delay := postrider.schedule('webhook', least(delay, interval '3599 days'), null) - statement_timestamp();
    if delay > interval '0' then
        -- A reminder for next month must not hold up all other messages of an ordered endpoint, so it takes no place in the order.
        if delay >= coalesce((select c.max_age from postrider.channels c where c.name = 'webhook'), postrider.built_in_max_age('webhook')) then
            are_ordered := null;
        end if;
    end if;
    for nth in 1 .. cardinality(endpoints) loop
        if wanted is not null then
            next_id := postrider.new_id();
            -- Each one has a copy of the message, so a call gets a bounded number.
            if cardinality(wanted) = 100 then
                ids := array_cat(ids, postrider.record_deliveries(event_id, wanted));
                wanted := null;
            end if;
        end if;
        wanted := array_append(wanted, postrider.make_delivery(
            id => next_id, channel => 'webhook', owner => endpoints[nth]::text, destination => urls[nth], payload => message,
            subject => customer, ordering_key => case when are_ordered[nth] then endpoints[nth]::text end, delay => delay,
            metadata => labels, traceparent => traceparent));
    end loop;
    return array_cat(ids, postrider.record_deliveries(event_id, wanted));
end
$$;
