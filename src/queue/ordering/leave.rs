//! Takes a failure out of its ordering key, and puts it back after a retry. A channel uses this if later deliveries
//! matter more than their order.

use postrider_actors::DeliveryId;
use sqlx::PgConnection;

use crate::queue::ordering::unblock::{EndedOrderedDelivery, unblock};
use crate::queue::upkeep::clean_up::delete_finished_keys;

/// Lets the key of a failed delivery go on. Call it in the effect of that outcome. The delivery stays failed, and an
/// operator's retry sends it without an order, unless the channel [attaches](attach_to_ordering_key) it again.
pub(crate) async fn detach_from_ordering_key(
    transaction: &mut PgConnection,
    id: DeliveryId,
) -> Result<(), sqlx::Error> {
    let left: Option<(String, String, i64, bool)> = sqlx::query_as(
        "update postrider.deliveries d set ordering_key = null, ordinal = null
           from postrider.deliveries was
          -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
          where d.id = $1 and was.id = $1 and (d.status = 'failed' and d.ordering_key is not null) is true
      returning d.channel, was.ordering_key, was.ordinal, d.attempts_at_retry > 0",
    )
    .bind(id.as_uuid())
    .fetch_optional(&mut *transaction)
    .await?;
    let Some((channel, key, ordinal, restarts_ages)) = left else { return Ok(()) };
    unblock(&mut *transaction, &[EndedOrderedDelivery { restarts_ages, ..EndedOrderedDelivery::new(&channel, &key) }])
        .await?;
    // Cleanup finds a key only through its latest delivery.
    delete_finished_keys(transaction, &channel, &[(&key, ordinal)]).await
}

/// Puts a detached delivery at the end of a key. Call it in the effect of a deferral, which limits the wait for a host
/// that has locked the key.
pub(crate) async fn attach_to_ordering_key(
    transaction: &mut PgConnection,
    id: DeliveryId,
    key: &str,
) -> Result<(), sqlx::Error> {
    sqlx::query(
        "with drawn as materialized (
             select place.last_ordinal, place.waits, place.held_until
               from postrider.deliveries d
              cross join lateral postrider.draw_ordinals(of_channel => d.channel, of_key => $2, added => 1) place
              -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
              where d.id = $1 and (d.status = 'pending' and d.ordering_key is null) is true)
         update postrider.deliveries d
            set ordering_key = $2, ordinal = drawn.last_ordinal, claimable = not drawn.waits,
                due_at = greatest(d.due_at, drawn.held_until), ready_at = greatest(d.ready_at, drawn.held_until)
           from drawn
          where d.id = $1",
    )
    .bind(id.as_uuid())
    .bind(key)
    .execute(transaction)
    .await
    .map(drop)
}
