//! Disables accounts and enables them again.

use sqlx::PgConnection;

use super::AccountId;
use super::accounts::{AccountState, set_state};
use super::action_result::{ActError, Acted};
use super::sessions::{Sessions, revoke_sessions};
use crate::host::recorder::Recorder;
use crate::identity::directory::events::{AccountChanged, AccountDisabled, AccountEnabled, RevokedBy};
use crate::identity::directory::signals::AccountDisabledReason;

/// Disables an account and ends its sessions in the caller's transaction. Returns true if the account was not disabled
/// before. Receivers of security events learn of both.
///
/// # Errors
/// The account does not exist, or the database failed.
pub async fn disable_account(
    connection: &mut PgConnection,
    recorder: &Recorder,
    account: AccountId,
    reason: Option<AccountDisabledReason>,
) -> Result<Acted<bool>, ActError> {
    let changed = set_state(connection, account, AccountState::Disabled).await?;
    let which = Sessions::OfAccount(account);
    let revoked = revoke_sessions(connection, recorder, which, RevokedBy::Administrator).await?;
    let mut recorded = revoked.into_recorded();
    if changed {
        recorded.push(recorder.for_reference_domain().record(connection, &AccountDisabled { account, reason }).await?);
    }
    Ok(Acted::new(changed, recorded))
}

/// Enables an account in the caller's transaction. Returns true if the account was not active before. Receivers of
/// security events and the systems that the account was provisioned to learn of it.
///
/// # Errors
/// The account does not exist, or the database failed.
pub async fn enable_account(
    connection: &mut PgConnection,
    recorder: &Recorder,
    account: AccountId,
) -> Result<Acted<bool>, ActError> {
    let changed = set_state(connection, account, AccountState::Active).await?;
    let mut recorded = Vec::new();
    if changed {
        recorded.push(recorder.for_reference_domain().record(connection, &AccountEnabled { account }).await?);
        recorded.push(recorder.for_reference_domain().record(connection, &AccountChanged { account }).await?);
    }
    Ok(Acted::new(changed, recorded))
}
