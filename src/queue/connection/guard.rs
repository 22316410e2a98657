//! Lends a connection for one call to the database.
//!
//! If a process gives up a call, the server does not notice at once, and a commit that waits for a disk or a standby never notices.
//! A process that opened another connection after each such call would use up all connections of the server. So the connection of
//! such a call still counts as in use, and is not replaced, until the server has ended the call or a minute has passed.

use std::sync::Arc;
use std::time::Duration;

use postrider_actors::QueueError;
use sqlx::pool::PoolConnection;
use sqlx::{ConnectOptions, Connection, PgConnection, PgPool, Postgres};
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};

use crate::queue::connection::acquire::idle;
use crate::queue::connection::backend::Backend;
use crate::queue::connection::by_channel::{ChannelConnection, ChannelConnections, Leaving};
use crate::queue::queue_error;

/// How long the server has to end a call by itself. After that it is asked to, over another connection.
const UNTIL_ASKED: Duration = Duration::from_secs(2);
/// The longest time that asking may take.
const ASKING_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest time that a connection keeps its place, and that the server is asked.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// A connection that is lent for one call. It is used again only if the call succeeded, so no other call inherits an
/// open transaction or half an answer.
#[derive(Debug)]
pub(in crate::queue) struct ConnectionGuard {
    lent: Option<BorrowedConnection>,
    /// `None` for one statement that only reads, because its timeout ends it for certain.
    backend: Option<Backend>,
    during: &'static str,
    pool: PgPool,
    answered: bool,
}

/// Where a connection goes back to.
#[derive(Debug)]
pub(in crate::queue) enum BorrowedConnection {
    /// To the pool.
    Pooled(PoolConnection<Postgres>),
    /// To the channel that keeps it.
    OfChannel(ChannelConnection, Arc<ChannelConnections>),
}

impl BorrowedConnection {
    fn connection(&mut self) -> &mut PgConnection {
        match self {
            Self::Pooled(connection) => connection,
            Self::OfChannel(connected, _) => &mut connected.connection,
        }
    }

    fn close(self) {
        if let Self::Pooled(mut connection) = self {
            connection.close_on_drop();
        }
    }

    /// For a connection that a channel keeps: holds its place until the value is dropped.
    fn leaving(&self) -> Option<Leaving> {
        match self {
            Self::Pooled(_) => None, // the pool counts it
            Self::OfChannel(connected, kept) => Some(Leaving::of(connected, kept)),
        }
    }
}

impl ConnectionGuard {
    pub(in crate::queue) fn new(
        lent: BorrowedConnection,
        backend: Option<Backend>,
        during: &'static str,
        pool: PgPool,
    ) -> Self {
        Self { lent: Some(lent), backend, during, pool, answered: false }
    }

    pub(in crate::queue) fn get(&mut self) -> Result<&mut PgConnection, QueueError> {
        let lent = self.lent.as_mut().ok_or_else(|| queue_error(self.during, sqlx::Error::PoolClosed))?;
        Ok(lent.connection())
    }

    /// Ends the call. The connection is used again if `answer` is no error.
    pub(in crate::queue) fn end<T>(mut self, answer: Result<T, sqlx::Error>) -> Result<T, QueueError> {
        self.answered = true;
        if answer.is_ok() {
            match self.lent.take() {
                Some(BorrowedConnection::OfChannel(connected, kept)) => kept.put(connected),
                back_to_the_pool => drop(back_to_the_pool),
            }
        }
        answer.map_err(|error| queue_error(self.during, error))
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        let Some(lent) = self.lent.take() else { return };
        match Handle::try_current() {
            Ok(runtime) if !self.answered => {
                let leaving = lent.leaving();
                let (backend, pool) = (self.backend, self.pool.clone());
                runtime.spawn(async move {
                    close_when_ended(lent, backend, pool).await;
                    drop(leaving);
                });
            }
            _ => lent.close(),
        }
    }
}

/// Closes the connection when the server has ended its call, as the connection's answer or the server's list of
/// sessions shows, and after [`LONGEST_WAIT`] at the latest.
async fn close_when_ended(mut lent: BorrowedConnection, backend: Option<Backend>, pool: PgPool) {
    let is_gone = async {
        // A statement has as long as a call has to get its connection.
        let Some(backend) = backend else { return sleep(pool.options().get_acquire_timeout()).await };
        let mut pause = sleep(UNTIL_ASKED);
        loop {
            pause.await;
            // The pause runs during a request, so one that a silent server has swallowed is repeated at once.
            pause = sleep(UNTIL_ASKED);
            if pool.is_closed() || has_ended(&pool, backend).await {
                break;
            }
        }
    };
    let ended = async {
        tokio::select! {
            _ = lent.connection().ping() => {}
            () = is_gone => {}
        }
    };
    if timeout(LONGEST_WAIT, ended).await.is_err() {
        tracing::debug!(?backend, "the server has not ended a call that was given up; closing its connection");
    }
    lent.close();
}

/// Tells the server to end `backend`, and returns whether it was gone already. This uses an idle connection of the
/// pool. If calls that hang hold all of them, it opens one.
async fn has_ended(pool: &PgPool, backend: Backend) -> bool {
    let ask = async {
        match idle(pool).await {
            Some(mut connection) => {
                // It may go silent too. The pool would then test it without a deadline, and lose its place.
                connection.close_on_drop();
                backend.end(&mut connection).await
            }
            None => {
                let mut connection = pool.connect_options().connect().await?;
                let was_there = backend.end(&mut connection).await;
                connection.close().await?;
                was_there
            }
        }
    };
    matches!(timeout(ASKING_TIMEOUT, ask).await, Ok(Ok(false)))
}
