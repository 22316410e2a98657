//! Keeps connections between requests, each for the one destination that it has served.
//!
//! A destination is its whole URL, or the URL that all resources of a receiver are below. So one receiver's response
//! can never be read as another's, even if one host serves both. The rules of an attempt still hold: the name is looked
//! up, every address of the answer is judged, and a kept connection is used only if it leads to one of them.
//!
//! A request that crosses the receiver's close is a failed attempt, because nothing is sent twice. So a connection is
//! kept beyond `keep_for` only if its receiver has announced that it keeps it too.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::{HeaderMap, Request};
use postrider_actors::Reason;
use tokio::runtime::Handle;
use tokio::task::{JoinHandle, unconstrained};
use tokio::time::Instant;

use super::address::PublicAddr;
use super::busy_servers::{CHECK_INTERVAL, take_close_request};
use super::exchange::{ExchangeError, Http1Connection, StreamingResponse};
use super::kept_connections::KeptConnection;
use super::last_request::set_connection_stale;
use crate::model::mutex::IgnorePoison;

/// The longest that a connection is used, however busy, because the certificate is verified only at its start.
const MAX_LIFETIME: Duration = Duration::from_secs(60);
/// The distance to the limit that a receiver has announced, so that this side closes first. It covers a round trip.
const CLOSE_MARGIN: Duration = Duration::from_secs(1);
/// A connection that fails after a shorter idle time did not fail because it was idle.
const MIN_IDLE_FOR_STALE: Duration = Duration::from_secs(1);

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
    /// The newest connection is last.
    by_destination: HashMap<String, Vec<IdleConnection>>,
    reaper: Option<JoinHandle<()>>,
}

struct IdleConnection {
    kept: KeptConnection,
    peer: SocketAddr,
    since: Instant,
    expires: Instant,
}

impl IdleConnections {
    /// Keeps a connection for `keep_for` after its last response, or for as long as its receiver announces, up to
    /// `max_idle`. Zero keeps none.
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
            let mut guard = ReuseGuard { pool: self, destination, idle, has_failed: true };
            let result = connection.exchange(request).await;
            guard.has_failed = matches!(result, Err(ExchangeError::Failed(Reason::Connection | Reason::Tls)));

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
        let connections = state.by_destination.get_mut(destination)?;

        loop {
            let newest = connections.pop()?;
            if addresses.iter().any(|address| address.socket_addr() == newest.peer)
                && newest.is_usable(now)
                && let Some(connection) = newest.kept.take()
            {
                return Some((connection, now - newest.since));
            }
        }
    }

    /// Keeps the connection if it can serve another request. `announced` is the [`announced_limit`] of its response.
    pub(super) fn put(&self, destination: String, mut connection: Http1Connection, announced: Option<Duration>) {
        let lifetime_left = MAX_LIFETIME.saturating_sub(connection.created_at().elapsed());
        let keep_for = announced.unwrap_or(self.0.keep_for).min(self.0.max_idle).min(lifetime_left);
        let peer = connection.peer();
        if keep_for.is_zero() || !connection.is_reusable() || take_close_request(peer) {
            return;
        }

        let Ok(runtime) = Handle::try_current() else { return };
        let Some(kept) = KeptConnection::new(connection) else { return };
        let mut state = self.0.state.locked();
        let since = Instant::now();
        let idle = IdleConnection { kept, peer, since, expires: since + keep_for };
        state.by_destination.entry(destination).or_default().push(idle);

        if state.reaper.as_ref().is_none_or(JoinHandle::is_finished) {
            let interval = CHECK_INTERVAL.min(self.0.max_idle / 4);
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

impl IdleConnection {
    fn is_usable(&self, now: Instant) -> bool {
        now < self.expires && self.kept.is_open() == Some(true)
    }
}

/// Handles a request that got no response on a kept connection. It does so when it drops, because a timeout drops the
/// request's future.
struct ReuseGuard<'a> {
    pool: &'a IdleConnections,
    destination: &'a str,
    idle: Duration,
    has_failed: bool,
}

impl Drop for ReuseGuard<'_> {
    fn drop(&mut self) {
        if !self.has_failed {
            return;
        }

        // The destination's other connections are older, and may be dead too.
        self.pool.0.state.locked().by_destination.remove(self.destination);
        // A busy receiver gets nearly all requests over kept connections, and an overload must shrink its window.
        if self.idle >= MIN_IDLE_FOR_STALE {
            set_connection_stale();
        }
    }
}

/// Closes connections that were kept too long, or whose worker a new one waits for. Ends when none is left, and with
/// the client.
async fn reap_stale(shared: Weak<PoolInner>, interval: Duration) {
    loop {
        tokio::time::sleep(interval).await;
        let Some(shared) = shared.upgrade() else { return };
        let mut state = shared.state.locked();
        let now = Instant::now();

        state.by_destination.retain(|_, connections| {
            connections.retain(|connection| connection.is_usable(now) && !take_close_request(connection.peer));
            keep_one_old_connection(connections, shared.keep_for, now);
            !connections.is_empty()
        });
        if state.by_destination.is_empty() {
            state.reaper = None;
            return;
        }
    }
}

/// A firewall may forget old connections, and a burst would then lose one attempt for each. A trickle needs only one.
fn keep_one_old_connection(connections: &mut Vec<IdleConnection>, keep_for: Duration, now: Instant) {
    let old = connections.partition_point(|connection| now - connection.since >= keep_for);
    connections.drain(..old.saturating_sub(1));
}

/// The longest time to keep a connection by `Keep-Alive: timeout=SECONDS` (RFC 2068 19.7.1.1). The parameter `max` is
/// not needed, because servers send `Connection: close` with their last response.
pub(super) fn announced_limit(headers: &HeaderMap) -> Option<Duration> {
    let lines = headers.get_all("keep-alive").into_iter().filter_map(|line| line.to_str().ok());
    let seconds = lines
        .flat_map(|line| line.split(','))
        .filter_map(|parameter| parameter.split_once('='))
        .filter(|(name, _)| name.trim().eq_ignore_ascii_case("timeout"))
        .filter_map(|(_, value)| value.trim().trim_matches('"').parse().ok())
        .min()?;

    let timeout = Duration::from_secs(seconds);
    Some(timeout.saturating_sub(CLOSE_MARGIN).max(timeout / 2))
}
