//! Adds e-mail addresses to accounts, chooses the primary one and looks addresses up.

use chrono::{DateTime, Utc};
use sqlx::PgConnection;

use super::accounts::{lock_account, lock_active_account};
use super::action_result::{ActError, Acted, Missing};
use super::notify::{self, AddressSelection};
use super::recovery::cancel_open_recoveries;
use super::{AccountId, AddressId};
use crate::host::recorder::Recorder;
use crate::identity::directory::Notice;
use crate::identity::email_address::EmailAddress;
use crate::queue::pooler::statement;

/// An address that an account has and that was not removed.
#[derive(Clone, PartialEq, Eq, sqlx::FromRow)]
pub struct Address {
    /// The id of the address.
    pub id: AddressId,
    /// The account that has the address.
    pub account_id: AccountId,
    /// The address itself.
    pub address: String,
    /// True for the address that receives recovery links and announcements. It is always verified.
    pub is_primary: bool,
    /// When it was verified.
    pub verified_at: Option<DateTime<Utc>>,
}

impl std::fmt::Debug for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Address").field("id", &self.id).field("is_primary", &self.is_primary).finish_non_exhaustive()
    }
}

/// Adds an unverified address to an account. If the account has a primary address, a notice goes there.
///
/// Another account may have the same address. The first account that verifies it through the mailed link keeps it,
/// because only a person who reads the mail can follow that link.
///
/// # Errors
/// The account does not exist or is not active, the text is not an address, the account already has the address, or the
/// database failed.
pub async fn add_address(
    connection: &mut PgConnection,
    recorder: &Recorder,
    account: AccountId,
    address: &str,
) -> Result<Acted<AddressId>, ActError> {
    let (_, address) = EmailAddress::parse_with_name(address)?;
    lock_active_account(connection, account).await?;
    let id = insert(connection, account, &address).await?;
    let has_primary = primary(connection, account).await?.is_some();
    let recorded = match has_primary {
        true => {
            notify::write_notification(connection, recorder, account, &Notice::AddressAdded, AddressSelection::Primary)
                .await?
                .recorded
        }
        false => Vec::new(),
    };
    Ok(Acted::new(id, recorded))
}

/// Inserts an address. An account can have an address only once, and upper and lower case count as the same.
pub(super) async fn insert(
    connection: &mut PgConnection,
    account: AccountId,
    address: &EmailAddress,
) -> Result<AddressId, ActError> {
    let id = AddressId::generate();
    let inserted = statement::query(
        "insert into postrider_identity.email_addresses (id, account_id, address) values ($1, $2, $3)
             on conflict (account_id, pg_catalog.lower(address)) where removed_at is null do nothing",
    )
    .bind(id)
    .bind(account)
    .bind(address.to_string())
    .execute(connection)
    .await?;
    if inserted.rows_affected() == 1 { Ok(id) } else { Err(ActError::AlreadyThere) }
}

/// Makes a verified address the primary one. Recovery links that were sent to the old primary address stop working.
///
/// # Errors
/// The address does not exist or is not verified, or the database failed.
pub async fn make_primary(connection: &mut PgConnection, address: AddressId) -> Result<(), ActError> {
    let found = lock_address(connection, address).await?;
    if found.verified_at.is_none() {
        return Err(ActError::NotVerified);
    }
    if found.is_primary {
        return Ok(());
    }
    set_primary(connection, found.account_id, address).await.map_err(ActError::Database)
}

/// Changes the primary address and cancels open recoveries, whose links went to the old one. The old address loses the
/// mark first, because a unique index allows one primary address for each account.
pub(super) async fn set_primary(
    connection: &mut PgConnection,
    account: AccountId,
    address: AddressId,
) -> Result<(), sqlx::Error> {
    cancel_open_recoveries(connection, account).await?;
    for statement in [
        "update postrider_identity.email_addresses set is_primary = false
          where account_id = $1 and is_primary and id <> $2",
        "update postrider_identity.email_addresses set is_primary = true where account_id = $1 and id = $2",
    ] {
        statement::query(statement).bind(account).bind(address).execute(&mut *connection).await?;
    }
    Ok(())
}

/// Returns the id of the account's primary address.
///
/// # Errors
/// The database failed.
pub async fn primary(connection: &mut PgConnection, account: AccountId) -> Result<Option<AddressId>, sqlx::Error> {
    statement::query_scalar(
        "select e.id from postrider_identity.email_addresses e where e.account_id = $1 and e.is_primary",
    )
    .bind(account)
    .fetch_optional(connection)
    .await
}

/// Returns the account's current addresses, the primary one first.
///
/// # Errors
/// The database failed.
pub async fn addresses(connection: &mut PgConnection, account: AccountId) -> Result<Vec<Address>, sqlx::Error> {
    statement::query_as(
        "select e.id, e.account_id, e.address, e.is_primary, e.verified_at
           from postrider_identity.email_addresses e
          where e.account_id = $1 and e.removed_at is null
          order by e.is_primary desc, e.id",
    )
    .bind(account)
    .fetch_all(connection)
    .await
}

/// Locks the account that has the address, then reads the address. The result therefore includes earlier changes by
/// other transactions, and no transaction can change the address until the caller's ends.
pub(super) async fn lock_address(connection: &mut PgConnection, address: AddressId) -> Result<Address, ActError> {
    let find = "select e.account_id from postrider_identity.email_addresses e where e.id = $1";
    let account: Option<AccountId> =
        statement::query_scalar(find).bind(address).fetch_optional(&mut *connection).await?;
    let account = account.ok_or(ActError::NoSuch(Missing::Address))?;
    lock_account(connection, account).await?;
    let found = addresses(connection, account).await?.into_iter().find(|found| found.id == address);
    found.ok_or(ActError::NoSuch(Missing::Address))
}
