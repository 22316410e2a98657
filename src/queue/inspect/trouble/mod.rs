//! Finds the deliveries that are in trouble: held, retried, failed, blocked or late. The cost does not grow with the queue.
//!
//! `rule.rs` says which trouble a delivery is in. `held.rs`, `errors.rs` and `late.rs` each count one kind, and `single.rs` reads
//! single deliveries. The words come from `model::diagnosis`.

mod errors;
mod held;
mod late;
pub(crate) mod problem;
mod rule;
pub(crate) mod single;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use sqlx::PgConnection;

use self::errors::{Among, NAMED_OWNERS, with_errors};
use self::problem::{Problem, ProblemState};
use self::rule::Scene;
use crate::model::diagnosis::{Fault, Party, Severity, Situation};
use crate::queue::inspect::bounded_count::COUNTED;

/// If an error has more owners than this, [`problems`] makes them one problem.
const OWNERS: usize = 5;
/// The most holds, and the most groups of channel, status, error and owner, that are read.
const GROUPS: i64 = 500;

/// The subject of test messages. No account has this name, so a test logout ends no session.
pub(crate) const TEST_SUBJECT: &str = "postrider-test";

/// Lists the problems, those that hold up most first. Each group is found through an index, and each count reads at most
/// 10,001 deliveries.
///
/// # Errors
/// The database failed.
pub async fn problems(connection: &mut PgConnection) -> Result<Vec<Problem>, sqlx::Error> {
    Ok(merged(all(connection, None).await?, OWNERS))
}

/// Lists the problems with more owners told apart, and with failures before `recent` as problems of their own.
pub(crate) async fn itemized_problems(
    connection: &mut PgConnection,
    recent: DateTime<Utc>,
    of_owner: Option<(&str, &str)>,
) -> Result<Vec<Problem>, sqlx::Error> {
    let problems = all(&mut *connection, Some(recent)).await?;
    match of_owner {
        Some((channel, owner)) => own(connection, problems, (channel, owner), Some(recent)).await,
        None => Ok(merged(problems, NAMED_OWNERS)),
    }
}

/// Lists only the problems of pending deliveries whose last attempt did not succeed.
pub(in crate::queue) async fn failing(connection: &mut PgConnection) -> Result<Vec<Problem>, sqlx::Error> {
    let scene = Scene::read(&mut *connection).await?;
    Ok(merged(with_errors(connection, &scene, Among::Pending).await?, OWNERS))
}

/// Lists the problems that concern one owner. If a problem has many owners, only this one's deliveries are counted.
///
/// # Errors
/// The database failed.
pub async fn problems_of_owner(
    connection: &mut PgConnection,
    channel: &str,
    owner: &str,
) -> Result<Vec<Problem>, sqlx::Error> {
    let problems = all(&mut *connection, None).await?;
    own(connection, problems, (channel, owner), None).await
}

async fn all(connection: &mut PgConnection, recent: Option<DateTime<Utc>>) -> Result<Vec<Problem>, sqlx::Error> {
    let scene = Scene::read(&mut *connection).await?;
    let mut problems = with_errors(&mut *connection, &scene, Among::All { recent }).await?;
    problems.extend(late::late(&mut *connection, &scene, &problems).await?);
    problems.extend(held::held(connection).await?);
    let disagreements = scene.replicas.disagreements();
    problems.extend(
        disagreements
            .map(|one| Problem::new(one.channel, None, Situation::Disagreeing(one.words), 0, one.replica.started_at)),
    );
    Ok(problems)
}

/// Adds up the problems that more than `most_owners` share. A fault of the relay or of the replicas is no owner's own.
fn merged(problems: Vec<Problem>, most_owners: usize) -> Vec<Problem> {
    let mut alike: BTreeMap<_, Vec<Problem>> = BTreeMap::new();
    for problem in problems {
        let reason = problem.error.clone().unwrap_or_else(|| problem.cause.clone());
        let is_of_relay = problem.diagnosis.party == Party::Relay;
        let key = (problem.channel.clone(), problem.state.as_str(), reason, is_of_relay, problem.is_old);
        alike.entry(key).or_default().push(problem);
    }
    let mut problems = Vec::new();
    for ((.., is_of_relay, _), mut parts) in alike {
        let owners: BTreeSet<_> = parts.iter().map(|part| &part.owner).collect();
        let is_shared = is_of_relay || owners.len() > most_owners || owners.contains(&None);
        parts.sort_by_key(|part| Reverse(part.deliveries));
        match parts.first().map(|part| (&part.situation, part.state)) {
            Some((Situation::Held { .. } | Situation::Disagreeing(_), _)) => problems.extend(parts),
            Some((_, ProblemState::Unserved)) => {
                problems.extend(Problem::sum(&parts).map(|sum| Problem { owner: None, ..sum }));
            }
            _ if is_shared => problems.extend(Problem::sum(&parts).map(|sum| with_shared_words(sum, &parts))),
            _ => problems.extend(parts),
        }
    }
    problems.sort_by_key(|problem| Reverse((problem.blocked + problem.deliveries, problem.since)));
    problems
}

/// Leaves out the cause of an error if the owners have different ones. The relay is the same for all.
fn with_shared_words(sum: Problem, parts: &[Problem]) -> Problem {
    if sum.diagnosis.party == Party::Relay || parts.iter().all(|part| part.cause == sum.cause) {
        return sum;
    }
    let situation = match sum.situation.clone() {
        Situation::Failed(fault) => Situation::Failed(Fault { cause: None, ..fault }),
        Situation::Retrying(fault) => Situation::Retrying(Fault { cause: None, ..fault }),
        other => other,
    };
    let mut diagnosis = situation.diagnose(&sum.channel);
    if sum.diagnosis.severity == Severity::Critical {
        diagnosis.mark_as_outage();
    }
    Problem { cause: diagnosis.cause.clone(), diagnosis, situation, ..sum }
}

/// Keeps the problems of one owner and those of its whole channel, and counts its part of those that many owners share.
async fn own(
    connection: &mut PgConnection,
    mut problems: Vec<Problem>,
    (channel, owner): (&str, &str),
    recent: Option<DateTime<Utc>>,
) -> Result<Vec<Problem>, sqlx::Error> {
    problems.retain(|problem| problem.channel == channel && problem.owner.as_deref().is_none_or(|its| its == owner));
    let mut own = Vec::new();
    for problem in merged(problems, OWNERS) {
        let Some(error) = problem.error.as_ref().filter(|_| problem.owner.is_none()) else {
            own.push(problem);
            continue;
        };
        let deliveries = sqlx::query_scalar(
            "select pg_catalog.count(*) filter (where (own.status = 'failed' and (own.status_since < $6) is true) = $7)
               from (select d.status, d.status_since from postrider.deliveries d
                      where d.last_error is not null and d.status in ('pending', 'failed')
                        and d.channel = $1 and d.status = $2 and d.last_error = $3 and d.owner = $4
                        and (d.status = 'failed' or not exists (
                            select from postrider.delivery_holds h where h.channel = $1 and h.owner = $4))
                      limit $5) own",
        );
        let status = if problem.state == ProblemState::Failed { "failed" } else { "pending" };
        let deliveries = deliveries.bind(channel).bind(status).bind(error).bind(owner).bind(COUNTED + 1);
        let deliveries: i64 =
            deliveries.bind(recent).bind(problem.is_old).persistent(false).fetch_one(&mut *connection).await?;
        if deliveries > 0 {
            let (owner, deliveries) = (Some(owner.to_owned()), deliveries.unsigned_abs());
            own.push(Problem { owner, owners: Some(1), deliveries, blocked: 0, is_cut: false, ..problem });
        }
    }
    Ok(own)
}
