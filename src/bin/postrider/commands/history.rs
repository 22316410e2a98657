//! `postrider history`: lists the actions of operators and tokens.

use std::num::NonZeroU32;

use chrono::SecondsFormat;
use clap::Args;
use postrider::internal::history::{self, ActionFilter, ActionTopic, HistoryEntry};
use sqlx::PgConnection;

use super::deliveries::filters::PeriodArguments;
use super::deliveries::table::{Column, Table};
use crate::arguments::GlobalArguments;
use crate::connection::{query_failure, with_connection};
use crate::failure::Failure;
use crate::json::to_json;
use crate::stderr::print_stderr;

const COLUMNS: [Column; 3] = [
    Column { heading: "TIME", min_width: 20 },
    Column { heading: "AUTHOR", min_width: 20 },
    Column { heading: "ACTION", min_width: 40 },
];

#[derive(Debug, Args)]
pub(crate) struct HistoryArguments {
    /// Only deliveries, holds, receivers, announcements, tokens, erasures or sign-ins. Default: all but a portal's
    /// sign-ins.
    #[arg(long, value_name = "TOPIC")]
    topic: Option<ActionTopic>,
    /// Only the actions of authors whose name contains this text.
    #[arg(long, value_name = "TEXT")]
    author: Option<String>,
    /// Only the actions on a receiver with this name, and the actions whose entry contains this text, such as the id of
    /// a delivery or an announcement. The id of an account also finds where and when its access has ended.
    #[arg(long, value_name = "TEXT")]
    about: Option<String>,
    #[command(flatten)]
    period: PeriodArguments,
    /// The most actions to list.
    #[arg(long, value_name = "N", default_value = "100")]
    limit: NonZeroU32,
    /// Print a JSON array instead of a table. docs/cli.md lists its fields.
    #[arg(long)]
    json: bool,
}

pub(crate) async fn run(global: &GlobalArguments, arguments: &HistoryArguments) -> Result<String, Failure> {
    let hint = "narrow the time with --since and --until";
    let entries = with_connection(global, hint, async |connection| read_entries(connection, arguments).await).await?;
    if arguments.json { to_json(&entries) } else { Ok(render_table(entries)) }
}

async fn read_entries(
    connection: &mut PgConnection,
    arguments: &HistoryArguments,
) -> Result<Vec<HistoryEntry>, Failure> {
    let mut filter = ActionFilter::default();
    (filter.topic, filter.period) = (arguments.topic, arguments.period.resolve(&mut *connection).await?);
    (filter.author, filter.about) = (arguments.author.clone(), arguments.about.clone());
    filter.with_deliveries = arguments.json;
    let limit = arguments.limit.get();
    let mut entries = Vec::new();
    let mut after = None;
    loop {
        let page = history::read_page(connection, &filter, after, limit)
            .await
            .map_err(query_failure("reading the history"))?;
        entries.extend(page.actions);
        after = page.next;
        if entries.len() > limit as usize || (after.is_some() && !page.is_truncated) {
            entries.truncate(limit as usize);
            print_stderr(format!("more than {limit} actions match; raise --limit to list older ones too"));
            return Ok(entries);
        } else if after.is_none() {
            return Ok(entries);
        }
    }
}

fn render_table(entries: Vec<HistoryEntry>) -> String {
    if entries.is_empty() {
        print_stderr("no actions match");
        return String::new();
    }
    let mut table = Table::new(COLUMNS);
    for entry in entries {
        table.push([entry.recorded_at.to_rfc3339_opts(SecondsFormat::Secs, true), entry.by, entry.words]);
        for change in entry.changes {
            table.push([String::new(), String::new(), format!("  {change}")]);
        }
    }
    // A cut could hide the very change that the reader looks for.
    table.render(None)
}
