//! The verbs that all kinds of receivers share.

use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use postrider_actors::{DeliveryId, Reason};
use serde::{Deserialize, Serialize};
use serde_json::json;
use sqlx::PgConnection;
use tokio::time::{Instant, sleep};
use utoipa::openapi::HttpMethod::{Delete, Get, Patch, Post};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::UtoipaMethodRouter;
use uuid::Uuid;

use super::context::ApiContext;
use super::customer;
use super::customer_rate;
use super::deliveries::{self, DeliveryFilters, DeliveryPage};
use super::holds::{HeldChannel, held_channels};
use super::kinds::{ReceiverFields, ReceiverQuery, ReceiverResource};
use super::openapi::RouteBuilder;
use super::paging::{Page, Paging};
use super::problem::ApiError;
use crate::queue::messages::error_in_words;
use crate::queue::{self, AttemptOutcome, log_action};
use crate::receivers::{self, Change, Listed, Receiver, ReceiverError, Tested};

/// Longer than an attempt takes by default.
const TEST_TIMEOUT: Duration = Duration::from_secs(15);
const TEST_POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) fn routes<K: ReceiverResource>() -> Vec<UtoipaMethodRouter> {
    let (noun, all) = (K::NOUN, format!("/{}s", K::NOUN));
    let item_route = |method, end: &str, verb: &str, summary: &str| {
        RouteBuilder::new(method, &format!("{all}/{{id}}{end}"), &format!("{verb}_{noun}"), &summary.replace('%', noun))
    };
    vec![
        RouteBuilder::new(Get, &all, &format!("list_{noun}s"), &format!("List {noun}s by id"))
            .query::<NameFilter>()
            .paged_response::<K::ResponseBody>()
            .handler(list::<K>),
        RouteBuilder::new(Post, &all, &format!("add_{noun}"), &format!("Add one {noun}"))
            .idempotent()
            .creation_body::<K::RequestBody, K::ResponseBody>(K::REQUIRED)
            .response::<K::ResponseBody>(201)
            .handler(add::<K>),
        item_route(Get, "", "get", "Read the %").response::<K::ResponseBody>(200).handler(get::<K>),
        item_route(Patch, "", "change", "Change the %")
            .description("Fields that are missing or null stay as they are.")
            .query::<RedirectParams>()
            .body::<K::RequestBody>()
            .response::<K::ResponseBody>(200)
            .handler(change::<K>),
        item_route(Delete, "", "remove", "Remove the % and cancel its unfinished deliveries")
            .description("More than 1,000 are cancelled in steps. If the request fails meanwhile, repeat it.")
            .no_content()
            .handler(remove::<K>),
        item_route(Post, "/test", "test", "Send a test message to the %")
            .description(
                "Waits up to 15 s for the first attempt. A message that is not accepted is cancelled. It passes a hold, but a \
                 customer's token cannot pass an operator's.",
            )
            .response::<TestResult>(200)
            .handler(send_test_message::<K>),
        item_route(Post, "/hold", "hold", "Stop sending to the %")
            .description(
                "Deliveries wait until the release, and do not expire meanwhile. Under a customer's own hold, each is \
                 cancelled after 30 days, unless the operator has set another time.",
            )
            .response::<K::ResponseBody>(200)
            .handler(hold::<K>),
        item_route(Post, "/release", "release", "Send to the held % again")
            .description("A customer's token cannot end an operator's hold.")
            .response::<K::ResponseBody>(200)
            .handler(release::<K>),
        item_route(Get, "/deliveries", "list_deliveries_of", "List the deliveries of the %")
            .description(deliveries::ORDER_DESCRIPTION)
            .query::<DeliveryFilters>()
            .query::<Paging>()
            .response::<DeliveryPage>(200)
            .handler(list_deliveries::<K>),
    ]
}

fn authorize_kind<K: ReceiverResource>(context: &ApiContext) -> Result<(), ApiError> {
    if K::HAS_CUSTOMERS { Ok(()) } else { context.deny_customer_token(&format!("use {}s", K::NOUN)) }
}

/// The receiver with this id, if the token may see it.
pub(super) async fn find_visible<K: ReceiverResource>(
    context: &ApiContext,
    connection: &mut PgConnection,
    id: &str,
) -> Result<Receiver, ApiError> {
    authorize_kind::<K>(context)?;
    match receivers::get(&K::default(), connection, id).await? {
        Some(found) if customer::can_see_owner(context, connection, found.channel.as_str(), &found.id).await? => {
            Ok(found)
        }
        _ => Err(ApiError::not_found(K::NOUN)),
    }
}

fn to_response<K: ReceiverResource>(
    context: &ApiContext,
    listed: Listed<K::Details>,
    held: &[HeldChannel],
    at_old_url: Option<u64>,
    warning: Option<&'static str>,
) -> K::ResponseBody {
    let Listed { receiver, details, held_since, held_by, hold_kind } = listed;
    let url = receiver.url.map(|url| context.redact_url(url));
    let held_by = held_by.filter(|_| context.customer().is_none());
    let is_channel_held = held.iter().any(|held| held.channel == receiver.channel.as_str());
    K::to_response(
        ReceiverFields { id: receiver.id, url, hold_kind, held_since, held_by, is_channel_held, at_old_url, warning },
        details,
    )
}

async fn load_response<K: ReceiverResource>(
    context: &ApiContext,
    connection: &mut PgConnection,
    id: &str,
    warning: Option<&'static str>,
) -> Result<Json<K::ResponseBody>, ApiError> {
    let query = ReceiverQuery { id: Some(id), name: context.customer(), after: None, limit: 1 };
    let found = K::read(connection, &query).await?.pop().ok_or_else(|| ApiError::not_found(K::NOUN))?;
    let at_old_url = receivers::at_old_url(connection, &found.receiver).await?;
    let held = held_channels(context, connection).await?;
    Ok(Json(to_response::<K>(context, found, &held, Some(at_old_url), warning)))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct NameFilter {
    /// Only the endpoints of this customer. A customer's token implies it. Other receivers have no customer, and take it for
    /// `name`.
    customer: Option<String>,
    /// Only those with this name. The name of an endpoint is its customer.
    name: Option<String>,
}

impl NameFilter {
    fn into_name(self) -> Result<Option<String>, ApiError> {
        match self {
            Self { customer: Some(_), name: Some(_) } => {
                Err(ApiError::new(StatusCode::BAD_REQUEST, "customer and name are the same filter; pass one of them"))
            }
            Self { customer, name } => Ok(customer.or(name)),
        }
    }
}

async fn list<K: ReceiverResource>(
    context: ApiContext,
    Query(filter): Query<NameFilter>,
    Query(paging): Query<Paging>,
) -> Result<Json<Page<K::ResponseBody>>, ApiError> {
    authorize_kind::<K>(&context)?;
    let (name, after, limit) =
        (context.resolve_customer(filter.into_name()?)?, paging.decode_cursor::<String>()?, paging.limit()?);
    let query = ReceiverQuery { id: None, name: name.as_deref(), after: after.as_deref(), limit: limit + 1 };
    let mut connection = context.connect().await?;
    let held = held_channels(&context, &mut connection).await?;
    let found = K::read(&mut connection, &query).await?;
    Ok(Json(Page::new(
        found,
        limit,
        |listed| listed.receiver.id.clone(),
        |listed| to_response::<K>(&context, listed, &held, None, None),
    )))
}

async fn get<K: ReceiverResource>(
    context: ApiContext,
    Path(id): Path<String>,
) -> Result<Json<K::ResponseBody>, ApiError> {
    let mut connection = context.connect().await?;
    let receiver = find_visible::<K>(&context, &mut connection, &id).await?;
    load_response::<K>(&context, &mut connection, &receiver.id, None).await
}

async fn add<K: ReceiverResource>(
    context: ApiContext,
    Json(body): Json<K::RequestBody>,
) -> Result<(StatusCode, Json<K::ResponseBody>), ApiError> {
    authorize_kind::<K>(&context)?;
    let mut transaction = context.begin().await?;
    let (id, warning) = match context.idempotency.reserve(&mut transaction).await? {
        Some(id) => (id, None),
        None => {
            let (url, mut settings) = K::parse_settings(&context, body)?;
            let rate =
                K::apply_customer_restrictions(&context, &mut transaction, None, url.as_deref(), &mut settings).await?;
            customer::check_can_add_endpoint(&context, &mut transaction).await?;
            let (kind, policy, by) = (K::default(), context.address_policy(), context.operator());
            let duplicate = kind.duplicate(&mut transaction, url.as_deref(), &settings).await?;
            let (id, action) =
                receivers::begin_adding(&kind, &mut transaction, url.as_deref(), &settings, &policy).await?;
            customer::mark_url_as_customer_chosen(&context, &mut transaction, &id, None).await?;
            customer_rate::inherit_operator_rate(&context, &mut transaction, &id).await?;
            if let Some(rate) = rate {
                customer_rate::set(&context, &mut transaction, &id, rate).await?;
            }
            action.write::<K>(&mut transaction, &id, &by).await?;
            context.idempotency.store_result(&mut transaction, &id).await?;
            (id, duplicate.map(|(_, why)| why))
        }
    };
    let added = load_response::<K>(&context, &mut transaction, &id, warning).await?;
    transaction.commit().await?;
    Ok((StatusCode::CREATED, added))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct RedirectParams {
    /// Also sends the pending and failed deliveries to the new URL. Without this, each keeps the old one until it is
    /// retried or replayed.
    redirect_waiting: Option<bool>,
}

async fn change<K: ReceiverResource>(
    context: ApiContext,
    Path(id): Path<String>,
    Query(RedirectParams { redirect_waiting }): Query<RedirectParams>,
    Json(body): Json<K::RequestBody>,
) -> Result<Json<K::ResponseBody>, ApiError> {
    let mut transaction = context.begin().await?;
    let receiver = find_visible::<K>(&context, &mut transaction, &id).await?;
    let (url, mut settings) = K::parse_settings(&context, body)?;
    let rate =
        K::apply_customer_restrictions(&context, &mut transaction, Some(&receiver.id), url.as_deref(), &mut settings)
            .await?;
    let change = Change { url, redirect_waiting: redirect_waiting.unwrap_or_default(), settings };
    if change.redirect_waiting {
        customer::check_redirect(&context, &mut transaction, &receiver).await?;
    }
    let (_, action) = receivers::begin_changing(
        &K::default(),
        &mut transaction,
        &receiver,
        &change,
        &context.address_policy(),
        &context.operator(),
    )
    .await?;
    if change.url.is_some() {
        customer::mark_url_as_customer_chosen(&context, &mut transaction, &receiver.id, receiver.url.as_deref())
            .await?;
    }
    if let Some(rate) = rate {
        customer_rate::set(&context, &mut transaction, &receiver.id, rate).await?;
    }
    action.write::<K>(&mut transaction, &receiver.id, &context.operator()).await?;
    let changed = load_response::<K>(&context, &mut transaction, &receiver.id, None).await?;
    transaction.commit().await?;
    Ok(changed)
}

async fn remove<K: ReceiverResource>(context: ApiContext, Path(id): Path<String>) -> Result<StatusCode, ApiError> {
    let mut connection = context.connect().await?;
    let receiver = find_removable::<K>(&context, &mut connection, &id).await?;
    receivers::cancel_excess_backlog(&mut connection, &receiver, Reason::ReceiverRemoved).await?;
    drop(connection);
    // The removal holds ordering keys while it waits for the receiver's row, so it could deadlock with a host.
    let mut transaction = context.begin_with_short_lock_timeout().await?;
    let receiver = find_removable::<K>(&context, &mut transaction, &id).await?;
    let rate = customer_rate::read_operator_rate(&context, &mut transaction, &receiver.id).await?;
    receivers::remove(&K::default(), &mut transaction, &receiver, &context.operator()).await?;
    if let Some(rate) = rate {
        customer_rate::store_for_inheritance(&context, &mut transaction, &receiver.id, rate).await?;
    }
    transaction.commit().await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn find_removable<K: ReceiverResource>(
    context: &ApiContext,
    connection: &mut PgConnection,
    id: &str,
) -> Result<Receiver, ApiError> {
    let receiver = find_visible::<K>(context, connection, id).await?;
    // A removal ends the hold. The lock is given up again, because a removal locks deliveries before holds.
    let mut check = sqlx::Connection::begin(connection).await?;
    customer::check_no_operator_hold(context, &mut check, &receiver).await?;
    check.rollback().await?;
    Ok(receiver)
}

async fn hold<K: ReceiverResource>(
    context: ApiContext,
    Path(id): Path<String>,
) -> Result<Json<K::ResponseBody>, ApiError> {
    let mut transaction = context.begin().await?;
    let receiver = find_visible::<K>(&context, &mut transaction, &id).await?;
    let kind = if context.customer().is_some() { queue::HoldKind::Customer } else { queue::HoldKind::Operator };
    queue::hold_with_kind(&mut transaction, &receiver.channel, &receiver.id, kind, &context.operator()).await?;
    let held = load_response::<K>(&context, &mut transaction, &receiver.id, None).await?;
    transaction.commit().await?;
    Ok(held)
}

async fn release<K: ReceiverResource>(
    context: ApiContext,
    Path(id): Path<String>,
) -> Result<Json<K::ResponseBody>, ApiError> {
    let mut transaction = context.begin().await?;
    let receiver = find_visible::<K>(&context, &mut transaction, &id).await?;
    let may_end_hold = customer::check_no_operator_hold(&context, &mut transaction, &receiver).await?;
    if may_end_hold {
        receivers::release(&K::default(), &mut transaction, &receiver, &context.operator()).await?;
    }
    let released = load_response::<K>(&context, &mut transaction, &receiver.id, None).await?;
    transaction.commit().await?;
    Ok(released)
}

/// The result of a test message.
#[derive(Serialize, ToSchema)]
struct TestResult {
    /// The id of the message's delivery.
    delivery: Uuid,
    /// Whether the receiver accepted it. Null if it still waits: the receiver must fetch it, or no replica has sent it yet.
    #[schema(required)]
    accepted: Option<bool>,
    /// The status code or kind of error.
    #[schema(required)]
    error: Option<String>,
    /// The error in words.
    #[schema(required)]
    meaning: Option<String>,
}

async fn send_test_message<K: ReceiverResource>(
    context: ApiContext,
    Path(id): Path<String>,
) -> Result<Json<TestResult>, ApiError> {
    let mut transaction = context.begin().await?;
    let receiver = find_visible::<K>(&context, &mut transaction, &id).await?;
    // An operator may hold an endpoint to protect the server that its URL names.
    customer::check_no_operator_hold(&context, &mut transaction, &receiver).await?;
    let delivery = receivers::test(&K::default(), &mut transaction, &receiver).await.map_err(refusal_to_conflict)?;
    context.check_message_rate()?;
    let action = json!({ "receiver": K::NOUN, "owner": receiver.id, "by": context.operator().name() });
    log_action(&mut transaction, "receiver_tested", &action).await?;
    let is_served = queue::replicas(&mut transaction).await?.why_unserved(receiver.channel.as_str()).is_none();
    transaction.commit().await?;
    // The message is committed, so no error may make the guard repeat the request.
    let tested = if is_served && receiver.url.is_some() {
        wait_for_first_attempt(&context, delivery)
            .await
            .map_err(|_| ApiError::unavailable("the test message was recorded, but its result could not be read"))?
    } else {
        Tested::NotSent
    };
    let (accepted, error, meaning) = match tested {
        Tested::Accepted => (Some(true), None, None),
        Tested::NotAccepted { error, meaning } => {
            let meaning = meaning.unwrap_or_else(|| error_in_words(&error));
            (Some(false), Some(error), Some(meaning))
        }
        Tested::NotSent => (None, None, None),
    };
    Ok(Json(TestResult { delivery: delivery.as_uuid(), accepted, error, meaning }))
}

/// The error of an action without input, which only the current state can refuse.
pub(super) fn refusal_to_conflict(error: ReceiverError) -> ApiError {
    let is_refusal = matches!(error, ReceiverError::Refused { .. });
    let api_error = ApiError::from(error);
    if is_refusal { api_error.with_status(StatusCode::CONFLICT) } else { api_error }
}

/// Waits without a connection, so that slow receivers cannot use up the pool.
async fn wait_for_first_attempt(context: &ApiContext, delivery: DeliveryId) -> Result<Tested, sqlx::Error> {
    let until = Instant::now() + TEST_TIMEOUT;
    loop {
        sleep(TEST_POLL_INTERVAL).await;
        let mut connection = context.connect().await?;
        let attempts = queue::attempt_log(&mut connection, delivery).await?;
        let has_result =
            attempts.iter().any(|attempt| attempt.ended_at.is_some() && attempt.outcome != AttemptOutcome::Deferred);
        if has_result || Instant::now() >= until {
            return receivers::first_attempt(&mut connection, delivery, Duration::ZERO).await;
        }
    }
}

async fn list_deliveries<K: ReceiverResource>(
    context: ApiContext,
    Path(id): Path<String>,
    Query(filters): Query<DeliveryFilters>,
    Query(paging): Query<Paging>,
) -> Result<Json<DeliveryPage>, ApiError> {
    let mut connection = context.connect().await?;
    let receiver = find_visible::<K>(&context, &mut connection, &id).await?;
    deliveries::list_for_receiver(&context, &mut connection, receiver, filters, &paging).await
}
