//! The hold of a webhook customer, which covers its present and later endpoints.
//!
//! Claims know only owners, and a webhook's owner is its endpoint. So the customer's hold is a row with its name as the
//! owner, and each endpoint gets a row that is part of it. The trigger `postrider.check_customer_hold` adds those of
//! later endpoints, whoever adds them.

use postrider_actors::ChannelName;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::model::names::WEBHOOK;

/// Holds or releases the endpoints of the customer `owner`, after its own hold has begun or ended. Returns those that
/// changed. Any other owner has none.
pub(super) async fn apply_to_endpoints(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
) -> Result<Vec<String>, sqlx::Error> {
    if channel.as_str() != WEBHOOK {
        return Ok(Vec::new());
    }

    let apply = "select postrider.apply_customer_hold(of_customer => $1, only_endpoint => null, is_recheck => false)";
    sqlx::query_scalar(apply).bind(owner).fetch_one(transaction).await
}

/// The customer of `owner`, if that is an endpoint and the role may read endpoints.
pub(super) async fn customer_of(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
) -> Result<Option<String>, sqlx::Error> {
    let Some(endpoint) = owner.parse::<Uuid>().ok().filter(|_| channel.as_str() == WEBHOOK) else {
        return Ok(None);
    };

    let can_read = "select pg_catalog.has_table_privilege('postrider.webhook_endpoints', 'select')";
    if !sqlx::query_scalar::<_, bool>(can_read).fetch_one(&mut *transaction).await? {
        return Ok(None);
    }

    let customer = "select e.owner from postrider.webhook_endpoints e where e.id = $1";
    sqlx::query_scalar(customer).bind(endpoint).fetch_optional(transaction).await
}

/// Puts an endpoint under its customer's hold, if there is one, after the endpoint's own hold has ended.
pub(super) async fn apply_to_endpoint(
    transaction: &mut PgConnection,
    customer: &str,
    endpoint: &str,
) -> Result<(), sqlx::Error> {
    let apply =
        "select postrider.apply_customer_hold(of_customer => $1, only_endpoint => $2::uuid, is_recheck => false)";
    sqlx::query(apply).bind(customer).bind(endpoint).execute(transaction).await.map(drop)
}

/// Ends a customer's hold if no operator holds any of its endpoints. A caller that releases a customer endpoint by endpoint
/// would otherwise leave its later endpoints held.
pub(super) async fn end_with_last_endpoint(transaction: &mut PgConnection, customer: &str) -> Result<(), sqlx::Error> {
    // A release of the customer locks its row before those of its endpoints, so a wait here could deadlock.
    let end = sqlx::query(
        "delete from postrider.delivery_holds
          where channel = 'webhook' and owner = (
                select h.owner from postrider.delivery_holds h
                 where h.channel = 'webhook' and h.owner = $1
                   and not exists (select from postrider.webhook_endpoints e
                                     join postrider.delivery_holds part
                                       on part.channel = 'webhook' and part.owner = e.id::text
                                    where e.owner = $1 and part.kind = 'operator')
                   for update of h skip locked)",
    );
    end.bind(customer).execute(transaction).await.map(drop)
}
