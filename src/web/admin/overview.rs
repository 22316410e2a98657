//! The overview page: whether resets and logouts are being delivered, what is wrong now, and the state of each channel.

use axum::response::Response;
use postrider_actors::Status;
use serde::Serialize;
use serde_json::{Value, json};
use sqlx::PgConnection;

use super::announcements::InProgress;
use super::chart::{TimeRange, build_chart_with_latency};
use super::context::RequestContext;
use super::holds;
use super::incidents::incidents_view;
use super::problem::PageError;
use super::replicas::{describe_recovery, summarize_states};
use super::view::time_view;
use crate::model::diagnosis::{DeliveryHealth, Severity};
use crate::queue::{self, Activity, ChannelActorHealth, Counted, Filter, QueueSnapshot};
use crate::status::{StatusReport, format_delivered_ratio, read_status, success_label};

/// The host's own words at the top of the overview.
#[derive(Serialize)]
#[cfg_attr(not(feature = "service"), allow(dead_code))]
pub(crate) struct Notice {
    pub(crate) text: String,
    pub(crate) replaces_headline: bool,
}

pub(super) async fn show(context: RequestContext) -> Response {
    let page = build_page(&context).await;
    context.respond("overview", "Overview", page)
}

/// The costly reads of the page, which all visitors share.
pub(super) struct OverviewReport {
    status: StatusReport,
    channels: Vec<Value>,
    activity: Vec<Activity>,
    announcements: InProgress,
}

impl OverviewReport {
    async fn read(connection: &mut PgConnection, range: TimeRange) -> Result<Self, sqlx::Error> {
        let status = read_status(connection, None, None).await?;
        let mut channels = Vec::new();
        for name in status.snapshot.verdicts.keys() {
            let pending = Filter { channel: name.parse().ok(), status: Some(Status::Pending), ..Filter::default() };
            channels.push(channel_view(&status.snapshot, name, queue::count(connection, &pending).await?));
        }
        let activity = queue::activity(connection, range.length(), range.step()).await?;
        Ok(Self { status, channels, activity, announcements: InProgress::read(connection).await? })
    }
}

async fn build_page(context: &RequestContext) -> Result<Value, PageError> {
    let mut connection = context.connection().await?;
    let range = TimeRange::from_name(context.query.get("range"));
    let shared = &context.admin.0.overviews;
    let report = shared
        .get(&mut connection, range.name(), move |connection| Box::pin(OverviewReport::read(connection, range)))
        .await?;
    let all = context.channels(&mut connection).await?;

    let OverviewReport { status, channels, activity, announcements } = &*report;
    let now = status.now;
    let incidents = incidents_view(context, status, true);
    // The headline judges resets and logouts, but a green dot would call everything well.
    let has_other_problems = status.headline.severity == Severity::Notice && incidents["is_wrong"] == true;

    Ok(json!({
        "has_other_problems": has_other_problems,
        "now": time_view(now, now),
        "notice": context.admin.0.notice,
        "headline": status.headline,
        "wrong": incidents,
        "announcements": announcements.cards(context, now),
        "channels": channels,
        "unused": all.iter().filter(|name| !status.snapshot.verdicts.contains_key(*name)).collect::<Vec<_>>(),
        "replicas": summarize_states(&status.snapshot.context.reports),
        "can_stop_mail": holds::can_stop_mail(context, &all),
        "chart": build_chart_with_latency(activity, range, now),
    }))
}

fn channel_view(snapshot: &QueueSnapshot, name: &str, pending: Counted) -> Value {
    let verdict = &snapshot.verdicts[name];
    // `mark` is the style of the badge. The styles are named after the states of deliveries.
    let (word, mark) = match verdict.health {
        DeliveryHealth::Held => ("held", "held"),
        DeliveryHealth::Idle => ("no sender", "cancelled"),
        DeliveryHealth::Down => ("down", "failed"),
        DeliveryHealth::Degraded => ("in trouble", "retrying"),
        DeliveryHealth::Quiet => ("quiet", "cancelled"),
        DeliveryHealth::Sending => ("sending", "succeeded"),
    };

    let recovery = describe_recovery(&snapshot.context.reports, name, snapshot.context.now);
    let (actors, are_well) = match ChannelActorHealth::from_reports(&snapshot.context.reports, name) {
        ChannelActorHealth::Running => ("Its actors are running.", true),
        ChannelActorHealth::Degraded => match &recovery {
            Some(recovery) => (recovery.as_str(), true),
            None => ("Some of its actors have died. Others are running.", false),
        },
        ChannelActorHealth::Stopped => ("Its actors are down.", false),
        ChannelActorHealth::Absent => ("No replica sends here.", pending.least == 0),
    };

    let has_due = verdict.outcomes.due_count() > 0;
    let delivered_ratio = has_due.then(|| format_delivered_ratio(&verdict.outcomes, snapshot.context.now));
    json!({
        "name": name,
        "word": word,
        "mark": mark,
        "actors": actors,
        "are_actors_well": are_well,
        "pending": pending.to_string(),
        "success_label": success_label(name),
        "got_out": delivered_ratio,
    })
}
