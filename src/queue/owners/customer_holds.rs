//! The hold of a customer, which covers its present and later endpoints.
//!
//! Claims know only owners, and a customer has one for each endpoint. So the customer's hold is a row with its name as
//! the owner, and each endpoint gets a row that is part of it. The channels' SQL functions know the endpoints, and the
//! trigger `postrider.check_customer_hold` adds the rows of later ones, whoever adds them.

use postrider_actors::ChannelName;
use sqlx::PgConnection;
use uuid::Uuid;

/// Holds or releases the endpoints of the customers among `owners`, after their own holds have begun or ended. Returns
/// each customer whose endpoints have changed, with those endpoints.
pub(super) async fn apply_to_endpoints(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    owners: &[&str],
) -> Result<Vec<(String, Vec<String>)>, sqlx::Error> {
    let apply = sqlx::query_as(
        "select o.owner, changed.endpoints
           from pg_catalog.unnest($2::text[]) as o (owner)
          cross join lateral postrider.apply_customer_hold(
                    of_channel => $1, of_customer => o.owner, only_endpoint => null, is_recheck => false) as changed (endpoints)
          where pg_catalog.cardinality(changed.endpoints) > 0",
    );
    apply.bind(channel.as_str()).bind(owners).fetch_all(transaction).await
}

/// Brings the customers' holds up to date after an operator's holds of `endpoints` have ended. `were_parts` says for
/// each whether its hold was a part of its customer's. Other owners are ignored.
pub(super) async fn follow_release(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    endpoints: &[Uuid],
    were_parts: &[bool],
) -> Result<(), sqlx::Error> {
    if endpoints.is_empty() {
        return Ok(());
    }

    let follow = sqlx::query(
        "select postrider.follow_endpoint_release(of_channel => $1, endpoint => e.id, was_part => e.was_part)
           from rows from (pg_catalog.unnest($2::uuid[]), pg_catalog.unnest($3::boolean[])) as e (id, was_part)",
    );
    follow.bind(channel.as_str()).bind(endpoints).bind(were_parts).execute(transaction).await.map(drop)
}
