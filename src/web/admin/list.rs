//! The search for deliveries, and its results one page at a time.

use std::time::Duration;

use axum::response::Response;
use chrono::{DateTime, SecondsFormat, TimeDelta, Utc};
use postrider_actors::Status;
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use super::announcements;
use super::criteria::{as_named, named_filters};
use super::fields::{FILTER, Fields, query};
use super::problem::Problem;
use super::rows::rows;
use super::view::time;
use super::visit::Visit;
use crate::channels::receivers_named;
use crate::model::diagnosis::to_sentence;
use crate::model::time::EmptyRangeError;
use crate::queue::messages::format_timestamp;
use crate::queue::{self, Counted, DeliveryRow, DeliverySearch, SearchPage};
use crate::status::search::{Criterion, Reading, is_stored, readings};

/// The number of deliveries on a page.
const ROWS: u32 = 50;
/// The count of a narrow search stops here in each status, because it must read each delivery.
const COUNTED: u32 = 1_000;
/// How long "Search further back" goes on.
const PATIENCE: Duration = Duration::from_secs(2);
/// The parameters besides the filters. `id` and `before` are in links of earlier releases. The script sends `shown`.
const PARAMETERS: [&str; 7] = ["q", "after", "further", "addresses", "id", "before", "shown"];
/// The time ranges that take one click, in hours.
const LATELY: [(i64, &str); 4] = [(1, "Last hour"), (12, "Last 12 hours"), (24, "Last 24 hours"), (168, "Last 7 days")];

enum Answer {
    Page(Value),
    Path(String),
}

/// The other meaning of a text such as `customer:42`, which can be a filter or a value.
struct Otherwise {
    link: Value,
    /// Whether the text was taken as a value.
    is_stored: bool,
}

pub(super) async fn show(mut visit: Visit) -> Response {
    match answer(&mut visit).await {
        Ok(Answer::Path(path)) => visit.redirect(Ok(path)),
        Ok(Answer::Page(page)) => visit.answer("list", "Deliveries", Ok(page)),
        Err(problem) => visit.problem(&problem),
    }
}

async fn answer(visit: &mut Visit) -> Result<Answer, Problem> {
    visit.query.refuse_unknown(&FILTER, &PARAMETERS)?;
    // In the links of earlier releases, `since` was a part of the cursor.
    if visit.query.get("before").is_some() {
        visit.query = visit.query.without(&["since"]);
    }
    let connection = &mut *visit.connection().await?;
    let otherwise = take_named_filters(visit, connection).await?;
    if let Some(path) = by_name_of_owner(visit, connection).await? {
        return Ok(Answer::Path(path));
    }
    let readings = match typed(visit) {
        Some(text) => readings(connection, text).await?,
        None => Vec::new(),
    };
    if let [reading] = readings.as_slice()
        && let Some(path) = of_delivery(reading)
    {
        return Ok(Answer::Path(path));
    }
    page(visit, connection, &readings, otherwise).await.map(Answer::Page)
}

async fn page(
    visit: &Visit,
    connection: &mut PgConnection,
    readings: &[Reading],
    otherwise: Option<Otherwise>,
) -> Result<Value, Problem> {
    let (now, channels) = (queue::database_now(connection).await?, visit.channels(connection).await?);
    // An ending that several ids share has no filter of its own.
    let chosen = readings.first().filter(|reading| of_delivery(reading).is_none());
    let given = visit.query.without(&["q", "id"]).with_fixed_times(now);
    let mut fields = match (chosen, typed(visit)) {
        (Some(reading), _) => with(&given, reading),
        (None, Some(text)) => given.with("text", text),
        (None, None) => given.clone(),
    };
    let mut text = typed(visit).unwrap_or_default().to_owned();
    let ((rows, results), wrong) = match results(visit, connection, &fields, &channels, now).await {
        Ok(results) => (results, None),
        Err(problem) => {
            // The filter goes back into the box, where the operator can correct it.
            let (name, advice) = mistake(&problem).ok_or(problem)?;
            text = format!("{text} {}", as_named(name, visit.query.get(name).unwrap_or_default()));
            fields = fields.without(&[name]);
            ((Value::Null, Value::Null), Some(advice))
        }
    };
    let other = |reading: &Reading| {
        let path = of_delivery(reading).unwrap_or_else(|| path(visit, &with(&given, reading)));
        json!({ "words": reading.to_string(), "path": path })
    };
    let otherwise = otherwise.filter(|otherwise| otherwise.is_stored || results["any"] != true);
    let others = readings.iter().skip(chosen.iter().len()).map(other).chain(otherwise.map(|otherwise| otherwise.link));
    // The next search keeps these, and replaces the filters that came from the text.
    let mut kept = given.of_filter();
    kept.retain(|field| fields.get(&field.name) == Some(field.value.as_str()));
    let receiver = visit.filtered_receiver(connection, &channels).await;
    let announcement = announcements::filtered(visit, connection).await.ok().flatten();
    let lately = |(hours, name): (i64, &str)| {
        // The link has the time itself, so that the range stays the same until an action is confirmed.
        let since = (now - TimeDelta::hours(hours)).to_rfc3339_opts(SecondsFormat::Secs, true);
        json!({ "name": name, "path": path(visit, &fields.without(&["until"]).with("since", &since)) })
    };
    let channel = |name: &String| json!({ "name": name, "path": path(visit, &fields.with("channel", name)) });
    let is_text = |reading: &Reading| reading.filters().iter().any(|(criterion, _)| *criterion == Criterion::Text);
    Ok(json!({
        "text": text.trim(),
        "kept": kept,
        "wrong": wrong,
        "labels": labels(visit, &fields, receiver.as_deref(), announcement.as_deref()),
        "unknown": chosen.is_some_and(is_text),
        "others": others.collect::<Value>(),
        "lately": LATELY.map(lately),
        "channels": channels.iter().map(channel).collect::<Value>(),
        "receiver": receiver,
        "narrow": !fields.of_filter().is_empty(),
        "rows": rows,
        "results": results,
        "toggled": query(&fields.of_filter(), visit.toggled_addresses()),
    }))
}

/// The text in the box.
fn typed(visit: &Visit) -> Option<&str> {
    visit.query.get("q").or(visit.query.get("id"))
}

/// The path of the list with the filters of `fields`.
fn path(visit: &Visit, fields: &Fields) -> String {
    format!("/deliveries?{}", query(&fields.of_filter(), visit.addresses()))
}

/// Like [`path`], with a text in the box.
fn path_with_text(visit: &Visit, fields: &Fields) -> String {
    format!("/deliveries?{}", query(&[fields.only(&["q"]), fields.of_filter()].concat(), visit.addresses()))
}

fn with(fields: &Fields, reading: &Reading) -> Fields {
    reading.filters().iter().fold(fields.clone(), |fields, (criterion, value)| fields.with(criterion.name(), value))
}

/// The path of the delivery that a reading names.
fn of_delivery(reading: &Reading) -> Option<String> {
    let id = reading.filters().iter().find(|(criterion, _)| *criterion == Criterion::Id);
    id.map(|(_, id)| format!("/deliveries/{id}"))
}

/// Moves filters such as `error:503` from the box to the query. A text that is stored, like the ordering key `customer:42`,
/// stays in the box.
async fn take_named_filters(visit: &mut Visit, connection: &mut PgConnection) -> Result<Option<Otherwise>, Problem> {
    let text = typed(visit).unwrap_or_default().to_owned();
    let (named, rest) = named_filters(&text);
    if named.is_empty() {
        return Ok(None);
    }
    let given = visit.query.without(&["q", "id"]);
    let filtered = named.iter().fold(given.with("q", &rest), |fields, (name, value)| fields.with(name, value));
    if is_stored(connection, &text).await? {
        let words: Vec<String> = named.iter().map(|(name, value)| format!("{name} “{value}”")).collect();
        let link = json!({ "words": words.join(" and "), "path": path_with_text(visit, &filtered) });
        return Ok(Some(Otherwise { link, is_stored: true }));
    }
    let quoted = path_with_text(visit, &given.with("q", &format!("“{text}”")));
    visit.query = filtered;
    let link = json!({ "words": format!("text “{text}”"), "path": quoted });
    // Several filters are hardly one value.
    Ok((named.len() == 1).then_some(Otherwise { link, is_stored: false }))
}

/// The path that `owner` leads to, if it is the name of a receiver.
async fn by_name_of_owner(visit: &Visit, connection: &mut PgConnection) -> Result<Option<String>, Problem> {
    let Some(name) = visit.query.get("owner") else { return Ok(None) };
    let channel = visit.query.read("channel").ok().flatten();
    Ok(match receivers_named(connection, channel.as_ref(), name).await?.as_slice() {
        [] => None,
        [one] => Some(path_with_text(visit, &visit.query.with("owner", &one.id))),
        _ => Some(format!("/receivers?{}", query(&[], &[("q", name)]))),
    })
}

/// The filter that a problem is about, and the advice for it.
fn mistake(problem: &Problem) -> Option<(&'static str, String)> {
    let (name, advice) = match *problem {
        Problem::Invalid(name, ref why) => (name, to_sentence(why)),
        Problem::Unreadable(name @ "status") => {
            (name, to_sentence("a status is pending, succeeded, failed or cancelled"))
        }
        Problem::Unreadable(name @ "channel") => (name, to_sentence("there is no such channel; “Filters” lists them")),
        Problem::Unreadable(name) => (name, problem.advice().to_owned()),
        _ => return None,
    };
    FILTER.contains(&name).then_some((name, advice))
}

/// A label for each filter, with the path that removes it. The tabs show the status.
fn labels(visit: &Visit, fields: &Fields, receiver: Option<&str>, announcement: Option<&str>) -> Value {
    let label = |name: &'static str| {
        let value = fields.get(name)?;
        let shown = match name {
            "since" | "until" => fields.time(name).ok().flatten().map(format_timestamp),
            "age" => value.parse::<u64>().ok().map(|seconds| format!("{seconds}s")),
            "owner" => receiver.map(str::to_owned),
            "announcement" => announcement.map(str::to_owned),
            _ => None,
        };
        let without = path(visit, &fields.without(&[name]));
        Some(json!({ "name": name, "value": shown.as_deref().unwrap_or(value), "without": without }))
    };
    FILTER.into_iter().filter(|name| *name != "status").filter_map(label).collect()
}

/// Returns the rows, and their counts and links. `fields` has the reading of the box in place of its text, so that later
/// pages, updates and actions mean the same deliveries.
async fn results(
    visit: &Visit,
    connection: &mut PgConnection,
    fields: &Fields,
    channels: &[String],
    now: DateTime<Utc>,
) -> Result<(Value, Value), Problem> {
    let criteria = fields.criteria()?;
    EmptyRangeError::check_start(criteria.period.since, criteria.filter.older_than, now)?;
    if criteria.filter.channel.as_ref().is_some_and(|channel| channels.iter().all(|one| one != channel.as_str())) {
        return Err(Problem::Unreadable("channel"));
    }
    let (after, status) = (fields.read::<Uuid>("after")?.or(fields.read("before")?), criteria.filter.status);
    let search = criteria.search(connection).await?;
    let patience = if fields.get("further").is_some() { PATIENCE } else { Duration::ZERO };
    let page = search.clone().for_up_to(patience).page(connection, after, ROWS).await?;
    let counts = counts(connection, &search, status, &page, after.is_none()).await?;
    let count = counts.iter().find(|(one, _)| *one == status).map(|(_, count)| *count).unwrap_or_default();
    let tab = |(one, count): &(Option<Status>, Counted)| {
        let path = path(visit, &fields.with("status", one.map_or("", Status::as_str)));
        let name = one.map_or("all", Status::as_str);
        json!({ "name": name, "count": count.to_string(), "chosen": *one == status, "path": path })
    };
    let (dropped, left) = dropped(connection, fields, status, &page).await?;
    let (filters, addresses) = (fields.of_filter(), visit.addresses());
    let older = page.next.map(|next| {
        let further = page.back_to.map(|_| ("further", "yes"));
        query(&filters, &[&[("after", next.to_string().as_str())], further.as_slice(), addresses].concat())
    });
    let listed = [page.rows, dropped].concat();
    let not_searched = criteria.not_searched(connection).await?;
    let around = json!({
        "not_searched": not_searched.map(to_sentence),
        "tabs": counts.iter().map(tab).collect::<Value>(),
        "is_partial": counts.iter().any(|(_, count)| count.more),
        "count": Counted { more: false, ..count }.to_string(),
        "at_least": count.more,
        "one": count.least == 1,
        "any": !listed.is_empty(),
        "left": left,
        "source": query(&[filters.clone(), fields.only(&["after", "before", "further"])].concat(), addresses),
        "newest": query(&filters, addresses),
        "fields": filters,
        "first": after.is_none(),
        "older": older,
        "back_to": page.back_to.map(|back_to| time(back_to, now)),
        "can_retry": status.is_none_or(|status| matches!(status, Status::Failed | Status::Cancelled)),
        "can_cancel": status.is_none_or(|status| matches!(status, Status::Pending | Status::Failed)),
    });
    Ok((rows(visit, connection, &listed, now).await?, around))
}

/// Counts the matches in all statuses together, and then in each.
async fn counts(
    connection: &mut PgConnection,
    search: &DeliverySearch,
    chosen: Option<Status>,
    page: &SearchPage,
    is_first: bool,
) -> Result<Vec<(Option<Status>, Counted)>, sqlx::Error> {
    let (mut all, mut counts) = (Counted::default(), Vec::new());
    for status in Status::ALL {
        let listed = page.rows.iter().filter(|row| row.status == status.as_str()).count() as u64;
        let is_listed = is_first && page.next.is_none() && chosen.is_none_or(|chosen| chosen == status);
        let mut count = Counted::default();
        if !is_listed {
            count = search.with_status(status).count(connection, COUNTED).await?;
        }
        count.least = count.least.max(listed);
        all = Counted { least: all.least + count.least, more: all.more || count.more };
        counts.push((Some(status), count));
    }
    counts.insert(0, (None, all));
    Ok(counts)
}

/// Reads the rows that an open tab shows and `page` lacks, so that the tab can update them too. Also returns the ids of those
/// that no longer match. Newer rows have only pushed the others to the next page.
async fn dropped(
    connection: &mut PgConnection,
    fields: &Fields,
    status: Option<Status>,
    page: &SearchPage,
) -> Result<(Vec<DeliveryRow>, Vec<Uuid>), Problem> {
    let shown = fields.get("shown").into_iter().flat_map(|ids| ids.split(' ')).take(ROWS as usize);
    let mut ids =
        shown.map(Uuid::parse_str).collect::<Result<Vec<_>, _>>().map_err(|_| Problem::Unreadable("shown"))?;
    ids.retain(|id| page.rows.iter().all(|row| row.id != *id));
    let rows = if ids.is_empty() { Vec::new() } else { queue::get_by_ids(connection, &ids).await? };
    let has_left = |row: &&DeliveryRow| {
        page.next.is_none_or(|next| row.id >= next) || status.is_some_and(|status| row.status != status.as_str())
    };
    let left = rows.iter().filter(has_left).map(|row| row.id).collect();
    Ok((rows, left))
}
