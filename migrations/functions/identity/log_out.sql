-- Tells all registered clients, or one, that a subject or one of its sessions has ended, and returns how many are told.
-- docs/sql.md describes the arguments. src/channels/logout writes the same rows.
create or replace function postrider.log_out(
    subject     text,
    session     text default null,
    client      text default null,
    traceparent text default null
) returns bigint
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
#variable_conflict use_column
declare
    -- A token cannot have an empty claim, and some languages have no null.
    sub      text := nullif(log_out.subject, '');
    sid      text := nullif(log_out.session, '');
    -- It differs from each delivery's id. That is how new_destination tells these logouts from those of log_out_client.
    event_id uuid := postrider.new_id();
    trace    text;
    told     record;
    one      postrider.new_delivery;
    checked  postrider.new_delivery;
    wanted   postrider.new_delivery[];
    ids      uuid[] := '{}';
begin
    if pg_collation_for(subject) <> '"default"' then
        return postrider.log_out(subject collate "default", session, client, traceparent);
    end if;
    -- The size is checked here, because the names are copied for each client below.
    if (greatest(octet_length(sub), octet_length(sid)) <= 262144) is not true then
        if coalesce(sub, sid) is not null then
            raise exception 'postrider: the subject or the session has % bytes', greatest(octet_length(sub), octet_length(sid))
                using errcode = 'program_limit_exceeded', hint = 'Pass the sub and the sid of an ID token. A subject has at most 500 bytes.';
        end if;
        raise exception 'postrider: log_out needs a subject, a session or both'
            using errcode = 'null_value_not_allowed',
                  hint = 'They are the sub and the sid of the ID tokens that your service issued.';
    end if;
    if traceparent is not null then
        trace := postrider.read_traceparent(traceparent);
    end if;

    -- Do not force a generic plan here. It would read all clients to find the one that is named.
    for told in
        select c.id, c.backchannel_logout_uri as uri, c.backchannel_logout_session_required as needs_sid,
               jsonb_strip_nulls(jsonb_build_object(
                   'client_id', c.id, 'sub', sub, 'sid', sid, 'algorithm', c.id_token_signed_response_alg,
                   'options', nullif(jsonb_strip_nulls(jsonb_build_object(
                       'jti_per_attempt', nullif(c.logout_jti_per_attempt, false),
                       'omit_typ', nullif(c.logout_omit_typ, false),
                       'retry_400', nullif(c.logout_retry_400, false))), '{}'))) as payload
          from postrider_identity.oidc_clients c
         where c.backchannel_logout_uri is not null and c.id = coalesce(log_out.client, c.id)
         order by c.id using < -- `using` spares a new connection the look-up of the default sort operator
    loop
        -- One client's settings must not keep the session alive.
        if octet_length(told.id) not between 1 and 500 or octet_length(told.uri) > 8192 then
            raise warning 'postrider: the client % is not told, because its id or its logout URI cannot be recorded',
                          left(told.id, 80)
                using hint = 'An id has 1 to 500 bytes, and a URI at most 8192. Remove the client, and add it again.';
            continue;
        end if;
        if sid is null and told.needs_sid then
            raise warning 'postrider: the client % requires a session, but this logout names only a subject', told.id
                using hint = 'The client may refuse it. Call log_out once for each session, with session => its sid.';
        end if;
        one := postrider.make_delivery(
            postrider.new_id(), 'backchannel_logout', told.id, told.uri, told.payload, subject => coalesce(sub, sid), traceparent => trace);
        wanted := array_append(wanted, one);
    end loop;

    -- One client and short names take a short way, as in send_mail.
    if cardinality(wanted) = 1 and greatest(octet_length(sub), octet_length(sid)) <= 500 then
        ids := array[postrider.record_one(
            one.id, one.channel, one.owner, one.subject, one.destination, one.payload, null, null, trace, null, event_id)];
    elsif wanted is not null then
        -- The deliveries differ only in their clients, which the loop has checked. So one check stands for all, and wakes the channel.
        one := wanted[1];
        checked := postrider.checked_delivery(one.channel, one.owner, one.destination, one.payload, one.subject);
        ids := postrider.record_deliveries(event_id, wanted);
    end if;
    -- An error would undo the sign-out itself.
    if wanted is null and log_out.client is not null then
        raise warning 'postrider: there is no client % with a logout URI, so it is not told', left(log_out.client, 500)
            using hint = 'See `postrider clients list`, or call log_out_client, which needs no list.';
    end if;
    -- `perform` would run a whole query.
    ids := set_config('postrider.last_delivery_ids', ids::text, true);
    return cardinality(ids);
end
$$;
