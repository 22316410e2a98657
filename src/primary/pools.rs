//! Keeps a pool's connections on the primary, and gives their tests a deadline.
//!
//! sqlx tests a connection when it is acquired and when it is released, without a deadline and without TCP keepalive. A
//! server that has vanished sends nothing, so each of its connections would cost a whole call, or its slot in the pool
//! for ever. The test on return cannot be turned off, so one with a deadline precedes it. A server that vanishes
//! between the two still costs a slot.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{ConnectOptions, Connection, PgConnection, PgPool};
use tokio::time::{sleep, timeout};

use super::follow::PrimaryTracker;
use super::search::{PROBE_INTERVAL, check_is_primary};
use super::tls::prepare_tls;
use crate::model::mutex::IgnorePoison;

/// An idle connection that does not answer in this time is replaced.
pub(crate) const PING_TIMEOUT: Duration = Duration::from_secs(1);
/// A connection that passed its test this recently is acquired without another one.
pub(crate) const MAX_IDLE_WITHOUT_PING: Duration = Duration::from_millis(100);
/// How long a pool waits for a call that was given up, if it may be a commit that waits for a standby. The server keeps
/// such a session after its connection is closed, so a shorter time would use up the server's connections.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(60);

/// Makes the options of a pool from those of a host.
pub(crate) type ConnectOptionsMapper = fn(PgConnectOptions) -> PgConnectOptions;

pub(crate) async fn responds_to_ping(connection: &mut PgConnection) -> bool {
    matches!(timeout(PING_TIMEOUT, connection.ping()).await, Ok(Ok(())))
}

/// Tests a connection that comes back to a pool of Postrider's. If it were left in a transaction, later calls would
/// commit nothing, and keep their locks.
pub(crate) async fn is_outside_a_transaction(connection: &mut PgConnection) -> bool {
    // After any statement, sqlx reads the server's own status. An empty one would pass in a transaction that has
    // failed.
    matches!(connection.begin_with("select").await, Err(sqlx::Error::BeginFailed))
}

/// Closes the idle connections of a pool. It needs no runtime, so it also works while one ends.
pub(crate) fn close_idle_connections(pool: &PgPool) {
    while let Some(idle) = pool.try_acquire() {
        drop(idle.detach());
    }
}

/// Closes the idle connections of a pool that keeps no more. sqlx tests a connection once more after the pool has
/// agreed to keep it, so one may still arrive.
#[cfg(feature = "embed")]
pub(super) fn drain_pool(pool: &PgPool) {
    close_idle_connections(pool);
    let pool = pool.clone();
    let late_ones = async move {
        while pool.size() > 0 {
            sleep(MAX_IDLE_WITHOUT_PING).await;
            if pool.is_closed() { pool.close().await } else { close_idle_connections(&pool) }
        }
    };
    if let Ok(runtime) = tokio::runtime::Handle::try_current() {
        runtime.spawn(async { timeout(RELEASE_TIMEOUT, late_ones).await });
    }
}

/// The owner of the pools that a [`Primary`](super::Primary) and its clones create. They follow for as long as it
/// lives.
#[derive(Default)]
pub(super) struct PoolOwner {
    /// `None` unless the primary has [separate pools](super::Primary::with_separate_pools).
    pub(super) pools: Option<Mutex<Vec<PgPool>>>,
    /// From now on, the pools keep no connection between two uses.
    pub(super) closes_on_release: Arc<AtomicBool>,
}

/// A pool, and the owner of the [`Primary`](super::Primary) that created it.
type TrackedPool = (PgPool, ConnectOptionsMapper, Weak<PoolOwner>);

/// The pools that follow one primary.
#[derive(Clone, Default)]
pub(super) struct TrackedPools(Arc<Mutex<Vec<TrackedPool>>>);

impl TrackedPools {
    fn lock_open_pools(&self) -> MutexGuard<'_, Vec<TrackedPool>> {
        let mut pools = self.0.locked();
        pools.retain(|(pool, _, owner)| !pool.is_closed() && owner.strong_count() > 0);
        pools
    }

    pub(super) fn add(
        &self,
        pool: &PgPool,
        adapt: ConnectOptionsMapper,
        tracker: &PrimaryTracker,
        owner: &Arc<PoolOwner>,
    ) {
        let mut pools = self.lock_open_pools();
        // The primary may have moved since the pool was created.
        pool.set_connect_options(adapt(tracker.options()));
        pools.push((pool.clone(), adapt, Arc::downgrade(owner)));
    }

    /// Gives new connections the current options of `tracker`.
    pub(super) fn refresh_connect_options(&self, tracker: &PrimaryTracker) {
        self.lock_open_pools().iter().for_each(|(pool, adapt, _)| pool.set_connect_options(adapt(tracker.options())));
    }

    /// Makes each pool read its certificate files again. It keeps its other options, because a host may have given it a
    /// new password.
    pub(super) fn forget_certificates(&self) {
        for (pool, ..) in self.lock_open_pools().iter() {
            let current = pool.connect_options();
            let renewed = prepare_tls(current.as_ref().clone());
            if Arc::ptr_eq(&current, &pool.connect_options()) {
                pool.set_connect_options(renewed);
            }
        }
    }

    /// Leads new connections to `host`, calls `publish`, and closes the idle connections.
    pub(super) fn switch_to_host(&self, host: &PgConnectOptions, publish: impl FnOnce()) {
        let pools = self.lock_open_pools();
        pools.iter().for_each(|(pool, adapt, _)| pool.set_connect_options(adapt(host.clone())));
        publish();
        for (pool, ..) in pools.iter() {
            (0..pool.num_idle()).map_while(|_| pool.try_acquire()).for_each(|mut idle| idle.close_on_drop());
        }
    }
}

impl PrimaryTracker {
    /// Makes the pool close connections that are silent or lead to an earlier primary.
    pub(super) fn with_connection_checks(&self, options: PgPoolOptions, owner: &PoolOwner) -> PgPoolOptions {
        let acquiring = self.clone();
        let releasing = self.clone();
        let closes_on_release = Arc::clone(&owner.closes_on_release);
        options
            .test_before_acquire(false)
            .before_acquire(move |connection, metadata| {
                let is_current = acquiring.is_connection_current(metadata.age);
                Box::pin(async move {
                    Ok(is_current && (metadata.idle_for < MAX_IDLE_WITHOUT_PING || responds_to_ping(connection).await))
                })
            })
            .after_release(move |connection, metadata| {
                let tracker = releasing.clone();
                let released = std::time::Instant::now();
                let closes_on_release = Arc::clone(&closes_on_release);
                Box::pin(async move {
                    let is_current = || tracker.is_connection_current(metadata.age + released.elapsed());
                    let test = is_outside_a_transaction(connection);
                    let is_usable = is_current() && timeout(RELEASE_TIMEOUT, test).await == Ok(true) && is_current();
                    Ok(is_usable && !closes_on_release.load(Ordering::Relaxed))
                })
            })
    }

    /// Replaces a new connection until it leads to a primary. The pool's `acquire_timeout` ends the wait. If this
    /// returned an error instead, the pool would try again at once and log an error each time.
    pub(crate) async fn reconnect_until_primary(&self, connection: &mut PgConnection, adapt: ConnectOptionsMapper) {
        while check_is_primary(&mut *connection, self.url.needs_writable()).await.is_err() {
            sleep(PROBE_INTERVAL).await;
            if let Ok(next) = adapt(self.options()).connect().await {
                let _ = std::mem::replace(connection, next).close().await; // the server notices
            }
        }
    }
}
