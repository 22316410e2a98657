//! The page of one channel or receiver. It shows problems and the latest activity, and acts on all deliveries at once.

use std::sync::Arc;

use axum::extract::Path;
use axum::response::Response;
use postrider_actors::ChannelName;
use serde_json::{Value, json};
use sqlx::PgConnection;

use super::announcements::InProgress;
use super::chart::{TimeRange, build_chart_with_latency};
use super::context::{ActionRequest, RequestContext};
use super::fields::build_query;
use super::flash::{self, HoldState};
use super::incidents::incidents_view;
use super::problem::{PageError, retry_on_lock_timeout};
use super::rows::{DiagnosedDelivery, build_delivery_rows};
use super::view::stat_tile;
use super::{holds, receiver, test_message};
use crate::channels::receivers_of;
use crate::model::names;
use crate::queue::inspect::snapshot::begin_snapshot;
use crate::queue::operate::make_due::make_due_by_cause;
use crate::queue::{self, Activity, ChannelOverview, Filter, Waiting};
use crate::receivers::{self, Receivers};
use crate::status::{StatusReport, read_status};

const MAX_LATEST_DELIVERIES: u32 = 20;

pub(super) async fn show(context: RequestContext, Path(name): Path<String>) -> Response {
    let page = build_page(&context, &name).await;
    let title = page.as_ref().ok().and_then(|page| page["name"].as_str()).unwrap_or(&name).to_owned();
    context.respond("channel", &title, page)
}

/// The costly reads of the page. All visitors share those of a whole channel.
pub(super) struct ChannelReport {
    status: StatusReport,
    latest: Vec<DiagnosedDelivery>,
    is_held: bool,
    /// This field and those below are empty for a receiver.
    counts: Option<ChannelOverview>,
    activity: Vec<Activity>,
    announcements: InProgress,
}

impl ChannelReport {
    async fn read(
        connection: &mut PgConnection,
        channel: ChannelName,
        owner: Option<&str>,
        range: TimeRange,
    ) -> Result<Self, sqlx::Error> {
        let name = channel.as_str();
        let filter = Filter { channel: Some(channel.clone()), owner: owner.map(str::to_owned), ..Filter::default() };
        let mut report = Self {
            status: read_status(connection, Some(name), owner).await?,
            latest: read_latest(connection, &filter).await?,
            is_held: queue::is_held(connection, &channel, owner).await?,
            counts: None,
            activity: Vec::new(),
            announcements: InProgress::default(),
        };
        if owner.is_some() {
            return Ok(report);
        }

        report.counts = queue::overview(connection, &[name.to_owned()]).await?.pop();
        report.activity = queue::activity(connection, range.length(), range.step()).await?;
        report.activity.retain(|bucket| bucket.channel == name);
        if name == names::ANNOUNCEMENT {
            report.announcements = InProgress::read(connection).await?;
        }
        Ok(report)
    }
}

async fn build_page(context: &RequestContext, name: &str) -> Result<Value, PageError> {
    let mut connection = context.connection().await?;
    let channel = context.require_channel(&mut connection, name.parse().ok()).await?;
    let owner = context.query.get("owner");
    let range = TimeRange::from_name(context.query.get("range"));

    let report = if owner.is_some() {
        Arc::new(ChannelReport::read(&mut connection, channel, owner, range).await?)
    } else {
        let key = (channel.to_string(), range.name());
        let shared = &context.admin.0.channel_reports;
        shared
            .get(&mut connection, key, move |connection| {
                Box::pin(ChannelReport::read(connection, channel, None, range))
            })
            .await?
    };

    let now = report.status.now;
    let has_replicas = false;
    let incidents = incidents_view(context, &report.status, has_replicas);
    let latest = build_delivery_rows(context, &mut connection, &report.latest, now).await;
    let sections = match owner {
        Some(owner) => receiver::build_page_sections(context, &mut connection, (name, owner), now).await?,
        None => json!({
            "name": name,
            "state": report.is_held.then(|| json!({ "word": "held", "mark": "held" })),
            "tiles": report.counts.as_ref().map(count_tiles),
            "chart": build_chart_with_latency(&report.activity, range, now),
        }),
    };

    // The recipient of a mail may be known only from its deliveries.
    let latest_receiver = latest.get(0).and_then(|row| row["receiver"].as_str());
    let display_name = match sections["name"].as_str().or(latest_receiver) {
        Some(known_name) => known_name.to_owned(),
        None => context.mask(owner.unwrap_or(name)),
    };
    let all_deliveries_query = build_query(&context.query.only(&["owner", "addresses"]), &[("channel", name)]);
    let is_removed = sections["is_removed"] == true;
    let test_target = testable_receivers(name, owner).and_then(|_| match owner {
        Some(_) => (sections["is_registered"] == true).then_some("receiver"),
        None => Some("address"),
    });
    let toggle_masking_query = build_query(&context.query.only(&["owner", "range"]), context.toggled_masking_params());
    let hold_state = HoldState::new(context, Some(name), owner.is_some() && report.is_held);
    let done =
        context.query.get("done").filter(|_| !is_removed).and_then(|code| flash::on_channel_page(code, hold_state));

    Ok(json!({
        "announcements": report.announcements.cards(context, now),
        "channel": name,
        "owner": owner,
        "name": display_name,
        "state": sections["state"],
        "tiles": sections["tiles"],
        "chart": sections["chart"],
        "facts": sections["facts"],
        "repair": sections["repair"],
        "tested": sections["tested"],
        "wrong": incidents,
        "held": report.is_held,
        "is_removed": is_removed,
        "history": build_query(&[], owner.map(|owner| ("about", owner)).as_slice()),
        "rows": latest,
        "all": all_deliveries_query,
        "tests": test_target,
        "toggled": toggle_masking_query,
        "done": done,
    }))
}

async fn read_latest(connection: &mut PgConnection, filter: &Filter) -> Result<Vec<DiagnosedDelivery>, sqlx::Error> {
    let mut snapshot = begin_snapshot(connection).await?;
    let found = queue::search(&mut snapshot, filter, MAX_LATEST_DELIVERIES).await?;
    let ids: Vec<_> = found.rows.iter().map(|row| row.id).collect();
    let latest = DiagnosedDelivery::read_all(&mut snapshot, &ids).await?;
    snapshot.commit().await?;
    Ok(latest)
}

fn count_tiles(counts: &ChannelOverview) -> [Value; 4] {
    let list =
        |status| Some(format!("/deliveries?{}", build_query(&[], &[("channel", &counts.channel), ("status", status)])));
    [
        stat_tile("Pending", counts.pending.to_string(), list("pending")),
        stat_tile("Succeeded, last hour", counts.succeeded_lately.to_string(), list("succeeded")),
        stat_tile("Failed", counts.failed.to_string(), list("failed")),
        stat_tile("Held receivers", counts.held.to_string(), Some("/holds".to_owned())),
    ]
}

/// The receivers that make the test message of this page. A message to an address belongs on the page of the channel
/// that carries it.
fn testable_receivers(channel: &str, owner: Option<&str>) -> Option<&'static dyn Receivers> {
    receivers_of(channel).filter(|receivers| match receivers.tests_addresses() {
        true => owner.is_none() && receivers.channels().first() == Some(&channel),
        false => owner.is_some(),
    })
}

/// Sends now what waits for a retry, sends a test message, or holds or releases the channel or the receiver.
pub(super) async fn handle_action(Path(name): Path<String>, request: ActionRequest) -> Response {
    let next = retry_on_lock_timeout(|| perform_action(&request, &name)).await;
    request.finish(next)
}

/// Returns the path of the page that shows the result.
async fn perform_action(request: &ActionRequest, name: &str) -> Result<String, PageError> {
    let mut connection = request.context.connection().await?;
    let channel: ChannelName = request.context.require_channel(&mut connection, name.parse().ok()).await?;
    let owner = request.form.get("owner");
    let by = request.operator();

    let done = match (request.form.get("act"), owner) {
        (Some("test"), _) => {
            let tested = testable_receivers(name, owner).ok_or(PageError::MalformedField("channel"))?;
            let Some(owner) = owner else {
                let sent = tested.record_test(&mut connection, request.form.get("address").unwrap_or_default()).await?;
                return Ok(format!("/deliveries/{sent}"));
            };
            let found =
                receivers::get(tested, &mut connection, owner).await?.ok_or(PageError::NoReceiver("receiver"))?;
            drop(connection);
            let sent = test_message::send(request, tested, &found).await?;
            return Ok(receiver::page_path(&found, &[("tested", &sent.to_string())]));
        }
        (Some("send"), _) => {
            let waiting = Waiting::Retries(request.form.parse_filter()?.error);
            let causes = request.form.get("cause");
            let made_due = make_due_by_cause(&mut connection, &channel, owner, waiting, causes, by).await?;
            if made_due == 0 { "none_due" } else { "send" }
        }
        (Some("hold"), _) => holds::hold(request, &mut connection, &channel, owner).await?,
        (Some("release"), _) => holds::release(request, &mut connection, &channel, owner).await?,
        _ => return Err(PageError::MalformedField("action")),
    };

    let owner = owner.map(|owner| ("owner", owner));
    Ok(format!("/channels/{name}?{}", build_query(&[], &owner.into_iter().chain([("done", done)]).collect::<Vec<_>>())))
}
