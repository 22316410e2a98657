//! Checks that a replica can open the sealed mail that waits.

use postrider::Settings;
use postrider::internal::{NeededKey, needed_keys};
use sqlx::PgConnection;

use super::check::CheckResult;

const CHECK_NAME: &str = "seal keys";

/// There is no check if no sealed mail waits.
pub(super) async fn run_checks(
    connection: &mut PgConnection,
    settings: &Settings,
) -> Result<Vec<CheckResult>, sqlx::Error> {
    let needed = needed_keys(connection).await?;
    let checks: Vec<CheckResult> = needed.iter().filter_map(|key| check_key(key, settings)).collect();
    Ok(match checks.is_empty() && !needed.is_empty() {
        true => vec![CheckResult::pass(CHECK_NAME, "no waiting message needs a missing seal key")],
        false => checks,
    })
}

fn check_key(
    NeededKey { id, channel, deliveries, is_at_hand, .. }: &NeededKey,
    settings: &Settings,
) -> Option<CheckResult> {
    const ADD_KEY_HINT: &str = "give `serve` the key that your application has or had in POSTRIDER_SEAL_KEY; separate several \
                       by commas. If the key is lost, the messages fail at their maximum age";
    let found = |lack| format!("{channel} has at least {deliveries} waiting for the seal key {id}, which {lack}");
    match (is_at_hand, settings.seal_key_ids().contains(id)) {
        // Without a key or `none`, the settings of `serve` were probably not passed.
        (Some(true), false) if !settings.seal_keys.is_empty() => Some(CheckResult::fail(
            CHECK_NAME,
            found("these settings lack"),
            "a running replica still has that key; keep it in POSTRIDER_SEAL_KEY until these messages are sent",
        )),
        (Some(true), _) | (None, true) => None,
        (Some(false), true) => Some(CheckResult::fail(
            CHECK_NAME,
            found("no replica has"),
            "the key is in this command's settings: restart the replicas with these settings",
        )),
        (Some(false), false) => Some(CheckResult::fail(CHECK_NAME, found("no replica has"), ADD_KEY_HINT)),
        // This command may lack the settings of a `serve` that is about to start.
        (None, false) => {
            Some(CheckResult::warn(CHECK_NAME, found("these settings lack; no replica is running"), ADD_KEY_HINT))
        }
    }
}
