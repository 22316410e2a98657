//! The verbs that only endpoints have: secret, rotation and replay.

use axum::Json;
use axum::extract::Path;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa::openapi::HttpMethod::{Get, Post};
use utoipa_axum::router::UtoipaMethodRouter;

use super::context::ApiContext;
use super::inputs::{empty_period_warning, resolve_period};
use super::openapi::RouteBuilder;
use super::problem::ApiError;
use crate::channels::webhook::{self, Endpoints};
use crate::customer::endpoints::{AllowedReplay, SecretAccess};
use crate::customer::receivers::find;
use crate::model::time::Moment;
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

async fn get_secret(context: ApiContext, Path(id): Path<String>) -> Result<Json<Secret>, ApiError> {
    if context.token.is_read_only {
        return Err(ApiError::insufficient_scope("a read-only token sees no secret"));
    }
    let mut connection = context.connect().await?;
    let endpoint = find::<Endpoints>(&context.caller, &mut connection, &id).await?;
    let access = SecretAccess::check(&context.caller, &mut connection, &endpoint).await?;
    Ok(Json(Secret { secret: access.read(&mut connection).await?.to_text() }))
}

async fn rotate_secret(context: ApiContext, Path(id): Path<String>) -> Result<Json<Secret>, ApiError> {
    let mut transaction = context.begin().await?;
    let endpoint = find::<Endpoints>(&context.caller, &mut transaction, &id).await?;
    let access = SecretAccess::check(&context.caller, &mut transaction, &endpoint).await?;
    if context.idempotency.reserve(&mut transaction).await?.is_none() {
        access.rotate(&mut transaction).await?;
        context.idempotency.store_result(&mut transaction, &endpoint.id).await?;
    }
    let secret = access.read(&mut transaction).await?.to_text();
    transaction.commit().await?;
    Ok(Json(Secret { secret }))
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
    /// How many of the endpoint's pending and failed deliveries still keep an earlier URL: they are outside the period,
    /// or were recorded for another customer. A change with `redirect_waiting=true` sends the first kind to the current
    /// one.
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
    let receiver = find::<Endpoints>(&context.caller, &mut transaction, &id).await?;
    let mut replay = webhook::Replay::of(resolve_period(&mut transaction, Some(body.since), body.until).await?);
    (replay.accepted, replay.cancelled) = (body.accepted.unwrap_or_default(), body.cancelled.unwrap_or_default());
    let allowed = AllowedReplay::check(&context.caller, &receiver, replay)?;
    let messages = match context.idempotency.reserve(&mut transaction).await? {
        Some(messages) => messages.parse().unwrap_or_default(),
        None => {
            let messages = allowed.send(&mut transaction).await?;
            context.idempotency.store_result(&mut transaction, &messages.to_string()).await?;
            messages
        }
    };
    let at_old_url = at_old_url(&mut transaction, &receiver).await?;
    let warning = empty_period_warning(&mut transaction, replay.period).await?;
    transaction.commit().await?;
    Ok(Json(Replayed { messages, at_old_url, warning }))
}
