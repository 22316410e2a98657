-- Clients and streams remember their earlier URLs, as endpoints do since the queue's migration 44. No row is rewritten.

alter table postrider_identity.oidc_clients
    add column former_urls       bytea[],
    add column former_urls_since timestamptz not null default pg_catalog.now();
comment on column postrider_identity.oidc_clients.former_urls is
    'The SHA-256 of its earlier URLs. Only a delivery with one of them follows to the current URL.';
comment on column postrider_identity.oidc_clients.former_urls_since is 'URLs that it gave up before this time are unknown.';
create trigger oidc_clients_note_former_url
    before update of backchannel_logout_uri on postrider_identity.oidc_clients
    for each row when (old.backchannel_logout_uri <> coalesce(new.backchannel_logout_uri, ''))
    execute function postrider.note_former_url('backchannel_logout_uri');

alter table postrider_identity.event_streams
    add column former_urls       bytea[],
    add column former_urls_since timestamptz not null default pg_catalog.now();
comment on column postrider_identity.event_streams.former_urls is
    'The SHA-256 of its earlier URLs. Only a delivery with one of them follows to the current URL.';
comment on column postrider_identity.event_streams.former_urls_since is 'URLs that it gave up before this time are unknown.';
create trigger event_streams_note_former_url
    before update of endpoint on postrider_identity.event_streams
    for each row when (old.endpoint <> coalesce(new.endpoint, ''))
    execute function postrider.note_former_url('endpoint');
