//! Checks whether row security hides rows from this role. A hidden row looks like a deleted row, but must not cause a delivery to
//! end or an account to be deleted.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use postrider_actors::QueueError;
use serde_json::Value;
use sqlx::{AssertSqlSafe, PgConnection};

use super::reads::Reads;
use super::rights::MissingRights;

const BETWEEN_WARNINGS: Duration = Duration::from_secs(60);

/// Names the first of Postrider's `tables` whose policies hide a row from this role now.
///
/// A table is scanned only if its policies are not certain to show every row.
pub(crate) async fn hidden(
    connection: &mut PgConnection,
    tables: &[&str],
) -> Result<Option<MissingRights>, sqlx::Error> {
    // Each SCIM attempt asks twice, and the statement that reads policies takes long to plan.
    let has_policies =
        "select exists (select from pg_catalog.pg_class c where c.relname = any ($1::name[]) and c.relrowsecurity)";
    if !sqlx::query_scalar::<_, bool>(has_policies).bind(tables).fetch_one(&mut *connection).await? {
        return Ok(None);
    }
    for (table, cause) in uncertain(&mut *connection, tables).await? {
        // No query can count hidden rows, but its plan does. `tablesample` rules out indexes, which would skip them uncounted.
        let scan = format!("explain (analyze, timing off, format json) select from {table} tablesample system (100)");
        let plans = sqlx::query_scalar(AssertSqlSafe(scan)).persistent(false).fetch_one(&mut *connection).await;
        if !plans.is_ok_and(|plans: Value| returns_every_row(&plans[0]["Plan"])) {
            return Ok(Some(cause));
        }
    }
    Ok(None)
}

/// Names the first table that the role must read and whose policies might hide a row, now or later. It scans no table.
pub(crate) async fn can_hide(connection: &mut PgConnection) -> Result<Option<MissingRights>, sqlx::Error> {
    Ok(uncertain(connection, &[]).await?.into_iter().next().map(|(_, cause)| cause))
}

/// Whether the scan removed no row. A policy that is always false gives a plan without a scan.
fn returns_every_row(plan: &Value) -> bool {
    plan["Node Type"] == "Sample Scan" && (plan["Filter"].is_null() || plan["Rows Removed by Filter"] == 0)
}

/// Lists the `tables` whose policies are not certain to be true whatever a row contains. An empty list stands for all that
/// the role must read.
async fn uncertain(
    connection: &mut PgConnection,
    tables: &[&str],
) -> Result<Vec<(String, MissingRights)>, sqlx::Error> {
    type Secured = (String, String, String, Vec<String>, Vec<String>);
    let secured: Vec<Secured> =
        sqlx::query_as(include_str!("row_security.sql")).bind(tables).fetch_all(&mut *connection).await?;
    let mut found = Vec::new();
    for (table, role, rule, names, never_null) in secured {
        let test = format!("select ({}) is true", Row { names, never_null }.for_all(&rule));
        // A policy may fail without a setting that only the host's sessions have.
        if !matches!(
            sqlx::query_scalar(AssertSqlSafe(test)).persistent(false).fetch_one(&mut *connection).await,
            Ok(true)
        ) {
            let problem = format!("row security can hide rows of {table} from {role}");
            let fix = format!("as the table's owner: create policy postrider on {table} to {role} using (true);");
            found.push((table, MissingRights { problem, fix }));
        }
    }
    Ok(found)
}

/// The row that a policy judges.
struct Row {
    /// The table's name and its columns.
    names: Vec<String>,
    never_null: Vec<String>,
}

impl Row {
    /// Returns a condition without the row that is true only if `rule` is true for every row. `rule` is as PostgreSQL prints
    /// it, with parentheses around each operation.
    fn for_all(&self, rule: &str) -> String {
        if !self.is_named_in(rule) {
            return rule.to_owned();
        }
        let inner = between(rule, "(", ")").unwrap_or_default();
        for operator in ["OR", "AND"] {
            if let parts @ [_, _, ..] = &split(inner, operator)[..] {
                let parts: Vec<_> = parts.iter().map(|part| self.for_all(part)).collect();
                return format!("({})", parts.join(&format!(" {operator} ")));
            }
        }
        self.of_case(rule).or_else(|| self.of_default(inner)).unwrap_or_else(|| "false".to_owned())
    }

    /// Handles `CASE WHEN current_user = 'shop' THEN owner = 'shop' ELSE true END`.
    fn of_case(&self, rule: &str) -> Option<String> {
        let [when, branches] = split(between(between(rule, "CASE", "END")?, "WHEN", "")?, "THEN")[..] else {
            return None;
        };
        let [then, otherwise] = split(branches, "ELSE")[..] else { return None };
        let (then, otherwise) = (self.for_all(then), self.for_all(otherwise));
        (!self.is_named_in(when)).then(|| format!("case when {when} then {then} else {otherwise} end"))
    }

    /// Handles `owner = COALESCE(current_setting('app.owner', true), owner)`.
    fn of_default(&self, comparison: &str) -> Option<String> {
        let [left, right] = split(comparison, "=")[..] else { return None };
        let setting = |column: &str, other| {
            let setting = between(other, "COALESCE(", &format!(", {column})"))?;
            let is_certain = self.never_null.iter().any(|name| name == column) && !self.is_named_in(setting);
            is_certain.then(|| format!("(coalesce({setting}) is null)"))
        };
        setting(left, right).or_else(|| setting(right, left))
    }

    /// A word behind `.` or `::` is another table's column or a type. If a name is missed here, the condition fails.
    fn is_named_in(&self, rule: &str) -> bool {
        let code = rule.split('\'').step_by(2);
        let words = code.flat_map(|code| code.split(|c: char| !c.is_alphanumeric() && !"_.:".contains(c)));
        words.filter_map(|word| word.split(['.', ':']).next()).any(|word| self.names.iter().any(|name| name == word))
    }
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    text.trim().strip_prefix(start)?.strip_suffix(end)
}

/// Splits `text` at each `word` that stands outside parentheses and quotes.
fn split<'a>(text: &'a str, word: &str) -> Vec<&'a str> {
    let (mut parts, mut from, mut depth, mut quote) = (Vec::new(), 0, 0, None);
    let is_word_at = |at: usize| {
        text[..at].ends_with(char::is_whitespace)
            && text[at..].strip_prefix(word).is_some_and(|rest| rest.starts_with(char::is_whitespace))
    };
    for (at, c) in text.char_indices() {
        match c {
            _ if quote.is_some() => quote = quote.filter(|quote| *quote != c),
            '\'' | '"' => quote = Some(c),
            '(' => depth += 1,
            ')' => depth -= 1,
            _ if depth == 0 && is_word_at(at) => {
                parts.push(text[from..at].trim());
                from = at + word.len();
            }
            _ => {}
        }
    }
    parts.push(text[from..].trim());
    parts
}

/// Logs the cause, at most once a minute.
pub(crate) fn warn(hidden: &MissingRights) {
    static WARNED_AT: Mutex<Option<Instant>> = Mutex::new(None);
    let mut warned_at = WARNED_AT.lock().unwrap_or_else(PoisonError::into_inner);
    if warned_at.is_none_or(|at| at.elapsed() >= BETWEEN_WARNINGS) {
        *warned_at = Some(Instant::now());
        tracing::warn!("some deliveries and cleanup may wait, because {hidden}");
    }
}

impl Reads {
    /// Checks `tables` before and after the read, because a policy or a row may change just then.
    pub(crate) async fn while_visible<T>(
        &self,
        tables: &[&str],
        read: impl Future<Output = Result<T, QueueError>>,
    ) -> Result<T, QueueError> {
        self.require_visible(tables).await?;
        let found = read.await?;
        self.require_visible(tables).await.map(|()| found)
    }

    /// Fails if a row of `tables` is hidden. Call it before a missing row counts as gone, while you hold no connection.
    pub(crate) async fn require_visible(&self, tables: &[&str]) -> Result<(), QueueError> {
        let mut reading = self.connection().await?;
        let found = hidden(reading.get()?, tables).await;
        let Some(hidden) = reading.end(found)? else { return Ok(()) };
        warn(&hidden);
        Err(QueueError::Refused { during: "reading under row security", source: Box::new(hidden) })
    }
}
