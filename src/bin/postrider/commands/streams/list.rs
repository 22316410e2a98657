//! `postrider streams list`: shows the streams, their events and their status.

use std::collections::HashMap;

use postrider::channels::ssf::SubjectClaim;
use postrider::identity::{ListedStream, StreamId, streams, subject_claims};
use serde::Serialize;
use sqlx::PgConnection;

use crate::commands::deliveries::table::{Column, Table};
use crate::connection::failed;
use crate::failure::Failure;
use crate::json::to_json;
use crate::tell::tell;

const COLUMNS: [Column; 6] = [
    Column { heading: "ID", least: 36 },
    Column { heading: "STATUS", least: 8 },
    Column { heading: "RECEIVER", least: 8 },
    Column { heading: "EVENTS", least: 8 },
    Column { heading: "SUBJECT", least: 8 },
    Column { heading: "DESTINATION", least: 12 },
];

/// A stream as JSON shows it.
#[derive(Serialize)]
struct Shown {
    #[serde(flatten)]
    stream: ListedStream,
    subject_claim: SubjectClaim,
}

pub(super) async fn list(connection: &mut PgConnection, json: bool) -> Result<String, Failure> {
    let rows = streams(&mut *connection).await.map_err(failed("listing streams"))?;
    let claims = subject_claims(connection).await.map_err(failed("listing streams"))?;
    let claims: HashMap<StreamId, SubjectClaim> = claims.into_iter().collect();
    let claim = |stream| claims.get(&stream).copied().unwrap_or_default();
    if json {
        let shown = rows.into_iter().map(|stream| Shown { subject_claim: claim(stream.id), stream });
        return to_json(&shown.collect::<Vec<_>>());
    }
    if rows.is_empty() {
        tell("no streams; add one with `postrider streams add`");
        return Ok(String::new());
    }
    let mut table = Table::new(COLUMNS);
    for row in rows {
        let subject = format!("{} in {}", row.subject_format, claim(row.id));
        let destination = row.endpoint.unwrap_or_else(|| "fetched by the receiver".to_owned());
        table.push([row.id.to_string(), row.status, row.receiver, row.events.join(", "), subject, destination]);
    }
    Ok(table.fitted())
}
