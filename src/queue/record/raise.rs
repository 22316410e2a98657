//! Turns a refusal into a `sqlx::Error`, for the calls that return that type.
//!
//! Hosts downcast such an error to `PgDatabaseError`, and sqlx builds that type only from a server's answer. So this module has the
//! server raise the refusal again, under a savepoint that keeps the host's transaction usable.

use postrider_actors::DeliveryId;
use sqlx::{AssertSqlSafe, PgConnection};

use super::refusal::{Diagnostics, Refusal};
use super::savepoint::NO_TRANSACTION;
use super::statement::Statement;
use crate::model::sqlstate::has_code;

/// Runs the statement. A refusal is a [`sqlx::Error::Database`] that leaves the transaction usable.
pub(crate) async fn run_or_raise(
    connection: &mut PgConnection,
    statement: Result<Statement, Refusal>,
) -> Result<Vec<DeliveryId>, sqlx::Error> {
    let answer = match statement {
        Ok(statement) => statement.run(connection).await?,
        Err(refusal) => Err(refusal),
    };
    match answer {
        Ok(ids) => Ok(ids),
        Err(refusal) => {
            raise(connection, &refusal.0).await?;
            Err(sqlx::Error::Protocol(refusal.to_string()))
        }
    }
}

async fn raise(connection: &mut PgConnection, diagnostics: &Diagnostics) -> Result<(), sqlx::Error> {
    let block = block_that_raises(diagnostics);
    let raised = execute(connection, format!("savepoint postrider_refusal; {block}")).await;
    let Err(error) = &raised else { return raised };
    if has_code(error, &[NO_TRANSACTION]) {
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

fn block_that_raises(Diagnostics { code, message, detail, hint }: &Diagnostics) -> String {
    let options = [("errcode", code), ("message", message), ("detail", detail), ("hint", hint)];
    let given = options.into_iter().filter(|(_, text)| !text.is_empty());
    let given = Vec::from_iter(given.map(|(name, text)| format!("{name} = {}", literal(text))));
    format!("do {}", literal(&format!("begin raise using {}; end", given.join(", "))))
}

/// A block takes no parameters. This form does not depend on `standard_conforming_strings`.
fn literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', r"\\").replace('\'', "''"))
}
