//! Reads which of Postrider's functions a database has, and the roles that may call them.

use sqlx::{AssertSqlSafe, PgConnection};

use crate::model::functions;

/// One of Postrider's functions in the database.
#[derive(sqlx::FromRow)]
pub(crate) struct InstalledFunction {
    pub(crate) name: String,
    /// With its schema and the types of its arguments.
    pub(crate) signature: String,
    /// It runs with its owner's privileges, and is no trigger.
    pub(crate) is_for_hosts: bool,
    /// It runs with its owner's privileges, and still has PostgreSQL's default, which lets every role call it.
    pub(crate) is_open: bool,
    /// The current role may change it.
    pub(crate) is_own: bool,
    /// The current role may call it, or need not.
    pub(crate) is_allowed: bool,
}

/// The statement that selects each function as [`InstalledFunction`], with its `oid` and `is_definer`.
pub(crate) fn installed_functions_sql() -> String {
    let names = functions::sql_function_names().join("', '");
    format!(
        "select p.oid, p.proname::text as name,
                pg_catalog.format('%I.%I(%s)', n.nspname, p.proname, pg_catalog.oidvectortypes(p.proargtypes)) as signature,
                p.prosecdef as is_definer, p.prosecdef and p.prorettype <> 'pg_catalog.trigger'::pg_catalog.regtype as is_for_hosts,
                -- The default comes first in the list. An operator's own grant to public comes after the owner's entry.
                p.prosecdef and (p.proacl is null or p.proacl[1]::text like '=%') is true as is_open,
                pg_catalog.pg_has_role(p.proowner, 'usage') as is_own,
                p.prorettype = 'pg_catalog.trigger'::pg_catalog.regtype
                    or pg_catalog.has_function_privilege(p.oid, 'execute') as is_allowed
           from pg_catalog.pg_proc p
           join pg_catalog.pg_namespace n on n.oid = p.pronamespace
          where n.nspname in ('postrider', 'postrider_identity') and p.proname in ('{names}')
          order by signature"
    )
}

pub(crate) async fn installed_functions(connection: &mut PgConnection) -> Result<Vec<InstalledFunction>, sqlx::Error> {
    sqlx::query_as(AssertSqlSafe(installed_functions_sql())).fetch_all(connection).await
}
