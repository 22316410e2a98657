//! Recovers accounts through a link to their primary address.

use std::time::Duration;

use sqlx::PgConnection;

use super::accounts::{lock_account, lock_active_account};
use super::action_result::{ActError, Acted, Missing};
use super::addresses::primary;
use super::notify::notify;
use super::secure::secure_account;
use super::sessions::{Sessions, revoke_sessions};
use super::{AccountId, NotificationId, RecoveryId, RecoveryRequested};
use crate::host::recorder::Recorder;
use crate::identity::directory::Notice;
use crate::identity::directory::TokenDigest;
use crate::identity::directory::events::RevokedBy;
use crate::identity::link_keys::LinkKeys;
use crate::queue::interval;
use crate::queue::pooler::statement;

/// Requests a recovery link to the account's primary address. The link works for one hour and only while that address
/// is the primary one. Earlier links stop working.
///
/// # Errors
/// The account does not exist, is not active or has no primary address, or the database failed.
pub async fn request_recovery(
    connection: &mut PgConnection,
    recorder: &Recorder,
    keys: &LinkKeys,
    account: AccountId,
) -> Result<Acted<RecoveryId>, ActError> {
    lock_active_account(connection, account).await?;
    let address = primary(connection, account).await?.ok_or(ActError::NoPrimary)?;
    cancel_open_recoveries(connection, account).await?;
    let recovery = RecoveryId::generate();
    statement::query(
        "insert into postrider_identity.recoveries (id, account_id, address_id, token_digest) values ($1, $2, $3, $4)",
    )
    .bind(recovery)
    .bind(account)
    .bind(address)
    .bind(keys.recovery_token(recovery).digest().0)
    .execute(&mut *connection)
    .await?;
    let event = RecoveryRequested { account, recovery, address };
    Ok(Acted::new(recovery, vec![recorder.for_reference_domain().record(connection, &event).await?]))
}

/// A recovery that was used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Recovered {
    /// The recovered account.
    pub account: AccountId,
    /// The recovery that was used.
    pub recovery: RecoveryId,
    /// The number of sessions that ended.
    pub sessions: usize,
}

/// Uses the recovery whose link has this token. This is possible once.
///
/// Every session of the account ends, its other recoveries are cancelled, and every verified address receives a notice.
/// A passkey of the account can undo the recovery for the time `undoable_for`; pass `None` if the account has no
/// passkey.
///
/// # Errors
/// The token belongs to no link, or to a recovery that was used or cancelled, has expired, or went to an address that
/// is no longer the primary one; the account is not active; or the database failed.
pub async fn use_recovery(
    connection: &mut PgConnection,
    recorder: &Recorder,
    token: &str,
    undoable_for: Option<Duration>,
) -> Result<Acted<Recovered>, ActError> {
    let find_sql = "select r.id, r.account_id from postrider_identity.recoveries r where r.token_digest = $1";
    let digest = TokenDigest::of_text(token);
    let found: Option<(RecoveryId, AccountId)> =
        statement::query_as(find_sql).bind(digest.0).fetch_optional(&mut *connection).await?;
    let (recovery, account) = found.ok_or(ActError::NoSuch(Missing::Link))?;
    lock_active_account(connection, account).await?;

    let used = statement::query(
        "update postrider_identity.recoveries r
            set used_at = pg_catalog.statement_timestamp(), undo_until = pg_catalog.statement_timestamp() + $2
          where r.id = $1 and r.used_at is null and r.cancelled_at is null and r.expires_at > pg_catalog.statement_timestamp()
            and exists (select from postrider_identity.email_addresses e where e.id = r.address_id and e.is_primary)",
    )
    .bind(recovery)
    .bind(undoable_for.map(interval))
    .execute(&mut *connection)
    .await?;
    if used.rows_affected() == 0 {
        return Err(ActError::NoSuch(Missing::Recovery));
    }

    cancel_open_recoveries(connection, account).await?;
    let all_sessions = Sessions::OfAccount(account);
    let revoked = revoke_sessions(connection, recorder, all_sessions, RevokedBy::Security).await?;
    let sessions = revoked.sessions();
    let mut recorded = revoked.into_recorded();

    let notice = Notice::AccountRecovered { undoable: undoable_for.map(|_| recovery) };
    recorded.extend(notify(connection, recorder, account, &notice).await?.recorded);
    Ok(Acted::new(Recovered { account, recovery, sessions }, recorded))
}

/// Cancels an open recovery.
///
/// # Errors
/// The recovery does not exist, was used or cancelled, or has expired; or the database failed.
pub async fn cancel_recovery(connection: &mut PgConnection, recovery: RecoveryId) -> Result<(), ActError> {
    lock_account_of(connection, recovery).await?;
    let cancelled = statement::query(
        "update postrider_identity.recoveries set cancelled_at = pg_catalog.statement_timestamp()
          where id = $1 and used_at is null and cancelled_at is null and expires_at > pg_catalog.statement_timestamp()",
    )
    .bind(recovery)
    .execute(connection)
    .await?;
    if cancelled.rows_affected() == 1 { Ok(()) } else { Err(ActError::NoSuch(Missing::Recovery)) }
}

/// Undoes a recovery within the time that [`use_recovery`] allowed. This is possible once.
///
/// The function secures the account with [`secure_account`](super::secure_account), which ends the sessions that the
/// recovery opened and notifies every verified address. The caller must check that a passkey of the account approved
/// the request.
///
/// # Errors
/// The recovery does not exist or can no longer be undone, or the database failed.
pub async fn undo_recovery(
    connection: &mut PgConnection,
    recorder: &Recorder,
    recovery: RecoveryId,
) -> Result<Acted<NotificationId>, ActError> {
    let account = lock_account_of(connection, recovery).await?;
    let undone = statement::query(
        "update postrider_identity.recoveries set undo_until = pg_catalog.statement_timestamp()
          where id = $1 and undo_until > pg_catalog.statement_timestamp()",
    )
    .bind(recovery)
    .execute(&mut *connection)
    .await?;
    if undone.rows_affected() == 0 {
        return Err(ActError::NoSuch(Missing::Recovery));
    }
    secure_account(connection, recorder, account, &[]).await
}

async fn lock_account_of(connection: &mut PgConnection, recovery: RecoveryId) -> Result<AccountId, ActError> {
    let find = "select r.account_id from postrider_identity.recoveries r where r.id = $1";
    let account: Option<AccountId> =
        statement::query_scalar(find).bind(recovery).fetch_optional(&mut *connection).await?;
    let account = account.ok_or(ActError::NoSuch(Missing::Recovery))?;
    lock_account(connection, account).await?;
    Ok(account)
}

/// Cancels the account's open recoveries and returns their number. The caller has locked the account.
pub(super) async fn cancel_open_recoveries(
    connection: &mut PgConnection,
    account: AccountId,
) -> Result<u64, sqlx::Error> {
    let cancelled = statement::query(
        "update postrider_identity.recoveries set cancelled_at = pg_catalog.statement_timestamp()
          where account_id = $1 and used_at is null and cancelled_at is null and expires_at > pg_catalog.statement_timestamp()",
    )
    .bind(account)
    .execute(connection)
    .await?;
    Ok(cancelled.rows_affected())
}
