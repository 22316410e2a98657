//! Verifies addresses through a link that is mailed to them.

use sqlx::{Connection, PgConnection};

use super::accounts::lock_active_account;
use super::action_result::{ActError, Acted, Missing};
use super::addresses::{lock_address, primary, set_primary};
use super::{AccountId, AddressId, VerificationRequested};
use crate::host::recorder::Recorder;
use crate::identity::directory::TokenDigest;
use crate::identity::link_keys::LinkKeys;
use crate::queue::pooler::statement;

/// Requests a verification link to `address`. A repeated request sends the same link, unless the first link key changed
/// in between.
///
/// # Errors
/// The address does not exist or is already verified, the account is not active, or the database failed.
pub async fn request_verification(
    connection: &mut PgConnection,
    recorder: &Recorder,
    keys: &LinkKeys,
    address: AddressId,
) -> Result<Acted<()>, ActError> {
    let found = lock_address(connection, address).await?;
    lock_active_account(connection, found.account_id).await?;
    if found.verified_at.is_some() {
        return Err(ActError::AlreadyVerified);
    }
    statement::query("update postrider_identity.email_addresses set verification_digest = $2 where id = $1")
        .bind(address)
        .bind(keys.verification_token(address).digest().0)
        .execute(&mut *connection)
        .await?;
    let event = VerificationRequested { account: found.account_id, address };
    Ok(Acted::new((), vec![recorder.for_reference_domain().record(connection, &event).await?]))
}

/// An address that was verified by its link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Verified {
    /// The account that has the address.
    pub account: AccountId,
    /// The verified address.
    pub address: AddressId,
    /// True if the address became the primary one, because the account had none.
    pub made_primary: bool,
    /// True if the address was already verified, because the link was followed before.
    pub again: bool,
}

/// Verifies the address whose link has this token. The account's first verified address becomes its primary one.
/// Following the same link again changes nothing.
///
/// # Errors
/// The token belongs to no link, or to an address that was removed or replaced; the account is not active; another
/// account has verified the same address; or the database failed.
pub async fn verify_address(connection: &mut PgConnection, token: &str) -> Result<Verified, ActError> {
    let find = "select e.id from postrider_identity.email_addresses e where e.verification_digest = $1";
    let digest = TokenDigest::of_text(token);
    let address: Option<AddressId> =
        statement::query_scalar(find).bind(digest.0).fetch_optional(&mut *connection).await?;
    let address = address.ok_or(ActError::NoSuch(Missing::Link))?;
    let found = lock_address(connection, address).await.map_err(|error| match error {
        ActError::NoSuch(_) => ActError::NoSuch(Missing::Link),
        other => other,
    })?;
    let account = found.account_id;
    lock_active_account(connection, account).await?;
    if found.verified_at.is_some() {
        return Ok(Verified { account, address, made_primary: false, again: true });
    }
    mark_verified(connection, address).await?;
    let made_primary = primary(connection, account).await?.is_none();
    if made_primary {
        set_primary(connection, account, address).await?;
    }
    Ok(Verified { account, address, made_primary, again: false })
}

/// Marks the address as verified. If another account is verifying the same address now, this waits for that
/// transaction. The savepoint catches a refusal, so the caller's transaction can continue.
async fn mark_verified(connection: &mut PgConnection, address: AddressId) -> Result<(), ActError> {
    let mut savepoint = Connection::begin(connection).await?;
    let noted = statement::query(
        "update postrider_identity.email_addresses set verified_at = pg_catalog.statement_timestamp() where id = $1",
    )
    .bind(address)
    .execute(&mut *savepoint)
    .await;
    match noted {
        Ok(_) => Ok(savepoint.commit().await?),
        Err(error) if is_address_taken(&error) => {
            savepoint.rollback().await?;
            Err(ActError::AddressTaken)
        }
        Err(error) => Err(error.into()),
    }
}

fn is_address_taken(error: &sqlx::Error) -> bool {
    let constraint = error.as_database_error().and_then(|error| error.constraint());
    constraint == Some("email_addresses_one_owner")
}
