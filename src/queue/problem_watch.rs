//! Watches for problems twice a minute: publishes them as metrics, and logs when a receiver begins to fail and when it
//! recovers.

use std::collections::BTreeMap;
use std::sync::Mutex;

use chrono::{DateTime, TimeDelta, Utc};
use postrider_actors::ChannelName;
use sqlx::PgConnection;
use tokio::sync::watch;

use crate::model::diagnosis::{DeliveryHealth, LOGIN_CRITICAL_CHANNELS, Severity};
use crate::model::mutex::IgnorePoison;
use crate::queue::inspect::problems::QueueSnapshot;
use crate::queue::inspect::problems::problem::{Problem, ProblemState};
use crate::telemetry::metrics::{ProblemGauges, ProblemGaugesGuard};

/// A receiver is logged only if it has failed for this long. By default, its first retry has come by then.
const LOG_DELAY: TimeDelta = TimeDelta::seconds(10);
/// A receiver that has recovered within [`FLAKY_WINDOW`] must fail for longer, so that a flaky one does not flood the
/// log.
const FLAKY_LOG_DELAY: TimeDelta = TimeDelta::seconds(60);
const FLAKY_WINDOW: TimeDelta = TimeDelta::minutes(15);

/// The problems that this process has logged.
#[derive(Debug, Default)]
pub(super) struct ProblemWatch {
    log: Mutex<LoggedProblems>,
    /// The verdict on resets and logouts. Each snapshot sends it, even if it is the same. `None` before the first.
    pub(super) verdict: watch::Sender<Option<Severity>>,
}

#[derive(Debug, Default)]
struct LoggedProblems {
    /// The receivers that were logged as bad, with the cause.
    logged: BTreeMap<ReceiverKey, String>,
    recovered_at: BTreeMap<ReceiverKey, DateTime<Utc>>,
}

/// A channel, and the owner if it is a single one.
type ReceiverKey = (String, Option<String>);

impl ProblemWatch {
    pub(super) async fn refresh(
        &self,
        connection: &mut PgConnection,
        channels: &[ChannelName],
        otherwise: ProblemGaugesGuard,
    ) -> Result<(), sqlx::Error> {
        let only_channel = None;
        let only_owner = None;
        let snapshot = QueueSnapshot::take(connection, only_channel, only_owner).await?;
        let problems = snapshot.problems();
        let now = snapshot.context.now;

        let mut gauges = ProblemGauges::default();
        for channel in channels.iter().map(ChannelName::as_str).chain(snapshot.verdicts.keys().map(String::as_str)) {
            let verdict = snapshot.verdicts.get(channel);
            let health = verdict.map(|verdict| verdict.health);
            let misses_many = verdict
                .is_some_and(|verdict| verdict.outcomes.has_many_undelivered() || verdict.outcomes.has_many_bounces());
            let is_for_logins = LOGIN_CRITICAL_CHANNELS.iter().any(|(critical, ..)| *critical == channel);
            let is_down = health == Some(DeliveryHealth::Down) || (is_for_logins && snapshot.context.is_read_only);
            let is_held = health == Some(DeliveryHealth::Held);
            let is_degraded = health == Some(DeliveryHealth::Degraded) && misses_many;
            gauges.set_channel_state(channel, is_down, is_held, is_degraded);
        }

        for Problem { channel, state, error, deliveries, blocked, since, .. } in &problems {
            // A disagreement has no deliveries, and counts once.
            let deliveries = u64::from(*state == ProblemState::Disagreeing).max(*deliveries);
            let labels = [channel, state.as_str(), error.as_deref().unwrap_or_default()];
            gauges.add(labels, deliveries, *blocked, (now - *since).to_std().unwrap_or_default());
        }
        for problem in problems.iter().filter(|problem| problem.obsolete > 0) {
            gauges.add_obsolete(&problem.channel, problem.error.as_deref().unwrap_or_default(), problem.obsolete);
        }

        gauges.publish();
        // Dropping the guard would set the published gauges to NaN.
        std::mem::forget(otherwise);
        self.log_changes(&problems, now);

        let login_verdicts = LOGIN_CRITICAL_CHANNELS.iter().filter_map(|(channel, ..)| snapshot.verdicts.get(*channel));
        // `Critical` is the least value of `Severity`.
        let worst_severity = login_verdicts.map(|verdict| verdict.health.severity_for_logins()).min();
        // This process is a replica. So an empty list means that the database has refused even its first heartbeat.
        let is_stopped = snapshot.context.why_stopped().is_some() || !snapshot.context.has_replicas();
        // The pings of a copy would hide an outage of production, and a recovery needs an operator.
        let is_restored = snapshot.context.restore.is_some();
        let severity =
            if is_stopped || is_restored { Severity::Critical } else { worst_severity.unwrap_or(Severity::Notice) };
        self.verdict.send_replace(Some(severity));
        Ok(())
    }

    fn log_changes(&self, found: &[Problem], now: DateTime<Utc>) {
        let failing: BTreeMap<ReceiverKey, &Problem> = found
            .iter()
            .filter(|problem| problem.state == ProblemState::Retrying && now - problem.since >= LOG_DELAY)
            .map(|problem| ((problem.channel.clone(), problem.owner.clone()), problem))
            .collect();

        let mut log = self.log.locked();
        let LoggedProblems { logged, recovered_at } = &mut *log;
        recovered_at.retain(|_, at| now - *at < FLAKY_WINDOW);
        logged.retain(|receiver, cause| {
            let (channel, owner) = receiver;
            // Many receivers with the same error are one problem, so this one may be among them.
            let may_be_failing = failing.contains_key(receiver) || failing.contains_key(&(channel.clone(), None));
            if !may_be_failing {
                tracing::info!(%channel, owner, %cause, "the receiver accepts deliveries again, or none wait for it");
                recovered_at.insert(receiver.clone(), now);
            }
            may_be_failing
        });

        for (receiver, Problem { channel, owner, cause, deliveries, since, .. }) in failing {
            let is_flaky = recovered_at.contains_key(&receiver) && now - *since < FLAKY_LOG_DELAY;
            if !is_flaky && !logged.contains_key(&receiver) {
                tracing::warn!(
                    %channel,
                    owner,
                    %cause,
                    deliveries,
                    "the receiver does not accept deliveries; they are tried again"
                );
                logged.insert(receiver, cause.clone());
            }
        }
    }
}
