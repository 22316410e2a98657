//! The page that lists the acts of operators and tokens.

use axum::response::Response;
use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use uuid::Uuid;

use super::fields::query;
use super::problem::Problem;
use super::view::time;
use super::visit::Visit;
use crate::model::time::EmptyRangeError;
use crate::queue;
use crate::status::history::{self, ActFilter, ActTopic, Entry};

/// The number of acts on a page.
const ROWS: u32 = 50;
const FILTERS: [&str; 5] = ["topic", "author", "about", "since", "until"];
/// The parameters besides the filters.
const PARAMETERS: [&str; 2] = ["after", "addresses"];
/// A time as the value of an input.
const IN_INPUT: &str = "%Y-%m-%dT%H:%M:%S";

pub(super) async fn show(visit: Visit) -> Response {
    let page = page(&visit).await;
    visit.answer("history", "History", page)
}

async fn page(visit: &Visit) -> Result<Value, Problem> {
    // A filter that is ignored would show acts that the reader takes for matches.
    visit.query.refuse_unknown(&FILTERS, &PARAMETERS)?;
    let mut connection = visit.connection().await?;
    let now = queue::database_now(&mut connection).await?;
    let fields = visit.query.with_fixed_times(now);
    let period = fields.period()?;
    EmptyRangeError::check_start(period.since, None, now)?;
    let text = |name| visit.query.get(name).map(str::to_owned);
    let topic = visit.query.read("topic")?;
    let filter = ActFilter { topic, author: text("author"), about: text("about"), period, with_deliveries: false };
    let after = visit.query.read("after")?;
    let page = history::page(&mut connection, &filter, after, ROWS).await?;
    let (filters, addresses) = (fields.only(&FILTERS), visit.addresses());
    let tab = |topic: Option<ActTopic>| {
        let chosen = topic.map(|topic| ("topic", topic.as_str()));
        let query = query(&fields.only(&FILTERS[1..]), &[chosen.as_slice(), addresses].concat());
        json!({ "name": topic.map_or("all but sign-ins", ActTopic::as_str), "chosen": filter.topic == topic, "query": query })
    };
    let in_input = |time: Option<DateTime<Utc>>| time.map(|time| time.format(IN_INPUT).to_string());
    Ok(json!({
        "acts": page.acts.iter().map(|act| row(visit, act, now)).collect::<Value>(),
        "topics": std::iter::once(None).chain(ActTopic::ALL.iter().copied().map(Some)).map(tab).collect::<Value>(),
        "topic": text("topic"),
        "author": filter.author,
        "about": filter.about,
        "since": in_input(filter.period.since),
        "until": in_input(filter.period.until),
        "narrow": !filters.is_empty(),
        "first": after.is_none(),
        "newest": query(&filters, addresses),
        "older": page.next.map(|next| query(&filters, &[&[("after", next.to_string().as_str())], addresses].concat())),
        "back_to": page.next.filter(|_| page.is_cut).map(|next| time(next.at, now)),
        "toggled": query(&fields.only(&[&FILTERS[..], &["after"]].concat()), visit.toggled_addresses()),
    }))
}

fn row(visit: &Visit, act: &Entry, now: DateTime<Utc>) -> Value {
    let path =
        |field: &str, pages: &str| Some(format!("/{pages}/{}", Uuid::try_parse(act.payload[field].as_str()?).ok()?));
    let of_receiver =
        |(channel, owner): &(String, String)| Some(format!("/channels/{channel}?{}", visit.of_receiver(owner)?));
    json!({
        "at": time(act.recorded_at, now),
        "by": visit.shown(&act.by),
        "words": visit.shown(&act.words),
        "changes": act.changes.iter().map(|line| visit.shown(line)).collect::<Value>(),
        "path": path("delivery", "deliveries")
            .or_else(|| path("announcement", "announcements"))
            .or_else(|| act.receiver.as_ref().and_then(of_receiver)),
    })
}
