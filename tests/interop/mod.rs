//! Postrider with the servers of other projects. Each server runs for one test, on loopback, in a folder of its own.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod apache;
mod browser;
mod delivered;
mod exim;
mod express;
mod harness;
mod host;
mod mailing;
mod own_relay;
mod packages;
mod postfix;
mod provider;
mod relay;
mod relying_party;
mod site;

#[allow(dead_code)]
#[path = "../email/world.rs"]
mod email_world;
#[path = "../support/node.rs"]
mod node;
#[path = "../support/peer.rs"]
mod peer;
#[allow(dead_code)]
#[path = "../mail/reader.rs"]
mod reader;
#[allow(dead_code, unused_imports)]
#[path = "../outbound/support/mod.rs"]
mod receivers;
#[allow(dead_code)]
#[path = "../mail/sample.rs"]
mod sample;
#[path = "../support/mod.rs"]
mod support;
#[allow(dead_code)]
#[path = "../logout/world.rs"]
mod world;
