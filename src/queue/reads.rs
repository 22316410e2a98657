//! Connections for transports that read the host's tables when they send.

use std::sync::Arc;
use std::time::Duration;

use postrider_actors::internal::{LocalWaitError, wait_locally};
use postrider_actors::{Lease, Outcome, QueueError, Reason};
use sqlx::{PgConnection, PgPool};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::queue::connection::database_error::describe_sqlx_error;
use crate::queue::connection::guard::ConnectionGuard;
use crate::queue::connection::plans::PlanCacheMode;
use crate::queue::connection::pool::Pool;
use crate::queue::connection::purpose::CallPurpose;
use crate::queue::connection::row_security::{RowAccess, check_hidden_rows, warn_throttled};
use crate::queue::{PgQueue, queue_error};

/// The most connections of the actors' pool that all transports together may hold at once.
pub(crate) const MAX_READ_CONNECTIONS: usize = 2;

pub(crate) const READ_RETRY_DELAY: Duration = Duration::from_secs(5);

const ERROR_CONTEXT: &str = "reading what is sent";

/// Logs why an attempt could not read `what`, and defers the delivery. The database's own message can quote a row, so
/// it is logged at DEBUG.
pub(crate) fn defer_after_read_error(what: &str, lease: Option<&Lease>, error: &QueueError) -> Outcome {
    let delivery = lease.map(|lease| tracing::field::display(lease.delivery.id));
    let channel = lease.map(|lease| tracing::field::display(&lease.delivery.channel));
    let source = std::error::Error::source(error);
    let cause = source.and_then(|source| source.downcast_ref()).map_or_else(|| error.to_string(), describe_sqlx_error);
    tracing::warn!(delivery, channel, error = %cause, "cannot read {what}; the delivery waits and is tried again");
    if let Some(source) = source {
        tracing::debug!(delivery, channel, error = %source, "the whole error of the read");
    }
    Outcome::Deferred { reason: Reason::Database, wait: READ_RETRY_DELAY }
}

/// The error of a read that took too long, or whose turn did not come.
pub(crate) fn read_timeout_error(error: LocalWaitError) -> QueueError {
    QueueError::TimedOut { during: ERROR_CONTEXT, deadline: error.waited }
}

fn kept_plans_purpose() -> CallPurpose {
    CallPurpose::urgent(ERROR_CONTEXT).skip_transaction_check().with_plan_cache_mode(PlanCacheMode::Generic)
}

/// Lends connections to transports that read before they send. They come from Postrider's own pool, so a host that
/// exhausts its pool delays no message. Only two are lent at once, so readers never take the connections that claims
/// and outcomes need. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Reads {
    queue: PgQueue,
    permits: Arc<Semaphore>,
}

impl Reads {
    /// Creates reads over `pool`, which hold at most two of its connections at once.
    pub fn new(pool: PgPool) -> Self {
        let mut pool = Pool::new(pool, None, usize::MAX, 0);
        pool.uses_hosts_pool = true;
        Self::from_queue(&PgQueue::from_pool(pool))
    }

    /// Creates reads over the pool of `queue`.
    pub(crate) fn from_queue(queue: &PgQueue) -> Self {
        Self { queue: queue.clone(), permits: Arc::new(Semaphore::new(MAX_READ_CONNECTIONS)) }
    }

    /// Acquires a connection for one read. Do not send anything while you hold it.
    ///
    /// On a connection of the actors, the server ends a transaction that pauses for 0.7 s between two statements. If
    /// yours needs longer pauses, use [`prepare`](Self::prepare), which allows the queue's timeout.
    ///
    /// # Errors
    /// No connection was free in time.
    pub async fn connection(&self) -> Result<Reading, QueueError> {
        self.acquire(CallPurpose::urgent(ERROR_CONTEXT)).await
    }

    /// Runs `work` on a [`connection`](Self::connection), and releases it. The time does not count against the
    /// receiver.
    pub(crate) async fn with_connection<T>(
        &self,
        work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, sqlx::Error>,
    ) -> Result<T, QueueError> {
        self.run(CallPurpose::urgent(ERROR_CONTEXT), work).await
    }

    /// Like [`with_connection`](Self::with_connection), for `work` that calls no code of the host. It leaves no
    /// transaction open, which saves the statement that tests for one.
    pub(crate) async fn with_own_statements<T>(
        &self,
        work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, sqlx::Error>,
    ) -> Result<T, QueueError> {
        self.run(CallPurpose::urgent(ERROR_CONTEXT).skip_transaction_check(), work).await
    }

    /// Like [`with_own_statements`](Self::with_own_statements), on the connection of
    /// [`acquire_for_one_statement`](Self::acquire_for_one_statement). A kept plan may date from an empty table, so
    /// each statement must leave the planner [only one access path](crate::queue::connection::plans).
    pub(crate) async fn with_kept_plans<T>(
        &self,
        work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, sqlx::Error>,
    ) -> Result<T, QueueError> {
        self.run(kept_plans_purpose(), work).await
    }

    async fn run<T>(
        &self,
        purpose: CallPurpose,
        work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, sqlx::Error>,
    ) -> Result<T, QueueError> {
        let mut reading = wait_locally(Box::pin(self.acquire(purpose))).await.map_err(read_timeout_error)??;
        let result = wait_locally(Box::pin(work(reading.get()?))).await.map_err(read_timeout_error)?;
        reading.end(result)
    }

    /// Like [`connection`](Self::connection), for one statement that finds its rows by their key. A connection of the
    /// actors keeps the plan, and needs no test for an open transaction afterwards.
    pub(crate) async fn acquire_for_one_statement(&self) -> Result<Reading, QueueError> {
        self.acquire(kept_plans_purpose()).await
    }

    /// Checks `tables` before and after the read, because a policy or a row may change just then.
    pub(crate) async fn with_visibility_checks<T>(
        &self,
        tables: &[&str],
        read: impl Future<Output = Result<T, QueueError>>,
    ) -> Result<T, QueueError> {
        self.require_visible(tables).await?;
        let found = read.await?;
        self.require_visible(tables).await.map(|()| found)
    }

    /// Fails if a row of `tables` is hidden. Call it before a missing row counts as gone, while you hold no connection.
    pub(crate) async fn require_visible(&self, tables: &[&str]) -> Result<(), QueueError> {
        let found =
            self.with_own_statements(async |connection| check_hidden_rows(connection, tables, RowAccess::Read).await);
        let Some(hidden) = found.await? else { return Ok(()) };
        warn_throttled(&hidden);
        Err(QueueError::Refused { during: "reading under row security", source: Box::new(hidden) })
    }

    pub(in crate::queue) async fn acquire(&self, purpose: CallPurpose) -> Result<Reading, QueueError> {
        let closed = |_| queue_error(ERROR_CONTEXT, sqlx::Error::PoolClosed);
        let permit = Arc::clone(&self.permits).acquire_owned().await.map_err(closed)?;
        Ok(Reading { guard: self.queue.pool.acquire(None, purpose).await?, _permit: permit })
    }

    pub(in crate::queue) fn queue(&self) -> &PgQueue {
        &self.queue
    }
}

/// A connection for one read, outside any transaction. If it is dropped before [`end`](Self::end), it is closed.
#[derive(Debug)]
pub struct Reading {
    guard: ConnectionGuard,
    _permit: OwnedSemaphorePermit,
}

impl Reading {
    /// The connection itself.
    ///
    /// # Errors
    /// None in practice.
    pub fn get(&mut self) -> Result<&mut PgConnection, QueueError> {
        self.guard.get()
    }

    /// Ends the read and releases the connection.
    ///
    /// # Errors
    /// The error of the read.
    pub fn end<T>(self, result: Result<T, sqlx::Error>) -> Result<T, QueueError> {
        self.guard.finish(result)
    }
}
