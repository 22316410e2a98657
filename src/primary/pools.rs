//! Keeps a pool's connections on the primary, and gives their tests a deadline.
//!
//! sqlx tests a connection before it lends it and after it has it back, without a deadline and without TCP keepalive. A
//! server that has vanished sends nothing, so each of its connections would cost a whole call, or its place in the pool
//! for ever. The test on return cannot be turned off, so one with a deadline precedes it. A server that vanishes between
//! the two still costs a place.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{ConnectOptions, Connection, PgConnection, PgPool};
use tokio::time::{sleep, timeout};

use super::follow::Server;
use super::search::{BETWEEN_PROBES, judge};
use crate::model::mutex::IgnorePoison;

/// An idle connection that does not answer in this time is replaced.
pub(crate) const PING_TIMEOUT: Duration = Duration::from_secs(1);
/// A connection that passed its test this recently is lent without another one.
pub(crate) const FRESH: Duration = Duration::from_millis(100);
/// How long a pool waits for a call that was given up, if it may be a commit that waits for a standby. The server keeps
/// such a session after its connection is closed, so a shorter time would use up the server's connections.
const LONGEST_RELEASE: Duration = Duration::from_secs(60);

/// Makes the options of a pool from those of a host.
pub(crate) type Adapt = fn(PgConnectOptions) -> PgConnectOptions;

/// Tests an idle connection.
pub(crate) async fn answers(connection: &mut PgConnection) -> bool {
    matches!(timeout(PING_TIMEOUT, connection.ping()).await, Ok(Ok(())))
}

/// Tests a connection that comes back to a pool of Postrider's. If a call is dropped during its `begin`, sqlx 0.9.0 leaves the
/// transaction open. Later calls would then commit nothing, and keep their locks.
pub(crate) async fn is_outside_a_transaction(connection: &mut PgConnection) -> bool {
    // After any statement, sqlx reads the server's own status. An empty one would pass in a transaction that has failed.
    matches!(connection.begin_with("select").await, Err(sqlx::Error::BeginFailed))
}

/// Closes the idle connections of a pool. It needs no runtime, so it also works while one ends.
pub(crate) fn drop_idle(pool: &PgPool) {
    while let Some(idle) = pool.try_acquire() {
        drop(idle.detach());
    }
}

/// Closes the idle connections of a pool that keeps no more. sqlx tests a connection once more after the pool has agreed to keep it,
/// so one may still arrive.
#[cfg(feature = "embed")]
pub(super) fn empty(pool: &PgPool) {
    drop_idle(pool);
    let pool = pool.clone();
    let late_ones = async move {
        while pool.size() > 0 {
            sleep(FRESH).await;
            if pool.is_closed() { pool.close().await } else { drop_idle(&pool) }
        }
    };
    if let Ok(runtime) = tokio::runtime::Handle::try_current() {
        runtime.spawn(async { timeout(LONGEST_RELEASE, late_ones).await });
    }
}

/// The owner of the pools that a [`Primary`](super::Primary) and its clones create. They follow for as long as it lives.
#[derive(Default)]
pub(super) struct Keeper {
    /// `None` unless the primary was set [apart](super::Primary::apart).
    pub(super) pools: Option<Mutex<Vec<PgPool>>>,
    /// From now on, the pools keep no connection between two uses.
    pub(super) keeps_none: Arc<AtomicBool>,
}

/// A pool, and the keeper of the [`Primary`](super::Primary) that created it.
type Follower = (PgPool, Adapt, Weak<Keeper>);

/// The pools that follow one primary.
#[derive(Clone, Default)]
pub(super) struct Pools(Arc<Mutex<Vec<Follower>>>);

impl Pools {
    fn open(&self) -> MutexGuard<'_, Vec<Follower>> {
        let mut pools = self.0.locked();
        pools.retain(|(pool, _, keeper)| !pool.is_closed() && keeper.strong_count() > 0);
        pools
    }

    pub(super) fn add(&self, pool: &PgPool, adapt: Adapt, server: &Server, keeper: &Arc<Keeper>) {
        let mut pools = self.open();
        // The primary may have moved since the pool was created.
        pool.set_connect_options(adapt(server.options()));
        pools.push((pool.clone(), adapt, Arc::downgrade(keeper)));
    }

    /// Gives new connections the current options of `server`.
    pub(super) fn renew(&self, server: &Server) {
        self.open().iter().for_each(|(pool, adapt, _)| pool.set_connect_options(adapt(server.options())));
    }

    /// Leads new connections to `host`, calls `publish`, and closes the idle connections.
    pub(super) fn move_to(&self, host: &PgConnectOptions, publish: impl FnOnce()) {
        let pools = self.open();
        pools.iter().for_each(|(pool, adapt, _)| pool.set_connect_options(adapt(host.clone())));
        publish();
        for (pool, ..) in pools.iter() {
            (0..pool.num_idle()).map_while(|_| pool.try_acquire()).for_each(|mut idle| idle.close_on_drop());
        }
    }
}

impl Server {
    /// Makes the pool close connections that are silent or lead to an earlier primary.
    pub(super) fn tested(&self, options: PgPoolOptions, keeper: &Keeper) -> PgPoolOptions {
        let (lending, releasing, keeps_none) = (self.clone(), self.clone(), Arc::clone(&keeper.keeps_none));
        options
            .test_before_acquire(false)
            .before_acquire(move |connection, about| {
                let is_current = lending.is_current(about.age);
                Box::pin(async move { Ok(is_current && (about.idle_for < FRESH || answers(connection).await)) })
            })
            .after_release(move |connection, about| {
                let (server, released) = (releasing.clone(), std::time::Instant::now());
                let keeps_none = Arc::clone(&keeps_none);
                Box::pin(async move {
                    let is_current = || server.is_current(about.age + released.elapsed());
                    let test = is_outside_a_transaction(connection);
                    let is_usable = is_current() && timeout(LONGEST_RELEASE, test).await == Ok(true) && is_current();
                    Ok(is_usable && !keeps_none.load(Ordering::Relaxed))
                })
            })
    }

    /// Replaces a new connection until it leads to a primary. The pool's `acquire_timeout` ends the wait. If this
    /// returned an error instead, the pool would try again at once and log an error each time.
    pub(crate) async fn lead_to_primary(&self, connection: &mut PgConnection, adapt: Adapt) {
        while judge(&mut *connection, self.url.needs_writable()).await.is_err() {
            sleep(BETWEEN_PROBES).await;
            if let Ok(next) = adapt(self.options()).connect().await {
                let _ = std::mem::replace(connection, next).close().await; // the server notices
            }
        }
    }
}
