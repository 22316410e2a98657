//! Adds, changes, holds, releases and removes a receiver. Each action is one transaction and records its author.
//!
//! Deliveries are locked before the receiver's row, in the same order as an outcome with an effect locks them.

use postrider_actors::{ChannelName, Reason};
use serde_json::json;
use sqlx::{Connection, PgConnection};

use super::changes::SettingsSnapshot;
use super::{Receiver, ReceiverError, ReceiverKind};
use crate::outbound::{AddressPolicy, Destination};
use crate::queue::{self, InFlightPolicy, Operator};

/// Adds a receiver and returns its id. It gets the events that are recorded from now on.
///
/// `policy` judges an address in the URL. Each send judges it again, with the addresses that the host name then has.
///
/// Take `policy` from [`Postrider::address_policy`](crate::Postrider::address_policy). `kind` is
/// [`Endpoints`](crate::channels::webhook::Endpoints), [`Clients`](crate::channels::logout::Clients),
/// [`Streams`](crate::channels::ssf::Streams) or [`Destinations`](crate::channels::scim::Destinations).
///
/// This has an operator's rights. For a webhook customer's request, use [`Customer::add`](crate::Customer::add).
///
/// # Errors
/// A setting is missing or not valid, or the database failed.
pub async fn add<K: ReceiverKind>(
    kind: &K,
    connection: &mut PgConnection,
    url: Option<&str>,
    settings: &K::Settings,
    policy: &AddressPolicy,
    by: &Operator,
) -> Result<String, ReceiverError> {
    let mut transaction = connection.begin().await?;
    let (id, entry) = begin_adding(kind, &mut transaction, url, settings, policy).await?;
    entry.write::<K>(&mut transaction, &id, by).await?;
    transaction.commit().await?;
    Ok(id)
}

/// Like [`add`], in the caller's transaction. The caller can write further settings before it records the action.
pub(crate) async fn begin_adding<K: ReceiverKind>(
    kind: &K,
    transaction: &mut PgConnection,
    url: Option<&str>,
    settings: &K::Settings,
    policy: &AddressPolicy,
) -> Result<(String, PendingAuditEntry), ReceiverError> {
    let id = kind.insert(transaction, normalize_url(url, policy)?.as_deref(), settings, policy).await?;
    Ok((id, PendingAuditEntry { kind: "receiver_added", before: SettingsSnapshot::default() }))
}

/// A change of a receiver. The default changes nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change<S> {
    /// The URL for deliveries that are recorded from now on.
    pub url: Option<String>,
    /// Also sends the unfinished deliveries to that URL, or to the current one if `url` is `None`.
    pub redirect_waiting: bool,
    /// The settings of the receiver's kind.
    pub settings: S,
}

/// The effect of a change on the receiver's pending and failed deliveries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Changed {
    /// How many got the new URL.
    pub redirected: u64,
    /// How many keep an old URL although the change named a new one.
    pub left: usize,
}

/// Changes the settings that `change` names, and keeps all others.
///
/// Redirected deliveries that wait for a retry are due at once. Failed ones stay failed until an operator retries them.
/// A retry goes to the new URL even without a redirect.
///
/// This has an operator's rights. For a webhook customer's request, use [`Customer::change`](crate::Customer::change).
///
/// # Errors
/// A setting is not valid, or the database failed.
pub async fn change<K: ReceiverKind>(
    kind: &K,
    connection: &mut PgConnection,
    receiver: &Receiver,
    change: &Change<K::Settings>,
    policy: &AddressPolicy,
    by: &Operator,
) -> Result<Changed, ReceiverError> {
    let mut transaction = connection.begin().await?;
    let (changed, entry) = begin_changing(kind, &mut transaction, receiver, change, policy, by).await?;
    entry.write::<K>(&mut transaction, &receiver.id, by).await?;
    transaction.commit().await?;
    Ok(changed)
}

/// Like [`change`], in the caller's transaction. The caller can write further settings before it records the action.
pub(crate) async fn begin_changing<K: ReceiverKind>(
    kind: &K,
    transaction: &mut PgConnection,
    receiver: &Receiver,
    change: &Change<K::Settings>,
    policy: &AddressPolicy,
    by: &Operator,
) -> Result<(Changed, PendingAuditEntry), ReceiverError> {
    let Receiver { id, channel, .. } = receiver;
    let url = normalize_url(change.url.as_deref(), policy)?;
    let mut changed = Changed::default();
    if change.redirect_waiting {
        let no_url = || ReceiverError::refused(format!("the {} has no URL to redirect deliveries to", K::NOUN));
        let url = url.as_ref().or(receiver.url.as_ref()).ok_or_else(no_url)?;
        changed.redirected = queue::redirect(transaction, channel, id, url, by).await?;
        queue::make_redirected_due(transaction, channel, id, by).await?;
    } else if url.is_some() && url != receiver.url {
        changed.left = queue::unfinished_ids_of_owner(transaction, channel, id).await?.len();
        if K::READS_URL_AT_SEND && changed.left > 0 {
            return Err(ReceiverError::WouldRedirect(changed.left));
        }
    }
    let before = SettingsSnapshot::take::<K>(transaction, id).await?;
    kind.update(transaction, receiver, url.as_deref(), &change.settings).await?;
    Ok((changed, PendingAuditEntry { kind: "receiver_changed", before }))
}

/// Counts the receiver's pending and failed deliveries that keep an earlier URL, up to about 10,000. They stay there
/// until an operator retries or redirects them.
///
/// # Errors
/// The database failed.
#[doc(hidden)]
pub async fn at_old_url(connection: &mut PgConnection, receiver: &Receiver) -> Result<u64, sqlx::Error> {
    let Some(url) = &receiver.url else { return Ok(0) };
    queue::count_with_other_destination(connection, &receiver.channel, &receiver.id, url).await
}

/// Stops sending to a receiver, as [`queue::hold`] describes. Returns false if an operator already holds it.
///
/// This is an operator's hold. For a webhook customer's own, use [`Customer::hold`](crate::Customer::hold).
///
/// # Errors
/// The database failed.
pub async fn hold(connection: &mut PgConnection, receiver: &Receiver, by: &Operator) -> Result<bool, sqlx::Error> {
    queue::hold(connection, &receiver.channel, &receiver.id, by).await
}

/// Ends a hold of any kind, as [`queue::release`] describes. Returns false if the receiver was not held.
///
/// This also ends an operator's hold. For a webhook customer's request, use
/// [`Customer::release`](crate::Customer::release).
///
/// # Errors
/// The database failed.
pub async fn release<K: ReceiverKind>(
    kind: &K,
    connection: &mut PgConnection,
    receiver: &Receiver,
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    let was_held = queue::release(&mut transaction, &receiver.channel, &receiver.id, by).await?;
    let was_stopped = kind.on_release(&mut transaction, &receiver.id).await?;
    transaction.commit().await?;
    Ok(was_held || was_stopped)
}

/// Removes a receiver with its hold and its rate, and cancels its pending and failed deliveries. Returns how many those
/// are. The receiver is not told.
///
/// This has an operator's rights. For a webhook customer's request, use [`Customer::remove`](crate::Customer::remove).
///
/// # Errors
/// The database failed.
pub async fn remove<K: ReceiverKind>(
    kind: &K,
    connection: &mut PgConnection,
    receiver: &Receiver,
    by: &Operator,
) -> Result<u64, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    let cancelled =
        cancel_unfinished(&mut transaction, &receiver.channel, &receiver.id, Reason::ReceiverRemoved).await?;
    kind.delete(&mut transaction, &receiver.id).await?;
    // No sooner, because an automatic hold can begin until the receiver's row is locked.
    queue::delete_owner_state(&mut transaction, &receiver.channel, &receiver.id).await?;
    // From now on, only the action knows the name.
    let action = json!({ "receiver": K::NOUN, "owner": receiver.id, "name": receiver.name, "by": by.name() });
    queue::log_action(&mut transaction, "receiver_removed", &action).await?;
    transaction.commit().await?;
    Ok(cancelled)
}

/// Cancels a receiver's pending and failed deliveries, also those that are being sent.
pub(crate) async fn cancel_unfinished(
    connection: &mut PgConnection,
    channel: &ChannelName,
    id: &str,
    reason: Reason,
) -> Result<u64, sqlx::Error> {
    let unfinished = queue::unfinished_ids_of_owner(connection, channel, id).await?;
    queue::cancel_by_ids(connection, channel, &unfinished, InFlightPolicy::Cancel, reason).await
}

/// The URL in normal form.
fn normalize_url(url: Option<&str>, policy: &AddressPolicy) -> Result<Option<String>, ReceiverError> {
    let parsed = url.map(|url| Destination::parse_with(url, policy)).transpose();
    let parsed = parsed.map_err(|error| ReceiverError::refused(format!("cannot use the URL: {error}")))?;
    Ok(parsed.map(|url| url.as_str().to_owned()))
}

/// An action on a receiver that is not in the history yet.
#[must_use]
pub(crate) struct PendingAuditEntry {
    kind: &'static str,
    before: SettingsSnapshot,
}

impl PendingAuditEntry {
    /// Writes the action to the history, with the settings that have changed since it began.
    pub(crate) async fn write<K: ReceiverKind>(
        self,
        transaction: &mut PgConnection,
        id: &str,
        by: &Operator,
    ) -> Result<(), sqlx::Error> {
        let changes = self.before.diff(&SettingsSnapshot::take::<K>(transaction, id).await?);
        let action = json!({ "receiver": K::NOUN, "owner": id, "changes": changes, "by": by.name() });
        queue::log_action(transaction, self.kind, &action).await
    }
}
