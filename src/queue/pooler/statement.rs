//! Builds the statements that run in a host's transaction, with or without a name.
//!
//! sqlx names a prepared statement by its number in the connection. Behind a pooler in transaction mode, that name can
//! lead to another client's statement. An unnamed statement is safe inside a transaction, and costs a round trip and a
//! plan each time.

use std::sync::atomic::{AtomicBool, Ordering};

use sqlx::postgres::{PgArguments, PgRow};
use sqlx::query::{Query, QueryAs, QueryScalar};
use sqlx::{FromRow, Postgres, SqlSafeStr};

/// A setting of the process, because many of these statements get nothing but the host's connection.
static USE_UNNAMED_STATEMENTS: AtomicBool = AtomicBool::new(false);

/// Lets this process record through a pooler in transaction mode. Call it once, before the first recording.
///
/// From then on, recording prepares no named statement, which costs one more round trip for each statement. Record only
/// inside a transaction. The actors, migrations and operators' commands still need connections that keep their
/// sessions.
pub fn record_through_transaction_pool() {
    USE_UNNAMED_STATEMENTS.store(true, Ordering::Relaxed);
}

/// Whether a statement on a host's connection may be kept under a name.
pub(crate) fn can_use_named_statements() -> bool {
    !USE_UNNAMED_STATEMENTS.load(Ordering::Relaxed)
}

pub(crate) fn query<'q>(sql: impl SqlSafeStr) -> Query<'q, Postgres, PgArguments> {
    sqlx::query(sql).persistent(can_use_named_statements())
}

pub(crate) fn query_as<'q, O>(sql: impl SqlSafeStr) -> QueryAs<'q, Postgres, O, PgArguments>
where
    O: for<'r> FromRow<'r, PgRow>,
{
    sqlx::query_as(sql).persistent(can_use_named_statements())
}

pub(crate) fn query_scalar<'q, O>(sql: impl SqlSafeStr) -> QueryScalar<'q, Postgres, O, PgArguments>
where
    (O,): for<'r> FromRow<'r, PgRow>,
{
    sqlx::query_scalar(sql).persistent(can_use_named_statements())
}
