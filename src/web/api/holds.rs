//! Stops all mail and releases it, and tells lists which channels are held.

use axum::Json;
use chrono::{DateTime, Utc};
use postrider_actors::ChannelName;
use serde::Serialize;
use sqlx::PgConnection;
use utoipa::ToSchema;
use utoipa::openapi::HttpMethod::Post;
use utoipa_axum::router::UtoipaMethodRouter;

use super::call::Call;
use super::openapi::Route;
use super::problem::Refusal;
use crate::channels::holds;
use crate::model::names::WEBHOOK;
use crate::queue;

pub(super) fn routes() -> Vec<UtoipaMethodRouter> {
    vec![
        Route::new(Post, "/mail/hold", "hold_all_mail", "Stop all mail")
            .described(
                "Holds the channels `email` and `announcement` together. Mail that is being sent may still arrive. Not for a \
                 customer's token.",
            )
            .answers::<ChangedHolds>(200)
            .to(hold),
        Route::new(Post, "/mail/release", "release_all_mail", "Send all mail again")
            .described("Releases both channels. Holds of single recipients stay. Not for a customer's token.")
            .answers::<ChangedHolds>(200)
            .to(release),
    ]
}

/// A channel that sends nothing until an operator releases it.
#[derive(Serialize, ToSchema)]
pub(super) struct HeldChannel {
    pub(super) channel: String,
    held_since: DateTime<Utc>,
    /// The author of the hold. A customer's token does not see it.
    #[schema(required)]
    held_by: Option<String>,
}

/// The held channels that the token may know of.
pub(super) async fn held_channels(call: &Call, connection: &mut PgConnection) -> Result<Vec<HeldChannel>, sqlx::Error> {
    let is_operator = call.customer().is_none();
    let held = queue::held_channels(connection).await?.into_iter().filter(|one| is_operator || one.channel == WEBHOOK);
    let shown = |queue::HeldChannel { channel, held_since, held_by }| HeldChannel {
        channel,
        held_since,
        held_by: is_operator.then_some(held_by),
    };
    Ok(held.map(shown).collect())
}

#[derive(Serialize, ToSchema)]
struct ChangedHolds {
    /// The channels that this request has held or released. It is empty if they were so already.
    changed: Vec<String>,
    /// All channels that are held now.
    held_channels: Vec<HeldChannel>,
}

async fn hold(call: Call) -> Result<Json<ChangedHolds>, Refusal> {
    call.refuse_customer("hold all mail")?;
    let mut transaction = call.begin().await?;
    let changed = holds::hold_all_mail(&mut transaction, &call.by()).await?;
    let result = result(&call, &mut transaction, &changed).await?;
    transaction.commit().await?;
    Ok(result)
}

async fn release(call: Call) -> Result<Json<ChangedHolds>, Refusal> {
    call.refuse_customer("release all mail")?;
    let mut transaction = call.begin().await?;
    let changed = holds::release_all_mail(&mut transaction, &call.by()).await?;
    let result = result(&call, &mut transaction, &changed).await?;
    transaction.commit().await?;
    Ok(result)
}

async fn result(
    call: &Call,
    connection: &mut PgConnection,
    changed: &[ChannelName],
) -> Result<Json<ChangedHolds>, sqlx::Error> {
    let changed = changed.iter().map(ToString::to_string).collect();
    Ok(Json(ChangedHolds { changed, held_channels: held_channels(call, connection).await? }))
}
