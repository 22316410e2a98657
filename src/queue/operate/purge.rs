//! Deletes deliveries that are kept but no longer wanted, because their owner leaves or a newer delivery replaces them.

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, DeliveryId, Status};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::queue::bodies;
use crate::queue::inspect::list::{SCAN_LIMIT, read_scan_cutoff};
use crate::queue::owners::holds::delete_owner_state;
use crate::queue::upkeep::clean_up::delete_finished_keys;

/// Deletes every unordered delivery of a channel for `owner`, whatever its status, in the caller's transaction; returns
/// how many. An attempt in flight may still reach its receiver, and its outcome is discarded as a lost lease. Ordered
/// deliveries stay, because others may wait behind them. Rows are locked in the order of their ids.
///
/// # Errors
/// The database failed.
#[doc(hidden)]
pub async fn delete_of_owner(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
) -> Result<u64, sqlx::Error> {
    let events: Vec<Uuid> = sqlx::query_scalar(
        "with of_owner as materialized (
             select d.id from postrider.deliveries d
              -- Planner hint: in a subquery, the function runs only once.
              where d.id = any ((select postrider.deliveries_of(channels => array[$1], owners => array[$2]))::uuid[])
                -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
                and (d.channel = $1 and d.ordering_key is null) is true
              order by d.id
                for update)
         delete from postrider.deliveries d using of_owner o where d.id = o.id returning d.event_id",
    )
    .bind(channel.as_str())
    .bind(owner)
    .persistent(false)
    .fetch_all(&mut *connection)
    .await?;
    bodies::delete_unused_in_transaction(connection, &events).await?;
    Ok(events.len() as u64)
}

/// Deletes all that a channel has of `owners`, also ordered deliveries and their keys, in the caller's transaction.
/// Returns the number of deliveries. No actor may run, and no other owner may share one of the keys.
///
/// # Errors
/// The database failed.
pub async fn purge_owners(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: &[String],
) -> Result<usize, sqlx::Error> {
    let events: Vec<Uuid> = sqlx::query_scalar(
        "with deleted as (
             delete from postrider.deliveries d where d.channel = $1 and d.owner = any ($2)
          returning d.event_id, d.ordering_key),
         keys as (
             delete from postrider.delivery_orderings o using deleted d
              where o.channel = $1 and o.ordering_key = d.ordering_key)
         select event_id from deleted",
    )
    .bind(channel.as_str())
    .bind(owners)
    .fetch_all(&mut *connection)
    .await?;
    bodies::delete_unused_in_transaction(connection, &events).await?;
    for owner in owners {
        delete_owner_state(connection, channel, owner).await?;
    }
    Ok(events.len())
}

/// The result of [`delete_settled`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deleted {
    /// How many deliveries were deleted.
    pub deleted: u64,
    /// Deliveries that succeeded before this time were not searched; `None`: all were.
    pub back_to: Option<DateTime<Utc>>,
}

/// Deletes the other settled deliveries with the same channel, owner and subject as `kept`: those that succeeded,
/// failed or were cancelled. A failure with an ordering key stays, because others wait behind it. No index finds
/// succeeded deliveries by owner, so only the latest 20,000 of the channel are searched. Older ones are deleted by age.
/// Skips deliveries that another session has locked.
///
/// # Errors
/// The database failed.
#[doc(hidden)]
pub async fn delete_settled(connection: &mut PgConnection, kept: DeliveryId) -> Result<Deleted, sqlx::Error> {
    let kept_sql = "select d.channel, d.owner, d.subject from postrider.deliveries d where d.id = $1";
    let kept_row: Option<(String, String, Option<String>)> =
        sqlx::query_as(kept_sql).bind(kept.as_uuid()).fetch_optional(&mut *connection).await?;
    let Some((channel, owner, Some(subject))) = kept_row else { return Ok(Deleted { deleted: 0, back_to: None }) };

    // `$1` is `kept`, and `$2` limits the successes that are searched. `$3` to `$5` are the channel, owner and subject.
    let deleted: Vec<(Uuid, Option<String>, Option<i64>)> = sqlx::query_as(
        "with settled as materialized (
             select d.id
               from postrider.deliveries d
              where d.channel = $3 and d.owner = $4 and d.subject = $5
                -- Planner hint: `<> 'succeeded'` repeats the condition of the index deliveries_by_owner.
                and d.status in ('failed', 'cancelled') and d.status <> 'succeeded'
              union all
             select s.id
               from (select d.id, d.owner, d.subject
                       from postrider.deliveries d
                      where d.channel = $3 and d.status = 'succeeded'
                      order by d.status_since desc, d.id desc
                      limit $2) s
              where s.owner = $4 and s.subject = $5),
         free as materialized (
             select d.id
               from postrider.deliveries d
              where d.id = any (array(select s.id from settled s)) and d.id <> $1
                and (d.status in ('succeeded', 'cancelled') or (d.status = 'failed' and d.ordering_key is null))
              order by d.id
                for update skip locked)
         delete from postrider.deliveries d
          using free f
          where d.id = f.id
      returning d.event_id, d.ordering_key, d.ordinal",
    )
    .bind(kept.as_uuid())
    .bind(SCAN_LIMIT)
    .bind(&channel)
    .bind(owner)
    .bind(subject)
    .persistent(false)
    .fetch_all(&mut *connection)
    .await?;

    let ordered: Vec<(&str, i64)> =
        deleted.iter().filter_map(|(_, key, ordinal)| Some((key.as_deref()?, (*ordinal)?))).collect();
    delete_finished_keys(&mut *connection, &channel, &ordered).await?;
    let events: Vec<Uuid> = deleted.iter().map(|(event, ..)| *event).collect();
    bodies::delete_unused_in_transaction(&mut *connection, &events).await?;

    let back_to = read_scan_cutoff(connection, &[channel], &[Status::Succeeded]).await?;
    Ok(Deleted { deleted: deleted.len() as u64, back_to })
}
