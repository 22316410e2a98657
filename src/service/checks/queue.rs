//! Checks the schema, the rights of the role, held owners and the guarantees of the queue.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::time::Duration;

use postrider_actors::AuditPolicy;
use sqlx::PgConnection;

use super::check::{Check, Verdict};
use crate::channels::built_in;
use crate::channels::holds::notices;
use crate::queue::audit::audit;
use crate::queue::{
    HeldChannel, HoldKind, MissingRights, SchemaError, check_function_privileges, declared, has_identity_schema,
    held_channels, holds, row_security,
};
use crate::schema::has_retired_indexes;
use crate::service::database::{Database, check_schema, check_table_privileges};
use crate::service::database::{no_identity_schema, schema_failure};

const MOST_OWNERS: u32 = 1000;
const AUDITED_ROWS: NonZeroU32 = NonZeroU32::new(10_000).unwrap();

impl Check {
    pub fn is_well(&self) -> bool {
        self.verdict == Verdict::Pass
    }
}

/// `needs_identity` is the flag of a channel that needs the identity schema.
pub async fn schema(connection: &mut PgConnection, database: &Database, needs_identity: Option<&str>) -> Check {
    const NAME: &str = "migrations";
    let checked = async {
        check_schema(connection).await?;
        Ok::<_, SchemaError>(has_identity_schema(connection).await?)
    };
    match (checked.await, needs_identity) {
        (Ok(true), _) => Check::pass(NAME, "the schema fits this release"),
        (Ok(false), None) => Check::pass(NAME, "the queue's schema fits this release; there is no identity schema"),
        (Ok(false), Some(flag)) => Check::failed(NAME, &no_identity_schema(database, flag)),
        (Err(error), _) => Check::failed(NAME, &schema_failure(database, &error)),
    }
}

pub async fn examine(connection: &mut PgConnection) -> Result<Vec<Check>, sqlx::Error> {
    let rights = rights(&mut *connection).await?;
    if !rights.is_well() {
        return Ok(vec![rights]);
    }
    let held = holds(&mut *connection, None, None, MOST_OWNERS).await?;
    let owners = judge_owners(&Vec::from_iter(held.iter().map(|hold| hold.hold_kind)));
    let channels = declared::policies(&mut *connection, &built_in()).await?;
    let policy = AuditPolicy { channels, older_than: Duration::from_secs(60), rows: AUDITED_ROWS };
    let findings = audit(&mut *connection, &policy, Duration::from_secs(5)).await?.findings;
    let audited = match findings.is_empty() {
        true => Check::pass("audit", format!("no problem in the first {AUDITED_ROWS} rows of each kind")),
        false => {
            let found: Vec<String> =
                findings.iter().map(|finding| format!("{} {}", finding.found, finding.kind)).collect();
            Check::fail(
                "audit",
                found.join(", "),
                "run `postrider audit`, which names the deliveries and says what to do",
            )
        }
    };
    let mut checks = vec![rights, functions(connection).await?, owners, audited];
    let hidden = row_security::check_hidden_rows(&mut *connection, &[], row_security::RowAccess::Change).await?;
    let policy = hidden.or(row_security::check_conditional_policies(&mut *connection).await?);
    checks.extend(policy.map(|policy| Check::warn("row security", policy.problem, policy.fix)));
    checks.extend(judge_channels(&held_channels(connection).await?));
    if has_retired_indexes(connection).await? {
        checks.push(Check::warn(
            "indexes",
            "the deliveries still have the indexes of 0.3.0, which slow down recording",
            "run `postrider migrate` again when the last replica of 0.3.0 has stopped",
        ));
    }
    Ok(checks)
}

async fn rights(connection: &mut PgConnection) -> Result<Check, sqlx::Error> {
    judge_privileges("rights", check_table_privileges(connection).await, "this role can read and write every table")
}

pub async fn functions(connection: &mut PgConnection) -> Result<Check, sqlx::Error> {
    let well = "this role can call every function, and no role can record without a grant";
    judge_privileges("functions", check_function_privileges(connection).await, well)
}

fn judge_privileges(name: &'static str, checked: Result<(), sqlx::Error>, well: &str) -> Result<Check, sqlx::Error> {
    let Err(error) = checked else { return Ok(Check::pass(name, well)) };
    MissingRights::of(&error).map(|missing| Check::fail(name, &missing.problem, &missing.fix)).ok_or(error)
}

/// `None` if no channel is held.
fn judge_channels(held: &[HeldChannel]) -> Option<Check> {
    let told: Vec<String> = notices(held).iter().map(|notice| format!("{} {}", notice.what, notice.details)).collect();
    let next = "`postrider deliveries held` has the command that releases it";
    (!told.is_empty()).then(|| Check::warn("channels", told.join("; "), next))
}

/// Warns if any owner is held or its receiver asked for a wait. Deliveries of such an owner are not lost, but they are
/// not sent either.
fn judge_owners(owners: &[Option<HoldKind>]) -> Check {
    const NAME: &str = "owners";
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for kind in owners {
        let asked = || "waiting because the receiver asked for it".to_owned();
        *counts.entry(kind.map_or_else(asked, |kind| kind.words(None))).or_default() += 1;
    }
    let told: Vec<String> = counts.iter().map(|(what, count)| format!("{count} {what}")).collect();
    match told.is_empty() {
        true => Check::pass(NAME, "no owner is held"),
        false => Check::warn(
            NAME,
            format!("some owners get no deliveries: {}", told.join(", ")),
            "list them with `postrider deliveries held`; `postrider deliveries summary` has the command that helps",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn held_owners_are_told_by_who_holds_them() {
        assert!(judge_owners(&[]).is_well());
        let check = judge_owners(&[Some(HoldKind::Operator), Some(HoldKind::Automatic), None, None]);
        assert_eq!(check.verdict, Verdict::Warn);
        let found = "some owners get no deliveries: 1 held automatically, 1 held by an operator, 2 waiting because the receiver \
                     asked for it";
        assert_eq!(check.found, found);
    }
}
