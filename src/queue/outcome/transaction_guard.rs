//! Guards a transaction that Postrider begins and a host writes in. Only Postrider may end it, and only if no statement
//! in it failed.
//!
//! A host may run `begin` and `commit` as plain SQL for a transaction of its own, or may catch the error of a statement
//! and go on. PostgreSQL would then commit half of the work, or report no error for a commit that wrote nothing. A
//! cursor `with hold` prevents both. PostgreSQL runs the cursor's query at the commit, and the query is written to
//! fail. So a commit succeeds only after Postrider has closed the cursor. Closing the cursor fails if a statement has
//! failed, or if the host has ended the transaction.

use sqlx::PgConnection;

use crate::model::sqlstate::has_code;

/// The limits are longer than any of the host's statements should take, and within the time that is kept for sending
/// and recording. The query is not a constant, or it would fail here.
const OPEN_SQL: &str = "set local statement_timeout = '2s'; set local lock_timeout = '1s';
    declare postrider_ends_this_transaction no scroll cursor with hold for
     select ('only Postrider ends this transaction: use a savepoint instead of commit' || left(current_setting('server_version'), 0))::integer";
const CLOSE_SQL: &str = "close postrider_ends_this_transaction";

/// The reason why a transaction was not committed. Nothing that was written in it is stored.
#[derive(Debug, thiserror::Error)]
pub(in crate::queue) enum TransactionGuardError {
    #[error("a statement in the effect failed, but the effect did not return the error: nothing was stored")]
    FailedInside(#[source] sqlx::Error),
    #[error(
        "the effect ended Postrider's transaction with `commit` or `rollback`: use a savepoint, such as sqlx's `connection.begin()`"
    )]
    EndedInside(#[source] sqlx::Error),
}

/// Opens the guard. Call it before the host writes.
pub(in crate::queue) async fn open(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    sqlx::raw_sql(OPEN_SQL).execute(connection).await.map(drop)
}

/// Closes the guard. Call it after the host has written and before the commit. The outer error is the connection's.
pub(in crate::queue) async fn close(
    connection: &mut PgConnection,
) -> Result<Result<(), TransactionGuardError>, sqlx::Error> {
    match sqlx::raw_sql(CLOSE_SQL).execute(connection).await {
        Ok(_) => Ok(Ok(())),
        Err(error) if has_code(&error, &["25P02"]) => Ok(Err(TransactionGuardError::FailedInside(error))),
        Err(error) if has_code(&error, &["34000"]) => Ok(Err(TransactionGuardError::EndedInside(error))),
        Err(error) => Err(error),
    }
}
