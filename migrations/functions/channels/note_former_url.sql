-- Trigger before a receiver's URL changes. Its argument names the column. It keeps the latest 100 URLs for new_destination,
-- as digests, because a URL can hold a secret.
create or replace function postrider.note_former_url() returns trigger
    language plpgsql set search_path = pg_catalog, pg_temp
as $$
declare
    former bytea := sha256(convert_to(to_jsonb(old) ->> tg_argv[0], 'UTF8'));
begin
    new.former_urls := (former || array_remove(old.former_urls, former))[:100];
    return new;
end
$$;
