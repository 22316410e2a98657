//! Watches for problems twice a minute: publishes them as metrics, and logs when a receiver begins to fail and when it recovers.
//! After a failed attempt, the process checks more often for a short time, unless that receiver is already logged as failing.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use postrider_actors::{ChannelName, Ended, QueueError, Verdict};
use sqlx::PgConnection;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::model::diagnosis::Severity;
use crate::queue::PgQueue;
use crate::queue::connection::session::now;
use crate::queue::inspect::trouble::problem::{Problem, ProblemState};
use crate::queue::inspect::trouble::{failing, problems};
use crate::telemetry::metrics::{NoProblems, ProblemGauges, ProblemGroup};

/// A receiver is logged only if it has failed for this long. By default, its first retry has come by then.
const LOGGED_AFTER: TimeDelta = TimeDelta::seconds(10);
/// A receiver that has recovered within [`REMEMBERED_FOR`] must fail for longer, so that a flaky one does not flood the log.
const LOGGED_AGAIN_AFTER: TimeDelta = TimeDelta::seconds(60);
const REMEMBERED_FOR: TimeDelta = TimeDelta::minutes(15);
/// After a failed attempt, this many looks follow at this interval. The last one comes after [`LOGGED_AFTER`].
const EARLY_LOOKS: u8 = 4;
const EARLY_INTERVAL: Duration = Duration::from_secs(4);

/// The problems that this process has published and logged.
#[derive(Debug, Default)]
pub(super) struct ProblemWatch {
    gauges: ProblemGauges,
    log: Mutex<Log>,
}

#[derive(Debug, Default)]
struct Log {
    /// The receivers that were logged as bad, with the cause.
    logged: BTreeMap<Receiver, String>,
    recovered_at: BTreeMap<Receiver, DateTime<Utc>>,
    early_looks: u8,
}

/// A channel, and the owner if it is a single one.
type Receiver = (String, Option<String>);

impl PgQueue {
    /// Logs failing receivers sooner than the regular look does, until the `end`. Reads nothing while none fails.
    pub(crate) async fn log_failures_early(&self, end: CancellationToken) {
        let watching = async {
            loop {
                sleep(EARLY_INTERVAL).await;
                // The regular look reports errors.
                if self.watch.takes_early_look() {
                    let _ = timeout(EARLY_INTERVAL, self.look_for_failures()).await;
                }
            }
        };
        end.run_until_cancelled(watching).await;
    }

    async fn look_for_failures(&self) -> Result<(), QueueError> {
        let mut held = self.connection("looking for failing receivers").await?;
        let connection = held.get()?;
        let answer = async { Ok((failing(&mut *connection).await?, now(connection).await?)) }.await;
        let (found, now) = held.end(answer)?;
        self.watch.log(&found, now);
        Ok(())
    }
}

impl ProblemWatch {
    pub(super) const fn unless_looked(&self) -> NoProblems<'_> {
        NoProblems(&self.gauges)
    }

    pub(super) async fn look(
        &self,
        connection: &mut PgConnection,
        channels: &[ChannelName],
        otherwise: NoProblems<'_>,
    ) -> Result<(), sqlx::Error> {
        let found = problems(&mut *connection).await?;
        let now = now(connection).await?;
        let groups: Vec<_> = found.iter().map(|problem| group(problem, now)).collect();
        self.gauges.publish(&groups, channels);
        std::mem::forget(otherwise);
        self.log(&found, now);
        Ok(())
    }

    /// Asks for early looks if an attempt has failed whose receiver is not logged.
    pub(super) fn note<E>(&self, channel: &ChannelName, ended: &[Ended<E>]) {
        let Some(failed) = ended.iter().rfind(|one| matches!(one.verdict, Verdict::Retry { .. })) else { return };
        let mut log = self.state();
        let is_logged = |owner: Option<&str>| log.logged.contains_key(&(channel.to_string(), owner.map(str::to_owned)));
        if !is_logged(None) && !is_logged(Some(&failed.owner)) {
            log.early_looks = EARLY_LOOKS;
        }
    }

    fn takes_early_look(&self) -> bool {
        let mut log = self.state();
        log.early_looks.checked_sub(1).inspect(|left| log.early_looks = *left).is_some()
    }

    fn state(&self) -> MutexGuard<'_, Log> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn log(&self, found: &[Problem], now: DateTime<Utc>) {
        let bad: BTreeMap<Receiver, &Problem> = found
            .iter()
            .filter(|problem| problem.state == ProblemState::Retrying && now - problem.since >= LOGGED_AFTER)
            .map(|problem| ((problem.channel.clone(), problem.owner.clone()), problem))
            .collect();
        let mut log = self.state();
        let Log { logged, recovered_at, .. } = &mut *log;
        recovered_at.retain(|_, at| now - *at < REMEMBERED_FOR);
        logged.retain(|receiver, cause| {
            let (channel, owner) = receiver;
            // Many receivers with the same error are one problem, so this one may be among them.
            let may_be_bad = bad.contains_key(receiver) || bad.contains_key(&(channel.clone(), None));
            if !may_be_bad {
                tracing::info!(%channel, owner, %cause, "the receiver accepts deliveries again, or none wait for it");
                recovered_at.insert(receiver.clone(), now);
            }
            may_be_bad
        });
        for (receiver, Problem { channel, owner, cause, deliveries, since, .. }) in bad {
            let is_flaky = recovered_at.contains_key(&receiver) && now - *since < LOGGED_AGAIN_AFTER;
            if !is_flaky && !logged.contains_key(&receiver) {
                tracing::warn!(%channel, owner, %cause, deliveries, "the receiver does not accept deliveries; they are tried again");
                logged.insert(receiver, cause.clone());
            }
        }
    }
}

fn group(problem: &Problem, now: DateTime<Utc>) -> ProblemGroup {
    ProblemGroup {
        channel: problem.channel.clone(),
        state: problem.state.as_str(),
        error: problem.error.clone().unwrap_or_default(),
        // A disagreement has no deliveries, and counts once.
        deliveries: problem.deliveries.max(u64::from(problem.state == ProblemState::Disagreeing)),
        blocked: problem.blocked,
        is_critical: problem.diagnosis.severity == Severity::Critical,
        age: (now - problem.since).to_std().unwrap_or_default(),
    }
}
