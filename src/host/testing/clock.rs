//! A clock that tests move. The database's own clock cannot be set, so the times in the queue move back instead.

use std::time::Duration;

use sqlx::{Connection, PgConnection};

use crate::queue::interval;

/// Makes all deliveries, holds and pauses as old as if `time` had passed. For databases of tests only: it changes every
/// delivery.
///
/// # Errors
/// The database failed. Nothing changed.
pub async fn let_pass(connection: &mut PgConnection, time: Duration) -> Result<(), sqlx::Error> {
    let mut transaction = connection.begin().await?;
    for statement in [
        "update postrider.deliveries
            set status_since = status_since - $1, due_at = due_at - $1, ready_at = ready_at - $1,
                created_at = created_at - $1, expires_at = expires_at - $1, earliest_retry_at = earliest_retry_at - $1,
                regular_retry_at = regular_retry_at - $1",
        // No other code waits for a key's row, so this does not either.
        "update postrider.delivery_orderings set held_until = held_until - $1
          where (channel, ordering_key) in (
                select channel, ordering_key from postrider.delivery_orderings for update skip locked)",
        "update postrider.delivery_releases set held_until = held_until - $1",
        "update postrider.delivery_wakes set due_at = due_at - $1",
        "update postrider.delivery_holds set held_since = held_since - $1",
        "update postrider.delivery_lanes
            set turn_at = turn_at - $1, resumed_at = resumed_at - $1, tokens_at = tokens_at - $1,
                released_at = released_at - $1, operator_released_at = operator_released_at - $1",
        "update postrider.channels
            set held_since = held_since - $1, released_at = released_at - $1, watched_until = watched_until - $1,
                restored_at = restored_at - $1",
        "update postrider.webhook_endpoints
            set created_at = created_at - $1, rotated_at = rotated_at - $1, failing_since = failing_since - $1,
                earlier_rotations = array(select r.at - $1 from pg_catalog.unnest(earlier_rotations) r (at))",
    ] {
        sqlx::query(statement).bind(interval(time)).execute(&mut *transaction).await?;
    }
    transaction.commit().await
}
