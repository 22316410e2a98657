//! Removes an address or replaces it with another.

use sqlx::PgConnection;

use super::AddressId;
use super::accounts::lock_active_account;
use super::action_result::{ActError, Acted};
use super::addresses::{Address, insert, lock_address};
use super::notify::{self, AddressSelection};
use super::recovery::cancel_open_recoveries;
use crate::host::recorder::{Recorded, Recorder};
use crate::identity::directory::Notice;
use crate::identity::email_address::EmailAddress;
use crate::queue::pooler::statement;

/// Removes an address. The primary address cannot be removed.
///
/// A verified address receives a notice of its removal. An address that was never verified receives none, because it
/// may belong to a stranger.
///
/// # Errors
/// The address does not exist or is the primary one, or the database failed.
pub async fn remove_address(
    connection: &mut PgConnection,
    recorder: &Recorder,
    address: AddressId,
) -> Result<Acted<()>, ActError> {
    let found = lock_address(connection, address).await?;
    if found.is_primary {
        return Err(ActError::IsPrimary);
    }
    mark_removed(connection, address).await?;
    Ok(Acted::new((), notify_removed_address(connection, recorder, &found, &Notice::AddressRemoved).await?))
}

/// Replaces an address with a new one, which gets its own id and must be verified. The old address receives a notice
/// under the same rule as in [`remove_address`].
///
/// If the old address was the primary one, the account has no primary address until another is made primary or the new
/// one is verified. Recovery links that were sent to the old address stop working.
///
/// # Errors
/// The old address does not exist, the new text is not an address, the account already has the new address or is not
/// active, or the database failed.
pub async fn replace_address(
    connection: &mut PgConnection,
    recorder: &Recorder,
    old: AddressId,
    new: &str,
) -> Result<Acted<AddressId>, ActError> {
    let (_, new) = EmailAddress::parse_with_name(new)?;
    let found = lock_address(connection, old).await?;
    lock_active_account(connection, found.account_id).await?;
    let new = insert(connection, found.account_id, &new).await?;
    if found.is_primary {
        cancel_open_recoveries(connection, found.account_id).await?;
    }
    mark_removed(connection, old).await?;
    statement::query("update postrider_identity.email_addresses set replaced_by = $2 where id = $1")
        .bind(old)
        .bind(new)
        .execute(&mut *connection)
        .await?;
    Ok(Acted::new(new, notify_removed_address(connection, recorder, &found, &Notice::AddressReplaced).await?))
}

async fn mark_removed(connection: &mut PgConnection, address: AddressId) -> Result<(), sqlx::Error> {
    statement::query(
        "update postrider_identity.email_addresses set removed_at = pg_catalog.statement_timestamp(), is_primary = false
          where id = $1",
    )
    .bind(address)
    .execute(connection)
    .await?;
    Ok(())
}

async fn notify_removed_address(
    connection: &mut PgConnection,
    recorder: &Recorder,
    ended: &Address,
    notice: &Notice,
) -> Result<Vec<Recorded>, ActError> {
    let to = if ended.verified_at.is_some() { AddressSelection::One(ended.id) } else { AddressSelection::Nobody };
    Ok(notify::write_notification(connection, recorder, ended.account_id, notice, to).await?.recorded)
}
