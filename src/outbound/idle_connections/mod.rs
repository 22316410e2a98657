//! Keeps connections for a moment, each for the one destination that it has served.
//!
//! A destination is its whole URL, or the URL that all resources of a receiver are below. So one receiver's response can
//! never be read as another's, even if one host serves both. The rules of an attempt still hold: the name is looked up,
//! every address of the answer is judged, and a kept connection is used only if it leads to one of them.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Mutex, Weak};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::address::PublicAddr;
use super::exchange::Http1Connection;
use crate::model::mutex::IgnorePoison;
use crate::outbound::open_files::max_idle_connections;

/// The longest that a connection is used, however busy, because the certificate is verified only at its start.
const MAX_LIFETIME: Duration = Duration::from_secs(60);
/// The most connections that the process keeps, for all clients and destinations together.
const MAX_IDLE_CONNECTIONS: usize = 1024;

/// Each connection that outlasts its attempt has one of these permits.
static IDLE_PERMITS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(max_kept_connections()));

pub(super) fn max_kept_connections() -> usize {
    MAX_IDLE_CONNECTIONS.min(max_idle_connections())
}

/// Counts a connection that outlasts its attempt. `None` if the process has too many.
pub(super) fn try_reserve_connection() -> Option<SemaphorePermit<'static>> {
    IDLE_PERMITS.try_acquire().ok()
}

/// The kept connections, shared by a client and its replies.
#[derive(Clone)]
pub(super) struct IdleConnections(Arc<PoolInner>);

struct PoolInner {
    idle_timeout: Duration,
    state: Mutex<PoolState>,
}

#[derive(Default)]
struct PoolState {
    by_destination: HashMap<String, Vec<IdleConnection>>,
    reaper: Option<JoinHandle<()>>,
}

struct IdleConnection {
    connection: Http1Connection,
    since: Instant,
    _permit: SemaphorePermit<'static>,
}

impl IdleConnections {
    /// Keeps each connection for `idle_timeout` after its last response. Zero keeps none.
    pub(super) fn new(idle_timeout: Duration) -> Self {
        Self(Arc::new(PoolInner { idle_timeout, state: Mutex::default() }))
    }

    /// Takes out a connection to one of `addresses` that is still open and on which the peer has sent nothing since.
    pub(super) fn take(&self, destination: &str, addresses: &[PublicAddr]) -> Option<Http1Connection> {
        let mut state = self.0.state.locked();
        let idle = state.by_destination.get_mut(destination)?;
        let mut found = None;
        while found.is_none() {
            let Some(mut last) = idle.pop() else { break };
            let leads_there = addresses.iter().any(|address| address.socket_addr() == last.connection.peer());
            if leads_there && last.is_fresh(self.0.idle_timeout) && last.connection.is_reusable() {
                found = Some(last.connection);
            }
        }
        if idle.is_empty() {
            state.by_destination.remove(destination);
        }
        found
    }

    /// Keeps the connection if it can serve another request.
    pub(super) fn put(&self, destination: String, mut connection: Http1Connection) {
        let Ok(runtime) = Handle::try_current() else { return };
        if self.0.idle_timeout.is_zero()
            || connection.created_at().elapsed() >= MAX_LIFETIME
            || !connection.is_reusable()
        {
            return;
        }
        let Some(_permit) = try_reserve_connection() else { return };
        let mut state = self.0.state.locked();
        state.by_destination.entry(destination).or_default().push(IdleConnection {
            connection,
            since: Instant::now(),
            _permit,
        });
        if state.reaper.as_ref().is_none_or(JoinHandle::is_finished) {
            state.reaper = Some(runtime.spawn(reap_stale(Arc::downgrade(&self.0))));
        }
    }
}

impl Drop for PoolState {
    fn drop(&mut self) {
        if let Some(reaper) = &self.reaper {
            reaper.abort();
        }
    }
}

impl IdleConnection {
    fn is_fresh(&self, idle_timeout: Duration) -> bool {
        self.since.elapsed() < idle_timeout && self.connection.created_at().elapsed() < MAX_LIFETIME
    }
}

/// Closes connections that were kept too long. Ends when none is left, and with the client.
async fn reap_stale(shared: Weak<PoolInner>) {
    loop {
        let Some(wait) = shared.upgrade().map(|shared| shared.idle_timeout / 4) else { return };
        tokio::time::sleep(wait).await;
        let Some(shared) = shared.upgrade() else { return };
        let mut state = shared.state.locked();
        for idle in state.by_destination.values_mut() {
            idle.retain_mut(|idle| idle.is_fresh(shared.idle_timeout) && idle.connection.is_reusable());
        }
        state.by_destination.retain(|_, idle| !idle.is_empty());
        if state.by_destination.is_empty() {
            state.reaper = None;
            return;
        }
    }
}
