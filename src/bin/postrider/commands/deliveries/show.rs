//! `postrider deliveries show`: prints one delivery and its attempts.

use std::fmt::Write;

use chrono::{DateTime, SecondsFormat, Utc};
use postrider::internal::diagnosis::{StoredReceipt, begin_snapshot};
use postrider::internal::messages;
use postrider::queue::{self, Attempt, OperateError};
use postrider_actors::DeliveryId;
use serde::Serialize;
use sqlx::PgConnection;

use super::list::database_now;
use super::table::{Column, Table, terminal_width, wrap};
use super::view::{DeliveryView, is_webhook};
use super::{hold, query_failure, single};
use crate::failure::Failure;
use crate::json::to_json;
use crate::shell::escape_controls;

const ATTEMPT_COLUMNS: [Column; 7] = [
    Column { heading: "ATTEMPT", min_width: 7 },
    Column { heading: "BEGAN", min_width: 24 },
    Column { heading: "TOOK", min_width: 8 },
    Column { heading: "OUTCOME", min_width: 24 },
    Column { heading: "CODE", min_width: 4 },
    Column { heading: "ERROR", min_width: 24 },
    Column { heading: "REPLICA", min_width: 8 },
];

pub(super) async fn show(connection: &mut PgConnection, id: DeliveryId, json: bool) -> Result<String, Failure> {
    let found = read_with_attempts(connection, id).await.map_err(query_failure("reading the delivery"))?;
    let (listed, attempts) = found.ok_or_else(|| single::to_failure(&OperateError::NotFound(id)))?;
    let now = database_now(connection).await?;
    hold::report_held_channels(connection, Some(&listed.row.channel)).await?;

    if json {
        return to_json(&DeliveryJson { listed: &listed, receipt: &listed.receipt, history: &attempts });
    }
    Ok(render_delivery(listed, now) + &render_attempts(&attempts))
}

async fn read_with_attempts(
    connection: &mut PgConnection,
    id: DeliveryId,
) -> Result<Option<(DeliveryView, Vec<Attempt>)>, sqlx::Error> {
    let mut snapshot = begin_snapshot(connection).await?;
    let mut found = DeliveryView::read(&mut snapshot, &[id.as_uuid()]).await?;
    let attempts = queue::attempt_log(&mut snapshot, id).await?;
    snapshot.commit().await?;

    DeliveryView::add_names(connection, &mut found).await;
    Ok(found.pop().map(|listed| (listed, attempts)))
}

/// The output of `--json`. docs/cli.md documents its fields.
#[derive(Serialize)]
struct DeliveryJson<'a> {
    #[serde(flatten)]
    listed: &'a DeliveryView,
    #[serde(flatten)]
    receipt: &'a StoredReceipt,
    history: &'a [Attempt],
}

/// Prints a line for each attempt, or nothing if there was none.
fn render_attempts(attempts: &[Attempt]) -> String {
    if attempts.is_empty() {
        return String::new();
    }
    let mut table = Table::new(ATTEMPT_COLUMNS);
    let time = |at: Option<DateTime<Utc>>| at.map(|at| at.to_rfc3339_opts(SecondsFormat::Millis, true));
    for attempt in attempts {
        table.push([
            attempt.number.to_string(),
            time(attempt.started_at.or(attempt.ended_at)).unwrap_or_default(),
            attempt.duration_ms.map(|millis| format!("{millis} ms")).unwrap_or_default(),
            attempt.outcome_in_words(),
            attempt.code.map(|code| code.to_string()).unwrap_or_default(),
            attempt.error.clone().unwrap_or_default(),
            attempt.replica.clone().unwrap_or_default(),
        ]);
    }
    format!("\n{}", table.render_to_fit())
}

fn render_delivery(listed: DeliveryView, now: DateTime<Utc>) -> String {
    let timing = listed.format_timing(now);
    let DeliveryView { row, reason, event_type, address, handle, receiver, metadata, receipt, done } = listed;
    let format_time =
        |at: DateTime<Utc>| format!("{} ({})", at.to_rfc3339_opts(SecondsFormat::Millis, true), messages::ago(at, now));
    let ordinal = row.ordinal.map(|ordinal| format!(", number {ordinal}")).unwrap_or_default();
    let how_to_read = reason.how_to_read_refusal();

    let fields = [
        ("id", Some(row.id.to_string())),
        ("channel", Some(row.channel.clone())),
        ("event type", event_type),
        ("status", Some(format!("{}, {timing}", row.status))),
        ("reason", row.not_sent().is_none().then_some(reason.sentence)),
        ("next", reason.next_step),
        ("details", how_to_read),
        ("not sent", row.not_sent().map(str::to_owned)),
        ("done there", done),
        ("relay", receipt.relay),
        ("provider id", receipt.provider_message_id),
        ("attempts", Some(row.attempts.to_string())),
        ("last error", row.last_error.clone()),
        ("recipient", address.or(handle)),
        (if is_webhook(&row) { "customer" } else { "receiver" }, receiver),
        ("owner", Some(row.owner.clone())),
        ("subject", row.subject.clone()),
        ("ordering key", row.ordering_key.as_ref().map(|key| format!("{key}{ordinal}"))),
        ("dedup key", row.dedup_key.clone()),
        ("destination", Some(row.destination.clone())),
        ("created", Some(format_time(row.created_at))),
        ("status since", Some(format_time(row.status_since))),
        ("due", row.due_at.map(format_time)),
        ("leased until", row.leased_until.map(format_time)),
        ("metadata", metadata.map(|metadata| metadata.to_string())),
    ];

    // A pipe keeps each value on one line, at the place where scripts expect it.
    let (indent, value_width) = terminal_width().map_or((22, usize::MAX), |width| (14, width.saturating_sub(14)));
    let mut text = String::new();
    for (mut name, value) in fields {
        for line in value.iter().flat_map(|value| wrap(&escape_controls(value), value_width)) {
            // Writing to a String never fails.
            let _ = writeln!(text, "{:<indent$}{line}", std::mem::take(&mut name));
        }
    }
    text
}
