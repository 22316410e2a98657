//! Checks the schema, the privileges of the role, held owners and the guarantees of the queue.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::time::Duration;

use postrider_actors::AuditPolicy;
use sqlx::PgConnection;

use super::check::{CheckResult, CheckVerdict};
use crate::channels::built_in;
use crate::channels::holds::notices;
use crate::model::diagnosis::{RESTORED_MESSAGE, restore_advice};
use crate::queue::audit::audit;
use crate::queue::{
    HeldChannel, HoldKind, MissingRights, SchemaError, check_function_privileges, declared, has_identity_schema,
    held_channels, holds, read_restore, row_security,
};
use crate::service::database::{Database, check_schema, check_table_privileges};
use crate::service::database::{missing_identity_schema_failure, schema_failure};

const MAX_HELD_OWNERS: u32 = 1000;
const MAX_AUDITED_ROWS: NonZeroU32 = NonZeroU32::new(10_000).unwrap();

impl CheckResult {
    pub fn is_pass(&self) -> bool {
        self.verdict == CheckVerdict::Pass
    }
}

/// `needs_identity` is the flag of a channel that needs the identity schema.
pub async fn check_migrations(
    connection: &mut PgConnection,
    database: &Database,
    needs_identity: Option<&str>,
) -> CheckResult {
    const CHECK_NAME: &str = "migrations";
    let checked = async {
        check_schema(connection).await?;
        Ok::<_, SchemaError>(has_identity_schema(connection).await?)
    };
    match (checked.await, needs_identity) {
        (Ok(true), _) => CheckResult::pass(CHECK_NAME, "the schema fits this release"),
        (Ok(false), None) => {
            CheckResult::pass(CHECK_NAME, "the queue's schema fits this release; there is no identity schema")
        }
        (Ok(false), Some(flag)) => {
            CheckResult::from_failure(CHECK_NAME, &missing_identity_schema_failure(database, flag))
        }
        (Err(error), _) => CheckResult::from_failure(CHECK_NAME, &schema_failure(database, &error)),
    }
}

pub async fn run_checks(connection: &mut PgConnection) -> Result<Vec<CheckResult>, sqlx::Error> {
    let privileges = check_table_access(&mut *connection).await?;
    if !privileges.is_pass() {
        return Ok(vec![privileges]);
    }

    let any_channel = None;
    let any_owner = None;
    let held = holds(&mut *connection, any_channel, any_owner, MAX_HELD_OWNERS).await?;
    let owners = check_held_owners(&Vec::from_iter(held.iter().map(|hold| hold.hold_kind)));

    let channels = declared::policies(&mut *connection, &built_in()).await?;
    let policy = AuditPolicy { channels, older_than: Duration::from_secs(60), rows: MAX_AUDITED_ROWS };
    let findings = audit(&mut *connection, &policy, Duration::from_secs(5)).await?.findings;
    let audited = match findings.is_empty() {
        true => CheckResult::pass("audit", format!("no problem in the first {MAX_AUDITED_ROWS} rows of each kind")),
        false => {
            let found: Vec<String> =
                findings.iter().map(|finding| format!("{} {}", finding.found, finding.kind)).collect();
            CheckResult::fail(
                "audit",
                found.join(", "),
                "run `postrider audit`, which names the deliveries and says what to do",
            )
        }
    };

    let mut checks = vec![privileges, check_function_access(connection).await?, owners, audited];
    let hidden = row_security::check_hidden_rows(&mut *connection, &[], row_security::RowAccess::Change).await?;
    let missing_rights = hidden.or(row_security::check_conditional_policies(&mut *connection).await?);
    checks.extend(missing_rights.map(|rights| CheckResult::warn("row security", rights.problem, rights.fix)));

    let restore = read_restore(connection).await?;
    checks.extend(restore.map(|_| CheckResult::warn("restore", RESTORED_MESSAGE, restore_advice())));
    checks.extend(check_held_channels(&held_channels(connection).await?));
    Ok(checks)
}

async fn check_table_access(connection: &mut PgConnection) -> Result<CheckResult, sqlx::Error> {
    evaluate_privileges("rights", check_table_privileges(connection).await, "this role can read and write every table")
}

pub async fn check_function_access(connection: &mut PgConnection) -> Result<CheckResult, sqlx::Error> {
    let pass_message = "this role can call every function, and no role can record without a grant";
    evaluate_privileges("functions", check_function_privileges(connection).await, pass_message)
}

fn evaluate_privileges(
    name: &'static str,
    checked: Result<(), sqlx::Error>,
    pass_message: &str,
) -> Result<CheckResult, sqlx::Error> {
    let Err(error) = checked else { return Ok(CheckResult::pass(name, pass_message)) };
    MissingRights::of(&error).map(|missing| CheckResult::fail(name, &missing.problem, &missing.fix)).ok_or(error)
}

/// `None` if no channel is held.
fn check_held_channels(held: &[HeldChannel]) -> Option<CheckResult> {
    let descriptions: Vec<String> =
        notices(held).iter().map(|notice| format!("{} {}", notice.what, notice.details)).collect();
    let next = "`postrider deliveries held` has the command that releases it";
    (!descriptions.is_empty()).then(|| CheckResult::warn("channels", descriptions.join("; "), next))
}

/// Warns if any owner is held or its receiver asked for a wait. Deliveries of such an owner are not lost, but they are
/// not sent either.
fn check_held_owners(owners: &[Option<HoldKind>]) -> CheckResult {
    const CHECK_NAME: &str = "owners";
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for kind in owners {
        let asked = || "waiting because the receiver asked for it".to_owned();
        *counts.entry(kind.map_or_else(asked, |kind| kind.words(None))).or_default() += 1;
    }
    let descriptions: Vec<String> = counts.iter().map(|(what, count)| format!("{count} {what}")).collect();
    match descriptions.is_empty() {
        true => CheckResult::pass(CHECK_NAME, "no owner is held"),
        false => CheckResult::warn(
            CHECK_NAME,
            format!("some owners get no deliveries: {}", descriptions.join(", ")),
            "list them with `postrider deliveries held`; `postrider deliveries summary` has the command that helps",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn held_owners_are_counted_by_the_kind_of_hold() {
        assert!(check_held_owners(&[]).is_pass());
        let check = check_held_owners(&[Some(HoldKind::Operator), Some(HoldKind::Automatic), None, None]);
        assert_eq!(check.verdict, CheckVerdict::Warn);
        let found = "some owners get no deliveries: 1 held automatically, 1 held by an operator, 2 waiting because the receiver \
                     asked for it";
        assert_eq!(check.found, found);
    }
}
