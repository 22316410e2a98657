-- Endpoints get headers of their own, secrets from another sender, and a day for each rotated secret. An older release
-- ignores these columns: it sends no such header, and signs with the last two derived secrets.
set local lock_timeout = '5s';

alter table postrider.webhook_endpoints
    add column earlier_rotations timestamptz[] not null default '{}',
    add column header_names text[] not null default '{}',
    add column sealed jsonb not null default '{}';
comment on column postrider.webhook_endpoints.earlier_rotations is
    'The rotations before rotated_at. Each one within the last day keeps one more generation of the secret in use.';
comment on column postrider.webhook_endpoints.header_names is 'The names of the endpoint''s own headers, for lists.';
comment on column postrider.webhook_endpoints.sealed is
    'Headers by origin and secrets by generation, encrypted under the webhook key. Each opens only for this endpoint and label.';
