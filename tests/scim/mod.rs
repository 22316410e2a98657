//! The channel scim end to end: reference domain, PostgreSQL, actors, and scim2-server behind TLS.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod checks;
mod destinations;
mod django;
mod front;
mod habits;
mod interruptions;
mod large_groups;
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

#[allow(dead_code)]
#[path = "../chaos/dice.rs"]
mod dice;
#[path = "../support/node.rs"]
mod node;
#[path = "../support/peer.rs"]
mod peer;
#[allow(dead_code)]
#[path = "../cli/program.rs"]
mod program;
#[allow(dead_code, unused_imports)]
#[path = "../outbound/support/mod.rs"]
mod receivers;
#[path = "../support/mod.rs"]
mod support;
