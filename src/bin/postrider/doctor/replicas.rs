//! Checks that the running replicas agree with each other, can use the database, and send what is due. It also warns of
//! actors in trouble and of silent replicas.

use postrider::channels::next_step;
use postrider::queue::{ProblemState, problems, replicas, replicas_in_trouble};
use sqlx::PgConnection;

use super::check::CheckResult;

const NAME: &str = "replicas";

pub(super) async fn examine(connection: &mut PgConnection) -> Result<Vec<CheckResult>, sqlx::Error> {
    let replicas = replicas(&mut *connection).await?;
    let running: Vec<String> = replicas.iter().map(|one| format!("{} ({})", one.id, one.release)).collect();
    let fix = "fix this fault of the database; the replica then goes on by itself";
    let mut checks: Vec<CheckResult> =
        replicas.faults().into_iter().map(|fault| CheckResult::fail(NAME, fault, fix)).collect();
    for problem in problems(&mut *connection).await? {
        let Some(step) = next_step(&problem) else { continue };
        let (channel, cause, count) = (&problem.channel, &problem.cause, problem.count());
        // Waiting deliveries only warn, because `doctor` is also run before the first start.
        checks.push(match problem.state {
            ProblemState::Disagreeing => CheckResult::fail(NAME, format!("{channel}: {cause}"), step),
            _ => CheckResult::warn(NAME, format!("{channel} has {count} waiting: {cause}"), step),
        });
    }
    if checks.is_empty() {
        let running = if running.is_empty() { "none".to_owned() } else { running.join(", ") };
        checks.push(CheckResult::pass(NAME, format!("running: {running}; no delivery is late")));
    }
    for one in replicas_in_trouble(connection).await? {
        checks.push(CheckResult::warn(NAME, format!("{}: {}", one.name, one.problems.join("; ")), one.next_step));
    }
    Ok(checks)
}
