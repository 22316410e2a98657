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
const PATIENCE: Duration = Duration::from_secs(60);
const FOREVER: Duration = Duration::from_secs(3600);
const SHORT: Duration = Duration::from_millis(200);
const PATIENT: Limits = Limits { head: FOREVER, body: FOREVER, idle: FOREVER, waiting: 100 };
const ASK: &[u8] = b"GET / HTTP/1.1\r\nhost: x\r\n\r\n";

struct Served {
    address: SocketAddr,
    end: CancellationToken,
    serving: JoinHandle<()>,
    /// Notified when a request for `/slow` has arrived.
    asked: Arc<Notify>,
    /// Lets `/slow` answer.
    go: Arc<Notify>,
}

impl Served {
    async fn with(limits: Limits) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, end) = (listener.local_addr().unwrap(), CancellationToken::new());
        let (asked, go) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
        let (was_asked, may_go) = (Arc::clone(&asked), Arc::clone(&go));
        let slow = async move || {
            was_asked.notify_one();
            may_go.notified().await;
            "slow"
        };
        let router = Router::new()
            .route("/", get(async || "hello"))
            .route("/slow", get(slow))
            .route("/body", post(async |body: String| body));
        let serving = tokio::spawn(serve(listener, router, limits, end.clone()));
        Self { address, end, serving, asked, go }
    }

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.unwrap()
    }

    /// A connection that has received one answer and waits for that of `/slow`.
    async fn asking(&self) -> TcpStream {
        let mut client = self.connect().await;
        client.write_all(ASK).await.unwrap();
        read_to(&mut client, "hello").await;
        client.write_all(b"GET /slow HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
        timeout(PATIENCE, self.asked.notified()).await.unwrap();
        client
    }
}

/// Reads until the text ends with `end`.
async fn read_to(stream: &mut TcpStream, end: &str) -> String {
    let (mut text, mut bytes) = (String::new(), [0; 1024]);
    while !text.ends_with(end) {
        let count = timeout(PATIENCE, stream.read(&mut bytes)).await.unwrap().unwrap();
        assert!(count > 0, "closed after {text:?}");
        text.push_str(std::str::from_utf8(&bytes[..count]).unwrap());
    }
    text
}

/// Waits until the server closes the connection, and returns the text that was left to read.
async fn rest(stream: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    let _ = timeout(PATIENCE, stream.read_to_end(&mut bytes)).await.expect("the connection is kept"); // a reset closes too
    String::from_utf8(bytes).unwrap()
}

/// Runs `work` while the clock stands still, so that no limit ends it on a slow machine.
async fn in_no_time<T>(work: impl Future<Output = T>) -> T {
    tokio::time::pause();
    // A paused clock jumps to the next timer, unless a blocking task is running.
    let (_working, ended) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || ended.recv_timeout(PATIENCE));
    let result = work.await;
    tokio::time::resume();
    result
}

#[tokio::test]
async fn a_client_that_sends_no_whole_head_in_time_is_cut_off_however_busy_it_is() {
    let served = Served::with(Limits { head: SHORT, ..PATIENT }).await;
    assert_eq!(rest(&mut served.connect().await).await, "", "one that says nothing");
    for first_asks in [false, true] {
        let mut client = in_no_time(async {
            let mut client = served.connect().await;
            if first_asks {
                client.write_all(ASK).await.unwrap();
                read_to(&mut client, "hello").await;
            }
            client.write_all(b"GET / HTTP/1.1\r\nx: ").await.unwrap();
            client
        })
        .await;
        let trickle = async {
            while client.write_all(b"y").await.is_ok() {
                sleep(SHORT / 20).await;
            }
        };
        timeout(PATIENCE, trickle).await.expect("the connection is kept");
    }
}

#[tokio::test]
async fn a_body_that_takes_too_long_ends_the_request() {
    let served = Served::with(Limits { body: SHORT, ..PATIENT }).await;
    let mut client = served.connect().await;
    client.write_all(b"POST /body HTTP/1.1\r\nhost: x\r\ncontent-length: 9\r\n\r\nhalf").await.unwrap();
    assert!(rest(&mut client).await.starts_with("HTTP/1.1 400 "));
}

#[tokio::test]
async fn an_idle_connection_is_closed_after_its_time_and_serves_until_then() {
    let served = Served::with(Limits { idle: SHORT, ..PATIENT }).await;
    let mut client = served.connect().await;
    in_no_time(async {
        for _ in 0..3 {
            client.write_all(ASK).await.unwrap();
            read_to(&mut client, "hello").await;
        }
    })
    .await;
    assert_eq!(rest(&mut client).await, "");
}

#[tokio::test]
async fn of_too_many_waiting_connections_the_oldest_is_closed_and_no_request_under_way() {
    let served = Served::with(Limits { waiting: 2, ..PATIENT }).await;
    let mut asking = served.asking().await;
    let mut idle = Vec::new();
    for _ in 0..4 {
        let mut client = served.connect().await;
        client.write_all(ASK).await.unwrap();
        read_to(&mut client, "hello").await;
        idle.push(client);
    }
    for closed in &mut idle[..2] {
        assert_eq!(rest(closed).await, "");
    }
    for kept in &mut idle[2..] {
        kept.write_all(ASK).await.unwrap();
        read_to(kept, "hello").await;
    }
    served.go.notify_one();
    read_to(&mut asking, "slow").await;
}

#[tokio::test]
async fn the_end_waits_for_answers_and_for_nobody_else() {
    let served = Served::with(PATIENT).await;
    let (mut silent, mut idle, mut asking) = (served.connect().await, served.connect().await, served.asking().await);
    idle.write_all(ASK).await.unwrap();
    read_to(&mut idle, "hello").await;
    served.end.cancel();
    assert_eq!((rest(&mut silent).await, rest(&mut idle).await), (String::new(), String::new()));
    assert!(!served.serving.is_finished());
    served.go.notify_one();
    assert!(rest(&mut asking).await.ends_with("slow"));
    timeout(PATIENCE, served.serving).await.unwrap().unwrap();
}
