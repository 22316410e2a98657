//! Lets a new connection have the server's worker that another connection of this process holds without need.
//!
//! A small server keeps a worker with each connection until the client closes it, and accepts no other meanwhile. A new
//! connection then waits behind an idle one until it times out. So a connection that has waited for a second asks that
//! one other to its address is closed, whichever URL and client that belongs to.
//!
//! The server or this process may also be slow at handshakes. Each close would then cause another slow handshake.
//! So a connection asks only once, and only if the server has accepted no other during that second.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use crate::model::mutex::IgnorePoison;

/// A server with a free worker accepts a connection well within this time.
const MAX_ACCEPT_WAIT: Duration = Duration::from_secs(1);
/// How often a connection that is not needed looks for requests to close.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(500);

static WAITERS: Mutex<BTreeMap<SocketAddr, Waiters>> = Mutex::new(BTreeMap::new());
/// For each server, the number of new connections, and when the last one got its answer.
static OPENING: Mutex<BTreeMap<SocketAddr, (usize, Instant)>> = Mutex::new(BTreeMap::new());

/// A new connection, until the server has answered it.
struct OpeningConnection {
    peer: SocketAddr,
    began_at: Instant,
}

impl OpeningConnection {
    fn new(peer: SocketAddr) -> Self {
        let began_at = Instant::now();
        let mut by_peer = OPENING.locked();
        let (count, _) = by_peer.entry(peer).or_insert((0, began_at));
        *count += 1;
        Self { peer, began_at }
    }

    /// The time from which the server seems to have no free worker, unless it answers a new connection before.
    fn stalls_at(&self) -> Instant {
        let answered_at = OPENING.locked().get(&self.peer).map(|(_, at)| *at);
        answered_at.map_or(self.began_at, |at| at.max(self.began_at)) + MAX_ACCEPT_WAIT
    }

    fn note_answer(&self) {
        OPENING.locked().entry(self.peer).and_modify(|(_, at)| *at = Instant::now());
    }
}

impl Drop for OpeningConnection {
    fn drop(&mut self) {
        let mut by_peer = OPENING.locked();
        if let Some((count @ 2.., at)) = by_peer.remove(&self.peer) {
            by_peer.insert(self.peer, (count - 1, at));
        }
    }
}

/// The connections that wait for one server. A close request belongs to none of them, because the server chooses
/// which connection gets a freed worker.
#[derive(Default)]
struct Waiters {
    count: usize,
    close_requests: usize,
}

struct WaitingConnection {
    peer: SocketAddr,
}

impl WaitingConnection {
    fn new(peer: SocketAddr) -> Self {
        let mut by_peer = WAITERS.locked();
        let waiters = by_peer.entry(peer).or_default();
        waiters.count += 1;
        waiters.close_requests += 1;
        Self { peer }
    }
}

impl Drop for WaitingConnection {
    fn drop(&mut self) {
        let mut by_peer = WAITERS.locked();
        if let Some(Waiters { count: count @ 2.., close_requests }) = by_peer.remove(&self.peer) {
            by_peer.insert(self.peer, Waiters { count: count - 1, close_requests: close_requests.min(count - 1) });
        }
    }
}

/// Runs the `first_step` on a new connection to `peer` that needs the server's answer.
pub(super) async fn wait_for_worker<T>(peer: SocketAddr, first_step: impl Future<Output = T>) -> T {
    let opening = OpeningConnection::new(peer);
    let mut first_step = std::pin::pin!(async {
        let result = first_step.await;
        opening.note_answer();
        result
    });

    while Instant::now() < opening.stalls_at() {
        if let Ok(result) = timeout_at(opening.stalls_at(), &mut first_step).await {
            return result;
        }
    }

    let _waiting = WaitingConnection::new(peer);
    first_step.await
}

/// Whether a new connection to `peer` waits for a worker. If so, the caller must close its own.
pub(super) fn take_close_request(peer: SocketAddr) -> bool {
    let mut by_peer = WAITERS.locked();
    let Some(waiters) = by_peer.get_mut(&peer).filter(|waiters| waiters.close_requests > 0) else { return false };
    waiters.close_requests -= 1;
    true
}

/// Returns when the caller must close its connection to `peer`.
pub(super) async fn wait_for_close_request(peer: SocketAddr) {
    while !take_close_request(peer) {
        sleep(CHECK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_waiting_connection_asks_for_one_close_at_its_own_address_however_long_it_waits() {
        let [peer, other] = [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let checks = async {
            sleep(MAX_ACCEPT_WAIT / 2).await;
            assert!(!take_close_request(peer));

            sleep(MAX_ACCEPT_WAIT).await;
            assert_eq!([other, peer].map(take_close_request), [false, true]);
            sleep(MAX_ACCEPT_WAIT * 3).await;
            assert!(!take_close_request(peer));
        };
        wait_for_worker(peer, checks).await;

        // A connection that was served takes its request back.
        wait_for_worker(peer, sleep(MAX_ACCEPT_WAIT * 2)).await;
        assert!(!take_close_request(peer));
    }

    #[tokio::test(start_paused = true)]
    async fn no_connection_asks_for_a_close_while_its_server_keeps_accepting_others() {
        let peer = SocketAddr::from(([127, 0, 0, 1], 4));
        let checks = async {
            for _ in 0..5 {
                wait_for_worker(peer, sleep(MAX_ACCEPT_WAIT * 3 / 4)).await;
                assert!(!take_close_request(peer));
            }

            sleep(MAX_ACCEPT_WAIT * 5 / 4).await;
            assert!(take_close_request(peer));
        };
        wait_for_worker(peer, checks).await;
    }

    #[test]
    fn a_request_stays_for_each_waiting_connection_whichever_the_server_accepts_first() {
        let peer = SocketAddr::from(([127, 0, 0, 1], 3));
        let [_first, second] = [(); 2].map(|()| WaitingConnection::new(peer));
        assert!(take_close_request(peer));

        drop(second);
        assert_eq!([peer; 2].map(take_close_request), [true, false]);
    }
}
