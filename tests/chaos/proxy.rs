//! A proxy to the database. It can cut connections at once or in the middle of a COMMIT, hold bytes back, and go
//! silent.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, UnixStream};
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::CancellationToken;

use crate::asking::{self, Asking};

/// The delay in each direction, so that calls take long enough for faults to hit them.
const LATENCY: Duration = Duration::from_millis(2);

/// Where a COMMIT is cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitCut {
    /// The server never gets it.
    Before = 1,
    /// The server gets it, but the answer is lost.
    After = 2,
    /// The server never gets it, and neither side hears of the other again.
    Silently = 3,
}

#[derive(Default)]
struct Shared {
    target: Mutex<PathBuf>,
    latency: Duration,
    armed: AtomicU8,
    commits_cut: [AtomicU64; 3],
    /// Connections that were cut in any way.
    connections_cut: AtomicU64,
    /// From the client to the server, and back.
    stalled: [AtomicBool; 2],
    /// While this is set, each connection that makes a call stalls in this direction.
    catching: Mutex<Option<usize>>,
    /// While this is true, new connections are silent from their start.
    is_away: AtomicBool,
    links: Mutex<Vec<Weak<Link>>>,
    /// Requests to end a session that were passed on to the server.
    askings: AtomicU64,
    /// The process id that each silent session's id means on the new server.
    same_id: Mutex<Option<i32>>,
}

/// One open connection.
#[derive(Default)]
struct Link {
    backend: AtomicI32,
    /// The direction that is stalled, if a call was caught.
    caught: Mutex<Option<usize>>,
    /// It passes nothing on any more, not even its end.
    is_silent: AtomicBool,
    /// The client asked the new server to end its session.
    is_asked_about: AtomicBool,
    /// The client closed it while it was silent.
    is_abandoned: AtomicBool,
    /// The server closed it after that.
    is_ended: AtomicBool,
    cut: CancellationToken,
}

impl Link {
    /// The session's process id, or zero before the server has sent it.
    fn backend(&self) -> i32 {
        self.backend.load(Ordering::SeqCst)
    }

    fn is_silent(&self) -> bool {
        self.is_silent.load(Ordering::SeqCst)
    }
}

impl Shared {
    fn links(&self) -> Vec<Arc<Link>> {
        let mut links = self.links.lock().unwrap();
        links.retain(|link| link.strong_count() > 0);
        links.iter().filter_map(Weak::upgrade).collect()
    }

    fn holds_back(&self, link: &Link, direction: usize) -> bool {
        let is_caught = *link.caught.lock().unwrap() == Some(direction);
        !link.is_silent() && (is_caught || self.stalled[direction].load(Ordering::SeqCst))
    }

    fn passes_on_asking(&self, bytes: &mut [u8]) {
        if let Some(same_id) = *self.same_id.lock().unwrap() {
            let mut silent = self.links().into_iter().filter(|link| link.is_silent() && link.backend() != 0);
            if let Some(link) = silent.find(|link| asking::renumber(bytes, link.backend(), same_id)) {
                link.is_asked_about.store(true, Ordering::SeqCst);
            }
        }
        self.askings.fetch_add(1, Ordering::SeqCst);
    }

    /// Returns where to cut this chunk of a client's bytes, if at all.
    fn cuts(&self, bytes: &[u8]) -> Option<CommitCut> {
        if !bytes.windows(7).any(|window| window == b"COMMIT\0") {
            return None;
        }
        let cut = match self.armed.swap(0, Ordering::SeqCst) {
            1 => CommitCut::Before,
            2 => CommitCut::After,
            3 => CommitCut::Silently,
            _ => return None,
        };
        self.commits_cut[cut as usize - 1].fetch_add(1, Ordering::SeqCst);
        self.connections_cut.fetch_add(1, Ordering::SeqCst);
        Some(cut)
    }
}

/// Stops when dropped, and cuts everything.
pub struct Proxy {
    port: u16,
    shared: Arc<Shared>,
    task: JoinHandle<()>,
}

impl Proxy {
    pub async fn start(target: PathBuf) -> Self {
        Self::with_latency(target, LATENCY).await
    }

    /// Delays each direction by `latency`.
    pub async fn with_latency(target: PathBuf, latency: Duration) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let shared = Arc::new(Shared { target: Mutex::new(target), latency, ..Shared::default() });
        let theirs = Arc::clone(&shared);
        let task = tokio::spawn(async move {
            let mut serving = JoinSet::new(); // aborted with this task
            loop {
                let Ok((client, _)) = listener.accept().await else { continue };
                while serving.try_join_next().is_some() {}
                serving.spawn(serve(client, Arc::clone(&theirs)));
            }
        });
        Self { port, shared, task }
    }

    /// A URL that connects as `postgres`.
    pub fn url(&self) -> String {
        self.url_as("postgres")
    }

    /// A URL that connects as `role`.
    pub fn url_as(&self, role: &str) -> String {
        let database = crate::cluster::DATABASE;
        format!("postgresql://{role}@127.0.0.1:{}/{database}?sslmode=disable", self.port)
    }

    /// Leads new connections to another server, and cuts the old ones.
    pub fn lead_to(&self, target: PathBuf) {
        *self.shared.target.lock().unwrap() = target;
        self.cut_all();
    }

    pub fn cut_all(&self) {
        self.shared.links().iter().for_each(|link| link.cut.cancel());
    }

    /// Cuts the next COMMIT that comes by.
    pub fn arm(&self, cut: CommitCut) {
        self.shared.armed.store(cut as u8, Ordering::SeqCst);
    }

    /// How many COMMITs were cut in this way.
    pub fn commits_cut(&self, cut: CommitCut) -> u64 {
        self.shared.commits_cut[cut as usize - 1].load(Ordering::SeqCst)
    }

    /// How many connections were cut, in a COMMIT or not.
    pub fn connections_cut(&self) -> u64 {
        self.shared.connections_cut.load(Ordering::SeqCst)
    }

    pub fn disarm(&self) {
        self.shared.armed.store(0, Ordering::SeqCst);
    }

    /// Holds bytes of a direction back, or lets them go.
    pub fn stall(&self, direction: usize, stalled: bool) {
        self.shared.stalled[direction].store(stalled, Ordering::SeqCst);
    }

    /// While a direction is set, each connection that makes a call stalls in it until [`Proxy::release_calls`].
    pub fn catch_calls(&self, direction: Option<usize>) {
        *self.shared.catching.lock().unwrap() = direction;
    }

    /// How many open connections are stalled in a call.
    pub fn calls_caught(&self) -> usize {
        self.shared.links().iter().filter(|link| link.caught.lock().unwrap().is_some()).count()
    }

    pub fn release_calls(&self) {
        self.shared.links().iter().for_each(|link| *link.caught.lock().unwrap() = None);
    }

    /// Open connections hear nothing more, not even a reset. Nor do new ones, until [`Proxy::answer_new_connections`].
    pub fn go_silent(&self) {
        self.shared.is_away.store(true, Ordering::SeqCst);
        self.shared.links().iter().for_each(|link| link.is_silent.store(true, Ordering::SeqCst));
    }

    pub fn answer_new_connections(&self) {
        self.shared.is_away.store(false, Ordering::SeqCst);
    }

    /// Leads new connections to another server, and leaves the silent ones open.
    ///
    /// Two servers on one machine never share a process id. So if a replica asks the new server about a silent session,
    /// the proxy puts `same_id` in place of that session's id.
    pub fn move_to(&self, target: PathBuf, same_id: i32) {
        *self.shared.same_id.lock().unwrap() = Some(same_id);
        *self.shared.target.lock().unwrap() = target;
        self.answer_new_connections();
    }

    /// The process ids of the open connections. A stalled connection can stay open after its session has ended.
    pub fn backends(&self) -> Vec<i32> {
        self.shared.links().iter().map(|link| link.backend()).collect()
    }

    /// How many silent connections have a session on the server.
    pub fn connections_silent(&self) -> u64 {
        let links = self.shared.links();
        links.iter().filter(|link| link.is_silent() && link.backend() != 0).count() as u64
    }

    /// Cuts the silent connections, as the kernels at both ends would after many minutes.
    pub fn cut_silent(&self) {
        self.shared.links().iter().filter(|link| link.is_silent()).for_each(|link| link.cut.cancel());
    }

    /// How many requests to end a session have reached the server.
    pub fn askings(&self) -> u64 {
        self.shared.askings.load(Ordering::SeqCst)
    }

    pub fn has_server_ended_a_silent_session(&self) -> bool {
        self.shared.links().iter().any(|link| link.is_ended.load(Ordering::SeqCst))
    }

    /// Whether a replica has asked the new server about a silent session, and has closed that session's connection.
    pub fn has_given_up_a_silent_session(&self) -> bool {
        let links = self.shared.links();
        links.iter().any(|link| link.is_asked_about.load(Ordering::SeqCst) && link.is_abandoned.load(Ordering::SeqCst))
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn serve(client: tokio::net::TcpStream, shared: Arc<Shared>) {
    let link = Arc::new(Link::default());
    shared.links.lock().unwrap().push(Arc::downgrade(&link));
    if shared.is_away.load(Ordering::SeqCst) {
        link.is_silent.store(true, Ordering::SeqCst);
        return link.cut.cancelled().await;
    }
    let target = shared.target.lock().unwrap().clone();
    let Ok(server) = UnixStream::connect(target).await else { return };
    _ = client.set_nodelay(true);
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = server.into_split();
    let copying = async {
        tokio::select! {
            () = pump(&mut from_client, &mut to_server, &shared, &link, 0) => {}
            () = pump(&mut from_server, &mut to_client, &shared, &link, 1) => {}
        }
        if link.is_silent() {
            _ = tokio::io::copy(&mut from_client, &mut tokio::io::sink()).await;
            link.is_abandoned.store(true, Ordering::SeqCst);
            _ = tokio::io::copy(&mut from_server, &mut tokio::io::sink()).await;
            link.is_ended.store(true, Ordering::SeqCst);
            std::future::pending::<()>().await;
        }
    };
    if link.cut.run_until_cancelled(copying).await.is_none() {
        shared.connections_cut.fetch_add(1, Ordering::SeqCst);
    }
}

/// Copies bytes in one direction until the connection ends, goes silent or must be cut.
async fn pump(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    shared: &Shared,
    link: &Link,
    direction: usize,
) {
    let (mut buffer, mut asking) = (vec![0; 64 * 1024], Asking::default());
    loop {
        let Ok(read @ 1..) = from.read(&mut buffer).await else { return };
        let bytes = &mut buffer[..read];
        if direction == 1 && link.backend() == 0 {
            link.backend.store(asking::backend(bytes).unwrap_or(0), Ordering::SeqCst);
        }
        if direction == 0
            && asking::is_call(bytes)
            && let Some(caught) = *shared.catching.lock().unwrap()
        {
            *link.caught.lock().unwrap() = Some(caught);
        }
        while shared.holds_back(link, direction) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        if link.is_silent() {
            return;
        }
        tokio::time::sleep(shared.latency).await;
        if direction == 0 && asking.is_in(bytes) {
            shared.passes_on_asking(bytes);
        }
        let cut = if direction == 0 { shared.cuts(bytes) } else { None };
        if cut == Some(CommitCut::Silently) {
            return link.is_silent.store(true, Ordering::SeqCst);
        }
        if cut == Some(CommitCut::Before) || to.write_all(bytes).await.is_err() || cut == Some(CommitCut::After) {
            return;
        }
    }
}
