//! Sending to scripted relays, in clear and under TLS, all on loopback.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod cases;
mod connections;
mod mail;
mod names;
mod outcomes;
mod relays;
mod script;
mod secrecy;
mod session;
mod tls;
mod tokens;

#[allow(dead_code, unused_imports)]
#[path = "../outbound/support/mod.rs"]
mod outbound;
