//! Undoes the rows of an event that is refused halfway, and leaves the host's transaction usable.

use sqlx::{Connection, PgConnection, PgTransaction};

use crate::model::event::RecordError;
use crate::model::sqlstate::has_code;

/// SQLSTATE `no_active_sql_transaction`.
const NO_TRANSACTION_SQLSTATE: &str = "25P01";

/// sqlx does not know of a transaction that the host began with a statement, and its `begin` and `commit` would end
/// that one. So the server says whether there is one.
pub(crate) enum Savepoint<'a> {
    InHostTransaction(&'a mut PgConnection),
    OwnTransaction(PgTransaction<'a>),
}

impl<'a> Savepoint<'a> {
    pub(crate) async fn begin(connection: &'a mut PgConnection) -> Result<Self, sqlx::Error> {
        match sqlx::raw_sql("savepoint postrider_record").execute(&mut *connection).await {
            Ok(_) => Ok(Self::InHostTransaction(connection)),
            Err(error) if has_code(&error, &[NO_TRANSACTION_SQLSTATE]) => {
                Ok(Self::OwnTransaction(connection.begin().await?))
            }
            Err(error) => Err(error),
        }
    }

    pub(crate) fn connection(&mut self) -> &mut PgConnection {
        match self {
            Self::InHostTransaction(connection) => connection,
            Self::OwnTransaction(transaction) => transaction,
        }
    }

    /// Keeps the rows if `recorded` is no error.
    pub(crate) async fn finish<T>(self, recorded: Result<T, RecordError>) -> Result<T, RecordError> {
        match (self, &recorded) {
            (Self::OwnTransaction(transaction), Ok(_)) => transaction.commit().await?,
            // Dropping it rolls it back.
            (Self::OwnTransaction(_), Err(_)) => {}
            // The host's transaction stays failed, so that its change cannot commit without the event.
            (Self::InHostTransaction(_), Err(RecordError::Database(sqlx::Error::Database(_)))) => {}
            (Self::InHostTransaction(connection), _) => {
                let end = match recorded {
                    Ok(_) => "release postrider_record",
                    Err(_) => "rollback to postrider_record; release postrider_record",
                };
                sqlx::raw_sql(end).execute(connection).await?;
            }
        }
        recorded
    }
}
