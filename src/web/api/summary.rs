//! The state of each channel and replica, and the current problems.

use axum::Json;
use chrono::{DateTime, Utc};
use serde::Serialize;
use utoipa::ToSchema;
use utoipa::openapi::HttpMethod::Get;
use utoipa_axum::router::UtoipaMethodRouter;

use super::call::Call;
use super::holds::{HeldChannel, held_channels};
use super::openapi::Route;
use super::problem::Refusal;
use crate::channels::name_receivers;
use crate::queue::{self, ChannelOverview, Problem, QueueSnapshot, ReplicaReport};
use crate::status::Headline;

pub(super) fn routes() -> Vec<UtoipaMethodRouter> {
    let route =
        Route::new(Get, "/summary", "get_summary", "Read the state of each channel and replica, and what is wrong now");
    vec![route.described("Not for a customer's token. Counts stop at 10,000.").answers::<Summary>(200).to(summary)]
}

#[derive(Serialize, ToSchema)]
struct Summary {
    /// Whether resets and logouts are being delivered.
    headline: Headline,
    /// The channels that have deliveries.
    channels: Vec<ChannelSummary>,
    /// The channels that are held as a whole, also those without deliveries.
    held_channels: Vec<HeldChannel>,
    /// Those that hold up most come first.
    problems: Vec<Problem>,
    /// The running replicas, and the latest 20 that fell silent within a day. Those with problems come first.
    replicas: Vec<ReplicaReport>,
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

async fn summary(call: Call) -> Result<Json<Summary>, Refusal> {
    call.refuse_customer("read the summary")?;
    let mut connection = call.connect().await?;
    let channels = queue::channels_with_rows(&mut connection).await?;
    let channels = queue::overview(&mut connection, &channels).await?.into_iter().map(Into::into).collect();
    let look = QueueSnapshot::take(&mut connection, None, None).await?;
    let (headline, mut problems) = (Headline::of(&look), look.problems());
    name_receivers(&mut connection, &mut problems).await?;
    let held_channels = held_channels(&call, &mut connection).await?;
    Ok(Json(Summary { headline, channels, held_channels, problems, replicas: look.context.reports }))
}
