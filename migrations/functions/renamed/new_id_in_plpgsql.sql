-- The new_id of 0.1.0 and 0.2.0, for statements that run during the upgrade and for a host's objects that depend on it.
create or replace function postrider.new_id_in_plpgsql() returns uuid
    language plpgsql volatile parallel safe set search_path = pg_catalog, pg_temp
as $$
begin
    return postrider.new_id();
end
$$;
