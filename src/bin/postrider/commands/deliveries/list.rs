//! `postrider deliveries list`: shows the deliveries that match a filter.

use chrono::{DateTime, SecondsFormat, Utc};
use postrider::channels::receivers_named;
use postrider::queue::{self, DeliveryRow, Filter, messages};
use sqlx::PgConnection;

use super::table::{Column, Table, cut, terminal_width};
use super::which::PeriodArguments;
use super::{failed, known};
use crate::failure::Failure;
use crate::json::to_json;
use crate::shell::visible;
use crate::tell::tell;

/// The least widths leave ids, numbers and times whole.
const COLUMNS: [Column; 8] = [
    Column { heading: "ID", least: 36 },
    Column { heading: "CHANNEL", least: 8 },
    Column { heading: "STATUS", least: 9 },
    Column { heading: "ATTEMPTS", least: 8 },
    Column { heading: "WHEN", least: 20 },
    Column { heading: "LAST ERROR", least: 10 },
    Column { heading: "OWNER", least: 9 },
    Column { heading: "DESTINATION", least: 12 },
];

pub(super) async fn list(
    connection: &mut PgConnection,
    filter: &Filter,
    period: &PeriodArguments,
    limit: u32,
    json: bool,
) -> Result<String, Failure> {
    known::refuse_unknown_in(connection, filter).await?;
    let now = database_now(connection).await?;
    let period = period.resolve(&mut *connection).await?;
    let found = queue::search_in(connection, filter, period, limit).await.map_err(failed("listing deliveries"))?;
    let queue::Found { mut rows, mut back_to } = found;
    if let Some(name) = filter.owner.as_ref().filter(|_| rows.is_empty()) {
        let named = receivers_named(connection, filter.channel.as_ref(), name).await;
        for receiver in named.map_err(failed("looking for the owner"))? {
            let theirs = Filter { owner: Some(receiver.id), ..filter.clone() };
            let found =
                queue::search_in(connection, &theirs, period, limit).await.map_err(failed("listing deliveries"))?;
            rows.extend(found.rows);
            back_to = back_to.max(found.back_to);
        }
        rows.sort_by_key(|row| std::cmp::Reverse((row.status_since, row.id)));
        rows.truncate(limit as usize);
    }
    if let Some(back_to) = back_to {
        let back_to = back_to.to_rfc3339_opts(SecondsFormat::Secs, true);
        tell(format!(
            "searched the latest 20,000 deliveries of each channel and status, back to {back_to}; older ones may match too"
        ));
    }
    if json {
        return to_json(&rows);
    }
    if rows.is_empty() {
        tell("no deliveries match");
        return Ok(String::new());
    }
    let mut table = Table::new(COLUMNS);
    for row in &rows {
        table.push([
            row.id.to_string(),
            row.channel.clone(),
            row.status.clone(),
            row.attempts.to_string(),
            messages::when(row, now),
            row.last_error.clone().unwrap_or_default(),
            row.owner.clone(),
            row.destination.clone(),
        ]);
    }
    let width = terminal_width();
    Ok(table.render(width).unwrap_or_else(|| stacked(&rows, now, width.unwrap_or(usize::MAX))))
}

/// Prints two lines for each delivery, if the terminal is too narrow for the table.
fn stacked(rows: &[DeliveryRow], now: DateTime<Utc>, width: usize) -> String {
    let lines = rows.iter().flat_map(|row| {
        let error = row.last_error.as_deref().map(|error| format!(", {error}")).unwrap_or_default();
        let first = format!("{}  {}, {}{error}", row.id, row.status, messages::when(row, now));
        let second = format!("  {}, attempts: {}, for {}: {}", row.channel, row.attempts, row.owner, row.destination);
        [first, second]
    });
    lines.map(|line| cut(&visible(&line), width) + "\n").collect()
}

/// Reads the database's clock. All times in rows come from it, so ages are computed with it too.
pub(super) async fn database_now(connection: &mut PgConnection) -> Result<DateTime<Utc>, Failure> {
    let now = sqlx::query_scalar("select pg_catalog.statement_timestamp()").fetch_one(connection).await;
    now.map_err(failed("reading the database's clock"))
}
