//! Stops all mail and releases it, and tells lists which channels are held.

use axum::Json;
use chrono::{DateTime, Utc};
use postrider_actors::ChannelName;
use serde::Serialize;
use sqlx::PgConnection;
use utoipa::ToSchema;
use utoipa::openapi::HttpMethod::Post;
use utoipa_axum::router::UtoipaMethodRouter;

use super::context::ApiContext;
use super::openapi::RouteBuilder;
use super::problem::ApiError;
use crate::channels::holds;
use crate::queue;

pub(super) fn routes() -> Vec<UtoipaMethodRouter> {
    vec![
        RouteBuilder::new(Post, "/mail/hold", "hold_all_mail", "Stop all mail")
            .description(
                "Holds the channels `email` and `announcement` together. Mail that is being sent may still arrive. Not for a \
                 customer's token.",
            )
            .response::<ChangedHolds>(200)
            .handler(hold_mail),
        RouteBuilder::new(Post, "/mail/release", "release_all_mail", "Send all mail again")
            .description("Releases both channels. Holds of single recipients stay. Not for a customer's token.")
            .response::<ChangedHolds>(200)
            .handler(release_mail),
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
pub(super) async fn held_channels(
    context: &ApiContext,
    connection: &mut PgConnection,
) -> Result<Vec<HeldChannel>, sqlx::Error> {
    let held = queue::held_channels(connection).await?;
    let held = held.into_iter().filter(|hold| context.caller.can_see_channel(&hold.channel));
    let shown = |queue::HeldChannel { channel, held_since, held_by, .. }| HeldChannel {
        channel,
        held_since,
        held_by: context.caller.visible_author(Some(held_by)),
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

async fn hold_mail(context: ApiContext) -> Result<Json<ChangedHolds>, ApiError> {
    context.deny_customer_token("hold all mail")?;
    let mut transaction = context.begin().await?;
    let changed = holds::hold_all_mail(&mut transaction, &context.operator()).await?;
    let result = build_response(&context, &mut transaction, &changed).await?;
    transaction.commit().await?;
    Ok(result)
}

async fn release_mail(context: ApiContext) -> Result<Json<ChangedHolds>, ApiError> {
    context.deny_customer_token("release all mail")?;
    let mut transaction = context.begin().await?;
    let changed = holds::release_all_mail(&mut transaction, &context.operator()).await?;
    let result = build_response(&context, &mut transaction, &changed).await?;
    transaction.commit().await?;
    Ok(result)
}

async fn build_response(
    context: &ApiContext,
    connection: &mut PgConnection,
    changed: &[ChannelName],
) -> Result<Json<ChangedHolds>, sqlx::Error> {
    let changed = changed.iter().map(ToString::to_string).collect();
    Ok(Json(ChangedHolds { changed, held_channels: held_channels(context, connection).await? }))
}
