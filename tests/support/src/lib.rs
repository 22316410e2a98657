//! Helpers that the integration tests share: a database for each test, and waiting for a condition.
//!
//! ```text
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
//! If you use a cluster of your own, the templates (`postrider_template_*`) stay in it, and so do the databases (`t_*`)
//! of tests that were killed. Each checkout, and each change of a migration's file, adds templates.
// Helpers fail by panicking, and many start a server, which is no default.
#![allow(clippy::new_without_default)]

pub mod bouncer;
mod cases;
mod cluster;
mod database;
pub mod http;
pub mod limited;
pub mod logins;
pub mod node;
mod orphans;
pub mod outbound;
pub mod peer;
pub mod program;
pub mod receivers;
pub mod relay;
pub mod releases;
pub mod rewriting;
mod rng;
pub mod role;
pub mod scorecard;
mod secrets;
mod size;
pub mod sql;
mod temp;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

pub use cases::Cases;
pub use cluster::migrate;
pub use database::{
    TestDatabase, database, empty_database, empty_granted_database, granted_database, prepared_database,
};
pub use orphans::end_with_parent;
pub use rng::SeededRng;
pub use secrets::reveals;
pub use size::{is_full, sized};
pub use temp::{TempDirExt, temp_dir};

/// A path in the repository.
pub fn repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap().join(path)
}

/// Reads a page of the manual, by its path in the repository. With `include_str!`, each edit of the page would rebuild the tests.
///
/// The text is never freed, because sqlx takes only static text as a statement.
pub fn manual_page(path: &str) -> &'static str {
    std::fs::read_to_string(repository(path)).unwrap_or_else(|error| panic!("cannot read {path}: {error}")).leak()
}

/// Polls `condition` until it holds, and panics with `description` if it does not within `deadline`. Tests wait in this
/// way for everything that gives them no signal.
pub async fn eventually(deadline: Duration, description: &str, mut condition: impl AsyncFnMut() -> bool) {
    let started = Instant::now();
    loop {
        let asked = Instant::now();
        if condition().await {
            return;
        }
        assert!(started.elapsed() < deadline, "not within {deadline:?}: {description}");
        // Polling takes the processor from other tests. So ask less often if the wait is long or the question is costly.
        let pause = (started.elapsed() / 20).max(asked.elapsed());
        tokio::time::sleep(pause.clamp(Duration::from_millis(10), Duration::from_millis(200))).await;
    }
}

/// The latest ten actions of operators, the newest first, such as `kim held wiki in backchannel_logout`.
pub async fn operator_actions(connection: &mut sqlx::PgConnection) -> Vec<String> {
    let page = postrider::internal::history::read_page(connection, &Default::default(), None, 10).await.unwrap();
    page.actions.iter().map(|action| format!("{} {}", action.by, action.words)).collect()
}
