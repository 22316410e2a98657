//! Gives back leases whose attempt never began.

use postrider_actors::{ClaimToken, DeliveryId};
use sqlx::PgConnection;
use uuid::Uuid;

/// Makes the deliveries due at once and does not count the attempt. Skips deliveries that the token no longer holds,
/// and those that another session has locked, whose leases run out instead.
pub(in crate::queue) async fn give_back(
    connection: &mut PgConnection,
    leases: &[(DeliveryId, ClaimToken)],
) -> Result<(), sqlx::Error> {
    let (ids, tokens): (Vec<Uuid>, Vec<Uuid>) =
        leases.iter().map(|(delivery, token)| (delivery.as_uuid(), token.as_uuid())).unzip();
    sqlx::query(
        "with free as materialized (
             select d.id
               from postrider.deliveries d
              where d.id = any ($1)
              order by d.id
                for no key update skip locked)
         update postrider.deliveries d
            set claim_token = null, claimable = true, parked = false,
                due_at = statement_timestamp(), ready_at = statement_timestamp(), attempt = d.attempt - 1
           from unnest($1::uuid[], $2::uuid[]) as l (id, token)
          where d.id = l.id and d.claim_token = l.token and d.id in (select free.id from free)",
    )
    .bind(ids)
    .bind(tokens)
    .execute(connection)
    .await?;
    Ok(())
}
