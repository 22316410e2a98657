//! `postrider deliveries owners` and `make-due`: counts the deliveries of each owner, and sends waiting ones now.

use postrider::queue::{self, Operator, OwnerCount, Waiting};
use postrider_actors::{ChannelName, Reason, Status};
use serde::Serialize;
use sqlx::PgConnection;

use super::names::Names;
use super::table::{Column, Table};
use super::{failed, known};
use crate::connection::Session;
use crate::failure::Failure;
use crate::json::to_json;
use crate::shell::quoted;
use crate::tell::tell;

/// The highest count for each owner and status. If there are more, a `+` follows it.
const COUNTED: u32 = 10_000;

const COLUMNS: [Column; 6] = [
    Column { heading: "OWNER", least: 36 },
    Column { heading: "PENDING", least: 7 },
    Column { heading: "FAILED", least: 7 },
    Column { heading: "CANCELLED", least: 9 },
    Column { heading: "SUCCEEDED", least: 9 },
    Column { heading: "NAME", least: 24 },
];

/// The output of `--json`. docs/cli.md documents its fields.
#[derive(Debug, Serialize)]
struct ToldOwner<'a> {
    owner: &'a str,
    counts: Vec<ToldCount>,
}

#[derive(Debug, Serialize)]
struct ToldCount {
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
    known::refuse_unknown(connection, "--channel", channel).await?;
    let owners = queue::owners(connection, channel, after, limit).await.map_err(failed("listing owners"))?;
    let counts = queue::count_by_owner(connection, channel, &owners, COUNTED).await;
    let counts = counts.map_err(failed("counting deliveries"))?;
    let full = owners.len() >= limit as usize;
    if let Some(last) = owners.last().filter(|_| full && !json) {
        tell(format!("there may be more: pass --after {}", quoted(last)));
    }
    if json {
        return to_json(&told(&owners, &counts));
    }
    if owners.is_empty() {
        tell("no owner has pending, failed or cancelled deliveries");
        return Ok(String::new());
    }
    let listed: Vec<_> = owners.iter().map(|owner| (channel.as_str(), owner.as_str())).collect();
    let names = Names::read(connection, &listed).await.map_err(failed("reading the owners' names"))?;
    tell("SUCCEEDED counts only among the latest 10,000 successes of the channel");
    let mut table = Table::new(COLUMNS);
    for owner in &owners {
        let count = |status| {
            let found = counts.iter().find(|count| count.owner == *owner && count.status == status);
            found.map_or("0".to_owned(), |count| format!("{}{}", count.deliveries, if count.capped { "+" } else { "" }))
        };
        let [pending, succeeded, failed, cancelled] = Status::ALL.map(count);
        let (owner, name) = names.cells(channel.as_str(), owner);
        table.push([owner, pending, failed, cancelled, succeeded, name]);
    }
    Ok(table.fitted())
}

fn told<'a>(owners: &'a [String], counts: &[OwnerCount]) -> Vec<ToldOwner<'a>> {
    owners
        .iter()
        .map(|owner| {
            let of_owner = counts.iter().filter(|count| count.owner == *owner);
            let counts = of_owner.map(|count| {
                let OwnerCount { status, deliveries, subjects, capped, .. } = count;
                ToldCount { status: status.as_str(), deliveries: *deliveries, subjects: *subjects, capped: *capped }
            });
            ToldOwner { owner, counts: counts.collect() }
        })
        .collect()
}

/// Works in batches. If it is interrupted, the deliveries of finished batches stay due.
pub(super) async fn make_due(
    connection: &mut Session<'_>,
    channel: &ChannelName,
    owner: Option<&str>,
    error: Option<Reason>,
    by: &Operator,
) -> Result<String, Failure> {
    known::refuse_unknown(connection, "--channel", channel).await?;
    let owner = known::one_owner(connection, Some(channel), owner).await?;
    let owner = owner.as_deref();
    let waiting = if owner.is_some() && error.is_none() { Waiting::All } else { Waiting::Retries(error) };
    let mut runs = 0;
    let making = connection.transact(async |connection| {
        runs += 1;
        queue::make_all_due(connection, channel, owner, waiting, by).await
    });
    let made_due = making.await.map_err(failed("making deliveries due"))?;
    if runs > 1 {
        tell("the count leaves out deliveries that were made due before the database ended the session");
    }
    Ok(format!("{made_due} due now\n"))
}
