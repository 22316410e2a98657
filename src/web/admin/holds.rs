//! The page of held channels and owners, on which an operator can hold and release them.

use axum::response::Response;
use chrono::{DateTime, Utc};
use postrider_actors::ChannelName;
use serde_json::{Value, json};
use sqlx::PgConnection;

use super::names::Names;
use super::problem::{Problem, despite_locks};
use super::receiver::kind_of;
use super::view::{time, upcoming};
use super::visit::{Acting, Visit};
use crate::channels::holds::{self, Notice};
use crate::channels::{owners_meant, release_owner};
use crate::queue::{self, HeldChannel, Hold};
use crate::status::role_in;

/// The most owners that the page shows.
const SHOWN: u32 = 500;

pub(super) async fn show(visit: Visit) -> Response {
    let page = page(&visit).await;
    visit.answer("holds", "Holds", page)
}

async fn page(visit: &Visit) -> Result<Value, Problem> {
    let mut connection = visit.connection().await?;
    let now = queue::database_now(&mut connection).await?;
    let channels = visit.channels(&mut connection).await?;
    let owners = queue::holds(&mut connection, None, None, SHOWN).await?;
    let ids: Vec<_> = owners.iter().map(|Hold { held, .. }| (held.channel.as_str(), held.owner.as_str())).collect();
    let names = Names::read(&mut connection, &ids).await;
    let whole = |one: &HeldChannel| json!({ "channel": one.channel, "by": visit.shown(&one.held_by), "since": time(one.held_since, now) });
    Ok(json!({
        "whole": visit.held_channels.get().into_iter().flatten().map(whole).collect::<Value>(),
        "can_stop_mail": can_stop_mail(visit, &channels),
        "owners": owners.iter().map(|hold| shown(visit, hold, &names, now)).collect::<Value>(),
        "cut": owners.len() == SHOWN as usize,
        "channels": channels,
        "done": visit.query.get("done").and_then(done),
    }))
}

/// The message for a result of [`hold`] or [`release`], on any page.
pub(super) fn done(word: &str) -> Option<&'static str> {
    match word {
        "held" => Some("The hold has begun. Deliveries that are being sent may still arrive."),
        "held_unknown" => Some(
            "Nothing was stopped, because nothing is stored for this name. Check its spelling. Later deliveries to it are held.",
        ),
        "held_mail" => Some("All mail is stopped. Mail that is being sent may still arrive."),
        "held_mail_already" => Some("Nothing was changed: all mail was already held."),
        "released_mail" => Some("Mail is sent again, oldest first. Holds of single people stay."),
        "mail_not_held" => Some("Nothing was changed: no channel of mail was held."),
        "released_channel" => {
            Some("Channel released. Its deliveries are sent again, oldest first. Other holds in the channel stay.")
        }
        "held_channel" => Some("Channel held. Deliveries that are being sent may still arrive."),
        "held_channel_already" => Some("Nothing was changed: the channel was already held."),
        "channel_not_held" => Some("Nothing was changed: the channel was not held."),
        "channel_still_held" => {
            Some("There is no separate hold now, but nothing is sent while the whole channel is held.")
        }
        "held_already" => Some("Nothing was changed: the hold had already begun."),
        "released" => Some("The hold has ended. Waiting deliveries are sent, oldest first."),
        "not_held" => Some("Nothing was changed: there was no such hold."),
        _ => None,
    }
}

fn shown(visit: &Visit, hold: &Hold, names: &Names, now: DateTime<Utc>) -> Value {
    let held = &hold.held;
    json!({
        "channel": held.channel,
        "role": role_in(held.channel.as_str()),
        "name": visit.shown(names.get(&held.channel, &held.owner).unwrap_or(&held.owner)),
        "link": visit.of_receiver(&held.owner),
        // The form sends this value. There is none while the owner is masked.
        "value": (visit.shown(&held.owner) == held.owner).then_some(&held.owner),
        "why": visit.shown(&hold.words()),
        "since": held.held_since.map(|since| time(since, now)),
        "next": held.next_try_at.map(|next| upcoming(next, now)),
        "failures": held.failures,
        "is_held": held.held_since.is_some(),
    })
}

/// The notices of held channels, for the frame of every page.
pub(super) fn notices(visit: &Visit) -> Vec<Value> {
    let shown = |Notice { channel, what, details }: Notice| json!({ "channel": channel, "what": what, "details": visit.shown(&details) });
    holds::notices(visit.held_channels.get().map_or(&[], Vec::as_slice)).into_iter().map(shown).collect()
}

/// Whether to offer "Stop all mail". `channels` are all that exist.
pub(super) fn can_stop_mail(visit: &Visit, channels: &[String]) -> bool {
    let held = visit.held_channels.get().map_or(&[][..], Vec::as_slice);
    visit.acts()
        && channels.iter().any(|channel| holds::is_mail(channel))
        && holds::notices(held).iter().all(|notice| notice.channel.is_some())
}

pub(super) async fn change(acting: Acting) -> Response {
    let done = despite_locks(|| perform(&acting)).await;
    acting.visit.redirect(done.map(|done| format!("/holds?done={done}")))
}

async fn perform(acting: &Acting) -> Result<&'static str, Problem> {
    let (mut connection, by) = (acting.visit.connection().await?, acting.by());
    let act = acting.form.get("act").unwrap_or_default();
    if act == "hold-mail" {
        let held = holds::hold_all_mail(&mut connection, by).await?;
        return Ok(if held.is_empty() { "held_mail_already" } else { "held_mail" });
    }
    if act == "release-mail" {
        let released = holds::release_all_mail(&mut connection, by).await?;
        return Ok(if released.is_empty() { "mail_not_held" } else { "released_mail" });
    }
    let channel = acting.visit.known_channel(&mut connection, acting.form.read("channel")?).await?;
    match (act, acting.form.get("owner")) {
        ("hold", Some(name)) => hold_by_name(acting, &mut connection, &channel, name).await,
        ("release", Some(owner)) => release(acting, &mut connection, &channel, Some(owner)).await,
        ("release-channel", _) => release(acting, &mut connection, &channel, None).await,
        ("hold" | "release", None) => Err(Problem::Unreadable("owner")),
        _ => Err(Problem::Unreadable("action")),
    }
}

/// Holds the owners that a typed name stands for.
async fn hold_by_name(
    acting: &Acting,
    connection: &mut PgConnection,
    channel: &ChannelName,
    name: &str,
) -> Result<&'static str, Problem> {
    let owners = owners_meant(connection, channel, name).await?;
    let is_known = holds::any_is_known(connection, channel, &owners).await?;
    // Recipients of mail and the owners of a host's channels are not registered, so they may be held in advance.
    if !is_known && kind_of(channel.as_str()).is_some() {
        let similar = holds::similar_names(connection, channel, name).await?.join("” or “");
        let hint = if similar.is_empty() { String::new() } else { format!("; did you mean “{similar}”?") };
        let role = role_in(channel.as_str());
        return Err(Problem::Refused(acting.visit.shown(&format!("{channel} has no {role} “{name}”{hint}"))));
    }
    let mut is_new = false;
    for owner in &owners {
        is_new |= queue::hold(connection, channel, owner, acting.by()).await?;
    }
    Ok(match (is_known, is_new) {
        (false, _) => "held_unknown",
        (true, true) => "held",
        (true, false) => "held_already",
    })
}

/// Holds an owner or a whole channel. Returns the word for the result.
pub(super) async fn hold(
    acting: &Acting,
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: Option<&str>,
) -> Result<&'static str, Problem> {
    Ok(match owner {
        Some(owner) if queue::hold(connection, channel, owner, acting.by()).await? => "held",
        Some(_) => "held_already",
        None if queue::hold_channel(connection, channel, acting.by()).await? => "held_channel",
        None if queue::is_held(connection, channel, None).await? => "held_channel_already",
        None => return Err(Problem::Refused(format!("{channel} cannot be held until a replica has served it"))),
    })
}

/// Releases an owner or a whole channel. Returns the word for the result.
pub(super) async fn release(
    acting: &Acting,
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: Option<&str>,
) -> Result<&'static str, Problem> {
    let Some(owner) = owner else {
        let was_held = queue::release_channel(connection, channel, acting.by()).await?;
        return Ok(if was_held { "released_channel" } else { "channel_not_held" });
    };
    let was_held = release_owner(connection, channel, owner, acting.by()).await?;
    Ok(match (queue::is_held(connection, channel, None).await?, was_held) {
        (true, _) => "channel_still_held",
        (false, true) => "released",
        (false, false) => "not_held",
    })
}
