-- Lets a start notice a copy of production. No row is rewritten.

alter table postrider.compatibility add column last_settings jsonb not null default '{}';
comment on column postrider.compatibility.last_settings is
    'The issuer and the fingerprints of the webhook keys at the last start. Others suggest a copy of production.';
