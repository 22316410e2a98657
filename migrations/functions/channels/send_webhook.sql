-- Records an event for each endpoint of the owner that wants its type, and returns how many there are. Rust calls it too.
--
-- One unordered endpoint without a delay takes a short way, as in send_mail.
create or replace function postrider.send_webhook(
    owner       text,
    type        text,
    data        jsonb,
    delay       interval default interval '0',
    traceparent text default null,
    reference   text default null
) returns bigint
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_indexscan = on set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan
as $$
#variable_conflict use_variable
declare
    message   jsonb;
    labels    jsonb;
    endpoint  record;
    pattern   text;
    -- The last endpoint that wants this type. Most customers have no other, and need no arrays.
    last_id   uuid;
    last_url  text;
    has_order boolean;
    -- The endpoints before it.
    owners    uuid[];
    urls      text[];
    orders    boolean[];
    ids       uuid[];
    noted     text;
begin
    if pg_collation_for(owner) <> '"default"' then
        return postrider.send_webhook(owner collate "default", type, data, delay, traceparent, reference);
    end if;
    if owner is null or type is null or data is null or delay is null or type !~ '^[A-Za-z0-9_-]+([.][A-Za-z0-9_-]+)*$' then
        raise exception 'postrider: send_webhook needs an owner, data, and a type such as invoice.paid'
            using errcode = 'invalid_parameter_value', hint = 'A type has letters, digits, _ and -, in parts separated by dots.';
    end if;
    if pg_column_size(data #> '{}') > 2048 then
        perform postrider.check_expansion('message', data, 262144);
    end if;
    message := jsonb_build_object(
        'type', type, 'data', data, 'timestamp', to_char(statement_timestamp() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'));
    if octet_length(message::text) > 262144 then
        perform postrider.check_size('message', message, 262144);
    end if;
    if coalesce(reference, traceparent) is not null then
        labels := postrider.metadata_of_reference(reference);
        traceparent := postrider.read_traceparent(traceparent);
    end if;

    -- All sessions lock the keys in the order of the ids. Planner hint: only webhook_endpoints_by_owner gives this order without a
    -- sort. With `=`, the primary key would too. `using` spares a new connection the look-up of the default sort operator.
    for endpoint in
        select e.id, e.url, e.event_types, e.is_ordered
          from postrider.webhook_endpoints e
         where e.owner between owner and owner
         order by e.owner using <, e.id using <
    loop
        foreach pattern in array endpoint.event_types loop
            exit when pattern = '*' or pattern = type;
            exit when pattern like '%.*' and starts_with(type, left(pattern, -1));
            pattern := null;
        end loop;
        continue when pattern is null;
        if last_id is not null then
            owners := array_append(owners, last_id);
            urls := array_append(urls, last_url);
            orders := array_append(orders, has_order);
        end if;
        last_id := endpoint.id;
        last_url := endpoint.url;
        has_order := endpoint.is_ordered;
    end loop;

    -- The notes are assigned, because `perform` would run a whole query.
    -- Without an explicit cast, PL/pgSQL would prepare a separate expression for the conversion in each transaction.
    if owners is null and not has_order and delay = '0' then
        noted := set_config('postrider.last_delivery_ids', format('{%s}', postrider.record_one(
            postrider.new_id(), 'webhook', last_id::text, owner, last_url, message, null, labels, traceparent, null, null)), true);
        return 1::bigint;
    elsif last_id is null then
        noted := set_config('postrider.last_delivery_ids', '{}', true);
        return 0::bigint;
    end if;

    ids := postrider.record_webhooks(
        owner, array_append(owners, last_id), array_append(urls, last_url), array_append(orders, has_order), message, delay, labels,
        traceparent);
    noted := set_config('postrider.last_delivery_ids', ids::text, true);
    return cardinality(ids)::bigint;
end
$$;
