-- Hosts copy their own accounts and groups here, with put_account and put_group. An older release ignores these columns, and
-- gives SCIM destinations the UUID and the handle instead. No row is rewritten.
set local lock_timeout = '5s';

alter table postrider_identity.accounts
    add column external_id text,
    add column given_name  text,
    add column family_name text,
    add column language    text;
comment on column postrider_identity.accounts.external_id is
    'The host''s own id, from which postrider.account_id derives the UUID. Null for an account of the reference domain.';
comment on column postrider_identity.accounts.language is 'A language tag such as de-CH (RFC 5646).';

alter table postrider_identity.groups add column external_id text;
comment on column postrider_identity.groups.external_id is
    'The host''s own id, from which postrider.group_id derives the UUID. Null for a group of the reference domain.';
