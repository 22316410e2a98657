//! Receivers in memory, 25 ms away, under a paused clock.

#![allow(clippy::unwrap_used)]

use std::sync::atomic::{AtomicUsize, Ordering};

use postrider_actors::Verdict;
use postrider_actors::internal::with_own_report;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::{sleep, timeout};

use super::*;
use crate::model::receiver_signal::ReceiverSignal;
use crate::outbound::Reply;

const ONE_WAY: Duration = Duration::from_millis(25);
const SEND_TIMEOUT: Duration = Duration::from_secs(10);
const DESTINATION: &str = "https://receiver.example/";

/// The end of a connection that was idle for too long.
#[derive(Clone, Copy)]
enum IdleEnd {
    Close,
    /// The next request gets a reset.
    Reset,
    /// The next request gets nothing.
    Silence,
}

#[derive(Clone, Copy)]
struct Server {
    idle_limit: Duration,
    end: IdleEnd,
    header: &'static str,
}

impl Server {
    const fn new(seconds: u64, end: IdleEnd, header: &'static str) -> Self {
        Self { idle_limit: Duration::from_secs(seconds), end, header }
    }

    /// Times are those at the client's end, where a request is too late one round trip before the close arrives.
    async fn serve(self, mut stream: DuplexStream, open: Arc<()>) {
        let _open = open;
        let mut request = [0; 1024];
        let mut since = Instant::now();

        loop {
            let closes = matches!(self.end, IdleEnd::Close);
            let wait = if closes { self.idle_limit } else { Duration::MAX };
            let Ok(Ok(1..)) = timeout(wait, stream.read(&mut request)).await else { return };
            if since.elapsed() + 2 * ONE_WAY >= self.idle_limit {
                break;
            }

            sleep(2 * ONE_WAY).await;
            let response = format!("HTTP/1.1 204 No Content\r\n{}\r\n", self.header);
            stream.write_all(response.as_bytes()).await.unwrap();
            since = Instant::now();
        }

        if matches!(self.end, IdleEnd::Silence) {
            let _ = stream.read(&mut request).await;
        }
    }
}

struct World {
    pool: IdleConnections,
    server: Server,
    handshakes: AtomicUsize,
    /// Each connection has a clone while the server serves it.
    open: Arc<()>,
}

impl World {
    fn new(server: Server) -> Self {
        Self::keeping(55, server)
    }

    fn keeping(seconds: u64, server: Server) -> Self {
        let pool = IdleConnections::new(Duration::from_secs(4), Duration::from_secs(seconds));
        Self { pool, server, handshakes: AtomicUsize::new(0), open: Arc::new(()) }
    }

    fn open_connections(&self) -> usize {
        Arc::strong_count(&self.open) - 1
    }

    async fn post(&self) -> Result<(), Reason> {
        let peer = SocketAddr::from(([127, 0, 0, 1], 443));
        let pool = self.pool.of(DESTINATION);

        let mut result = pool.exchange(&[peer], Request::default()).await;
        if let Err(ExchangeError::Unsent(request)) = result {
            self.handshakes.fetch_add(1, Ordering::Relaxed);
            let (near, far) = tokio::io::duplex(1024);
            tokio::spawn(self.server.serve(far, Arc::clone(&self.open)));
            result = Http1Connection::new(near, peer).await?.exchange(*request).await;
        }

        let response = result.map_err(|_| Reason::Connection)?;
        Reply::new(response, Instant::now(), Some(pool)).map(drop)
    }

    async fn attempt(&self) -> ReceiverSignal {
        let (result, last) = with_own_report(async { timeout(SEND_TIMEOUT, self.post()).await }).await;
        let verdict = match result.unwrap_or(Err(Reason::Timeout)) {
            Ok(()) => Verdict::Succeeded,
            Err(reason) => Verdict::Retry { reason, wait: Duration::ZERO, owner_waits: None },
        };
        ReceiverSignal::from_verdict(&verdict, last.was_sent == Some(true), last.was_connection_stale)
    }

    /// Makes attempts with a gap of so many milliseconds after each.
    async fn send(&self, count: usize, gap: u64) -> Counts {
        let before = self.handshakes.load(Ordering::Relaxed);
        let mut failures = 0;
        for _ in 0..count {
            failures += usize::from(self.attempt().await != ReceiverSignal::Accepted);
            sleep(Duration::from_millis(gap)).await;
        }
        Counts { handshakes: self.handshakes.load(Ordering::Relaxed) - before, failures }
    }
}

#[derive(Debug, PartialEq, Eq)]
struct Counts {
    handshakes: usize,
    failures: usize,
}

#[tokio::test(start_paused = true)]
async fn a_receiver_that_announces_a_long_limit_needs_one_handshake_a_minute() {
    let world = World::new(Server::new(75, IdleEnd::Close, "Keep-Alive: timeout=75\r\n"));
    assert_eq!(world.send(6, 10_000).await, Counts { handshakes: 1, failures: 0 });
    assert_eq!(world.send(6, 10_000).await, Counts { handshakes: 1, failures: 0 });
}

#[tokio::test(start_paused = true)]
async fn the_connection_to_a_receiver_that_announces_nothing_is_closed_after_keep_for() {
    let world = World::new(Server::new(75, IdleEnd::Close, ""));
    assert_eq!(world.send(3, 3900).await, Counts { handshakes: 1, failures: 0 });
    assert_eq!(world.send(3, 5000).await, Counts { handshakes: 2, failures: 0 });
    assert_eq!(world.open_connections(), 0);
    assert!(world.pool.state.locked().by_destination.is_empty());
}

#[tokio::test(start_paused = true)]
async fn keep_for_stays_the_limit_of_a_client_that_keeps_nothing_longer() {
    let world = World::keeping(4, Server::new(75, IdleEnd::Close, "Keep-Alive: timeout=75\r\n"));
    assert_eq!(world.send(3, 4000).await, Counts { handshakes: 3, failures: 0 });
    assert_eq!(world.send(3, 3900).await, Counts { handshakes: 1, failures: 0 });
}

#[tokio::test(start_paused = true)]
async fn no_attempt_fails_at_any_gap_around_a_receivers_limit() {
    let announcing = [(1, "Keep-Alive: timeout=1\r\n"), (5, "Keep-Alive: timeout=5, max=100\r\n")];
    for (seconds, header) in [(5, ""), (7, ""), (20, "")].into_iter().chain(announcing) {
        for gap in (seconds * 1000 - 200..seconds * 1000 + 100).step_by(20) {
            let world = World::new(Server::new(seconds, IdleEnd::Close, header));
            assert_eq!(world.send(4, gap).await.failures, 0, "{seconds} s, {header:?}, gap {gap} ms");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_forgotten_connection_costs_one_attempt_that_says_nothing_about_the_receiver() {
    for end in [IdleEnd::Reset, IdleEnd::Silence] {
        let world = World::new(Server::new(8, end, "Keep-Alive: timeout=75\r\n"));
        tokio::join!(world.attempt(), world.attempt(), world.attempt());
        sleep(Duration::from_secs(30)).await;

        let burst = <[_; 3]>::from(tokio::join!(world.attempt(), world.attempt(), world.attempt()));
        assert_eq!(burst, [ReceiverSignal::NotContacted, ReceiverSignal::Accepted, ReceiverSignal::Accepted]);
        assert_eq!(world.send(5, 3000).await.failures, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_timeout_or_a_reset_on_a_busy_connection_counts_against_the_receiver() {
    let attempt_after_a_short_gap = async |end| {
        let world = World::new(Server { idle_limit: Duration::from_millis(500), end, header: "" });
        world.send(1, 600).await;
        world.attempt().await
    };

    assert_eq!(attempt_after_a_short_gap(IdleEnd::Silence).await, ReceiverSignal::Strained);
    assert_ne!(attempt_after_a_short_gap(IdleEnd::Reset).await, ReceiverSignal::NotContacted);
}

#[test]
fn the_shortest_valid_timeout_of_keep_alive_counts_with_a_margin() {
    let limit = |lines: &[&str]| {
        let headers = lines.iter().map(|line| ("keep-alive".parse().unwrap(), line.parse().unwrap())).collect();
        announced_limit(&headers).map(|limit| limit.as_millis())
    };

    assert_eq!(limit(&["timeout=5, max=100"]), Some(4000));
    assert_eq!(limit(&["max=3 , Timeout = \"75\""]), Some(74_000));
    assert_eq!(limit(&["timeout=60", "timeout=1"]), Some(500));
    assert_eq!(limit(&["timeout=0"]), Some(0));
    for unusable in ["", "max=5", "timeout", "timeout=-1", "timeout=soon", "timeout=99999999999999999999"] {
        assert_eq!(limit(&[unusable]), None, "{unusable}");
    }
}
