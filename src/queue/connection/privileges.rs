//! Checks at start that the role has the privileges on tables and functions that claims and outcomes need.

use sqlx::PgConnection;

use crate::model::functions;
use crate::schema::{InstalledFunction, installed_functions};

/// The database role lacks privileges on a table or function of Postrider's. [`check_rights`] finds out, and every
/// [`Subsystem`](crate::Subsystem) does when it starts.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{problem}; {fix}")]
#[non_exhaustive]
pub struct MissingRights {
    /// The role, and the first table that it cannot use.
    pub problem: String,
    /// The statements that grant the privileges, and the role that has to run them.
    pub fix: String,
}

impl MissingRights {
    /// The missing privileges that `error` reports, if it is such an error.
    pub fn of(error: &sqlx::Error) -> Option<&Self> {
        let sqlx::Error::Configuration(source) = error else { return None };
        source.downcast_ref()
    }
}

impl From<MissingRights> for sqlx::Error {
    fn from(missing: MissingRights) -> Self {
        Self::Configuration(Box::new(missing))
    }
}

#[derive(sqlx::FromRow)]
struct InaccessibleTable {
    name: String,
    role: String,
    /// It has the privileges, and row security hides every row from it.
    hidden: bool,
}

/// Checks that the role of `connection` has the privileges that deliveries need on every table of `schemas`:
/// `postrider`, and `postrider_identity` if the host uses the [reference domain](crate::identity). Skips a schema that
/// does not exist.
///
/// # Errors
/// [`MissingRights::of`] gives the privileges that are missing. Any other error is the database's.
pub async fn check_rights(connection: &mut PgConnection, schemas: &[&str]) -> Result<(), sqlx::Error> {
    check_privileges(connection, schemas, false).await
}

/// Like [`check_rights`], for the tables of `schemas` (`$1`). Unless `deletes_events` (`$2`) is set, the role needs
/// only the right to insert events.
pub(crate) async fn check_privileges(
    connection: &mut PgConnection,
    schemas: &[&str],
    deletes_events: bool,
) -> Result<(), sqlx::Error> {
    // `t.allowed as hidden` is intended: a table with all privileges is listed only if row security hides its rows.
    let refused: Vec<InaccessibleTable> = sqlx::query_as(
        "select t.name, pg_catalog.quote_ident(current_user) as role, t.allowed as hidden
           from (select pg_catalog.format('%I.%I', n.nspname, c.relname) as name,
                        pg_catalog.has_schema_privilege(n.oid, 'usage') and not exists (
                            select from pg_catalog.unnest(
                                       case when c.relname = 'events' and not $2 then array['insert']
                                            when c.relname = 'compatibility' or c.relname like '%migrations' then array['select']
                                            else array['select', 'insert', 'update', 'delete'] end) needed (right_to)
                             where not pg_catalog.has_table_privilege(c.oid, needed.right_to)) as allowed,
                        pg_catalog.row_security_active(c.oid) and not exists (
                            select from pg_catalog.pg_policy p where p.polrelid = c.oid) as hidden
                   from pg_catalog.pg_class c
                   join pg_catalog.pg_namespace n on n.oid = c.relnamespace
                  where n.nspname = any ($1) and c.relkind = 'r') t
          where not t.allowed or t.hidden
          order by t.allowed, t.name",
    )
    .bind(schemas)
    .bind(deletes_events)
    .fetch_all(connection)
    .await?;
    match refused.split_first() {
        None => Ok(()),
        Some((first, others)) => Err(describe_missing_privileges(first, others.len(), &schemas.join(", ")).into()),
    }
}

fn describe_missing_privileges(
    InaccessibleTable { name, role, hidden }: &InaccessibleTable,
    others: usize,
    schemas: &str,
) -> MissingRights {
    let tables = if others == 0 { name.clone() } else { format!("{name} and {others} other tables") };
    if *hidden {
        return MissingRights {
            problem: format!("row security hides {tables} from {role}, and no policy lets it see a row"),
            fix: format!("as a superuser: alter role {role} bypassrls; or disable row level security on these tables"),
        };
    }
    MissingRights {
        problem: format!("{role} may not read and write {tables}"),
        fix: format!(
            "as the tables' owner: grant usage on schema {schemas} to {role}; \
             grant select, insert, update, delete on all tables in schema {schemas} to {role};"
        ),
    }
}

/// Checks that the role of `connection` may call Postrider's SQL functions, and that roles without a grant may not
/// record through them. Automatic holds of endpoints, replays and test messages call these functions.
///
/// # Errors
/// [`MissingRights::of`] gives the problem and its repair. Any other error is the database's.
pub async fn check_function_privileges(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    let installed = installed_functions(&mut *connection).await?;
    let open: Vec<&str> = installed
        .iter()
        .filter(|function| function.is_open && function.is_for_hosts)
        .map(|function| function.name.as_str())
        .collect();
    if !open.is_empty() {
        let problem = format!("every role may call {}, as after a restore without privileges", open.join(", "));
        let fix =
            "as the functions' owner: run `postrider migrate`, then grant execute to the roles that record".into();
        return Err(MissingRights { problem, fix }.into());
    }
    let is_needed =
        |function: &InstalledFunction| functions::REQUIRED_PRIVILEGES.iter().all(|(name, ..)| *name != function.name);
    let refused: Vec<&InstalledFunction> =
        installed.iter().filter(|function| !function.is_allowed && is_needed(function)).collect();
    if refused.is_empty() {
        return Ok(());
    }
    let role: String = sqlx::query_scalar("select pg_catalog.quote_ident(current_user)").fetch_one(connection).await?;
    let (names, signatures): (Vec<&str>, Vec<&str>) =
        refused.iter().map(|function| (function.name.as_str(), function.signature.as_str())).unzip();
    let problem = format!("{role} may not call {}, so automatic holds and test messages can fail", names.join(", "));
    let fix = format!("as the functions' owner: grant execute on function {} to {role};", signatures.join(", "));
    Err(MissingRights { problem, fix }.into())
}
