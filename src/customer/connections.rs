//! Shares one pool among all callers: a customer uses one connection at a time, and customers together leave one free.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::Duration;

use sqlx::pool::PoolConnection;
use sqlx::{PgConnection, PgPool, Postgres, Transaction};
use tokio::sync::{OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::model::boxed::BoxFuture;
use crate::primary::Primary;
use crate::queue;
use crate::receivers::third_party::{self, KeyedMutex};

const MAX_CONNECTIONS: u32 = 4;
/// For one statement, and for the wait for a connection.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(5);
/// Unlike the actors' commits, this one waits for standbys if the database says so.
const BEGIN_SQL: &str = "begin; set local synchronous_commit to default";

#[derive(Debug)]
pub(crate) struct SharedPool {
    pub(crate) pool: PgPool,
    /// The pool follows it only while it lives.
    _primary: Primary,
    customer_locks: KeyedMutex,
    /// The free one serves the check of tokens, and operators.
    customer_permits: Arc<Semaphore>,
}

/// A customer's right to one connection.
type CustomerPermit = Option<(OwnedMutexGuard<()>, OwnedSemaphorePermit)>;

/// A connection or a transaction, which counts against its customer until it is dropped.
pub(crate) struct ConnectionWithPermit<C> {
    connection: C,
    _permit: CustomerPermit,
}

impl SharedPool {
    pub(super) fn new(primary: &Primary) -> Self {
        Self {
            pool: queue::pool_with_short_idle_transactions(primary, STATEMENT_TIMEOUT, MAX_CONNECTIONS),
            _primary: primary.clone(),
            customer_locks: KeyedMutex::default(),
            customer_permits: Arc::new(Semaphore::new(MAX_CONNECTIONS as usize - 1)),
        }
    }

    pub(super) async fn connect(
        &self,
        customer: Option<&str>,
    ) -> Result<ConnectionWithPermit<PoolConnection<Postgres>>, sqlx::Error> {
        let _permit = self.acquire_permit(customer).await?;
        let connecting: BoxFuture<'_, _> = Box::pin(self.pool.acquire());
        Ok(ConnectionWithPermit { connection: connecting.await?, _permit })
    }

    pub(super) async fn begin(
        &self,
        customer: Option<&str>,
        has_short_lock_timeout: bool,
    ) -> Result<ConnectionWithPermit<Transaction<'static, Postgres>>, sqlx::Error> {
        let _permit = self.acquire_permit(customer).await?;
        let begin = if has_short_lock_timeout { third_party::BEGIN_SQL } else { BEGIN_SQL };
        let beginning: BoxFuture<'_, _> = Box::pin(self.pool.begin_with(begin));
        Ok(ConnectionWithPermit { connection: beginning.await?, _permit })
    }

    async fn acquire_permit(&self, customer: Option<&str>) -> Result<CustomerPermit, sqlx::Error> {
        let Some(customer) = customer else { return Ok(None) };
        let waiting = async {
            let own = self.customer_locks.lock(customer).await;
            let of_all = Arc::clone(&self.customer_permits).acquire_owned().await;
            Ok(Some((own, of_all.map_err(|_| sqlx::Error::PoolClosed)?)))
        };
        timeout(STATEMENT_TIMEOUT, waiting).await.unwrap_or(Err(sqlx::Error::PoolTimedOut))
    }
}

impl ConnectionWithPermit<Transaction<'static, Postgres>> {
    pub(crate) async fn commit(self) -> Result<(), sqlx::Error> {
        self.connection.commit().await
    }
}

impl<C: Deref<Target = PgConnection>> Deref for ConnectionWithPermit<C> {
    type Target = PgConnection;

    fn deref(&self) -> &PgConnection {
        &self.connection
    }
}

impl<C: DerefMut<Target = PgConnection>> DerefMut for ConnectionWithPermit<C> {
    fn deref_mut(&mut self) -> &mut PgConnection {
        &mut self.connection
    }
}
