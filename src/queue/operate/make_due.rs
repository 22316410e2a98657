//! Makes deliveries due now that wait for a later time.

use postrider_actors::{ChannelName, DeliveryId, Reason, Status};
use serde_json::json;
use sqlx::{Connection, PgConnection};

use crate::queue::operate::single::{OperateError, Operator, lock, note, note_event};
use crate::queue::sql::key_times;

/// The most deliveries that one call makes due.
const ROWS: i64 = 1000;

/// The statement that makes those deliveries `d` due that match a condition and wait for a later time. None becomes due
/// before its key is free.
macro_rules! made_due {
    ($condition:literal, $limit:literal) => {
        concat! {
            "with later as materialized (
                 select d.id, greatest(pg_catalog.statement_timestamp(), o.held_until) as at
                   from postrider.deliveries d
                   left join postrider.delivery_orderings k
                     on k.channel = d.channel and k.ordering_key = d.ordering_key
                  cross join lateral ", key_times!(), " o
                  where ", $condition, "
                    and d.status = 'pending' and d.status <> 'succeeded' and d.claim_token is null
                    and d.due_at > greatest(pg_catalog.statement_timestamp(), o.held_until)
                  ", $limit, "
                    for no key update of d skip locked)
             update postrider.deliveries d
                set due_at = l.at, ready_at = l.at
               from later l
              where d.id = l.id"
        }
    };
}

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

/// Makes one pending delivery due now, as [`make_due`] does for many. Returns false if it does not wait for a time: it is
/// due already or being sent. Otherwise records a `delivery_made_due` event with the operator's name.
///
/// # Errors
/// There is no such delivery, it is not pending, or the database failed.
pub async fn send_now(connection: &mut PgConnection, id: DeliveryId, by: &Operator) -> Result<bool, OperateError> {
    let mut transaction = Connection::begin(connection).await?;
    let (status, ordered) = lock(&mut transaction, id).await?;
    if status != Status::Pending {
        return Err(OperateError::NotAllowed { id, status, ordered, wish: "sent now" });
    }
    let made_due = sqlx::query(made_due!("d.id = $1", "")).bind(id.as_uuid()).execute(&mut *transaction).await?;
    if made_due.rows_affected() > 0 {
        note(&mut transaction, "delivery_made_due", id, by).await?;
    }
    transaction.commit().await?;
    Ok(made_due.rows_affected() > 0)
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
    let made_due = sqlx::query(made_due!(
        "d.channel = $1 and ($2::text is null or d.owner = $2)
         and (not $4 or (d.last_error is not null and ($5::text is null or d.last_error = $5)))",
        "order by d.id limit $3"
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
