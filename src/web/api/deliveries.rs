//! Lists and reads deliveries, and retries, cancels and copies one.

use axum::Json;
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, DeliveryId, Reason, Status};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sqlx::PgConnection;
use utoipa::openapi::HttpMethod::{Get, Post};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::UtoipaMethodRouter;
use uuid::Uuid;

use super::context::ApiContext;
use super::enums::AttemptOutcome;
use super::holds::{HeldChannel, held_channels};
use super::inputs::{empty_period_warning, resolve_period};
use super::openapi::RouteBuilder;
use super::paging::{Paging, encode_cursor};
use super::problem::ApiError;
use crate::channels;
use crate::customer::deliveries::{self as actions, VisibleDelivery};
use crate::customer::receivers::VisibleReceiver;
use crate::model::diagnosis::Diagnosis;
use crate::model::time::Moment;
use crate::queue::inspect::receipt::StoredReceipt;
use crate::queue::inspect::snapshot::begin_snapshot;
use crate::queue::{self, Filter};
use crate::status::delivery::DeliveryDetails;
use crate::status::search::{Criteria, Criterion};

pub(super) const ORDER_DESCRIPTION: &str = "The newest delivery comes first, and no change of status makes the pages skip or repeat one. \
                                A page can be short or empty although more follow: then it has `searched_back_to`.";

pub(super) fn routes() -> Vec<UtoipaMethodRouter> {
    vec![
        RouteBuilder::new(Get, "/deliveries", "list_deliveries", "Search deliveries")
            .description(ORDER_DESCRIPTION)
            .query::<ScopeFilters>()
            .query::<DeliveryFilters>()
            .query::<Paging>()
            .response::<DeliveryPage>(200)
            .handler(list),
        RouteBuilder::new(Get, "/deliveries/{id}", "get_delivery", "Read a delivery with its payload")
            .response::<DeliveryWithPayload>(200)
            .handler(get),
        RouteBuilder::new(Post, "/deliveries/{id}/retry", "retry_delivery", "Attempt a delivery again now")
            .description("It must have failed, wait for a retry, or be cancelled and unordered. A customer's token cannot undo a cancel.")
            .response::<RetriedDelivery>(200)
            .handler(retry),
        RouteBuilder::new(Post, "/deliveries/{id}/cancel", "cancel_delivery", "Cancel a pending or failed delivery")
            .response::<Delivery>(200)
            .handler(cancel),
        RouteBuilder::new(Post, "/deliveries/{id}/send-again", "send_delivery_again", "Send a copy of an accepted webhook")
            .description("The copy has a new id, and goes to the endpoint's current URL. Ordered messages are refused.")
            .idempotent()
            .response::<Delivery>(201)
            .handler(send_again),
    ]
}

/// One message to one receiver.
#[derive(Serialize, ToSchema)]
struct Delivery {
    /// A webhook's receiver sees it as `webhook-id`.
    id: Uuid,
    channel: String,
    /// The id of its receiver.
    owner: String,
    /// The type of the event or the kind of mail, such as `invoice.paid`.
    event_type: Option<String>,
    /// The caller's own name for the message, such as `invoice 7`.
    reference: Option<String>,
    #[schema(value_type = DeliveryStatus)]
    status: String,
    status_since: DateTime<Utc>,
    created_at: DateTime<Utc>,
    /// A read-only token does not see the query of a URL.
    destination: String,
    /// The earliest start of the next attempt, if one is planned.
    next_attempt_at: Option<DateTime<Utc>>,
    /// The status code or kind of error of the last attempt. A success has one only if it was not sent.
    last_error: Option<String>,
    /// Why it succeeded without a send, in words. The receiver got nothing.
    not_sent: Option<String>,
    /// Nothing of its channel is sent until an operator releases that.
    is_channel_held: bool,
    /// The latest 20 attempts, the oldest first.
    attempts: Vec<Attempt>,
}

/// A delivery that is being sent, or waits for a retry, is `pending`.
#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum DeliveryStatus {
    Pending,
    Succeeded,
    Failed,
    Cancelled,
}

impl From<DeliveryStatus> for Status {
    fn from(status: DeliveryStatus) -> Self {
        match status {
            DeliveryStatus::Pending => Self::Pending,
            DeliveryStatus::Succeeded => Self::Succeeded,
            DeliveryStatus::Failed => Self::Failed,
            DeliveryStatus::Cancelled => Self::Cancelled,
        }
    }
}

/// One try to send a delivery. The text of the receiver's answer is never kept.
#[derive(Serialize, ToSchema)]
struct Attempt {
    number: u32,
    started_at: Option<DateTime<Utc>>,
    duration_ms: Option<u32>,
    #[schema(value_type = AttemptOutcome)]
    outcome: queue::AttemptOutcome,
    /// The HTTP status or SMTP code of the answer, if there was one.
    code: Option<u16>,
    /// The status code or kind of error.
    error: Option<String>,
}

impl From<queue::Attempt> for Attempt {
    fn from(queue::Attempt { number, started_at, duration_ms, outcome, code, error, .. }: queue::Attempt) -> Self {
        Self { number, started_at, duration_ms, outcome, code, error }
    }
}

#[derive(Serialize, ToSchema)]
struct DeliveryWithPayload {
    #[serde(flatten)]
    delivery: Delivery,
    /// The payload of a webhook is its body.
    #[schema(value_type = Value)]
    payload: Box<RawValue>,
    /// Whether a part of the payload is left out, as the content of an e-mail always is.
    is_withheld: bool,
    /// Why it waits or has ended. Null for a customer's token, because the reason can name operators and settings.
    #[schema(required)]
    reason: Option<Diagnosis>,
    /// The relay that accepted an e-mail, as a URL without its login. Acceptance does not prove that the e-mail
    /// arrived.
    relay: Option<String>,
    /// The id that this relay gave the e-mail, if it is a UUID or has the form that Amazon SES uses.
    provider_message_id: Option<String>,
}

async fn to_responses(
    context: &ApiContext,
    connection: &mut PgConnection,
    deliveries: Vec<DeliveryDetails>,
) -> Result<Vec<Delivery>, sqlx::Error> {
    let ids: Vec<Uuid> = deliveries.iter().map(|delivery| delivery.row.id).collect();
    let mut attempts = queue::attempt_logs(connection, &ids).await?;
    let held = held_channels(context, connection).await?;

    let show = |DeliveryDetails { row, event_type, .. }| Delivery {
        id: row.id,
        event_type,
        reference: row.reference().map(str::to_owned),
        not_sent: row.not_sent().map(str::to_owned),
        is_channel_held: held.iter().any(|held| held.channel == row.channel),
        channel: row.channel,
        owner: row.owner,
        status: row.status,
        status_since: row.status_since,
        created_at: row.created_at,
        destination: context.redact_url(row.destination),
        next_attempt_at: row.due_at,
        last_error: row.last_error,
        attempts: attempts.remove(&row.id).into_iter().flatten().map(Attempt::from).collect(),
    };
    Ok(deliveries.into_iter().map(show).collect())
}

/// The delivery with this id, if the token may see it.
async fn find_visible(
    context: &ApiContext,
    connection: &mut PgConnection,
    id: &str,
) -> Result<VisibleDelivery, ApiError> {
    let Ok(id) = id.parse() else { return Err(ApiError::not_found("delivery")) };
    Ok(actions::find(&context.caller, connection, DeliveryId::from_uuid(id)).await?)
}

async fn load_response(context: &ApiContext, connection: &mut PgConnection, id: &str) -> Result<Delivery, ApiError> {
    let found = find_visible(context, connection, id).await?;
    to_response(context, connection, found.into_details()).await
}

async fn to_response(
    context: &ApiContext,
    connection: &mut PgConnection,
    delivery: DeliveryDetails,
) -> Result<Delivery, ApiError> {
    to_responses(context, connection, vec![delivery]).await?.pop().ok_or_else(|| ApiError::not_found("delivery"))
}

/// The filters of every list of deliveries.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct DeliveryFilters {
    /// Only those with this status.
    status: Option<DeliveryStatus>,
    /// Only those that entered their status at this time or later. Also takes a date, a time without an offset (UTC),
    /// or a duration before now such as `3h`.
    #[param(value_type = Option<DateTime<Utc>>)]
    since: Option<Moment>,
    /// Only those that entered their status before this time. A date is the beginning of its day.
    #[param(value_type = Option<DateTime<Utc>>)]
    until: Option<Moment>,
    /// Only those with this event type or template, in any letter case. `invoice.*` matches all that begin so.
    event_type: Option<String>,
    /// Only those with this reference, in any letter case.
    reference: Option<String>,
    /// Only those with this last error: a status code such as `503`, or a kind such as `timeout`.
    #[param(pattern = "^([1-5][0-9]{2}|[a-z][a-z0-9_]{0,39})$")]
    error: Option<String>,
}

impl DeliveryFilters {
    async fn into_criteria(
        self,
        connection: &mut PgConnection,
        channel: Option<ChannelName>,
        owner: Option<String>,
    ) -> Result<Criteria, ApiError> {
        let error = self.error.as_deref().map(Reason::stored).transpose();
        let error =
            error.map_err(|error| ApiError::new(StatusCode::BAD_REQUEST, format!("error is not valid: {error}")))?;
        let filter = Filter { channel, owner, status: self.status.map(Status::from), error, ..Filter::default() };
        let criteria = Criteria::new(filter, resolve_period(connection, self.since, self.until).await?);
        Ok(criteria.with([(Criterion::EventType, self.event_type), (Criterion::Reference, self.reference)]))
    }
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ScopeFilters {
    /// Only those of this channel.
    channel: Option<String>,
    /// Only those of this customer's endpoints. Letter case matters. A customer's token implies it.
    customer: Option<String>,
    /// Only those of the receivers with this id, name or URL, in any letter case.
    receiver: Option<String>,
    /// Only e-mail to this address, or to the account with this handle or id.
    to: Option<String>,
    /// Only the mail, logouts, security events and SCIM changes of the account with this id.
    account: Option<String>,
    /// Only the e-mail with this `Message-ID`.
    message_id: Option<String>,
    /// Only the e-mails of the announcement with this id. A plan that cancels them withdraws it.
    announcement: Option<Uuid>,
}

/// One page of a search.
#[derive(Serialize, ToSchema)]
pub(super) struct DeliveryPage {
    items: Vec<Delivery>,
    /// The cursor of the next page. The list ends only when this is null.
    #[schema(required)]
    next: Option<String>,
    /// Set if the page is short because the search stopped early. Deliveries that were recorded before this time may
    /// match too, and `next` goes on there.
    #[schema(required)]
    searched_back_to: Option<DateTime<Utc>>,
    /// The channels that are held as a whole.
    held_channels: Vec<HeldChannel>,
    /// Only if nothing can be between `since` and `until`: the reason, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    warning: Option<String>,
    /// Only if `to` cannot find all mail, because a service keeps the addresses in its own tables: the advice, in
    /// words.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    not_searched: Option<String>,
}

async fn list(
    context: ApiContext,
    Query(scope): Query<ScopeFilters>,
    Query(filters): Query<DeliveryFilters>,
    Query(paging): Query<Paging>,
) -> Result<Json<DeliveryPage>, ApiError> {
    let connection = &mut *context.connect().await?;
    let criteria = build_criteria(&context, connection, scope, filters).await?;
    load_page(&context, connection, &criteria, &paging).await
}

/// The criteria of a search among all deliveries.
pub(super) async fn build_criteria(
    context: &ApiContext,
    connection: &mut PgConnection,
    scope: ScopeFilters,
    filters: DeliveryFilters,
) -> Result<Criteria, ApiError> {
    let channel = scope.channel.as_deref().map(str::parse::<ChannelName>).transpose();
    let channel = channel.map_err(|error| ApiError::new(StatusCode::BAD_REQUEST, error))?;
    Ok(filters.into_criteria(connection, channel, None).await?.with([
        (Criterion::Customer, context.caller.resolve_customer(scope.customer)?),
        (Criterion::Receiver, scope.receiver),
        (Criterion::To, scope.to),
        (Criterion::Account, scope.account),
        (Criterion::MessageId, scope.message_id),
        (Criterion::Announcement, scope.announcement.map(|id| id.to_string())),
    ]))
}

/// A page of the deliveries of one receiver.
pub(super) async fn list_for_receiver(
    context: &ApiContext,
    connection: &mut PgConnection,
    receiver: &VisibleReceiver,
    filters: DeliveryFilters,
    paging: &Paging,
) -> Result<Json<DeliveryPage>, ApiError> {
    let criteria = filters.into_criteria(connection, Some(receiver.channel.clone()), Some(receiver.id.clone())).await?;
    load_page(context, connection, &criteria, paging).await
}

async fn load_page(
    context: &ApiContext,
    connection: &mut PgConnection,
    criteria: &Criteria,
    paging: &Paging,
) -> Result<Json<DeliveryPage>, ApiError> {
    let after = paging.decode_cursor::<Uuid>()?;

    let mut snapshot = begin_snapshot(connection).await?;
    let page = actions::search(&context.caller, &mut snapshot, criteria, after, paging.limit()?).await?;
    let found = actions::read_details(&context.caller, &mut snapshot, &page).await?;
    let details = found.into_iter().map(VisibleDelivery::into_details).collect();
    let items = to_responses(context, &mut snapshot, details).await?;
    let held_channels = held_channels(context, &mut snapshot).await?;
    snapshot.commit().await?;

    let warning = empty_period_warning(connection, criteria.period).await?;
    Ok(Json(DeliveryPage {
        items,
        held_channels,
        warning,
        not_searched: criteria.partial_search_warning(connection).await?.map(str::to_owned),
        next: page.next.and_then(encode_cursor),
        searched_back_to: page.back_to,
    }))
}

async fn get(context: ApiContext, Path(id): Path<String>) -> Result<Json<DeliveryWithPayload>, ApiError> {
    let mut connection = context.connect().await?;
    let mut snapshot = begin_snapshot(&mut connection).await?;
    let found = find_visible(&context, &mut snapshot, &id).await?;
    let content = actions::read_content(&mut snapshot, &found).await?;
    let reason = actions::read_reason(&context.caller, &mut snapshot, found.id()).await?;

    let details = found.into_details();
    let StoredReceipt { relay, provider_message_id } = details.receipt.clone();
    let delivery = to_response(&context, &mut snapshot, details).await?;
    snapshot.commit().await?;

    let payload = RawValue::from_string(content.text).map_err(|error| ApiError::internal(&error))?;
    let is_withheld = content.withheld.is_some();
    Ok(Json(DeliveryWithPayload { delivery, payload, is_withheld, reason, relay, provider_message_id }))
}

#[derive(Serialize, ToSchema)]
struct RetriedDelivery {
    #[serde(flatten)]
    delivery: Delivery,
    /// The reason why it does not go to its receiver's current URL. Null if it does.
    #[schema(required)]
    url_note: Option<&'static str>,
}

async fn retry(context: ApiContext, Path(id): Path<String>) -> Result<Json<RetriedDelivery>, ApiError> {
    let mut transaction = context.begin().await?;
    let delivery = find_visible(&context, &mut transaction, &id).await?;
    actions::retry(&context.caller, &mut transaction, &delivery).await?;
    let url_note = channels::old_url_note(&mut transaction, delivery.id()).await?;
    let retried = RetriedDelivery { delivery: load_response(&context, &mut transaction, &id).await?, url_note };
    transaction.commit().await?;
    Ok(Json(retried))
}

async fn cancel(context: ApiContext, Path(id): Path<String>) -> Result<Json<Delivery>, ApiError> {
    let mut transaction = context.begin().await?;
    let delivery = find_visible(&context, &mut transaction, &id).await?;
    actions::cancel(&context.caller, &mut transaction, &delivery).await?;
    let cancelled = load_response(&context, &mut transaction, &id).await?;
    transaction.commit().await?;
    Ok(Json(cancelled))
}

async fn send_again(context: ApiContext, Path(id): Path<String>) -> Result<(StatusCode, Json<Delivery>), ApiError> {
    let mut transaction = context.begin().await?;
    let original = find_visible(&context, &mut transaction, &id).await?;
    let copy = match context.idempotency.reserve(&mut transaction).await? {
        Some(copy) => copy,
        None => {
            let copy = actions::send_again(&context.caller, &mut transaction, &original).await?;
            context.check_message_rate()?;
            context.idempotency.store_result(&mut transaction, &copy.to_string()).await?;
            copy.to_string()
        }
    };
    let copy = load_response(&context, &mut transaction, &copy).await?;
    transaction.commit().await?;
    Ok((StatusCode::CREATED, Json(copy)))
}
