//! `postrider audit`: looks for broken guarantees in the live database, and prints what each finding means.

use std::num::NonZeroU32;
use std::time::Duration;

use chrono::{DateTime, Utc};
use clap::Args;
use postrider::channels::built_in;
use postrider::internal::findings::{meaning, next_step};
use postrider::internal::{declared, repair_keys};
use postrider::queue::audit::{Audit, Finding, Looked, audit};
use postrider_actors::AuditPolicy;
use serde::Serialize;
use uuid::Uuid;

use crate::arguments::GlobalArguments;
use crate::connection::{BULK_TIMEOUT, query_failure, with_connection, with_connection_within};
use crate::failure::{Exit, Failure};
use crate::json::to_json;
use crate::operator::OperatorArgument;
use crate::stderr::print_stderr;
use crate::suggestions::append_database_flags;
use crate::{CommandOutput, duration};

const STATEMENT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
pub(crate) struct AuditArguments {
    /// Report deliveries that have waited for a claim for longer than this.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = duration::parse)]
    older_than: Duration,
    /// The most rows or ordering keys that each check reads.
    #[arg(long, default_value = "100000")]
    limit: NonZeroU32,
    /// Print a JSON object instead of text. docs/cli.md lists its fields.
    #[arg(long)]
    json: bool,
    /// Before the audit, recount the ordering keys that are miscounted or stuck, so that their deliveries can be sent.
    #[arg(long)]
    repair: bool,
    #[command(flatten)]
    by: OperatorArgument,
}

pub(crate) async fn run(global: &GlobalArguments, arguments: &AuditArguments) -> Result<CommandOutput, Failure> {
    if arguments.repair {
        let by = arguments.by.operator_or_uid()?;
        let repair = async |connection: &mut _| {
            repair_keys(connection, &by).await.map_err(query_failure("repairing ordering keys"))
        };
        let repaired = with_connection_within(BULK_TIMEOUT, global, "run it again", repair).await?;
        print_stderr(format!("ordering keys repaired: {repaired}"));
    }

    let audit = with_connection(global, "read fewer rows with a lower --limit", async |connection| {
        let channels = declared::policies(connection, &built_in()).await.map_err(query_failure("auditing"))?;
        let policy = AuditPolicy { channels, older_than: arguments.older_than, rows: arguments.limit };
        audit(connection, &policy, STATEMENT_TIMEOUT).await.map_err(query_failure("auditing"))
    })
    .await?;

    let text = if arguments.json { render_json(&audit)? } else { render_findings(&audit.findings) };
    if !arguments.json {
        let partial_checks = audit.looked.iter().filter(|checked| checked.part);
        partial_checks.for_each(|checked| print_stderr(describe_partial_check(checked)));
        if audit.findings.is_empty() {
            print_stderr("no problem found");
        }
    }
    Ok(CommandOutput { text, exit: (!audit.findings.is_empty()).then_some(Exit::ProblemFound) })
}

fn describe_partial_check(checked: &Looked) -> String {
    let of = checked.channel.as_deref().map(|channel| format!(" of {channel}")).unwrap_or_default();
    format!("checked only the first {} {}{of}; a higher --limit checks more", checked.count, checked.at)
}

/// Prints a paragraph for each finding, with its kind, the count, the meaning, examples and the next step.
fn render_findings(findings: &[Finding]) -> String {
    let paragraphs: Vec<String> = findings.iter().map(render_finding).collect();
    paragraphs.join("\n")
}

fn render_finding(finding: &Finding) -> String {
    let Finding { kind, channel, found, more, examples, rules } = finding;
    let more = if *more { "+" } else { "" };
    let channel = channel.as_deref();
    let of = channel.map(|channel| format!(" of {channel}")).unwrap_or_default();
    let mut text = format!("{kind}: {found}{more}{of}\n  means: {}\n", meaning(*kind));
    let names = examples.iter().map(Uuid::to_string).chain(rules.iter().cloned());
    names.for_each(|name| text.push_str(&format!("  such as: {name}\n")));
    text.push_str(&format!("  next: {}\n", format_next_step(finding)));
    text
}

/// The next step, with commands that can be run as printed.
fn format_next_step(finding: &Finding) -> String {
    append_database_flags(&next_step(finding.kind).replace("CHANNEL", finding.channel.as_deref().unwrap_or("CHANNEL")))
}

/// The output of `--json`. docs/cli.md documents its fields.
#[derive(Serialize)]
struct AuditJson<'a> {
    at: DateTime<Utc>,
    findings: Vec<FindingJson<'a>>,
    looked: Vec<CheckedJson<'a>>,
}

#[derive(Serialize)]
struct FindingJson<'a> {
    kind: &'static str,
    channel: Option<&'a str>,
    found: u64,
    more: bool,
    examples: &'a [Uuid],
    rules: &'a [String],
    meaning: &'static str,
    next: String,
}

#[derive(Serialize)]
struct CheckedJson<'a> {
    at: &'static str,
    channel: Option<&'a str>,
    count: u64,
    part: bool,
}

fn render_json(audit: &Audit) -> Result<String, Failure> {
    let findings = audit.findings.iter().map(|finding| FindingJson {
        kind: finding.kind.as_str(),
        channel: finding.channel.as_deref(),
        found: finding.found,
        more: finding.more,
        examples: &finding.examples,
        rules: &finding.rules,
        meaning: meaning(finding.kind),
        next: format_next_step(finding),
    });
    let checked = audit.looked.iter().map(|checked| CheckedJson {
        at: checked.at,
        channel: checked.channel.as_deref(),
        count: checked.count,
        part: checked.part,
    });
    let report = AuditJson { at: audit.at, findings: findings.collect(), looked: checked.collect() };
    to_json(&report)
}
