//! The page of one channel or receiver. It shows problems and the latest activity, and acts on all deliveries at once.

use axum::extract::Path;
use axum::response::Response;
use postrider_actors::ChannelName;
use serde_json::{Value, json};

use super::chart::{Range, chart_with_times};
use super::fields::query;
use super::problem::{Problem, despite_locks};
use super::rows::rows;
use super::view::tile;
use super::visit::{Acting, Visit};
use super::wrong_now::wrong_now;
use super::{announcements, holds, receiver, test_message};
use crate::channels::receivers_of;
use crate::model::names;
use crate::queue::{self, ChannelOverview, Filter, Waiting};
use crate::receivers::{self, Receivers};
use crate::status::status;

/// The latest deliveries that the page shows.
const LATEST: u32 = 20;

pub(super) async fn show(visit: Visit, Path(name): Path<String>) -> Response {
    let page = page(&visit, &name).await;
    let title = page.as_ref().ok().and_then(|page| page["name"].as_str()).unwrap_or(&name).to_owned();
    visit.answer("channel", &title, page)
}

async fn page(visit: &Visit, name: &str) -> Result<Value, Problem> {
    let mut connection = visit.connection().await?;
    let channel = visit.known_channel(&mut connection, name.parse().ok()).await?;
    let owner = visit.query.get("owner");
    let status = status(&mut connection, Some(name), owner).await?;
    let (now, wrong) = (status.now, wrong_now(visit, &status, false));
    let filter = Filter { channel: Some(channel.clone()), owner: owner.map(str::to_owned), ..Filter::default() };
    let latest = queue::search(&mut connection, &filter, LATEST).await?.rows;
    let latest = rows(visit, &mut connection, &latest, now).await?;
    let held = queue::is_held(&mut connection, &channel, owner).await?;
    let parts = match owner {
        Some(owner) => receiver::parts(visit, &mut connection, (name, owner), now).await?,
        None => {
            let range = Range::named(visit.query.get("range"));
            let mut activity = queue::activity(&mut connection, range.length(), range.step()).await?;
            activity.retain(|one| one.channel == name);
            json!({
                "name": name,
                "state": held.then(|| json!({ "word": "held", "mark": "held" })),
                "tiles": queue::overview(&mut connection, &[name.to_owned()]).await?.first().map(tiles),
                "chart": chart_with_times(&activity, range, now),
            })
        }
    };
    // The recipient of a mail may be known only from its deliveries.
    let known = parts["name"].as_str().or(latest[0]["receiver"].as_str());
    let is_of_announcements = name == names::ANNOUNCEMENT && owner.is_none();
    let going_out =
        if is_of_announcements { announcements::going_out(visit, &mut connection, now).await? } else { json!([]) };
    Ok(json!({
        "announcements": going_out,
        "channel": name,
        "owner": owner,
        "name": known.map_or_else(|| visit.shown(owner.unwrap_or(name)), str::to_owned),
        "state": parts["state"],
        "tiles": parts["tiles"],
        "chart": parts["chart"],
        "facts": parts["facts"],
        "repair": parts["repair"],
        "tested": parts["tested"],
        "wrong": wrong,
        "held": held,
        "rows": latest,
        "all": query(&visit.query.only(&["owner", "addresses"]), &[("channel", name)]),
        "tests": tested(name, owner).map(|_| if owner.is_some() { "receiver" } else { "address" }),
        "toggled": query(&visit.query.only(&["owner", "range"]), visit.toggled_addresses()),
        "done": visit.query.get("done").and_then(done),
    }))
}

fn tiles(counts: &ChannelOverview) -> [Value; 4] {
    let list =
        |status| Some(format!("/deliveries?{}", query(&[], &[("channel", &counts.channel), ("status", status)])));
    [
        tile("Pending", counts.pending.to_string(), list("pending")),
        tile("Succeeded, last hour", counts.succeeded_lately.to_string(), list("succeeded")),
        tile("Failed", counts.failed.to_string(), list("failed")),
        tile("Held receivers", counts.held.to_string(), Some("/holds".to_owned())),
    ]
}

/// The receivers that make the test message of this page. A message to an address belongs on the page of the channel
/// that carries it.
fn tested(channel: &str, owner: Option<&str>) -> Option<&'static dyn Receivers> {
    receivers_of(channel).filter(|receivers| match receivers.tests_addresses() {
        true => owner.is_none() && receivers.channels().first() == Some(&channel),
        false => owner.is_some(),
    })
}

fn done(word: &str) -> Option<&'static str> {
    match word {
        "send" => Some("Due now. The next free senders take them."),
        "none_due" => Some("Nothing was changed: no delivery waits for a retry."),
        "due_but_held" => Some("Due now, but nothing is sent until the hold ends."),
        "added" => Some("Added. It gets the events that are recorded from now on."),
        "added_without_secret" => Some(
            "Added. This page lacks the webhook key, so it cannot show the secret. Read it on the command line or through the API.",
        ),
        "saved" => Some("Saved."),
        "redirected" => Some("Saved. Pending deliveries go to the new URL now, and failed ones when you retry them."),
        "unchanged" => Some("Nothing was changed."),
        _ => holds::done(word),
    }
}

/// Sends now what waits for a retry, sends a test message, or holds or releases the channel or the receiver.
pub(super) async fn act(Path(name): Path<String>, acting: Acting) -> Response {
    let next = despite_locks(|| perform(&acting, &name)).await;
    acting.visit.redirect(next)
}

/// Returns the path of the page that shows the result.
async fn perform(acting: &Acting, name: &str) -> Result<String, Problem> {
    let mut connection = acting.visit.connection().await?;
    let channel: ChannelName = acting.visit.known_channel(&mut connection, name.parse().ok()).await?;
    let (owner, by) = (acting.form.get("owner"), acting.by());
    let done = match (acting.form.get("act"), owner) {
        (Some("test"), _) => {
            let tested = tested(name, owner).ok_or(Problem::Unreadable("channel"))?;
            let Some(owner) = owner else {
                let sent = tested.record_test(&mut connection, acting.form.get("address").unwrap_or_default()).await?;
                return Ok(format!("/deliveries/{sent}"));
            };
            let found = receivers::get(tested, &mut connection, owner).await?.ok_or(Problem::NoReceiver("receiver"))?;
            drop(connection);
            let sent = test_message::send(acting, tested, &found).await?;
            return Ok(receiver::page_path(&found, &[("tested", &sent.to_string())]));
        }
        (Some("send"), _) => {
            let error = acting.form.filter()?.error;
            let made_due = queue::make_all_due(&mut connection, &channel, owner, Waiting::Retries(error), by).await?;
            let is_held = queue::is_held(&mut connection, &channel, None).await?
                || queue::is_held(&mut connection, &channel, owner).await?;
            match made_due {
                0 => "none_due",
                _ if is_held => "due_but_held",
                _ => "send",
            }
        }
        (Some("hold"), _) => holds::hold(acting, &mut connection, &channel, owner).await?,
        (Some("release"), _) => holds::release(acting, &mut connection, &channel, owner).await?,
        _ => return Err(Problem::Unreadable("action")),
    };
    let owner = owner.map(|owner| ("owner", owner));
    Ok(format!("/channels/{name}?{}", query(&[], &owner.into_iter().chain([("done", done)]).collect::<Vec<_>>())))
}
