//! Finds the deliveries that are in trouble, and judges each channel. The cost does not grow with the queue.
//!
//! The files here hold the statements. The rule, the verdict and their words are in `model::diagnosis`.

mod facts;
mod held;
pub(crate) mod problem;
mod restraints;
mod sample;
mod scene;
pub(crate) mod single;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use sqlx::PgConnection;

use self::problem::{Problem, ProblemState};
use self::scene::Scene;
use crate::model::diagnosis::{
    ChannelOutcomes, DeliveryGroup, DeliveryHealth, DeliverySituation, DeliveryState, Party, assess_channel_health,
};
use crate::queue::replicas::report::ChannelActors;

/// If an error has more owners than this, [`problems`] makes them one problem.
const OWNERS: usize = 5;

/// The subject of test messages. No account has this name, so a test logout ends no session.
pub(crate) const TEST_SUBJECT: &str = "postrider-test";

/// Lists the problems, those that hold up most first. In each channel, it reads the oldest 10,000 pending deliveries, the latest
/// 10,000 failed ones, and samples of the others.
///
/// # Errors
/// The database failed.
pub async fn problems(connection: &mut PgConnection) -> Result<Vec<Problem>, sqlx::Error> {
    Ok(Look::take(connection, None, None).await?.problems())
}

/// Lists the problems that concern one owner. If a problem has many owners, only this one's deliveries are counted.
///
/// # Errors
/// The database failed.
#[doc(hidden)]
pub async fn problems_of_owner(
    connection: &mut PgConnection,
    channel: &str,
    owner: &str,
) -> Result<Vec<Problem>, sqlx::Error> {
    Ok(Look::take(connection, Some(channel), Some(owner)).await?.problems())
}

/// The verdict on a channel, and its evidence.
#[derive(Debug)]
pub(crate) struct Verdict {
    pub(crate) flow: DeliveryHealth,
    pub(crate) outcomes: ChannelOutcomes,
    /// It is a simple channel, and some of its messages are in trouble.
    pub(crate) has_troubled_accounts: bool,
}

/// One look at the queue. Every view is made from one.
#[derive(Debug)]
pub(crate) struct Look {
    pub(crate) scene: Scene,
    /// The channels that have deliveries, a sender or a hold. One owner's deliveries give no verdict.
    pub(crate) verdicts: BTreeMap<String, Verdict>,
    parts: Vec<Problem>,
}

impl Look {
    /// Looks at everything, at one channel, or at one of its owners.
    pub(crate) async fn take(
        connection: &mut PgConnection,
        channel: Option<&str>,
        owner: Option<&str>,
    ) -> Result<Self, sqlx::Error> {
        let mut scene = Scene::read(connection).await?;
        let mut parts = held::held(connection).await?;
        for one in scene.replicas.disagreements() {
            parts.push(Problem::new(
                one.channel,
                None,
                &DeliverySituation::SettingMismatch(one.words),
                0,
                one.replica.started_at,
            ));
        }
        for part in &parts {
            if !scene.channels.contains(&part.channel) {
                scene.channels.push(part.channel.clone());
            }
        }
        scene.channels.retain(|name| channel.is_none_or(|channel| name == channel));
        parts.retain(|part| {
            scene.channels.contains(&part.channel)
                && owner.zip(part.owner.as_ref()).is_none_or(|(owner, its)| owner == its)
        });

        scene.read_successes(connection).await?;
        let mut facts = match owner {
            Some(owner) => facts::of_owner(connection, &scene, owner).await?,
            None => facts::in_trouble(connection, &scene).await?,
        };
        let hangs = |one: &DeliveryGroup| {
            scene.successes.get(&one.channel).is_some_and(|got_out| one.is_hanging(got_out.last_at, scene.now))
        };
        // The sender of a test message sees its result.
        facts.retain(|one| {
            if one.has_fault || one.status != DeliveryState::Pending { !one.is_test } else { one.is_late || hangs(one) }
        });
        let mut findings = scene.findings(connection, facts).await?;

        let mut verdicts = BTreeMap::new();
        for (name, got_out) in &scene.successes {
            let mut own: Vec<_> = findings.extract_if(.., |one| one.group.channel == *name).collect();
            if owner.is_none() {
                let actors = ChannelActors::of(&scene.reports, name);
                let mut outcomes = ChannelOutcomes {
                    is_held: parts
                        .iter()
                        .any(|one| one.channel == *name && one.state == ProblemState::Held && one.owner.is_none()),
                    has_sender: actors != ChannelActors::Absent,
                    is_stopped: actors == ChannelActors::Stopped,
                    delivered: got_out.clone(),
                    ..ChannelOutcomes::default()
                };
                let flow = assess_channel_health(&mut outcomes, &mut own, scene.now);
                let has_troubled_accounts = own.iter().any(|finding| finding.group.account.is_some());
                verdicts.insert(name.clone(), Verdict { flow, outcomes, has_troubled_accounts });
            }
            parts.extend(own.into_iter().filter_map(Problem::of));
        }
        Ok(Self { scene, verdicts, parts })
    }

    /// The problems as programs get them.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        self.merged(OWNERS, false)
    }

    /// Adds up the problems of each owner, and those that more than `most_owners` share. A fault of the relay or of the replicas is
    /// no owner's own.
    pub(crate) fn merged(&self, most_owners: usize, keeps_old_apart: bool) -> Vec<Problem> {
        let mut alike: BTreeMap<_, BTreeMap<_, Vec<&Problem>>> = BTreeMap::new();
        for part in &self.parts {
            let key = (&part.channel, part.state.as_str(), &part.error, &part.cause, part.is_old && keeps_old_apart);
            alike.entry(key).or_default().entry(&part.owner).or_default().push(part);
        }
        let mut problems = Vec::new();
        for by_owner in alike.into_values() {
            let Some(sum) = Problem::sum(by_owner.values().flatten().copied()) else { continue };
            if sum.state == ProblemState::Unserved {
                problems.push(Problem { owner: None, ..sum });
            } else if !sum.is_hold() && (sum.diagnosis.party == Party::Relay || by_owner.len() > most_owners) {
                problems.push(sum);
            } else {
                problems.extend(by_owner.into_values().filter_map(Problem::sum));
            }
        }
        problems.sort_by_key(|problem| Reverse((problem.blocked + problem.deliveries, problem.since)));
        problems
    }
}
