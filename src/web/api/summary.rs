//! The state of each channel and replica, and the current problems.

use axum::Json;
use axum::response::{IntoResponse, Response};
use chrono::{DateTime, Utc};
use serde::Serialize;
use utoipa::ToSchema;
use utoipa::openapi::HttpMethod::Get;
use utoipa_axum::router::UtoipaMethodRouter;

use super::context::ApiContext;
use super::holds::{HeldChannel, held_channels};
use super::openapi::RouteBuilder;
use super::problem::ApiError;
use crate::queue::{self, ChannelOverview, Problem, ReplicaReport};
use crate::status::{Headline, RemainingAccess, read_status};

pub(super) fn routes() -> Vec<UtoipaMethodRouter> {
    let route = RouteBuilder::new(
        Get,
        "/summary",
        "get_summary",
        "Read the state of each channel and replica, and what is wrong now",
    );
    vec![
        route
            .description(
                "Not for a customer's token. Counts stop at 10,000. `channels` and `held_channels` are read for each \
                 request. The other fields may be 5 s old, but are never older than an action in the history.",
            )
            .response::<Summary<'_>>(200)
            .handler(summary),
    ]
}

#[derive(Serialize, ToSchema)]
struct Summary<'a> {
    /// Whether resets and logouts are being delivered.
    headline: &'a Headline,
    /// The channels that have deliveries.
    channels: Vec<ChannelSummary>,
    /// The channels that are held as a whole, also those without deliveries.
    held_channels: Vec<HeldChannel>,
    /// Those that hold up most come first.
    problems: &'a [Problem],
    /// Up to 1,000 users and groups who may still have access at a SCIM destination, because a change is overdue.
    may_have_access: Vec<RemainingAccess>,
    /// Whether `may_have_access` may be incomplete. It can be true although that list is empty.
    may_have_access_capped: bool,
    /// Sentences about the SCIM destinations whose new groups are overdue, or whose groups have all been removed.
    notes_on_groups: Vec<String>,
    /// The running replicas, and the latest 20 that fell silent within a day. Those with problems come first.
    replicas: &'a [ReplicaReport],
}

#[derive(Serialize, ToSchema)]
struct ChannelSummary {
    name: String,
    pending: u64,
    /// When the oldest pending delivery was created or last retried.
    #[schema(required)]
    oldest_pending: Option<DateTime<Utc>>,
    failed: u64,
    failed_last_hour: u64,
    succeeded_last_hour: u64,
    /// How many receivers are held.
    held: u64,
}

impl From<ChannelOverview> for ChannelSummary {
    fn from(overview: ChannelOverview) -> Self {
        Self {
            name: overview.channel,
            pending: overview.pending.least,
            oldest_pending: overview.oldest_pending,
            failed: overview.failed.least,
            failed_last_hour: overview.failed_lately.least,
            succeeded_last_hour: overview.succeeded_lately.least,
            held: overview.held.least,
        }
    }
}

async fn summary(context: ApiContext) -> Result<Response, ApiError> {
    context.deny_customer_token("read the summary")?;
    let mut connection = context.connect().await?;
    // The counts are not shared, so that they include a message that the client has just recorded.
    let channels = queue::channels_with_rows(&mut connection).await?;
    let channels = queue::overview(&mut connection, &channels).await?.into_iter().map(Into::into).collect();
    let status = context.api.status.get(&mut connection, (), |connection| read_status(connection, None, None)).await?;
    let held_channels = held_channels(&context, &mut connection).await?;

    let summary = Summary {
        headline: &status.headline,
        channels,
        held_channels,
        problems: &status.problems,
        may_have_access: status.access.holders().cloned().collect(),
        may_have_access_capped: status.access.is_truncated,
        notes_on_groups: status.access.notes_on_groups(),
        replicas: &status.snapshot.context.reports,
    };
    Ok(Json(summary).into_response())
}
