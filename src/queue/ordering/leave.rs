//! In some channels, later deliveries matter more than their order. There the trigger function
//! `postrider.detach_failure` takes each failure out of its ordering key. The delivery stays failed, and an operator's
//! retry sends it without an order, unless the channel [attaches](attach_to_ordering_key) it again.

use postrider_actors::DeliveryId;
use sqlx::PgConnection;

/// The most failures that one call detaches. Hosts wait for their keys meanwhile.
const BATCH_SIZE: i64 = 200;

/// Detaches the failures from before the trigger existed. Returns whether more may be left.
pub(in crate::queue) async fn detach_old_failures(
    connection: &mut PgConnection,
    channel: &str,
) -> Result<bool, sqlx::Error> {
    // The update changes nothing itself. It only fires the trigger.
    let update = sqlx::query(
        "update postrider.deliveries set status = 'failed'
          where ctid = any (array(
                select d.ctid
                  from postrider.deliveries d
                 where d.channel = $1 and d.status = 'failed' and d.ordering_key is not null
                 limit $2
                   for no key update skip locked))",
    );
    // Planned for each call, because the index of failures or that of ordering keys may be the smaller one.
    let updated = update.bind(channel).bind(BATCH_SIZE).persistent(false).execute(connection).await?;
    Ok(updated.rows_affected() >= BATCH_SIZE.unsigned_abs())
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
