//! `postrider deliveries owners` and `make-due`: counts the deliveries of each owner, and ends their backoffs.

use std::collections::HashMap;

use postrider::internal::make_due_by_cause;
use postrider::queue::{self, Operator, OwnerCount, Waiting};
use postrider_actors::{ChannelName, Reason, Status};
use serde::Serialize;
use sqlx::PgConnection;

use super::names::OwnerNames;
use super::table::{Column, Table};
use super::{lookup, query_failure};
use crate::connection::{BULK_TIMEOUT_HINT, ReconnectingSession};
use crate::failure::Failure;
use crate::json::to_json;
use crate::shell::shell_quote;
use crate::stderr::print_stderr;

/// The highest count for each owner and status. If there are more, a `+` follows it.
const MAX_COUNTED_DELIVERIES: u32 = 10_000;

const COLUMNS: [Column; 6] = [
    Column { heading: "OWNER", min_width: 36 },
    Column { heading: "PENDING", min_width: 7 },
    Column { heading: "FAILED", min_width: 7 },
    Column { heading: "CANCELLED", min_width: 9 },
    Column { heading: "SUCCEEDED", min_width: 9 },
    Column { heading: "NAME", min_width: 24 },
];

/// The output of `--json`. docs/cli.md documents its fields.
#[derive(Debug, Serialize)]
struct OwnerJson<'a> {
    owner: &'a str,
    counts: Vec<StatusCountJson>,
}

#[derive(Debug, Serialize)]
struct StatusCountJson {
    status: &'static str,
    deliveries: u64,
    subjects: u64,
    capped: bool,
}

pub(super) async fn list(
    connection: &mut PgConnection,
    channel: &ChannelName,
    (after, limit): (Option<&str>, u32),
    json: bool,
) -> Result<String, Failure> {
    lookup::check_channel_exists(connection, "--channel", channel).await?;
    let owners = queue::owners(connection, channel, after, limit).await.map_err(query_failure("listing owners"))?;
    let counts = queue::count_by_owner(connection, channel, &owners, MAX_COUNTED_DELIVERIES).await;
    let counts = group_by_owner(counts.map_err(query_failure("counting deliveries"))?);

    let is_page_full = owners.len() >= limit as usize;
    if let Some(last) = owners.last().filter(|_| is_page_full && !json) {
        print_stderr(format!("there may be more: pass --after {}", shell_quote(last)));
    }
    if json {
        return to_json(&Vec::from_iter(owners.iter().map(|owner| to_owner_json(owner, &counts))));
    }

    if owners.is_empty() {
        print_stderr("no owner has pending, failed or cancelled deliveries");
        return Ok(String::new());
    }
    let listed: Vec<_> = owners.iter().map(|owner| (channel.as_str(), owner.as_str())).collect();
    let names = OwnerNames::read(connection, &listed).await.map_err(query_failure("reading the owners' names"))?;
    print_stderr("SUCCEEDED counts only among the latest 10,000 successes of the channel");

    let mut table = Table::new(COLUMNS);
    for owner in &owners {
        let count = |status| {
            let found = counts.get(owner).into_iter().flatten().find(|count| count.status == status);
            found.map_or("0".to_owned(), |count| format!("{}{}", count.deliveries, if count.capped { "+" } else { "" }))
        };
        let [pending, succeeded, failed, cancelled] = Status::ALL.map(count);
        let (owner, name) = names.owner_and_name_cells(channel.as_str(), owner);
        table.push([owner, pending, failed, cancelled, succeeded, name]);
    }
    Ok(table.render_to_fit())
}

fn group_by_owner(counts: Vec<OwnerCount>) -> HashMap<String, Vec<OwnerCount>> {
    let mut by_owner: HashMap<_, Vec<_>> = HashMap::new();
    for count in counts {
        by_owner.entry(count.owner.clone()).or_default().push(count);
    }
    by_owner
}

fn to_owner_json<'a>(owner: &'a str, counts: &HashMap<String, Vec<OwnerCount>>) -> OwnerJson<'a> {
    let counts = counts.get(owner).into_iter().flatten().map(|count| {
        let OwnerCount { status, deliveries, subjects, capped, .. } = count;
        StatusCountJson { status: status.as_str(), deliveries: *deliveries, subjects: *subjects, capped: *capped }
    });
    OwnerJson { owner, counts: counts.collect() }
}

/// Works in batches. If it is interrupted, the deliveries of finished batches stay due.
pub(super) async fn make_due(
    connection: &mut ReconnectingSession<'_>,
    channel: &ChannelName,
    owner: Option<&str>,
    error: Option<Reason>,
    causes: Option<&str>,
    by: &Operator,
) -> Result<String, Failure> {
    lookup::check_channel_exists(connection, "--channel", channel).await?;
    let owner = lookup::resolve_single_owner(connection, Some(channel), owner).await?;
    let owner = owner.as_deref();
    let mut runs = 0;
    let making = connection.run_with_retry(async |connection| {
        runs += 1;
        make_due_by_cause(connection, channel, owner, Waiting::Retries(error), causes, by).await
    });
    let made_due =
        making.await.map_err(|error| query_failure("making deliveries due")(error).advise(BULK_TIMEOUT_HINT))?;
    if runs > 1 {
        print_stderr("the count leaves out deliveries that were made due before the database ended the session");
    }
    Ok(format!("{made_due} due now\n"))
}
