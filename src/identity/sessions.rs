//! Begins sessions, ends them early, and notes the clients that have tokens from them.

use sqlx::PgConnection;

use super::{AccountId, SessionId};
use crate::host::recorder::{RecordError, Recorded, Recorder};
use crate::identity::directory::events::{RevokedBy, SessionRevoked};
use crate::queue::pooler::statement;

/// The sessions to revoke.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sessions {
    /// One session.
    One(SessionId),
    /// Every session of the account.
    OfAccount(AccountId),
    /// Every session of the account except this one.
    OfAccountExcept(AccountId, SessionId),
}

/// The reason that sessions could not be revoked. Roll the transaction back.
#[derive(Debug, thiserror::Error)]
pub enum RevokeError {
    /// The database failed.
    #[error("database error")]
    Database(#[from] sqlx::Error),
    /// An event could not be recorded.
    #[error(transparent)]
    Record(#[from] RecordError),
}

/// Sessions that end when the caller's transaction commits.
#[derive(Debug, Default)]
#[must_use = "call committed() after the commit, so that clients are told at once"]
pub struct Revoked {
    sessions: Vec<Recorded>,
    /// Events that the same call recorded besides the ended sessions.
    others: Vec<Recorded>,
}

impl Revoked {
    /// Returns the number of sessions that end.
    pub fn sessions(&self) -> usize {
        self.sessions.len()
    }

    /// Returns the number of clients that will be notified.
    pub fn deliveries(&self) -> usize {
        self.sessions.iter().map(|recorded| recorded.deliveries.len()).sum()
    }

    /// Call this after the commit, so that clients are notified at once.
    pub fn committed(self) {
        self.into_recorded().into_iter().for_each(Recorded::committed);
    }

    pub(super) fn into_recorded(self) -> Vec<Recorded> {
        self.sessions.into_iter().chain(self.others).collect()
    }

    pub(super) fn with_event(mut self, recorded: Recorded) -> Self {
        self.others.push(recorded);
        self
    }
}

/// Ends sessions early. No other function does so. Records one [`SessionRevoked`] in the caller's transaction for each
/// session that was not revoked before.
///
/// # Errors
/// An event could not be recorded, or the database failed.
pub async fn revoke_sessions(
    connection: &mut PgConnection,
    recorder: &Recorder,
    which: Sessions,
    by: RevokedBy,
) -> Result<Revoked, RevokeError> {
    let (session, account, except) = match which {
        Sessions::One(session) => (Some(session), None, None),
        Sessions::OfAccount(account) => (None, Some(account), None),
        Sessions::OfAccountExcept(account, session) => (None, Some(account), Some(session)),
    };

    let ended: Vec<(SessionId, AccountId)> = statement::query_as(
        "update postrider_identity.sessions s
            set revoked_at = pg_catalog.statement_timestamp(), revoked_by = $4
          where s.revoked_at is null
            and (s.id = $1 or (s.account_id = $2 and s.id is distinct from $3))
      returning s.id, s.account_id",
    )
    .bind(session)
    .bind(account)
    .bind(except)
    .bind(by.as_str())
    .fetch_all(&mut *connection)
    .await?;

    let mut revoked = Revoked::default();
    for (session, account) in ended {
        let event = SessionRevoked { session, account, by };
        revoked.sessions.push(recorder.record(connection, &event).await?);
    }
    Ok(revoked)
}

/// Begins a session.
///
/// # Errors
/// The account does not exist, or the database failed.
pub async fn create_session(connection: &mut PgConnection, account: AccountId) -> Result<SessionId, sqlx::Error> {
    let session = SessionId::generate();
    statement::query("insert into postrider_identity.sessions (id, account_id) values ($1, $2)")
        .bind(session)
        .bind(account)
        .execute(connection)
        .await?;
    Ok(session)
}

/// Stores the SHA-256 digest of a new authorization code.
///
/// # Errors
/// The client or the session does not exist, or the database failed.
pub async fn issue_code(
    connection: &mut PgConnection,
    code_digest: &[u8],
    client_id: &str,
    session: SessionId,
) -> Result<(), sqlx::Error> {
    statement::query(
        "insert into postrider_identity.oidc_authorization_codes (code_digest, client_id, session_id) values ($1, $2, $3)",
    )
    .bind(code_digest)
    .bind(client_id)
    .bind(session)
    .execute(connection)
    .await?;
    Ok(())
}

/// Redeems an authorization code. Returns true if the code exists and was not redeemed before. A trigger then notes
/// that the client has tokens from the session.
///
/// # Errors
/// The database failed.
pub async fn redeem_code(connection: &mut PgConnection, code_digest: &[u8]) -> Result<bool, sqlx::Error> {
    let redeemed = statement::query(
        "update postrider_identity.oidc_authorization_codes set redeemed_at = pg_catalog.statement_timestamp()
          where code_digest = $1 and redeemed_at is null",
    )
    .bind(code_digest)
    .execute(connection)
    .await?;
    Ok(redeemed.rows_affected() == 1)
}
