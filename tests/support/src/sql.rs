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

/// Statements that put a view in the place of a table. Each query with `words` in its text then advances the sequence
/// `public.reads`, and runs the PL/pgSQL of `action`.
pub fn intercept_reads(table: &str, words: &str, action: &str) -> String {
    let schema = table.split('.').next().unwrap();
    format!(
        "create sequence public.reads;
         create function public.intercept() returns boolean language plpgsql security definer as $$
         begin
             if strpos(current_query(), '{words}') > 0 then
                 perform nextval('public.reads');
                 {action};
             end if;
             return true;
         end $$;
         grant execute on function public.intercept to public;
         alter table {table} rename to intercepted;
         create view {table} as select *, xmin from {schema}.intercepted where (select public.intercept());
         grant all on {table} to public;"
    )
}
