//! The page of held owners, on which an operator can hold and release them.

use axum::response::Response;
use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::names::Names;
use super::problem::{Problem, despite_locks};
use super::view::{time, upcoming};
use super::visit::{Acting, Visit};
use crate::channels::{owners_meant, release_owner};
use crate::queue::{self, Hold};

/// The most owners that the page shows.
const SHOWN: u32 = 500;

pub(super) async fn show(visit: Visit) -> Response {
    let page = page(&visit).await;
    visit.answer("holds", "Holds", page)
}

async fn page(visit: &Visit) -> Result<Value, Problem> {
    let mut connection = visit.connection().await?;
    let now = queue::now(&mut connection).await?;
    let channels = visit.channels(&mut connection).await?;
    let owners = queue::holds(&mut connection, None, None, SHOWN).await?;
    let ids: Vec<_> = owners.iter().map(|Hold { held, .. }| (held.channel.as_str(), held.owner.as_str())).collect();
    let names = Names::read(&mut connection, &ids).await;
    Ok(json!({
        "owners": owners.iter().map(|hold| shown(visit, hold, &names, now)).collect::<Value>(),
        "cut": owners.len() == SHOWN as usize,
        "channels": channels,
        "addresses": visit.shows_addresses(),
        "done": visit.query.get("done").and_then(done),
    }))
}

fn done(word: &str) -> Option<&'static str> {
    match word {
        "held" => Some("Receiver held. Deliveries that are being sent may still arrive."),
        "held_already" => Some("This receiver is already held."),
        "released" => Some("Receiver released. Its deliveries are sent again, oldest first."),
        "not_held" => Some("This receiver was not held."),
        _ => None,
    }
}

fn shown(visit: &Visit, hold: &Hold, names: &Names, now: DateTime<Utc>) -> Value {
    let held = &hold.held;
    json!({
        "channel": held.channel,
        "name": visit.shown(names.get(&held.channel, &held.owner).unwrap_or(&held.owner)),
        "link": visit.of_receiver(&held.owner),
        // The form sends this value. There is none while the owner is masked.
        "value": (visit.shown(&held.owner) == held.owner).then_some(&held.owner),
        "why": hold.words(),
        "since": held.held_since.map(|since| time(since, now)),
        "next": held.next_try_at.map(|next| upcoming(next, now)),
        "failures": held.failures,
        "is_held": held.held_since.is_some(),
    })
}

pub(super) async fn change(acting: Acting) -> Response {
    let done = despite_locks(|| perform(&acting)).await;
    acting.visit.redirect(done.map(|done| format!("/holds?done={done}")))
}

async fn perform(acting: &Acting) -> Result<&'static str, Problem> {
    let mut connection = acting.visit.connection().await?;
    let channel = acting.visit.known_channel(&mut connection, acting.form.read("channel")?).await?;
    let owner = acting.form.get("owner").ok_or(Problem::Unreadable("owner"))?;
    Ok(match acting.form.get("act") {
        Some("hold") => {
            let mut done = "held_already";
            for owner in owners_meant(&mut connection, &channel, owner).await? {
                if queue::hold(&mut connection, &channel, &owner, acting.by()).await? {
                    done = "held";
                }
            }
            done
        }
        Some("release") if release_owner(&mut connection, &channel, owner, acting.by()).await? => "released",
        Some("release") => "not_held",
        _ => return Err(Problem::Unreadable("action")),
    })
}
