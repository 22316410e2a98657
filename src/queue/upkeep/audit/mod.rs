//! Audits the live database: looks for guarantees that are broken.
//!
//! Most hosts do not need this module. The actors audit the queue by themselves, and `postrider audit` does so on
//! request.
//!
//! An audit is one short transaction on one snapshot, which writes nothing and locks no row. So it judges what was true
//! at one moment, however busy the queue is. Each check reads an index, and stops at the limit that the policy sets.

mod checks;
mod keys;
pub(crate) mod messages;
mod rules;

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::{AuditPolicy, ChannelName, FindingCount, FindingKind};
use sqlx::{AssertSqlSafe, Connection, PgConnection, PgTransaction};
use uuid::Uuid;

use crate::queue::connection::idle_transaction::EXTEND_IDLE_TIMEOUT_SQL;
use crate::queue::inspect::channels::channels_with_rows;

/// The most deliveries that a finding names.
pub const EXAMPLES: usize = 5;

const BEGIN_SNAPSHOT_SQL: &str = "begin isolation level repeatable read read only";

/// The result of an audit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Audit {
    /// When the audit ran, by the database's clock.
    pub at: DateTime<Utc>,
    /// The problems that were found; empty if there are none.
    pub findings: Vec<Finding>,
    /// How much each check looked at.
    pub looked: Vec<Looked>,
}

/// One kind of broken guarantee in one channel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The kind of problem.
    pub kind: FindingKind,
    /// The channel; `None` if the problem belongs to no single one.
    pub channel: Option<String>,
    /// How many were found.
    pub found: u64,
    /// There may be more, because only a part was looked at.
    pub more: bool,
    /// The ids of some of the deliveries. Nothing else about them is included.
    pub examples: Vec<Uuid>,
    /// The names of missing constraints and indexes; empty for all other kinds.
    pub rules: Vec<String>,
}

/// How much one check looked at.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Looked {
    /// The kind of rows, in words.
    pub at: &'static str,
    /// The channel; `None`: all channels together.
    pub channel: Option<String>,
    /// How many rows were looked at.
    pub count: u64,
    /// There are more rows, which were not looked at.
    pub part: bool,
}

/// A group of rows that a check looked at. `kind` is null if they are in order.
#[derive(Debug, sqlx::FromRow)]
struct FindingRow {
    channel: Option<String>,
    kind: Option<String>,
    found: i64,
    examples: Vec<Uuid>,
}

/// Audits the queue. Each statement may take as long as `timeout`.
///
/// # Errors
/// The database failed, or a statement took too long.
pub async fn audit(
    connection: &mut PgConnection,
    policy: &AuditPolicy,
    timeout: Duration,
) -> Result<Audit, sqlx::Error> {
    let transaction = connection.begin_with(BEGIN_SNAPSHOT_SQL).await?;
    audit_in_transaction(transaction, policy, timeout).await
}

/// Like [`audit`], for a session of the actors. An audit locks nothing that a login needs, so their short limit for a
/// pause is lifted.
pub(in crate::queue) async fn audit_with_long_idle_timeout(
    connection: &mut PgConnection,
    policy: &AuditPolicy,
    timeout: Duration,
) -> Result<Audit, sqlx::Error> {
    let begin = format!("{BEGIN_SNAPSHOT_SQL}; {EXTEND_IDLE_TIMEOUT_SQL}");
    let transaction = connection.begin_with(AssertSqlSafe(begin)).await?;
    audit_in_transaction(transaction, policy, timeout).await
}

async fn audit_in_transaction(
    mut transaction: PgTransaction<'_>,
    policy: &AuditPolicy,
    timeout: Duration,
) -> Result<Audit, sqlx::Error> {
    apply_planner_settings(&mut transaction, timeout).await?;
    let at = sqlx::query_scalar("select pg_catalog.now()").fetch_one(&mut *transaction).await?;
    let channels = channels_with_rows(&mut transaction).await?;
    let mut progress =
        AuditProgress { row_limit: i64::from(policy.rows.get()), findings: Vec::new(), looked: Vec::new() };

    let limited_by_channel = true;
    let overdue = checks::find_overdue(&mut transaction, policy, &channels).await?;
    progress.add_check_result("deliveries past their time", limited_by_channel, overdue);
    progress.add_check_result(
        "deliveries that can be claimed",
        limited_by_channel,
        run_check(&mut transaction, checks::CLAIMABLE_OUT_OF_ORDER_SQL, policy, &channels).await?,
    );
    progress.add_check_result(
        "deliveries that succeeded",
        limited_by_channel,
        run_check(&mut transaction, checks::SUCCEEDED_OUT_OF_ORDER_SQL, policy, &channels).await?,
    );

    let limited_by_channel = false;
    progress.add_check_result(
        "keys with unfinished deliveries",
        limited_by_channel,
        run_check(&mut transaction, keys::CHECK_HEADS_SQL, policy, &channels).await?,
    );
    progress.add_check_result("keys", limited_by_channel, keys::check_counters(&mut transaction, policy).await?);
    progress.add_check_result(
        "postponed releases",
        limited_by_channel,
        keys::find_stalled_unblocks(&mut transaction, policy).await?,
    );

    progress.findings.extend(rules::find_missing_schema_objects(&mut transaction).await?);
    transaction.rollback().await?;

    let AuditProgress { mut findings, looked, .. } = progress;
    findings.sort_by(|finding, other| (finding.kind, &finding.channel).cmp(&(other.kind, &other.channel)));
    Ok(Audit { at, findings, looked })
}

/// Runs a statement that takes the channels, the most rows to read, and the number of examples.
async fn run_check(
    connection: &mut PgConnection,
    statement: &'static str,
    policy: &AuditPolicy,
    channels: &[String],
) -> Result<Vec<FindingRow>, sqlx::Error> {
    let groups = sqlx::query_as(statement).bind(channels).bind(i64::from(policy.rows.get())).bind(EXAMPLES as i32);
    groups.fetch_all(connection).await
}

/// Allows only nested loops by index, whose cost depends on how much is looked at, whatever the planner believes about
/// the tables.
async fn apply_planner_settings(connection: &mut PgConnection, timeout: Duration) -> Result<(), sqlx::Error> {
    sqlx::query(
        "select pg_catalog.set_config(s.name, s.value, true)
           from (values ('statement_timeout', $1), ('enable_seqscan', 'off'), ('enable_hashjoin', 'off'),
                        ('enable_mergejoin', 'off'), ('enable_material', 'off'), ('enable_bitmapscan', 'off'),
                        ('plan_cache_mode', 'force_custom_plan'), ('jit', 'off'),
                        ('max_parallel_workers_per_gather', '0')) as s (name, value)",
    )
    .bind(timeout.as_millis().to_string())
    .execute(connection)
    .await?;
    Ok(())
}

struct AuditProgress {
    row_limit: i64,
    findings: Vec<Finding>,
    looked: Vec<Looked>,
}

impl AuditProgress {
    /// `limited_by_channel`: the limit applies to each channel, not to all of them together.
    fn add_check_result(&mut self, at: &'static str, limited_by_channel: bool, groups: Vec<FindingRow>) {
        let mut counts: BTreeMap<Option<String>, i64> = BTreeMap::new();
        for group in &groups {
            let of = group.channel.clone().filter(|_| limited_by_channel);
            *counts.entry(of).or_default() += group.found;
        }
        let rows = self.row_limit;
        for group in groups {
            let of = group.channel.clone().filter(|_| limited_by_channel);
            let Some(kind) = group.kind.as_deref().and_then(parse_finding_kind) else { continue };
            self.findings.push(Finding {
                kind,
                channel: group.channel,
                found: group.found.unsigned_abs(),
                more: counts.get(&of).is_some_and(|count| *count >= rows),
                examples: group.examples,
                rules: Vec::new(),
            });
        }
        self.looked.extend(counts.into_iter().map(|(channel, count)| Looked {
            at,
            channel,
            count: count.unsigned_abs(),
            part: count >= rows,
        }));
    }
}

fn parse_finding_kind(name: &str) -> Option<FindingKind> {
    FindingKind::ALL.into_iter().find(|kind| kind.as_str() == name)
}

impl Audit {
    /// The findings by kind and channel only, as the engine knows them.
    pub fn counts(&self) -> Vec<FindingCount> {
        self.findings
            .iter()
            .map(|finding| FindingCount {
                kind: finding.kind,
                channel: finding.channel.as_deref().and_then(|name| name.parse::<ChannelName>().ok()),
                found: finding.found,
            })
            .collect()
    }
}
