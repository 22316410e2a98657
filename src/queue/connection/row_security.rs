//! Tells rows that are gone from rows that row security hides. No delivery may end, and no account be deleted, for a hidden one.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use postrider_actors::QueueError;
use sqlx::{AssertSqlSafe, PgConnection};

use super::reads::Reads;
use super::rights::MissingRights;

const BETWEEN_WARNINGS: Duration = Duration::from_secs(60);

/// Names the first of Postrider's `tables` whose policies can hide rows from this role. An empty list stands for all that the
/// role must read.
///
/// No role can count the rows that it does not see. So the policies are tried on invented rows: with and without nulls, and with each
/// text that a policy names.
pub(crate) async fn hidden(
    connection: &mut PgConnection,
    tables: &[&str],
) -> Result<Option<MissingRights>, sqlx::Error> {
    let secured: Vec<(String, String, String)> =
        sqlx::query_as(include_str!("row_security.sql")).bind(tables).fetch_all(&mut *connection).await?;
    for (table, role, test) in secured {
        // A policy may fail without a setting that only the host's sessions have.
        if !matches!(
            sqlx::query_scalar(AssertSqlSafe(test)).persistent(false).fetch_one(&mut *connection).await,
            Ok(true)
        ) {
            let problem = format!("row security can hide rows of {table} from {role}");
            let fix = format!("as the table's owner: create policy postrider on {table} to {role} using (true);");
            return Ok(Some(MissingRights { problem, fix }));
        }
    }
    Ok(None)
}

/// Logs the cause, at most once a minute.
pub(crate) fn warn(hidden: &MissingRights) {
    static WARNED_AT: Mutex<Option<Instant>> = Mutex::new(None);
    let mut warned_at = WARNED_AT.lock().unwrap_or_else(PoisonError::into_inner);
    if warned_at.is_none_or(|at| at.elapsed() >= BETWEEN_WARNINGS) {
        *warned_at = Some(Instant::now());
        tracing::warn!("some deliveries and cleanup wait, because {hidden}");
    }
}

impl Reads {
    /// Checks `tables` before and after the read, because a policy may come or go just then.
    pub(crate) async fn while_visible<T>(
        &self,
        tables: &[&str],
        read: impl Future<Output = Result<T, QueueError>>,
    ) -> Result<T, QueueError> {
        self.require_visible(tables).await?;
        let found = read.await?;
        self.require_visible(tables).await.map(|()| found)
    }

    /// Fails if rows of `tables` can be hidden. Call it before a missing row counts as gone, while you hold no connection.
    pub(crate) async fn require_visible(&self, tables: &[&str]) -> Result<(), QueueError> {
        let mut reading = self.connection().await?;
        let found = hidden(reading.get()?, tables).await;
        let Some(hidden) = reading.end(found)? else { return Ok(()) };
        warn(&hidden);
        Err(QueueError::Refused { during: "reading under row security", source: Box::new(hidden) })
    }
}
