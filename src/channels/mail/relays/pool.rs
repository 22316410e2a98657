//! Keeps connections between two messages.

use std::sync::{Mutex, MutexGuard};

use tokio::time::Instant;

use super::config::ConnectionLimits;
use crate::model::mutex::IgnorePoison;

/// The idle connections of each relay. A connection is either here or in use by a single transaction. A transaction
/// that is dropped drops its connection too.
pub(super) struct Pool<C> {
    pub(super) limits: ConnectionLimits,
    idle: Vec<Mutex<Vec<IdleConnection<C>>>>,
}

/// A connection with its age and the number of messages that it has carried.
pub(super) struct PooledConnection<C> {
    pub(super) connection: C,
    opened: Instant,
    pub(super) messages: u32,
    /// The messages among them that the relay has refused.
    pub(super) refusals: u32,
}

struct IdleConnection<C> {
    pooled: PooledConnection<C>,
    since: Instant,
}

impl<C> PooledConnection<C> {
    pub(super) fn new(connection: C) -> Self {
        Self { connection, opened: Instant::now(), messages: 0, refusals: 0 }
    }

    pub(super) fn is_reused(&self) -> bool {
        self.messages > 0
    }
}

impl<C> Pool<C> {
    pub(super) fn new(limits: ConnectionLimits, relays: usize) -> Self {
        Self { limits, idle: (0..relays).map(|_| Mutex::default()).collect() }
    }

    /// Takes out the relay's connection that was used last.
    pub(super) fn acquire(&self, relay: usize) -> Option<PooledConnection<C>> {
        self.lock_idle(relay).pop().map(|idle| idle.pooled)
    }

    /// Keeps a connection after a transaction. Returns it if it may carry no further message.
    pub(super) fn release(&self, relay: usize, mut pooled: PooledConnection<C>) -> Option<C> {
        pooled.messages += 1;
        let since = Instant::now();
        let is_done = pooled.messages >= self.limits.messages || self.limits.idle.is_zero();
        if is_done {
            return Some(pooled.connection);
        }
        self.lock_idle(relay).push(IdleConnection { pooled, since });
        None
    }

    /// Whether the connection may carry a further message after the one that it begins now.
    pub(super) fn allows_another(&self, pooled: &PooledConnection<C>) -> bool {
        pooled.messages + 1 < self.limits.messages && pooled.opened.elapsed() < self.limits.age
    }

    pub(super) fn idle_count(&self, relay: usize) -> usize {
        self.lock_idle(relay).len()
    }

    /// Takes out the `count` connections that have been idle longest, and all that are past a limit. The caller closes
    /// them.
    pub(super) fn evict(&self, relay: usize, count: usize) -> Vec<C> {
        let mut nth = 0;
        let is_unwanted = |idle: &mut IdleConnection<C>| {
            nth += 1;
            nth <= count || idle.since.elapsed() >= self.limits.idle || idle.pooled.opened.elapsed() >= self.limits.age
        };
        self.lock_idle(relay).extract_if(.., is_unwanted).map(|idle| idle.pooled.connection).collect()
    }

    fn lock_idle(&self, relay: usize) -> MutexGuard<'_, Vec<IdleConnection<C>>> {
        self.idle[relay].locked()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::advance;

    use super::*;

    const LIMITS: ConnectionLimits =
        ConnectionLimits { messages: 3, age: Duration::from_secs(60), idle: Duration::from_secs(10) };

    fn evict_and_acquire(pool: &Pool<&'static str>) -> (Option<&'static str>, Vec<&'static str>) {
        let expired = pool.evict(0, 0);
        (pool.acquire(0).map(|pooled| pooled.connection), expired)
    }

    #[tokio::test(start_paused = true)]
    async fn the_connection_used_last_is_used_next_and_only_for_its_relay() {
        let pool = Pool::new(LIMITS, 2);
        assert_eq!(pool.release(0, PooledConnection::new("a")), None);
        assert_eq!(pool.release(0, PooledConnection::new("b")), None);
        assert_eq!(pool.release(1, PooledConnection::new("c")), None);
        assert_eq!(evict_and_acquire(&pool), (Some("b"), vec![]));
        assert_eq!(evict_and_acquire(&pool), (Some("a"), vec![]));
        assert_eq!(evict_and_acquire(&pool), (None, vec![]));
        assert_eq!(pool.evict(1, usize::MAX), ["c"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_ends_at_its_message_limit() {
        let pool = Pool::new(LIMITS, 1);
        let mut pooled = Some(PooledConnection::new("a"));
        for _ in 0..2 {
            assert_eq!(pool.release(0, pooled.take().unwrap_or_else(|| PooledConnection::new("none"))), None);
            pooled = pool.acquire(0);
        }
        assert_eq!(pooled.and_then(|pooled| pool.release(0, pooled)), Some("a"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_ends_idle_or_old() {
        let pool = Pool::new(LIMITS, 1);
        let _ = pool.release(0, PooledConnection::new("idle"));
        advance(Duration::from_secs(9)).await;
        let _ = pool.release(0, PooledConnection::new("kept"));
        advance(Duration::from_secs(1)).await;
        assert_eq!(pool.evict(0, 0), ["idle"]);
        let mut kept = pool.acquire(0);
        for _ in 0..2 {
            advance(Duration::from_secs(9)).await;
            let Some(mut pooled) = kept.take() else { break };
            pooled.messages = 0;
            assert_eq!(pool.release(0, pooled), None);
            kept = pool.acquire(0);
        }
        advance(LIMITS.age).await;
        assert_eq!(kept.and_then(|pooled| pool.release(0, pooled)), None);
        assert_eq!(evict_and_acquire(&pool), (None, vec!["kept"]));
    }
}
