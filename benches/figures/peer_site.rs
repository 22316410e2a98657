//! The webhook sender on graphile-worker, running beside a receiver of its own.

use std::time::Duration;

use sqlx::AssertSqlSafe;
use tokio::process::Command;

use crate::peers::{GRAPHILE_WORKER, Order};
use crate::process::Process;
use crate::receiver::{self, ENDPOINTS, Kind, Listening};
use support::TestDatabase;

/// The peer's jobs at once for endpoints that answer at once. More of them slow it down.
pub const JOBS: usize = 256;
/// Otherwise `add_job` plans its statement at each call, which doubles its cost.
pub const KEEP_PLANS: &str = "set plan_cache_mode = force_generic_plan";

pub struct PeerSite {
    pub database: TestDatabase,
    pub receiver: Process,
    pub listening: Listening,
    sender: Process,
}

impl PeerSite {
    /// Starts the sender, which gathers its fetches and completions for this time. A job without a `url` goes to an endpoint that
    /// answers at once.
    pub async fn start(gather: Duration) -> Self {
        let (receiver, listening) = receiver::start().await;
        let configure = |command: &mut Command| {
            posting(&listening, Kind::Fast, ENDPOINTS, JOBS)(command.env("GATHER", gather.as_millis().to_string()))
        };
        let (database, mut sender) = GRAPHILE_WORKER.start(configure).await;
        let for_new_sessions = AssertSqlSafe(format!("alter database {} {KEEP_PLANS}", database.name()));
        sqlx::raw_sql(for_new_sessions).execute(&mut database.connect().await).await.unwrap();
        let (): () = sender.ask(&Order::Work).await;
        Self { database, receiver, listening, sender }
    }

    pub async fn end(self) {
        self.sender.end().await;
        self.receiver.end().await;
        self.database.close().await;
    }
}

/// Makes the peer post each job to the next endpoint.
pub fn posting(listening: &Listening, kind: Kind, endpoints: i64, jobs: usize) -> impl FnOnce(&mut Command) {
    let variables = [
        ("POST_TO", Vec::from_iter((0..endpoints).map(|number| listening.endpoint(kind, number))).join(" ")),
        ("NODE_EXTRA_CA_CERTS", listening.roots.clone()),
        ("JOBS", jobs.to_string()),
    ];
    |command| _ = command.envs(variables)
}
