//! Measures how fast due deliveries are claimed, sent and recorded, and compares that with bare SQL.

use std::time::Duration;

use crate::ceiling;
use crate::costs::Spent;
use crate::process::{self, Process};
use crate::report::Report;
use crate::rows::{self, Rows};
use crate::settings::Settings;
use crate::worker::{Order, Orders};
use support::TestDatabase;

/// The figures of a run until every outcome was recorded.
#[derive(Debug, Clone, Copy)]
pub struct Drained {
    /// Deliveries a second, from the first claim to the last outcome.
    pub rate: f64,
    /// CPU time of all workers, in seconds for 10,000 deliveries.
    pub cpu: f64,
    pub server_cpu: f64,
    /// For each delivery, like `statements`.
    pub wal_bytes: f64,
    pub statements: f64,
    /// The highest memory of any one process, in bytes.
    pub memory: f64,
}

/// Delivers the `count` due deliveries in `database` with `replicas` processes, and checks their outcomes.
pub async fn drain(database: &TestDatabase, count: i64, replicas: usize, orders: &Orders) -> Drained {
    let before = Spent::by(database).await;
    let mut workers: Vec<Process> = Vec::new();
    for _ in 0..replicas {
        workers.push(orders.clone().start().await);
    }
    let mut begun = 0;
    while begun < count.unsigned_abs() {
        tokio::time::sleep(Duration::from_millis(50)).await;
        begun = 0;
        for worker in &mut workers {
            begun += worker.ask::<u64>(&Order::CountStarts).await;
        }
    }
    rows::recorded(database).await;
    let spent = Spent::by(database).await.since(before);
    let cpu: Duration = workers.iter().map(|worker| process::cpu_time(worker.id())).sum();
    let memory = workers.iter().map(|worker| process::peak_memory(worker.id())).fold(0.0, f64::max);
    for worker in workers {
        worker.end().await;
    }
    rows::check(database, count, &orders.policies()).await;
    let (count, per_10_000) = (count as f64, count as f64 / 10_000.0);
    Drained {
        rate: rate(database, 0, count as i64).await,
        cpu: cpu.as_secs_f64() / per_10_000,
        server_cpu: spent.cpu.as_secs_f64() / per_10_000,
        wal_bytes: spent.wal_bytes / count,
        statements: spent.statements / count,
        memory,
    }
}

/// Deliveries a second from outcome number `from` to number `to`. Number 0 is the first claim.
pub async fn rate(database: &TestDatabase, from: i64, to: i64) -> f64 {
    let seconds: f64 = sqlx::query_scalar(
        "with ended as materialized (
             select status_since as at, row_number() over (order by status_since) as nth
               from postrider.deliveries
              where attempt > 0
              union all
             -- A success leaves `due_at` at the end of the lease.
             select min(due_at) - interval '1 minute', 0 from postrider.deliveries where attempt > 0)
         select extract(epoch from max(at) - min(at))::float8 from ended where nth in ($1, $2)",
    )
    .bind(from)
    .bind(to)
    .fetch_one(database.pool())
    .await
    .unwrap();
    (to - from) as f64 / seconds
}

/// Delivers `count` rows in a new database by one process, with a transport that does nothing.
pub async fn once(rows: &[Rows], count: i64) -> Drained {
    once_with(rows, count, 1, |_| ()).await
}

/// Does the same by `replicas` processes, after `change` has changed their orders.
pub async fn once_with(rows: &[Rows], count: i64, replicas: usize, change: impl FnOnce(&mut Orders)) -> Drained {
    let database = rows::database(rows).await;
    let mut orders = Orders::draining(database.url());
    change(&mut orders);
    let drained = drain(&database, count, replicas, &orders).await;
    database.close().await;
    drained
}

pub async fn run(settings: &Settings, report: &mut Report) {
    let count = settings.rows(100_000);
    let (mut ceiling, mut drained) = (Vec::new(), Vec::new());
    for _ in 0..settings.rounds {
        ceiling.push(ceiling::batched(count).await);
        drained.push(once(&[Rows::due(count)], count).await);
    }
    let figure = |read: fn(&Drained) -> f64| drained.iter().map(read).collect::<Vec<_>>();
    let rates = figure(|drained| drained.rate);
    report.add("drain", "bare SQL in batches", "/s", &ceiling);
    report.add("drain", "Postrider, transport does nothing", "/s", &rates);
    report.ratio("drain", "Postrider to bare SQL", &rates, &ceiling).always_at_least(0.9);
    report.add("drain", "CPU of Postrider for 10,000", "s", &figure(|drained| drained.cpu));
    report.add("drain", "CPU of PostgreSQL for 10,000", "s", &figure(|drained| drained.server_cpu));
    report.add("drain", "WAL for each", "B", &figure(|drained| drained.wal_bytes));
    report.add("drain", "statements for each", "", &figure(|drained| drained.statements));
    report.add("drain", "peak memory of Postrider", "MiB", &figure(|drained| drained.memory / MIB));
}

pub const MIB: f64 = 1024.0 * 1024.0;
