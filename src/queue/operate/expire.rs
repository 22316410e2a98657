//! Fails deliveries that are out of date for a reason that only the host knows.

use postrider_actors::{DeliveryId, Reason};
use sqlx::PgConnection;
use uuid::Uuid;

/// Fails deliveries without sending them, each with its own reason; returns those that it ended. An attempt in flight
/// may still reach the receiver, but its outcome is discarded.
///
/// Of an ordering key, only the first delivery can end this way, and only while it is not being attempted. Like any
/// failure, it then blocks its key until an operator retries or cancels it, except in the built-in channels for SCIM
/// and security events.
///
/// # Errors
/// The database failed.
pub async fn expire(
    connection: &mut PgConnection,
    expired: &[(DeliveryId, Reason)],
) -> Result<Vec<DeliveryId>, sqlx::Error> {
    let ids: Vec<Uuid> = expired.iter().map(|(id, _)| id.as_uuid()).collect();
    let reasons: Vec<String> = expired.iter().map(|(_, reason)| reason.to_string()).collect();
    let ended: Vec<Uuid> = sqlx::query_scalar(
        "with expired as materialized (
             select d.id, e.reason
               from unnest($1::uuid[], $2::text[]) as e (id, reason)
               join postrider.deliveries d on d.id = e.id
              where d.status = 'pending' and (d.claimable or d.parked or d.claim_token is not null)
                and (d.ordering_key is null or d.claim_token is null or d.due_at <= pg_catalog.statement_timestamp())
              order by d.id
                for no key update of d)
         update postrider.deliveries d
            set status = 'failed', status_since = pg_catalog.statement_timestamp(), claim_token = null, last_error = e.reason,
                claimable = d.claimable or d.claim_token is not null
           from expired e
          where d.id = e.id
      returning d.id",
    )
    .bind(ids)
    .bind(reasons)
    .persistent(false)
    .fetch_all(connection)
    .await?;
    Ok(ended.into_iter().map(DeliveryId::from_uuid).collect())
}
