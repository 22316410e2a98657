-- An index refuses twin endpoints, because a lock for each endpoint would fill the server's lock table in a large import.
-- Stored twins stay, because their rows have no sorted_event_types.

alter table postrider.webhook_endpoints
    add column sorted_event_types text[],
    add column former_generations jsonb not null default '{}';
comment on column postrider.webhook_endpoints.sorted_event_types is
    'The event types, sorted and distinct, when the endpoint was last checked for twins. Null if it never was.';
comment on column postrider.webhook_endpoints.former_generations is
    'The last generation of each former customer. Its secret signs only the messages that were recorded for that customer.';

create unique index webhook_endpoints_without_twins on postrider.webhook_endpoints (
    owner, pg_catalog.hashtextextended(url, 0), pg_catalog.hash_array_extended(sorted_event_types, 0))
    where sorted_event_types @> event_types and sorted_event_types <@ event_types;
