//! `POST /events`: the arguments of `postrider.send_webhook`.

use axum::Json;
use axum::http::HeaderMap;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;
use uuid::Uuid;

use super::{AcceptedResponse, ApiContext, RecordTransaction, seconds, traceparent};
use crate::customer::ActionError;
use crate::queue::interval;
use crate::web::api::inputs::whole_number;

pub(super) const PATH: &str = "/events";
/// Twice the largest message, for white space and escapes. The function checks the exact size.
pub(super) const MAX_BODY_BYTES: usize = 512 * 1024;

/// An event for each of a customer's endpoints that wants its type.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewEvent {
    /// The `customer` of the endpoints.
    #[schema(examples("acme"))]
    customer: String,
    /// Letters, digits, `_` and `-`, in parts separated by dots.
    #[schema(examples("invoice.paid"))]
    event_type: String,
    /// Any JSON. Numbers keep all their digits. The whole message has at most 256 KiB.
    #[schema(value_type = serde_json::Value)]
    data: Box<RawValue>,
    /// A text to find the deliveries by, such as `invoice 7`: one line of up to 200 bytes.
    reference: Option<String>,
    /// Sends it no sooner than this.
    #[serde(default, deserialize_with = "whole_number")]
    delay_seconds: Option<u32>,
}

#[derive(Serialize, Deserialize, ToSchema)]
pub(super) struct RecordedEvent {
    /// One for each endpoint that wants the event. Empty if none does.
    deliveries: Vec<Uuid>,
}

pub(super) async fn record(
    context: ApiContext,
    headers: HeaderMap,
    Json(event): Json<NewEvent>,
) -> AcceptedResponse<RecordedEvent> {
    let mut recording = RecordTransaction::begin(&context).await?;
    if let Some(response) = recording.stored_response().await? {
        return Ok(response);
    }
    // `WebhookEvent` takes a parsed value, which would round large numbers.
    sqlx::query(
        "select postrider.send_webhook(
             owner => $1, type => $2, data => $3::jsonb, delay => $4, traceparent => $5, reference => $6)",
    )
    .bind(event.customer)
    .bind(event.event_type)
    .bind(event.data.get())
    .bind(interval(seconds(event.delay_seconds.unwrap_or_default())))
    .bind(traceparent(&headers).map(|parent| parent.to_string()))
    .bind(event.reference)
    .execute(&mut *recording.transaction)
    .await
    .map_err(explain_unreadable_data)?;
    let ids = sqlx::query_scalar("select postrider.last_delivery_ids()");
    let deliveries = ids.fetch_one(&mut *recording.transaction).await?;
    recording.commit(RecordedEvent { deliveries }).await
}

/// JSON allows two escapes that PostgreSQL refuses with hardly a word.
fn explain_unreadable_data(error: sqlx::Error) -> ActionError {
    let why = match error.as_database_error().and_then(|error| error.code()).as_deref() {
        Some("22P02") => "data has half a surrogate pair, as a text that was cut inside an emoji does; remove it",
        Some("22P05") => "data has a NUL character, which PostgreSQL cannot store; remove it",
        _ => return error.into(),
    };
    ActionError::Invalid(why.to_owned())
}
