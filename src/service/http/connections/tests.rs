//! Tests the limits with fast, slow and silent clients on 127.0.0.1.

#![allow(clippy::unwrap_used, clippy::expect_used)]

use std::net::SocketAddr;

use axum::routing::{get, post};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::*;

/// A wait that takes longer than this would never end.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);
const LONG_TIMEOUT: Duration = Duration::from_secs(3600);
const SHORT_TIMEOUT: Duration = Duration::from_millis(200);
const LENIENT_LIMITS: HttpServerLimits = HttpServerLimits {
    head_timeout: LONG_TIMEOUT,
    body_timeout: LONG_TIMEOUT,
    idle_timeout: LONG_TIMEOUT,
    max_idle_connections: 100,
};
const GET_REQUEST: &[u8] = b"GET / HTTP/1.1\r\nhost: x\r\n\r\n";

struct TestServer {
    address: SocketAddr,
    shutdown: CancellationToken,
    serving: JoinHandle<()>,
    /// Notified when a request for `/slow` has arrived.
    slow_requested: Arc<Notify>,
    finish_slow: Arc<Notify>,
}

impl TestServer {
    async fn start(limits: HttpServerLimits) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, shutdown) = (listener.local_addr().unwrap(), CancellationToken::new());
        let (slow_requested, finish_slow) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
        let (was_asked, may_go) = (Arc::clone(&slow_requested), Arc::clone(&finish_slow));
        let slow = async move || {
            was_asked.notify_one();
            may_go.notified().await;
            "slow"
        };
        let router = Router::new()
            .route("/", get(async || "hello"))
            .route("/slow", get(slow))
            .route("/body", post(async |body: String| body));
        let serving = tokio::spawn(serve(listener, router, limits, shutdown.clone()));
        Self { address, shutdown, serving, slow_requested, finish_slow }
    }

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.unwrap()
    }

    /// A connection that has received one response and waits for that of `/slow`.
    async fn start_slow_request(&self) -> TcpStream {
        let mut client = self.connect().await;
        client.write_all(GET_REQUEST).await.unwrap();
        read_until(&mut client, "hello").await;
        client.write_all(b"GET /slow HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
        timeout(TEST_TIMEOUT, self.slow_requested.notified()).await.unwrap();
        client
    }
}

async fn read_until(stream: &mut TcpStream, suffix: &str) -> String {
    let (mut text, mut bytes) = (String::new(), [0; 1024]);
    while !text.ends_with(suffix) {
        let count = timeout(TEST_TIMEOUT, stream.read(&mut bytes)).await.unwrap().unwrap();
        assert!(count > 0, "closed after {text:?}");
        text.push_str(std::str::from_utf8(&bytes[..count]).unwrap());
    }
    text
}

/// Waits until the server closes the connection, and returns the text that was left to read.
async fn read_until_closed(stream: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    let _ = timeout(TEST_TIMEOUT, stream.read_to_end(&mut bytes)).await.expect("the connection is kept"); // a reset closes too
    String::from_utf8(bytes).unwrap()
}

/// Runs `work` while the clock stands still, so that no limit ends it on a slow machine.
async fn with_paused_clock<T>(work: impl Future<Output = T>) -> T {
    tokio::time::pause();
    // A paused clock jumps to the next timer, unless a blocking task is running.
    let (_working, ended) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || ended.recv_timeout(TEST_TIMEOUT));
    let result = work.await;
    tokio::time::resume();
    result
}

#[tokio::test]
async fn a_client_that_sends_no_whole_head_in_time_is_cut_off_however_busy_it_is() {
    let server = TestServer::start(HttpServerLimits { head_timeout: SHORT_TIMEOUT, ..LENIENT_LIMITS }).await;
    assert_eq!(read_until_closed(&mut server.connect().await).await, "", "one that says nothing");
    for first_asks in [false, true] {
        let mut client = with_paused_clock(async {
            let mut client = server.connect().await;
            if first_asks {
                client.write_all(GET_REQUEST).await.unwrap();
                read_until(&mut client, "hello").await;
            }
            client.write_all(b"GET / HTTP/1.1\r\nx: ").await.unwrap();
            client
        })
        .await;
        let trickle = async {
            while client.write_all(b"y").await.is_ok() {
                sleep(SHORT_TIMEOUT / 20).await;
            }
        };
        timeout(TEST_TIMEOUT, trickle).await.expect("the connection is kept");
    }
}

#[tokio::test]
async fn a_body_that_takes_too_long_ends_the_request() {
    let server = TestServer::start(HttpServerLimits { body_timeout: SHORT_TIMEOUT, ..LENIENT_LIMITS }).await;
    let mut client = server.connect().await;
    client.write_all(b"POST /body HTTP/1.1\r\nhost: x\r\ncontent-length: 9\r\n\r\nhalf").await.unwrap();
    assert!(read_until_closed(&mut client).await.starts_with("HTTP/1.1 400 "));
}

#[tokio::test]
async fn an_idle_connection_is_closed_after_its_time_and_serves_until_then() {
    let server = TestServer::start(HttpServerLimits { idle_timeout: SHORT_TIMEOUT, ..LENIENT_LIMITS }).await;
    let mut client = server.connect().await;
    with_paused_clock(async {
        for _ in 0..3 {
            client.write_all(GET_REQUEST).await.unwrap();
            read_until(&mut client, "hello").await;
        }
    })
    .await;
    assert_eq!(read_until_closed(&mut client).await, "");
}

#[tokio::test]
async fn the_idle_limit_closes_the_oldest_connection_and_spares_requests_in_flight() {
    let server = TestServer::start(HttpServerLimits { max_idle_connections: 2, ..LENIENT_LIMITS }).await;
    let mut in_flight = server.start_slow_request().await;
    let mut idle = Vec::new();
    for _ in 0..4 {
        let mut client = server.connect().await;
        client.write_all(GET_REQUEST).await.unwrap();
        read_until(&mut client, "hello").await;
        idle.push(client);
    }
    for closed in &mut idle[..2] {
        assert_eq!(read_until_closed(closed).await, "");
    }
    for kept in &mut idle[2..] {
        kept.write_all(GET_REQUEST).await.unwrap();
        read_until(kept, "hello").await;
    }
    server.finish_slow.notify_one();
    read_until(&mut in_flight, "slow").await;
}

#[tokio::test]
async fn shutdown_waits_only_for_requests_in_flight() {
    let server = TestServer::start(LENIENT_LIMITS).await;
    let (mut silent, mut idle, mut in_flight) =
        (server.connect().await, server.connect().await, server.start_slow_request().await);
    idle.write_all(GET_REQUEST).await.unwrap();
    read_until(&mut idle, "hello").await;
    server.shutdown.cancel();
    assert_eq!(
        (read_until_closed(&mut silent).await, read_until_closed(&mut idle).await),
        (String::new(), String::new())
    );
    assert!(!server.serving.is_finished());
    server.finish_slow.notify_one();
    assert!(read_until_closed(&mut in_flight).await.ends_with("slow"));
    timeout(TEST_TIMEOUT, server.serving).await.unwrap().unwrap();
}
