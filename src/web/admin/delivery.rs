//! The page of one delivery: the reasons for its state, its attempts, its payload and the possible actions.

use std::collections::HashMap;

use axum::extract::Path;
use axum::response::Response;
use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, DeliveryId, Status};
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use super::context::{ActionRequest, RequestContext};
use super::fields::build_query;
use super::flash::{self, DeliveryStage, HoldState};
use super::holds;
use super::json::pretty_print;
use super::problem::{PageError, retry_on_lock_timeout};
use super::receiver::name_if_removed;
use super::rows::{DiagnosedDelivery, build_delivery_rows};
use super::view::{detail_row, time_detail_row, time_view};
use crate::channels::about::RedactedPayload;
use crate::channels::{Withheld, can_send_again, old_url_note_for_row, receivers_of, send_again};
use crate::model::diagnosis::{AttemptError, Remedy};
use crate::model::names;
use crate::queue::inspect::explain::{Explanation, ExplanationLine, read_explanation};
use crate::queue::inspect::snapshot::begin_snapshot;
use crate::queue::{self, Attempt, DeliveryRow};
use crate::status::delivery::DeliveryDetails;
use crate::status::search::selection::retry_warning;

pub(super) async fn show(context: RequestContext, Path(id): Path<String>) -> Response {
    let page = build_page(&context, &id).await;
    context.respond("delivery", "Delivery", page)
}

fn parse_delivery_id(id: &str) -> Result<DeliveryId, PageError> {
    id.parse().map_err(|_| PageError::MalformedField("id"))
}

/// The parts of the page that must agree with each other.
struct DeliverySnapshot {
    details: DeliveryDetails,
    explanation: Explanation,
    attempts: Vec<Attempt>,
    payload: RedactedPayload,
    is_receiver_held: bool,
    retry_warning: Option<&'static str>,
}

impl DeliverySnapshot {
    async fn read(context: &RequestContext, connection: &mut PgConnection, id: DeliveryId) -> Result<Self, PageError> {
        let mut snapshot = begin_snapshot(connection).await?;
        let details = DeliveryDetails::read(&mut snapshot, id).await?.ok_or(PageError::NoDelivery(id))?;
        let explanation = read_explanation(&mut snapshot, id, &details.receipt, &context.admin.0.policies()).await?;
        let explanation = explanation.ok_or(PageError::NoDelivery(id))?;
        let attempts = queue::attempt_log(&mut snapshot, id).await?;
        let payload = RedactedPayload::read(&mut snapshot, id).await?.ok_or(PageError::NoDelivery(id))?;

        // A hold of the whole channel is a reason too, but no release of the receiver ends it.
        let is_receiver_held = match details.row.channel.parse() {
            Ok(channel) => queue::is_held(&mut snapshot, &channel, Some(&details.row.owner)).await?,
            Err(_) => false,
        };
        let retry_warning = match details.row.status.parse() {
            Ok(Status::Failed | Status::Cancelled) => retry_warning(&mut snapshot, id).await?,
            _ => None,
        };

        snapshot.commit().await?;
        Ok(Self { details, explanation, attempts, payload, is_receiver_held, retry_warning })
    }
}

async fn build_page(context: &RequestContext, id: &str) -> Result<Value, PageError> {
    let id = parse_delivery_id(id)?;
    let mut connection = context.connection().await?;
    let DeliverySnapshot { details, explanation, attempts, payload, is_receiver_held, retry_warning } =
        DeliverySnapshot::read(context, &mut connection, id).await?;
    let Explanation { diagnosis, lines, now } = explanation;
    let row = &details.row;

    let listed = [DiagnosedDelivery { details: details.clone(), diagnosis: Some(diagnosis.clone()) }];
    let row_views = build_delivery_rows(context, &mut connection, &listed, now).await;
    let meanings = queue::declared::error_meanings(&mut connection, &row.channel).await?;
    let old_url = old_url_note_for_row(&mut connection, row).await.inspect_err(log_url_read_error).unwrap_or_default();
    let is_receiver_removed = name_if_removed(&mut connection, &row.channel, &row.owner).await?.is_some();

    let status = row.status.parse::<Status>().ok();
    let is_ordered = row.ordering_key.is_some();
    let is_held = matches!(diagnosis.remedy, Some(Remedy::Release | Remedy::ReleaseRestored));
    let can_retry =
        !details.is_erased && status.is_some_and(|status| queue::BulkAction::Retry.allows(status, is_ordered));
    let is_announcement = row.channel == names::ANNOUNCEMENT && payload.value["announcement"].is_string();
    let announcement_id = row.subject.as_deref().and_then(|id| Uuid::try_parse(id).ok()).filter(|_| is_announcement);

    let hold_state = HoldState::new(context, Some(&row.channel), is_receiver_held);
    let stage = stage_of(row, is_held, now);
    let done = context.query.get("done").and_then(|code| flash::on_delivery_page(code, stage, hold_state));

    Ok(json!({
        "row": row_views[0],
        "payload": pretty_print(&payload.text, |text| context.mask(text)),
        "withheld": payload.withheld.map(withheld_message),
        "why": lines.iter().map(|line| explanation_line_view(context, line)).collect::<Value>(),
        "step": diagnosis.next_step,
        "how_to_read_refusal": diagnosis.how_to_read_refusal(),
        "facts": detail_rows(context, &details, &payload.value, now),
        "old_url": old_url,
        "attempts": attempts.iter().map(|entry| attempt_view(entry, &row.channel, &meanings, now)).collect::<Value>(),
        "can_send": !is_held && row.due_at.is_some_and(|due| due > now),
        "can_send_again": can_send_again(row) && !is_receiver_removed,
        "can_hold": !is_receiver_removed,
        "can_retry": can_retry,
        "retry_warning": retry_warning,
        "can_cancel": matches!(status, Some(Status::Pending | Status::Failed)),
        "under_way": row.leased_until.is_some_and(|until| until > now),
        "ordered": is_ordered,
        "erased": details.is_erased,
        "held": is_receiver_held,
        "announcement": announcement_id,
        "done": done,
    }))
}

/// A role that may only use the queue cannot read the receiver's URL, and still gets the page.
fn log_url_read_error(error: &sqlx::Error) {
    tracing::debug!(%error, "cannot read the current URL of a receiver");
}

const fn withheld_message(reason: Withheld) -> &'static str {
    match reason {
        Withheld::Sealed => "The content is sealed or erased, so this page cannot show it.",
        Withheld::Secret => {
            "The content of this message is not shown, because it can hold a link or a code that signs in."
        }
    }
}

fn stage_of(row: &DeliveryRow, is_held: bool, now: DateTime<Utc>) -> DeliveryStage {
    match row.status.parse() {
        Ok(Status::Pending) if is_held => DeliveryStage::Held,
        Ok(Status::Pending) if row.due_at.is_some_and(|due| due <= now) => DeliveryStage::Due,
        Ok(Status::Pending) => DeliveryStage::Waiting,
        Ok(Status::Cancelled) => DeliveryStage::Cancelled,
        _ => DeliveryStage::Ended,
    }
}

fn explanation_line_view(context: &RequestContext, line: &ExplanationLine) -> Value {
    let sentence = context.mask(&line.text);
    let other = line.other.map(|other| other.to_string()).unwrap_or_default();
    // The id of the other delivery becomes a link within the sentence.
    let (before, after) = sentence.split_once(&other).filter(|_| !other.is_empty()).unwrap_or((&sentence, ""));
    json!({ "before": before, "other": other, "after": after })
}

fn detail_rows(context: &RequestContext, details: &DeliveryDetails, payload: &Value, now: DateTime<Utc>) -> Value {
    let DeliveryDetails { row, receipt, .. } = details;
    let text_row = |name: &str, value: &str| detail_row(name, &context.mask(value), None);
    // A masked value gets no link, because the link's query would reveal it.
    let linked_row = |name: &str, field: &str, value: &str| {
        let path =
            (context.mask(value) == value).then(|| format!("/deliveries?{}", build_query(&[], &[(field, value)])));
        detail_row(name, &context.mask(value), path)
    };

    let original = row.metadata.as_ref().and_then(|metadata| parse_delivery_id(metadata["copy_of"].as_str()?).ok());
    let reference = row.metadata.as_ref().and_then(|metadata| metadata["reference"].as_str());

    let is_mail = receivers_of(&row.channel).is_some_and(|receivers| receivers.tests_addresses());
    let message = &payload["message"];
    let is_bulk = row.channel == names::ANNOUNCEMENT && message["kind"] == "mail";
    // The destination of a mail is only the id of an account.
    let destination = match is_mail {
        true => message["address"].as_str().filter(|to| to.contains('@')).map(|to| text_row("To", to)),
        false => Some(text_row("Destination", &row.destination)),
    };
    // "Subject" would be taken for a mail's subject line.
    let subject_name = if message["kind"] == "mail" { "Account" } else { "Subject" };

    let only_reference = reference.is_some_and(|reference| row.metadata == Some(json!({ "reference": reference })));
    let metadata = details
        .metadata_text
        .as_deref()
        .filter(|_| !only_reference)
        .map(|json| pretty_print(json, |text| context.mask(text)));

    let facts = [
        reference.map(|reference| linked_row("Reference", "reference", reference)),
        Some(linked_row("Channel", "channel", &row.channel)),
        is_bulk.then(|| text_row("Priority", "bulk or large mail, which never delays other mail")),
        destination,
        details.done_in_words().map(|done| text_row("Done there", &done)),
        receipt.relay.as_deref().map(|relay| text_row("Relay", relay)),
        receipt.provider_message_id.as_deref().map(|id| text_row("Provider id", id)),
        (is_mail && message["body"].is_string())
            .then(|| text_row("Content", "large or with attachments, and stored apart")),
        Some(linked_row("Owner", "owner", &row.owner)),
        row.subject.as_deref().map(|subject| linked_row(subject_name, "subject", subject)),
        row.ordering_key.as_deref().map(|key| linked_row("Ordering key", "key", key)),
        row.ordinal.map(|ordinal| text_row("Number in the key", &ordinal.to_string())),
        row.dedup_key.as_deref().map(|key| text_row("Dedup key", key)),
        row.last_error.as_deref().map(|error| linked_row("Last error", "error", error)),
        Some(time_detail_row("Recorded", row.created_at, now)),
        Some(time_detail_row("Status since", row.status_since, now)),
        original.map(|id| detail_row("Copy of", &id.to_string(), Some(format!("/deliveries/{id}")))),
        metadata.map(|metadata| detail_row("Metadata", &metadata, None)),
    ];
    facts.into_iter().flatten().collect()
}

fn attempt_view(attempt: &Attempt, channel: &str, meanings: &HashMap<String, String>, now: DateTime<Utc>) -> Value {
    let meaning = |error: &str| {
        let cause = attempt.cause.map(|cause| cause.as_str().to_owned());
        AttemptError { error: error.to_owned(), cause, meaning: meanings.get(error).cloned() }
            .describe_without_advice(channel)
    };
    let clock = |at: DateTime<Utc>| {
        let mut time = time_view(at, now);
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
pub(super) async fn handle_action(Path((id, action)): Path<(String, String)>, request: ActionRequest) -> Response {
    let done = retry_on_lock_timeout(|| perform_action(&request, &id, &action)).await;
    request.finish(done.map(|(id, done)| format!("/deliveries/{id}?done={done}")))
}

/// Returns the delivery that shows the result, and the code of its flash message.
async fn perform_action<'a>(
    request: &ActionRequest,
    id: &str,
    action: &'a str,
) -> Result<(DeliveryId, &'a str), PageError> {
    let id = parse_delivery_id(id)?;
    let by = request.operator();
    let mut connection = request.context.connection().await?;
    match action {
        "send" => return Ok((id, if queue::send_now(&mut connection, id, by).await? { action } else { "unchanged" })),
        "again" => return Ok((send_again(&mut connection, id, by).await?, action)),
        "retry" => queue::retry(&mut connection, id, by).await?,
        "cancel" => queue::cancel(&mut connection, id, by).await?,
        "hold" | "release" => {
            let row = queue::get(&mut connection, id).await?.ok_or(PageError::NoDelivery(id))?;
            let channel: ChannelName = row.channel.parse().map_err(|_| PageError::MalformedField("channel"))?;
            let done = match action {
                "hold" => holds::hold(request, &mut connection, &channel, Some(&row.owner)).await?,
                _ => holds::release(request, &mut connection, &channel, Some(&row.owner)).await?,
            };
            return Ok((id, done));
        }
        _ => return Err(PageError::MalformedField("action")),
    }
    Ok((id, action))
}
