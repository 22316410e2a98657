//! The common part of the Rust peers: reads orders and writes answers, one JSON value a line, like ../../peer.mjs.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use anyhow::{Context, Error, Result, anyhow};
use futures::TryStreamExt;
use futures::stream::FuturesUnordered;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::time::{Instant, sleep, sleep_until, timeout};

const ORDER_TIMEOUT: Duration = Duration::from_secs(120);
const FILL_BATCH: usize = 10_000;

static STARTS: AtomicUsize = AtomicUsize::new(0);
static FIRST_START: OnceLock<Instant> = OnceLock::new();
/// The start of each job that has a number in `sent`.
static STARTED_AT: Mutex<BTreeMap<usize, Instant>> = Mutex::new(BTreeMap::new());

pub trait Peer {
    /// Adds `count` copies of a job.
    async fn fill(&self, job: &Job, count: usize) -> Result<()>;
    /// Adds one job, and returns when it is committed.
    async fn add(&self, job: Job) -> Result<()>;
    /// Starts the workers in the background.
    async fn work(&self) -> Result<()>;
    /// Whether the database has unfinished jobs.
    async fn has_unfinished(&self) -> Result<bool>;
}

/// The bench's payload. Unknown fields are refused, so that no peer stores less than Postrider.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Job {
    client_id: String,
    sub: String,
    sid: String,
    algorithm: String,
    /// The job's number when pick-up is measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    sent: Option<usize>,
}

impl Job {
    /// Notes the job's start. A handler does nothing else.
    pub fn start(&self) {
        count_starts(1);
        if let Some(sent) = self.sent {
            STARTED_AT.lock().unwrap().insert(sent, Instant::now());
        }
    }
}

/// Counts started jobs. The first call starts the drain's clock.
pub fn count_starts(count: usize) {
    FIRST_START.get_or_init(Instant::now);
    STARTS.fetch_add(count, Ordering::Relaxed);
}

/// Runs a worker in the background. The process fails if the worker ends.
pub fn spawn_worker(worker: impl Future<Output: Debug> + Send + 'static) {
    tokio::spawn(async move {
        let result = worker.await;
        fail(&anyhow!("a worker ended: {result:?}"));
    });
}

pub fn fail(error: &Error) -> ! {
    eprintln!("bench-peers {}: {error:#}", std::env::args().nth(1).unwrap_or_default());
    std::process::exit(1)
}

#[derive(Deserialize)]
enum Order {
    Fill(usize),
    Drain(usize),
    PickUp { per_second: f64, seconds: f64 },
}

/// Answers orders until the input ends.
pub async fn serve<P: Peer>(connecting: impl Future<Output = Result<P>>, payload: &str) -> Result<()> {
    let job = serde_json::from_str(payload).context("the payload does not match `Job`")?;
    let peer = timeout(ORDER_TIMEOUT, connecting).await.context("connecting timed out")??;
    println!("null");
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        let answer = timeout(ORDER_TIMEOUT, answer(&peer, &job, serde_json::from_str(&line)?)).await;
        println!("{}", answer.with_context(|| format!("{line} timed out with {STARTS:?} jobs started"))??);
    }
    Ok(())
}

async fn answer(peer: &impl Peer, job: &Job, order: Order) -> Result<Value> {
    match order {
        Order::Fill(count) => {
            for added in (0..count).step_by(FILL_BATCH) {
                peer.fill(job, FILL_BATCH.min(count - added)).await?;
            }
            Ok(Value::Null)
        }
        Order::Drain(count) => Ok(json!(drain(peer, count).await?)),
        Order::PickUp { per_second, seconds } => Ok(json!(pick_up(peer, job, per_second, seconds).await?)),
    }
}

/// Jobs a second, from the start of the first until the database has no unfinished one.
async fn drain(peer: &impl Peer, count: usize) -> Result<f64> {
    peer.work().await?;
    while STARTS.load(Ordering::Relaxed) < count {
        sleep(Duration::from_millis(5)).await;
    }
    let first = *FIRST_START.get().context("no job started")?;
    loop {
        // Read the clock before the query, because the query's own time is not the peer's.
        let elapsed = first.elapsed();
        if !peer.has_unfinished().await? {
            return Ok(count as f64 / elapsed.as_secs_f64());
        }
        sleep(Duration::from_millis(5)).await;
    }
}

/// Adds jobs at random moments. Returns the milliseconds from each commit to the job's start.
async fn pick_up(peer: &impl Peer, job: &Job, per_second: f64, seconds: f64) -> Result<Vec<f64>> {
    peer.work().await?;
    let mut due = Instant::now() + Duration::from_secs(1);
    let until = due + Duration::from_secs_f64(seconds);
    let adding = FuturesUnordered::new();
    while due < until {
        due += Duration::from_secs_f64(2.0 / per_second * fastrand::f64());
        let sent = adding.len();
        adding.push(async move {
            sleep_until(due).await;
            peer.add(Job { sent: Some(sent), ..job.clone() }).await.map(|()| (sent, Instant::now()))
        });
    }
    let committed: Vec<(usize, Instant)> = adding.try_collect().await?;
    while STARTED_AT.lock().unwrap().len() < committed.len() {
        sleep(Duration::from_millis(50)).await;
    }
    let started = STARTED_AT.lock().unwrap();
    Ok(committed.iter().map(|(sent, at)| started[sent].saturating_duration_since(*at).as_secs_f64() * 1000.0).collect())
}
