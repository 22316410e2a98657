//! The channel scim end to end: reference domain, PostgreSQL, actors, and scim2-server behind TLS.

mod addresses;
mod checks;
mod comparing;
mod destinations;
mod django;
mod existing_groups;
mod front;
mod habits;
mod interruptions;
mod large_groups;
mod late_members;
mod mock;
mod ordering;
mod other_tables;
mod played;
mod profiles;
mod provisioning;
mod refused_members;
mod row_security;
mod scimmy;
mod seeded;
mod server;
mod statuses;
mod sync_command;
mod synchronising;
mod world;
