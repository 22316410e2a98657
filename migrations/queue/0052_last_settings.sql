alter table postrider.compatibility add column last_settings jsonb not null default '{}';
comment on column postrider.compatibility.last_settings is
    'The issuer and the fingerprints of the keys at the last start, by flag. Other ones suggest a copy of production.';
