//! Adds, changes, holds, releases and removes a receiver. Each action is one transaction and records its author.
//!
//! Deliveries are locked before the receiver's row, in the same order as an outcome with an effect locks them. The
//! redirect of an endpoint comes later, so it skips the deliveries that are locked.

use postrider_actors::{ChannelName, Reason};
use serde_json::json;
use sqlx::{Connection, PgConnection};

use super::changes::SettingsSnapshot;
use super::{Receiver, ReceiverError, ReceiverKind, endpoint_redirect};
use crate::model::names;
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
/// A setting is missing or not valid, or the database failed. Or the customer has an endpoint with the same URL and
/// event types, or a client with this id has another URL.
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
    take_turn(kind, transaction).await?;
    let id = kind.insert(transaction, normalize_url(url, policy)?.as_deref(), settings, policy).await?;
    Ok((id, PendingAuditEntry { kind: "receiver_added", before: SettingsSnapshot::default() }))
}

/// A change of a receiver. The default changes nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change<S> {
    /// The new URL. An endpoint's unfinished deliveries follow it, and those of other receivers keep the old one.
    pub url: Option<String>,
    /// Sends the unfinished deliveries to that URL, or to the current one if `url` is `None`.
    pub redirect_waiting: bool,
    /// Leaves an endpoint's unfinished deliveries at the old URL, until they are retried or redirected.
    pub keep_waiting: bool,
    /// The settings of the receiver's kind.
    pub settings: S,
}

/// The effects of a change, mainly on the receiver's pending and failed deliveries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Changed {
    /// How many go to the new URL now.
    pub redirected: u64,
    /// How many keep an old URL although the change named a new one.
    pub left: usize,
    /// Whether an endpoint has another customer now, and therefore a new secret.
    pub has_new_customer: bool,
}

/// Changes the settings that `change` names, and keeps all others.
///
/// A new URL of a webhook endpoint redirects its pending and failed deliveries, unless [`Change::keep_waiting`] is set.
/// A webhook is never redirected if it was recorded for another customer, or with a URL that the endpoint never had.
/// Other receivers redirect their deliveries only with [`Change::redirect_waiting`].
///
/// Up to 5,000 redirected deliveries that wait for a retry are due at once. Failed ones stay failed until an operator
/// retries them. A retry goes to the new URL even without a redirect.
///
/// This has an operator's rights. For a webhook customer's request, use [`Customer::change`](crate::Customer::change).
///
/// # Errors
/// A setting is not valid, or the database failed. Or an endpoint would keep its URL and get another customer, while
/// deliveries of the present one are pending or failed there. Or its customer has another with the same URL and event
/// types.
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
    if change.redirect_waiting && change.keep_waiting {
        return Err(ReceiverError::refused("a change cannot both redirect and keep the waiting deliveries"));
    }
    let url = normalize_url(change.url.as_deref(), policy)?;
    let url = url.as_deref();
    take_turn(kind, transaction).await?;

    let (changed, before) = if receiver.channel.as_str() == names::WEBHOOK {
        change_endpoint(kind, transaction, receiver, url, change, by).await?
    } else {
        let changed = redirect_on_request::<K>(transaction, receiver, url, change.redirect_waiting, by).await?;
        let before = SettingsSnapshot::take::<K>(transaction, &receiver.id).await?;
        kind.update(transaction, receiver, url, &change.settings).await?;
        (changed, before)
    };
    Ok((changed, PendingAuditEntry { kind: "receiver_changed", before }))
}

/// Changes a webhook endpoint, whose deliveries follow it by default. Also returns its earlier settings.
async fn change_endpoint<K: ReceiverKind>(
    kind: &K,
    transaction: &mut PgConnection,
    receiver: &Receiver,
    url: Option<&str>,
    change: &Change<K::Settings>,
    by: &Operator,
) -> Result<(Changed, SettingsSnapshot), ReceiverError> {
    let Receiver { id, channel, .. } = receiver;
    let old = endpoint_redirect::read_address(transaction, id).await?;
    let has_new_url = url.is_some_and(|url| url != old.url);
    // A new customer has no deliveries yet, and those of the former one keep their URL and their backoff.
    let keeps_customer = K::customer(&change.settings).is_none_or(|customer| customer == old.customer);
    let redirects = keeps_customer && (change.redirect_waiting || (has_new_url && !change.keep_waiting));
    if redirects {
        queue::make_redirected_due(transaction, channel, id, by).await?;
    }

    let before = SettingsSnapshot::take::<K>(transaction, id).await?;
    kind.update(transaction, receiver, url, &change.settings).await?;
    let new = endpoint_redirect::read_address(transaction, id).await?;
    let mut changed = Changed { has_new_customer: new.customer != old.customer, ..Changed::default() };
    if changed.has_new_customer {
        endpoint_redirect::hand_over(transaction, id, &old.customer).await?;
    }

    if redirects || url.is_some() {
        endpoint_redirect::note_redirected_urls(transaction, id, redirects).await?;
    }
    if redirects {
        changed.redirected = endpoint_redirect::redirect_backlog(transaction, receiver, &new.url, by).await?;
    }
    if has_new_url {
        let kept = endpoint_redirect::count_kept(transaction, id).await?;
        changed.left = usize::try_from(kept).unwrap_or(usize::MAX);
    }
    Ok((changed, before))
}

/// Deals with the unfinished deliveries of any other receiver, before its row gets the new `url`.
async fn redirect_on_request<K: ReceiverKind>(
    transaction: &mut PgConnection,
    receiver: &Receiver,
    url: Option<&str>,
    is_requested: bool,
    by: &Operator,
) -> Result<Changed, ReceiverError> {
    let Receiver { id, channel, .. } = receiver;
    let mut changed = Changed::default();
    if is_requested {
        let no_url = || ReceiverError::refused(format!("the {} has no URL to redirect deliveries to", K::NOUN));
        let url = url.or(receiver.url.as_deref()).ok_or_else(no_url)?;
        changed.redirected = queue::redirect(transaction, channel, id, url, by).await?;
        queue::make_redirected_due(transaction, channel, id, by).await?;
    } else if url.is_some() && url != receiver.url.as_deref() {
        changed.left = queue::unfinished_ids_of_owner(transaction, channel, id).await?.len();
        if K::READS_URL_AT_SEND && changed.left > 0 {
            return Err(ReceiverError::WouldRedirect(changed.left));
        }
    }
    Ok(changed)
}

/// Counts the receiver's pending and failed deliveries that keep an earlier URL, up to about 10,000.
///
/// # Errors
/// The database failed.
pub async fn at_old_url(connection: &mut PgConnection, receiver: &Receiver) -> Result<u64, sqlx::Error> {
    let Some(url) = &receiver.url else { return Ok(0) };
    if receiver.channel.as_str() == names::WEBHOOK {
        return endpoint_redirect::count_kept(connection, &receiver.id).await;
    }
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
    take_turn(kind, &mut transaction).await?;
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

/// A new SCIM destination and new groups lock the whole table. Two actions that had both used it could not go on.
async fn take_turn<K: ReceiverKind>(kind: &K, transaction: &mut PgConnection) -> Result<(), sqlx::Error> {
    if !kind.channels().contains(&names::SCIM) {
        return Ok(());
    }
    let lock = "select pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtextextended('postrider.scim_destinations', 0))";
    sqlx::raw_sql(lock).execute(transaction).await.map(drop)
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
