//! Guards a connection during one call to the database.
//!
//! If a process gives up a call, the server does not notice at once, and a commit that waits for a disk or a standby
//! never notices. A process that opened another connection after each such call would use up all connections of the
//! server. So the connection of such a call still counts as in use, and is not replaced, until the server has ended the
//! call or a minute has passed.

use std::sync::Arc;
use std::time::{Duration, Instant};

use postrider_actors::QueueError;
use sqlx::pool::PoolConnection;
use sqlx::{ConnectOptions, Connection, PgConnection, Postgres};
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};

use crate::primary::{is_outside_a_transaction, responds_to_ping};
use crate::queue::connection::admission::{CallPermits, ConnectionPermit};
use crate::queue::connection::backend::BackendId;
use crate::queue::connection::pool::{Pool, PooledSession};
use crate::queue::connection::purpose::CallPurpose;
use crate::queue::queue_error;

/// A call that takes longer is logged. Upkeep has many statements, and gets three times as long.
const SLOW_CALL_THRESHOLD: Duration = Duration::from_secs(1);
/// How long the server has to end a call by itself. After that its backend is terminated, over another connection.
const TERMINATE_DELAY: Duration = Duration::from_secs(2);
/// The limit for closing or testing a connection, or for terminating its backend.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest time that a connection keeps its permit, and that the server is asked.
const ABANDONED_CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// A connection that is acquired for one call. It is used again only if the call succeeded, so no other call inherits
/// an open transaction or half a response.
#[derive(Debug)]
pub(in crate::queue) struct ConnectionGuard {
    inner: Option<AcquiredConnection>,
    pub(in crate::queue) backend: BackendId,
    permits: CallPermits,
    purpose: CallPurpose,
    pool: Arc<Pool>,
}

#[derive(Debug)]
pub(super) enum AcquiredConnection {
    Own(PooledSession),
    FromHostPool(PoolConnection<Postgres>),
}

impl AcquiredConnection {
    fn connection(&mut self) -> &mut PgConnection {
        match self {
            Self::Own(session) => &mut session.connection,
            Self::FromHostPool(connection) => connection,
        }
    }

    async fn close(self) -> Result<(), sqlx::Error> {
        match self {
            Self::Own(session) => session.connection.close().await,
            Self::FromHostPool(connection) => connection.close().await,
        }
    }
}

impl ConnectionGuard {
    pub(super) fn new(
        inner: AcquiredConnection,
        backend: BackendId,
        permits: CallPermits,
        purpose: CallPurpose,
        pool: &Arc<Pool>,
    ) -> Self {
        Self { inner: Some(inner), backend, permits, purpose, pool: Arc::clone(pool) }
    }

    pub(in crate::queue) fn get(&mut self) -> Result<&mut PgConnection, QueueError> {
        let inner = self.inner.as_mut().ok_or_else(|| queue_error(self.purpose.during, sqlx::Error::PoolClosed))?;
        if let AcquiredConnection::Own(session) = inner {
            session.last_used_at = Instant::now();
        }
        Ok(inner.connection())
    }

    /// Ends the call. The connection is used again if `result` is no error.
    pub(in crate::queue) fn finish<T>(mut self, result: Result<T, sqlx::Error>) -> Result<T, QueueError> {
        let during = self.purpose.during;
        match self.inner.take() {
            Some(inner) if result.is_err() => _ = tokio::spawn(timeout(CLEANUP_TIMEOUT, inner.close())),
            Some(AcquiredConnection::Own(session)) => self.release(session),
            Some(AcquiredConnection::FromHostPool(mut connection)) => {
                tokio::spawn(async move {
                    if timeout(CLEANUP_TIMEOUT, is_outside_a_transaction(&mut connection)).await != Ok(true) {
                        connection.close_on_drop();
                    }
                });
            }
            None => {}
        }
        result.map_err(|error| queue_error(during, error))
    }

    fn release(self, mut session: PooledSession) {
        let took = session.last_used_at.elapsed();
        if took > SLOW_CALL_THRESHOLD * if self.purpose.skips_transaction_check { 1 } else { 3 } {
            tracing::warn!(?took, "the database or this process was slow while {}", self.purpose.during);
        }
        if self.purpose.skips_transaction_check {
            self.pool.release(session);
            return;
        }
        tokio::spawn(async move {
            if timeout(self.pool.call_timeout(), is_outside_a_transaction(&mut session.connection)).await == Ok(true) {
                self.pool.release(session);
            }
            drop(self);
        });
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        if let Some(inner) = self.inner.take()
            && let Ok(runtime) = Handle::try_current()
        {
            let permit = std::mem::take(&mut self.permits.connection);
            runtime.spawn(close_after_abandoned_call(inner, self.backend, permit, Arc::clone(&self.pool)));
        }
    }
}

/// Closes the connection when the server has ended its call, as the connection's response or the server's list of
/// sessions shows, and after [`ABANDONED_CALL_TIMEOUT`] at the latest.
async fn close_after_abandoned_call(
    mut inner: AcquiredConnection,
    backend: BackendId,
    _permit: ConnectionPermit,
    pool: Arc<Pool>,
) {
    let backend_gone = async {
        let mut pause = sleep(TERMINATE_DELAY);
        loop {
            pause.await;
            // The next pause starts before the request, so a request that gets no response is repeated at once.
            pause = sleep(TERMINATE_DELAY);
            if pool.opener.is_closed() || terminate_and_check_gone(&pool, backend).await {
                break;
            }
        }
    };

    let call_ended = async {
        tokio::select! {
            _ = inner.connection().ping() => {}
            () = backend_gone => {}
        }
    };
    if timeout(ABANDONED_CALL_TIMEOUT, call_ended).await.is_err() {
        tracing::debug!(?backend, "the server has not ended a call that was given up; closing its connection");
    }

    // A connection of the host's pool would otherwise return to that pool when it is dropped.
    if let AcquiredConnection::FromHostPool(connection) = &mut inner {
        connection.close_on_drop();
    }
}

/// Tells the server to end `backend`, and returns whether it was gone already. This uses an idle connection of the
/// pool. If calls that hang hold all of them, it opens one.
async fn terminate_and_check_gone(pool: &Pool, backend: BackendId) -> bool {
    let ask = async {
        let mut connection = if let Some(mut idle) = pool.take_idle(CallPurpose::default())
            && responds_to_ping(&mut idle.connection).await
        {
            idle.connection
        } else {
            pool.opener.connect_options().connect().await?
        };
        let was_there = backend.terminate(&mut connection).await;
        connection.close().await?;
        was_there
    };
    matches!(timeout(CLEANUP_TIMEOUT, ask).await, Ok(Ok(false)))
}
