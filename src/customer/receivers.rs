//! Finds, lists, adds, changes, holds, releases and removes receivers within a caller's rights.

use std::ops::Deref;

use postrider_actors::Reason;
use sqlx::{Connection, PgConnection};

use super::caller::Caller;
use super::error::ActionError;
use super::kind::{ManagedKind, ReceiverQuery};
use super::{checks, rate};
use crate::queue::{self, HoldKind};
use crate::receivers::{self, Change, Changed, Listed, Receiver};

/// A receiver that the caller may see. Only [`find`] makes one.
pub(crate) struct VisibleReceiver(Receiver);

impl Deref for VisibleReceiver {
    type Target = Receiver;

    fn deref(&self) -> &Receiver {
        &self.0
    }
}

/// Refuses a customer if only operators have this kind.
pub(crate) fn check_kind<K: ManagedKind>(caller: &Caller) -> Result<(), ActionError> {
    if K::HAS_CUSTOMERS { Ok(()) } else { caller.deny_customer(&format!("use {}s", K::NOUN)) }
}

/// The receiver with this id, if the caller may see it.
pub(crate) async fn find<K: ManagedKind>(
    caller: &Caller,
    connection: &mut PgConnection,
    id: &str,
) -> Result<VisibleReceiver, ActionError> {
    check_kind::<K>(caller)?;
    match receivers::get(&K::default(), connection, id).await? {
        Some(found) if checks::can_see_owner(caller, connection, found.channel.as_str(), &found.id).await? => {
            Ok(VisibleReceiver(found))
        }
        _ => Err(ActionError::not_found(K::NOUN)),
    }
}

/// The receivers that match `query`, as far as the caller may see them.
pub(crate) async fn list<K: ManagedKind>(
    caller: &Caller,
    connection: &mut PgConnection,
    query: ReceiverQuery<'_>,
) -> Result<Vec<Listed<K::Details>>, ActionError> {
    check_kind::<K>(caller)?;
    let name = caller.resolve_customer(query.name.map(str::to_owned))?;
    let mut found = K::read(connection, &ReceiverQuery { name: name.as_deref(), ..query }).await?;
    for listed in &mut found {
        listed.held_by = caller.visible_author(listed.held_by.take());
        K::redact(caller, &mut listed.details);
    }
    Ok(found)
}

/// One receiver as [`list`] shows it.
pub(crate) async fn get<K: ManagedKind>(
    caller: &Caller,
    connection: &mut PgConnection,
    id: &str,
) -> Result<Listed<K::Details>, ActionError> {
    let query = ReceiverQuery { id: Some(id), name: None, after: None, limit: 1 };
    list::<K>(caller, connection, query).await?.pop().ok_or_else(|| ActionError::not_found(K::NOUN))
}

/// Adds a receiver. Returns its id, and a warning if this has changed an existing one.
pub(crate) async fn add<K: ManagedKind>(
    caller: &Caller,
    transaction: &mut PgConnection,
    url: Option<&str>,
    mut settings: K::Settings,
) -> Result<(String, Option<&'static str>), ActionError> {
    check_kind::<K>(caller)?;
    let wanted_rate = K::apply_rights(caller, transaction, None, url, &mut settings).await?;
    checks::check_can_add_endpoint(caller, transaction).await?;
    let kind = K::default();
    let duplicate = kind.duplicate(transaction, &settings).await?;
    let (id, action) = receivers::begin_adding(&kind, transaction, url, &settings, &caller.address_policy()).await?;
    checks::mark_url_as_customer_chosen(caller, transaction, &id, None).await?;
    rate::inherit_operator_rate(caller, transaction, &id).await?;
    if let Some(wanted) = wanted_rate {
        rate::set(caller, transaction, &id, wanted).await?;
    }
    action.write::<K>(transaction, &id, caller.author()).await?;
    Ok((id, duplicate.map(|(_, why)| why)))
}

pub(crate) async fn change<K: ManagedKind>(
    caller: &Caller,
    transaction: &mut PgConnection,
    receiver: &VisibleReceiver,
    mut change: Change<K::Settings>,
) -> Result<Changed, ActionError> {
    let wanted_rate =
        K::apply_rights(caller, transaction, Some(&receiver.id), change.url.as_deref(), &mut change.settings).await?;
    let policy = caller.address_policy();
    let (changed, action) =
        receivers::begin_changing(&K::default(), transaction, receiver, &change, &policy, caller.author()).await?;
    if change.url.is_some() {
        checks::mark_url_as_customer_chosen(caller, transaction, &receiver.id, receiver.url.as_deref()).await?;
    }
    if let Some(wanted) = wanted_rate {
        rate::set(caller, transaction, &receiver.id, wanted).await?;
    }
    action.write::<K>(transaction, &receiver.id, caller.author()).await?;
    Ok(changed)
}

/// Holds the receiver. The backlog of a customer's own hold expires.
pub(crate) async fn hold(
    caller: &Caller,
    transaction: &mut PgConnection,
    receiver: &VisibleReceiver,
) -> Result<(), ActionError> {
    let kind = if caller.customer().is_some() { HoldKind::Customer } else { HoldKind::Operator };
    queue::hold_with_kind(transaction, &receiver.channel, &receiver.id, kind, caller.author()).await?;
    Ok(())
}

pub(crate) async fn release<K: ManagedKind>(
    caller: &Caller,
    transaction: &mut PgConnection,
    receiver: &VisibleReceiver,
) -> Result<(), ActionError> {
    let may_end_hold = checks::check_no_operator_hold(caller, transaction, receiver).await?;
    if may_end_hold {
        receivers::release(&K::default(), transaction, receiver, caller.author()).await?;
    }
    Ok(())
}

/// Removes a receiver. This runs its own transactions, because it cancels a long backlog in batches.
pub(crate) async fn remove<K: ManagedKind>(caller: &Caller, id: &str) -> Result<(), ActionError> {
    let mut connection = caller.connect().await?;
    let receiver = find_removable::<K>(caller, &mut connection, id).await?;
    receivers::cancel_excess_backlog(&mut connection, &receiver, Reason::ReceiverRemoved).await?;
    drop(connection);
    // The removal holds ordering keys while it waits for the receiver's row, so it could deadlock with a host.
    let mut transaction = caller.begin_with_short_lock_timeout().await?;
    let receiver = find_removable::<K>(caller, &mut transaction, id).await?;
    let operator_rate = rate::read_operator_rate(caller, &mut transaction, &receiver.id).await?;
    receivers::remove(&K::default(), &mut transaction, &receiver, caller.author()).await?;
    if let Some(operator_rate) = operator_rate {
        rate::store_for_inheritance(caller, &mut transaction, &receiver.id, operator_rate).await?;
    }
    Ok(transaction.commit().await?)
}

async fn find_removable<K: ManagedKind>(
    caller: &Caller,
    connection: &mut PgConnection,
    id: &str,
) -> Result<VisibleReceiver, ActionError> {
    let receiver = find::<K>(caller, connection, id).await?;
    // The lock is given up again, because a removal locks deliveries before holds.
    let mut check = connection.begin().await?;
    checks::check_can_remove(caller, &mut check, &receiver).await?;
    check.rollback().await?;
    Ok(receiver)
}
