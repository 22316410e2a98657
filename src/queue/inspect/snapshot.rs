//! A view reads a delivery, its reason and its attempts in separate statements. A sender may store an outcome between
//! two of them, and the view would show two states at once. So these statements share one snapshot.

use sqlx::{Connection, PgConnection, Postgres, Transaction};

/// The transaction locks no row, so it may pause for longer than those that change deliveries.
const BEGIN_SQL: &str =
    "begin isolation level repeatable read, read only; set local idle_in_transaction_session_timeout = '5s'";

/// Begins a read-only transaction. Each of its statements sees the database as the first one did.
///
/// Commit it before you render or print, because vacuum keeps every row that an open snapshot can see. Reads that may
/// fail, such as that of the receivers' names, belong after the commit too: an error aborts the transaction.
///
/// # Errors
/// The database failed, or the connection is already in a transaction.
pub async fn begin_snapshot(connection: &mut PgConnection) -> Result<Transaction<'_, Postgres>, sqlx::Error> {
    connection.begin_with(BEGIN_SQL).await
}
