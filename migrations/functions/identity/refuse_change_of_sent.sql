-- Trigger before an update that changes the text of an announcement that was sent.
create or replace function postrider_identity.refuse_change_of_sent() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
as $$
begin
    raise exception 'announcement % is sent: what it says never changes', old.id using errcode = 'restrict_violation';
end
$$;
