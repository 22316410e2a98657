//! Tells a channel whether a later delivery about a subject is pending.

use postrider_actors::Delivery;
use sqlx::PgConnection;

/// Whether the ordering key has a later pending delivery with the same channel, owner and subject. If so, a channel
/// that reads its content at send time may skip `delivery` and leave the send to the later one.
///
/// If a channel of your own calls this, create an index:
/// `create index on postrider.deliveries (owner, subject, ordinal) where channel = '…' and status = 'pending'`.
///
/// # Errors
/// The database failed.
pub async fn newer_waits(connection: &mut PgConnection, delivery: &Delivery) -> Result<bool, sqlx::Error> {
    sqlx::query_scalar(
        "select exists (
             select from postrider.deliveries d
              where d.channel = $1 and d.owner = $2 and d.subject = $3 and d.status = 'pending' and d.ordering_key = $4
                and d.ordinal > (select me.ordinal from postrider.deliveries me where me.id = $5))",
    )
    .bind(delivery.channel.as_str())
    .bind(&delivery.owner)
    .bind(&delivery.subject)
    .bind(&delivery.ordering_key)
    .bind(delivery.id.as_uuid())
    .persistent(false) // planned for this channel, which has an index of its own
    .fetch_one(connection)
    .await
}
