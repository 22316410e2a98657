//! The overview page: whether resets and logouts are getting out, what is wrong now, and the state of each channel.

use axum::response::Response;
use serde_json::{Value, json};

use super::chart::{Range, chart_with_times};
use super::problem::Problem;
use super::replicas::tally;
use super::view::time;
use super::visit::Visit;
use super::wrong_now::wrong_now;
use super::{announcements, holds};
use crate::queue::{self, ChannelActors, ChannelOverview};
use crate::status::{ChannelState, Flow, status};

pub(super) async fn show(visit: Visit) -> Response {
    let page = page(&visit).await;
    visit.answer("overview", "Overview", page)
}

async fn page(visit: &Visit) -> Result<Value, Problem> {
    let mut connection = visit.connection().await?;
    let status = status(&mut connection, None, None).await?;
    let now = status.now;
    let used: Vec<String> = status.channels.iter().map(|channel| channel.name.clone()).collect();
    let counts = queue::overview(&mut connection, &used).await?;
    let all = visit.channels(&mut connection).await?;
    let range = Range::named(visit.query.get("range"));
    let activity = queue::activity(&mut connection, range.length(), range.step()).await?;
    Ok(json!({
        "now": time(now, now),
        "headline": status.headline,
        "wrong": wrong_now(visit, &status, true),
        "announcements": announcements::going_out(visit, &mut connection, now).await?,
        "channels": status.channels.iter().zip(&counts).map(channel).collect::<Value>(),
        "unused": all.iter().filter(|name| !used.contains(name)).collect::<Vec<_>>(),
        "replicas": tally(&status.reports),
        "can_stop_mail": holds::can_stop_mail(visit, &all),
        "chart": chart_with_times(&activity, range, now),
    }))
}

fn channel((state, counts): (&ChannelState, &ChannelOverview)) -> Value {
    let (word, mark) = match state.flow {
        Flow::Held => ("held", "held"),
        Flow::Idle => ("no sender", "cancelled"),
        Flow::Down => ("down", "failed"),
        Flow::Troubled => ("in trouble", "retrying"),
        Flow::Sending => ("sending", "succeeded"),
    };
    let (actors, are_well) = match state.actors {
        ChannelActors::Running => ("Its actors are running.", true),
        ChannelActors::Troubled => ("Some of its actors have died. Others are running.", false),
        ChannelActors::Stopped => ("Its actors are down.", false),
        ChannelActors::Absent => ("No replica sends here.", counts.pending.least == 0),
    };
    json!({
        "name": state.name,
        "word": word,
        "mark": mark,
        "actors": actors,
        "are_actors_well": are_well,
        "pending": counts.pending.to_string(),
        "succeeded_lately": counts.succeeded_lately.to_string(),
    })
}
