//! Cancels the deliveries that a host replaced while another session had locked them.
//!
//! The host does not wait for that lock, but a stale code must not be sent after the new code. So
//! `postrider.cancel_replaced` lists the locked deliveries in `postponed_cancels`, in the transaction that records the
//! newer delivery. No claim takes a listed delivery, whether the other session commits or rolls back.

use postrider_actors::Reason;
use sqlx::PgConnection;

/// Cancels those that are free now. They have dedup keys, so there is no ordering key to unblock.
pub(super) async fn cancel_unlocked(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    sqlx::query(
        "with completed as (
             delete from postrider.postponed_cancels
              where ctid = any (array(
                    select c.ctid
                      from postrider.postponed_cancels c
                     where coalesce((select true from postrider.deliveries d where d.id = c.delivery for no key update skip locked),
                                    (select false from postrider.deliveries d where d.id = c.delivery),
                                    true) -- it was deleted
                     limit 1000
                       for update skip locked))
          returning delivery)
         select postrider.cancel_deliveries(ids => pg_catalog.array_agg(c.delivery), reason => $1) from completed c
         having pg_catalog.count(*) > 0",
    )
    .bind(Reason::Superseded.to_string())
    .execute(connection)
    .await
    .map(drop)
}
