//! Secures accounts after a possible break-in.

use sqlx::PgConnection;

use super::accounts::lock_account;
use super::action_result::{ActError, Acted};
use super::notify::notify;
use super::recovery::cancel_open_recoveries;
use super::sessions::{Sessions, revoke_sessions};
use super::{AccountId, NotificationId};
use crate::host::recorder::Recorder;
use crate::identity::directory::events::RevokedBy;
use crate::identity::directory::{Notice, SecuringStep};

/// Ends every session of the account, cancels its recoveries and sends a notice of these steps to every verified
/// address. `more` lists further steps that the host took in the same transaction.
///
/// # Errors
/// The account does not exist, or the database failed.
pub async fn secure_account(
    connection: &mut PgConnection,
    recorder: &Recorder,
    account: AccountId,
    more: &[SecuringStep],
) -> Result<Acted<NotificationId>, ActError> {
    lock_account(connection, account).await?;
    let which = Sessions::OfAccount(account);
    let revoked = revoke_sessions(connection, recorder, which, RevokedBy::Security).await?;
    let mut done = vec![SecuringStep::SessionsEnded];
    if cancel_open_recoveries(connection, account).await? > 0 {
        done.push(SecuringStep::RecoveriesCancelled);
    }
    done.extend(more.iter().filter(|step| !done.contains(step)).copied().collect::<Vec<_>>());
    let notice = Notice::AccountSecured { done };
    let notified = notify(connection, recorder, account, &notice).await?;
    let mut recorded = revoked.into_recorded();
    recorded.extend(notified.recorded);
    Ok(Acted::new(notified.value, recorded))
}
