//! The webhook sender on graphile-worker, running beside a receiver of its own.

use tokio::process::Command;

use crate::peers::{GRAPHILE_WORKER, Order};
use crate::process::Process;
use crate::receiver::{self, Kind, Listening};
use support::TestDatabase;

/// The peer's jobs at once, in the comparisons that have a goal.
pub const JOBS: usize = 256;

pub struct PeerSite {
    pub database: TestDatabase,
    pub receiver: Process,
    pub listening: Listening,
    sender: Process,
}

impl PeerSite {
    /// Starts the sender. A job without a `url` goes to an endpoint that answers at once.
    pub async fn start() -> Self {
        let (receiver, listening) = receiver::start().await;
        let (database, mut sender) = GRAPHILE_WORKER.start(posting(&listening, Kind::Fast, JOBS)).await;
        let (): () = sender.ask(&Order::Work).await;
        Self { database, receiver, listening, sender }
    }

    pub async fn end(self) {
        self.sender.end().await;
        self.receiver.end().await;
        self.database.close().await;
    }
}

/// Makes the peer post each job to the receiver.
pub fn posting(listening: &Listening, kind: Kind, jobs: usize) -> impl FnOnce(&mut Command) {
    let variables = [
        ("POST_TO", listening.url_by_address(kind)),
        ("NODE_EXTRA_CA_CERTS", listening.roots.clone()),
        ("JOBS", jobs.to_string()),
    ];
    |command| _ = command.envs(variables)
}
