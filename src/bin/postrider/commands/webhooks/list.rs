//! `postrider webhooks list`: shows the endpoints.

use chrono::{DateTime, SecondsFormat, Utc};
use postrider::channels::webhook::{Endpoint, endpoints};
use sqlx::PgConnection;

use crate::commands::deliveries::table::{Column, Table};
use crate::connection::failed;
use crate::failure::Failure;
use crate::json::to_json;
use crate::tell::tell;

const COLUMNS: [Column; 6] = [
    Column { heading: "ID", least: 36 },
    Column { heading: "OWNER", least: 8 },
    Column { heading: "STATE", least: 12 },
    Column { heading: "EVENTS", least: 8 },
    Column { heading: "DESCRIPTION", least: 8 },
    Column { heading: "URL", least: 12 },
];

pub(super) async fn list(connection: &mut PgConnection, owner: Option<&str>, json: bool) -> Result<String, Failure> {
    let endpoints = endpoints(connection, owner).await.map_err(failed("listing endpoints"))?;
    if json {
        return to_json(&endpoints);
    }
    if endpoints.is_empty() {
        tell("no endpoints; add one with `postrider webhooks add`");
        return Ok(String::new());
    }
    let mut table = Table::new(COLUMNS);
    for endpoint in endpoints {
        let state = state(&endpoint);
        let Endpoint { id, owner, url, event_types, description, .. } = endpoint;
        table.push([id.to_string(), owner, state, event_types.join(" "), description, url]);
    }
    Ok(table.fitted())
}

fn state(endpoint: &Endpoint) -> String {
    let at = |time: DateTime<Utc>| time.to_rfc3339_opts(SecondsFormat::Secs, true);
    match (endpoint.held_since, endpoint.failing_since) {
        (Some(since), _) => format!("held since {}", at(since)),
        (None, Some(since)) => format!("failing since {}", at(since)),
        (None, None) => "ok".to_owned(),
    }
}
