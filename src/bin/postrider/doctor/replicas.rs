//! Checks that the running replicas agree with each other, can use the database, and send what is due. It also warns of
//! unhealthy actors and of silent replicas.

use postrider::internal::diagnosis::{Severity, StatusReport, next_step, read_status};
use postrider::internal::inspect::replicas_in_trouble;
use postrider::queue::{ProblemState, replicas};
use sqlx::PgConnection;

use super::check::CheckResult;

const CHECK_NAME: &str = "replicas";

pub(super) async fn run_checks(connection: &mut PgConnection) -> Result<Vec<CheckResult>, sqlx::Error> {
    let replicas = replicas(&mut *connection).await?;
    let running: Vec<String> = replicas.iter().map(|replica| format!("{} ({})", replica.id, replica.release)).collect();
    let fix = "fix this fault of the database; the replica then goes on by itself";
    let mut checks: Vec<CheckResult> =
        replicas.faults().into_iter().map(|fault| CheckResult::fail(CHECK_NAME, fault, fix)).collect();

    let only_channel = None;
    let only_owner = None;
    let status = read_status(&mut *connection, only_channel, only_owner).await?;
    for problem in &status.problems {
        let Some(step) = next_step(problem) else { continue };
        let channel = &problem.channel;
        let cause = &problem.cause;
        let count = problem.count();
        // Waiting deliveries only warn, because `doctor` is also run before the first start.
        checks.push(match problem.state {
            ProblemState::Disagreeing => CheckResult::fail(CHECK_NAME, format!("{channel}: {cause}"), step),
            _ => CheckResult::warn(CHECK_NAME, format!("{channel} has {count} waiting: {cause}"), step),
        });
    }

    // Skip the headline if no replica runs, because it would warn even before the first start.
    if !running.is_empty() {
        checks.extend(check_headline(status));
    }
    if checks.is_empty() {
        let running = if running.is_empty() { "none".to_owned() } else { running.join(", ") };
        checks.push(CheckResult::pass(CHECK_NAME, format!("running: {running}; no delivery is late")));
    }

    for replica in replicas_in_trouble(connection).await? {
        checks.push(CheckResult::warn(
            CHECK_NAME,
            format!("{}: {}", replica.name, replica.problems.join("; ")),
            replica.next_step,
        ));
    }
    Ok(checks)
}

/// A relay can accept the login and still refuse all mail, which is then retried on time. This only warns, because
/// `doctor` may gate the deployment that ends the outage.
fn check_headline(status: StatusReport) -> Option<CheckResult> {
    let needs_attention = match status.headline.severity {
        Severity::Critical => true,
        // The headline also warns of a channel that is off on purpose.
        Severity::Warning => !status.incidents.is_empty() || status.access.needs_action(),
        _ => false,
    };
    let fix = "`postrider deliveries summary` has the cause, and the command that helps";
    needs_attention.then(|| CheckResult::warn(CHECK_NAME, status.headline.text, fix))
}
