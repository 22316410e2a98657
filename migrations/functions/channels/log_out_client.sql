-- Tells one client, which need not be registered, that a subject or one of its sessions has ended. Returns the id of the
-- delivery. The caller chooses where a signed token goes, so grant this function with care.
--
-- A plain https URL takes a short way, as in send_mail.
create or replace function postrider.log_out_client(
    client      text,
    uri         text,
    subject     text,
    session     text default null,
    algorithm   text default null,
    traceparent text default null
) returns uuid
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp set jit = off
    set plan_cache_mode = force_generic_plan
as $$
begin
    if pg_collation_for(client) <> '"default"' then
        return postrider.log_out_client(client collate "default", uri, subject, session, algorithm, traceparent);
    end if;

    if client is not null and coalesce(subject, session) is not null
       and least(octet_length(client), octet_length(subject), octet_length(session)) > 0
       and greatest(octet_length(client), octet_length(subject), octet_length(session), octet_length(uri)) <= 500
       and (algorithm is null or algorithm in ('ES256', 'RS256', 'EdDSA'))
       and uri ~ '^https://[A-Za-z0-9.-]+(?::[1-9][0-9]?[0-9]?[0-9]?)?(?:/[!$-;=?-Z_a-z~]*)?$' then
        return postrider.record_one(
            postrider.new_id(), 'backchannel_logout', client, coalesce(subject, session), uri,
            jsonb_strip_nulls(jsonb_object('{client_id,sub,sid,algorithm}', array[client, subject, session, coalesce(algorithm, 'ES256')])),
            null, null, postrider.read_traceparent(traceparent), null, null);
    end if;

    return postrider.log_out_client_in_full(client, uri, subject, session, algorithm, traceparent);
end
$$;
