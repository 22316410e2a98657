//! `postrider deliveries list`: shows the deliveries that match a filter.

use std::collections::HashMap;
use std::time::Duration;

use chrono::{DateTime, SecondsFormat, Utc};
use postrider::channels::receiver_names;
use postrider::identity::owner_of_mail;
use postrider::internal::search::{Criteria, interpret};
use postrider::queue::{Counted, DeliverySearch, messages};
use sqlx::PgConnection;

use super::listed::Listed;
use super::names::called;
use super::table::{Column, Table, terminal_width};
use super::which::{FilterArguments, Purpose};
use super::{failed, known};
use crate::failure::{Exit, Failure};
use crate::json::to_json;
use crate::shell::visible;
use crate::tell::tell;

/// How long a search goes on if no index finds its deliveries.
const PATIENCE: Duration = Duration::from_secs(5);
/// The count of the matches stops at this number.
const COUNTED: u32 = 10_000;

/// The columns on a terminal. The least widths leave whole what an operator types into the next command.
const FOR_PEOPLE: [Column; 9] = [
    Column { heading: "ID", least: 36 },
    Column { heading: "STATE", least: 10 },
    Column { heading: "ERROR", least: 24 },
    Column { heading: "WHEN", least: 12 },
    Column { heading: "ATTEMPTS", least: 8 },
    Column { heading: "OWNER", least: 36 },
    Column { heading: "CHANNEL", least: 18 },
    Column { heading: "MESSAGE", least: 24 },
    Column { heading: "DESTINATION", least: 24 },
];

/// The columns in a pipe. Scripts read them by their place, so a new one goes to the end.
const FOR_SCRIPTS: [&str; 11] =
    ["ID", "CHANNEL", "STATUS", "ATTEMPTS", "WHEN", "LAST ERROR", "OWNER", "DESTINATION", "MESSAGE", "NAME", "REASON"];

pub(super) async fn list(
    connection: &mut PgConnection,
    text: Option<&str>,
    arguments: &FilterArguments,
    limit: u32,
    json: bool,
) -> Result<String, Failure> {
    let mut criteria = arguments.criteria(connection, Purpose::List).await?;
    known::refuse_unknown_in(connection, &criteria.filter).await?;
    if let Some(text) = text {
        criteria = with_text(connection, criteria, text).await.map_err(failed("reading the text"))?;
    }
    super::hold::tell_of_held_channels(connection, criteria.filter.channel.as_ref().map(|name| name.as_str())).await?;
    let is_partial = tell_if_partial(connection, &criteria).await?;
    let now = database_now(connection).await?;
    let rows = search(connection, &criteria, limit).await.map_err(failed("listing deliveries"))?;
    if let Some(to) = arguments.to.as_ref().filter(|_| rows.is_empty())
        && owner_of_mail(connection, to).await.map_err(failed("looking for the recipient"))?.is_none()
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
        tell("no deliveries match");
        return Ok(String::new());
    }
    Ok(if terminal_width().is_some() { for_people(connection, &rows, now).await } else { for_scripts(&rows, now) })
}

/// Warns if the search cannot see all recipients, and returns whether it has warned.
pub(super) async fn tell_if_partial(connection: &mut PgConnection, criteria: &Criteria) -> Result<bool, Failure> {
    let note = criteria.partial_search_warning(connection).await.map_err(failed("looking for the recipient"))?;
    if let Some(note) = note {
        tell(format!("warning: {note}"));
    }
    Ok(note.is_some())
}

async fn for_people(connection: &mut PgConnection, rows: &[Listed], now: DateTime<Utc>) -> String {
    let (mut table, mut names) = (Table::new(FOR_PEOPLE), HashMap::new());
    for listed @ Listed { row, reason, .. } in rows {
        let place = (row.channel.as_str(), row.owner.as_str());
        if let Some(name) = listed.receiver.as_ref().filter(|_| !names.contains_key(&place)) {
            let is_removed = receiver_names(connection, &[place]).await.is_ok_and(|known| known.is_empty());
            let shown =
                if is_removed { format!("{name} (removed)") } else { called(connection, place.0, place.1).await };
            names.insert(place, shown);
        }
        table.push([
            row.id.to_string(),
            reason.label.as_str().to_owned(),
            reason.error.as_ref().or(row.last_error.as_ref()).cloned().unwrap_or_default(),
            listed.when(now),
            row.attempts.to_string(),
            names.get(&place).map_or(listed.owner(), String::as_str).to_owned(),
            row.channel.clone(),
            listed.message(),
            listed.destination(),
        ]);
    }
    table.fitted()
}

fn for_scripts(rows: &[Listed], now: DateTime<Utc>) -> String {
    let mut table = Table::new(FOR_SCRIPTS.map(|heading| Column { heading, least: 0 }));
    for listed @ Listed { row, reason, .. } in rows {
        table.push([
            row.id.to_string(),
            row.channel.clone(),
            row.status.clone(),
            row.attempts.to_string(),
            messages::when(row, now),
            row.last_error.clone().unwrap_or_default(),
            listed.owner().to_owned(),
            listed.destination(),
            listed.message(),
            listed.receiver.clone().unwrap_or_default(),
            reason.label.as_str().to_owned(),
        ]);
    }
    table.render(None)
}

/// Adds the most likely meaning of a text to the filters, and names the others.
async fn with_text(connection: &mut PgConnection, criteria: Criteria, text: &str) -> Result<Criteria, sqlx::Error> {
    let readings = interpret(connection, text).await?;
    let Some((chosen, others)) = readings.split_first() else { return Ok(criteria) };
    let others: String = others.iter().map(|other| format!("; it may also mean {other}")).collect();
    tell(visible(&format!("searching by {chosen}{others}")));
    Ok(criteria.with(chosen.filters().iter().map(|(criterion, value)| (*criterion, Some(value)))))
}

async fn search(connection: &mut PgConnection, criteria: &Criteria, limit: u32) -> Result<Vec<Listed>, sqlx::Error> {
    let search = criteria.build_search(connection).await?;
    let mut page = search.clone().for_up_to(PATIENCE).first(connection, limit).await?;
    let mut searches = vec![search];
    if let Some(name) = criteria.filter.owner.as_ref().filter(|_| page.rows.is_empty()) {
        for owner in known::other_owners(connection, criteria.filter.channel.as_ref(), name).await? {
            let mut theirs = criteria.clone();
            theirs.filter.owner = Some(owner);
            let search = theirs.build_search(connection).await?;
            let theirs = search.first(connection, limit).await?;
            searches.push(search);
            page.rows.extend(theirs.rows);
            page.back_to = page.back_to.max(theirs.back_to);
        }
        page.rows.sort_by_key(|row| std::cmp::Reverse(row.id));
        page.rows.truncate(limit as usize);
    }
    if page.rows.len() == limit as usize {
        tell_of_more(connection, &searches, limit).await?;
    }
    if let Some(back_to) = page.back_to {
        let back_to = back_to.to_rfc3339_opts(SecondsFormat::Secs, true);
        tell(format!(
            "searched the deliveries recorded since {back_to}; older ones may match too; to search further back, \
             pass --until, which selects by the time of the last status change"
        ));
    }
    Listed::read(connection, page.rows).await
}

/// Says so if a full list lacks matches, because `retry` and `cancel` would change those too.
async fn tell_of_more(
    connection: &mut PgConnection,
    searches: &[DeliverySearch],
    limit: u32,
) -> Result<(), sqlx::Error> {
    let mut matches = Counted::default();
    for search in searches {
        let count = search.count(connection, COUNTED).await?;
        matches = Counted { least: matches.least + count.least, more: matches.more || count.more };
    }
    let advice = "raise --limit, or add a filter";
    if matches.least > u64::from(limit) {
        tell(format!("listed the newest {limit} of {matches} matches; {advice}"));
    } else if matches.more {
        tell(format!("listed the newest {limit}, and more may match; {advice}"));
    }
    Ok(())
}

/// Reads the database's clock. All times in rows come from it, so ages are computed with it too.
pub(super) async fn database_now(connection: &mut PgConnection) -> Result<DateTime<Utc>, Failure> {
    let now = sqlx::query_scalar("select pg_catalog.statement_timestamp()").fetch_one(connection).await;
    now.map_err(failed("reading the database's clock"))
}
