//! Prepares a send in a short transaction that a transport may write in. If the lease is lost, nothing is written.

use chrono::{DateTime, Utc};
use postrider_actors::{Lease, QueueError};
use sqlx::postgres::PgTransactionManager;
use sqlx::{AssertSqlSafe, PgConnection, SqlSafeStr};
use sqlx_core::transaction::TransactionManager;

use crate::queue::claim::standby::StandbyConfirmer;
use crate::queue::connection::idle_transaction::EXTEND_IDLE_TIMEOUT_SQL;
use crate::queue::connection::purpose::CallPurpose;
use crate::queue::outcome::transaction_guard;
use crate::queue::queue_error;
use crate::queue::reads::{Reading, Reads};

impl Reads {
    /// Begins a transaction that holds the lease: no claim and no operator can change the delivery before it ends.
    /// Returns `None` if the lease is already lost. Then send nothing, because the outcome of the attempt is discarded.
    ///
    /// ```no_run
    /// # use postrider::queue::Reads;
    /// # use postrider::actors::{Lease, QueueError};
    /// # async fn prepare(reads: &Reads, lease: &Lease) -> Result<Option<i64>, QueueError> {
    /// let Some(mut preparing) = reads.prepare(lease).await? else { return Ok(None) };
    /// let next = "update counters set value = value + 1 where name = 'checkpoint' returning value";
    /// let value = sqlx::query_scalar(next).fetch_one(preparing.get()?).await;
    /// let value: i64 = preparing.end(value).await?; // committed; no connection is held from here on
    /// # Ok(Some(value))
    /// # }
    /// ```
    ///
    /// An attempt may be made again after it has prepared, so it must be safe to write the same twice.
    ///
    /// # Errors
    /// The database failed, or no connection was free in time.
    pub async fn prepare(&self, lease: &Lease) -> Result<Option<Preparing>, QueueError> {
        let mut transaction = self.acquire(CallPurpose::urgent(ERROR_CONTEXT)).await?;
        let connection = transaction.get()?;
        let holds = async {
            // A `Transaction` can own only a connection of sqlx's pool.
            PgTransactionManager::begin(
                connection,
                Some(AssertSqlSafe(format!("begin; {EXTEND_IDLE_TIMEOUT_SQL}")).into_sql_str()),
            )
            .await?;
            transaction_guard::open(connection).await?;
            lock_leased_row(connection, lease).await
        };
        match holds.await.map_err(to_queue_error)? {
            Some(LockedLease { server }) => {
                let standby = server.map(|server| (self.queue().standby.clone(), server));
                Ok(Some(Preparing { transaction, standby }))
            }
            None => {
                let ended = PgTransactionManager::rollback(transaction.get()?).await;
                transaction.end(ended).map(|()| None)
            }
        }
    }
}

const ERROR_CONTEXT: &str = "preparing a send";

fn to_queue_error(error: sqlx::Error) -> QueueError {
    queue_error(ERROR_CONTEXT, error)
}

#[derive(sqlx::FromRow)]
struct LockedLease {
    /// The server of this transaction; set only if commits must wait for a standby.
    server: Option<DateTime<Utc>>,
}

async fn lock_leased_row(connection: &mut PgConnection, lease: &Lease) -> Result<Option<LockedLease>, sqlx::Error> {
    sqlx::query_as(
        "select case when current_setting('synchronous_standby_names') <> '' then pg_postmaster_start_time() end as server
           from postrider.deliveries d
          where d.id = $1 and d.claim_token = $2
            for no key update",
    )
    .bind(lease.delivery.id.as_uuid())
    .bind(lease.token.as_uuid())
    .fetch_optional(connection)
    .await
}

/// An open transaction that holds a lease. If it is dropped before [`end`](Self::end), nothing is written.
#[derive(Debug)]
pub struct Preparing {
    transaction: Reading,
    standby: Option<(StandbyConfirmer, DateTime<Utc>)>,
}

impl Preparing {
    /// The connection, inside the transaction. If you begin a transaction on it with sqlx, that is a savepoint. If you
    /// end the transaction with a `commit` or `rollback` of your own, [`end`](Self::end) fails and nothing is stored.
    ///
    /// # Errors
    /// None in practice.
    pub fn get(&mut self) -> Result<&mut PgConnection, QueueError> {
        self.transaction.get()
    }

    /// Commits and releases the connection. If `result` is an error, nothing is written.
    ///
    /// # Errors
    /// The error of `result` or of the commit. Also fails if a statement failed although `result` is no error.
    pub async fn end<T>(self, result: Result<T, sqlx::Error>) -> Result<T, QueueError> {
        let Self { mut transaction, standby } = self;
        let value = result.map_err(to_queue_error)?;
        if let Err(refused) = transaction_guard::close(transaction.get()?).await.map_err(to_queue_error)? {
            return Err(QueueError::Refused { during: ERROR_CONTEXT, source: Box::new(refused) });
        }
        let committed = PgTransactionManager::commit(transaction.get()?).await;
        transaction.end(committed)?;
        if let Some((standby, server)) = standby {
            // If the message were sent earlier, it could contain something that a failover forgets.
            standby.confirm(ERROR_CONTEXT, server).await?;
        }
        Ok(value)
    }
}
