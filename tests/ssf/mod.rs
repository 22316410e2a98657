//! The channels ssf_push and ssf_poll end to end, with the reference domain, PostgreSQL, the actors and real HTTPS
//! receivers. joserfc reads every token. The numbers of the checks are those of tests/data/ssf_push.md.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod answers;
mod fetching;
mod okta;
mod order;
mod request;
mod streams;
mod world;

#[path = "../support/peer.rs"]
mod peer;
#[allow(dead_code, unused_imports)]
#[path = "../outbound/support/mod.rs"]
mod receivers;
#[path = "../support/mod.rs"]
mod support;
