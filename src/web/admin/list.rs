//! The list of deliveries, one page at a time.

use axum::response::Response;
use chrono::{DateTime, SecondsFormat, Utc};
use postrider_actors::Status;
use serde_json::{Value, json};
use uuid::Uuid;

use super::fields::{Field, query};
use super::problem::Problem;
use super::rows::rows;
use super::view::time;
use super::visit::Visit;
use crate::channels::receivers_named;
use crate::identity::owner_of_mail;
use crate::queue;
use crate::queue::{Cursor, ShortId};

/// The number of deliveries on a page.
const ROWS: u32 = 50;
/// The fields that people type and that can be wrong.
const FIELDS: [&str; 3] = ["error", "id", "to"];
/// The ages that the filter offers, in seconds.
const AGES: [(&str, &str); 6] = [
    ("60", "over a minute"),
    ("600", "over 10 minutes"),
    ("3600", "over an hour"),
    ("21600", "over 6 hours"),
    ("86400", "over a day"),
    ("604800", "over a week"),
];

pub(super) async fn show(visit: Visit) -> Response {
    let found = match find(&visit).await {
        Ok(Some(path)) => return visit.redirect(Ok(path)),
        Ok(None) => page(&visit).await,
        Err(problem) => Err(problem),
    };
    let page = match found {
        // The operator sees the message at the field, and corrects it there.
        Err(Problem::Unreadable(field)) if FIELDS.contains(&field) => corrected(&visit, field).await,
        other => other,
    };
    visit.answer("list", "Deliveries", page)
}

/// The path that an id, its ending, a recipient or the name of a receiver leads to.
async fn find(visit: &Visit) -> Result<Option<String>, Problem> {
    if let Some(id) = visit.query.read::<ShortId>("id")? {
        let found = match id {
            ShortId::Whole(id) => vec![id],
            ShortId::Ending(ending) => queue::find_by_ending(&mut *visit.connection().await?, &ending).await?,
        };
        let [id] = found.as_slice() else { return Err(Problem::Unreadable("id")) };
        return Ok(Some(format!("/deliveries/{id}")));
    }
    let owner = match (visit.query.get("to"), visit.query.get("owner")) {
        (Some(to), _) => owner_of_mail(&mut *visit.connection().await?, to).await?.ok_or(Problem::Unreadable("to"))?,
        (None, Some(name)) => {
            let channel = visit.query.read("channel")?;
            match receivers_named(&mut *visit.connection().await?, channel.as_ref(), name).await?.as_slice() {
                [] => return Ok(None),
                [one] => one.id.clone(),
                _ => return Ok(Some(format!("/receivers?{}", query(&[], &[("q", name)])))),
            }
        }
        (None, None) => return Ok(None),
    };
    let fields: Vec<Field> = visit.query.of_filter().into_iter().filter(|field| field.name != "owner").collect();
    Ok(Some(format!("/deliveries?{}", query(&fields, &[("owner", &owner)]))))
}

/// The form as it was filled in, with a message at `field`.
async fn corrected(visit: &Visit, field: &'static str) -> Result<Value, Problem> {
    let channels = visit.channels(&mut *visit.connection().await?).await?;
    let mut wrong = json!({ "error": null, "id": null, "to": null });
    wrong[field] = Problem::Unreadable(field).advice().into();
    Ok(json!({
        "filter": options(visit, &channels),
        "wrong": wrong,
        "refused": true,
        "receiver": null,
        "any": false,
        "narrow": true,
        "first": true,
        "older": null,
        "back_to": null,
        "addresses": visit.shows_addresses(),
        "toggled": "",
    }))
}

async fn page(visit: &Visit) -> Result<Value, Problem> {
    let filter = visit.query.filter()?;
    let after = cursor(visit)?;
    let mut connection = visit.connection().await?;
    let now = queue::now(&mut connection).await?;
    let channels = visit.channels(&mut connection).await?;
    if filter.channel.as_ref().is_some_and(|channel| channels.iter().all(|one| one != channel.as_str())) {
        return Err(Problem::Unreadable("channel"));
    }
    let found = queue::page(&mut connection, &filter, after, ROWS).await?;
    let count = queue::count(&mut connection, &filter).await?;
    let fields = visit.query.of_filter();
    let next = match (found.rows.last(), found.back_to) {
        (Some(last), _) if found.rows.len() == ROWS as usize => {
            Some(Cursor { status_since: last.status_since, id: last.id })
        }
        (_, Some(back_to)) => Some(Cursor { status_since: back_to, id: Uuid::max() }),
        _ => None,
    };
    let addresses = visit.addresses();
    let older = next.map(|next| {
        let (since, id) = (next.status_since.to_rfc3339_opts(SecondsFormat::Micros, true), next.id.to_string());
        query(&fields, &[&[("since", since.as_str()), ("before", id.as_str())], addresses].concat())
    });
    Ok(json!({
        "rows": rows(visit, &mut connection, &found.rows, now).await?,
        "receiver": visit.filtered_receiver(&mut connection, &channels).await,
        "count": count.to_string(),
        "one": count.to_string() == "1",
        "any": count.least > 0 || !found.rows.is_empty(),
        "narrow": !fields.is_empty(),
        "filter": options(visit, &channels),
        "wrong": { "error": null, "id": null, "to": null },
        "refused": false,
        "fields": fields,
        "first": after.is_none(),
        "newest": query(&fields, addresses),
        "older": older,
        "back_to": found.back_to.map(|back_to| time(back_to, now)),
        "addresses": visit.shows_addresses(),
        "toggled": query(&fields, visit.toggled_addresses()),
        "can_retry": filter.status.is_none_or(|status| matches!(status, Status::Failed | Status::Cancelled)),
        "can_cancel": filter.status.is_none_or(|status| matches!(status, Status::Pending | Status::Failed)),
    }))
}

fn cursor(visit: &Visit) -> Result<Option<Cursor>, Problem> {
    let since: Option<DateTime<Utc>> = visit.query.read("since")?;
    let id: Option<Uuid> = visit.query.read("before")?;
    Ok(since.zip(id).map(|(status_since, id)| Cursor { status_since, id }))
}

/// Returns the filter's inputs as the operator filled them in.
fn options(visit: &Visit, channels: &[String]) -> Value {
    let chosen = |name, value: &str| visit.query.get(name) == Some(value);
    let option =
        |name, value: &str, label: &str| json!({ "value": value, "label": label, "chosen": chosen(name, value) });
    let text = |name| visit.query.get(name).unwrap_or_default();
    let others: Vec<Field> = visit.query.of_filter().into_iter().filter(|field| field.name != "status").collect();
    let tab = |status: Option<&str>| {
        let further: Vec<_> = status.map(|status| ("status", status)).into_iter().collect();
        let query = query(&others, &[&further[..], visit.addresses()].concat());
        json!({ "name": status.unwrap_or("all"), "chosen": visit.query.get("status") == status, "query": query })
    };
    json!({
        "statuses": std::iter::once(None).chain(Status::ALL.map(|status| Some(status.as_str()))).map(tab).collect::<Value>(),
        "status": text("status"),
        "more": !visit.query.only(&["subject", "key", "age"]).is_empty(),
        "channels": channels.iter().map(|channel| option("channel", channel, channel)).collect::<Value>(),
        "ages": AGES.map(|(seconds, label)| option("age", seconds, label)),
        "owner": text("owner"),
        "subject": text("subject"),
        "key": text("key"),
        "error": text("error"),
        "id": text("id"),
        "to": text("to"),
    })
}
