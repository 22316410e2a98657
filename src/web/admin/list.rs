//! The search for deliveries, and its results one page at a time.

use std::time::Duration;

use axum::response::Response;
use chrono::{DateTime, TimeDelta, Utc};
use postrider_actors::Status;
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use super::fields::{FILTER, Field, Fields, query};
use super::problem::Problem;
use super::rows::rows;
use super::view::time;
use super::visit::Visit;
use crate::channels::receivers_named;
use crate::channels::search::{Criterion, Reading, readings};
use crate::model::time::EmptyRange;
use crate::queue::{self, Counted};

/// The number of deliveries on a page.
const ROWS: u32 = 50;
/// The count of a narrow search stops here, because it must read each delivery.
const COUNTED: u32 = 1_000;
/// How long "Search further back" goes on.
const PATIENCE: Duration = Duration::from_secs(2);
/// The parameters besides the filters. `id` and `before` are in links of earlier releases.
const PARAMETERS: [&str; 6] = ["q", "after", "further", "addresses", "id", "before"];
/// The fields that people type and that can be wrong.
const FIELDS: [&str; 3] = ["error", "since", "until"];
/// The inputs under "More filters", with their labels.
const MORE: [(&str, &str); 11] = [
    ("to", "Recipient"),
    ("customer", "Customer"),
    ("receiver", "Receiver"),
    ("event_type", "Event type or template"),
    ("reference", "Reference"),
    ("message_id", "Message-ID"),
    ("announcement", "Announcement"),
    ("owner", "Owner"),
    ("subject", "Subject"),
    ("key", "Ordering key"),
    ("text", "Other text"),
];
/// The ages that the filter offers, in seconds.
const AGES: [(&str, &str); 6] = [
    ("60", "over a minute"),
    ("600", "over 10 minutes"),
    ("3600", "over an hour"),
    ("21600", "over 6 hours"),
    ("86400", "over a day"),
    ("604800", "over a week"),
];
/// The time ranges that take one click, in hours.
const LATELY: [(i64, &str); 4] = [(1, "Last hour"), (12, "Last 12 hours"), (24, "Last 24 hours"), (168, "Last 7 days")];
/// A time as the value of an input.
const IN_INPUT: &str = "%Y-%m-%dT%H:%M:%S";

enum Answer {
    Page(Value),
    Path(String),
}

pub(super) async fn show(mut visit: Visit) -> Response {
    // In the links of earlier releases, `since` was a part of the cursor.
    if visit.query.get("before").is_some() {
        visit.query = visit.query.without(&["since"]);
    }
    match answer(&visit).await {
        Ok(Answer::Path(path)) => visit.redirect(Ok(path)),
        Ok(Answer::Page(page)) => visit.answer("list", "Deliveries", Ok(page)),
        Err(problem) => visit.problem(&problem),
    }
}

async fn answer(visit: &Visit) -> Result<Answer, Problem> {
    if let Some(name) = visit.query.names().find(|name| !FILTER.contains(name) && !PARAMETERS.contains(name)) {
        return Err(Problem::UnknownFilter(name.chars().take(40).collect()));
    }
    let connection = &mut *visit.connection().await?;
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
    let (now, channels) = (queue::now(connection).await?, visit.channels(connection).await?);
    // An ending that several ids share has no filter of its own.
    let chosen = readings.first().filter(|reading| of_delivery(reading).is_none());
    let mut fields = visit.query.without(&["q"]).with_fixed_times(now);
    match chosen {
        Some(reading) => fields = with(&fields, reading),
        None => fields = typed(visit).map_or(fields.clone(), |text| fields.with("text", text)),
    }
    let (wrong, results) = match results(visit, connection, &fields, &channels, now).await {
        // The operator sees the message at the field, and corrects it there.
        Err(problem @ Problem::Unreadable(field)) if FIELDS.contains(&field) => {
            (Some((field, problem.advice().to_owned())), None)
        }
        Err(Problem::Invalid(field, why)) if FIELDS.contains(&field) => (Some((field, sentence(&why))), None),
        results => (None, Some(results?)),
    };
    let other = |reading: &Reading| {
        let filtered = || format!("/deliveries?{}", query(&with(&visit.query, reading).of_filter(), visit.addresses()));
        json!({ "words": reading.to_string(), "path": of_delivery(reading).unwrap_or_else(filtered) })
    };
    let is_text = |reading: &Reading| reading.filters().iter().any(|(criterion, _)| *criterion == Criterion::Text);
    Ok(Answer::Page(json!({
        "form": form(visit, &channels, now, wrong.as_ref()),
        "reading": chosen.filter(|reading| !is_text(reading)).map(Reading::to_string),
        "unknown": chosen.is_some_and(is_text),
        "others": readings.iter().skip(chosen.iter().len()).map(other).collect::<Value>(),
        "receiver": visit.filtered_receiver(connection, &channels).await,
        "narrow": !fields.of_filter().is_empty(),
        "rows": results.as_ref().map(|results| &results.0),
        "results": results.as_ref().map(|results| &results.1),
        "addresses": visit.shows_addresses(),
        "toggled": query(&as_typed(visit, &[]), visit.toggled_addresses()),
    })))
}

fn sentence(words: &str) -> String {
    let mut letters = words.chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).chain(['.']).collect()
}

/// The text in the box.
fn typed(visit: &Visit) -> Option<&str> {
    visit.query.get("q").or(visit.query.get("id"))
}

/// The filters and the text in the box, without those in `left_out`.
fn as_typed(visit: &Visit, left_out: &[&str]) -> Vec<Field> {
    let kept = visit.query.without(left_out);
    [kept.only(&["q"]), kept.of_filter()].concat()
}

fn with(fields: &Fields, reading: &Reading) -> Fields {
    reading.filters().iter().fold(fields.clone(), |fields, (criterion, value)| fields.with(criterion.name(), value))
}

/// The path of the delivery that a reading names.
fn of_delivery(reading: &Reading) -> Option<String> {
    let id = reading.filters().iter().find(|(criterion, _)| *criterion == Criterion::Id);
    id.map(|(_, id)| format!("/deliveries/{id}"))
}

/// The path that `owner` leads to, if it is the name of a receiver.
async fn by_name_of_owner(visit: &Visit, connection: &mut PgConnection) -> Result<Option<String>, Problem> {
    let Some(name) = visit.query.get("owner") else { return Ok(None) };
    let channel = visit.query.read("channel")?;
    Ok(match receivers_named(connection, channel.as_ref(), name).await?.as_slice() {
        [] => None,
        [one] => Some(format!("/deliveries?{}", query(&as_typed(visit, &["owner"]), &[("owner", &one.id)]))),
        _ => Some(format!("/receivers?{}", query(&[], &[("q", name)]))),
    })
}

/// Returns the rows, and their count and links. `fields` has the reading of the box in place of its text, so that later
/// pages and actions mean the same deliveries.
async fn results(
    visit: &Visit,
    connection: &mut PgConnection,
    fields: &Fields,
    channels: &[String],
    now: DateTime<Utc>,
) -> Result<(Value, Value), Problem> {
    let criteria = fields.criteria()?;
    EmptyRange::check_beginning(criteria.period.since, criteria.filter.older_than, now)?;
    if criteria.filter.channel.as_ref().is_some_and(|channel| channels.iter().all(|one| one != channel.as_str())) {
        return Err(Problem::Unreadable("channel"));
    }
    let after: Option<Uuid> = fields.read("after")?.or(fields.read("before")?);
    let search = criteria.search(connection).await?;
    let patience = if fields.get("further").is_some() { PATIENCE } else { Duration::ZERO };
    let page = search.clone().for_up_to(patience).page(connection, after, ROWS).await?;
    let listed = Counted { least: page.rows.len() as u64, more: page.next.is_some() };
    let is_counted = after.is_none() && (page.next.is_none() || page.back_to.is_some());
    let count = if is_counted { listed } else { search.count(connection, COUNTED).await? };
    let count = Counted { least: count.least.max(listed.least), ..count };
    let (fields, addresses, status) = (fields.of_filter(), visit.addresses(), criteria.filter.status);
    let older = page.next.map(|next| {
        let further = page.back_to.map(|_| ("further", "yes"));
        query(&fields, &[&[("after", next.to_string().as_str())], further.as_slice(), addresses].concat())
    });
    let around = json!({
        "count": count.to_string(),
        "one": count.to_string() == "1",
        "any": !page.rows.is_empty(),
        "fields": fields,
        "first": after.is_none(),
        "newest": query(&fields, addresses),
        "older": older,
        "back_to": page.back_to.map(|back_to| time(back_to, now)),
        "can_retry": status.is_none_or(|status| matches!(status, Status::Failed | Status::Cancelled)),
        "can_cancel": status.is_none_or(|status| matches!(status, Status::Pending | Status::Failed)),
    });
    Ok((rows(visit, connection, &page.rows, now).await?, around))
}

/// Returns the form as the operator filled it in. `wrong` is a field and the message for it.
fn form(visit: &Visit, channels: &[String], now: DateTime<Utc>, wrong: Option<&(&str, String)>) -> Value {
    let text = |name| visit.query.get(name).unwrap_or_default();
    let option =
        |name, value: &str, label: &str| json!({ "value": value, "label": label, "chosen": text(name) == value });
    let input = |name: &'static str, label: &str, kind: &str| {
        let time = visit.query.with_fixed_times(now).time(name).ok().flatten().filter(|_| kind != "text");
        json!({
            "name": name,
            "label": label,
            "kind": kind,
            "value": time.map_or_else(|| text(name).to_owned(), |time| time.format(IN_INPUT).to_string()),
            "wrong": wrong.filter(|(field, _)| *field == name).map(|(_, advice)| advice),
        })
    };
    let link = |left_out: &[&str], further: Option<(&str, &str)>| {
        query(&as_typed(visit, left_out), &[further.as_slice(), visit.addresses()].concat())
    };
    let tab = |status: Option<&str>| {
        let query = link(&["status"], status.map(|status| ("status", status)));
        json!({ "name": status.unwrap_or("all"), "chosen": visit.query.get("status") == status, "query": query })
    };
    // The link has the time itself, so that the range stays the same until an action is confirmed.
    let lately = |(hours, name): (i64, &str)| {
        let since = (now - TimeDelta::hours(hours)).format(IN_INPUT).to_string();
        json!({ "name": name, "query": link(&["since", "until"], Some(("since", &since))) })
    };
    json!({
        "statuses": std::iter::once(None).chain(Status::ALL.map(|status| Some(status.as_str()))).map(tab).collect::<Value>(),
        "status": text("status"),
        "q": typed(visit).unwrap_or_default(),
        "inputs": [
            input("since", "Since (UTC)", "datetime-local"),
            input("until", "Until (UTC)", "datetime-local"),
            input("error", "Last error", "text"),
        ],
        "channels": channels.iter().map(|channel| option("channel", channel, channel)).collect::<Value>(),
        "lately": LATELY.map(lately),
        "more": MORE.map(|(name, label)| input(name, label, "text")),
        "has_more": MORE.iter().map(|(name, _)| *name).chain(["age"]).any(|name| !text(name).is_empty()),
        "ages": AGES.map(|(seconds, label)| option("age", seconds, label)),
    })
}
