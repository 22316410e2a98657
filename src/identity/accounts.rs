//! Creates accounts and changes their state.

use sqlx::PgConnection;

use super::AccountId;
use super::action_result::{ActError, Missing};
use crate::queue::pooler::statement;

/// The state of an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AccountState {
    /// The account is in use.
    Active,
    /// An administrator disabled the account.
    Disabled,
    /// The account's owner closed it. It is purged later.
    Closed,
}

impl AccountState {
    /// Returns the state as rows store it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Disabled => "disabled",
            Self::Closed => "closed",
        }
    }
}

/// Creates an active account.
///
/// # Errors
/// The handle is taken, or the database failed.
pub async fn create_account(connection: &mut PgConnection, handle: &str) -> Result<AccountId, sqlx::Error> {
    let account = AccountId::generate();
    statement::query("insert into postrider_identity.accounts (id, handle) values ($1, $2)")
        .bind(account)
        .bind(handle)
        .execute(connection)
        .await?;
    Ok(account)
}

/// Sets the state of an account. Returns true if the state changed.
///
/// An account that is not active receives no links and no announcements. This function does not end the account's
/// sessions and records no messages. Call [`disable_account`](super::disable_account) or
/// [`enable_account`](super::enable_account) to do both, or [`revoke_sessions`](super::revoke_sessions) for the
/// sessions.
///
/// # Errors
/// The account does not exist, or the database failed.
pub async fn set_state(
    connection: &mut PgConnection,
    account: AccountId,
    state: AccountState,
) -> Result<bool, ActError> {
    let before = lock_account(connection, account).await?;
    statement::query("update postrider_identity.accounts set state = $2 where id = $1")
        .bind(account)
        .bind(state.as_str())
        .execute(connection)
        .await?;
    Ok(before != state.as_str())
}

/// Locks the account until the caller's transaction ends and returns its state. Callers lock the account before they
/// change anything that belongs to it.
pub(super) async fn lock_account(connection: &mut PgConnection, account: AccountId) -> Result<String, ActError> {
    statement::query_scalar("select a.state from postrider_identity.accounts a where a.id = $1 for no key update")
        .bind(account)
        .fetch_optional(connection)
        .await?
        .ok_or(ActError::NoSuch(Missing::Account))
}

/// Locks the account like [`lock_account`] and returns an error if it is not active.
pub(super) async fn lock_active_account(connection: &mut PgConnection, account: AccountId) -> Result<(), ActError> {
    if lock_account(connection, account).await? == AccountState::Active.as_str() {
        Ok(())
    } else {
        Err(ActError::NotActive)
    }
}
