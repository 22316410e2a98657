//! Writes notifications to an account's inbox and chooses the addresses that they are mailed to.

use sqlx::PgConnection;

use super::action_result::{ActError, Acted, Missing};
use super::notice::encode_notice;
use super::{AccountId, AddressId, NotificationId, Notified, credentials};
use crate::host::recorder::Recorder;
use crate::identity::directory::Notice;
use crate::queue::pooler::statement;

/// The addresses of an account that a notification is mailed to.
#[derive(Debug, Clone, Copy)]
pub(super) enum AddressSelection {
    /// Every verified address.
    Verified,
    /// The primary address.
    Primary,
    /// This address, even if it was removed.
    One(AddressId),
    /// No address.
    Nobody,
}

/// Writes `notice` to the account's inbox and records its e-mails, at most one for each address.
///
/// A notice that the account was secured or recovered goes to every verified address. Every other notice goes to the
/// primary address. If the account has no such address, the notice is only in the inbox.
///
/// # Errors
/// The account does not exist, the notice is about a removed or replaced address (the removal writes it itself), or the
/// database failed.
pub async fn notify(
    connection: &mut PgConnection,
    recorder: &Recorder,
    account: AccountId,
    notice: &Notice,
) -> Result<Acted<NotificationId>, ActError> {
    let to = match notice {
        Notice::AccountSecured { .. } | Notice::AccountRecovered { .. } => AddressSelection::Verified,
        Notice::AddressRemoved | Notice::AddressReplaced => return Err(ActError::OfAnAct),
        Notice::AddressAdded
        | Notice::PasskeyAdded { .. }
        | Notice::PasskeyRemoved { .. }
        | Notice::NewSignIn { .. }
        | Notice::Alert { .. } => AddressSelection::Primary,
    };
    write_notification(connection, recorder, account, notice, to).await
}

pub(super) async fn write_notification(
    connection: &mut PgConnection,
    recorder: &Recorder,
    account: AccountId,
    notice: &Notice,
    to: AddressSelection,
) -> Result<Acted<NotificationId>, ActError> {
    let notification = NotificationId::generate();
    let (kind, facts) = encode_notice(notice);
    let written = statement::query(
        "insert into postrider_identity.notifications (id, account_id, kind, facts)
         select $1, a.id, $3, $4 from postrider_identity.accounts a where a.id = $2",
    )
    .bind(notification)
    .bind(account)
    .bind(kind)
    .bind(facts)
    .execute(&mut *connection)
    .await?;
    if written.rows_affected() == 0 {
        return Err(ActError::NoSuch(Missing::Account));
    }

    insert_addressees(connection, account, notification, to).await?;
    let mut recorded = vec![recorder.record(connection, &Notified { account, notification }).await?];
    if let Some(changed) = credentials::change_from_notice(account, notice) {
        recorded.push(recorder.record(connection, &changed).await?);
    }
    Ok(Acted::new(notification, recorded))
}

async fn insert_addressees(
    connection: &mut PgConnection,
    account: AccountId,
    notification: NotificationId,
    to: AddressSelection,
) -> Result<(), sqlx::Error> {
    let (single_address, primary_only) = match to {
        AddressSelection::Verified => (None, false),
        AddressSelection::Primary => (None, true),
        AddressSelection::One(address) => (Some(address), false),
        AddressSelection::Nobody => return Ok(()),
    };
    statement::query(
        "insert into postrider_identity.notification_addressees (notification_id, address_id)
         select $1, e.id from postrider_identity.email_addresses e
          where e.account_id = $2
            and case when $3::uuid is not null then e.id = $3
                     when $4 then e.is_primary
                     else e.verified_at is not null and e.removed_at is null end",
    )
    .bind(notification)
    .bind(account)
    .bind(single_address)
    .bind(primary_only)
    .execute(connection)
    .await?;
    Ok(())
}
