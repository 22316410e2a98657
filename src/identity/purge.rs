//! Purges accounts.

use sqlx::PgConnection;

use super::provisioning::lock_account_groups;
use super::sessions::{RevokeError, Revoked, Sessions, revoke_sessions};
use super::{AccountId, AccountPurged};
use crate::host::recorder::Recorder;
use crate::identity::directory::events::RevokedBy;
use crate::queue::pooler::statement;

/// Purges an account in the caller's transaction.
///
/// The function deletes the account with its addresses, sessions, recoveries, inbox and preferences. It notifies every
/// client that has tokens from its sessions, deletes the account in the systems that it was provisioned to, and deletes
/// its pending announcements.
///
/// E-mail deliveries stay. A link is no longer sent, because its recipient is gone. A notice still goes to the address
/// that its row copied: it says what happened to the account, and the address is deleted with the row.
/// `postrider.events` keeps the ids, and so do the deliveries and links that delete the account elsewhere.
///
/// # Errors
/// See [`revoke_sessions`].
pub async fn delete_account(
    connection: &mut PgConnection,
    recorder: &Recorder,
    account: AccountId,
) -> Result<Revoked, RevokeError> {
    // Lock the account first. This waits for an announcement that is being sent to it, which the deletion below then
    // finds, and no new session can begin.
    let exists = statement::query("select from postrider_identity.accounts a where a.id = $1 for update")
        .bind(account)
        .fetch_optional(&mut *connection)
        .await?
        .is_some();

    let sessions = Sessions::OfAccount(account);
    let revoked = revoke_sessions(connection, recorder, sessions, RevokedBy::AccountDeleted).await?;

    // The announcement channel also sends large mail, such as a last export of the account's data. Such mail stays.
    let erase_announcements = "select postrider.erase_deliveries(array(
         select d.id from postrider.deliveries d
          -- Planner hint: in a subquery, the function runs only once.
          where d.id = any ((select postrider.deliveries_of(channels => '{announcement}', owners => array[$1]))::uuid[])
            and d.ordering_key is null and not d.payload ? 'message'
          order by d.id
            for update))";
    statement::query(erase_announcements).bind(account.to_string()).execute(&mut *connection).await?;
    if !exists {
        return Ok(revoked);
    }

    let groups = lock_account_groups(connection, account).await?;
    // Recorded first, because a receiver of security events may know the account by its address.
    let purged = recorder.for_reference_domain().record(connection, &AccountPurged { account, groups }).await?;
    let delete = "delete from postrider_identity.accounts where id = $1";
    statement::query(delete).bind(account).execute(connection).await?;
    Ok(revoked.with_event(purged))
}
