//! Checks that a replica can open the sealed mail that waits.

use postrider::channels::mail::{NeededKey, needed_keys};
use sqlx::PgConnection;

use super::check::CheckResult;

const NAME: &str = "seal keys";

/// `given` has the ids of the keys in this command's settings. There is no check if no sealed mail waits.
pub(super) async fn examine(connection: &mut PgConnection, given: &[String]) -> Result<Vec<CheckResult>, sqlx::Error> {
    let needed = needed_keys(connection).await?;
    let checks: Vec<CheckResult> = needed.iter().filter_map(|key| judge(key, given)).collect();
    Ok(match checks.is_empty() && !needed.is_empty() {
        true => vec![CheckResult::pass(NAME, "no waiting message needs a missing seal key")],
        false => checks,
    })
}

fn judge(NeededKey { id, channel, deliveries, is_at_hand, .. }: &NeededKey, given: &[String]) -> Option<CheckResult> {
    const ADD: &str = "give `serve` the key that your application has or had in POSTRIDER_SEAL_KEY; separate several \
                       by commas. If the key is lost, the messages fail at their maximum age";
    let found = |lack| format!("{channel} has at least {deliveries} waiting for the seal key {id}, which {lack}");
    match (is_at_hand, given.contains(id)) {
        // Without any key, the settings of `serve` were probably not passed.
        (Some(true), false) if !given.is_empty() => Some(CheckResult::fail(
            NAME,
            found("these settings lack"),
            "a running replica still has that key; keep it in POSTRIDER_SEAL_KEY until these messages are sent",
        )),
        (Some(true), _) | (None, true) => None,
        (Some(false), true) => Some(CheckResult::fail(
            NAME,
            found("no replica has"),
            "the key is in this command's settings: restart the replicas with these settings",
        )),
        (Some(false), false) => Some(CheckResult::fail(NAME, found("no replica has"), ADD)),
        // This command may lack the settings of a `serve` that is about to start.
        (None, false) => Some(CheckResult::warn(NAME, found("these settings lack; no replica is running"), ADD)),
    }
}
