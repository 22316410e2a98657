//! Helpers that the integration tests share: a database for each test, and waiting for a condition.
//!
//! ```ignore
//! mod support; // in tests/some_test/main.rs: #[path = "../support/mod.rs"] mod support;
//!
//! #[tokio::test]
//! async fn a_committed_event_has_its_deliveries() {
//!     let database = support::database().await;
//!     let mut connection = database.connect().await;
//!     // ...
//! }
//! ```
//!
//! The databases are made in the cluster that `POSTRIDER_TEST_DATABASE_URL` names. `scripts/with-postgres.sh` starts
//! one and sets the variable. Without it, each test process starts a private cluster and ends it.
//!
//! If you use a cluster of your own, the template (`postrider_template_*`) stays in it, and so do the databases (`t_*`)
//! of tests that were killed.
// Each test uses only some of these helpers.
#![allow(dead_code, unused_imports)]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod cases;
mod cluster;
mod database;
pub mod logins;
pub mod relay;
pub mod rewriting;
pub mod role;

use std::time::{Duration, Instant};

pub use cases::Cases;
pub use cluster::migrate;
pub use database::{TestDatabase, database, empty_database};

/// Polls `condition` until it holds, and panics with `description` if it does not within `deadline`. Tests wait in this
/// way for everything that gives them no signal.
pub async fn eventually(deadline: Duration, description: &str, mut condition: impl AsyncFnMut() -> bool) {
    let started = Instant::now();
    while !condition().await {
        assert!(started.elapsed() < deadline, "not within {deadline:?}: {description}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
