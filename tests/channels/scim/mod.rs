//! The channel scim end to end: reference domain, PostgreSQL, actors, and scim2-server behind TLS.

mod addresses;
mod checks;
mod destinations;
mod django;
mod front;
mod habits;
mod interruptions;
mod large_groups;
mod late_members;
mod mock;
mod ordering;
mod played;
mod profiles;
mod provisioning;
mod scimmy;
mod server;
mod statuses;
mod synchronising;
mod world;
