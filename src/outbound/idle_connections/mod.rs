//! Keeps connections between requests, each for the one destination that it has served.
//!
//! A destination is its whole URL, or the URL that all resources of a receiver are below. So one receiver's response
//! can never be read as another's, even if one host serves both. The rules of an attempt still hold: the name is looked
//! up, every address of the answer is judged, and a kept connection is used only if it leads to one of them.

mod limit;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use http_body_util::Full;
use hyper::Request;
use hyper::body::Bytes;
use postrider_actors::Reason;
use tokio::runtime::Handle;
use tokio::task::{JoinHandle, unconstrained};
use tokio::time::Instant;

pub(super) use self::limit::announced_limit;
use self::limit::{CLOSE_MARGIN, IdleLimit, MIN_IDLE_LIMIT};
use super::address::PublicAddr;
use super::exchange::{ExchangeError, Http1Connection, StreamingResponse};
use super::kept_connections::KeptConnection;
use super::last_request::set_connection_stale;
use crate::model::mutex::IgnorePoison;

/// The longest that a connection is used, however busy, because the certificate is verified only at its start.
const MAX_LIFETIME: Duration = Duration::from_secs(60);
/// A close is noticed within this time, so it must be well below [`CLOSE_MARGIN`].
const MAX_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A connection that was too old for a request stays for this time, to show that it could have served it. It stays no
/// longer, because a server that handles one connection at a time makes the new one wait.
const PROOF_DURATION: Duration = CLOSE_MARGIN.saturating_mul(2);

/// The kept connections, shared by a client and its replies.
#[derive(Clone)]
pub(super) struct IdleConnections(Arc<PoolInner>);

struct PoolInner {
    keep_for: Duration,
    max_idle: Duration,
    state: Mutex<PoolState>,
}

#[derive(Default)]
struct PoolState {
    by_destination: HashMap<String, DestinationPool>,
    reaper: Option<JoinHandle<()>>,
}

struct DestinationPool {
    /// The newest is last.
    connections: Vec<IdleConnection>,
    limit: IdleLimit,
    used_at: Instant,
}

struct IdleConnection {
    kept: KeptConnection,
    peer: SocketAddr,
    since: Instant,
    expires: Instant,
    is_limit_announced: bool,
}

impl IdleConnections {
    /// Uses a connection for `keep_for` after its last response, and for up to `max_idle` if its receiver is known to
    /// keep it. Zero keeps none.
    pub(super) fn new(keep_for: Duration, max_idle: Duration) -> Self {
        Self(Arc::new(PoolInner { keep_for, max_idle, state: Mutex::default() }))
    }

    /// A new pool that keeps connections for up to `max_idle`.
    #[cfg(feature = "embed")]
    pub(super) fn extended_to(&self, max_idle: Duration) -> Self {
        Self::new(self.0.keep_for, max_idle)
    }

    /// Sends the request over a kept connection to one of `addresses`. [`ExchangeError::Unsent`] if there is none.
    pub(super) async fn exchange(
        &self,
        destination: &str,
        addresses: &[PublicAddr],
        mut request: Request<Full<Bytes>>,
    ) -> Result<StreamingResponse, ExchangeError> {
        while let Some((connection, idle)) = self.take(destination, addresses) {
            let mut guard = ReuseGuard { pool: self, destination, idle, end: ReuseEnd::Silent };
            let result = connection.exchange(request).await;
            guard.end = match result {
                Err(ExchangeError::Failed(Reason::Connection | Reason::Tls)) => ReuseEnd::Broken,
                _ => ReuseEnd::Harmless,
            };

            match result {
                Err(ExchangeError::Unsent(unsent)) => request = *unsent,
                result => return result,
            }
        }
        Err(ExchangeError::Unsent(Box::new(request)))
    }

    /// Takes out a connection that is still open and on which the peer has sent nothing since, with its idle time.
    fn take(&self, destination: &str, addresses: &[PublicAddr]) -> Option<(Http1Connection, Duration)> {
        let mut state = self.0.state.locked();
        let now = Instant::now();
        let pool = state.by_destination.get_mut(destination)?;
        pool.used_at = now;

        loop {
            let mut newest = pool.connections.pop()?;
            let leads_there = addresses.iter().any(|address| address.socket_addr() == newest.peer);
            if !leads_there || !newest.check(&mut pool.limit, now) {
                continue;
            }

            let idle = now - newest.since;
            if idle >= pool.limit.usable_for(newest.is_limit_announced) {
                newest.expires = newest.expires.min(now + PROOF_DURATION);
                pool.connections = vec![newest];
                return None;
            }
            if let Some(connection) = newest.kept.take() {
                return Some((connection, idle));
            }
        }
    }

    /// Keeps the connection if it can serve another request. `announced` is the [`announced_limit`] of its response.
    pub(super) fn put(&self, destination: String, mut connection: Http1Connection, announced: Option<Duration>) {
        let lifetime_left = MAX_LIFETIME.saturating_sub(connection.created_at().elapsed());
        let max_idle = self.0.max_idle.min(lifetime_left).min(announced.unwrap_or(Duration::MAX));
        if max_idle.is_zero() || !connection.is_reusable() {
            return;
        }

        let peer = connection.peer();
        let Some(kept) = KeptConnection::new(connection) else { return };
        self.update(destination, |pool, now| {
            let expires = now + max_idle.min(pool.limit.after_failure(now).unwrap_or(Duration::MAX));
            let is_limit_announced = announced.is_some();
            pool.connections.push(IdleConnection { kept, peer, since: now, expires, is_limit_announced });
        });
    }

    /// Changes a destination's pool, which the reaper then watches. Does nothing outside a runtime.
    fn update(&self, destination: String, change: impl FnOnce(&mut DestinationPool, Instant)) {
        let Ok(runtime) = Handle::try_current() else { return };
        let mut state = self.0.state.locked();
        let now = Instant::now();

        let pool = state.by_destination.entry(destination).or_insert_with(|| DestinationPool {
            connections: Vec::new(),
            limit: IdleLimit::new(self.0.keep_for),
            used_at: now,
        });
        pool.used_at = now;
        change(pool, now);

        if state.reaper.as_ref().is_none_or(JoinHandle::is_finished) {
            let interval = MAX_CHECK_INTERVAL.min(self.0.max_idle / 4);
            // Beyond its budget, a task's reads would be pending, and closed connections would seem open.
            state.reaper = Some(runtime.spawn(unconstrained(reap_stale(Arc::downgrade(&self.0), interval))));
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

impl DestinationPool {
    /// A firewall may forget old connections, and a burst would then lose one attempt for each. A trickle needs only
    /// one.
    fn keep_one_old_connection(&mut self, keep_for: Duration, now: Instant) {
        let old = self.connections.partition_point(|connection| now - connection.since >= keep_for);
        self.connections.drain(..old.saturating_sub(1));
    }
}

impl IdleConnection {
    /// Whether the connection is worth keeping. `limit` learns from its state.
    fn check(&self, limit: &mut IdleLimit, now: Instant) -> bool {
        let Some(is_open) = self.kept.is_open() else { return false };
        if is_open {
            limit.observe_open(now - self.since, self.is_limit_announced);
        } else {
            limit.observe_close(now - self.since, self.is_limit_announced);
        }
        is_open && now < self.expires
    }
}

/// Learns from a request on a kept connection. It does so when it drops, because a timeout drops the request's future.
struct ReuseGuard<'a> {
    pool: &'a IdleConnections,
    destination: &'a str,
    idle: Duration,
    end: ReuseEnd,
}

enum ReuseEnd {
    /// The receiver has sent something, or the request was not written.
    Harmless,
    Broken,
    Silent,
}

impl Drop for ReuseGuard<'_> {
    fn drop(&mut self) {
        if matches!(self.end, ReuseEnd::Harmless) {
            return;
        }

        let mut is_stale = false;
        self.pool.update(self.destination.to_owned(), |pool, now| {
            // A busy receiver gets nearly all requests over kept connections, and an overload must shrink its window.
            // So a connection that was hardly idle is to blame only for the receiver's first broken one.
            let is_first_break = matches!(self.end, ReuseEnd::Broken) && pool.limit.after_failure(now).is_none();
            is_stale = self.idle >= MIN_IDLE_LIMIT || is_first_break;

            pool.connections.clear();
            if is_stale {
                pool.limit.observe_failure(self.idle, now);
            }
        });
        if is_stale {
            set_connection_stale();
        }
    }
}

/// Closes connections that were kept too long, and forgets unused destinations. Ends when none is left, and with the
/// client.
async fn reap_stale(shared: Weak<PoolInner>, interval: Duration) {
    loop {
        tokio::time::sleep(interval).await;
        let Some(shared) = shared.upgrade() else { return };
        let mut state = shared.state.locked();
        let now = Instant::now();

        state.by_destination.retain(|_, pool| {
            pool.connections.retain(|connection| connection.check(&mut pool.limit, now));
            pool.keep_one_old_connection(shared.keep_for, now);
            now - pool.used_at < shared.max_idle || pool.limit.after_failure(now).is_some()
        });
        if state.by_destination.is_empty() {
            state.reaper = None;
            return;
        }
    }
}
