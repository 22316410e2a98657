//! Keeps connections between requests, each for the one destination that it has served.
//!
//! A destination is its whole URL, or the URL that all resources of a receiver are below. So one receiver's response
//! can never be read as another's, even if one host serves both. A kept connection is used only if it leads to an
//! address of the latest look-up, but it does not wait for a new one.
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
use tokio::task::{JoinHandle, unconstrained};
use tokio::time::Instant;

use super::busy_servers::{CHECK_INTERVAL, take_close_request};
use super::exchange::{ExchangeError, Http1Connection, StreamingResponse};
use super::kept_connections::KeptConnection;
use super::last_request::set_connection_stale;
use crate::model::mutex::IgnorePoison;

/// The longest that a connection is used, however busy, because its server may have moved, or lost its certificate.
const MAX_LIFETIME: Duration = Duration::from_secs(60);
/// The distance to the limit that a receiver has announced, so that this side closes first. It covers a round trip.
const CLOSE_MARGIN: Duration = Duration::from_secs(1);
/// A connection that fails after a shorter idle time did not fail because it was idle.
const MIN_IDLE_FOR_STALE: Duration = Duration::from_secs(1);
/// How often the name of a destination in use is looked up again. The resolver answers that from its cache, as long as
/// the time to live allows.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// The kept connections of a client.
pub(super) struct IdleConnections {
    limits: IdleLimits,
    state: Arc<Mutex<PoolState>>,
}

#[derive(Clone, Copy)]
struct IdleLimits {
    keep_for: Duration,
    max_idle: Duration,
}

#[derive(Default)]
struct PoolState {
    by_destination: HashMap<String, Arc<DestinationPool>>,
    reaper: Option<JoinHandle<()>>,
}

/// The kept connections to one destination, shared by the destination's requests and replies.
pub(super) struct DestinationPool {
    limits: IdleLimits,
    state: Mutex<DestinationState>,
}

#[derive(Default)]
struct DestinationState {
    /// The newest is last.
    connections: Vec<IdleConnection>,
    /// The result of the latest look-up that got an answer. `None` if that was refused.
    addresses: Option<Arc<[SocketAddr]>>,
    next_lookup_at: Option<Instant>,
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
        Self { limits: IdleLimits { keep_for, max_idle }, state: Arc::default() }
    }

    /// A new pool that keeps connections for up to `max_idle`.
    #[cfg(feature = "embed")]
    pub(super) fn extended_to(&self, max_idle: Duration) -> Self {
        Self::new(self.limits.keep_for, max_idle)
    }

    /// The pool of one destination. Call this within a runtime.
    pub(super) fn of(&self, destination: &str) -> Arc<DestinationPool> {
        let new_pool = || Arc::new(DestinationPool { limits: self.limits, state: Mutex::default() });
        if self.limits.max_idle.is_zero() {
            return new_pool();
        }

        let mut state = self.state.locked();
        if state.reaper.as_ref().is_none_or(JoinHandle::is_finished) {
            let interval = CHECK_INTERVAL.min(self.limits.max_idle / 4);
            // Beyond its budget, a task's reads would be pending, and closed connections would seem open.
            state.reaper = Some(tokio::spawn(unconstrained(reap_stale(Arc::downgrade(&self.state), interval))));
        }
        match state.by_destination.get(destination) {
            Some(known) => Arc::clone(known),
            None => Arc::clone(state.by_destination.entry(destination.to_owned()).or_insert_with(new_pool)),
        }
    }
}

impl DestinationPool {
    /// The addresses of the latest look-up, however old it is.
    pub(super) fn addresses(&self) -> Option<Arc<[SocketAddr]>> {
        self.state.locked().addresses.clone()
    }

    /// Notes the result of a look-up. From now on, only connections to these addresses are used.
    pub(super) fn set_addresses(&self, addresses: Option<Arc<[SocketAddr]>>) {
        let mut state = self.state.locked();
        state.addresses = addresses;
        state.next_lookup_at = Some(Instant::now() + LOOKUP_INTERVAL);
    }

    /// Whether the caller must look the name up again. If so, no other caller is asked until it has set the result.
    pub(super) fn take_due_lookup(&self) -> bool {
        self.state.locked().next_lookup_at.take_if(|at| *at <= Instant::now()).is_some()
    }

    /// Sends the request over a kept connection to one of `addresses`. [`ExchangeError::Unsent`] if there is none.
    pub(super) async fn exchange(
        &self,
        addresses: &[SocketAddr],
        mut request: Request<Full<Bytes>>,
    ) -> Result<StreamingResponse, ExchangeError> {
        while let Some((connection, idle)) = self.take(addresses) {
            let mut guard = ReuseGuard { pool: self, idle, has_failed: true };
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
    fn take(&self, addresses: &[SocketAddr]) -> Option<(Http1Connection, Duration)> {
        let mut state = self.state.locked();
        let now = Instant::now();

        loop {
            let newest = state.connections.pop()?;
            if addresses.contains(&newest.peer)
                && now < newest.expires
                && let Some(mut connection) = newest.kept.take()
                && connection.is_reusable()
            {
                return Some((connection, now - newest.since));
            }
        }
    }

    /// Keeps the connection if it can serve another request. `announced` is the [`announced_limit`] of its response.
    pub(super) fn put(&self, mut connection: Http1Connection, announced: Option<Duration>) {
        let since = Instant::now();
        let lifetime_left = MAX_LIFETIME.saturating_sub(since - connection.created_at());
        let keep_for = announced.unwrap_or(self.limits.keep_for).min(self.limits.max_idle).min(lifetime_left);
        let peer = connection.peer();
        if keep_for.is_zero() || !connection.is_reusable() || take_close_request(peer) {
            return;
        }

        if let Some(kept) = KeptConnection::new(connection) {
            self.state.locked().connections.push(IdleConnection { kept, peer, since, expires: since + keep_for });
        }
    }

    /// Closes the connections that were kept too long, or whose worker a new one waits for. False if none is left.
    fn reap(&self, now: Instant) -> bool {
        let connections = &mut self.state.locked().connections;
        connections.retain(|connection| connection.is_usable(now) && !take_close_request(connection.peer));
        keep_one_old_connection(connections, self.limits.keep_for, now);
        !connections.is_empty()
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
    pool: &'a DestinationPool,
    idle: Duration,
    has_failed: bool,
}

impl Drop for ReuseGuard<'_> {
    fn drop(&mut self) {
        if !self.has_failed {
            return;
        }

        // The destination's other connections are older, and may be dead too.
        self.pool.state.locked().connections.clear();
        // A busy receiver gets nearly all requests over kept connections, and an overload must shrink its window.
        if self.idle >= MIN_IDLE_FOR_STALE {
            set_connection_stale();
        }
    }
}

/// Closes stale connections, and forgets the destinations that have neither a connection nor a request. Ends when none
/// is left, and with the client.
async fn reap_stale(shared: Weak<Mutex<PoolState>>, interval: Duration) {
    loop {
        tokio::time::sleep(interval).await;
        let Some(shared) = shared.upgrade() else { return };
        let mut state = shared.locked();
        let now = Instant::now();

        state.by_destination.retain(|_, pool| {
            // This comes first, because a request may put its connection back just before it ends.
            let is_in_use = Arc::strong_count(pool) > 1;
            pool.reap(now) || is_in_use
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
