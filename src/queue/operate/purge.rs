//! Deletes all deliveries of some owners. The demo removes its own with it.

use postrider_actors::ChannelName;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::queue::bodies;
use crate::queue::owners::holds::delete_owner_state;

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
