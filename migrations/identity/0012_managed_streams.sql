-- Streams that their receivers set up themselves, and receivers on a developer's machine. An older release cannot resolve the
-- secrets of such streams, so it leaves their deliveries to this one.
set local lock_timeout = '5s';

alter table postrider_identity.event_streams
    add column client_id text check (client_id <> ''),
    add column description text,
    add column events_requested text[],
    add column sealed_authorization bytea,
    add column status_chosen_at timestamptz,
    add column verified_at timestamptz,
    drop constraint event_streams_endpoint_check,
    add constraint event_streams_endpoint_check
        check (endpoint like 'https://%' or endpoint ~ '^http://(([a-z0-9_-]+[.])*localhost|127([.][0-9]+){3}|\[::1\])(:[0-9]+)?/');
comment on column postrider_identity.event_streams.client_id is
    'The OAuth client that created the stream and manages it. Null if an operator added it.';
comment on column postrider_identity.event_streams.description is 'The receiver''s own words for the stream.';
comment on column postrider_identity.event_streams.events_requested is 'The URIs that the receiver asked for, also unknown ones.';
comment on column postrider_identity.event_streams.sealed_authorization is
    'The receiver''s Authorization header, sealed for this stream and endpoint under a key that is not in the database.';
comment on column postrider_identity.event_streams.status_chosen_at is
    'Equals status_since if the receiver chose the status. It cannot undo an operator''s choice.';
comment on column postrider_identity.event_streams.verified_at is 'When the receiver last asked for a verification event.';
create index event_streams_by_client on postrider_identity.event_streams (client_id, id) where client_id is not null;

alter table postrider_identity.oidc_clients
    drop constraint oidc_clients_backchannel_logout_uri_check,
    add constraint oidc_clients_backchannel_logout_uri_check
        check (backchannel_logout_uri like 'https://%'
               or backchannel_logout_uri ~ '^http://(([a-z0-9_-]+[.])*localhost|127([.][0-9]+){3}|\[::1\])(:[0-9]+)?/');

alter table postrider_identity.scim_destinations
    drop constraint scim_destinations_base_url_check,
    add constraint scim_destinations_base_url_check
        check (base_url like 'https://%' or base_url ~ '^http://(([a-z0-9_-]+[.])*localhost|127([.][0-9]+){3}|\[::1\])(:[0-9]+)?/');
