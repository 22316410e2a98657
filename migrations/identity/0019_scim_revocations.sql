-- A change that takes access away succeeds only on evidence, so a link notes who may still have access. Release 0.10.0
-- ignores these columns and keeps their values.

alter table postrider_identity.scim_links
    add column keeps_access text[] not null default '{}',
    add column revocation   jsonb;
comment on column postrider_identity.scim_links.keeps_access is
    'The remote ids whose access has not been seen to end: of members who left, or of this resource if it is disabled or deleted.';
comment on column postrider_identity.scim_links.revocation is
    'The last request that was sent to end that access, and its result; null if there is none.';
