//! The channel scim end to end: reference domain, PostgreSQL, actors, and scim2-server behind TLS.

mod checks;
mod comparison;
mod conflicts;
mod destinations;
mod django;
pub mod fixture;
mod front;
mod group_refresh;
mod interruptions;
mod members_of_existing_groups;
mod members_of_large_groups;
mod members_refused;
pub mod mock;
mod order;
mod other_directory;
mod played;
mod profiles;
mod provision;
mod proxies;
mod quirks;
mod response;
mod reused_ids;
mod revocations;
mod row_security;
mod scimmy;
mod server;
mod synchronise;
