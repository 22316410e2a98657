//! Checks whether row security hides rows from this role. A hidden row looks like a deleted row, but must not cause a
//! delivery to end or an account to be deleted.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use serde_json::Value;
use sqlx::{AssertSqlSafe, PgConnection};

use super::privileges::MissingRights;
use crate::model::mutex::IgnorePoison;

const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The use that a role must be able to make of every row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowAccess {
    Read,
    /// Also update and delete, which skip a hidden row without an error.
    Change,
}

/// Names the first of Postrider's `tables` whose policies hide a row from this role now. An empty list stands for all
/// that the role must read.
///
/// A table is scanned only if it has policies that are not simply `true` for the role.
pub(crate) async fn check_hidden_rows(
    connection: &mut PgConnection,
    tables: &[&str],
    access: RowAccess,
) -> Result<Option<MissingRights>, sqlx::Error> {
    // Attempts ask too, and the statement that reads policies takes long to plan.
    let has_policies =
        "select exists (select from pg_catalog.pg_class c where c.relname = any ($1::name[]) and c.relrowsecurity)";
    if !tables.is_empty()
        && !sqlx::query_scalar::<_, bool>(has_policies).bind(tables).fetch_one(&mut *connection).await?
    {
        return Ok(None);
    }
    let rules = read_policy_conditions(connection, tables).await?;
    for (table, role, rule, is_for_reading) in rules {
        let problem = if is_for_reading && !is_every_row_visible(connection, &table).await {
            format!("row security can hide rows of {table} from {role}")
        } else if !is_for_reading && access == RowAccess::Change && has_excluded_row(connection, &table, &rule).await {
            format!("row security keeps {role} from changing rows of {table}")
        } else {
            continue;
        };
        let fix = format!("as the table's owner: create policy postrider on {table} to {role} using (true);");
        return Ok(Some(MissingRights { problem, fix }));
    }
    Ok(None)
}

/// Names the tables whose policies have a condition for this role, whether or not it hides a row now. It scans no
/// table.
pub(crate) async fn check_conditional_policies(
    connection: &mut PgConnection,
) -> Result<Option<MissingRights>, sqlx::Error> {
    let rules = read_policy_conditions(connection, &[]).await?;
    let Some((first, role, ..)) = rules.first() else { return Ok(None) };
    let mut tables: Vec<&str> = rules.iter().map(|(table, ..)| table.as_str()).collect();
    tables.dedup();
    let problem = format!(
        "row security has a condition for {role} on {}, so Postrider must scan for hidden rows, and a hidden row can stop delivery",
        tables.join(", ")
    );
    let fix = format!(
        "as the owner of each table, exempt the role from restrictive policies, and add a policy like this: \
         create policy postrider on {first} to {role} using (true);"
    );
    Ok(Some(MissingRights { problem, fix }))
}

/// Each has the table, this role, the condition, and whether it applies to reading.
async fn read_policy_conditions(
    connection: &mut PgConnection,
    tables: &[&str],
) -> Result<Vec<(String, String, String, bool)>, sqlx::Error> {
    sqlx::query_as(include_str!("row_security.sql")).bind(tables).fetch_all(connection).await
}

/// An error counts as hiding: a policy may fail without a setting that only the host's sessions have.
async fn is_every_row_visible(connection: &mut PgConnection, table: &str) -> bool {
    // No query can count hidden rows, but its plan does. `tablesample` rules out indexes, which would skip them
    // uncounted.
    let scan = format!("explain (analyze, timing off, format json) select from {table} tablesample system (100)");
    let plans = sqlx::query_scalar(AssertSqlSafe(scan)).persistent(false).fetch_one(connection).await;
    plans.is_ok_and(|plans: Value| returns_every_row(&plans[0]["Plan"]))
}

/// Whether the scan removed no row. A policy that is always false gives a plan without a scan.
fn returns_every_row(plan: &Value) -> bool {
    plan["Node Type"] == "Sample Scan" && (plan["Filter"].is_null() || plan["Rows Removed by Filter"] == 0)
}

/// An error proves nothing, because a policy may use a schema that this role cannot name.
async fn has_excluded_row(connection: &mut PgConnection, table: &str, rule: &str) -> bool {
    let search = format!("select exists (select from {table} where ({rule}) is not true)");
    sqlx::query_scalar(AssertSqlSafe(search)).persistent(false).fetch_one(connection).await.unwrap_or(false)
}

/// Logs the cause, at most once a minute.
pub(crate) fn warn_throttled(hidden: &MissingRights) {
    static WARNED_AT: Mutex<Option<Instant>> = Mutex::new(None);
    let mut warned_at = WARNED_AT.locked();
    if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
        *warned_at = Some(Instant::now());
        tracing::warn!("some deliveries and cleanup may wait, because {hidden}");
    }
}
