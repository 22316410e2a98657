-- An endpoint remembers the earlier URLs whose waiting deliveries follow it. No row is rewritten.

alter table postrider.webhook_endpoints add column redirected_urls bytea[];
comment on column postrider.webhook_endpoints.redirected_urls is
    'Those of former_urls that a change has redirected. An attempt sends its customer''s deliveries to the current URL.';
