-- An endpoint remembers its earlier URLs, so that a retry can tell them from a URL that a caller chose. No row is rewritten.

-- migrations/functions has the current text. It must work from now on, because operators go on changing URLs.
create function postrider.note_former_url() returns trigger language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
    former bytea := sha256(convert_to(to_jsonb(old) ->> tg_argv[0], 'UTF8'));
begin
    new.former_urls := (former || array_remove(old.former_urls, former))[:100];
    return new;
end
$$;

alter table postrider.webhook_endpoints
    add column former_urls       bytea[],
    add column former_urls_since timestamptz not null default pg_catalog.now();
comment on column postrider.webhook_endpoints.former_urls is
    'The SHA-256 of its earlier URLs. Only a delivery with one of them follows to the current URL.';
comment on column postrider.webhook_endpoints.former_urls_since is 'URLs that it gave up before this time are unknown.';
create trigger webhook_endpoints_note_former_url
    before update of url on postrider.webhook_endpoints
    for each row when (old.url <> coalesce(new.url, ''))
    execute function postrider.note_former_url('url');
