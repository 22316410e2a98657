//! Turns a refusal into a `sqlx::Error`, for the calls that return that type.
//!
//! Hosts downcast such an error to `PgDatabaseError`, and sqlx builds that type only from a server's answer. So this
//! module has the server raise the refusal again, under a savepoint that keeps the host's transaction usable.

use postrider_actors::DeliveryId;
use sqlx::{AssertSqlSafe, PgConnection};

use super::refusal::{Refusal, SqlDiagnostics};
use super::savepoint::NO_TRANSACTION_SQLSTATE;
use super::statement::Statement;
use crate::model::sqlstate::has_code;

/// Runs the statement. A refusal is a [`sqlx::Error::Database`] that leaves the transaction usable.
pub(crate) async fn run_or_raise(
    connection: &mut PgConnection,
    statement: Result<Statement, Refusal>,
) -> Result<Vec<DeliveryId>, sqlx::Error> {
    let result = match statement {
        Ok(statement) => statement.run(connection).await?,
        Err(refusal) => Err(refusal),
    };
    match result {
        Ok(ids) => Ok(ids),
        Err(refusal) => {
            raise_on_server(connection, &refusal.0).await?;
            Err(sqlx::Error::Protocol(refusal.to_string()))
        }
    }
}

async fn raise_on_server(connection: &mut PgConnection, diagnostics: &SqlDiagnostics) -> Result<(), sqlx::Error> {
    let block = build_raise_block(diagnostics);
    let raised = execute(connection, format!("savepoint postrider_refusal; {block}")).await;
    let Err(error) = &raised else { return raised };
    if has_code(error, &[NO_TRANSACTION_SQLSTATE]) {
        return execute(connection, block).await;
    }
    if has_code(error, &[diagnostics.code.as_str()]) {
        execute(connection, "rollback to postrider_refusal; release postrider_refusal".to_owned()).await?;
    }
    raised
}

async fn execute(connection: &mut PgConnection, sql: String) -> Result<(), sqlx::Error> {
    sqlx::raw_sql(AssertSqlSafe(sql)).execute(connection).await.map(drop)
}

fn build_raise_block(SqlDiagnostics { code, message, detail, hint }: &SqlDiagnostics) -> String {
    let options = [("errcode", code), ("message", message), ("detail", detail), ("hint", hint)];
    let given = options.into_iter().filter(|(_, text)| !text.is_empty());
    let given = Vec::from_iter(given.map(|(name, text)| format!("{name} = {}", quote_literal(text))));
    format!("do {}", quote_literal(&format!("begin raise using {}; end", given.join(", "))))
}

/// A block takes no parameters. This form does not depend on `standard_conforming_strings`.
fn quote_literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', r"\\").replace('\'', "''"))
}
