//! `postrider deliveries summary`: lists what is wrong now, with the command that helps.

use std::fmt::Write;

use chrono::{DateTime, Utc};
use postrider::channels::name_receivers;
use postrider::channels::{SsfPush, next_step};
use postrider::queue::{self, Problem, ProblemState, ReplicaTrouble, messages::ago};
use serde::Serialize;
use sqlx::PgConnection;

use super::list::database_now;
use super::{failed, hold};
use crate::failure::Failure;
use crate::json::to_json;
use crate::shell::{quoted, visible};
use crate::suggestions::database_flags;
use crate::tell::tell;

/// The output of `--json`. docs/cli.md documents its fields.
#[derive(Serialize)]
struct Shown<'a> {
    #[serde(flatten)]
    problem: &'a Problem,
    /// The command that helps once the cause is gone.
    command: String,
}

pub(super) async fn summary(connection: &mut PgConnection, json: bool) -> Result<String, Failure> {
    let now = database_now(connection).await?;
    let mut problems = queue::problems(connection).await.map_err(failed("looking for problems"))?;
    if let Err(error) = name_receivers(connection, &mut problems).await {
        tell(format!("receivers are shown by their ids, because their names could not be read: {error}"));
    }
    // A fault shows among the problems only when deliveries are late and no other replica sends them.
    let replicas = queue::replicas(connection).await.map_err(failed("reading the replicas"))?;
    let faults = replicas.faults();
    faults.iter().for_each(|fault| tell(visible(fault)));
    let troubles = queue::replicas_in_trouble(connection).await.map_err(failed("reading the replicas"))?;
    // Each held channel is among the problems, but no command there releases all mail.
    hold::tell_of(connection, |notice| notice.channel.is_none()).await?;
    if json {
        // Scripts rely on a channel in each element of the array, and a replica has none.
        troubles.iter().for_each(|trouble| tell(replica_lines(trouble).trim_end()));
        return to_json(
            &problems.iter().map(|problem| Shown { problem, command: command(problem) }).collect::<Vec<_>>(),
        );
    }
    if problems.is_empty() && faults.is_empty() && troubles.is_empty() {
        tell("nothing is wrong: no delivery is retried, failed, held or late");
    }
    Ok(troubles.iter().map(replica_lines).chain(problems.iter().map(|problem| lines(problem, now))).collect())
}

fn replica_lines(trouble: &ReplicaTrouble) -> String {
    let problems: Vec<_> = trouble.problems.iter().map(|problem| visible(problem)).collect();
    format!("{}:\n  {}\n  next: {}\n", visible(&trouble.name), problems.join("\n  "), trouble.next_step)
}

/// The command that helps once the cause is gone.
fn command(problem: &Problem) -> String {
    let Problem { channel, state, .. } = problem;
    let owner = problem.owner.as_ref().map(|owner| format!(" --owner {}", quoted(owner)));
    let error = problem.error.as_ref().map(|error| format!(" --error {error}")).unwrap_or_default();
    let (act, whose) = match state {
        ProblemState::Paused if channel == SsfPush::channel_name().as_str() => {
            let resume = |stream| format!("postrider streams resume {}", quoted(stream));
            return problem.owner.as_deref().map_or_else(|| "postrider streams list".to_owned(), resume);
        }
        ProblemState::Retrying | ProblemState::Paused => ("make-due", owner.unwrap_or_default()),
        ProblemState::Failed => ("retry", owner.unwrap_or_default()),
        ProblemState::Late | ProblemState::Unserved => ("list --status pending", owner.unwrap_or_default()),
        ProblemState::Disagreeing => return "postrider doctor".to_owned(),
        _ => ("release", owner.unwrap_or_else(|| " --all".to_owned())),
    };
    format!("postrider deliveries {act} --channel {channel}{whose}{error}")
}

fn lines(problem: &Problem, now: DateTime<Utc>) -> String {
    let Problem { channel, state, owner, receiver, cause, blocked, since, next_attempt, .. } = problem;
    let receiver = match (receiver, owner) {
        (Some(name), _) => format!(" to {}", visible(name)),
        (None, Some(owner)) => format!(" to {}", visible(owner)),
        (None, None) if *state == ProblemState::Held => ", the whole channel".to_owned(),
        (None, None) => String::new(),
    };
    let (count, since) = (problem.count(), ago(*since, now));
    let stands = match state {
        ProblemState::Retrying => format!("{count} being retried, the first attempt {since}"),
        ProblemState::Late | ProblemState::Unserved => format!("{count} waiting, the first due {since}"),
        ProblemState::Paused => format!("{count} paused, the first {since}"),
        ProblemState::Disagreeing => "replicas disagree".to_owned(),
        ProblemState::Failed => format!("{count} failed, the first {since}"),
        _ => format!("{count} held, the hold began {since}"),
    };
    let mut text = format!("{channel}{receiver}: {stands}\n  {}\n", visible(cause));
    if *blocked > 0 {
        let _ = writeln!(text, "  {blocked} more wait behind them, because they share an ordering key");
    }
    if let Some(next) = next_attempt.filter(|next| *next > now) {
        let _ = writeln!(text, "  next attempt {}", ago(next, now));
    }
    let _ = match next_step(problem) {
        Some(step) => writeln!(text, "  next: {step}"),
        None => writeln!(text, "  then: {}{}", command(problem), database_flags()),
    };
    text
}
