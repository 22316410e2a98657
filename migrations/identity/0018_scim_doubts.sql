-- A link can be in doubt, so that a delivery sends what the link says is there already. Release 0.3.0 ignores these
-- columns and keeps their values.

alter table postrider_identity.scim_links
    add column doubted_attributes text[] not null default '{}',
    add column doubted_members    text[] not null default '{}',
    add column unread_members     jsonb;
comment on column postrider_identity.scim_links.doubted_attributes is
    'Attributes to send again; * for all, and members to read these anew. Anyone appends, and only an attempt removes.';
comment on column postrider_identity.scim_links.doubted_members is
    'The remote ids of users who may or may not be in the group there. Anyone appends, and only an attempt removes.';
comment on column postrider_identity.scim_links.unread_members is
    'How far the members of the group have been read from the destination; null if there is nothing left to read.';

create index scim_links_of_groups on postrider_identity.scim_links (destination_id) where kind = 'group';
