-- Trigger after an authorization code is redeemed: notes that the client has tokens from the session.
create or replace function postrider_identity.note_session_client() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set enable_indexscan = on set enable_nestloop = on set enable_sort = on set jit = off
as $$
declare
    session record;
begin
    -- Locked, so that a revocation that is under way either sees this client or ends the session first.
    select s.id, s.account_id into session from postrider_identity.sessions s
     where s.id = new.session_id and s.revoked_at is null
       for share;
    if not found then
        raise exception 'session % has ended: its codes are no longer redeemed', new.session_id
            using errcode = 'restrict_violation';
    end if;
    insert into postrider_identity.oidc_session_clients (session_id, client_id, sub, sid)
    values (session.id, new.client_id, session.account_id::text, session.id::text)
        on conflict (session_id, client_id) do nothing;
    return null;
end
$$;
