//! The verbs that only endpoints have: secret, rotation and replay.

use axum::Json;
use axum::extract::Path;
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use utoipa::ToSchema;
use utoipa::openapi::HttpMethod::{Get, Post};
use utoipa_axum::router::UtoipaMethodRouter;

use super::call::Call;
use super::inputs::{period, why_empty};
use super::openapi::Route;
use super::problem::Refusal;
use super::receivers::{about_state, known};
use crate::channels::webhook::{self, EndpointId, Endpoints, WebhookKey, endpoint_secret, rotate_endpoint_secret};
use crate::model::time::Moment;
use crate::queue::replicas;
use crate::receivers::at_old_url;

pub(super) fn routes() -> Vec<UtoipaMethodRouter> {
    vec![
        Route::new(Get, "/endpoints/{id}/secret", "get_endpoint_secret", "Read the secret that verifies messages")
            .described("Not for a read-only token.")
            .answers::<Secret>(200)
            .to(secret),
        Route::new(Post, "/endpoints/{id}/rotate", "rotate_endpoint_secret", "Give the endpoint a new secret")
            .described("For a day, messages are signed with the old one too.")
            .repeatable()
            .answers::<Secret>(200)
            .to(rotate),
        Route::new(Post, "/endpoints/{id}/replay", "replay_endpoint", "Send the failed messages of a period again")
            .described(
                "They keep their ids and go to the endpoint's current URL. So do the pending messages of the period. Those \
                 that were recorded while the endpoint had another customer keep their URL, and a customer's token leaves \
                 them out.",
            )
            .repeatable()
            .body::<Replay>()
            .answers::<Replayed>(200)
            .to(replay),
    ]
}

#[derive(Serialize, ToSchema)]
struct Secret {
    /// `whsec_` and base64, as the libraries for Standard Webhooks take it.
    secret: String,
}

async fn endpoint(call: &Call, connection: &mut PgConnection, id: &str) -> Result<EndpointId, Refusal> {
    Ok(EndpointId(known::<Endpoints>(call, connection, id).await?.id.parse().unwrap_or_default()))
}

/// The key that messages are signed with. A secret from another key would verify nothing.
async fn key<'a>(call: &'a Call, connection: &mut PgConnection) -> Result<&'a WebhookKey, Refusal> {
    let replicas = replicas(connection).await?;
    let key = call.api.webhook_key.as_ref().filter(|key| key.is_used_by(&replicas) != Some(false));
    key.ok_or_else(|| {
        Refusal::conflict("this replica lacks the key that signs webhooks; give every replica the same --webhook-key (Settings.webhook_key)")
    })
}

async fn current(connection: &mut PgConnection, key: &WebhookKey, id: EndpointId) -> Result<Json<Secret>, Refusal> {
    let secret = endpoint_secret(connection, key, id).await.map_err(about_state)?;
    Ok(Json(Secret { secret: secret.ok_or_else(|| Refusal::missing("endpoint"))?.to_text() }))
}

async fn secret(call: Call, Path(id): Path<String>) -> Result<Json<Secret>, Refusal> {
    if call.token.is_read_only {
        return Err(Refusal::lacks_right("a read-only token sees no secret"));
    }
    let mut connection = call.connect().await?;
    let id = endpoint(&call, &mut connection, &id).await?;
    let key = key(&call, &mut connection).await?;
    current(&mut connection, key, id).await
}

async fn rotate(call: Call, Path(id): Path<String>) -> Result<Json<Secret>, Refusal> {
    let mut transaction = call.begin().await?;
    let id = endpoint(&call, &mut transaction, &id).await?;
    let key = key(&call, &mut transaction).await?;
    if call.once.begin(&mut transaction).await?.is_none() {
        rotate_endpoint_secret(&mut transaction, key, id, &call.by()).await.map_err(about_state)?;
        call.once.finish(&mut transaction, &id.to_string()).await?;
    }
    let secret = current(&mut transaction, key, id).await?;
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

async fn replay(call: Call, Path(id): Path<String>, Json(asked): Json<Replay>) -> Result<Json<Replayed>, Refusal> {
    let mut transaction = call.begin().await?;
    let receiver = known::<Endpoints>(&call, &mut transaction, &id).await?;
    let id = EndpointId(receiver.id.parse().unwrap_or_default());
    let mut replay = webhook::Replay::of(period(&mut transaction, Some(asked.since), asked.until).await?);
    (replay.accepted, replay.cancelled) = (asked.accepted.unwrap_or_default(), asked.cancelled.unwrap_or_default());
    if replay.accepted || replay.cancelled {
        // The first reads every customer's messages while it blocks hosts, and the second would undo an operator's cancel.
        call.refuse_customer("replay accepted or cancelled messages")?;
    }
    let messages = match call.once.begin(&mut transaction).await? {
        Some(messages) => messages.parse().unwrap_or_default(),
        None => {
            let messages = replay.send_for_customer(&mut transaction, id, call.customer(), &call.by()).await?;
            call.once.finish(&mut transaction, &messages.to_string()).await?;
            messages
        }
    };
    let at_old_url = at_old_url(&mut transaction, &receiver).await?;
    let warning = why_empty(&mut transaction, replay.period).await?;
    transaction.commit().await?;
    Ok(Json(Replayed { messages, at_old_url, warning }))
}
