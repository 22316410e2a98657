//! The hold of a customer, which covers its present and later endpoints.
//!
//! Claims know only owners, and a customer has one for each endpoint. So the customer's hold is a row with its name as
//! the owner, and each endpoint gets a row that is part of it. The channels' SQL functions know the endpoints, and the
//! trigger `postrider.check_customer_hold` adds the rows of later ones, whoever adds them.

use postrider_actors::ChannelName;
use sqlx::PgConnection;
use uuid::Uuid;

/// Holds or releases the endpoints of the customer `owner`, after its own hold has begun or ended. Returns those that
/// changed. Any other owner has none.
pub(super) async fn apply_to_endpoints(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
) -> Result<Vec<String>, sqlx::Error> {
    let apply = sqlx::query_scalar(
        "select postrider.apply_customer_hold(of_channel => $1, of_customer => $2, only_endpoint => null, is_recheck => false)",
    );
    apply.bind(channel.as_str()).bind(owner).fetch_one(transaction).await
}

/// Brings the customer's hold up to date after an operator's hold of `owner` has ended, if that is an endpoint.
pub(super) async fn follow_release(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    was_part: bool,
) -> Result<(), sqlx::Error> {
    let Ok(endpoint) = owner.parse::<Uuid>() else { return Ok(()) };

    let follow = "select postrider.follow_endpoint_release(of_channel => $1, endpoint => $2, was_part => $3)";
    sqlx::query(follow).bind(channel.as_str()).bind(endpoint).bind(was_part).execute(transaction).await.map(drop)
}
