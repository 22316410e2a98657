//! Keeps a process from claiming in a database that it has not checked for a restore.
//!
//! The process checks at its start and with each heartbeat. In between, `pg_restore --clean` may replace the tables, or
//! the database's name may lead to another one. So each claim also compares the OIDs with those of the last check.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use sqlx::PgConnection;

use super::facts::{DatabaseFacts, mark_as_served};
use super::{hold, lift_restore_holds};
use crate::model::diagnosis::{RESTORED_MESSAGE, restore_advice};
use crate::model::mutex::IgnorePoison;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
enum ClaimScope {
    /// The testing kit and `dev` only pretend to send.
    #[default]
    AnyDatabase,
    /// The database is not checked yet, or its restore is not held yet.
    Nowhere,
    /// The database with these OIDs.
    Checked(Vec<i64>),
}

/// A process's knowledge of restores. The default checks nothing.
#[derive(Debug, Default)]
pub(in crate::queue) struct RestoreWatch {
    scope: Mutex<ClaimScope>,
    was_restored: AtomicBool,
}

/// The state of the process that checks.
#[derive(Debug, Clone, Copy)]
pub(in crate::queue) struct CheckingProcess {
    /// Each of its channels has a row.
    pub(in crate::queue) is_declared: bool,
    pub(in crate::queue) can_send: bool,
}

impl RestoreWatch {
    pub(in crate::queue) fn unchecked() -> Self {
        Self { scope: Mutex::new(ClaimScope::Nowhere), ..Self::default() }
    }

    pub(in crate::queue) fn allows_claims(&self) -> bool {
        *self.scope.locked() != ClaimScope::Nowhere
    }

    /// The OIDs that a claim must find. `None` allows any.
    pub(in crate::queue) fn expected_oids(&self) -> Option<Vec<i64>> {
        match &*self.scope.locked() {
            ClaimScope::AnyDatabase => None,
            ClaimScope::Nowhere => Some(Vec::new()),
            ClaimScope::Checked(oids) => Some(oids.clone()),
        }
    }

    /// Holds the database if it is restored, and then allows claims in it.
    pub(in crate::queue) async fn check(
        &self,
        connection: &mut PgConnection,
        process: CheckingProcess,
    ) -> Result<(), sqlx::Error> {
        let facts = DatabaseFacts::read(connection).await?;
        if !facts.is_loaded {
            *self.scope.locked() = ClaimScope::Nowhere;
            return Ok(());
        }

        // A real service's declaration ends `is_dev`.
        if facts.is_dev && process.is_declared {
            if facts.restored_at.is_some() {
                lift_restore_holds(connection).await?;
            }
            *self.scope.locked() = ClaimScope::AnyDatabase;
            return Ok(());
        }

        self.log_change(facts.is_restored());
        if facts.is_copy {
            *self.scope.locked() = ClaimScope::Nowhere;
        }
        if facts.is_copy || (facts.is_restored() && facts.has_open_channel) {
            hold(connection).await?;
        }
        // A channel without a row cannot be held.
        if facts.is_restored() && !process.is_declared {
            return Ok(());
        }

        let checked = ClaimScope::Checked(facts.oids);
        let is_first_check = std::mem::replace(&mut *self.scope.locked(), checked.clone()) != checked;
        if process.can_send && (is_first_check || facts.has_unmarked_channel) {
            mark_as_served(connection).await?;
        }
        Ok(())
    }

    fn log_change(&self, is_restored: bool) {
        if self.was_restored.swap(is_restored, Ordering::Relaxed) == is_restored {
            return;
        }

        if is_restored {
            let next = format!("{}; in Rust, queue::release_restored does", restore_advice());
            tracing::warn!(next, "{RESTORED_MESSAGE}");
        } else {
            tracing::info!("the restored database is released, so its deliveries are sent");
        }
    }
}
