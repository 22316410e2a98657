//! The channel backchannel_logout end to end, with the reference domain, PostgreSQL, the actors and real HTTPS
//! receivers.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod domain;
mod guarantees;
mod log;
mod prepared;
mod relying_parties;
mod relying_party;
mod request;
mod trace;
mod world;

#[allow(dead_code, unused_imports)]
#[path = "../outbound/support/mod.rs"]
mod receivers;
#[path = "../support/mod.rs"]
mod support;
