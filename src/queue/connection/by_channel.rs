//! Keeps connections on which each channel claims deliveries and records outcomes.
//!
//! A pool tests a connection twice: before lending it, and when it comes back. That costs two round trips for each statement, and a
//! busy channel runs hundreds of statements a second. So each channel keeps its own connections, which are tested only after they
//! have been idle. Such a connection also keeps the plans of the few statements that it runs.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use postrider_actors::{ChannelName, QueueError};
use sqlx::{Connection, PgConnection};
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::primary::{Primary, Server, answers, drop_idle};
use crate::queue::connection::acquire::FullSince;
use crate::queue::connection::backend::Backend;
use crate::queue::connection::guard::{BorrowedConnection, ConnectionGuard};
use crate::queue::connection::plans::{Plans, REPLAN_AFTER};
use crate::queue::{PgQueue, acquire, queue_error};

/// A connection that was used this recently is not tested before it is used again.
const FRESH: Duration = Duration::from_millis(100);
/// A connection is closed at this age, because the server's session grows with use.
const LONGEST: Duration = Duration::from_secs(30 * 60);

/// How long a shutdown waits for outcomes whose rows are locked.
const UNTIL_UNLOCKED: Duration = Duration::from_secs(1);

/// The purpose of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(in crate::queue) enum Use {
    Claims,
    Recordings,
    /// Recordings on the connection for claims, while no claim is made.
    SecondRecordings,
}

impl Use {
    pub(in crate::queue) const fn during(self) -> &'static str {
        match self {
            Self::Claims => "claiming",
            Self::Recordings | Self::SecondRecordings => "recording outcomes",
        }
    }

    /// The use whose connection serves this one.
    const fn connection(self) -> Self {
        match self {
            Self::Claims | Self::SecondRecordings => Self::Claims,
            Self::Recordings => Self::Recordings,
        }
    }

    /// Sets up a connection. Recordings wait only 100 ms for a row that another session has locked: see
    /// [`locked`](crate::queue::outcome::locked).
    const fn settings(self) -> &'static str {
        match self {
            Self::Claims => "set lock_timeout = 0",
            Self::Recordings | Self::SecondRecordings => "set lock_timeout = '100ms'",
        }
    }
}

/// Identifies a connection that is kept.
type ConnectionKey = (ChannelName, Use);

/// The connections that channels keep. They are in `idle` while no call uses them.
#[derive(Debug, Default)]
pub(in crate::queue) struct ChannelConnections {
    /// A call can outlive the actors, and must then not keep its connection.
    is_closed: AtomicBool,
    idle: Mutex<HashMap<ConnectionKey, ChannelConnection>>,
    /// The number of connections whose call was given up and has not ended on the server.
    leaving: Mutex<HashMap<ConnectionKey, usize>>,
    one_left: Notify,
    /// Each open connection has a clone of this, which counts them.
    counted: Arc<()>,
    /// The primary that the pool follows.
    primary: OnceLock<Primary>,
    pub(super) full_since: FullSince,
}

#[derive(Debug)]
pub(in crate::queue) struct ChannelConnection {
    pub(in crate::queue) connection: PgConnection,
    backend: Backend,
    of: ConnectionKey,
    set_up_for: Use,
    plans: Plans,
    /// The time that calls have spent with the present plans.
    spent: Duration,
    made: Instant,
    /// When it was last lent or given back.
    used: Instant,
    _counted: Arc<()>,
}

/// The place of a connection whose call was given up. It is taken until this value is dropped.
#[derive(Debug)]
pub(in crate::queue) struct Leaving {
    of: ConnectionKey,
    kept: Arc<ChannelConnections>,
}

impl Leaving {
    pub(in crate::queue) fn of(connected: &ChannelConnection, kept: &Arc<ChannelConnections>) -> Self {
        *kept.leaving().entry(connected.of.clone()).or_default() += 1;
        Self { of: connected.of.clone(), kept: Arc::clone(kept) }
    }
}

impl Drop for Leaving {
    fn drop(&mut self) {
        let mut leaving = self.kept.leaving();
        let left = leaving.get(&self.of).map_or(0, |count| count.saturating_sub(1));
        if left == 0 {
            leaving.remove(&self.of)
        } else {
            leaving.insert(self.of.clone(), left)
        };
        drop(leaving);
        self.kept.one_left.notify_waiters();
    }
}

impl ChannelConnections {
    pub(super) fn server(&self) -> Option<&Server> {
        self.primary.get().map(Primary::server)
    }

    fn idle(&self) -> MutexGuard<'_, HashMap<ConnectionKey, ChannelConnection>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn leaving(&self) -> MutexGuard<'_, HashMap<ConnectionKey, usize>> {
        self.leaving.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the server has ended every call of `of` that was given up.
    async fn all_left(&self, of: &ConnectionKey) {
        loop {
            let left = self.one_left.notified();
            tokio::pin!(left);
            left.as_mut().enable();
            if !self.leaving().contains_key(of) {
                return;
            }
            left.await;
        }
    }

    /// Closes one connection that no call uses.
    pub(in crate::queue) async fn close_idle(&self) {
        let closed = {
            let mut idle = self.idle();
            let longest = idle.iter().min_by_key(|(_, connected)| connected.used).map(|(of, _)| of.clone());
            longest.and_then(|of| idle.remove(&of))
        };
        if let Some(connected) = closed {
            let _ = connected.connection.close().await; // the server notices
        }
    }

    /// Keeps the connection, unless it is too old or another one has its place by now.
    pub(in crate::queue) fn put(&self, mut connected: ChannelConnection) {
        connected.spent += connected.used.elapsed();
        connected.used = Instant::now();
        let mut idle = self.idle();
        if connected.used - connected.made < LONGEST && !self.is_closed.load(Ordering::Relaxed) {
            idle.entry(connected.of.clone()).or_insert(connected);
        }
    }
}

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

impl PgQueue {
    /// The number of connections that each channel keeps: one for claims and one for recordings.
    pub(crate) const KEPT_BY_A_CHANNEL: u32 = 2;

    /// Makes the connections that channels keep follow `primary`, as the pool must.
    pub(crate) fn following(self, primary: Primary) -> Self {
        let _ = self.kept.primary.set(primary); // a queue has one pool, and so one primary
        self
    }

    pub(crate) fn connections(&self) -> Connections {
        let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let kept = number(Arc::strong_count(&self.kept.counted) - 1);
        let idle = number(self.pool.num_idle() + self.kept.idle().len());
        Connections {
            in_use: (self.pool.size() + kept).saturating_sub(idle),
            idle,
            most: self.pool.options().get_max_connections() + self.channels.registered * Self::KEPT_BY_A_CHANNEL,
        }
    }

    /// Closes all connections. Call it when nothing uses the queue any more.
    pub(crate) async fn close(&self) {
        self.locked.finish(UNTIL_UNLOCKED).await;
        if let Some(mut connection) = self.pool.try_acquire() {
            self.note_activity(&mut connection).await;
        }
        self.kept.is_closed.store(true, Ordering::Relaxed);
        let kept = std::mem::take(&mut *self.kept.idle());
        for connected in kept.into_values() {
            let _ = connected.connection.close().await; // the server notices
        }
        // The pool would close these only after all others have come back, and a silent one never does.
        while let Some(idle) = self.pool.try_acquire() {
            let _ = idle.close().await;
        }
        self.pool.close().await;
    }

    /// Closes the connections that no call uses, without a wait and without a runtime.
    pub(crate) fn drop_idle_connections(&self) {
        self.kept.is_closed.store(true, Ordering::Relaxed);
        self.kept.idle().clear();
        drop_idle(&self.pool);
    }

    /// Lends the connection that `channel` keeps for this use. Opens one if there is none.
    pub(in crate::queue) async fn kept(
        &self,
        channel: &ChannelName,
        of: Use,
        plans: Plans,
    ) -> Result<ConnectionGuard, QueueError> {
        let failed = |error| queue_error(of.during(), error);
        let of_channel = (channel.clone(), of.connection());
        let is_current =
            |idle: &ChannelConnection| self.kept.server().is_none_or(|server| server.is_current(idle.made.elapsed()));
        let idle = self.kept.idle().remove(&of_channel).filter(is_current);
        let mut connected = match idle {
            Some(connected) if connected.used.elapsed() < FRESH => connected,
            idle => match ping(idle).await {
                Some(connected) => connected,
                None => self.connect(of_channel).await.map_err(failed)?,
            },
        };
        let replans = connected.spent > REPLAN_AFTER;
        if replans {
            connected.spent = Duration::ZERO;
        }
        let changes = [
            (connected.set_up_for != of, of.settings()),
            (connected.plans != plans, plans.settings()),
            (replans, "discard plans"),
        ];
        for (is_needed, change) in changes {
            if is_needed {
                sqlx::raw_sql(change).execute(&mut connected.connection).await.map_err(failed)?;
            }
        }
        (connected.set_up_for, connected.plans, connected.used) = (of, plans, Instant::now());
        let backend = connected.backend;
        let lent = BorrowedConnection::OfChannel(connected, Arc::clone(&self.kept));
        Ok(ConnectionGuard::new(lent, Some(backend), of.during(), self.pool.clone()))
    }

    async fn connect(&self, of: ConnectionKey) -> Result<ChannelConnection, sqlx::Error> {
        let longest = self.pool.options().get_acquire_timeout();
        timeout(longest, self.kept.all_left(&of)).await.map_err(|_| sqlx::Error::PoolTimedOut)?;
        // The primary may move while the connection is being opened.
        let made = Instant::now();
        let mut connection = acquire(&self.pool, &self.kept).await?.detach();
        sqlx::raw_sql(of.1.settings()).execute(&mut connection).await?;
        let backend = Backend::of(&mut connection).await?;
        let (now, counted) = (Instant::now(), Arc::clone(&self.kept.counted));
        Ok(ChannelConnection {
            connection,
            backend,
            set_up_for: of.1,
            of,
            plans: Plans::EachTime,
            spent: Duration::ZERO,
            made,
            used: now,
            _counted: counted,
        })
    }
}

async fn ping(idle: Option<ChannelConnection>) -> Option<ChannelConnection> {
    let mut connected = idle?;
    answers(&mut connected.connection).await.then_some(connected)
}
