//! A webhook sender on another job queue, running beside a receiver of its own. See benches/peers.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use serde::Serialize;
use serde_json::json;
use sqlx::AssertSqlSafe;
use tokio::process::Command;

use crate::process::Process;
use crate::receiver::{self, ENDPOINTS, Kind, Listening};
use crate::rows::PAYLOAD;
use support::TestDatabase;

/// Otherwise `add_job` plans its statement at each call, which doubles its cost.
pub const KEEP_PLANS: &str = "set plan_cache_mode = force_generic_plan";

/// The two peers. They have the same tables and SQL functions, so a host adds a job for both in the same way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Language {
    /// graphile-worker from npm.
    Node,
    /// graphile_worker from crates.io.
    Rust,
}

impl fmt::Display for Language {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{self:?} peer")
    }
}

pub struct Sending {
    pub language: Language,
    /// Jobs without a `url` go to this many endpoints in turns.
    pub endpoints: i64,
    pub kind: Kind,
    /// The number of jobs at once.
    pub jobs: usize,
    /// The jobs of [`Order::Fill`] share a named queue, so they run one at a time. Only the Node peer has this.
    pub is_ordered: bool,
    /// The time for which fetches and completions are gathered.
    pub gather: Duration,
}

impl Default for Sending {
    fn default() -> Self {
        Self {
            language: Language::Node,
            endpoints: ENDPOINTS,
            kind: Kind::Fast,
            jobs: 256,
            is_ordered: false,
            gather: Duration::ZERO,
        }
    }
}

#[derive(Debug, Serialize)]
pub enum Order {
    /// Adds this many jobs.
    Fill(i64),
    /// Starts to run jobs.
    Work,
}

pub struct Peer {
    pub database: TestDatabase,
    pub receiver: Process,
    pub listening: Listening,
    sender: Process,
}

impl Peer {
    /// Creates the peer's tables in a new database. It runs no jobs before [`Order::Work`].
    pub async fn prepare(sending: Sending) -> Self {
        let (receiver, listening) = receiver::start().await;
        let database = support::empty_database().await;
        let urls: Vec<String> = (0..sending.endpoints).map(|number| listening.endpoint(sending.kind, number)).collect();
        let settings = json!({
            "connectionString": database.url(),
            "nameServer": listening.name_server,
            "roots": listening.roots,
            "payload": PAYLOAD,
            "urls": urls,
            "jobs": sending.jobs,
            "isOrdered": sending.is_ordered,
            "gatherMs": sending.gather.as_millis(),
        });

        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/bench-peers");
        let mut command = match sending.language {
            Language::Node => {
                let mut node = Command::new("node");
                node.arg(folder.join("graphile-worker.mjs"));
                node.env("NODE_ENV", "production").env("NODE_EXTRA_CA_CERTS", &listening.roots);
                node
            }
            Language::Rust => Command::new(folder.join("rust/release/rust-peer")),
        };
        command.arg(settings.to_string());
        let mut sender = Process::start(command);
        let (): () = sender.hear().await;
        Self { database, receiver, listening, sender }
    }

    /// Starts a sender for the jobs that hosts add.
    pub async fn start(sending: Sending) -> Self {
        let mut peer = Self::prepare(sending).await;
        // A plan that is made for the empty table would read all jobs at each call.
        let by_index =
            ["set enable_seqscan = off", "set enable_hashjoin = off", "set enable_mergejoin = off", "set jit = off"];
        for setting in [KEEP_PLANS].into_iter().chain(by_index) {
            let for_new_sessions = AssertSqlSafe(format!("alter database {} {setting}", peer.database.name()));
            sqlx::raw_sql(for_new_sessions).execute(&mut peer.database.connect().await).await.unwrap();
        }
        peer.order(Order::Work).await;
        peer
    }

    pub async fn order(&mut self, order: Order) {
        let answer = tokio::time::timeout(Duration::from_secs(120), self.sender.ask::<()>(&order));
        answer.await.expect("the peer answers within two minutes");
    }

    /// The id of the sending process.
    pub fn id(&self) -> u32 {
        self.sender.id()
    }

    /// Ends the processes, and keeps the jobs.
    pub async fn into_database(self) -> TestDatabase {
        self.sender.end().await;
        self.receiver.end().await;
        self.database
    }

    pub async fn end(self) {
        self.into_database().await.close().await;
    }
}
