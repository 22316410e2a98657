-- For `postrider dev`: marks its database, and lets an endpoint be on the developer's machine without TLS. `serve` of every
-- release refuses to send to such a URL.
set local lock_timeout = '5s';

alter table postrider.webhook_endpoints
    drop constraint webhook_endpoints_url_check,
    add constraint webhook_endpoints_url_check
        check (url like 'https://%' or url ~ '^http://(([a-z0-9_-]+[.])*localhost|127([.][0-9]+){3}|\[::1\])(:[0-9]+)?/');

alter table postrider.compatibility add column dev_started_at timestamptz;
comment on column postrider.compatibility.dev_started_at is
    'When `postrider dev` last started here. A built-in channel that was declared later was declared by a real service.';
