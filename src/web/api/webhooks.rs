//! The verbs that only endpoints have: secret, rotation and replay.

use axum::Json;
use axum::extract::Path;
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use utoipa::ToSchema;
use utoipa::openapi::HttpMethod::{Get, Post};
use utoipa_axum::router::UtoipaMethodRouter;

use super::context::ApiContext;
use super::inputs::{empty_period_warning, resolve_period};
use super::openapi::RouteBuilder;
use super::problem::ApiError;
use super::receivers::{find_visible, refusal_to_conflict};
use crate::channels::webhook::{self, EndpointId, Endpoints, WebhookKey, endpoint_secret, rotate_endpoint_secret};
use crate::model::time::Moment;
use crate::queue::replicas;
use crate::receivers::at_old_url;

pub(super) fn routes() -> Vec<UtoipaMethodRouter> {
    vec![
        RouteBuilder::new(Get, "/endpoints/{id}/secret", "get_endpoint_secret", "Read the secret that verifies messages")
            .description("Not for a read-only token.")
            .response::<Secret>(200)
            .handler(get_secret),
        RouteBuilder::new(Post, "/endpoints/{id}/rotate", "rotate_endpoint_secret", "Give the endpoint a new secret")
            .description("For a day, messages are signed with the old one too.")
            .idempotent()
            .response::<Secret>(200)
            .handler(rotate_secret),
        RouteBuilder::new(Post, "/endpoints/{id}/replay", "replay_endpoint", "Send the failed messages of a period again")
            .description(
                "They keep their ids and go to the endpoint's current URL. So do the pending messages of the period. Those \
                 that were recorded while the endpoint had another customer keep their URL, and a customer's token leaves \
                 them out.",
            )
            .idempotent()
            .body::<Replay>()
            .response::<Replayed>(200)
            .handler(replay),
    ]
}

#[derive(Serialize, ToSchema)]
struct Secret {
    /// `whsec_` and base64, as the libraries for Standard Webhooks take it.
    secret: String,
}

async fn find_endpoint_id(
    context: &ApiContext,
    connection: &mut PgConnection,
    id: &str,
) -> Result<EndpointId, ApiError> {
    Ok(EndpointId(find_visible::<Endpoints>(context, connection, id).await?.id.parse().unwrap_or_default()))
}

/// The key that messages are signed with. A secret from another key would verify nothing.
async fn signing_key<'a>(context: &'a ApiContext, connection: &mut PgConnection) -> Result<&'a WebhookKey, ApiError> {
    let replicas = replicas(connection).await?;
    let key = context.api.webhook_key.as_ref().filter(|key| key.is_used_by(&replicas) != Some(false));
    key.ok_or_else(|| {
        ApiError::conflict("this replica lacks the key that signs webhooks; give every replica the same --webhook-key (Settings.webhook_key)")
    })
}

async fn read_current_secret(
    connection: &mut PgConnection,
    key: &WebhookKey,
    id: EndpointId,
) -> Result<Json<Secret>, ApiError> {
    let secret = endpoint_secret(connection, key, id).await.map_err(refusal_to_conflict)?;
    Ok(Json(Secret { secret: secret.ok_or_else(|| ApiError::not_found("endpoint"))?.to_text() }))
}

async fn get_secret(context: ApiContext, Path(id): Path<String>) -> Result<Json<Secret>, ApiError> {
    if context.token.is_read_only {
        return Err(ApiError::insufficient_scope("a read-only token sees no secret"));
    }
    let mut connection = context.connect().await?;
    let id = find_endpoint_id(&context, &mut connection, &id).await?;
    let key = signing_key(&context, &mut connection).await?;
    read_current_secret(&mut connection, key, id).await
}

async fn rotate_secret(context: ApiContext, Path(id): Path<String>) -> Result<Json<Secret>, ApiError> {
    let mut transaction = context.begin().await?;
    let id = find_endpoint_id(&context, &mut transaction, &id).await?;
    let key = signing_key(&context, &mut transaction).await?;
    if context.idempotency.reserve(&mut transaction).await?.is_none() {
        rotate_endpoint_secret(&mut transaction, key, id, &context.operator()).await.map_err(refusal_to_conflict)?;
        context.idempotency.store_result(&mut transaction, &id.to_string()).await?;
    }
    let secret = read_current_secret(&mut transaction, key, id).await?;
    transaction.commit().await?;
    Ok(secret)
}

/// The messages to send again, by the time of their creation.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Replay {
    /// Also a date, a time without an offset (UTC), or a duration before now such as `3h`.
    #[schema(value_type = chrono::DateTime<chrono::Utc>)]
    since: Moment,
    /// The first time that is left out. Default: now.
    #[schema(value_type = Option<chrono::DateTime<chrono::Utc>>)]
    until: Option<Moment>,
    /// Also sends copies of the accepted messages, under new ids. Not for a customer's token.
    accepted: Option<bool>,
    /// Also sends the cancelled messages, unless they are ordered. Not for a customer's token.
    cancelled: Option<bool>,
}

#[derive(Serialize, ToSchema)]
struct Replayed {
    /// How many messages are sent again.
    messages: usize,
    /// How many of the endpoint's pending and failed deliveries still keep an earlier URL: they are outside the period, or
    /// were recorded for another customer. A change with `redirect_waiting=true` sends them to the current one.
    at_old_url: u64,
    /// Only if nothing can be between `since` and `until`: the reason, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    warning: Option<String>,
}

async fn replay(
    context: ApiContext,
    Path(id): Path<String>,
    Json(body): Json<Replay>,
) -> Result<Json<Replayed>, ApiError> {
    let mut transaction = context.begin().await?;
    let receiver = find_visible::<Endpoints>(&context, &mut transaction, &id).await?;
    let id = EndpointId(receiver.id.parse().unwrap_or_default());
    let mut replay = webhook::Replay::of(resolve_period(&mut transaction, Some(body.since), body.until).await?);
    (replay.accepted, replay.cancelled) = (body.accepted.unwrap_or_default(), body.cancelled.unwrap_or_default());
    if replay.accepted || replay.cancelled {
        // The first reads every customer's messages while it blocks hosts, and the second would undo an operator's cancel.
        context.deny_customer_token("replay accepted or cancelled messages")?;
    }
    let messages = match context.idempotency.reserve(&mut transaction).await? {
        Some(messages) => messages.parse().unwrap_or_default(),
        None => {
            let messages =
                replay.send_for_customer(&mut transaction, id, context.customer(), &context.operator()).await?;
            context.idempotency.store_result(&mut transaction, &messages.to_string()).await?;
            messages
        }
    };
    let at_old_url = at_old_url(&mut transaction, &receiver).await?;
    let warning = empty_period_warning(&mut transaction, replay.period).await?;
    transaction.commit().await?;
    Ok(Json(Replayed { messages, at_old_url, warning }))
}
