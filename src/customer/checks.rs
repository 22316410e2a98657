//! The checks of ownership, holds and the number of endpoints. Each function lets an operator pass.

use sqlx::PgConnection;

use super::caller::Caller;
use super::error::ActionError;
use crate::queue::{self, DeliveryRow, HoldKind};
use crate::receivers::Receiver;

/// Whether the caller may see this owner of deliveries.
pub(super) async fn can_see_owner(
    caller: &Caller,
    connection: &mut PgConnection,
    channel: &str,
    owner: &str,
) -> Result<bool, sqlx::Error> {
    let Some(customer) = caller.customer() else { return Ok(true) };
    let Some(id) = owner.parse::<uuid::Uuid>().ok().filter(|_| caller.can_see_channel(channel)) else {
        return Ok(false);
    };
    let owns = "select exists (select from postrider.webhook_endpoints e where e.id = $1 and e.owner = $2)";
    sqlx::query_scalar(owns).bind(id).bind(customer).fetch_one(connection).await
}

/// Whether the caller may see this delivery. One that was recorded while its endpoint had another customer stays that
/// customer's, who is its subject.
pub(super) async fn can_see_delivery(
    caller: &Caller,
    connection: &mut PgConnection,
    row: &DeliveryRow,
) -> Result<bool, sqlx::Error> {
    let is_anothers =
        caller.customer().zip(row.subject.as_deref()).is_some_and(|(customer, subject)| customer != subject);
    Ok(!is_anothers && can_see_owner(caller, connection, &row.channel, &row.owner).await?)
}

/// Refuses another endpoint if the customer has enough, or if it would get around an operator's hold of one endpoint. A
/// hold of the whole customer covers the new endpoint.
pub(super) async fn check_can_add_endpoint(caller: &Caller, transaction: &mut PgConnection) -> Result<(), ActionError> {
    let Some(customer) = caller.customer() else { return Ok(()) };
    // Requests that add at the same time must count each other.
    let lock =
        "select pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtextextended('postrider.endpoints of ' || $1, 0))";
    sqlx::query(lock).bind(customer).execute(&mut *transaction).await?;
    let (endpoints, held): (i64, i64) = sqlx::query_as(
        "select pg_catalog.count(*), pg_catalog.count(*) filter (where h.kind = 'operator' and h.customer is null)
           from postrider.webhook_endpoints e
           left join postrider.delivery_holds h on h.channel = 'webhook' and h.owner = e.id::text
          where e.owner = $1",
    )
    .bind(customer)
    .fetch_one(transaction)
    .await?;
    if held > 0 {
        return Err(ActionError::forbidden(
            "an operator holds one of your endpoints, so you cannot add another; ask them to release it",
        ));
    }
    let max = caller.config.endpoints_per_customer;
    if endpoints >= max.get().into() {
        return Err(ActionError::Conflict(format!("a customer may have {max} endpoints; remove one first")));
    }
    Ok(())
}

/// Notes that the customer chose the endpoint's URL. The host name may resolve to a private network at any later time,
/// so each attempt must know. A customer who saves the `earlier` URL again has chosen nothing.
pub(super) async fn mark_url_as_customer_chosen(
    caller: &Caller,
    transaction: &mut PgConnection,
    id: &str,
    earlier: Option<&str>,
) -> Result<(), sqlx::Error> {
    if caller.customer().is_some() {
        let note =
            "update postrider.webhook_endpoints set customer_url = url where id = $1::uuid and url is distinct from $2";
        sqlx::query(note).bind(id).bind(earlier).execute(transaction).await?;
    }
    Ok(())
}

/// Refuses a removal that would end an operator's hold. A hold of the whole customer outlasts its endpoints.
pub(super) async fn check_can_remove(
    caller: &Caller,
    transaction: &mut PgConnection,
    receiver: &Receiver,
) -> Result<(), ActionError> {
    if !queue::is_held_with_customer(transaction, &receiver.channel, &receiver.id).await? {
        check_no_operator_hold(caller, transaction, receiver).await?;
    }
    Ok(())
}

/// Refuses an action while an operator holds the endpoint. An operator's later hold waits for the transaction.
///
/// Returns whether the caller may end a hold. If a customer has none, the caller must leave holds alone, because an
/// operator may begin one at this moment.
pub(super) async fn check_no_operator_hold(
    caller: &Caller,
    transaction: &mut PgConnection,
    receiver: &Receiver,
) -> Result<bool, ActionError> {
    if caller.customer().is_none() {
        return Ok(true);
    }
    match queue::lock_hold(transaction, &receiver.channel, &receiver.id).await? {
        Some(HoldKind::Operator) => {
            Err(ActionError::forbidden("an operator holds this endpoint; ask them to release it"))
        }
        kind => Ok(kind.is_some()),
    }
}
