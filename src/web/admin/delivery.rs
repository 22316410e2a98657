//! The page of one delivery: the reasons for its state, its attempts, its payload and the possible actions.

use std::collections::HashMap;

use axum::extract::Path;
use axum::response::Response;
use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, DeliveryId, Status};
use serde_json::{Value, json};
use uuid::Uuid;

use super::fields::query;
use super::holds;
use super::json::indented;
use super::problem::{Problem, despite_locks};
use super::rows::rows;
use super::view::{fact, time, timed_fact};
use super::visit::{Acting, Visit};
use crate::channels::{About, Withheld, about, can_send_again, old_url_note, receivers_of, send_again};
use crate::model::diagnosis::{AttemptError, Remedy};
use crate::model::names;
use crate::queue::inspect::explain::{Explanation, ExplanationLine, read_explanation};
use crate::queue::{self, Attempt, DeliveryRow};
use crate::status::search::selection::retry_warning;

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
    let explained = read_explanation(&mut connection, id, &visit.admin.0.policies()).await?;
    let Explanation { diagnosis, lines, now } = explained.ok_or(Problem::NoDelivery(id))?;
    let attempts = queue::attempt_log(&mut connection, id).await?;
    let about = about(&mut connection, id).await?.ok_or(Problem::NoDelivery(id))?;
    let shown = rows(visit, &mut connection, std::slice::from_ref(&row), now).await?;
    let meanings = queue::declared::error_meanings(&mut connection, &row.channel).await?;
    let (pending, failed) = (row.status == Status::Pending.as_str(), row.status == Status::Failed.as_str());
    let ordered = row.ordering_key.is_some();
    let held = diagnosis.remedy == Some(Remedy::Release);
    // A hold of the whole channel is a reason too, but no release of the receiver ends it.
    let receiver_is_held = match row.channel.parse() {
        Ok(channel) => queue::is_held(&mut connection, &channel, Some(&row.owner)).await?,
        Err(_) => false,
    };
    let is_announcement = row.channel == names::ANNOUNCEMENT && about.payload["announcement"].is_string();
    Ok(json!({
        "row": shown[0],
        "payload": indented(&about.payload_text, |text| visit.shown(text)),
        "withheld": about.withheld.map(withheld),
        "why": lines.iter().map(|line| reason(visit, line)).collect::<Value>(),
        "step": diagnosis.next_step,
        "how_to_read_refusal": diagnosis.how_to_read_refusal(),
        "facts": facts(visit, &row, &about, now),
        "old_url": old_url_note(&mut connection, id).await.inspect_err(log_old_url).unwrap_or_default(),
        "attempts": attempts.iter().map(|one| attempt(one, &row.channel, &meanings, now)).collect::<Value>(),
        "can_send": !held && row.due_at.is_some_and(|due| due > now),
        "can_send_again": can_send_again(&row),
        "can_retry": !about.is_erased && row.status.parse().is_ok_and(|status| queue::BulkAction::Retry.allows(status, ordered)),
        "retry_warning": if failed || row.status == Status::Cancelled.as_str() { retry_warning(&mut connection, id).await? } else { None },
        "can_cancel": pending || failed,
        "under_way": row.leased_until.is_some_and(|until| until > now),
        "ordered": ordered,
        "sealed": about.withheld == Some(Withheld::Sealed),
        "held": receiver_is_held,
        "announcement": row.subject.as_deref().and_then(|id| Uuid::try_parse(id).ok()).filter(|_| is_announcement),
        "done": visit.query.get("done").and_then(|word| done(word, held)),
    }))
}

/// A role that may only use the queue cannot read the receiver's URL, and still gets the page.
fn log_old_url(error: &sqlx::Error) {
    tracing::debug!(%error, "cannot read the current URL of a receiver");
}

const fn withheld(reason: Withheld) -> &'static str {
    match reason {
        Withheld::Sealed => "The content was sealed, so this page cannot show it.",
        Withheld::Secret => {
            "The content of this message is not shown, because it can hold a link or a code that signs in."
        }
    }
}

/// Returns the message for a completed action, or `None` if the word names none.
fn done(word: &str, is_held: bool) -> Option<&'static str> {
    match word {
        "retry" | "send" | "again" if is_held => Some("Due now, but it is not sent until the hold ends."),
        "retry" | "send" => Some("Due now. The next free sender takes it."),
        "unchanged" => Some("Nothing was changed: it is due already, or it waits for its ordering key."),
        "again" => Some("This is the copy. The next free sender takes it."),
        "cancel" => Some("Cancelled."),
        _ => holds::done(word),
    }
}

fn reason(visit: &Visit, line: &ExplanationLine) -> Value {
    let sentence = visit.shown(&line.text);
    let other = line.other.map(|other| other.to_string()).unwrap_or_default();
    // The id of the other delivery becomes a link within the sentence.
    let (before, after) = sentence.split_once(&other).filter(|_| !other.is_empty()).unwrap_or((&sentence, ""));
    json!({ "before": before, "other": other, "after": after })
}

fn facts(visit: &Visit, row: &DeliveryRow, about: &About, now: DateTime<Utc>) -> Value {
    let text = |name: &str, value: &str| fact(name, &visit.shown(value), None);
    // A link contains the text itself, so a masked value gets none.
    let linked = |name: &str, field: &str, value: &str| {
        let path = (visit.shown(value) == value).then(|| format!("/deliveries?{}", query(&[], &[(field, value)])));
        fact(name, &visit.shown(value), path)
    };
    let original = row.metadata.as_ref().and_then(|metadata| parse(metadata["copy_of"].as_str()?).ok());
    let reference = row.metadata.as_ref().and_then(|metadata| metadata["reference"].as_str());
    let is_mail = receivers_of(&row.channel).is_some_and(|receivers| receivers.tests_addresses());
    let message = &about.payload["message"];
    let is_bulk = row.channel == names::ANNOUNCEMENT && message["kind"] == "mail";
    // The destination of a mail is only the id of an account.
    let destination = match is_mail {
        true => message["address"].as_str().filter(|to| to.contains('@')).map(|to| text("To", to)),
        false => Some(text("Destination", &row.destination)),
    };
    // "Subject" would be taken for a mail's subject line.
    let subject_name = if message["kind"] == "mail" { "Account" } else { "Subject" };
    let only_reference = reference.is_some_and(|reference| row.metadata == Some(json!({ "reference": reference })));
    let metadata =
        about.metadata_text.as_deref().filter(|_| !only_reference).map(|json| indented(json, |text| visit.shown(text)));
    let facts = [
        reference.map(|reference| linked("Reference", "reference", reference)),
        Some(linked("Channel", "channel", &row.channel)),
        is_bulk.then(|| text("Priority", "bulk or large mail, which never delays other mail")),
        destination,
        (is_mail && message["body"].is_string())
            .then(|| text("Content", "large or with attachments, and stored apart")),
        Some(linked("Owner", "owner", &row.owner)),
        row.subject.as_deref().map(|subject| linked(subject_name, "subject", subject)),
        row.ordering_key.as_deref().map(|key| linked("Ordering key", "key", key)),
        row.ordinal.map(|ordinal| text("Number in the key", &ordinal.to_string())),
        row.dedup_key.as_deref().map(|key| text("Dedup key", key)),
        row.last_error.as_deref().map(|error| linked("Last error", "error", error)),
        Some(timed_fact("Recorded", row.created_at, now)),
        Some(timed_fact("Status since", row.status_since, now)),
        original.map(|id| fact("Copy of", &id.to_string(), Some(format!("/deliveries/{id}")))),
        metadata.map(|metadata| fact("Metadata", &metadata, None)),
    ];
    facts.into_iter().flatten().collect()
}

fn attempt(attempt: &Attempt, channel: &str, meanings: &HashMap<String, String>, now: DateTime<Utc>) -> Value {
    let meaning = |error: &str| {
        let cause = attempt.cause.map(|cause| cause.as_str().to_owned());
        AttemptError { error: error.to_owned(), cause, meaning: meanings.get(error).cloned() }
            .describe_without_advice(channel)
    };
    let clock = |at: DateTime<Utc>| {
        let mut time = time(at, now);
        time["at"] = at.format("%Y-%m-%d %H:%M:%S%.3f").to_string().into();
        time
    };
    let took = |millis: u32| match millis {
        ..10_000 => format!("{millis} ms"),
        _ => format!("{:.1} s", f64::from(millis) / 1000.0),
    };
    // An error that is a number repeats the code.
    let error = attempt.error.as_deref().filter(|error| error.parse::<u16>().is_err());
    json!({
        "number": attempt.number,
        "began": attempt.started_at.or(attempt.ended_at).map(clock),
        "took": attempt.duration_ms.map(took),
        "outcome": attempt.outcome_in_words().replace(' ', "_"),
        "word": attempt.outcome_in_words(),
        "code": attempt.code,
        "error": error,
        "meaning": attempt.error.as_deref().filter(|_| error.is_some() || attempt.cause.is_some()).map(meaning),
        "replica": attempt.replica,
    })
}

/// Sends the delivery now or again, retries or cancels it, or holds or releases its owner.
pub(super) async fn act(Path((id, act)): Path<(String, String)>, acting: Acting) -> Response {
    let done = despite_locks(|| perform(&acting, &id, &act)).await;
    acting.visit.redirect(done.map(|(id, done)| format!("/deliveries/{id}?done={done}")))
}

/// Returns the delivery that shows the result, and the word for it.
async fn perform<'a>(acting: &Acting, id: &str, act: &'a str) -> Result<(DeliveryId, &'a str), Problem> {
    let (id, by) = (parse(id)?, acting.by());
    let mut connection = acting.visit.connection().await?;
    match act {
        "send" => return Ok((id, if queue::send_now(&mut connection, id, by).await? { act } else { "unchanged" })),
        "again" => return Ok((send_again(&mut connection, id, by).await?, act)),
        "retry" => queue::retry(&mut connection, id, by).await?,
        "cancel" => queue::cancel(&mut connection, id, by).await?,
        "hold" | "release" => {
            let row = queue::get(&mut connection, id).await?.ok_or(Problem::NoDelivery(id))?;
            let channel: ChannelName = row.channel.parse().map_err(|_| Problem::Unreadable("channel"))?;
            let done = match act {
                "hold" => holds::hold(acting, &mut connection, &channel, Some(&row.owner)).await?,
                _ => holds::release(acting, &mut connection, &channel, Some(&row.owner)).await?,
            };
            return Ok((id, done));
        }
        _ => return Err(Problem::Unreadable("action")),
    }
    Ok((id, act))
}
