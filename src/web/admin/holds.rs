//! The page of held channels and owners, on which an operator can hold and release them.

use axum::response::Response;
use chrono::{DateTime, Utc};
use postrider_actors::ChannelName;
use serde_json::{Value, json};
use sqlx::PgConnection;

use super::context::{ActionRequest, RequestContext};
use super::fields::build_query;
use super::flash::{self, HoldState};
use super::names::ReceiverNames;
use super::problem::{PageError, retry_on_lock_timeout};
use super::receiver::kind_for_channel;
use super::view::{due_time_view, time_view};
use crate::channels::holds::{self, Notice};
use crate::channels::receivers::{owners_meant, owners_to_hold, release_owner};
use crate::model::diagnosis::to_sentence;
use crate::queue::owners::address_holds;
use crate::queue::{self, HeldChannel, Hold};
use crate::status::receiver_noun;

const MAX_LISTED_HOLDS: u32 = 500;

pub(super) async fn show(context: RequestContext) -> Response {
    let page = build_page(&context).await;
    context.respond("holds", "Holds", page)
}

async fn build_page(context: &RequestContext) -> Result<Value, PageError> {
    let mut connection = context.connection().await?;
    let now = queue::database_now(&mut connection).await?;
    let channels = context.channels(&mut connection).await?;
    let owners = queue::holds(&mut connection, None, None, MAX_LISTED_HOLDS).await?;
    let ids: Vec<_> = owners.iter().map(|Hold { held, .. }| (held.channel.as_str(), held.owner.as_str())).collect();
    let names = ReceiverNames::read_with_addresses(&mut connection, &ids).await?;
    let whole = |held: &HeldChannel| json!({ "channel": held.channel, "by": context.mask(&held.held_by), "since": time_view(held.held_since, now) });
    Ok(json!({
        "whole": context.held_channels.get().into_iter().flatten().map(whole).collect::<Value>(),
        "can_stop_mail": can_stop_mail(context, &channels),
        "owners": owners.iter().map(|hold| hold_view(context, hold, &names, now)).collect::<Value>(),
        "cut": owners.len() == MAX_LISTED_HOLDS as usize,
        "channels": channels,
        "done": read_flash(context, &mut connection).await?,
    }))
}

/// The message for the action that the query names, if it is still true.
async fn read_flash(
    context: &RequestContext,
    connection: &mut PgConnection,
) -> Result<Option<&'static str>, PageError> {
    let Some(code) = context.query.get("done") else { return Ok(None) };
    let is_owner_held = match (context.query.parse_value("channel")?, context.query.get("owner")) {
        (Some(channel), Some(owner)) => queue::is_held(connection, &channel, Some(owner)).await?,
        _ => false,
    };
    Ok(flash::after_hold(code, HoldState::new(context, context.query.get("channel"), is_owner_held)))
}

fn hold_view(context: &RequestContext, hold: &Hold, names: &ReceiverNames, now: DateTime<Utc>) -> Value {
    let held = &hold.held;
    let name = names.get(&held.channel, &held.owner);
    json!({
        "channel": held.channel,
        "role": receiver_noun(held.channel.as_str()),
        "name": context.mask(name.unwrap_or(&held.owner)),
        "lacks_address": name.is_none() && holds::is_mail(&held.channel),
        "link": context.receiver_query(&held.owner),
        // The form sends this value. There is none while the owner is masked.
        "value": (context.mask(&held.owner) == held.owner).then_some(&held.owner),
        "why": context.mask(&hold.words()),
        "since": held.held_since.map(|since| time_view(since, now)),
        "next": held.next_try_at.map(|next| due_time_view(next, now)),
        "failures": held.failures,
        "is_held": held.held_since.is_some(),
    })
}

/// The notices of held channels, for the frame of every page. A headline describes a restore itself.
pub(super) fn held_channel_notices(context: &RequestContext, has_headline: bool) -> Vec<Value> {
    let shown = |Notice { channel, what, details }: Notice| json!({ "channel": channel, "what": what, "details": context.mask(&details) });
    let held = context.held_channels.get().map_or(&[][..], Vec::as_slice);
    // This notice has no button, because testers on a copy of production see it all the time.
    let restore =
        holds::restore_notice(held).filter(|_| !has_headline).map(|notice| json!({ "restore": to_sentence(&notice) }));
    restore.into_iter().chain(holds::notices(held).into_iter().map(shown)).collect()
}

/// Whether to offer "Stop all mail". `channels` are all that exist.
pub(super) fn can_stop_mail(context: &RequestContext, channels: &[String]) -> bool {
    let held = context.held_channels.get().map_or(&[][..], Vec::as_slice);
    context.can_write()
        && channels.iter().any(|channel| holds::is_mail(channel))
        && holds::notices(held).iter().all(|notice| notice.channel.is_some())
}

pub(super) async fn handle_action(request: ActionRequest) -> Response {
    request.finish(retry_on_lock_timeout(|| perform_action(&request)).await)
}

/// The path of the page that confirms an action. It names the hold, so that the page can tell whether it still exists.
fn result_path(done: &str, channel: &ChannelName, owner: Option<&str>) -> String {
    let fields = [("done", done), ("channel", channel.as_str())].into_iter().chain(owner.map(|owner| ("owner", owner)));
    format!("/holds?{}", build_query(&[], &Vec::from_iter(fields)))
}

/// Returns the path of the page that shows the result.
async fn perform_action(request: &ActionRequest) -> Result<String, PageError> {
    let mut connection = request.context.connection().await?;
    let by = request.operator();
    let action = request.form.get("act").unwrap_or_default();
    if action == "hold-mail" {
        let held = holds::hold_all_mail(&mut connection, by).await?;
        let done = if held.is_empty() { "held_mail_already" } else { "held_mail" };
        return Ok(format!("/holds?done={done}"));
    }
    if action == "release-mail" {
        let released = holds::release_all_mail(&mut connection, by).await?;
        let done = if released.is_empty() { "mail_not_held" } else { "released_mail" };
        return Ok(format!("/holds?done={done}"));
    }

    let channel = request.context.require_channel(&mut connection, request.form.parse_value("channel")?).await?;
    let owner = match (action, request.form.get("owner")) {
        ("hold", Some(name)) => return hold_by_name(request, &mut connection, &channel, name).await,
        ("release", Some(owner)) => Some(owner),
        ("release-channel", _) => None,
        ("hold" | "release", None) => return Err(PageError::MalformedField("owner")),
        _ => return Err(PageError::MalformedField("action")),
    };
    Ok(result_path(release(request, &mut connection, &channel, owner).await?, &channel, owner))
}

/// Holds the owners that a typed name stands for.
async fn hold_by_name(
    request: &ActionRequest,
    connection: &mut PgConnection,
    channel: &ChannelName,
    name: &str,
) -> Result<String, PageError> {
    let owners = owners_to_hold(connection, channel, name).await.map_err(|error| match error {
        sqlx::Error::InvalidArgument(two_meanings) => PageError::Refused(two_meanings),
        error => error.into(),
    })?;
    let address = address_holds::read_address(connection, channel, name).await?;
    let covered = if address.is_some() { owners_meant(connection, channel, name).await? } else { owners.clone() };
    let is_known = holds::any_is_known(connection, channel, &covered).await?;
    // Recipients of mail and the owners of a host's channels are not registered, so they may be held in advance.
    if !is_known && kind_for_channel(channel.as_str()).is_some() {
        let similar = holds::similar_names(connection, channel, name).await?.join("” or “");
        let hint = if similar.is_empty() { String::new() } else { format!("; did you mean “{similar}”?") };
        let role = receiver_noun(channel.as_str());
        return Err(PageError::Refused(request.context.mask(&format!("{channel} has no {role} “{name}”{hint}"))));
    }

    let mut is_new = false;
    for owner in &owners {
        is_new |= queue::hold(connection, channel, owner, request.operator()).await?;
    }
    let done = match (is_known, is_new) {
        (false, _) => "held_unknown",
        (true, true) => "held",
        (true, false) => "held_already",
    };
    // A path ends up in logs, so it has no address.
    let stored_owner = address.as_ref().map(|address| &address.owner).or(owners.first());
    Ok(result_path(done, channel, stored_owner.map(String::as_str)))
}

/// Holds an owner or a whole channel. Returns the code of the flash message.
pub(super) async fn hold(
    request: &ActionRequest,
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: Option<&str>,
) -> Result<&'static str, PageError> {
    Ok(match owner {
        Some(owner) if queue::hold(connection, channel, owner, request.operator()).await? => "held",
        Some(_) => "held_already",
        None if queue::hold_channel(connection, channel, request.operator()).await? => "held_channel",
        None if queue::is_held(connection, channel, None).await? => "held_channel_already",
        None => return Err(PageError::Refused(format!("{channel} cannot be held until a replica has served it"))),
    })
}

/// Releases an owner or a whole channel. Returns the code of the flash message.
pub(super) async fn release(
    request: &ActionRequest,
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: Option<&str>,
) -> Result<&'static str, PageError> {
    let Some(owner) = owner else {
        let was_held = queue::release_channel(connection, channel, request.operator()).await?;
        return Ok(match (queue::is_held(connection, channel, None).await?, was_held) {
            (true, _) => "restored",
            (false, true) => "released_channel",
            (false, false) => "channel_not_held",
        });
    };
    let was_held = release_owner(connection, channel, owner, request.operator()).await?;
    Ok(match (queue::is_held(connection, channel, None).await?, was_held) {
        (true, _) => "channel_still_held",
        (false, true) if queue::is_held(connection, channel, Some(owner)).await? => "still_held",
        (false, true) => "released",
        (false, false) => "not_held",
    })
}
