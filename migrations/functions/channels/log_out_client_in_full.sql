-- The full way of log_out_client: it takes every call, and has all the refusals. The caller needs the privileges on the tables.
create or replace function postrider.log_out_client_in_full(
    client text, uri text, subject text, session text, algorithm text, traceparent text
) returns uuid
    language plpgsql volatile set search_path = pg_catalog, pg_temp set standard_conforming_strings = on
as $$
declare
    -- A token cannot have an empty claim, and some languages have no null.
    sub     text := nullif(subject, '');
    sid     text := nullif(session, '');
    signing text := coalesce(nullif(algorithm, ''), 'ES256');
    one     postrider.new_delivery;
    new_id  uuid;
begin
    if pg_collation_for(client) <> '"default"' then
        return postrider.log_out_client_in_full(client collate "default", uri, subject, session, algorithm, traceparent);
    end if;
    if coalesce(client, '') = '' or coalesce(sub, sid) is null then
        raise exception 'postrider: log_out_client needs a client, and a subject, a session or both'
            using errcode = 'null_value_not_allowed',
                  hint = 'They are the aud, the sub and the sid of the ID tokens that your service issued to this client.';
    end if;
    if coalesce(uri, '') !~* '^https?://[^[:space:]/?#][^[:space:]]*$' then
        raise exception 'postrider: the logout URI of the client % is not an https URL', left(client, 500)
            using errcode = 'invalid_parameter_value', hint = 'Pass its backchannel_logout_uri, and skip a client that has none.';
    end if;
    if signing not in ('ES256', 'RS256', 'EdDSA') then
        raise exception 'postrider: cannot sign a logout token with %', left(signing, 80)
            using errcode = 'invalid_parameter_value', hint = 'Use ES256, RS256 or EdDSA.';
    end if;
    one := postrider.checked_delivery(
        'backchannel_logout', client, uri,
        jsonb_strip_nulls(jsonb_object('{client_id,sub,sid,algorithm}', array[client, sub, sid, signing])),
        subject => coalesce(sub, sid), traceparent => traceparent);
    new_id := (postrider.record_deliveries(one.id, array[one]))[1];
    -- No sender takes such a URI. An error would keep the session alive because of one client's settings, so the delivery
    -- fails at once instead. The sender judges the address, because its settings say which networks are open.
    if uri collate "C" !~* '^(https://([^][/?#@:\\]+|\[[0-9a-f:.]+\])|http://(([a-z0-9_-]+[.])*localhost[.]?|127[.][0-9.]+|\[::1\]))(:[0-9]*)?([/?][^#\\]*)?$'
       or substring(uri collate "C" from '^[^/]+//[^/?]*:([0-9]+)(?:[/?]|$)')::numeric not between 1 and 65535 then
        perform postrider.refuse_destination(new_id);
        raise warning 'postrider: the logout of the client % has failed, because Postrider cannot send to its URI', client
            using hint = 'Use an https URL without user, password and fragment, or send this logout yourself.';
    end if;
    return new_id;
end
$$;
