-- A payload without the part that erase_secret erases. A host that calls enqueue can store a `message` of any type.
create or replace function postrider.without_secret(payload jsonb) returns jsonb
    language plpgsql immutable parallel safe set search_path = pg_catalog, pg_temp
as $$
begin
    return case when jsonb_typeof(payload -> 'message') = 'object' then postrider.without_content(payload) else payload end;
end
$$;
