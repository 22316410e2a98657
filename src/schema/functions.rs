//! Installs the SQL functions, and keeps roles without a grant from calling those that run with their owner's
//! privileges.
//!
//! Functions are replaced and never dropped, so grants and the host's objects that depend on them stay. For the same
//! reason a released function keeps its arguments and its language. The rules stand in `functions.sql`, because
//! `migrate --print-sql` needs them too.

use sqlx::{AssertSqlSafe, PgConnection};

use super::apply::execute_sql;
use super::installed::{installed_functions, installed_functions_sql};
use super::script::dollar_quote;
use super::{IDENTITY_SCHEMA, QUEUE_SCHEMA, SchemaPart, ownership};
use crate::model::functions::{REQUIRED_PRIVILEGES, REVISION};

/// The revision of a part's functions in the database. The queue's migrations must be applied.
pub(super) async fn installed_revision(connection: &mut PgConnection, part: &SchemaPart) -> Result<i32, sqlx::Error> {
    let read = format!("select {} from postrider.compatibility", part.revision_column);
    sqlx::query_scalar(AssertSqlSafe(read)).fetch_one(connection).await
}

/// Whether [`install`] has anything to do that this role may do.
pub(super) async fn needs_install(connection: &mut PgConnection, parts: &[&SchemaPart]) -> Result<bool, sqlx::Error> {
    for part in parts {
        if installed_revision(connection, part).await? < REVISION {
            return Ok(true);
        }
    }
    Ok(installed_functions(connection).await?.iter().any(|function| function.is_open && function.is_own))
}

/// Replaces functions of a lower revision, all in one transaction. The caller holds the migration lock.
pub(super) async fn install(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    execute_sql(connection, &format!("do $postrider$ {} $postrider$", install_sql())).await
}

/// The block of PL/pgSQL that installs the functions of the parts that the database has.
pub(super) fn install_sql() -> String {
    let restricted = REQUIRED_PRIVILEGES
        .iter()
        .map(|(name, privilege, tables)| format!("('{name}', '{privilege}', array['{}'])", tables.join("', '")));
    format!(
        include_str!("functions.sql"),
        transfer = ownership::transfer_sql(),
        installed = installed_functions_sql(),
        replacements = [&QUEUE_SCHEMA, &IDENTITY_SCHEMA].map(replace_functions_sql).concat(),
        restricted = restricted.collect::<Vec<_>>().join(", "),
    )
}

fn replace_functions_sql(SchemaPart { migrations_table, functions, revision_column, .. }: &SchemaPart) -> String {
    let names: Vec<&str> = functions.iter().map(|(name, _)| *name).collect();
    let texts: Vec<String> = functions.iter().map(|(_, text)| format!("execute {};", dollar_quote(text))).collect();
    let names = names.join("', '");
    let texts = texts.join("\n\n");
    format!(
        "if to_regclass('{migrations_table}') is not null and (select {revision_column} from postrider.compatibility) < {REVISION} then\n\
         unrevised := unrevised || (select array['{names}'] from postrider.compatibility where {revision_column} = 0);\n\n\
         {texts}\n\n\
         update postrider.compatibility set {revision_column} = {REVISION};\n\
         end if;\n"
    )
}
