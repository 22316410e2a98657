//! Records events for endpoints, through the same SQL functions that hosts in other languages call.

use postrider_actors::DeliveryId;
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use super::Endpoint;
use crate::model::names;

/// The type of test messages.
const TEST: &str = "postrider.test";

/// Records an event for each endpoint of `owner` that wants its type, in the caller's transaction. Returns how many
/// there are. `event_type` is a name such as `invoice.paid`.
///
/// # Errors
/// The type is malformed, the message is over 256 KiB, or the database failed.
pub async fn send(
    connection: &mut PgConnection,
    owner: &str,
    event_type: &str,
    data: &Value,
) -> Result<u64, sqlx::Error> {
    let recorded: i64 = sqlx::query_scalar("select postrider.send_webhook($1, $2, $3)")
        .bind(owner)
        .bind(event_type)
        .bind(data)
        .fetch_one(connection)
        .await?;
    Ok(u64::try_from(recorded).unwrap_or_default())
}

/// Records a test message of the type `postrider.test` for one endpoint, whatever types it wants.
///
/// # Errors
/// No process has served the channel yet, or the database failed.
pub async fn send_test(connection: &mut PgConnection, endpoint: &Endpoint) -> Result<DeliveryId, sqlx::Error> {
    let message = json!({ "type": TEST, "timestamp": chrono::Utc::now().to_rfc3339(), "data": {} });
    let id: Uuid = sqlx::query_scalar("select postrider.enqueue($1, $2, $3, $4, subject => $5)")
        .bind(names::WEBHOOK)
        .bind(endpoint.id.to_string())
        .bind(&endpoint.url)
        .bind(message)
        .bind(&endpoint.owner)
        .fetch_one(connection)
        .await?;
    Ok(DeliveryId::from_uuid(id))
}
