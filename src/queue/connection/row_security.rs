//! Tells rows that are gone from rows that row security hides. No delivery may end, and no account be deleted, for a hidden one.

use postrider_actors::QueueError;
use sqlx::{AssertSqlSafe, PgConnection};

use super::reads::Reads;
use super::rights::MissingRights;

/// Tables, as patterns for `like`.
pub(crate) const ENDPOINTS: &str = "postrider.webhook_endpoints";
pub(crate) const IDENTITY: &str = "postrider_identity.%";
pub(crate) const ALL_TABLES: &str = "postrider%";

/// Checks that this role sees every row of `tables`. Their policies must hold for a row of nulls, as `true` and a test of the role do.
///
/// # Errors
/// [`MissingRights::of`] names the table. Any other error is the database's.
pub(crate) async fn check_visible(connection: &mut PgConnection, tables: &str) -> Result<(), sqlx::Error> {
    let secured: Vec<(String, String, String)> = sqlx::query_as(
        "select t.name, pg_catalog.quote_ident(current_user),
                pg_catalog.format('select ((%s)) and (%s) from (select (null::%s).*) as %I', coalesce(p.one_of, 'false'),
                                  coalesce(p.all_of, 'true'), t.name, c.relname)
           from pg_catalog.pg_class c
           join pg_catalog.pg_namespace n on n.oid = c.relnamespace,
                pg_catalog.format('%I.%I', n.nspname, c.relname) as t (name),
                lateral (select pg_catalog.string_agg(rule, ') or (') filter (where p.polpermissive) as one_of,
                                pg_catalog.string_agg(rule, ') and (') filter (where not p.polpermissive) as all_of
                           from pg_catalog.pg_policy p, pg_catalog.pg_get_expr(p.polqual, p.polrelid) as rule
                          where p.polrelid = c.oid and p.polcmd in ('r', '*')
                            and exists (select from pg_catalog.unnest(p.polroles) as r (role)
                                         where case when r.role = 0 then true else pg_catalog.pg_has_role(r.role, 'usage') end)) p
          where c.oid = any (array(select d.objid from pg_catalog.pg_depend d
                                    where d.refclassid = 'pg_catalog.pg_namespace'::pg_catalog.regclass
                                      and d.refobjid in (pg_catalog.to_regnamespace('postrider'), pg_catalog.to_regnamespace('postrider_identity'))))
            and c.relrowsecurity and t.name like $1 and pg_catalog.row_security_active(c.oid)
          order by t.name",
    )
    .bind(tables)
    .fetch_all(&mut *connection)
    .await?;
    for (table, role, test) in secured {
        let shows_all = sqlx::query_scalar(AssertSqlSafe(test)).persistent(false).fetch_one(&mut *connection).await;
        // A policy may fail without a setting that only the host's sessions have.
        if !matches!(shows_all, Ok(Some(true))) {
            let problem = format!("row security can hide rows of {table} from {role}");
            let fix = format!("as the table's owner: create policy postrider on {table} to {role} using (true);");
            return Err(MissingRights { problem, fix }.into());
        }
    }
    Ok(())
}

/// Like [`check_visible`], for an attempt, which then waits. It logs the cause.
pub(crate) async fn require_visible(connection: &mut PgConnection, tables: &str) -> Result<(), sqlx::Error> {
    check_visible(connection, tables).await.inspect_err(|error| {
        if let Some(hidden) = MissingRights::of(error) {
            tracing::warn!("deliveries that need a hidden row wait, because {hidden}");
        }
    })
}

impl Reads {
    /// Confirms that a row which a read has not found in `tables` is gone.
    pub(crate) async fn confirm_gone(&self, tables: &str) -> Result<(), QueueError> {
        let mut reading = self.connection().await?;
        let checked = require_visible(reading.get()?, tables).await;
        reading.end(checked)
    }
}
