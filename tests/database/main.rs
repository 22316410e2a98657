//! The queue and the reference domain, on PostgreSQL and in its surroundings.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod growth;
mod host;
mod identity;
mod locks;
mod pooler;
mod private_postgres;
mod queue;
mod schema;
mod service;
mod surroundings;
mod telemetry;
mod test_support;
