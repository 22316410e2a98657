//! Checks names of channels and errors from the command line, to catch typing errors.

use std::collections::BTreeSet;

use postrider::channels::webhook::Webhook;
use postrider::channels::{Email, built_in, owners_meant};
use postrider::internal::inspect::{channels_with_rows, count};
use postrider::internal::{declared, holds, receivers_named};
use postrider::queue::{self, Filter};
use postrider_actors::{ChannelName, Reason, Status};
use sqlx::PgConnection;

use super::names::render_choices;
use crate::failure::{Exit, Failure};
use crate::shell::shell_quote;

fn built_in_channels() -> impl Iterator<Item = ChannelName> {
    built_in().into_iter().map(|policy| policy.name)
}

/// The channels that this program registers or that have deliveries.
async fn known_channels(connection: &mut PgConnection) -> Result<BTreeSet<String>, Failure> {
    let rows = channels_with_rows(connection).await.map_err(super::query_failure("listing channels"))?;
    Ok(rows.into_iter().chain(built_in_channels().map(|name| name.to_string())).collect())
}

pub(super) async fn is_known_channel(connection: &mut PgConnection, channel: &ChannelName) -> Result<bool, Failure> {
    Ok(built_in_channels().any(|known| known == *channel)
        || known_channels(connection).await?.contains(channel.as_str()))
}

/// Refuses a filter by a channel or an error that does not exist.
pub(super) async fn check_filter(connection: &mut PgConnection, filter: &Filter) -> Result<(), Failure> {
    if let Some(channel) = &filter.channel {
        check_channel_exists(connection, "--channel", channel).await?;
    }

    let Some(Reason::Declared(kind)) =
        filter.error.filter(|error| ![Reason::SENDER_DIED, Reason::EFFECT_FAILED].contains(error))
    else {
        return Ok(());
    };

    let kinds = declared::error_kinds(connection).await.map_err(super::query_failure("listing error kinds"))?;
    if kinds.iter().any(|known| known == kind.name()) {
        return Ok(());
    }

    // A host's channel need not declare its kinds.
    for status in [Status::Failed, Status::Pending, Status::Cancelled] {
        let with_error =
            Filter { channel: filter.channel.clone(), status: Some(status), error: filter.error, ..Filter::default() };
        if count(connection, &with_error).await.map_err(super::query_failure("looking for the error"))?.least > 0 {
            return Ok(());
        }
    }

    Err(Failure::new(Exit::Usage, format!("--error {}: no channel has this kind of error", kind.name()))
        .advise("copy it from `postrider deliveries list --status failed`; docs/errors.md lists all kinds"))
}

/// Refuses a channel that is neither registered nor has deliveries, because its name is probably mistyped. `argument`
/// is the flag or argument that named it.
pub(super) async fn check_channel_exists(
    connection: &mut PgConnection,
    argument: &str,
    channel: &ChannelName,
) -> Result<(), Failure> {
    if is_known_channel(connection, channel).await? {
        return Ok(());
    }
    let known: Vec<String> = known_channels(connection).await?.into_iter().collect();
    Err(Failure::new(Exit::Usage, format!("{argument} {channel}: there is no such channel"))
        .advise(format!("use one of: {}", known.join(", "))))
}

pub(super) fn is_mail(channel: &ChannelName) -> bool {
    holds::is_mail(channel.as_str())
}

pub(super) async fn has_deliveries(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
) -> Result<bool, Failure> {
    let filter = Filter { channel: Some(channel.clone()), owner: Some(owner.to_owned()), ..Filter::default() };
    let known = queue::search(connection, &filter, 1).await.map_err(super::query_failure("looking for the owner"))?;
    Ok(!known.rows.is_empty())
}

/// The owners that `name` stands for, besides itself. Without a channel, it may mean a receiver or a recipient of mail.
pub(super) async fn resolve_owner_aliases(
    connection: &mut PgConnection,
    channel: Option<&ChannelName>,
    name: &str,
) -> Result<BTreeSet<String>, sqlx::Error> {
    let receivers = receivers_named(connection, channel, name).await?.into_iter().map(|receiver| receiver.id);
    let meant = match owners_meant(connection, channel.unwrap_or(&Email::channel_name()), name).await {
        // A list of all channels shows each meaning of a name.
        Err(sqlx::Error::InvalidArgument(_)) if channel.is_none() => {
            vec![sqlx::query_scalar("select postrider.account_id($1)::text").bind(name).fetch_one(connection).await?]
        }
        meant => meant?,
    };
    Ok(receivers.chain(meant).filter(|owner| owner != name).collect())
}

/// The failure of a search for the owners that `--owner` means.
pub(super) fn owner_failure(name: &str) -> impl Fn(sqlx::Error) -> Failure {
    move |error| match error {
        sqlx::Error::InvalidArgument(why) => Failure::new(Exit::Usage, format!("--owner {}: {why}", shell_quote(name))),
        error => super::query_failure("looking for the owner")(error),
    }
}

/// The owner that `--owner` means, for a command that changes the deliveries of one owner.
pub(super) async fn resolve_single_owner(
    connection: &mut PgConnection,
    channel: Option<&ChannelName>,
    owner: Option<&str>,
) -> Result<Option<String>, Failure> {
    let Some(name) = owner else { return Ok(None) };
    let Some(channel) = channel else { return Ok(Some(name.to_owned())) };

    let mut owners = owners_meant(connection, channel, name).await.map_err(owner_failure(name))?;
    // A person's mail has several owners, but usually only one of them has deliveries.
    if owners.len() > 1 && is_mail(channel) {
        let mut in_use = Vec::new();
        for owner in &owners {
            in_use.extend(has_deliveries(connection, channel, owner).await?.then(|| owner.clone()));
        }
        // If none has deliveries, keep just one, so that the name is not refused as ambiguous.
        owners = if in_use.is_empty() { owners.split_off(owners.len() - 1) } else { in_use };
    }
    if owners.len() <= 1 {
        return Ok(owners.pop());
    }

    let count = owners.len();
    let quoted_name = shell_quote(name);
    if is_mail(channel) {
        return Err(Failure::new(
            Exit::Usage,
            format!("--owner {quoted_name}: {count} owners have mail of this person"),
        )
        .advise(format!("pass one of their ids: {}", owners.join(", "))));
    }

    let receivers = receivers_named(connection, Some(channel), name)
        .await
        .map_err(super::query_failure("looking for the owner"))?;
    let message = format!("--owner {quoted_name}: {count} receivers have this name:\n{}", render_choices(&receivers));
    let flag = if *channel == Webhook::channel_name() { "--customer" } else { "--receiver" };
    Err(Failure::new(Exit::Usage, message)
        .advise("pass the id of one of them")
        .advise(format!("to retry or cancel for all of them, pass {flag} instead of --owner")))
}
