-- Each POST overwrites sent_at, but the resource may come from the first. No row is read.

alter table postrider_identity.scim_creations add column first_sent_at timestamptz not null default now();
comment on column postrider_identity.scim_creations.first_sent_at is
    'When the first POST without an answer was sent. A resource that is older is not its result.';
