//! Finds the deliveries that have problems, and judges each channel. The cost does not grow with the queue.
//!
//! The files here hold the statements. The rule, the verdict and their messages are in `model::diagnosis`.

mod context;
mod facts;
mod held;
pub(crate) mod overlap;
pub(crate) mod problem;
mod restraints;
mod sample;
pub(crate) mod single;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use sqlx::PgConnection;

use self::context::DiagnosisContext;
pub(crate) use self::held::read_customer_holds;
use self::problem::{Problem, ProblemState};
use crate::model::diagnosis::{
    ChannelOutcomes, DeliveryGroup, DeliveryHealth, DeliverySituation, DeliveryState, Finding, Party,
    assess_channel_health, first_replaced_faults, retain_unrefuted,
};
use crate::queue::replicas::report::ChannelActorHealth;

/// If an error has more owners than this, [`problems`] makes them one problem.
const MAX_SEPARATE_OWNERS: usize = 5;

/// The subject of test messages. No account has this name, so a test logout ends no session.
pub const TEST_SUBJECT: &str = "postrider-test";

/// Lists the problems, those that hold up most first. In each channel, it reads the oldest 10,000 pending deliveries,
/// the latest 10,000 failed ones, and samples of the others.
///
/// # Errors
/// The database failed.
pub async fn problems(connection: &mut PgConnection) -> Result<Vec<Problem>, sqlx::Error> {
    Ok(QueueSnapshot::take(connection, None, None).await?.problems())
}

/// The verdict on a channel, and its evidence.
#[derive(Debug)]
pub(crate) struct ChannelVerdict {
    pub(crate) health: DeliveryHealth,
    pub(crate) outcomes: ChannelOutcomes,
    /// It is a simple channel, and some of its messages have problems.
    pub(crate) has_account_problems: bool,
}

/// The problems and verdicts at one moment. Every view is made from one.
#[derive(Debug)]
pub(crate) struct QueueSnapshot {
    pub(crate) context: DiagnosisContext,
    /// The channels that have deliveries, a sender or a hold. One owner's deliveries give no verdict.
    pub(crate) verdicts: BTreeMap<String, ChannelVerdict>,
    unmerged_problems: Vec<Problem>,
}

impl QueueSnapshot {
    /// Covers everything, one channel, or one of its owners.
    pub(crate) async fn take(
        connection: &mut PgConnection,
        channel: Option<&str>,
        owner: Option<&str>,
    ) -> Result<Self, sqlx::Error> {
        let mut context = DiagnosisContext::read(connection).await?;
        let mut parts = held::read_hold_problems(connection).await?;
        parts.extend(held::read_restore_problems(connection, &context).await?);
        parts.extend(setting_mismatches(&context));
        narrow_to_scope(&mut context, &mut parts, channel, owner);

        context.read_successes(connection).await?;
        let Findings { mut current, mut replaced } = Findings::read(connection, &context, owner).await?;

        let mut verdicts = BTreeMap::new();
        for name in context.successes.keys() {
            let is_of_channel = |finding: &mut Finding| finding.group.channel == *name;
            let mut own = Findings {
                current: current.extract_if(.., is_of_channel).collect(),
                replaced: replaced.extract_if(.., is_of_channel).collect(),
            };
            if owner.is_none() {
                verdicts.insert(name.clone(), own.judge_channel(&context, name, &parts));
            }
            parts.extend(own.into_problems());
        }

        Ok(Self { context, verdicts, unmerged_problems: parts })
    }

    /// The problems as programs get them.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        self.merge_problems(MAX_SEPARATE_OWNERS, false)
    }

    /// Adds up the problems of each owner, and those that more than `max_owners` share. A fault of the relay or of the
    /// replicas is no owner's own.
    pub(crate) fn merge_problems(&self, max_owners: usize, keeps_old_apart: bool) -> Vec<Problem> {
        let mut alike: BTreeMap<_, BTreeMap<_, Vec<&Problem>>> = BTreeMap::new();
        for part in &self.unmerged_problems {
            let key = (&part.channel, part.state.as_str(), &part.error, &part.cause, part.is_old && keeps_old_apart);
            alike.entry(key).or_default().entry(&part.owner).or_default().push(part);
        }
        let mut problems = Vec::new();
        for by_owner in alike.into_values() {
            let Some(sum) = Problem::merge(by_owner.values().flatten().copied()) else { continue };
            if sum.state == ProblemState::Unserved {
                problems.push(Problem { owner: None, ..sum });
            } else if !sum.is_hold() && (sum.diagnosis.party == Party::Relay || by_owner.len() > max_owners) {
                problems.push(sum);
            } else {
                problems.extend(by_owner.into_values().filter_map(Problem::merge));
            }
        }
        problems.sort_by_key(|problem| Reverse((problem.blocked + problem.deliveries, problem.since)));
        problems
    }
}

/// The diagnosed groups of deliveries that have problems.
struct Findings {
    current: Vec<Finding>,
    /// Deliveries that were in trouble until newer ones replaced them.
    replaced: Vec<Finding>,
}

impl Findings {
    async fn read(
        connection: &mut PgConnection,
        context: &DiagnosisContext,
        owner: Option<&str>,
    ) -> Result<Self, sqlx::Error> {
        let mut groups = match owner {
            Some(owner) => facts::read_for_owner(connection, context, owner).await?,
            None => facts::read_problem_candidates(connection, context).await?,
        };
        let is_hanging = |group: &DeliveryGroup| {
            let successes = context.successes.get(&group.channel);
            successes.is_some_and(|successes| group.is_hanging(successes.last_at, context.now))
        };

        let mut replaced = match owner {
            Some(_) => Vec::new(),
            None => facts::read_replaced(connection, context, &groups).await?,
        };
        replaced.retain(|group| group.has_fault || is_hanging(group));
        retain_unrefuted(&mut replaced, &groups);
        let replaced = context.diagnose_groups(connection, replaced).await?;

        // A test message is no problem to list, because the user who sent it sees its result.
        groups.retain(|group| {
            if group.has_fault || group.status != DeliveryState::Pending {
                !group.is_test
            } else {
                group.is_late || is_hanging(group)
            }
        });
        let current = context.diagnose_groups(connection, groups).await?;
        Ok(Self { current, replaced })
    }

    /// Judges the channel that these findings belong to. `known` has the holds.
    fn judge_channel(&mut self, context: &DiagnosisContext, channel: &str, known: &[Problem]) -> ChannelVerdict {
        let actors = ChannelActorHealth::from_reports(&context.reports, channel);
        let holds_channel = |part: &Problem| part.channel == channel && part.holds_whole_channel();
        let mut outcomes = ChannelOutcomes {
            is_held: known.iter().any(holds_channel),
            has_sender: actors != ChannelActorHealth::Absent,
            is_stopped: actors == ChannelActorHealth::Stopped,
            delivered: context.successes.get(channel).cloned().unwrap_or_default(),
            ..ChannelOutcomes::default()
        };

        let health = assess_channel_health(&mut outcomes, &mut self.current, &self.replaced, context.now);
        let has_account_problems = self.current.iter().any(|finding| finding.group.account.is_some());
        ChannelVerdict { health, outcomes, has_account_problems }
    }

    fn into_problems(self) -> Vec<Problem> {
        let first_faults = first_replaced_faults(&self.replaced);
        let mut problems = Vec::new();
        for finding in self.current {
            let key = (finding.group.owner.as_str(), finding.group.fault.error.as_str());
            let replaced_since = first_faults.get(&key).copied();
            let Some(problem) = Problem::from_finding(finding) else { continue };
            let began_at = replaced_since.map_or(problem.began_at, |earlier| earlier.min(problem.began_at));
            problems.push(Problem { began_at, ..problem });
        }
        problems
    }
}

/// A problem for each setting that differs between replicas.
fn setting_mismatches(context: &DiagnosisContext) -> Vec<Problem> {
    let mut problems = Vec::new();
    for mismatch in context.replicas.settings_mismatches() {
        let situation = DeliverySituation::SettingMismatch(mismatch.message);
        problems.push(Problem::new(mismatch.channel, None, &situation, 0, mismatch.replica.started_at));
    }
    problems
}

/// Keeps only the channels and the problems that were asked for. A channel without deliveries counts if it has
/// a problem.
fn narrow_to_scope(
    context: &mut DiagnosisContext,
    parts: &mut Vec<Problem>,
    channel: Option<&str>,
    owner: Option<&str>,
) {
    for part in parts.iter() {
        if !context.channels.contains(&part.channel) {
            context.channels.push(part.channel.clone());
        }
    }

    context.channels.retain(|name| channel.is_none_or(|channel| name == channel));
    parts.retain(|part| {
        context.channels.contains(&part.channel)
            && owner.zip(part.owner.as_ref()).is_none_or(|(owner, its)| owner == its)
    });
}
