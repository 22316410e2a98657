//! Asks the built-in channels about their receivers, so that operators need not know ids.

use std::collections::HashMap;

use postrider_actors::ChannelName;
use sqlx::PgConnection;

use super::{logout, mail, scim, ssf, webhook};
use crate::model::names::{SCIM, WEBHOOK};
use crate::queue::owners::address_holds;
use crate::queue::{self, Operator, Problem, release_each};
use crate::receivers::{self, Receiver, Receivers};

const RECEIVER_KINDS: [&dyn Receivers; 5] =
    [&logout::Clients, &mail::MailReceivers, &scim::Destinations, &ssf::Streams, &webhook::Endpoints];

/// The receivers of a built-in channel.
pub fn receivers_of(channel: &str) -> Option<&'static dyn Receivers> {
    RECEIVER_KINDS.into_iter().find(|receivers| receivers.channels().contains(&channel))
}

/// The receivers that an operator means by a name, in one channel or in all. See [`receivers::named`].
///
/// # Errors
/// The database failed.
pub async fn receivers_named(
    connection: &mut PgConnection,
    channel: Option<&ChannelName>,
    name: &str,
) -> Result<Vec<Receiver>, sqlx::Error> {
    let mut found = Vec::new();
    for kind in RECEIVER_KINDS
        .into_iter()
        .filter(|kind| channel.is_none_or(|wanted| kind.channels().contains(&wanted.as_str())))
    {
        found.extend(receivers::named(kind, connection, name).await?);
    }
    found.retain(|receiver| channel.is_none_or(|channel| receiver.channel == *channel));
    found.sort_by(|receiver, other| receiver.id.cmp(&other.id));
    found.dedup_by(|receiver, other| receiver.id == other.id);
    Ok(found)
}

/// The owners that an operator means by `owner`: the receivers with that name, or else `owner` itself. In a mail
/// channel, an address, a handle or the host's id of an account stands for all owners of that person's mail.
///
/// For webhooks, a customer stands for the endpoints that it has now. To hold its later endpoints too, pass its name
/// straight to [`queue::hold`].
///
/// Pass each result to [`queue::hold`], [`queue::release`] or [`Filter::owner`](queue::Filter::owner).
/// Your id of an account covers the mail that names it with [`Mail::about`](crate::Mail::about). To hold all mail to an
/// address, pass the address straight to [`queue::hold`]:
///
/// ```
/// use postrider::channels::{Email, owners_meant};
/// use postrider::queue::{self, Operator};
///
/// async fn hold_ada(tx: &mut sqlx::PgConnection, by: &Operator) -> Result<(), sqlx::Error> {
///     let channel = Email::channel_name();
///     for owner in owners_meant(tx, &channel, "42").await? {
///         queue::hold(tx, &channel, &owner, by).await?;
///     }
///     queue::hold(tx, &channel, "ada@example.com", by).await?;
///     Ok(())
/// }
/// ```
///
/// # Errors
/// [`sqlx::Error::InvalidArgument`] if `owner` is one account's handle and another person's id or address. The caller's
/// transaction can continue then. The UUID that `select postrider.account_id($1)::text` returns for an account means
/// only that account. Any other error means that the database failed.
pub async fn owners_meant(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
) -> Result<Vec<String>, sqlx::Error> {
    let named = receivers_named(connection, Some(channel), owner).await?;
    let named: Vec<String> = named.into_iter().map(|receiver| receiver.id).collect();
    if mail::MailReceivers.channels().contains(&channel.as_str()) {
        return mail::find_owners_of_person(connection, channel, owner, named).await;
    }
    Ok(if named.is_empty() { vec![owner.to_owned()] } else { named })
}

/// The names that [`queue::hold`] gets for `name`: a webhook customer or an e-mail address itself, or else the owners
/// of [`owners_meant`].
///
/// # Errors
/// Those of [`owners_meant`].
pub async fn owners_to_hold(
    connection: &mut PgConnection,
    channel: &ChannelName,
    name: &str,
) -> Result<Vec<String>, sqlx::Error> {
    let meant = owners_meant(connection, channel, name).await?;
    if address_holds::read_address(connection, channel, name).await?.is_some() {
        return Ok(vec![name.to_owned()]);
    }

    let has_endpoints = channel.as_str() == WEBHOOK
        && meant != [name]
        && !receivers::find(&webhook::Endpoints, connection, &[], Some(name)).await?.is_empty();
    Ok(if has_endpoints { vec![name.to_owned()] } else { meant })
}

/// Releases an owner of any channel. A registered receiver is released as [`receivers::release`] does it.
///
/// # Errors
/// The database failed.
pub(crate) async fn release_owner(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    // No other kind has a part in a release. A role that may only use the queue cannot read the destination.
    if channel.as_str() == SCIM
        && let Ok(Some(found)) = receivers::get(&scim::Destinations, connection, owner).await
    {
        return receivers::release(&scim::Destinations, connection, &found, by).await;
    }
    queue::release(connection, channel, owner, by).await
}

/// Like `release_owner`, for many owners. Returns those that were held. The number of statements is fixed, except for
/// SCIM destinations, which are few.
///
/// # Errors
/// The database failed.
pub async fn release_owners(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: &[&str],
    by: &Operator,
) -> Result<Vec<String>, sqlx::Error> {
    if channel.as_str() != SCIM {
        return release_each(connection, channel, owners, by).await;
    }

    let mut released = Vec::new();
    for &owner in owners {
        if release_owner(connection, channel, owner, by).await? {
            released.push(owner.to_owned());
        }
    }
    Ok(released)
}

/// The names of receivers, by channel and owner. Those that are not registered in this database have none.
///
/// # Errors
/// The database failed, or the role may not read the tables of the reference domain.
pub async fn receiver_names(
    connection: &mut PgConnection,
    owners: &[(&str, &str)],
) -> Result<HashMap<(String, String), String>, sqlx::Error> {
    let mut names = HashMap::new();
    for kind in RECEIVER_KINDS {
        let theirs = || owners.iter().filter(|(channel, _)| kind.channels().contains(channel));
        let ids: Vec<&str> = theirs().map(|(_, owner)| *owner).collect();
        let found = receivers::names(kind, connection, &ids).await?;
        for &(channel, owner) in theirs() {
            names.extend(found.get(owner).map(|name| ((channel.to_owned(), owner.to_owned()), name.clone())));
        }
    }
    Ok(names)
}

/// Keeps those of [`receiver_names`] that mean only their own receiver, as [`receivers_named`] reads them.
///
/// # Errors
/// The database failed.
pub async fn unambiguous_names(
    connection: &mut PgConnection,
    mut names: HashMap<(String, String), String>,
) -> Result<HashMap<(String, String), String>, sqlx::Error> {
    for kind in RECEIVER_KINDS {
        let is_of_kind = |channel: &str| kind.channels().contains(&channel);
        let theirs = names.iter().filter(|((channel, _), _)| is_of_kind(channel));
        let theirs: Vec<&str> = theirs.map(|(_, name)| name.as_str()).collect();
        let meant = receivers::named_each(kind, connection, &theirs).await?;

        names.retain(|(channel, owner), name| {
            let named = meant.get(name.as_str()).into_iter().flatten();
            let ids = named.filter(|receiver| receiver.channel.as_str() == channel).map(|receiver| &receiver.id);
            !is_of_kind(channel) || ids.eq([owner])
        });
    }
    Ok(names)
}

/// Adds the receivers' names to problems.
///
/// # Errors
/// Those of [`receiver_names`].
pub async fn name_receivers(connection: &mut PgConnection, problems: &mut [Problem]) -> Result<(), sqlx::Error> {
    let owners = problems.iter().filter_map(|problem| Some((problem.channel.as_str(), problem.owner.as_deref()?)));
    let owners: Vec<_> = owners.collect();
    let names = receiver_names(connection, &owners).await?;
    for problem in problems {
        if let Some(owner) = &problem.owner {
            problem.receiver =
                names.get(&(problem.channel.clone(), owner.clone())).cloned().or(problem.receiver.take());
        }
    }
    Ok(())
}
