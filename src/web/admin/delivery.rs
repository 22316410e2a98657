//! The page of one delivery: the reasons for its state, its attempts and the possible actions.

use std::collections::HashMap;

use axum::extract::Path;
use axum::response::Response;
use chrono::{DateTime, SecondsFormat, Utc};
use postrider_actors::{ChannelName, DeliveryId, Status};
use serde_json::{Value, json};

use super::list::link;
use super::problem::Problem;
use super::view::time;
use super::visit::{Acting, Visit};
use crate::queue::inspect::messages::{error_in_words, when};
use crate::queue::{self, AttemptRow, DeliveryRow, Why};

pub(super) async fn show(visit: Visit, Path(id): Path<String>) -> Response {
    let page = page(&visit, &id).await;
    visit.answer("delivery", "Delivery", page)
}

fn parse(id: &str) -> Result<DeliveryId, Problem> {
    id.parse().map_err(|_| Problem::Unreadable("id"))
}

async fn page(visit: &Visit, id: &str) -> Result<Value, Problem> {
    let id = parse(id)?;
    let mut connection = visit.connection().await?;
    let row = queue::get(&mut connection, id).await?.ok_or(Problem::NoDelivery(id))?;
    let explained = queue::explain(&mut connection, id, &visit.admin.0.policies()).await?;
    let (now, reasons) = explained.ok_or(Problem::NoDelivery(id))?;
    let attempts = queue::attempts(&mut connection, id).await?;
    let meanings = queue::declared::error_meanings(&mut connection, &row.channel).await?;
    let (pending, failed) = (row.status == Status::Pending.as_str(), row.status == Status::Failed.as_str());
    let ordered = row.ordering_key.is_some();
    let held = reasons.iter().any(|why| matches!(why, Why::Held(..) | Why::ReceiverDead(..)));
    Ok(json!({
        "id": row.id,
        "status": row.status,
        "when": when(&row, now),
        "why": reasons.iter().map(|why| reason(why, now)).collect::<Value>(),
        "facts": facts(visit, &row, now),
        "attempts": attempts.iter().map(|one| attempt(one, &meanings, now)).collect::<Value>(),
        "made": row.attempts,
        "can_retry": failed || (row.status == Status::Cancelled.as_str() && !ordered),
        "can_cancel": pending || failed,
        "under_way": row.leased_until.is_some_and(|until| until > now),
        "ordered": ordered,
        "held": held,
        "addresses": visit.shows_addresses(),
        "done": visit.query.get("done").and_then(done),
    }))
}

/// Returns the message for a completed action, or `None` if the word names none.
fn done(word: &str) -> Option<&'static str> {
    match word {
        "retry" => Some("Due now. The next free sender takes it."),
        "cancel" => Some("Cancelled."),
        "hold" => Some("Owner held. This channel sends nothing to it until you release it."),
        "release" => Some("Owner released. Its deliveries are sent again, oldest first."),
        _ => None,
    }
}

fn reason(why: &Why, now: DateTime<Utc>) -> Value {
    let sentence = why.sentence(now);
    let other = why.other().map(|other| other.to_string()).unwrap_or_default();
    // The id of the other delivery becomes a link within the sentence.
    let (before, after) = sentence.split_once(&other).filter(|_| !other.is_empty()).unwrap_or((&sentence, ""));
    json!({ "before": before, "other": other, "after": after })
}

fn facts(visit: &Visit, row: &DeliveryRow, now: DateTime<Utc>) -> Value {
    let fact =
        |name: &str, value: &str| json!({ "name": name, "value": visit.shown(value), "link": null, "time": null });
    // A link contains the text itself, so a masked value gets none.
    let linked = |name: &str, field: &str, value: &str| {
        let link = (visit.shown(value) == value).then(|| link(field, value));
        json!({ "name": name, "value": visit.shown(value), "link": link, "time": null })
    };
    let timed =
        |name: &str, at: DateTime<Utc>| json!({ "name": name, "value": null, "link": null, "time": time(at, now) });
    let ordinal = row.ordinal.map(|ordinal| fact("Number in the key", &ordinal.to_string()));
    let facts = [
        Some(linked("Channel", "channel", &row.channel)),
        Some(linked("Owner", "owner", &row.owner)),
        row.subject.as_deref().map(|subject| linked("Subject", "subject", subject)),
        row.ordering_key.as_deref().map(|key| linked("Ordering key", "key", key)),
        ordinal,
        row.dedup_key.as_deref().map(|key| fact("Dedup key", key)),
        Some(fact("Destination", &row.destination)),
        row.last_error.as_deref().map(|error| linked("Last error", "error", error)),
        Some(timed("Recorded", row.created_at)),
        Some(timed("Status since", row.status_since)),
        row.metadata.as_ref().map(|metadata| fact("Metadata", &metadata.to_string())),
    ];
    facts.into_iter().flatten().collect()
}

fn attempt(attempt: &AttemptRow, meanings: &HashMap<String, String>, now: DateTime<Utc>) -> Value {
    let meaning = |error: &str| meanings.get(error).cloned().unwrap_or_else(|| error_in_words(error));
    let took = attempt.started_at.zip(attempt.ended_at).map(|(began, ended)| (ended - began).num_milliseconds());
    let clock = |at: DateTime<Utc>| {
        let (iso, shown) =
            (at.to_rfc3339_opts(SecondsFormat::Millis, true), at.format("%Y-%m-%d %H:%M:%S%.3f").to_string());
        json!({ "iso": iso, "at": shown })
    };
    json!({
        "number": attempt.number,
        "began": attempt.started_at.map(clock),
        "ended": attempt.ended_at.map(clock),
        "ago": attempt.ended_at.map(|ended| time(ended, now)["ago"].clone()),
        "took": took.map(|millis| if millis < 10_000 { format!("{millis} ms") } else { format!("{:.1} s", millis as f64 / 1000.0) }),
        "outcome": attempt.outcome.as_str(),
        "word": attempt.outcome.as_str().replace('_', " "),
        "error": attempt.error,
        "meaning": attempt.error.as_deref().filter(|error| error.parse::<u16>().is_err()).map(meaning),
        "replica": attempt.replica,
    })
}

/// Retries or cancels the delivery, or holds or releases its owner.
pub(super) async fn act(Path((id, act)): Path<(String, String)>, acting: Acting) -> Response {
    let done = perform(&acting, &id, &act).await;
    acting.visit.redirect(done.map(|id| format!("/deliveries/{id}?done={act}")))
}

async fn perform(acting: &Acting, id: &str, act: &str) -> Result<DeliveryId, Problem> {
    let (id, by) = (parse(id)?, acting.by());
    let mut connection = acting.visit.connection().await?;
    match act {
        "retry" => queue::retry(&mut connection, id, by).await?,
        "cancel" => queue::cancel(&mut connection, id, by).await?,
        "hold" | "release" => {
            let row = queue::get(&mut connection, id).await?.ok_or(Problem::NoDelivery(id))?;
            let channel: ChannelName = row.channel.parse().map_err(|_| Problem::Unreadable("channel"))?;
            if act == "hold" {
                queue::hold(&mut connection, &channel, &row.owner, by).await?;
            } else {
                queue::release(&mut connection, &channel, &row.owner, by).await?;
            }
        }
        _ => return Err(Problem::Unreadable("action")),
    }
    Ok(id)
}
