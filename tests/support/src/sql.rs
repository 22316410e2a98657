//! Runs SQL without parameters on a connection. [`TestDatabase`](crate::TestDatabase) has the same calls for its pool.

use sqlx::{AssertSqlSafe, Decode, PgConnection, Postgres, Type};

/// Runs one or more statements, and panics if one fails.
pub async fn execute(connection: &mut PgConnection, statements: &str) {
    try_execute(connection, statements).await.unwrap_or_else(|error| panic!("{error:?}, in: {statements:.300}"));
}

pub async fn try_execute(connection: &mut PgConnection, statements: &str) -> sqlx::Result<()> {
    sqlx::raw_sql(AssertSqlSafe(statements)).execute(connection).await.map(drop)
}

/// Reads the first column of the first row, and panics if there is no row.
pub async fn scalar<T>(connection: &mut PgConnection, query: &str) -> T
where
    T: for<'r> Decode<'r, Postgres> + Type<Postgres> + Send + Unpin,
{
    let value = sqlx::query_scalar(AssertSqlSafe(query)).fetch_one(connection).await;
    value.unwrap_or_else(|error| panic!("{error:?}, in: {query:.300}"))
}
