//! Lets the requests for one view of a large queue share one report, which has all that they read from the database.
//!
//! A report samples thousands of deliveries, and each open tab asks for one every five seconds. So a report is kept
//! for that long. But a person who acts and then reads must see the change, also at another replica. Actions commit
//! with their entries in the history, so a report is used only while the history has not changed.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use sqlx::PgConnection;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use crate::model::boxed::BoxFuture;
use crate::model::mutex::IgnorePoison;
use crate::status::history::latest_action_ids;

/// The pause of admin.js between two updates, so a lone tab gets a new report each time.
const MAX_REPORT_AGE: Duration = Duration::from_secs(5);
/// After this wait for another request's read, a request reads for itself. In a line behind slow or failing reads, none
/// would have time left for its own.
const MAX_WAIT_FOR_READER: Duration = Duration::from_secs(2);
/// About 4,000 deliveries. The report of a smaller table is cheap, so each view reads its own.
const MIN_SHARED_TABLE_BYTES: i64 = 2 << 20;

/// The last report `R` for each key `K`. An entry stays, so a request must not be able to invent keys.
#[derive(Debug)]
pub(super) struct SharedReports<K, R> {
    slots: Mutex<HashMap<K, Arc<ReportSlot<R>>>>,
}

/// A request locks it while it reads. If that request fails or is cancelled, the next one reads.
type ReportSlot<R> = tokio::sync::Mutex<Option<KeptReport<R>>>;

#[derive(Debug)]
struct KeptReport<R> {
    report: Arc<R>,
    began_at: Instant,
    /// These were read before the report, so the report shows their effects.
    actions: Vec<Uuid>,
}

impl<R> KeptReport<R> {
    /// Whether the report suits a request that came at `asked_at`, and then found these `actions`.
    fn suits(&self, asked_at: Instant, actions: &[Uuid]) -> bool {
        self.began_at >= asked_at || (asked_at - self.began_at < MAX_REPORT_AGE && self.actions == actions)
    }
}

impl<K, R> Default for SharedReports<K, R> {
    fn default() -> Self {
        Self { slots: Mutex::default() }
    }
}

impl<K: Eq + Hash, R> SharedReports<K, R> {
    /// The kept report for `key` if it suits, or else the result of `read`.
    pub(super) async fn get(
        &self,
        connection: &mut PgConnection,
        key: K,
        read: impl for<'c> FnOnce(&'c mut PgConnection) -> BoxFuture<'c, Result<R, sqlx::Error>>,
    ) -> Result<Arc<R>, sqlx::Error> {
        let asked_at = Instant::now();
        if is_queue_small(connection).await? {
            return read(connection).await.map(Arc::new);
        }

        let actions = latest_action_ids(connection).await?;
        self.share(key, asked_at, actions, read(connection)).await
    }

    async fn share(
        &self,
        key: K,
        asked_at: Instant,
        actions: Vec<Uuid>,
        read: BoxFuture<'_, Result<R, sqlx::Error>>,
    ) -> Result<Arc<R>, sqlx::Error> {
        let slot = Arc::clone(self.slots.locked().entry(key).or_default());
        let Ok(mut kept) = timeout(MAX_WAIT_FOR_READER, slot.lock()).await else { return read.await.map(Arc::new) };
        if let Some(kept) = kept.as_ref().filter(|kept| kept.suits(asked_at, &actions)) {
            return Ok(Arc::clone(&kept.report));
        }

        let began_at = Instant::now();
        let report = Arc::new(read.await?);
        *kept = Some(KeptReport { report: Arc::clone(&report), began_at, actions });
        Ok(report)
    }
}

async fn is_queue_small(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    sqlx::query_scalar("select pg_catalog.pg_relation_size('postrider.deliveries') < $1")
        .bind(MIN_SHARED_TABLE_BYTES)
        .fetch_one(connection)
        .await
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// A request whose own read would take `seconds`. Returns the report that it gets, and the seconds until then.
    async fn request(reports: &SharedReports<(), u32>, seconds: u64, report: Option<u32>) -> (Option<u32>, u64) {
        let asked_at = Instant::now();
        let read = Box::pin(async move {
            sleep(Duration::from_secs(seconds)).await;
            report.ok_or(sqlx::Error::PoolTimedOut)
        });
        let report = reports.share((), asked_at, Vec::new(), read).await;
        (report.ok().map(|report| *report), asked_at.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn requests_that_come_together_share_a_quick_read() {
        let reports = &SharedReports::default();
        let answers = tokio::join!(biased; request(reports, 1, Some(1)), request(reports, 1, Some(2)));
        assert_eq!(answers, ((Some(1), 1), (Some(1), 1)));
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_request_reads_after_a_failed_or_cancelled_one() {
        let reports = &SharedReports::default();
        let answers = tokio::join!(biased; request(reports, 1, None), request(reports, 1, Some(2)));
        assert_eq!(answers, ((None, 1), (Some(2), 2)));

        let reports = &SharedReports::default();
        let cancelled = timeout(Duration::from_secs(1), request(reports, 9, Some(1)));
        assert_eq!(tokio::join!(biased; cancelled, request(reports, 1, Some(2))).1, (Some(2), 2));
    }

    #[tokio::test(start_paused = true)]
    async fn no_line_forms_behind_slow_reads() {
        let reports = &SharedReports::default();
        let slow = || request(reports, 5, None);
        assert_eq!(tokio::join!(biased; slow(), slow(), slow()), ((None, 5), (None, 7), (None, 7)));
    }
}
