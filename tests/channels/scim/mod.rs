//! The channel scim end to end: reference domain, PostgreSQL, actors, and scim2-server behind TLS.

mod answer;
mod arrival;
mod checks;
mod comparison;
mod destinations;
mod django;
mod fixture;
mod foreign;
mod front;
mod interruptions;
mod members_of_existing_groups;
mod members_of_large_groups;
mod members_refused;
mod mock;
mod names;
mod order;
mod played;
mod profiles;
mod provision;
mod proxies;
mod quirks;
mod row_security;
mod scimmy;
mod server;
mod synchronise;
