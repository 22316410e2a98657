//! The page of one receiver, with state, backlog, problems, attempts, settings and latest deliveries.

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use sqlx::PgConnection;

use super::chart::{Range, chart};
use super::fields::query;
use super::problem::Problem;
use super::test_message;
use super::view::{fact, tile, time, timed_fact};
use super::visit::Visit;
use crate::channels::logout::Clients;
use crate::channels::receivers_of;
use crate::channels::scim::Destinations;
use crate::channels::ssf::Streams;
use crate::channels::webhook::{EndpointDetails, Endpoints, endpoint_page, has_former_customer_backlog};
use crate::model::names;
use crate::queue::inspect::messages::format_timestamp;
use crate::queue::{self, Backlog};
use crate::receivers::{self, Receiver, ReceiverKind, Receivers};

/// Counts stop at this number.
const COUNTED: u32 = 10_000;

/// A kind of receivers that operators register.
pub(super) struct Kind {
    pub(super) noun: &'static str,
    pub(super) title: &'static str,
    pub(super) all: &'static dyn Receivers,
}

pub(super) static KINDS: [Kind; 4] = [
    Kind { noun: Endpoints::NOUN, title: "Webhooks", all: &Endpoints },
    Kind { noun: Clients::NOUN, title: "Logout", all: &Clients },
    Kind { noun: Streams::NOUN, title: "SSF", all: &Streams },
    Kind { noun: Destinations::NOUN, title: "SCIM", all: &Destinations },
];

pub(super) fn kind_of(channel: &str) -> Option<&'static Kind> {
    KINDS.iter().find(|kind| kind.all.channels().contains(&channel))
}

/// The path of a receiver's page, with `further` fields in its query.
pub(super) fn page_path(receiver: &Receiver, further: &[(&str, &str)]) -> String {
    format!("/channels/{}?{}", receiver.channel, query(&[], &[&[("owner", receiver.id.as_str())], further].concat()))
}

/// The path of a registered receiver's form.
pub(super) fn edit_path(channel: &str, owner: &str) -> Option<String> {
    kind_of(channel).map(|kind| format!("/receivers/{}?{}", kind.noun, query(&[], &[("owner", owner)])))
}

/// The receiver that an owner is. `None` if it is not registered, or if the page's role may only use the queue.
pub(super) async fn registered(connection: &mut PgConnection, channel: &str, owner: &str) -> Option<Receiver> {
    let found = receivers::get(receivers_of(channel)?, connection, owner).await;
    found.inspect_err(|error| tracing::debug!(%error, "cannot read the receiver")).ok()?
}

/// The state of a receiver as a word and the style of its mark.
pub(super) fn state(backlog: &Backlog) -> Value {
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
pub(super) async fn parts(
    visit: &Visit,
    connection: &mut PgConnection,
    (channel, owner): (&str, &str),
    now: DateTime<Utc>,
) -> Result<Value, Problem> {
    let receiver = registered(connection, channel, owner).await;
    let backlog = queue::backlogs(connection, &[(channel, owner)], COUNTED).await?.pop().unwrap_or_default();
    let range = Range::named(visit.query.get("range"));
    let (activity, back_to) =
        queue::activity_of_owner(connection, channel, owner, range.length(), range.step()).await?;
    let mut chart = chart(&activity, range, now, &visit.query.only(&["owner", "addresses"]));
    if let Some(back_to) = back_to.filter(|back_to| *back_to > now - range.length()) {
        let searched = "only the channel's latest 20,000 are searched";
        chart["limit"] =
            format!("Successes before {} are missing, because {searched}.", format_timestamp(back_to)).into();
    }
    let list = |status| {
        Some(format!("/deliveries?{}", query(&[], &[("channel", channel), ("owner", owner), ("status", status)])))
    };
    let oldest = backlog.oldest_pending.map_or_else(|| "none".into(), |oldest| time(oldest, now)["ago"].clone());
    let tiles = [
        tile("Pending", backlog.pending.to_string(), list("pending")),
        tile("Oldest pending", oldest, None),
        tile("Failed", backlog.failed.to_string(), list("failed")),
        tile(&format!("Succeeded, last {}", range.name()), chart["succeeded"].clone(), list("succeeded")),
    ];
    let (mut facts, mut repair) = (Vec::new(), Value::Null);
    if let Some(receiver) = &receiver {
        let endpoint = match channel {
            names::WEBHOOK => endpoint_page(connection, None, Some(&receiver.id), None, 1).await?.pop(),
            _ => None,
        };
        facts = settings(visit, connection, receiver, endpoint.as_ref(), now).await?;
        if let Some(kind) = kind_of(channel) {
            // An attempt to a SCIM destination reads the URL itself.
            let at_old_url =
                if channel == names::SCIM { 0 } else { receivers::at_old_url(connection, receiver).await? };
            let generation = endpoint.map(|details| details.endpoint.generation);
            let edit = edit_path(channel, owner);
            repair = json!({
                "noun": kind.noun,
                "edit": edit,
                "generation": generation,
                "at_old_url": at_old_url,
                "has_former_customer": at_old_url > 0 && has_former_customer_backlog(connection, receiver).await?,
            });
        }
    }
    let tested = match visit.query.read("tested")? {
        Some(delivery) => test_message::result(connection, delivery, owner).await?,
        None => Value::Null,
    };
    Ok(json!({
        "name": receiver.as_ref().map(|receiver| visit.shown(&receiver.name)),
        "state": state(&backlog),
        "tiles": tiles,
        "chart": chart,
        "facts": facts,
        "repair": repair,
        "tested": tested,
    }))
}

async fn settings(
    visit: &Visit,
    connection: &mut PgConnection,
    receiver: &Receiver,
    endpoint: Option<&EndpointDetails>,
    now: DateTime<Utc>,
) -> Result<Vec<Value>, Problem> {
    let text = |name: &str, value: &str| fact(name, &visit.shown(value), None);
    let mut facts: Vec<Value> = receiver.url.iter().map(|url| text("URL", url)).collect();
    if let Some(EndpointDetails { endpoint, header_names }) = endpoint {
        facts.push(text("Customer", &endpoint.owner));
        facts.push(text("Event types", &endpoint.event_types.join(", ")));
        facts.push(text("Order", if endpoint.is_ordered { "one at a time, in commit order" } else { "none" }));
        facts.extend(endpoint.per_second.map(|rate| text("Rate limit", &format!("{rate} a second at most"))));
        facts.extend((!header_names.is_empty()).then(|| text("Headers", &header_names.join(", "))));
        facts.extend(endpoint.failing_since.map(|since| timed_fact("Failing since", since, now)));
        facts.push(timed_fact("Added", endpoint.created_at, now));
    } else if Streams.channels().contains(&receiver.channel.as_str()) {
        let named = receivers::list(&Streams, connection, Some(&receiver.name)).await?;
        if let Some(stream) = named.iter().find(|one| one.receiver.id == receiver.id).map(|one| &one.details.stream) {
            facts.push(text("Audience", &stream.audience));
            facts.push(text("Events", &stream.events.join(", ")));
            facts.push(text("Stream status", &stream.status));
        }
    }
    facts.push(text("Id", &receiver.id));
    Ok(facts)
}
