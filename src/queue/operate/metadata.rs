//! Sets a delivery's metadata, which operators read.

use postrider_actors::DeliveryId;
use sqlx::PgConnection;

use crate::model::delivery::metadata::Metadata;

/// Replaces a delivery's metadata; `None` removes it. Returns false if there is no such delivery. This is allowed in
/// any status, and also during an attempt: neither the lease nor the outcome is touched.
///
/// In an effect or a prepare step, the change commits with that. In a host's own transaction, it locks the delivery's
/// row until the transaction ends, so commit soon.
///
/// # Errors
/// The database failed.
pub async fn set_metadata(
    connection: &mut PgConnection,
    delivery: DeliveryId,
    metadata: Option<&Metadata>,
) -> Result<bool, sqlx::Error> {
    let done = sqlx::query("update postrider.deliveries set metadata = $2::jsonb where id = $1")
        .bind(delivery.as_uuid())
        .bind(metadata.map(Metadata::as_json))
        .execute(connection)
        .await?;
    Ok(done.rows_affected() == 1)
}
