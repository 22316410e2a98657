//! Keeps as many connections as the actors' present work needs, and shares them among all of their calls.
//!
//! sqlx's pool only opens them. It would test a connection twice for each call, and it uses them in turn, so that none
//! ever becomes idle. This pool reuses the one that was used last, and closes the others after a while. Over a host's
//! own pool it keeps none.
//!
//! [`Pool::acquire`] has the steps: a call waits for its [admission](super::admission), gets an idle or a new
//! connection, and prepares the session. The call's [`ConnectionGuard`] later [releases](Pool::release) the connection,
//! or closes it after an error.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use postrider_actors::QueueError;
use sqlx::{AssertSqlSafe, Connection, PgConnection, PgPool};
use tokio::sync::{Notify, Semaphore};
use tokio::time::timeout;

use crate::model::mutex::IgnorePoison;
use crate::primary::{
    MAX_IDLE_WITHOUT_PING, PING_TIMEOUT, Primary, PrimaryTracker, close_idle_connections, responds_to_ping,
};
use crate::queue::connection::acquire::acquire;
use crate::queue::connection::admission::AdmissionControl;
use crate::queue::connection::backend::BackendId;
use crate::queue::connection::counter::{Counter, CounterGuard};
use crate::queue::connection::guard::{AcquiredConnection, ConnectionGuard};
use crate::queue::connection::plans::REPLAN_INTERVAL;
use crate::queue::connection::purpose::{CallPurpose, SessionSetup};
use crate::queue::queue_error;

pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(8);
/// A call that [skips the ping](CallPurpose::skips_ping) trusts a connection for this long, which is from one poll to
/// the next.
const MAX_IDLE_WITH_SKIPPED_PING: Duration = Duration::from_millis(1200);
/// A connection is closed at this age, because the server's session grows with use.
const MAX_LIFETIME: Duration = Duration::from_secs(30 * 60);

/// The number of connections that the actors have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Connections {
    /// Connections that a call is using.
    pub in_use: u32,
    /// Connections that are open, but not in use.
    pub idle: u32,
    /// The most connections that there may be.
    pub most: u32,
}

#[derive(Debug)]
pub(in crate::queue) struct Pool {
    pub(in crate::queue) opener: PgPool,
    /// The opener is a host's pool, so each call borrows a connection from it, with the settings that it has.
    pub(in crate::queue) uses_hosts_pool: bool,
    /// The primary that the opener follows.
    primary: Option<Primary>,
    admission: AdmissionControl,
    /// The one that was used last is at the end.
    idle: Mutex<Vec<PooledSession>>,
    /// Wakes the waiting calls when a connection becomes idle, or an attempt to open one ends.
    changed: Notify,
    /// The connections that are idle or in use.
    open: Counter,
    /// The connections that are being opened.
    opening: Counter,
    /// The calls that are admitted and wait for a connection.
    waiting: Counter,
    /// A call can outlive the actors, and must then not keep its connection.
    is_closed: AtomicBool,
    /// When a connection was last opened or released, which shows that the server answered.
    last_response_at: Mutex<Option<Instant>>,
}

/// An open connection, and the state of its session on the server.
#[derive(Debug)]
pub(in crate::queue) struct PooledSession {
    pub(in crate::queue) connection: PgConnection,
    backend: BackendId,
    setup: SessionSetup,
    /// The time that calls have spent with the present plans.
    time_since_replan: Duration,
    opened_at: Instant,
    /// When it was last acquired or released.
    pub(super) last_used_at: Instant,
    _counted_as_open: CounterGuard,
}

impl Pool {
    /// A pool that hands out `max_connections` connections at once. The calls of no channel get the permits that the
    /// channels have `left_over`.
    pub(in crate::queue) fn new(
        opener: PgPool,
        primary: Option<Primary>,
        max_connections: usize,
        left_over: usize,
    ) -> Self {
        Self {
            opener,
            uses_hosts_pool: false,
            primary,
            admission: AdmissionControl::new(max_connections, left_over),
            idle: Mutex::default(),
            changed: Notify::new(),
            open: Counter::default(),
            opening: Counter::default(),
            waiting: Counter::default(),
            is_closed: AtomicBool::new(false),
            last_response_at: Mutex::default(),
        }
    }

    pub(in crate::queue) fn server(&self) -> Option<&PrimaryTracker> {
        self.primary.as_ref().map(Primary::tracker)
    }

    pub(in crate::queue) fn call_timeout(&self) -> Duration {
        self.opener.options().get_acquire_timeout()
    }

    /// Acquires a connection, once the call has its `channel_permit`, or else a shared one.
    pub(in crate::queue) async fn acquire(
        self: &Arc<Self>,
        channel_permit: Option<&Arc<Semaphore>>,
        purpose: CallPurpose,
    ) -> Result<ConnectionGuard, QueueError> {
        let deadline = self.call_timeout();
        let mut was_admitted = false;
        let acquiring = async {
            let permits = self.admission.admit(channel_permit, purpose.priority, deadline).await;
            was_admitted = true;

            if self.uses_hosts_pool {
                let mut connection = Box::pin(acquire(self)).await?;
                let backend = Box::pin(BackendId::from_connection(&mut connection)).await?;
                let connection = AcquiredConnection::FromHostPool(connection);
                return Ok(ConnectionGuard::new(connection, backend, permits, purpose, self));
            }

            let session = self.acquire_prepared_session(purpose).await?;
            let backend = session.backend;
            let connection = AcquiredConnection::Own(session);
            Ok::<_, sqlx::Error>(ConnectionGuard::new(connection, backend, permits, purpose, self))
        };

        // Boxed, or this future's large state would be part of every attempt's future.
        let acquired = timeout(deadline, Box::pin(acquiring)).await;
        // A wait for admission that times out has no error of sqlx, so it is counted here as a timeout of the pool.
        if !was_admitted {
            crate::telemetry::metrics::count_database_error(&sqlx::Error::PoolTimedOut);
        }

        match acquired {
            Ok(Ok(guard)) => Ok(guard),
            Ok(Err(error)) => Err(queue_error(purpose.during, error)),
            Err(_) => Err(QueueError::TimedOut { during: purpose.during, deadline }),
        }
    }

    /// Tries one connection after another, until one works and has the call's settings.
    async fn acquire_prepared_session(self: &Arc<Self>, purpose: CallPurpose) -> Result<PooledSession, sqlx::Error> {
        loop {
            let mut session = self.wait_for_session(purpose).await?;
            if session.prepare(purpose).await {
                return Ok(session);
            }
            // The connections that have been idle for longer are probably dead too, and testing each could cost another
            // second.
            self.idle.locked().retain(|other| other.last_used_at > session.last_used_at);
        }
    }

    /// The first connection that becomes free or is opened. So calls share what they have if the server refuses more.
    async fn wait_for_session(self: &Arc<Self>, purpose: CallPurpose) -> Result<PooledSession, sqlx::Error> {
        let _counted_as_waiting = self.waiting.increment();
        let mut opening_task = None;
        loop {
            // Listen before looking, so that no change in between is missed.
            let changed = self.changed.notified();
            if let Some(session) = self.take_idle(purpose) {
                return Ok(session);
            }
            if opening_task.is_none() && self.opening.get() < self.waiting.get() {
                // The task goes on if another connection comes first, so that no login at the server is wasted.
                opening_task = Some(tokio::spawn(Arc::clone(self).open_with_timeout(self.opening.increment())));
            }
            let Some(task) = &mut opening_task else {
                // Enough connections are being opened for all calls that wait.
                changed.await;
                continue;
            };
            tokio::select! {
                () = changed => {}
                opened = task => {
                    opened.unwrap_or(Err(sqlx::Error::PoolClosed))?;
                    // Another call may take the new connection first. This one may then open another.
                    opening_task = None;
                }
            }
        }
    }

    /// Opens a connection within the deadline. The waiting calls wake after a failure too, so that one of them can try
    /// again.
    async fn open_with_timeout(self: Arc<Self>, counted_as_opening: CounterGuard) -> Result<(), sqlx::Error> {
        let opened = timeout(self.call_timeout(), self.open_one()).await.unwrap_or(Err(sqlx::Error::PoolTimedOut));
        drop(counted_as_opening);
        self.changed.notify_waiters();
        opened
    }

    /// Adds a new connection to the idle ones, for any call to take.
    async fn open_one(&self) -> Result<(), sqlx::Error> {
        // The age counts from here, because the primary may move while the connection is being opened.
        let opened_at = Instant::now();
        let mut connection = acquire(self).await?.detach();
        let backend = BackendId::from_connection(&mut connection).await?;
        let session = PooledSession {
            connection,
            backend,
            setup: SessionSetup::default(),
            time_since_replan: Duration::ZERO,
            opened_at,
            last_used_at: Instant::now(),
            _counted_as_open: self.open.increment(),
        };
        let is_kept = self.release(session);
        if is_kept { Ok(()) } else { Err(sqlx::Error::PoolClosed) }
    }

    /// The last used connection with the call's own settings, or else the last used of all. Closes the stale ones
    /// first.
    pub(in crate::queue) fn take_idle(&self, purpose: CallPurpose) -> Option<PooledSession> {
        let mut idle = self.idle.locked();
        for session in idle.extract_if(.., |session| self.is_stale(session)) {
            tokio::spawn(timeout(PING_TIMEOUT, session.connection.close()));
        }
        match idle.iter().rposition(|session| session.setup == purpose.setup) {
            Some(fitting) => Some(idle.remove(fitting)),
            None => idle.pop(),
        }
    }

    /// Whether an idle connection is no longer needed, is too old, or may lead to a former primary.
    fn is_stale(&self, session: &PooledSession) -> bool {
        let age = session.opened_at.elapsed();
        session.last_used_at.elapsed() > IDLE_TIMEOUT
            || age > MAX_LIFETIME
            || self.opener.is_closed()
            || self.server().is_some_and(|server| !server.is_connection_current(age))
    }

    /// Keeps a connection for the next call. False if the pool is closed.
    pub(in crate::queue) fn release(&self, mut session: PooledSession) -> bool {
        session.time_since_replan += session.last_used_at.elapsed();
        session.last_used_at = Instant::now();
        *self.last_response_at.locked() = Some(session.last_used_at);
        let mut idle = self.idle.locked();
        let is_kept = !self.is_closed.load(Ordering::Relaxed);
        if is_kept {
            idle.push(session);
        } else {
            drop(session);
        }
        self.changed.notify_waiters();
        is_kept
    }

    /// Whether the server has answered a call so lately that it cannot be gone. By default, each heartbeat comes in
    /// that time.
    pub(in crate::queue) fn has_recent_response(&self) -> bool {
        self.last_response_at.locked().is_some_and(|at| at.elapsed() < self.call_timeout() * 4 / 5)
    }

    /// Whether it waits for the server to accept its only connection.
    pub(in crate::queue) fn is_connecting(&self) -> bool {
        self.open.get() == 0 && self.opening.get() > 0
    }

    /// The listener takes its connection from the opener.
    pub(in crate::queue) fn connection_counts(&self) -> Connections {
        let open = self.opener.size() + self.open.get() as u32;
        let idle = (self.opener.num_idle() + self.idle.locked().len()) as u32;
        Connections { in_use: open.saturating_sub(idle), idle, most: self.opener.options().get_max_connections() }
    }

    pub(in crate::queue) async fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
        let idle = std::mem::take(&mut *self.idle.locked());
        for session in idle {
            let _ = session.connection.close().await; // the server notices
        }
        self.opener.close().await;
    }

    /// Closes the connections that no call uses, without a wait and without a runtime.
    pub(in crate::queue) fn drop_idle(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
        self.idle.locked().clear();
        close_idle_connections(&self.opener);
    }
}

impl PooledSession {
    /// Makes the settings that a call needs, or else tests a connection that has been idle. False if the server does
    /// not answer.
    async fn prepare(&mut self, purpose: CallPurpose) -> bool {
        let setup = purpose.setup;
        let mut changes = if self.setup == setup { String::new() } else { setup.to_sql() };
        if self.time_since_replan > REPLAN_INTERVAL {
            changes.push_str("discard plans");
            self.time_since_replan = Duration::ZERO;
        }

        let idle_for = self.last_used_at.elapsed();
        let is_fresh = idle_for < MAX_IDLE_WITHOUT_PING;
        let works = if changes.is_empty() {
            let is_trusted = purpose.skips_ping && idle_for < MAX_IDLE_WITH_SKIPPED_PING;
            is_fresh || is_trusted || responds_to_ping(&mut self.connection).await
        } else {
            // A server that has just answered may be slow, but is hardly gone.
            let time = if is_fresh { Duration::MAX } else { PING_TIMEOUT };
            let changing = sqlx::raw_sql(AssertSqlSafe(changes)).execute(&mut self.connection);
            matches!(timeout(time, changing).await, Ok(Ok(_)))
        };
        if works {
            self.setup = setup;
            self.last_used_at = Instant::now();
        }
        works
    }
}

#[cfg(test)]
mod tests {
    use sqlx::postgres::{PgConnectOptions, PgPoolOptions};

    use crate::queue::PgQueue;

    #[tokio::test]
    async fn a_pool_above_the_default_size_gives_the_rest_to_the_calls_of_no_channel() {
        for (size, shared) in [(4, 5), (10, 5), (40, 35)] {
            let opener = PgPoolOptions::new().max_connections(size).connect_lazy_with(PgConnectOptions::new());
            let queue = PgQueue::with_failover(opener, PgConnectOptions::new().into(), 2);
            assert_eq!(queue.pool.admission.shared_permits.available_permits(), shared);
        }
    }
}
