//! The verbs that all kinds of receivers share.

use axum::Json;
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use utoipa::openapi::HttpMethod::{Delete, Get, Patch, Post};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::UtoipaMethodRouter;
use uuid::Uuid;

use super::context::ApiContext;
use super::deliveries::{self, DeliveryFilters, DeliveryPage};
use super::holds::{HeldChannel, held_channels};
use super::kinds::{ReceiverFields, ReceiverResource};
use super::openapi::RouteBuilder;
use super::paging::{Page, Paging};
use super::problem::ApiError;
use crate::customer::{ReceiverQuery, receivers as actions, test_message};
use crate::receivers::{self, Change, Listed, Tested};

pub(super) fn routes<K: ReceiverResource>() -> Vec<UtoipaMethodRouter> {
    let noun = K::NOUN;
    let collection_path = format!("/{}s", K::NOUN);
    // A `%` in the summary stands for the noun.
    let item_route = |method, path_suffix: &str, verb: &str, summary: &str| {
        RouteBuilder::new(
            method,
            &format!("{collection_path}/{{id}}{path_suffix}"),
            &format!("{verb}_{noun}"),
            &summary.replace('%', noun),
        )
    };

    vec![
        RouteBuilder::new(Get, &collection_path, &format!("list_{noun}s"), &format!("List {noun}s by id"))
            .query::<NameFilter>()
            .paged_response::<K::ResponseBody>()
            .handler(list::<K>),
        RouteBuilder::new(Post, &collection_path, &format!("add_{noun}"), &format!("Add one {noun}"))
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

fn to_response<K: ReceiverResource>(
    context: &ApiContext,
    listed: Listed<K::Details>,
    held: &[HeldChannel],
    at_old_url: Option<u64>,
    warning: Option<&'static str>,
) -> K::ResponseBody {
    let Listed { receiver, details, held_since, held_by, hold_kind } = listed;
    let url = receiver.url.map(|url| context.redact_url(url));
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
    let found = actions::get::<K>(&context.caller, connection, id).await?;
    let at_old_url = receivers::at_old_url(connection, &found.receiver).await?;
    let held = held_channels(context, connection).await?;
    Ok(Json(to_response::<K>(context, found, &held, Some(at_old_url), warning)))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct NameFilter {
    /// Only the endpoints of this customer. A customer's token implies it. Other receivers have no customer, and take
    /// it for `name`.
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
    actions::check_kind::<K>(&context.caller)?;
    let name = context.caller.resolve_customer(filter.into_name()?)?;
    let after = paging.decode_cursor::<String>()?;
    let limit = paging.limit()?;
    let query = ReceiverQuery { id: None, name: name.as_deref(), after: after.as_deref(), limit: limit + 1 };
    let mut connection = context.connect().await?;
    let held = held_channels(&context, &mut connection).await?;
    let found = actions::list::<K>(&context.caller, &mut connection, query).await?;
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
    let receiver = actions::find::<K>(&context.caller, &mut connection, &id).await?;
    load_response::<K>(&context, &mut connection, &receiver.id, None).await
}

async fn add<K: ReceiverResource>(
    context: ApiContext,
    Json(body): Json<K::RequestBody>,
) -> Result<(StatusCode, Json<K::ResponseBody>), ApiError> {
    actions::check_kind::<K>(&context.caller)?;
    let mut transaction = context.begin().await?;
    let (id, warning) = match context.idempotency.reserve(&mut transaction).await? {
        Some(id) => (id, None),
        None => {
            let (url, settings) = K::parse_settings(&context, body)?;
            let (id, warning) = actions::add::<K>(&context.caller, &mut transaction, url.as_deref(), settings).await?;
            context.idempotency.store_result(&mut transaction, &id).await?;
            (id, warning)
        }
    };
    let added = load_response::<K>(&context, &mut transaction, &id, warning).await?;
    transaction.commit().await?;
    Ok((StatusCode::CREATED, added))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct RedirectParams {
    /// Whether the pending and failed deliveries go to the new URL too. If not, each keeps the old one until it is
    /// retried or replayed. The default is true for an endpoint whose URL changes, and otherwise false. A webhook is
    /// never redirected if it was recorded for another customer, or with a URL that the endpoint never had.
    redirect_waiting: Option<bool>,
}

async fn change<K: ReceiverResource>(
    context: ApiContext,
    Path(id): Path<String>,
    Query(RedirectParams { redirect_waiting }): Query<RedirectParams>,
    Json(body): Json<K::RequestBody>,
) -> Result<Json<K::ResponseBody>, ApiError> {
    let mut transaction = context.begin().await?;
    let receiver = actions::find::<K>(&context.caller, &mut transaction, &id).await?;
    let (url, settings) = K::parse_settings(&context, body)?;
    let change = Change {
        url,
        redirect_waiting: redirect_waiting == Some(true),
        keep_waiting: redirect_waiting == Some(false),
        settings,
    };
    actions::change::<K>(&context.caller, &mut transaction, &receiver, change).await?;
    let changed = load_response::<K>(&context, &mut transaction, &receiver.id, None).await?;
    transaction.commit().await?;
    Ok(changed)
}

async fn remove<K: ReceiverResource>(context: ApiContext, Path(id): Path<String>) -> Result<StatusCode, ApiError> {
    actions::remove::<K>(&context.caller, &id).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn hold<K: ReceiverResource>(
    context: ApiContext,
    Path(id): Path<String>,
) -> Result<Json<K::ResponseBody>, ApiError> {
    let mut transaction = context.begin().await?;
    let receiver = actions::find::<K>(&context.caller, &mut transaction, &id).await?;
    actions::hold(&context.caller, &mut transaction, &receiver).await?;
    let held = load_response::<K>(&context, &mut transaction, &receiver.id, None).await?;
    transaction.commit().await?;
    Ok(held)
}

async fn release<K: ReceiverResource>(
    context: ApiContext,
    Path(id): Path<String>,
) -> Result<Json<K::ResponseBody>, ApiError> {
    let mut transaction = context.begin().await?;
    let receiver = actions::find::<K>(&context.caller, &mut transaction, &id).await?;
    actions::release::<K>(&context.caller, &mut transaction, &receiver).await?;
    let released = load_response::<K>(&context, &mut transaction, &receiver.id, None).await?;
    transaction.commit().await?;
    Ok(released)
}

/// The result of a test message.
#[derive(Serialize, ToSchema)]
struct TestResult {
    /// The id of the message's delivery.
    delivery: Uuid,
    /// Whether the receiver accepted it. Null if it still waits: the receiver must fetch it, or no replica has sent it
    /// yet.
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
    let receiver = actions::find::<K>(&context.caller, &mut transaction, &id).await?;
    let test = test_message::record::<K>(&context.caller, &mut transaction, &receiver).await?;
    context.check_message_rate()?;
    transaction.commit().await?;
    let (accepted, error, meaning) = match test.result(&context.caller).await? {
        Tested::Accepted => (Some(true), None, None),
        Tested::NotAccepted { error, meaning } => (Some(false), Some(error), meaning),
        Tested::NotSent => (None, None, None),
    };
    Ok(Json(TestResult { delivery: test.delivery.as_uuid(), accepted, error, meaning }))
}

async fn list_deliveries<K: ReceiverResource>(
    context: ApiContext,
    Path(id): Path<String>,
    Query(filters): Query<DeliveryFilters>,
    Query(paging): Query<Paging>,
) -> Result<Json<DeliveryPage>, ApiError> {
    let mut connection = context.connect().await?;
    let receiver = actions::find::<K>(&context.caller, &mut connection, &id).await?;
    deliveries::list_for_receiver(&context, &mut connection, &receiver, filters, &paging).await
}
