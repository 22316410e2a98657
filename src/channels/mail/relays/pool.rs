//! Keeps connections between two messages.

use std::sync::{Mutex, MutexGuard};

use tokio::time::Instant;

use super::config::ConnectionLimits;
use crate::model::mutex::IgnorePoison;

/// The idle connections of each relay. A connection is either here or lent to a single transaction. A transaction that
/// is dropped drops its connection too.
pub(super) struct Pool<C> {
    limits: ConnectionLimits,
    idle: Vec<Mutex<Vec<Idle<C>>>>,
}

/// A connection with its age and the number of messages that it has carried.
pub(super) struct PooledConnection<C> {
    pub(super) connection: C,
    opened: Instant,
    pub(super) messages: u32,
    /// The messages among them that the relay has refused.
    pub(super) refusals: u32,
}

struct Idle<C> {
    lent: PooledConnection<C>,
    since: Instant,
}

impl<C> PooledConnection<C> {
    /// A connection that has just been made.
    pub(super) fn fresh(connection: C) -> Self {
        Self { connection, opened: Instant::now(), messages: 0, refusals: 0 }
    }

    pub(super) fn was_kept(&self) -> bool {
        self.messages > 0
    }
}

impl<C> Pool<C> {
    pub(super) fn new(limits: ConnectionLimits, relays: usize) -> Self {
        Self { limits, idle: (0..relays).map(|_| Mutex::default()).collect() }
    }

    /// Takes out the relay's connection that was used last.
    pub(super) fn take(&self, relay: usize) -> Option<PooledConnection<C>> {
        self.of(relay).pop().map(|one| one.lent)
    }

    /// Keeps a connection after a transaction. Returns it if it may carry no further message.
    pub(super) fn give_back(&self, relay: usize, mut lent: PooledConnection<C>) -> Option<C> {
        lent.messages += 1;
        let since = Instant::now();
        let is_done = lent.messages >= self.limits.messages || self.limits.idle.is_zero();
        if is_done {
            return Some(lent.connection);
        }
        self.of(relay).push(Idle { lent, since });
        None
    }

    pub(super) fn idle(&self, relay: usize) -> usize {
        self.of(relay).len()
    }

    /// Takes out the `count` connections that have been idle longest, and all that are past a limit. The caller closes them.
    pub(super) fn shed(&self, relay: usize, count: usize) -> Vec<C> {
        let mut nth = 0;
        let is_unwanted = |one: &mut Idle<C>| {
            nth += 1;
            nth <= count || one.since.elapsed() >= self.limits.idle || one.lent.opened.elapsed() >= self.limits.age
        };
        self.of(relay).extract_if(.., is_unwanted).map(|one| one.lent.connection).collect()
    }

    fn of(&self, relay: usize) -> MutexGuard<'_, Vec<Idle<C>>> {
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

    fn taken(pool: &Pool<&'static str>) -> (Option<&'static str>, Vec<&'static str>) {
        let expired = pool.shed(0, 0);
        (pool.take(0).map(|lent| lent.connection), expired)
    }

    #[tokio::test(start_paused = true)]
    async fn the_connection_used_last_is_used_next_and_only_for_its_relay() {
        let pool = Pool::new(LIMITS, 2);
        assert_eq!(pool.give_back(0, PooledConnection::fresh("a")), None);
        assert_eq!(pool.give_back(0, PooledConnection::fresh("b")), None);
        assert_eq!(pool.give_back(1, PooledConnection::fresh("c")), None);
        assert_eq!(taken(&pool), (Some("b"), vec![]));
        assert_eq!(taken(&pool), (Some("a"), vec![]));
        assert_eq!(taken(&pool), (None, vec![]));
        assert_eq!(pool.shed(1, usize::MAX), ["c"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_ends_at_its_message_limit() {
        let pool = Pool::new(LIMITS, 1);
        let mut lent = Some(PooledConnection::fresh("a"));
        for _ in 0..2 {
            assert_eq!(pool.give_back(0, lent.take().unwrap_or_else(|| PooledConnection::fresh("none"))), None);
            lent = pool.take(0);
        }
        assert_eq!(lent.and_then(|lent| pool.give_back(0, lent)), Some("a"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_ends_idle_or_old() {
        let pool = Pool::new(LIMITS, 1);
        let _ = pool.give_back(0, PooledConnection::fresh("idle"));
        advance(Duration::from_secs(9)).await;
        let _ = pool.give_back(0, PooledConnection::fresh("kept"));
        advance(Duration::from_secs(1)).await;
        assert_eq!(pool.shed(0, 0), ["idle"]);
        let mut kept = pool.take(0);
        for _ in 0..2 {
            advance(Duration::from_secs(9)).await;
            let Some(mut lent) = kept.take() else { break };
            lent.messages = 0;
            assert_eq!(pool.give_back(0, lent), None);
            kept = pool.take(0);
        }
        advance(LIMITS.age).await;
        assert_eq!(kept.and_then(|lent| pool.give_back(0, lent)), None);
        assert_eq!(taken(&pool), (None, vec!["kept"]));
    }
}
