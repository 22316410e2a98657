//! Reads and cancels the unfinished deliveries of one owner, whatever their ordering keys.

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, Reason};
use serde::Serialize;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use crate::queue::ordering::cancel::{CANCEL_BATCH_SIZE, SuccessorAges, cancel_and_unblock, select_ids};

/// The unfinished deliveries of one owner in a channel.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, sqlx::FromRow)]
#[non_exhaustive]
pub struct OwnerState {
    /// How many deliveries are pending or failed.
    pub unfinished: i64,
    /// How many of them have failed.
    pub failed: i64,
    /// The delivery to look at first: the oldest failed one, or else the oldest one with an error, or else the oldest.
    pub first: Option<Uuid>,
    /// The status of that delivery.
    pub first_status: Option<String>,
    /// How its last attempt ended: a status code or a kind of error.
    pub first_error: Option<String>,
    /// When it was recorded.
    pub first_created_at: Option<DateTime<Utc>>,
}

/// Reads the state of an owner. It reads all unfinished deliveries of the owner.
///
/// # Errors
/// The database failed.
pub async fn owner_state(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
) -> Result<OwnerState, sqlx::Error> {
    sqlx::query_as(
        "with unfinished as materialized (
             select d.id, d.status, d.last_error, d.created_at
               from postrider.deliveries d
              -- Planner hint: `<> 'succeeded'` repeats the condition of the index deliveries_by_owner.
              where d.channel = $1 and d.owner = $2 and d.status in ('pending', 'failed') and d.status <> 'succeeded'),
         first as (
             select u.id, u.status, u.last_error, u.created_at
               from unfinished u
              order by u.status = 'failed' desc, u.last_error is not null desc, u.created_at, u.id
              limit 1)
         select (select pg_catalog.count(*) from unfinished) as unfinished,
                (select pg_catalog.count(*) from unfinished u where u.status = 'failed') as failed,
                first.id as first, first.status as first_status, first.last_error as first_error,
                first.created_at as first_created_at
           from (select) one
           left join first on true",
    )
    .bind(channel.as_str())
    .bind(owner)
    .persistent(false)
    .fetch_one(connection)
    .await
}

/// The ids of an owner's unfinished deliveries, as committed at this moment.
pub(crate) async fn unfinished_ids_of_owner(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
) -> Result<Vec<Uuid>, sqlx::Error> {
    sqlx::query_scalar(
        "select d.id
           from postrider.deliveries d
          -- Planner hint: `<> 'succeeded'` repeats the condition of the index deliveries_by_owner.
          where d.channel = $1 and d.owner = $2 and d.status in ('pending', 'failed') and d.status <> 'succeeded'
          order by d.id",
    )
    .bind(channel.as_str())
    .bind(owner)
    .persistent(false)
    .fetch_all(connection)
    .await
}

/// Decides what happens to deliveries that are being attempted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InFlightPolicy {
    /// They are cancelled too. The attempt may still reach the receiver, and the next delivery of the key waits until
    /// the attempt's lease ends.
    Cancel,
    /// They are left alone.
    Leave,
}

/// Cancels those of `ids` that are still pending or failed, with `reason` as their last error; returns how many. It
/// works in transactions of up to 5,000. If it is interrupted, call it again.
pub(crate) async fn cancel_by_ids(
    connection: &mut PgConnection,
    channel: &ChannelName,
    ids: &[Uuid],
    in_flight: InFlightPolicy,
    reason: Reason,
) -> Result<u64, sqlx::Error> {
    let mut cancelled = 0;
    for ids in ids.chunks(CANCEL_BATCH_SIZE.into()) {
        let mut transaction = Connection::begin(&mut *connection).await?;
        let listed = select_ids(
            "select d.id from postrider.deliveries d
              -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
              where d.id = any ($1) and (d.channel = $2 and d.status in ('pending', 'failed')) is true
                and ($3 or d.claim_token is null or d.due_at <= pg_catalog.statement_timestamp())
              order by d.id
                for no key update",
        );
        let listed = listed.bind(ids).bind(channel.as_str()).bind(in_flight == InFlightPolicy::Cancel);
        cancelled +=
            cancel_and_unblock(&mut transaction, listed, Some(reason), SuccessorAges::Restart).await?.len() as u64;
        transaction.commit().await?;
    }
    Ok(cancelled)
}
