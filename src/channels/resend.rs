//! Sends a delivery again that has succeeded, for a receiver that lost it.

use postrider_actors::{DeliveryId, Status};
use serde_json::json;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use crate::model::names;
use crate::queue::{self, DeliveryRow, Operator};
use crate::receivers::ReceiverError;

/// Whether [`send_again`] copies this delivery: it is a webhook without an ordering key, and it has succeeded.
///
/// Other copies could do harm. An ordered one would arrive after newer messages, a logout could end a later session,
/// and a security event or an e-mail would alarm its reader a second time.
pub fn can_send_again(row: &DeliveryRow) -> bool {
    row.channel == names::WEBHOOK && row.status == Status::Succeeded.as_str() && row.ordering_key.is_none()
}

/// Records a copy of a delivery and returns its id. The id is new, so that the receiver does not ignore the copy. It
/// goes to the endpoint's current URL, and its metadata names the original in `copy_of`. Records a
/// `delivery_sent_again` event with the operator's name.
///
/// This copies anybody's delivery. For a customer's request, use [`Customer::resend`](crate::Customer::resend).
///
/// # Errors
/// [`can_send_again`] says no, the delivery or its endpoint is gone, the endpoint has another customer, or the database
/// failed.
pub async fn send_again(
    connection: &mut PgConnection,
    id: DeliveryId,
    by: &Operator,
) -> Result<DeliveryId, ReceiverError> {
    let mut transaction = connection.begin().await?;
    if !queue::get(&mut transaction, id).await?.as_ref().is_some_and(can_send_again) {
        return Err(ReceiverError::refused("only a webhook that has succeeded and is not ordered can be sent again"));
    }

    // A webhook's `owner` is its endpoint and its `subject` is its customer. An endpoint's `owner` is its customer.
    let copy: Option<Uuid> = sqlx::query_scalar(
        "select postrider.enqueue(
                    channel => 'webhook', owner => d.owner, destination => e.url, payload => d.payload, subject => d.subject,
                    metadata => pg_catalog.jsonb_strip_nulls(pg_catalog.jsonb_build_object(
                        'copy_of', coalesce(d.metadata ->> 'copy_of', d.id::text), 'reference', d.metadata -> 'reference')))
           from postrider.deliveries d
           join postrider.webhook_endpoints e
             on e.id = case when d.owner ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then d.owner::uuid end
          where d.id = $1 and not e.is_ordered and (d.subject <> e.owner) is not true",
    )
    .bind(id.as_uuid())
    .fetch_optional(&mut *transaction)
    .await?;
    let copy = copy
        .ok_or_else(|| ReceiverError::refused("its endpoint was removed, is ordered now, or has another customer"))?;

    let action = json!({ "delivery": id.to_string(), "copy": copy, "by": by.name() });
    queue::log_action(&mut transaction, "delivery_sent_again", &action).await?;
    transaction.commit().await?;
    Ok(DeliveryId::from_uuid(copy))
}
