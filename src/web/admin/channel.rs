//! The page of one channel, or of one receiver in it: its problems, its latest activity, and acts for all of it.

use axum::extract::Path;
use axum::response::Response;
use postrider_actors::ChannelName;
use serde_json::{Value, json};

use super::chart::{Range, chart};
use super::fields::{Field, query};
use super::list::shown;
use super::problem::Problem;
use super::visit::{Acting, Visit};
use super::wrong_now::wrong_now;
use crate::channels::{receiver_names, receivers_of};
use crate::queue::{self, Filter, Waiting};
use crate::receivers::{self, Receivers};

/// The latest deliveries that the page shows.
const LATEST: u32 = 20;

pub(super) async fn show(visit: Visit, Path(name): Path<String>) -> Response {
    let page = page(&visit, &name).await;
    visit.answer("channel", &name, page)
}

async fn page(visit: &Visit, name: &str) -> Result<Value, Problem> {
    let mut connection = visit.connection().await?;
    let channel = visit.known_channel(&mut connection, name.parse().ok()).await?;
    let owner = visit.query.get("owner");
    let now = queue::now(&mut connection).await?;
    let wrong = wrong_now(visit, &mut connection, now, Some(name), owner).await?;
    let filter = Filter { channel: Some(channel.clone()), owner: owner.map(str::to_owned), ..Filter::default() };
    let latest = queue::search(&mut connection, &filter, LATEST).await?.rows;
    // Attempts are counted for whole channels.
    let (receiver, chart) = match owner {
        Some(owner) => {
            let names = receiver_names(&mut connection, &[(name, owner)]).await.unwrap_or_default();
            (Some(visit.shown(names.values().next().map_or(owner, String::as_str))), None)
        }
        None => {
            let range = Range::named(visit.query.get("range"));
            let mut activity = queue::activity(&mut connection, range.length, range.step).await?;
            activity.retain(|one| one.channel == name);
            (None, Some(chart(&activity, range, now)))
        }
    };
    let field = |name: &str, value: &str| Field { name: name.to_owned(), value: value.to_owned() };
    let fields = [Some(field("channel", name)), owner.map(|owner| field("owner", owner))];
    Ok(json!({
        "channel": name,
        "owner": owner,
        "receiver": receiver,
        "wrong": wrong,
        "held": queue::is_held(&mut connection, &channel, owner).await?,
        "rows": latest.iter().map(|row| shown(visit, row, now)).collect::<Value>(),
        "all": query(&fields.into_iter().flatten().collect::<Vec<_>>(), &[]),
        "chart": chart,
        "tests": tested(name, owner).map(|_| if owner.is_some() { "receiver" } else { "address" }),
        "done": visit.query.get("done").and_then(done),
    }))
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
        "hold" => Some("Held. Deliveries that are being sent may still arrive."),
        "release" => Some("Released. Deliveries are sent again, oldest first."),
        _ => None,
    }
}

/// Sends now what waits for a retry, sends a test message, or holds or releases the channel or the receiver.
pub(super) async fn act(Path(name): Path<String>, acting: Acting) -> Response {
    let next = perform(&acting, &name).await;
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
            let sent = match owner {
                Some(owner) => {
                    let found = receivers::get(tested, &mut connection, owner).await?;
                    receivers::test(tested, &mut connection, &found.ok_or(Problem::Unreadable("owner"))?).await?
                }
                None => tested.record_test(&mut connection, acting.form.get("address").unwrap_or_default()).await?,
            };
            return Ok(format!("/deliveries/{sent}"));
        }
        (Some("send"), _) => {
            let error = acting.form.filter()?.error;
            queue::make_all_due(&mut connection, &channel, owner, Waiting::Retries(error), by).await.map(|_| "send")
        }
        (Some("hold"), Some(owner)) => queue::hold(&mut connection, &channel, owner, by).await.map(|_| "hold"),
        (Some("hold"), None) => queue::hold_channel(&mut connection, &channel, by).await.map(|_| "hold"),
        (Some("release"), Some(owner)) => queue::release(&mut connection, &channel, owner, by).await.map(|_| "release"),
        (Some("release"), None) => queue::release_channel(&mut connection, &channel, by).await.map(|_| "release"),
        _ => return Err(Problem::Unreadable("action")),
    }?;
    let owner = owner.map(|owner| ("owner", owner));
    Ok(format!("/channels/{name}?{}", query(&[], &owner.into_iter().chain([("done", done)]).collect::<Vec<_>>())))
}
