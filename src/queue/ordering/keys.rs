//! Reads the state of one ordering key, and cancels its unfinished deliveries.

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, Reason};
use serde::Serialize;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use crate::queue::ordering::cancel::{CANCEL_BATCH_SIZE, SuccessorAges, cancel_and_unblock, select_ids};
use crate::queue::sql::count_unfinished;

/// The state of an ordering key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, sqlx::FromRow)]
pub struct KeyState {
    /// The place of the key's latest delivery.
    pub last_ordinal: i64,
    /// How many deliveries are pending or failed.
    pub unfinished: i64,
    /// The first unfinished delivery, which the others wait for.
    pub head: Option<Uuid>,
    /// The status of that delivery.
    pub head_status: Option<String>,
    /// How its last attempt ended: a status code or a kind of error.
    pub head_error: Option<String>,
    /// When that delivery was recorded.
    pub head_created_at: Option<DateTime<Utc>>,
}

/// Reads the state of a key; `None` if the queue has no record of it.
///
/// # Errors
/// The database failed.
#[doc(hidden)]
pub async fn key_state(
    connection: &mut PgConnection,
    channel: &ChannelName,
    ordering_key: &str,
) -> Result<Option<KeyState>, sqlx::Error> {
    sqlx::query_as(concat!(
        "select o.last_ordinal + lag.ordinals as last_ordinal, ",
        count_unfinished!(),
        " + lag.ordinals as unfinished,
                head.id as head, head.status as head_status, head.last_error as head_error,
                head.created_at as head_created_at
           from postrider.delivery_orderings o
          -- The row lags if this transaction has recorded to the key very often (migration 20).
          cross join greatest(0, case when o.draws >= 16
                                      then postrider.last_unfinished_ordinal(of_channel => $1, of_key => $2)
                                           - o.last_ordinal end) as lag (ordinals)
           left join lateral (
                select d.id, d.status, d.last_error, d.created_at
                  from postrider.deliveries d
                 where d.channel = o.channel and d.ordering_key = o.ordering_key and d.status in ('pending', 'failed')
                 order by d.ordinal
                 limit 1) head on true
          where o.channel = $1 and o.ordering_key = $2"
    ))
    .bind(channel.as_str())
    .bind(ordering_key)
    .fetch_optional(connection)
    .await
}

/// Cancels the unfinished deliveries of a key up to the place `through`, with `reason` as their last error; returns how
/// many. It cancels the oldest first, in transactions of up to 5,000. If it is interrupted, call it again. An attempt
/// in flight may still reach the receiver, and the key's next delivery waits until the attempt's lease ends.
///
/// # Errors
/// The database failed.
#[doc(hidden)]
pub async fn cancel_through(
    connection: &mut PgConnection,
    channel: &ChannelName,
    ordering_key: &str,
    through: i64,
    reason: Reason,
) -> Result<u64, sqlx::Error> {
    let mut cancelled = 0;
    loop {
        let mut transaction = Connection::begin(&mut *connection).await?;
        let oldest = select_ids(
            "select d.id from postrider.deliveries d
              where d.channel = $1 and d.ordering_key = $2 and d.status in ('pending', 'failed') and d.ordinal <= $3
              order by d.ordinal
              limit $4
                for update",
        );
        let oldest = oldest.bind(channel.as_str()).bind(ordering_key).bind(through).bind(i64::from(CANCEL_BATCH_SIZE));
        let batch = cancel_and_unblock(&mut transaction, oldest, Some(reason), SuccessorAges::Restart).await?;
        transaction.commit().await?;
        if batch.is_empty() {
            return Ok(cancelled);
        }
        cancelled += batch.len() as u64;
    }
}
