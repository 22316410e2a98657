//! Secures accounts after a possible break-in.

use sqlx::PgConnection;

use super::accounts::lock_any;
use super::acts::{ActError, Acted};
use super::notify::notify;
use super::recovery::cancel_open;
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
    lock_any(connection, account).await?;
    let which = Sessions::OfAccount(account);
    let revoked = revoke_sessions(connection, recorder, which, RevokedBy::Security).await?;
    let mut done = vec![SecuringStep::SessionsEnded];
    if cancel_open(connection, account).await? > 0 {
        done.push(SecuringStep::RecoveriesCancelled);
    }
    done.extend(more.iter().filter(|step| !done.contains(step)).copied().collect::<Vec<_>>());
    let notice = Notice::AccountSecured { done };
    let told = notify(connection, recorder, account, &notice).await?;
    let mut recorded = revoked.into_recorded();
    recorded.extend(told.recorded);
    Ok(Acted::new(told.value, recorded))
}
