//! Measures other queues at their best settings, with the same payload on the same PostgreSQL. Each is a process of its
//! own: see benches/peers.

use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::process::Command;

use crate::drain;
use crate::pickup::Latency;
use crate::process::Process;
use crate::report::Report;
use crate::rows::{self, PAYLOAD, Rows};
use crate::settings::Settings;
use support::TestDatabase;

/// The least ratio of Postrider's rate to the rate of each peer.
pub const GOAL: f64 = 1.5;

pub const GRAPHILE_WORKER: Peer =
    Peer { name: "graphile-worker", version: "0.17", runtime: Runtime::Node, rows: 100_000 };

const PEERS: [Peer; 5] = [
    Peer { name: "graphile_worker", version: "0.14", runtime: Runtime::Rust, rows: 100_000 },
    Peer { name: "awa", version: "0.6", runtime: Runtime::Rust, rows: 20_000 },
    Peer { name: "apalis-postgres", version: "1.0", runtime: Runtime::Rust, rows: 60_000 },
    GRAPHILE_WORKER,
    Peer { name: "pg-boss", version: "10.4", runtime: Runtime::Node, rows: 80_000 },
];

pub struct Peer {
    pub name: &'static str,
    pub version: &'static str,
    pub runtime: Runtime,
    /// The number of jobs at scale 1. A drain should take at most 8 s on two cores.
    pub rows: i64,
}

#[derive(Debug)]
pub enum Runtime {
    Node,
    Rust,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Order {
    /// Starts to run the jobs that others add.
    Work,
    Fill(i64),
    /// The answer is jobs a second.
    Drain(i64),
    /// The answer is the milliseconds from each commit to the job's start.
    PickUp {
        per_second: f64,
        seconds: u64,
    },
}

pub async fn run(settings: &Settings, report: &mut Report) {
    let count = settings.rows(100_000);
    let mut postrider = Vec::new();
    let mut rates = vec![Vec::<f64>::new(); PEERS.len()];
    for _ in 0..settings.rounds {
        postrider.push(drain::once(&[Rows::due(count)], count).await.rate);
        for (peer, rates) in PEERS.iter().zip(&mut rates) {
            rates.push(peer.drain(settings.rows(peer.rows), |_| ()).await);
        }
    }
    report.add("peers", "Postrider drains", "/s", &postrider);
    for (peer, rates) in PEERS.iter().zip(&rates) {
        report.add("peers", format!("{} drains", peer.label()), "/s", rates);
        report.ratio("peers", format!("Postrider to {}", peer.label()), &postrider, rates).at_least(GOAL);
    }
    for peer in &PEERS {
        peer.pick_up(50.0).await.add(report, "peers", &format!("{} picks up, 50 a second", peer.label()));
    }
}

impl Peer {
    pub fn label(&self) -> String {
        format!("{} {} ({:?})", self.name, self.version, self.runtime)
    }

    /// Jobs a second for `count` jobs in a new database. `configure` can add arguments and environment variables.
    pub async fn drain(&self, count: i64, configure: impl FnOnce(&mut Command)) -> f64 {
        let (database, mut process) = self.start(configure).await;
        let (): () = process.ask(&Order::Fill(count)).await;
        rows::settle(&mut database.connect().await).await;
        let rate = process.ask(&Order::Drain(count)).await;
        process.end().await;
        database.close().await;
        rate
    }

    async fn pick_up(&self, per_second: f64) -> Latency {
        let (database, mut process) = self.start(|_| ()).await;
        let milliseconds: Vec<f64> = process.ask(&Order::PickUp { per_second, seconds: 8 }).await;
        process.end().await;
        database.close().await;
        Latency::of(milliseconds.into_iter().map(|one| Duration::from_secs_f64(one.max(0.0) / 1000.0)).collect())
    }

    /// Starts the peer in a new database, where it creates its tables.
    pub async fn start(&self, configure: impl FnOnce(&mut Command)) -> (TestDatabase, Process) {
        let database = support::empty_database().await;
        let mut command = self.command();
        configure(command.arg(database.url()).arg(PAYLOAD));
        let mut process = Process::start(command);
        let (): () = process.hear().await;
        (database, process)
    }

    fn command(&self) -> Command {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/bench-peers");
        match self.runtime {
            Runtime::Node => {
                let mut node = Command::new("node");
                node.arg(folder.join(format!("{}.mjs", self.name))).env("NODE_ENV", "production");
                node
            }
            Runtime::Rust => {
                let mut program = Command::new(folder.join("rust/release/bench-peers"));
                program.arg(self.name);
                program
            }
        }
    }
}
