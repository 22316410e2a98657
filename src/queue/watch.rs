//! Watches for problems twice a minute: publishes them as metrics, and logs when a receiver turns bad and when it recovers.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use chrono::{DateTime, TimeDelta, Utc};
use postrider_actors::ChannelName;
use sqlx::PgConnection;

use crate::queue::connection::session::now;
use crate::queue::inspect::problems::{Problem, ProblemState, problems};
use crate::telemetry::metrics::{ProblemGauges, ProblemGroup};

/// A receiver is logged only if it has failed for this long, because most faults pass by themselves.
const LOGGED_AFTER: TimeDelta = TimeDelta::seconds(60);

/// The problems that this process has published and logged.
#[derive(Debug, Default)]
pub(super) struct ProblemWatch {
    gauges: ProblemGauges,
    /// The receivers that were logged as bad: channel, and owner if it is a single one.
    logged: Mutex<BTreeMap<Receiver, String>>,
}

type Receiver = (String, Option<String>);

impl ProblemWatch {
    pub(super) async fn look(
        &self,
        connection: &mut PgConnection,
        channels: &[ChannelName],
    ) -> Result<(), sqlx::Error> {
        let found = problems(&mut *connection).await?;
        let now = now(connection).await?;
        let groups: Vec<_> = found.iter().map(|problem| group(problem, now)).collect();
        self.gauges.publish(&groups, channels);
        self.log(&found, now);
        Ok(())
    }

    fn log(&self, found: &[Problem], now: DateTime<Utc>) {
        let bad: BTreeMap<Receiver, &Problem> = found
            .iter()
            .filter(|problem| problem.state == ProblemState::Retrying && now - problem.since >= LOGGED_AFTER)
            .map(|problem| ((problem.channel.clone(), problem.owner.clone()), problem))
            .collect();
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        logged.retain(|(channel, owner), cause| {
            let is_bad = bad.contains_key(&(channel.clone(), owner.clone()));
            // Many receivers with the same error are one problem, so this one may be among them.
            let may_be_bad = is_bad || bad.contains_key(&(channel.clone(), None));
            if !may_be_bad {
                tracing::info!(%channel, owner, %cause, "the receiver accepts deliveries again, or none wait for it");
            }
            may_be_bad
        });
        for ((channel, owner), problem) in bad {
            let Problem { cause, deliveries, .. } = problem;
            if !logged.contains_key(&(channel.clone(), owner.clone())) {
                tracing::warn!(%channel, owner, %cause, deliveries, "the receiver does not accept deliveries; they are tried again");
                logged.insert((channel, owner), cause.clone());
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
        age: (now - problem.since).to_std().unwrap_or_default(),
    }
}
