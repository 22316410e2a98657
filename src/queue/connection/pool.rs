//! Keeps as many connections as the actors' present work needs, and lends them to all of their calls.
//!
//! sqlx's pool only opens them. It would test a connection twice for each call, and it lends them in turn, so that none ever becomes
//! idle. This pool lends the one that was used last, and closes the others after a while.
//!
//! A call first takes a place of its kind: each channel has one for claims and one for recordings, and all other calls share a few. So
//! a channel that hangs holds two connections at most. Polls and upkeep take turns on one connection each.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use postrider_actors::QueueError;
use sqlx::{AssertSqlSafe, Connection, PgConnection, PgPool};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::model::mutex::IgnorePoison;
use crate::primary::{FRESH, PING_TIMEOUT, Primary, Server, answers, drop_idle};
use crate::queue::connection::acquire::acquire;
use crate::queue::connection::backend::Backend;
use crate::queue::connection::guard::{ConnectionGuard, Held};
use crate::queue::connection::plans::REPLAN_AFTER;
use crate::queue::connection::purpose::{Hurry, Purpose, Setup};
use crate::queue::queue_error;

/// A connection that no call has needed for this long is closed.
pub(super) const UNUSED_AFTER: Duration = Duration::from_secs(8);
/// A connection is closed at this age, because the server's session grows with use.
const LONGEST: Duration = Duration::from_secs(30 * 60);
/// The least places of the calls that belong to no channel: upkeep, notifications, and the reads of transports.
pub(crate) const SHARED_PLACES: u32 = 5;

/// A call waits no longer for its turn, because the calls before it may hang.
const FOR_A_TURN: Duration = Duration::from_secs(1);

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
    pub(super) borrows: bool,
    /// The primary that the opener follows.
    primary: Option<Primary>,
    /// The one that was used last is at the end.
    idle: Mutex<Vec<Session>>,
    changed: Notify,
    limit: Arc<Semaphore>,
    shared_places: Arc<Semaphore>,
    turn_of_claims: Arc<Semaphore>,
    turn_of_upkeep: Arc<Semaphore>,
    /// Each open connection, each that is being opened, and each call that waits for one has a clone, which counts them.
    open: Arc<()>,
    opening: Arc<()>,
    waiting: Arc<()>,
    /// A call can outlive the actors, and must then not keep its connection.
    is_closed: AtomicBool,
    answered_at: Mutex<Option<Instant>>,
}

#[derive(Debug)]
pub(in crate::queue) struct Session {
    pub(in crate::queue) connection: PgConnection,
    backend: Backend,
    setup: Setup,
    /// The time that calls have spent with the present plans.
    spent: Duration,
    made: Instant,
    /// When it was last lent or given back.
    pub(super) used: Instant,
    _counted: Arc<()>,
}

impl Pool {
    /// A pool that lends `most` connections at once. The calls of no channel get the places that the channels leave `over`.
    pub(in crate::queue) fn new(opener: PgPool, primary: Option<Primary>, most: usize, over: usize) -> Self {
        Self {
            opener,
            borrows: false,
            primary,
            idle: Mutex::default(),
            changed: Notify::new(),
            limit: Arc::new(Semaphore::new(most.min(Semaphore::MAX_PERMITS))),
            shared_places: Arc::new(Semaphore::new(over.max(SHARED_PLACES as usize))),
            turn_of_claims: Arc::new(Semaphore::new(1)),
            turn_of_upkeep: Arc::new(Semaphore::new(1)),
            open: Arc::default(),
            opening: Arc::default(),
            waiting: Arc::default(),
            is_closed: AtomicBool::new(false),
            answered_at: Mutex::default(),
        }
    }

    pub(super) fn server(&self) -> Option<&Server> {
        self.primary.as_ref().map(Primary::server)
    }

    /// The time that one call has.
    pub(in crate::queue) fn deadline(&self) -> Duration {
        self.opener.options().get_acquire_timeout()
    }

    /// Lends a connection, once the call has a channel's `place`, or else a shared one.
    pub(in crate::queue) async fn lend(
        self: &Arc<Self>,
        place: Option<&Arc<Semaphore>>,
        purpose: Purpose,
    ) -> Result<ConnectionGuard, QueueError> {
        let mut has_place = false;
        let lending = async {
            // A channel whose last claim still hangs must not keep the other channels' turn meanwhile.
            let own_place = if let Some(place) = place { take(place).await } else { None };
            let wait_for = |turn| timeout(FOR_A_TURN.min(self.deadline() / 5), take(turn));
            let turn = match purpose.hurry {
                Hurry::Urgent => None,
                Hurry::IdleClaim => wait_for(&self.turn_of_claims).await.unwrap_or_default(),
                Hurry::Upkeep => wait_for(&self.turn_of_upkeep).await.unwrap_or_default(),
            };
            let place = if own_place.is_some() { own_place } else { take(&self.shared_places).await };
            let places = [place, take(&self.limit).await];
            has_place = true;
            if self.borrows {
                let mut connection = acquire(self).await?;
                let backend = Backend::of(&mut connection).await?;
                return Ok(ConnectionGuard::new(Held::Borrowed(connection), backend, places, turn, purpose, self));
            }
            loop {
                let mut session = self.next_session(purpose).await?;
                if session.prepare(purpose.setup).await {
                    let backend = session.backend;
                    return Ok(ConnectionGuard::new(Held::Own(session), backend, places, turn, purpose, self));
                }
                // The others have been idle for longer, and each could cost another second.
                self.idle.locked().retain(|other| other.used > session.used);
            }
        };
        // Boxed, because every attempt would carry its state.
        let (during, deadline) = (purpose.during, self.deadline());
        let lent = timeout(deadline, Box::pin(lending)).await;
        if !has_place {
            crate::telemetry::metrics::count_database_error(&sqlx::Error::PoolTimedOut);
        }
        lent.map_err(|_| QueueError::TimedOut { during, deadline })?.map_err(|error| queue_error(during, error))
    }

    /// The first connection that becomes free or is opened. So calls share what they have if the server refuses more.
    async fn next_session(self: &Arc<Self>, purpose: Purpose) -> Result<Session, sqlx::Error> {
        let _waits = Arc::clone(&self.waiting);
        let mut opening = None;
        loop {
            let changed = self.changed.notified();
            if let Some(session) = self.take_idle(purpose) {
                return Ok(session);
            }
            if opening.is_none() && Arc::strong_count(&self.opening) < Arc::strong_count(&self.waiting) {
                // The task goes on if another connection comes first, so that no login at the server is wasted.
                opening = Some(tokio::spawn(Arc::clone(self).open_one(Arc::clone(&self.opening))));
            }
            tokio::select! {
                () = changed => {}
                Some(opened) = async { Some(opening.as_mut()?.await) } => {
                    opened.unwrap_or(Err(sqlx::Error::PoolClosed))?;
                    opening = None;
                }
            }
        }
    }

    async fn open_one(self: Arc<Self>, counted: Arc<()>) -> Result<(), sqlx::Error> {
        // The primary may move while the connection is being opened.
        let made = Instant::now();
        let opening = async {
            let mut connection = acquire(&self).await?.detach();
            let (backend, used) = (Backend::of(&mut connection).await?, Instant::now());
            let (setup, _counted) = (Setup::default(), Arc::clone(&self.open));
            let is_kept = self.put(Session { connection, backend, setup, spent: Duration::ZERO, made, used, _counted });
            if is_kept { Ok(()) } else { Err(sqlx::Error::PoolClosed) }
        };
        let opened = timeout(self.deadline(), opening).await.unwrap_or(Err(sqlx::Error::PoolTimedOut));
        drop(counted);
        self.changed.notify_waiters();
        opened
    }

    /// The last used connection with the call's own settings, or else the last used of all.
    pub(in crate::queue) fn take_idle(&self, purpose: Purpose) -> Option<Session> {
        let mut idle = self.idle.locked();
        let is_done = |session: &mut Session| {
            let age = session.made.elapsed();
            session.used.elapsed() > UNUSED_AFTER
                || age > LONGEST
                || self.opener.is_closed()
                || self.server().is_some_and(|server| !server.is_current(age))
        };
        for session in idle.extract_if(.., is_done) {
            tokio::spawn(timeout(PING_TIMEOUT, session.connection.close()));
        }
        match idle.iter().rposition(|session| session.setup == purpose.setup) {
            Some(fitting) => Some(idle.remove(fitting)),
            None => idle.pop(),
        }
    }

    /// Keeps a connection for the next call. False if the pool is closed.
    pub(in crate::queue) fn put(&self, mut session: Session) -> bool {
        session.spent += session.used.elapsed();
        session.used = Instant::now();
        *self.answered_at.locked() = Some(session.used);
        let mut idle = self.idle.locked();
        let is_kept = !self.is_closed.load(Ordering::Relaxed);
        idle.extend(is_kept.then_some(session));
        self.changed.notify_waiters();
        is_kept
    }

    /// Whether the server has answered a call so lately that it cannot be gone. By default, each heartbeat comes in that time.
    pub(in crate::queue) fn has_fresh_answer(&self) -> bool {
        self.answered_at.locked().is_some_and(|at| at.elapsed() < self.deadline() * 4 / 5)
    }

    /// Whether it waits for the server to accept its only connection.
    pub(in crate::queue) fn is_connecting(&self) -> bool {
        Arc::strong_count(&self.open) == 1 && Arc::strong_count(&self.opening) > 1
    }

    /// The listener takes its connection from the opener.
    pub(in crate::queue) fn connections(&self) -> Connections {
        let open = self.opener.size() + (Arc::strong_count(&self.open) - 1) as u32;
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
        drop_idle(&self.opener);
    }
}

impl Session {
    /// Makes the settings that a call needs, or else tests a connection that has been idle. False if the server does not answer.
    async fn prepare(&mut self, setup: Setup) -> bool {
        let mut changes = if self.setup == setup { String::new() } else { setup.statements() };
        if self.spent > REPLAN_AFTER {
            changes.push_str("discard plans");
            self.spent = Duration::ZERO;
        }
        let is_fresh = self.used.elapsed() < FRESH;
        let works = if changes.is_empty() {
            is_fresh || answers(&mut self.connection).await
        } else {
            // A server that has just answered may be slow, but is hardly gone.
            let time = if is_fresh { Duration::MAX } else { PING_TIMEOUT };
            matches!(
                timeout(time, sqlx::raw_sql(AssertSqlSafe(changes)).execute(&mut self.connection)).await,
                Ok(Ok(_))
            )
        };
        if works {
            (self.setup, self.used) = (setup, Instant::now());
        }
        works
    }
}

/// Never `None`, because no semaphore here is closed.
async fn take(places: &Arc<Semaphore>) -> Option<OwnedSemaphorePermit> {
    Arc::clone(places).acquire_owned().await.ok()
}

#[cfg(test)]
mod tests {
    use sqlx::postgres::{PgConnectOptions, PgPoolOptions};

    use crate::queue::PgQueue;

    #[tokio::test]
    async fn a_pool_above_the_default_size_gives_the_rest_to_the_calls_of_no_channel() {
        for (size, shared) in [(4, 5), (10, 5), (40, 35)] {
            let opener = PgPoolOptions::new().max_connections(size).connect_lazy_with(PgConnectOptions::new());
            let queue = PgQueue::following(opener, PgConnectOptions::new().into(), 2);
            assert_eq!(queue.pool.shared_places.available_permits(), shared);
        }
    }
}
