//! Installs the SQL functions, and keeps roles without a grant from calling those that run with their owner's privileges.
//!
//! Functions are replaced and never dropped, so grants and the host's objects that depend on them stay. For the same reason
//! a released function keeps its arguments.

use sqlx::{AssertSqlSafe, Connection, PgConnection};

use super::Part;
use crate::model::functions::REVISION;
use crate::queue::connection::rights::{Installed, installed_functions};

/// The revision of a part's functions in the database. The queue's migrations must be applied.
pub(super) async fn revision(connection: &mut PgConnection, part: &Part) -> Result<i32, sqlx::Error> {
    let read = format!("select {} from postrider.compatibility", part.revision);
    sqlx::query_scalar(AssertSqlSafe(read)).fetch_one(connection).await
}

/// Whether [`install`] has anything to do that this role may do.
pub(super) async fn are_due(connection: &mut PgConnection, parts: &[&Part]) -> Result<bool, sqlx::Error> {
    for part in parts {
        if revision(connection, part).await? < REVISION {
            return Ok(true);
        }
    }
    Ok(installed_functions(connection).await?.iter().any(|function| function.is_open && function.is_own))
}

/// Replaces functions of a lower revision, all in one transaction. The caller holds the migration lock.
pub(super) async fn install(connection: &mut PgConnection, parts: &[&Part]) -> Result<(), sqlx::Error> {
    let mut transaction = connection.begin().await?;
    let before = installed_functions(&mut transaction).await?;
    // The functions that have no revision yet. Earlier releases did not ask for a grant on them.
    let mut first = Vec::new();
    for part in parts {
        let found = revision(&mut transaction, part).await?;
        if found >= REVISION {
            continue;
        }
        for (name, text) in part.functions {
            sqlx::raw_sql(*text).execute(&mut *transaction).await?;
            first.extend((found == 0).then_some(*name));
        }
        let note = format!("update postrider.compatibility set {} = {REVISION}", part.revision);
        sqlx::raw_sql(AssertSqlSafe(note)).execute(&mut *transaction).await?;
    }
    let writers = writers(&mut transaction).await?;
    let mut statements = String::new();
    for function in installed_functions(&mut transaction).await?.iter().filter(|function| function.is_own) {
        let Installed { name, signature, is_open, is_for_hosts, .. } = function;
        if *is_open {
            statements += &format!("revoke execute on function {signature} from public;");
        }
        if *is_open && *is_for_hosts {
            let next = format!("grant execute on function {signature} to ROLE");
            tracing::warn!(
                next,
                "every role could call {name}, as after a restore without privileges; now only those with a grant can"
            );
        }
        let grantees = match (is_for_hosts, &writers) {
            (true, Some(writers)) if *is_open || first.contains(&name.as_str()) => writers,
            // It has only its caller's privileges. Hosts in Rust need some of these, whatever the default privileges are.
            (false, _) if !function.is_definer && before.iter().all(|old| old.signature != *signature) => "public",
            _ => continue,
        };
        statements += &format!("grant execute on function {signature} to {grantees};");
    }
    sqlx::raw_sql(AssertSqlSafe(statements)).execute(&mut *transaction).await?;
    transaction.commit().await
}

/// The roles that may insert deliveries, as a list for `grant`. The functions let them record nothing that they could not
/// insert themselves.
async fn writers(connection: &mut PgConnection) -> Result<Option<String>, sqlx::Error> {
    sqlx::query_scalar(
        "select string_agg(case a.grantee when 0 then 'public' else a.grantee::regrole::text end, ', ')
           from pg_class c, aclexplode(c.relacl) a
          where c.oid = 'postrider.deliveries'::regclass and a.grantee <> c.relowner and a.privilege_type = 'INSERT'",
    )
    .fetch_one(connection)
    .await
}
