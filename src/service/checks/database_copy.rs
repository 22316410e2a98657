//! Warns of a start with other settings than the database's last one, as on a snapshot of production.
//!
//! At production's address, that looks like a failover, so the queue does not hold it. This check stops nothing
//! either, because a service may change its webhook key, and its password resets must go out.

use std::collections::BTreeMap;

use sqlx::PgConnection;
use sqlx::types::Json;

use super::check::CheckResult;
use super::take_over::ISSUER_FLAG;
use crate::host::channel::Channels;
use crate::model::diagnosis::SEND_OFF_FLAG;
use crate::queue::read_restore;

/// Other releases read these from the database.
type ValuesByFlag = BTreeMap<String, Vec<String>>;

/// Compares the settings of `channels` with those of the last start, and stores them for the next start.
pub(super) async fn check_changed_settings(
    connection: &mut PgConnection,
    channels: &Channels,
) -> Result<Vec<CheckResult>, sqlx::Error> {
    let sending =
        channels.iter_with_policies().map(|(_, policy)| policy.service()).filter(|service| service.can_send());
    // A setting is binding if receivers would refuse messages that were sent with another value.
    let binding = sending.flat_map(|service| &service.settings).filter(|setting| setting.is_binding);
    // `take_over` judges and stores the issuer.
    let binding = binding.filter(|setting| setting.flag != ISSUER_FLAG);
    let current: ValuesByFlag = binding.map(|setting| (setting.flag.clone(), setting.values.clone())).collect();

    let read_previous = sqlx::query_scalar("select c.last_settings from postrider.compatibility c");
    let Json(previous): Json<ValuesByFlag> = read_previous.fetch_one(&mut *connection).await?;
    if current.iter().any(|(flag, values)| previous.get(flag) != Some(values)) {
        let remember = sqlx::query("update postrider.compatibility set last_settings = last_settings || $1");
        remember.bind(Json(&current)).execute(&mut *connection).await?;
    }

    // One value in common is enough, so that a rotation gets no warning.
    let describe_change = |(flag, values): (&String, &Vec<String>)| {
        let old = previous.get(flag).filter(|old| !old.iter().any(|value| values.contains(value)))?;
        Some(format!("{flag} is {}, but was {}", values.join(", "), old.join(", ")))
    };
    let changes = Vec::from_iter(current.iter().filter_map(describe_change)).join("; ");
    if changes.is_empty() || read_restore(connection).await?.is_some() {
        return Ok(Vec::new());
    }

    let found = format!(
        "if this database is a snapshot that is not held, its real receivers get messages now: since the last start, {changes}"
    );
    let fix = format!(
        "start such a copy with {SEND_OFF_FLAG}; on the real database, make sure that receivers expect the new value"
    );
    Ok(vec![CheckResult::warn("copy", found, fix)])
}
