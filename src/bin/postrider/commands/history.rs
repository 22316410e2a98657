//! `postrider history`: lists the acts of operators and tokens.

use std::num::NonZeroU32;

use chrono::SecondsFormat;
use clap::Args;
use postrider::internal::history::{self, ActionFilter, ActionTopic, HistoryEntry};
use sqlx::PgConnection;

use super::deliveries::table::{Column, Table};
use super::deliveries::which::{PeriodArguments, Purpose};
use crate::arguments::Global;
use crate::connection::{ask, failed};
use crate::failure::Failure;
use crate::json::to_json;
use crate::tell::tell;

const COLUMNS: [Column; 3] = [
    Column { heading: "TIME", least: 20 },
    Column { heading: "AUTHOR", least: 20 },
    Column { heading: "ACTION", least: 40 },
];

#[derive(Debug, Args)]
pub(crate) struct HistoryArguments {
    /// Only deliveries, holds, receivers, announcements, tokens, erasures or sign-ins. Default: all but a portal's sign-ins.
    #[arg(long, value_name = "TOPIC")]
    topic: Option<ActionTopic>,
    /// Only the actions of authors whose name contains this text.
    #[arg(long, value_name = "TEXT")]
    author: Option<String>,
    /// Only the actions on a receiver with this name, and the actions whose entry contains this text, such as the id of
    /// a delivery or an announcement.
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

pub(crate) async fn run(global: &Global, arguments: &HistoryArguments) -> Result<String, Failure> {
    let hint = "narrow the time with --since and --until";
    let acts = ask(global, hint, async |connection| read(connection, arguments).await).await?;
    if arguments.json { to_json(&acts) } else { Ok(table(acts)) }
}

async fn read(connection: &mut PgConnection, arguments: &HistoryArguments) -> Result<Vec<HistoryEntry>, Failure> {
    let mut filter = ActionFilter::default();
    (filter.topic, filter.period) = (arguments.topic, arguments.period.resolve(&mut *connection, Purpose::List).await?);
    (filter.author, filter.about) = (arguments.author.clone(), arguments.about.clone());
    filter.with_deliveries = arguments.json;
    let (limit, mut acts, mut after) = (arguments.limit.get(), Vec::new(), None);
    loop {
        let page =
            history::read_page(connection, &filter, after, limit).await.map_err(failed("reading the history"))?;
        acts.extend(page.actions);
        after = page.next;
        if acts.len() > limit as usize || (after.is_some() && !page.is_truncated) {
            acts.truncate(limit as usize);
            tell(format!("more than {limit} actions match; raise --limit to list older ones too"));
            return Ok(acts);
        } else if after.is_none() {
            return Ok(acts);
        }
    }
}

fn table(acts: Vec<HistoryEntry>) -> String {
    if acts.is_empty() {
        tell("no actions match");
        return String::new();
    }
    let mut table = Table::new(COLUMNS);
    for act in acts {
        table.push([act.recorded_at.to_rfc3339_opts(SecondsFormat::Secs, true), act.by, act.words]);
        for change in act.changes {
            table.push([String::new(), String::new(), format!("  {change}")]);
        }
    }
    // A cut could hide the very change that the reader looks for.
    table.render(None)
}
