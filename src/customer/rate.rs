//! Lets a customer lower the rate of its endpoints, but never lift an operator's.
//!
//! A rate would mean nothing if the customer could start over with another endpoint. So an endpoint that it adds
//! inherits the lowest rate that an operator gave its other endpoints, including those that it has just removed.

use sqlx::PgConnection;

use super::caller::Caller;
use super::error::ActionError;

/// The operator's rate in the row `r` of `owner_rates`, or null.
macro_rules! operator_rate_sql {
    () => {
        "coalesce(r.ceiling, case when not r.only_lowers then r.per_second end)"
    };
}

/// Sets the rate that a customer wants. A rate of 0 restores the operator's rate.
pub(super) async fn set(
    caller: &Caller,
    transaction: &mut PgConnection,
    id: &str,
    wanted: u32,
) -> Result<(), ActionError> {
    if wanted == 0 {
        return Ok(clear(transaction, id).await?);
    }

    // `ceiling` keeps the operator's rate, which the customer's rate replaces in `per_second`. `only_lowers` is true
    // if no operator gave this endpoint a rate, so the channel's limit for each owner applies too.
    let (ceiling, only_lowers): (Option<i32>, bool) = sqlx::query_as(concat!(
        "insert into postrider.owner_rates as r (channel, owner, per_second, only_lowers) values ('webhook', $1, $2, true)
             on conflict (channel, owner) do update set per_second = $2, ceiling = ",
        operator_rate_sql!(),
        " returning r.ceiling, r.only_lowers"
    ))
    .bind(id)
    .bind(i32::try_from(wanted).unwrap_or(i32::MAX))
    .fetch_one(transaction)
    .await?;

    // Claims keep the channel's limit in any case. The refusal keeps the endpoint from showing a rate that it does not
    // get.
    let channel_limit = caller.config.owner_per_second.filter(|_| only_lowers).map(u32::from);
    let lowest_limit = ceiling.map(i32::unsigned_abs).into_iter().chain(channel_limit).min();
    match lowest_limit {
        Some(max) if wanted > max => Err(ActionError::forbidden(format!(
            "an operator limits this endpoint to {max} messages in a second; choose a per_second up to that, or ask them"
        ))),
        _ => Ok(()),
    }
}

async fn clear(transaction: &mut PgConnection, id: &str) -> Result<(), sqlx::Error> {
    for statement in [
        "delete from postrider.owner_rates where channel = 'webhook' and owner = $1 and only_lowers and ceiling is null",
        "update postrider.owner_rates set per_second = ceiling where channel = 'webhook' and owner = $1 and ceiling is not null",
    ] {
        sqlx::query(statement).bind(id).execute(&mut *transaction).await?;
    }
    Ok(())
}

/// Gives an endpoint that a customer has just added the rate that it inherits, if any.
pub(super) async fn inherit_operator_rate(
    caller: &Caller,
    transaction: &mut PgConnection,
    id: &str,
) -> Result<(), sqlx::Error> {
    let Some(customer) = caller.customer() else { return Ok(()) };
    sqlx::query(concat!(
        "with of_removed as (
             delete from postrider.owner_rates r where r.channel = 'webhook' and r.left_by = $2 returning r.per_second),
         given (per_second) as (
             select o.per_second from of_removed o
              union all
             select ",
        operator_rate_sql!(),
        "
               from postrider.webhook_endpoints e
               join postrider.owner_rates r on r.channel = 'webhook' and r.owner = e.id::text
              where e.owner = $2)
         insert into postrider.owner_rates (channel, owner, per_second, ceiling, only_lowers)
         select 'webhook', $1, pg_catalog.min(g.per_second), pg_catalog.min(g.per_second), true
           from given g
         having pg_catalog.min(g.per_second) is not null"
    ))
    .bind(id)
    .bind(customer)
    .execute(transaction)
    .await
    .map(drop)
}

/// The operator's rate of an endpoint that a customer is about to remove.
pub(super) async fn read_operator_rate(
    caller: &Caller,
    transaction: &mut PgConnection,
    id: &str,
) -> Result<Option<i32>, sqlx::Error> {
    if caller.customer().is_none() {
        return Ok(None);
    }
    let read = concat!(
        "select ",
        operator_rate_sql!(),
        " from postrider.owner_rates r where r.channel = 'webhook' and r.owner = $1"
    );
    Ok(sqlx::query_scalar(read).bind(id).fetch_optional(transaction).await?.flatten())
}

/// Stores that rate for [`inherit_operator_rate`], after the removal has deleted the endpoint's rate.
pub(super) async fn store_for_inheritance(
    caller: &Caller,
    transaction: &mut PgConnection,
    id: &str,
    rate: i32,
) -> Result<(), sqlx::Error> {
    sqlx::query(
        "insert into postrider.owner_rates (channel, owner, per_second, left_by) values ('webhook', $1, $2, $3)
         on conflict (channel, owner) do nothing",
    )
    .bind(id)
    .bind(rate)
    .bind(caller.customer())
    .execute(transaction)
    .await
    .map(drop)
}
