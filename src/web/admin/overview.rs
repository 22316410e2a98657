//! The overview page: the present problems, and the state of each channel.

use axum::response::Response;
use postrider_actors::TreeHealth;
use serde_json::{Value, json};

use super::chart::{Range, chart_with_times};
use super::fields::query;
use super::problem::Problem;
use super::replicas::{actor_state, tally};
use super::view::{tile, time};
use super::visit::Visit;
use super::wrong_now::wrong_now;
use super::{announcements, holds};
use crate::queue::{self, ChannelOverview, Counted, ReplicaReport};

/// The most replicas in trouble that the overview names.
const NAMED_REPLICAS: usize = 3;

pub(super) async fn show(visit: Visit) -> Response {
    let page = page(&visit).await;
    visit.answer("overview", "Overview", page)
}

async fn page(visit: &Visit) -> Result<Value, Problem> {
    let mut connection = visit.connection().await?;
    let now = queue::now(&mut connection).await?;
    let channels = visit.channels(&mut connection).await?;
    let mut wrong = wrong_now(visit, &mut connection, now, None, None).await?;
    let overview = queue::overview(&mut connection, &channels).await?;
    let replicas = queue::replica_reports(&mut connection).await?;
    let troubles: Vec<_> = replicas.iter().filter_map(ReplicaReport::trouble).collect();
    let (named, further) = troubles.split_at(troubles.len().min(NAMED_REPLICAS));
    wrong["replicas"] = json!(named);
    wrong["further_replicas"] = further.len().into();
    let range = Range::named(visit.query.get("range"));
    let activity = queue::activity(&mut connection, range.length(), range.step()).await?;
    let health = visit.admin.0.subsystem.as_ref().map(|subsystem| subsystem.health().tree);
    let can_stop_mail = holds::can_stop_mail(visit, &channels);
    let going_out = announcements::going_out(visit, &mut connection, now).await?;
    let channels = overview.iter().map(|one| {
        json!({
            "name": one.channel,
            "is_held": visit.held_channels.get().into_iter().flatten().any(|held| held.channel == one.channel),
            "state": health.as_ref().map(|tree| state(tree, one)),
            "pending": one.pending.to_string(),
            "oldest": one.oldest_pending.map(|oldest| time(oldest, now)),
            "failed": one.failed.to_string(),
            "any_failed": one.failed.least > 0,
            "failed_lately": one.failed_lately.to_string(),
            "succeeded_lately": one.succeeded_lately.to_string(),
            "held": one.held.to_string(),
            "any_held": one.held.least > 0,
        })
    });
    // Old failures would keep the tile red for a month.
    let mut tiles = tiles(&overview, None);
    let lately = wrong["lately"].as_str().map(|query| format!("/deliveries?{query}"));
    tiles[2] = tile("Failed, last 24 hours", &wrong["failed_lately"], lately, wrong["any_failed_lately"] == true);
    Ok(json!({
        "now": time(now, now),
        "channels": channels.collect::<Value>(),
        "can_stop_mail": can_stop_mail,
        "announcements": going_out,
        "tiles": tiles,
        "chart": chart_with_times(&activity, range, now),
        "wrong": wrong,
        "replicas": tally(&replicas),
        "has_actors": health.is_some(),
    }))
}

/// The sums of some channels. If it is only one, the links lead to its deliveries.
pub(super) fn tiles(channels: &[ChannelOverview], only: Option<&str>) -> [Value; 4] {
    let sum = |count: fn(&ChannelOverview) -> Counted| Counted {
        least: channels.iter().map(|one| count(one).least).sum(),
        more: channels.iter().any(|one| count(one).more),
    };
    let list = |status| {
        let fields: Vec<_> = only.map(|channel| ("channel", channel)).into_iter().chain([("status", status)]).collect();
        Some(format!("/deliveries?{}", query(&[], &fields)))
    };
    let failed = sum(|one| one.failed);
    [
        tile("Pending", sum(|one| one.pending).to_string(), list("pending"), false),
        tile("Succeeded, last hour", sum(|one| one.succeeded_lately).to_string(), list("succeeded"), false),
        tile("Failed", failed.to_string(), list("failed"), failed.least > 0),
        tile("Held receivers", sum(|one| one.held).to_string(), Some("/holds".to_owned()), false),
    ]
}

/// Returns the state of a channel in this process. A channel that is not served here may be served by another process.
fn state(tree: &TreeHealth, channel: &ChannelOverview) -> Value {
    let known = tree.channels.iter().find(|one| one.channel.as_str() == channel.channel);
    known.map_or_else(|| json!({ "word": "none", "mark": "cancelled" }), |one| actor_state(one.state))
}
