//! Checks that a replica can open the sealed messages that wait or can be retried, and says which keys they need.

use postrider::Settings;
use postrider::internal::{NeededKey, needed_keys};
use sqlx::PgConnection;

use super::check::CheckResult;

const CHECK_NAME: &str = "seal keys";

/// There is no check if no message needs a key and the settings have no old one.
pub(super) async fn run_checks(
    connection: &mut PgConnection,
    settings: &Settings,
) -> Result<Vec<CheckResult>, sqlx::Error> {
    let needed = needed_keys(connection).await?;
    let own_ids = settings.seal_key_ids();
    let check_key = |key: &NeededKey| match key.waiting {
        0 => check_key_of_retries(key, &own_ids),
        _ => check_key_of_waiting(key, settings),
    };
    let mut checks: Vec<CheckResult> = needed.iter().filter_map(check_key).collect();

    // The first key is the one that seals.
    let old_ids = own_ids.get(1..).unwrap_or_default();
    if checks.is_empty() && !needed.is_empty() && old_ids.is_empty() {
        checks.push(CheckResult::pass(CHECK_NAME, "no message needs a missing seal key"));
    }
    if !old_ids.is_empty() {
        let uses: Vec<String> = old_ids.iter().map(|id| describe_old_key(id, &needed)).collect();
        checks.push(CheckResult::pass(CHECK_NAME, uses.join("; ")));
    }
    Ok(checks)
}

fn describe_old_key(id: &str, needed: &[NeededKey]) -> String {
    let uses = || needed.iter().filter(|key| key.id == id);
    let waiting: i64 = uses().map(|key| key.waiting).sum();
    let retryable: i64 = uses().map(|key| key.retryable).sum();
    if waiting + retryable == 0 {
        return format!("no message was found that needs the key {id}");
    }
    format!("the key {id} is still needed, for at least {waiting} waiting and {retryable} failed or cancelled")
}

/// Nothing waits for this key, so its lack is only a warning.
fn check_key_of_retries(
    NeededKey { id, channel, retryable, is_at_hand, .. }: &NeededKey,
    own_ids: &[String],
) -> Option<CheckResult> {
    // Without a key, the settings of `serve` were probably not passed.
    if own_ids.contains(id) || (own_ids.is_empty() && *is_at_hand == Some(true)) {
        return None;
    }
    Some(CheckResult::warn(
        CHECK_NAME,
        format!(
            "{channel} has at least {retryable} failed or cancelled with the seal key {id}, which these settings lack"
        ),
        "keep the key in POSTRIDER_SEAL_KEY until their retention ends, if you may want to retry them",
    ))
}

fn check_key_of_waiting(
    NeededKey { id, channel, waiting, is_at_hand, .. }: &NeededKey,
    settings: &Settings,
) -> Option<CheckResult> {
    const ADD_KEY_HINT: &str = "give `serve` the key that your application has or had in POSTRIDER_SEAL_KEY; separate several \
                       by commas. If the key is lost, the messages fail at their maximum age";
    let found = |lack| format!("{channel} has at least {waiting} waiting for the seal key {id}, which {lack}");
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
