//! `postrider scim destinations list`: shows the destinations and their unfinished deliveries.

use postrider::channels::Scim;
use postrider::channels::scim::{ChangeMethod, change_method, destinations};
use postrider::queue::owner_state;
use serde::Serialize;
use sqlx::PgConnection;

use crate::commands::deliveries::table::{Column, Table};
use crate::connection::failed;
use crate::failure::Failure;
use crate::json::to_json;
use crate::tell::tell;

const COLUMNS: [Column; 7] = [
    Column { heading: "ID", least: 36 },
    Column { heading: "STATUS", least: 7 },
    Column { heading: "NAME", least: 8 },
    Column { heading: "UNFINISHED", least: 10 },
    Column { heading: "FAILED", least: 6 },
    Column { heading: "LAST ERROR", least: 10 },
    Column { heading: "URL", least: 12 },
];

#[derive(Serialize)]
struct Row {
    id: String,
    name: String,
    url: String,
    authorization: String,
    status: &'static str,
    patches: Option<bool>,
    method: &'static str,
    unfinished: i64,
    failed: i64,
    first: Option<uuid::Uuid>,
    first_status: Option<String>,
    first_created_at: Option<chrono::DateTime<chrono::Utc>>,
    last_error: Option<String>,
}

pub(super) async fn list(connection: &mut PgConnection, json: bool) -> Result<String, Failure> {
    let rows = rows(connection).await.map_err(failed("listing destinations"))?;
    if json {
        return to_json(&rows);
    }
    if rows.is_empty() {
        tell("no destinations; add one with `postrider scim destinations add`");
        return Ok(String::new());
    }
    let mut table = Table::new(COLUMNS);
    for Row { id, name, url, status, unfinished, failed, last_error, .. } in rows {
        let (unfinished, failed) = (unfinished.to_string(), failed.to_string());
        table.push([id, status.into(), name, unfinished, failed, last_error.unwrap_or_default(), url]);
    }
    Ok(table.fitted())
}

async fn rows(connection: &mut PgConnection) -> Result<Vec<Row>, sqlx::Error> {
    let mut rows = Vec::new();
    for destination in destinations(&mut *connection).await? {
        let id = destination.id.to_string();
        let method = match change_method(&mut *connection, destination.id).await? {
            ChangeMethod::Automatic => "auto",
            ChangeMethod::Patch => "patch",
            ChangeMethod::Put => "put",
        };
        let state = owner_state(&mut *connection, &Scim::channel_name(), &id).await?;
        rows.push(Row {
            id,
            name: destination.name,
            url: destination.base_url,
            authorization: destination.secret.to_string(),
            status: if destination.is_paused { "paused" } else { "enabled" },
            patches: destination.patches,
            method,
            unfinished: state.unfinished,
            failed: state.failed,
            first: state.first,
            first_status: state.first_status,
            first_created_at: state.first_created_at,
            last_error: state.first_error,
        });
    }
    Ok(rows)
}
