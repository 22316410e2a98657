//! `postrider deliveries list`: shows the deliveries that match a filter.

use std::time::Duration;

use chrono::{DateTime, SecondsFormat, Utc};
use postrider::identity::owner_of_mail;
use postrider::internal::diagnosis::begin_snapshot;
use postrider::internal::inspect::DeliverySearch;
use postrider::internal::search::{Criteria, interpret};
use postrider::internal::{messages, receiver_names};
use postrider::queue::DeliveryRow;
use sqlx::PgConnection;

use super::filters::FilterArguments;
use super::names::OwnerLabels;
use super::table::{Column, Table, terminal_width};
use super::view::DeliveryView;
use super::{lookup, query_failure};
use crate::failure::{Exit, Failure};
use crate::json::to_json;
use crate::shell::escape_controls;
use crate::stderr::print_stderr;

/// How long a search goes on if no index finds its deliveries.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_COUNTED_MATCHES: u32 = 10_000;

/// The minimum widths leave whole what an operator types into the next command.
const TERMINAL_COLUMNS: [Column; 9] = [
    Column { heading: "ID", min_width: 36 },
    Column { heading: "STATE", min_width: 10 },
    Column { heading: "ERROR", min_width: 24 },
    Column { heading: "WHEN", min_width: 12 },
    Column { heading: "ATTEMPTS", min_width: 8 },
    Column { heading: "OWNER", min_width: 36 },
    Column { heading: "CHANNEL", min_width: 18 },
    Column { heading: "MESSAGE", min_width: 24 },
    Column { heading: "DESTINATION", min_width: 24 },
];

/// Scripts read the columns by their position, so a new one goes to the end.
const PIPE_COLUMNS: [&str; 11] =
    ["ID", "CHANNEL", "STATUS", "ATTEMPTS", "WHEN", "LAST ERROR", "OWNER", "DESTINATION", "MESSAGE", "NAME", "REASON"];

pub(super) async fn list(
    connection: &mut PgConnection,
    text: Option<&str>,
    arguments: &FilterArguments,
    limit: u32,
    json: bool,
) -> Result<String, Failure> {
    let mut criteria = arguments.criteria(connection).await?;
    lookup::check_filter(connection, &criteria.filter).await?;
    if let Some(text) = text {
        criteria = apply_search_text(connection, criteria, text).await.map_err(query_failure("reading the text"))?;
    }

    super::hold::report_held_channels(connection, criteria.filter.channel.as_ref().map(|name| name.as_str())).await?;
    let is_partial = warn_if_search_is_partial(connection, &criteria).await?;

    let now = database_now(connection).await?;
    let rows = search(connection, &criteria, limit).await.map_err(query_failure("listing deliveries"))?;
    // An empty list is an error only if the recipient is unknown too, because `--to` may then be mistyped.
    if let Some(to) = arguments.to.as_ref().filter(|_| rows.is_empty())
        && owner_of_mail(connection, to).await.map_err(query_failure("looking for the recipient"))?.is_none()
    {
        if is_partial {
            return Err(Failure::new(Exit::NotFound, format!("found no matching e-mail to {to:?}"))
                .advise("pass the account's id to --to"));
        }
        return Err(Failure::new(
            Exit::NotFound,
            format!("no account is called {to:?}, and no matching e-mail went there"),
        )
        .advise("check the spelling, or pass --owner"));
    }

    if json {
        return to_json(&rows);
    }
    if rows.is_empty() {
        print_stderr("no deliveries match");
        return Ok(String::new());
    }
    Ok(if terminal_width().is_some() {
        render_for_terminal(connection, &rows, now).await
    } else {
        render_for_pipe(&rows, now)
    })
}

/// Warns if the search cannot see all recipients, and returns whether it has warned.
pub(super) async fn warn_if_search_is_partial(
    connection: &mut PgConnection,
    criteria: &Criteria,
) -> Result<bool, Failure> {
    let note = criteria.partial_search_warning(connection).await.map_err(query_failure("looking for the recipient"))?;
    if let Some(note) = note {
        print_stderr(format!("warning: {note}"));
    }
    Ok(note.is_some())
}

async fn render_for_terminal(connection: &mut PgConnection, rows: &[DeliveryView], now: DateTime<Utc>) -> String {
    let named = rows.iter().filter(|listed| listed.receiver.is_some());
    let owners: Vec<_> = named.map(|listed| (listed.row.channel.as_str(), listed.row.owner.as_str())).collect();
    // A role that may only use the queue cannot tell which receivers were removed.
    let registered = receiver_names(connection, &owners).await.ok();
    let labels = OwnerLabels::from_names(connection, registered.clone().unwrap_or_default()).await;

    let mut table = Table::new(TERMINAL_COLUMNS);
    for listed @ DeliveryView { row, reason, .. } in rows {
        let key = (row.channel.clone(), row.owner.clone());
        let is_removed = registered.as_ref().is_some_and(|registered| !registered.contains_key(&key));
        let owner = match &listed.receiver {
            Some(name) if is_removed => format!("{name} (removed)"),
            Some(_) => labels.get(&row.channel, &row.owner).to_owned(),
            None => listed.owner().to_owned(),
        };
        table.push([
            row.id.to_string(),
            reason.label.as_str().to_owned(),
            reason.error.as_ref().or(row.last_error.as_ref()).cloned().unwrap_or_default(),
            listed.format_timing(now),
            row.attempts.to_string(),
            owner,
            row.channel.clone(),
            listed.message_summary(),
            listed.destination(),
        ]);
    }
    table.render_to_fit()
}

fn render_for_pipe(rows: &[DeliveryView], now: DateTime<Utc>) -> String {
    let mut table = Table::new(PIPE_COLUMNS.map(|heading| Column { heading, min_width: 0 }));
    for listed @ DeliveryView { row, reason, .. } in rows {
        table.push([
            row.id.to_string(),
            row.channel.clone(),
            row.status.clone(),
            row.attempts.to_string(),
            messages::when(row, now),
            row.last_error.clone().unwrap_or_default(),
            listed.owner().to_owned(),
            listed.destination(),
            listed.message_summary(),
            listed.receiver.clone().unwrap_or_default(),
            reason.label.as_str().to_owned(),
        ]);
    }
    table.render(None)
}

/// Adds the most likely meaning of a text to the filters, and names the others.
async fn apply_search_text(
    connection: &mut PgConnection,
    criteria: Criteria,
    text: &str,
) -> Result<Criteria, sqlx::Error> {
    let readings = interpret(connection, text).await?;
    let Some((chosen, others)) = readings.split_first() else { return Ok(criteria) };
    let others: String = others.iter().map(|other| format!("; it may also mean {other}")).collect();
    print_stderr(escape_controls(&format!("searching by {chosen}{others}")));
    Ok(criteria.with(chosen.filters().iter().map(|(criterion, value)| (*criterion, Some(value)))))
}

async fn search(
    connection: &mut PgConnection,
    criteria: &Criteria,
    limit: u32,
) -> Result<Vec<DeliveryView>, sqlx::Error> {
    let mut search = criteria.build_search(connection).await?;
    let mut page = search.clone().for_up_to(SEARCH_TIMEOUT).first(connection, limit).await?;

    // If `--owner` matches nothing as an id, it may be the name of a receiver or of a mail's recipient.
    if let Some(name) = criteria.filter.owner.as_ref().filter(|_| page.rows.is_empty()) {
        let owners = lookup::resolve_owner_aliases(connection, criteria.filter.channel.as_ref(), name).await?;
        if !owners.is_empty() {
            let back_to = page.back_to;
            search = criteria.build_search_of_owners(connection, Vec::from_iter(owners)).await?;
            page = search.clone().for_up_to(SEARCH_TIMEOUT).first(connection, limit).await?;
            page.back_to = page.back_to.max(back_to);
        }
    }

    if page.rows.len() == limit as usize {
        warn_if_truncated(connection, &search, limit).await?;
    }
    if let Some(back_to) = page.back_to {
        let back_to = back_to.to_rfc3339_opts(SecondsFormat::Secs, true);
        print_stderr(format!(
            "searched the deliveries recorded since {back_to}; older ones may match too; to search further back, \
             pass --until, which selects by the time of the last status change"
        ));
    }

    read_views(connection, &page.rows).await
}

/// The search may take seconds, so only its results are read in a snapshot. A delivery that has changed its status
/// since then stays in the list, with its new status. Otherwise a busy queue could show no pending delivery at all.
async fn read_views(connection: &mut PgConnection, found: &[DeliveryRow]) -> Result<Vec<DeliveryView>, sqlx::Error> {
    // The server ends a snapshot that waits for a long download.
    const ROWS_PER_SNAPSHOT: usize = 500;

    let ids: Vec<_> = found.iter().map(|row| row.id).collect();
    let mut views = Vec::new();
    for ids in ids.chunks(ROWS_PER_SNAPSHOT) {
        let mut snapshot = begin_snapshot(connection).await?;
        views.extend(DeliveryView::read(&mut snapshot, ids).await?);
        snapshot.commit().await?;
    }

    DeliveryView::add_names(connection, &mut views).await;
    Ok(views)
}

/// Says so if a full list lacks matches, because `retry` and `cancel` would change those too.
async fn warn_if_truncated(
    connection: &mut PgConnection,
    search: &DeliverySearch,
    limit: u32,
) -> Result<(), sqlx::Error> {
    let matches = search.count(connection, MAX_COUNTED_MATCHES).await?;
    let advice = "raise --limit, or add a filter";
    if matches.least > u64::from(limit) {
        print_stderr(format!("listed the newest {limit} of {matches} matches; {advice}"));
    } else if matches.more {
        print_stderr(format!("listed the newest {limit}, and more may match; {advice}"));
    }
    Ok(())
}

/// Reads the database's clock. All times in rows come from it, so ages are computed with it too.
pub(super) async fn database_now(connection: &mut PgConnection) -> Result<DateTime<Utc>, Failure> {
    let now = sqlx::query_scalar("select pg_catalog.statement_timestamp()").fetch_one(connection).await;
    now.map_err(query_failure("reading the database's clock"))
}
