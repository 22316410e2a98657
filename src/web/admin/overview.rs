//! The overview page: whether resets and logouts are getting out, what is wrong now, and the state of each channel.

use axum::response::Response;
use postrider_actors::Status;
use serde_json::{Value, json};

use super::chart::{Range, chart_with_times};
use super::problem::Problem;
use super::replicas::tally;
use super::view::time;
use super::visit::Visit;
use super::wrong_now::wrong_now;
use super::{announcements, holds};
use crate::model::diagnosis::DeliveryHealth;
use crate::queue::{self, ChannelActorHealth, Counted, Filter, QueueSnapshot};
use crate::status::{share, status};

pub(super) async fn show(visit: Visit) -> Response {
    let page = page(&visit).await;
    visit.answer("overview", "Overview", page)
}

async fn page(visit: &Visit) -> Result<Value, Problem> {
    let mut connection = visit.connection().await?;
    let status = status(&mut connection, None, None).await?;
    let now = status.now;
    let mut channels = Vec::new();
    for name in status.look.verdicts.keys() {
        let pending = Filter { channel: name.parse().ok(), status: Some(Status::Pending), ..Filter::default() };
        channels.push(channel(&status.look, name, queue::count(&mut connection, &pending).await?));
    }
    let all = visit.channels(&mut connection).await?;
    let range = Range::named(visit.query.get("range"));
    let activity = queue::activity(&mut connection, range.length(), range.step()).await?;
    Ok(json!({
        "now": time(now, now),
        "headline": status.headline,
        "wrong": wrong_now(visit, &status, true),
        "announcements": announcements::going_out(visit, &mut connection, now).await?,
        "channels": channels,
        "unused": all.iter().filter(|name| !status.look.verdicts.contains_key(*name)).collect::<Vec<_>>(),
        "replicas": tally(&status.look.context.reports),
        "can_stop_mail": holds::can_stop_mail(visit, &all),
        "chart": chart_with_times(&activity, range, now),
    }))
}

fn channel(look: &QueueSnapshot, name: &str, pending: Counted) -> Value {
    let verdict = &look.verdicts[name];
    let (word, mark) = match verdict.health {
        DeliveryHealth::Held => ("held", "held"),
        DeliveryHealth::Idle => ("no sender", "cancelled"),
        DeliveryHealth::Down => ("down", "failed"),
        DeliveryHealth::Degraded => ("in trouble", "retrying"),
        DeliveryHealth::Quiet => ("quiet", "cancelled"),
        DeliveryHealth::Sending => ("sending", "succeeded"),
    };
    let (actors, are_well) = match ChannelActorHealth::from_reports(&look.context.reports, name) {
        ChannelActorHealth::Running => ("Its actors are running.", true),
        ChannelActorHealth::Degraded => ("Some of its actors have died. Others are running.", false),
        ChannelActorHealth::Stopped => ("Its actors are down.", false),
        ChannelActorHealth::Absent => ("No replica sends here.", pending.least == 0),
    };
    json!({
        "name": name,
        "word": word,
        "mark": mark,
        "actors": actors,
        "are_actors_well": are_well,
        "pending": pending.to_string(),
        "got_out": (verdict.outcomes.due_count() > 0).then(|| share(&verdict.outcomes, look.context.now)),
    })
}
