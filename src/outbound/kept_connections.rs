//! Limits the connections that outlast their attempts, for all clients of the process together.
//!
//! The idle ones all lie here, the oldest first. So a client can close the oldest one to make room, even if that
//! belongs to another client.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, Mutex};
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use super::exchange::Http1Connection;
use super::open_files::max_idle_connections;
use crate::model::mutex::IgnorePoison;

/// Unread bodies take up to 512 of these. The others must be as many as the slots of webhooks, or a backlog would need
/// new handshakes all the time.
const MAX_KEPT_CONNECTIONS: usize = 2560;
/// An idle connection evicts none that was used more lately. If more receivers take turns than the pool holds, each
/// connection would otherwise be evicted just before its next use.
const MIN_IDLE_FOR_EVICTION: Duration = Duration::from_secs(4);

static OF_PROCESS: LazyLock<KeptConnections> = LazyLock::new(|| KeptConnections::new(max_kept_connections()));

pub(super) fn max_kept_connections() -> usize {
    MAX_KEPT_CONNECTIONS.min(max_idle_connections())
}

/// Counts a connection that outlasts its attempt. `None` if the process has too many, and none of them is idle.
pub(super) fn try_reserve_connection() -> Option<SemaphorePermit<'static>> {
    OF_PROCESS.try_reserve(Duration::ZERO)
}

struct KeptConnections {
    permits: Semaphore,
    next_number: AtomicU64,
    idle: Mutex<BTreeMap<u64, IdleEntry>>,
}

struct IdleEntry {
    connection: Http1Connection,
    since: Instant,
    permit: SemaphorePermit<'static>,
}

/// The right to an idle connection, unless that was evicted. Dropping it closes the connection.
pub(super) struct KeptConnection {
    kept_in: &'static KeptConnections,
    number: u64,
}

impl KeptConnections {
    fn new(capacity: usize) -> Self {
        Self { permits: Semaphore::new(capacity), next_number: AtomicU64::new(0), idle: Mutex::default() }
    }

    fn try_reserve(&'static self, min_idle_for_eviction: Duration) -> Option<SemaphorePermit<'static>> {
        if let Ok(permit) = self.permits.try_acquire() {
            return Some(permit);
        }

        let mut idle = self.idle.locked();
        let oldest = idle.first_entry().filter(|oldest| oldest.get().since.elapsed() >= min_idle_for_eviction)?;
        Some(oldest.remove().permit)
    }

    fn keep(&'static self, connection: Http1Connection) -> Option<KeptConnection> {
        let permit = self.try_reserve(MIN_IDLE_FOR_EVICTION)?;
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        self.idle.locked().insert(number, IdleEntry { connection, since: Instant::now(), permit });
        Some(KeptConnection { kept_in: self, number })
    }
}

impl KeptConnection {
    /// `None` if there is no room.
    pub(super) fn new(connection: Http1Connection) -> Option<Self> {
        OF_PROCESS.keep(connection)
    }

    /// Whether the peer has neither closed the connection nor sent anything. `None` if it was evicted.
    pub(super) fn is_open(&self) -> Option<bool> {
        self.kept_in.idle.locked().get_mut(&self.number).map(|entry| entry.connection.is_reusable())
    }

    /// `None` if it was evicted, or taken before.
    pub(super) fn take(&self) -> Option<Http1Connection> {
        self.kept_in.idle.locked().remove(&self.number).map(|entry| entry.connection)
    }
}

impl Drop for KeptConnection {
    fn drop(&mut self) {
        drop(self.take());
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    async fn connection() -> Http1Connection {
        Http1Connection::new(tokio::io::duplex(1).0, ([127, 0, 0, 1], 443).into()).await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_pool_evicts_its_oldest_connection_but_none_that_is_busy_or_reads_a_body() {
        static POOL: LazyLock<KeptConnections> = LazyLock::new(|| KeptConnections::new(2));
        let oldest = POOL.keep(connection().await).unwrap();
        let second = POOL.keep(connection().await).unwrap();
        assert!(POOL.keep(connection().await).is_none());

        tokio::time::advance(MIN_IDLE_FOR_EVICTION).await;
        let third = POOL.keep(connection().await).unwrap();
        assert!(oldest.is_open().is_none() && second.is_open().is_some());

        let _first_body = POOL.try_reserve(Duration::ZERO).unwrap();
        assert!(second.is_open().is_none() && third.is_open().is_some());

        let _second_body = POOL.try_reserve(Duration::ZERO).unwrap();
        assert!(POOL.keep(connection().await).is_none());
    }
}
