//! A TCP relay between a client and the tests' PostgreSQL, which can fail in the ways that a network does.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use sqlx::postgres::{PgConnectOptions, PgSslMode};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UnixStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// How the relay treats a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Line {
    /// Bytes pass.
    Passes,
    /// Bytes are swallowed both ways and nothing is ever closed, as if the peer had vanished. A connection that lost
    /// bytes in this way stays dead.
    Swallows,
    /// The connection is cut with a reset.
    Resets,
    /// The connection is closed in order.
    Closes,
}

#[derive(Debug, Clone, Copy)]
struct Lines {
    all: Line,
    /// For connections that have sent a LISTEN.
    listening: Line,
}

#[derive(Debug, Default)]
struct Counts {
    connections: AtomicUsize,
    listens: AtomicUsize,
    exchanges: AtomicUsize,
    commits_to_lose: AtomicUsize,
}

impl Counts {
    fn loses(&self, sent: &[u8]) -> bool {
        sent.ends_with(b"COMMIT\0")
            && self.commits_to_lose.try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1)).is_ok()
    }
}

/// Listens on loopback until it is dropped, which cuts every connection.
pub struct Relay {
    options: PgConnectOptions,
    lines: watch::Sender<Lines>,
    counts: Arc<Counts>,
    _accepting: JoinSet<()>,
}

impl Relay {
    /// Starts a relay to the server of `options`, which it reaches by the server's socket.
    pub async fn start(options: &PgConnectOptions) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let socket = options.get_socket().expect("the tests' server listens on a socket");
        let server = socket.join(format!(".s.PGSQL.{}", options.get_port()));
        let options = PgConnectOptions::new_without_pgpass()
            .host("127.0.0.1")
            .port(port)
            .username(options.get_username())
            .database(options.get_database().unwrap())
            .ssl_mode(PgSslMode::Disable);
        let (lines, watched) = watch::channel(Lines { all: Line::Passes, listening: Line::Passes });
        let counts = Arc::<Counts>::default();
        let mut accepting = JoinSet::new();
        accepting.spawn(accept(listener, server, watched, Arc::clone(&counts)));
        Self { options, lines, counts, _accepting: accepting }
    }

    /// How to connect through the relay.
    pub fn options(&self) -> PgConnectOptions {
        self.options.clone()
    }

    pub fn url(&self) -> String {
        let (user, port) = (self.options.get_username(), self.options.get_port());
        format!("postgresql://{user}@127.0.0.1:{port}/{}?sslmode=disable", self.options.get_database().unwrap())
    }

    /// Keeps the next `count` COMMITs from the server. The clients still hear the server, as after a stall.
    pub fn lose_commits(&self, count: usize) {
        self.counts.commits_to_lose.store(count, Ordering::SeqCst);
    }

    /// Sets the line of all connections, present and future.
    pub fn set(&self, line: Line) {
        self.lines.send_modify(|lines| lines.all = line);
    }

    /// Sets the line of connections that listen for notifications.
    pub fn set_listening(&self, line: Line) {
        self.lines.send_modify(|lines| lines.listening = line);
    }

    /// Connections accepted so far.
    pub fn connections(&self) -> usize {
        self.counts.connections.load(Ordering::SeqCst)
    }

    /// How often the server has begun to answer a client so far. Each time costs a round trip.
    pub fn exchanges(&self) -> usize {
        self.counts.exchanges.load(Ordering::SeqCst)
    }

    /// LISTENs sent so far.
    pub fn listens(&self) -> usize {
        self.counts.listens.load(Ordering::SeqCst)
    }
}

async fn accept(listener: TcpListener, server: PathBuf, lines: watch::Receiver<Lines>, counts: Arc<Counts>) {
    let mut connections = JoinSet::new();
    loop {
        let (client, _) = listener.accept().await.unwrap();
        counts.connections.fetch_add(1, Ordering::SeqCst);
        let server = UnixStream::connect(&server).await.unwrap();
        let connection = Connection { lines: lines.clone(), counts: Arc::clone(&counts), listens: false, dead: false };
        connections.spawn(connection.relay(client, server));
        while connections.try_join_next().is_some() {}
    }
}

struct Connection {
    lines: watch::Receiver<Lines>,
    counts: Arc<Counts>,
    listens: bool,
    dead: bool,
}

impl Connection {
    fn line(&mut self) -> Line {
        let lines = *self.lines.borrow_and_update();
        match lines.all {
            Line::Passes if self.listens => lines.listening,
            line => line,
        }
    }

    async fn relay(mut self, mut client: TcpStream, mut server: UnixStream) {
        let (mut from_client, mut from_server) = ([0; 8192], [0; 8192]);
        let mut awaits_answer = false;
        loop {
            match self.line() {
                Line::Resets => return client.set_zero_linger().unwrap(),
                Line::Closes => return,
                Line::Swallows | Line::Passes => {}
            }
            let on = tokio::select! {
                changed = self.lines.changed() => changed.is_ok(),
                read = client.read(&mut from_client) => {
                    let sent = &from_client[..read.unwrap_or(0)];
                    awaits_answer = true;
                    if sent.windows(6).any(|bytes| bytes == b"LISTEN") {
                        self.listens = true;
                        let is_unlisten = sent.windows(8).any(|bytes| bytes == b"UNLISTEN");
                        self.counts.listens.fetch_add(usize::from(!is_unlisten), Ordering::SeqCst);
                    }
                    self.counts.loses(sent) || (!sent.is_empty() && self.forward(sent, &mut server).await)
                }
                read = server.read(&mut from_server), if !self.dead => {
                    let sent = &from_server[..read.unwrap_or(0)];
                    if awaits_answer && !sent.is_empty() {
                        self.counts.exchanges.fetch_add(1, Ordering::SeqCst);
                        awaits_answer = false;
                    }
                    // A dead connection also swallows the end that the server sends.
                    self.forward(sent, &mut client).await && (self.dead || !sent.is_empty())
                }
            };
            if !on {
                return;
            }
        }
    }

    /// Returns whether the connection goes on.
    async fn forward(&mut self, bytes: &[u8], to: &mut (impl AsyncWrite + AsyncRead + Unpin)) -> bool {
        match self.line() {
            Line::Passes if !self.dead => to.write_all(bytes).await.is_ok(),
            Line::Passes | Line::Swallows => {
                self.dead = true;
                true
            }
            // `relay` cuts the connection at the top of its loop.
            Line::Resets | Line::Closes => true,
        }
    }
}
