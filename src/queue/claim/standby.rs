//! Waits for a synchronous standby, once for all calls of this process.
//!
//! A commit that waits for a standby keeps its connection for as long as the standby is away, even after the caller has
//! given up. So Postrider's own commits do not wait. Instead, one connection commits an empty message between a claim
//! and the sends of the claimed deliveries. The server confirms this commit only when the standby has everything that
//! was written before: the deliveries that were claimed, the claim itself, and the outcomes that let the claim take the
//! next delivery of a key. Outcomes need not wait. If a failover loses one, the attempt is made again.
//!
//! After a failover, the new primary would confirm the commit, but it may never have received the claim. So the claim
//! and the confirming commit each return their server's start time, and the two times must be equal.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use postrider_actors::internal::SupervisedTask;
use postrider_actors::{QueueError, RestartIntensity};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::model::mutex::IgnorePoison;
use crate::queue::connection::confirmation_error::ConfirmationError;
use crate::queue::connection::pool::Pool;
use crate::queue::connection::purpose::CallPurpose;
use crate::queue::queue_error;

/// The session's `synchronous_commit` does not wait for a standby. This commit uses the role's own setting.
const CONFIRMING_COMMIT_SQL: &str =
    "begin; set local synchronous_commit to default; select pg_logical_emit_message(true, 'postrider', ''); commit";
/// A commit is made again on another connection after this time, because a server that has vanished looks like one that
/// waits for its standby.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
const ERROR_CONTEXT: &str = "waiting for the standby";

/// Clones share one commit.
#[derive(Debug, Clone)]
pub(in crate::queue) struct StandbyConfirmer {
    pool: Arc<Pool>,
    pub(in crate::queue) task: SupervisedTask,
    state: Arc<Mutex<ConfirmerState>>,
    last_commit: watch::Sender<ConfirmingCommit>,
}

#[derive(Debug, Clone, Copy, Default)]
struct ConfirmingCommit {
    /// The number of the latest request that it covers.
    last_request: u64,
    /// Identifies the server that made it; `None` if it failed.
    server_started_at: Option<DateTime<Utc>>,
}

#[derive(Debug, Default)]
struct ConfirmerState {
    requests: u64,
    is_committing: bool,
    /// When the first of the commits that have not ended was sent.
    waits_since: Option<Instant>,
}

impl StandbyConfirmer {
    pub(in crate::queue) fn new(pool: Arc<Pool>) -> Self {
        let task = SupervisedTask::new("standby", RestartIntensity::default());
        Self { pool, task, state: Arc::default(), last_commit: watch::Sender::default() }
    }

    /// The longest time that a call waits: half of the time that it has, so that it can still undo what it did.
    fn confirm_timeout(&self) -> Duration {
        self.pool.call_timeout() / 2
    }

    /// Fails at once if a commit has already been waiting for longer than a call would.
    pub(in crate::queue) fn fail_if_away(&self, during: &'static str) -> Result<(), QueueError> {
        let max_wait = self.confirm_timeout();
        let away = self.state.locked().waits_since.is_some_and(|since| since.elapsed() > max_wait);
        if away { Err(ConfirmationError::StandbyAway.into_queue_error(during)) } else { Ok(()) }
    }

    /// Waits until the standby has everything that was committed before this call on the server that started at the
    /// time `server`.
    pub(in crate::queue) async fn confirm(
        &self,
        during: &'static str,
        server: DateTime<Utc>,
    ) -> Result<(), QueueError> {
        let mut last_commit = self.last_commit.subscribe();
        let request_number = {
            let mut state = self.state.locked();
            state.requests += 1;
            let was_committing = std::mem::replace(&mut state.is_committing, true);
            if !was_committing {
                let standby = self.clone();
                tokio::spawn(async move {
                    standby
                        .task
                        .keep_running(Box::pin(standby.pool.opener.close_event()), &|| {
                            Box::pin(standby.commit_until_caught_up())
                        })
                        .await;
                });
            }
            state.requests
        };

        let confirming_commit = last_commit.wait_for(|commit| commit.last_request >= request_number);
        match timeout(self.confirm_timeout(), confirming_commit).await {
            Ok(Ok(commit)) if commit.server_started_at == Some(server) => Ok(()),
            Err(_) if self.state.locked().waits_since.is_some() => {
                Err(ConfirmationError::StandbyAway.into_queue_error(during))
            }
            _ => Err(ConfirmationError::PrimaryLost.into_queue_error(during)),
        }
    }

    /// Commits until every request is covered. A request that arrives during a commit needs the next one.
    async fn commit_until_caught_up(&self) {
        loop {
            let last_request = self.state.locked().requests;
            let server = match timeout(COMMIT_TIMEOUT, self.commit_once()).await {
                Err(_) if !self.pool.opener.is_closed() => continue,
                Err(_) => None,
                Ok(ended) => ended.inspect_err(|error| tracing::debug!(?error, "a commit for the standby failed")).ok(),
            };
            let mut state = self.state.locked();
            state.waits_since = None;
            self.last_commit.send_replace(ConfirmingCommit { last_request, server_started_at: server });
            state.is_committing = last_request < state.requests && !self.pool.opener.is_closed();
            if !state.is_committing {
                return;
            }
        }
    }

    /// Returns the server that made the commit. If this is dropped, the guard ends the session that waits.
    async fn commit_once(&self) -> Result<DateTime<Utc>, QueueError> {
        let connecting = self.pool.acquire(None, CallPurpose::urgent(ERROR_CONTEXT).skip_transaction_check());
        let connected = timeout(self.confirm_timeout().min(COMMIT_TIMEOUT / 2), connecting).await;
        let mut guard = connected.map_err(|_| queue_error(ERROR_CONTEXT, sqlx::Error::PoolTimedOut))??;
        let backend = guard.backend;
        self.state.locked().waits_since.get_or_insert_with(Instant::now);
        let result = sqlx::raw_sql(CONFIRMING_COMMIT_SQL).execute(guard.get()?).await;
        guard.finish(result).map(|_| backend.server)
    }
}
