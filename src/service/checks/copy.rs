//! Notices a start with other keys or another issuer than the database's last one, as on a copy of production.
//!
//! Other settings alone may be a deliberate change, and a restored database alone may be a recovery. Only both together hold
//! the channels.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sqlx::types::Json;
use sqlx::{Connection, PgConnection};

use super::check::Check;
use crate::host::channel::Channels;
use crate::model::service::SharedSetting;
use crate::queue::{self, Operator, SEND_OFF, declared};

const NAME: &str = "copy";
const AUTHOR: &str = "postrider (this database seems to be a copy)";

/// The values that a setting had at the last start of a process that sends. Other releases read it from the database.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Remembered {
    values: Vec<String>,
    /// The object ids of the database and of one table. A dump that is restored gets new ones, but a snapshot keeps them.
    place: String,
}

/// Compares the settings of `channels` with the remembered ones, and remembers them.
pub(super) async fn examine(connection: &mut PgConnection, channels: &Channels) -> Result<Vec<Check>, sqlx::Error> {
    let sending = channels.registered().map(|(_, policy)| policy.service()).filter(|service| service.can_send());
    let settings = sending.flat_map(|service| &service.settings).filter(|setting| !setting.values.is_empty());
    let settings: BTreeMap<&str, &SharedSetting> = settings.map(|setting| (setting.flag.as_str(), setting)).collect();
    let (Json(before), place): (Json<BTreeMap<String, Remembered>>, String) = sqlx::query_as(
        "select c.last_settings, d.oid || '/' || c.tableoid
           from postrider.compatibility c, pg_catalog.pg_database d
          where d.datname = pg_catalog.current_database()",
    )
    .fetch_one(&mut *connection)
    .await?;
    let remembered = |setting: &SharedSetting| Remembered { values: setting.values.clone(), place: place.clone() };
    let now: BTreeMap<&str, Remembered> = settings.iter().map(|(flag, setting)| (*flag, remembered(setting))).collect();
    if now.iter().all(|(flag, now)| before.get(*flag) == Some(now)) {
        return Ok(Vec::new());
    }
    let (mut changes, mut is_copy) = (Vec::new(), false);
    for SharedSetting { flag, values, is_binding } in settings.values().copied() {
        let Some(old) = before.get(flag).filter(|old| !old.values.iter().any(|one| values.contains(one))) else {
            continue;
        };
        is_copy |= old.place != place;
        if *is_binding || old.place != place {
            changes.push(format!("{flag} is {}, but was {}", values.join(", "), old.values.join(", ")));
        }
    }
    // One transaction, so that a replica that starts beside this one finds either the old settings or the holds.
    let mut transaction = connection.begin().await?;
    let remember = sqlx::query("update postrider.compatibility set last_settings = last_settings || $1");
    remember.bind(Json(&now)).execute(&mut *transaction).await?;
    if is_copy {
        let all = declared::policies(&mut transaction, &channels.policies()).await?;
        queue::hold_channels(&mut transaction, all, &Operator::named(AUTHOR)).await?;
    }
    transaction.commit().await?;
    Ok(Vec::from_iter((!changes.is_empty()).then(|| warning(&changes.join("; "), is_copy))))
}

fn warning(changes: &str, is_copy: bool) -> Check {
    if is_copy {
        let found =
            format!("all channels are held, because this database seems to be a copy: it was restored, and {changes}");
        let next = "if its messages should reach their real receivers, `postrider deliveries held` has the commands that release them";
        return Check::warn(NAME, found, next);
    }
    let found =
        format!("if this database is a copy, its real receivers get messages now: since the last start, {changes}");
    Check::warn(NAME, found, format!("start a copy with {SEND_OFF}; ignore this if you changed the setting on purpose"))
}
