-- Trigger before a delete of a session that is neither revoked nor expired.
create or replace function postrider_identity.refuse_unrevoked_end() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
as $$
begin
    raise exception 'session % is neither revoked nor expired: end it with revoke_sessions, which tells its clients', old.id
        using errcode = 'restrict_violation';
end
$$;
