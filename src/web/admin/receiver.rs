//! The page of one receiver, with state, backlog, problems, attempts, settings and latest deliveries.

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use sqlx::PgConnection;

use super::chart::{TimeRange, build_chart};
use super::context::RequestContext;
use super::fields::build_query;
use super::problem::PageError;
use super::test_message;
use super::view::{detail_row, stat_tile, time_detail_row, time_view};
use crate::channels::logout::Clients;
use crate::channels::receivers_of;
use crate::channels::scim::Destinations;
use crate::channels::ssf::Streams;
use crate::channels::webhook::{EndpointDetails, Endpoints, endpoint_page};
use crate::model::names;
use crate::queue::inspect::messages::format_timestamp;
use crate::queue::{self, Backlog};
use crate::receivers::{self, Receiver, ReceiverKind, Receivers};
use crate::status::search::removed;

/// Counts stop at this number.
const MAX_BACKLOG_COUNT: u32 = 10_000;

/// A kind of receivers that operators register.
pub(super) struct ReceiverKindInfo {
    pub(super) noun: &'static str,
    pub(super) title: &'static str,
    pub(super) receivers: &'static dyn Receivers,
}

pub(super) static RECEIVER_KINDS: [ReceiverKindInfo; 4] = [
    ReceiverKindInfo { noun: Endpoints::NOUN, title: "Webhooks", receivers: &Endpoints },
    ReceiverKindInfo { noun: Clients::NOUN, title: "Logout", receivers: &Clients },
    ReceiverKindInfo { noun: Streams::NOUN, title: "SSF", receivers: &Streams },
    ReceiverKindInfo { noun: Destinations::NOUN, title: "SCIM", receivers: &Destinations },
];

pub(super) fn kind_for_channel(channel: &str) -> Option<&'static ReceiverKindInfo> {
    RECEIVER_KINDS.iter().find(|kind| kind.receivers.channels().contains(&channel))
}

/// The path of a receiver's page, with `extra` fields in its query.
pub(super) fn page_path(receiver: &Receiver, extra: &[(&str, &str)]) -> String {
    format!(
        "/channels/{}?{}",
        receiver.channel,
        build_query(&[], &[&[("owner", receiver.id.as_str())], extra].concat())
    )
}

/// The path of a registered receiver's form.
pub(super) fn edit_path(channel: &str, owner: &str) -> Option<String> {
    kind_for_channel(channel).map(|kind| format!("/receivers/{}?{}", kind.noun, build_query(&[], &[("owner", owner)])))
}

/// The receiver that an owner is. `None` if it is not registered, or if the page's role may only use the queue.
pub(super) async fn find_registered(connection: &mut PgConnection, channel: &str, owner: &str) -> Option<Receiver> {
    let found = receivers::get(receivers_of(channel)?, connection, owner).await;
    found.inspect_err(|error| tracing::debug!(%error, "cannot read the receiver")).ok()?
}

/// The last name of an owner that was a registered receiver, and is none now.
pub(super) async fn name_if_removed(
    connection: &mut PgConnection,
    channel: &str,
    owner: &str,
) -> Result<Option<String>, PageError> {
    let Some(kind) = kind_for_channel(channel) else { return Ok(None) };
    // A client can be added again under its id. A role that may only use the queue cannot tell.
    match receivers::get(kind.receivers, connection, owner).await {
        Ok(None) => Ok(removed::find_name(connection, kind.noun, owner).await?),
        Ok(Some(_)) | Err(_) => Ok(None),
    }
}

/// The state of a receiver as a word and the style of its mark.
pub(super) fn status_badge(backlog: &Backlog) -> Value {
    let (word, mark) = match backlog {
        Backlog { is_held: true, .. } => ("held", "held"),
        Backlog { retried_for: Some(_), .. } => ("retrying", "retrying"),
        Backlog { failed_for: Some(_), .. } => ("has failures", "retrying"),
        _ if backlog.pending.least > 0 => ("waiting", "pending"),
        _ => ("up to date", "succeeded"),
    };
    json!({ "word": word, "mark": mark })
}

/// The parts of the page that differ from those of a whole channel.
pub(super) async fn build_page_sections(
    context: &RequestContext,
    connection: &mut PgConnection,
    (channel, owner): (&str, &str),
    now: DateTime<Utc>,
) -> Result<Value, PageError> {
    let receiver = find_registered(connection, channel, owner).await;
    let backlog = queue::backlogs(connection, &[(channel, owner)], MAX_BACKLOG_COUNT).await?.pop().unwrap_or_default();

    let range = TimeRange::from_name(context.query.get("range"));
    let chart = read_chart(context, connection, (channel, owner), range, now).await?;
    let tiles = backlog_tiles((channel, owner), &backlog, range, &chart, now);

    let mut settings = Vec::new();
    let mut repair = Value::Null;
    if let Some(receiver) = &receiver {
        let endpoint = match channel {
            names::WEBHOOK => {
                let any_customer = None;
                let after = None;
                let limit = 1;
                endpoint_page(connection, any_customer, Some(&receiver.id), after, limit).await?.pop()
            }
            _ => None,
        };
        settings = settings_rows(context, connection, receiver, endpoint.as_ref(), now).await?;
        repair = repair_view(connection, (channel, owner), receiver, endpoint.as_ref()).await?;
    }

    let tested = match context.query.parse_value("tested")? {
        Some(delivery) => test_message::result_view(connection, delivery, owner).await?,
        None => Value::Null,
    };

    let last_name = if receiver.is_none() { name_if_removed(connection, channel, owner).await? } else { None };
    let is_removed = last_name.is_some();
    Ok(json!({
        "name": receiver.as_ref().map(|receiver| &receiver.name).or(last_name.as_ref()).map(|name| context.mask(name)),
        "state": if is_removed { json!({ "word": "removed", "mark": "cancelled" }) } else { status_badge(&backlog) },
        "is_registered": receiver.is_some(),
        "is_removed": is_removed,
        "tiles": tiles,
        "chart": chart,
        "facts": settings,
        "repair": repair,
        "tested": tested,
    }))
}

async fn read_chart(
    context: &RequestContext,
    connection: &mut PgConnection,
    (channel, owner): (&str, &str),
    range: TimeRange,
    now: DateTime<Utc>,
) -> Result<Value, PageError> {
    let (activity, back_to) =
        queue::activity_of_owner(connection, channel, owner, range.length(), range.step()).await?;
    let mut chart = build_chart(&activity, range, now, &context.query.only(&["owner", "addresses"]));
    if let Some(back_to) = back_to.filter(|back_to| *back_to > now - range.length()) {
        let searched = "only the channel's latest 20,000 are searched";
        chart["limit"] =
            format!("Successes before {} are missing, because {searched}.", format_timestamp(back_to)).into();
    }
    Ok(chart)
}

fn backlog_tiles(
    (channel, owner): (&str, &str),
    backlog: &Backlog,
    range: TimeRange,
    chart: &Value,
    now: DateTime<Utc>,
) -> [Value; 4] {
    let list = |status| {
        Some(format!("/deliveries?{}", build_query(&[], &[("channel", channel), ("owner", owner), ("status", status)])))
    };
    let oldest = backlog.oldest_pending.map_or_else(|| "none".into(), |oldest| time_view(oldest, now)["ago"].clone());
    [
        stat_tile("Pending", backlog.pending.to_string(), list("pending")),
        stat_tile("Oldest pending", oldest, None),
        stat_tile("Failed", backlog.failed.to_string(), list("failed")),
        stat_tile(&format!("Succeeded, last {}", range.name()), chart["succeeded"].clone(), list("succeeded")),
    ]
}

/// The values for the buttons that edit the receiver and redirect its deliveries. Null if it has no form.
async fn repair_view(
    connection: &mut PgConnection,
    (channel, owner): (&str, &str),
    receiver: &Receiver,
    endpoint: Option<&EndpointDetails>,
) -> Result<Value, PageError> {
    let Some(kind) = kind_for_channel(channel) else { return Ok(Value::Null) };

    // An attempt to a SCIM destination reads the URL itself.
    let at_old_url = if channel == names::SCIM { 0 } else { receivers::at_old_url(connection, receiver).await? };

    Ok(json!({
        "noun": kind.noun,
        "edit": edit_path(channel, owner),
        "generation": endpoint.map(|details| details.endpoint.generation),
        "at_old_url": at_old_url,
        "is_endpoint": endpoint.is_some(),
    }))
}

async fn settings_rows(
    context: &RequestContext,
    connection: &mut PgConnection,
    receiver: &Receiver,
    endpoint: Option<&EndpointDetails>,
    now: DateTime<Utc>,
) -> Result<Vec<Value>, PageError> {
    let text = |name: &str, value: &str| detail_row(name, &context.mask(value), None);
    let mut rows: Vec<Value> = receiver.url.iter().map(|url| text("URL", url)).collect();
    if let Some(EndpointDetails { endpoint, header_names }) = endpoint {
        rows.push(text("Customer", &endpoint.owner));
        rows.push(text("Event types", &endpoint.event_types.join(", ")));
        rows.push(text("Order", if endpoint.is_ordered { "one at a time, in commit order" } else { "none" }));
        rows.extend(endpoint.per_second.map(|rate| text("Rate limit", &format!("{rate} a second at most"))));
        rows.extend((!header_names.is_empty()).then(|| text("Headers", &header_names.join(", "))));
        rows.extend(endpoint.failing_since.map(|since| time_detail_row("Failing since", since, now)));
        rows.push(time_detail_row("Added", endpoint.created_at, now));
    } else if Streams.channels().contains(&receiver.channel.as_str()) {
        let named = receivers::list(&Streams, connection, Some(&receiver.name)).await?;
        if let Some(stream) =
            named.iter().find(|listed| listed.receiver.id == receiver.id).map(|listed| &listed.details.stream)
        {
            rows.push(text("Audience", &stream.audience));
            rows.push(text("Events", &stream.events.join(", ")));
            rows.push(text("Stream status", &stream.status));
        }
    }
    rows.push(text("Id", &receiver.id));
    Ok(rows)
}
