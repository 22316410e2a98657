//! Makes deliveries due now that wait for a later time.

use postrider_actors::{ChannelName, Reason};
use serde_json::json;
use sqlx::{Connection, PgConnection};

use crate::queue::operate::single::{Operator, note_event};
use crate::queue::sql::key_times;

/// The most deliveries that one call makes due.
const ROWS: i64 = 1000;

/// Makes up to 1,000 deliveries of a channel due now, for `owner` or for all owners: those that were delayed, and those
/// that wait for a retry. If it returns 1,000, there may be more. Attempts under way continue, and deliveries behind
/// others of their ordering key still wait for their turn. MAX_AGE does not start over. Skips deliveries that another
/// session has locked. Records a `deliveries_made_due` event with the operator's name.
///
/// # Errors
/// The database failed; nothing was done.
pub async fn make_due(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: Option<&str>,
    by: &Operator,
) -> Result<u64, sqlx::Error> {
    make_batch_due(connection, channel, owner, Waiting::All, by).await
}

/// The waiting deliveries that are to be sent now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Waiting {
    /// All, also if they were delayed on purpose.
    All,
    /// Those that wait for a retry. With an error, only if the last attempt ended with it.
    Retries(Option<Reason>),
}

/// Like [`make_due`], but for any number of deliveries, in several transactions. Returns how many there were.
///
/// # Errors
/// The database failed. Some may be due already.
pub async fn make_all_due(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: Option<&str>,
    waiting: Waiting,
    by: &Operator,
) -> Result<u64, sqlx::Error> {
    let mut made_due = 0;
    loop {
        let batch = make_batch_due(&mut *connection, channel, owner, waiting, by).await?;
        made_due += batch;
        // Going on until nothing waits would never end if the receiver refuses them again at once.
        if batch < ROWS.unsigned_abs() {
            return Ok(made_due);
        }
    }
}

async fn make_batch_due(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: Option<&str>,
    waiting: Waiting,
    by: &Operator,
) -> Result<u64, sqlx::Error> {
    let (only_retries, error) = match waiting {
        Waiting::All => (false, None),
        Waiting::Retries(error) => (true, error),
    };
    let mut transaction = Connection::begin(connection).await?;
    let made_due = sqlx::query(concat!(
        "with later as materialized (
             select d.id, greatest(pg_catalog.statement_timestamp(), o.held_until) as at
               from postrider.deliveries d
               left join postrider.delivery_orderings k
                 on k.channel = d.channel and k.ordering_key = d.ordering_key
              cross join lateral ",
        key_times!(),
        " o
              where d.channel = $1 and ($2::text is null or d.owner = $2)
                and d.status = 'pending' and d.status <> 'succeeded' and d.claim_token is null
                and d.due_at > greatest(pg_catalog.statement_timestamp(), o.held_until)
                and (not $4 or (d.last_error is not null and ($5::text is null or d.last_error = $5)))
              order by d.id
              limit $3
                for no key update of d skip locked)
         update postrider.deliveries d
            set due_at = l.at, ready_at = l.at
           from later l
          where d.id = l.id",
    ))
    .bind(channel.as_str())
    .bind(owner)
    .bind(ROWS)
    .bind(only_retries)
    .bind(error.map(|error| error.to_string()))
    .persistent(false)
    .execute(&mut *transaction)
    .await?
    .rows_affected();
    if made_due > 0 {
        let what = json!({ "channel": channel.as_str(), "owner": owner, "count": made_due, "by": by.name() });
        note_event(&mut transaction, "deliveries_made_due", &what).await?;
    }
    transaction.commit().await?;
    Ok(made_due)
}
