//! A webhook sender on graphile_worker, with a local queue and completions in batches.
//!
//! Each job is a signed webhook on a kept connection. A job may name its own id and url.
//! benches/figures/peer.rs describes the settings, and sends orders as one JSON value a line.

mod client;
mod webhook;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use graphile_worker::{LocalQueueConfig, RefetchDelayConfig, WorkerOptions, WorkerUtils};
use serde::Deserialize;
use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;
use tokio::io::{AsyncBufReadExt, BufReader};

use client::Client;
use webhook::{Sender, Webhook};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

type Error = Box<dyn std::error::Error + Send + Sync>;
type Result<T> = std::result::Result<T, Error>;

const FETCH_SIZE: usize = 1_000;
const COMPLETION_DELAY: Duration = Duration::from_millis(20);
/// The pause after an empty fetch. Without one, an idle local queue fetches in a busy loop.
const IDLE_DELAY: Duration = Duration::from_millis(10);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Settings {
    connection_string: String,
    name_server: SocketAddr,
    roots: PathBuf,
    payload: String,
    urls: Vec<String>,
    jobs: usize,
    gather_ms: u64,
}

#[derive(Deserialize)]
enum Order {
    Fill(i64),
    Work,
}

#[tokio::main]
async fn main() -> Result<()> {
    let settings = std::env::args().nth(1).ok_or("the settings are missing: run `make bench`")?;
    let settings: Settings = serde_json::from_str(&settings)?;
    let pool = connect(&settings).await?;
    WorkerUtils::new(pool.clone(), "graphile_worker").migrate().await?;
    println!("null");

    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        match serde_json::from_str(&line)? {
            Order::Fill(count) => fill(&pool, &settings.payload, count).await?,
            Order::Work => work(&settings).await?,
        }
        println!("null");
    }

    // Jobs at silent endpoints never end.
    std::process::exit(0)
}

async fn connect(settings: &Settings) -> Result<PgPool> {
    // By default, sqlx spends a round trip on a test before each statement.
    let options = PgPoolOptions::new().max_connections(8).test_before_acquire(false);
    Ok(options.connect(&settings.connection_string).await?)
}

async fn fill(pool: &PgPool, payload: &str, count: i64) -> Result<()> {
    let add = "select count(*) from graphile_worker.add_jobs(array(
                   select json_populate_record(null::graphile_worker.job_spec, $2::json) from generate_series(1, $1)))";
    let job = format!(r#"{{"identifier": "bench", "payload": {payload}}}"#);
    sqlx::query(add).bind(count).bind(job).execute(pool).await?;
    Ok(())
}

async fn work(settings: &Settings) -> Result<()> {
    let sender = Sender::new(Client::new(settings.name_server, &settings.roots)?, &settings.urls)?;
    // Only new sessions get the planner's settings, which the benchmark may have changed since the start.
    let mut options = WorkerOptions::default()
        .pg_pool(connect(settings).await?)
        .concurrency(settings.jobs)
        .complete_job_batch_delay(COMPLETION_DELAY)
        .listen_os_shutdown_signals(false)
        .add_extension(Arc::new(sender))
        .define_job::<Webhook>();

    let delay = if settings.gather_ms > 0 {
        // Each notification would wake all slots, so a busy sender polls instead.
        let gather = Duration::from_millis(settings.gather_ms);
        options = options.use_notification_delivery(false).poll_interval(gather);
        RefetchDelayConfig::default().with_duration(gather).with_threshold(FETCH_SIZE)
    } else {
        // The first notification ends the pause.
        RefetchDelayConfig::default().with_duration(IDLE_DELAY).with_max_abort_threshold(1)
    };
    let queue = LocalQueueConfig::default().with_size(FETCH_SIZE).with_refetch_delay(delay);

    let worker = options.local_queue(queue).init().await?;
    tokio::spawn(async move {
        if let Err(error) = worker.run().await {
            eprintln!("The peer has stopped, so discard this run: {error}");
        }
    });
    Ok(())
}
