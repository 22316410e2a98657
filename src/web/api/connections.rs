//! Shares the API's pool: a customer uses one connection at a time, and customers together leave one free.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use sqlx::pool::PoolConnection;
use sqlx::{PgConnection, PgPool, Postgres, Transaction};
use tokio::sync::{OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::limits::{CONNECTIONS, STATEMENT_TIMEOUT};
use crate::model::boxed::BoxFuture;
use crate::primary::Primary;
use crate::queue;
use crate::receivers::third_party::{self, KeyedMutex};

/// Unlike the actors' commits, this one waits for standbys if the database says so.
const BEGIN: &str = "begin; set local synchronous_commit to default";

#[derive(Debug)]
pub(super) struct Connections {
    pub(super) pool: PgPool,
    of_customer: KeyedMutex,
    /// The free one serves the check of tokens, and operators.
    of_all_customers: Arc<Semaphore>,
}

/// A customer's right to one connection.
type Share = Option<(OwnedMutexGuard<()>, OwnedSemaphorePermit)>;

/// A connection or a transaction, which counts against its customer until it is dropped.
pub(super) struct Borrowed<C> {
    connection: C,
    _share: Share,
}

impl Connections {
    pub(super) fn new(primary: &Primary) -> Self {
        Self {
            pool: queue::pool_with_short_idle_transactions(primary, STATEMENT_TIMEOUT, CONNECTIONS),
            of_customer: KeyedMutex::default(),
            of_all_customers: Arc::new(Semaphore::new(CONNECTIONS as usize - 1)),
        }
    }

    pub(super) async fn connect(
        &self,
        customer: Option<&str>,
    ) -> Result<Borrowed<PoolConnection<Postgres>>, sqlx::Error> {
        let _share = self.share(customer).await?;
        let connecting: BoxFuture<'_, _> = Box::pin(self.pool.acquire());
        Ok(Borrowed { connection: connecting.await?, _share })
    }

    pub(super) async fn begin(
        &self,
        customer: Option<&str>,
        gives_way: bool,
    ) -> Result<Borrowed<Transaction<'static, Postgres>>, sqlx::Error> {
        let _share = self.share(customer).await?;
        let begin = if gives_way { third_party::BEGIN_SQL } else { BEGIN };
        let beginning: BoxFuture<'_, _> = Box::pin(self.pool.begin_with(begin));
        Ok(Borrowed { connection: beginning.await?, _share })
    }

    async fn share(&self, customer: Option<&str>) -> Result<Share, sqlx::Error> {
        let Some(customer) = customer else { return Ok(None) };
        let waiting = async {
            let own = self.of_customer.lock(customer).await;
            let of_all = Arc::clone(&self.of_all_customers).acquire_owned().await;
            Ok(Some((own, of_all.map_err(|_| sqlx::Error::PoolClosed)?)))
        };
        timeout(STATEMENT_TIMEOUT, waiting).await.unwrap_or(Err(sqlx::Error::PoolTimedOut))
    }
}

impl Borrowed<Transaction<'static, Postgres>> {
    pub(super) async fn commit(self) -> Result<(), sqlx::Error> {
        self.connection.commit().await
    }
}

impl<C: Deref<Target = PgConnection>> Deref for Borrowed<C> {
    type Target = PgConnection;

    fn deref(&self) -> &PgConnection {
        &self.connection
    }
}

impl<C: DerefMut<Target = PgConnection>> DerefMut for Borrowed<C> {
    fn deref_mut(&mut self) -> &mut PgConnection {
        &mut self.connection
    }
}
