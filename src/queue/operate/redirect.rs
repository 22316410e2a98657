//! Gives an owner's unfinished deliveries another destination.

use postrider_actors::{ChannelName, DeliveryId};
use serde_json::json;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::queue::inspect::bounded_count::MAX_COUNT;
use crate::queue::operate::single::Operator;

/// Changes the destination of an owner's pending and failed deliveries, in the caller's transaction, and returns how
/// many had another one. An attempt in flight keeps its claim, so its key stays in order. A retry uses the new
/// destination.
pub(crate) async fn redirect(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    destination: &str,
    by: &Operator,
) -> Result<u64, sqlx::Error> {
    let count = sqlx::query(
        "update postrider.deliveries set destination = $3
          where id = any (array(
                select d.id
                  from postrider.deliveries d
                 -- Planner hint: `<> 'succeeded'` repeats the condition of the index deliveries_by_owner.
                 where d.channel = $1 and d.owner = $2 and d.status in ('pending', 'failed') and d.status <> 'succeeded'
                   and d.destination <> $3
                 order by d.id
                   for no key update))",
    )
    .bind(channel.as_str())
    .bind(owner)
    .bind(destination)
    .persistent(false)
    .execute(&mut *connection)
    .await?
    .rows_affected();

    if count > 0 {
        log_redirect(connection, channel.as_str(), owner, count, by).await?;
    }
    Ok(count)
}

/// Changes the destination of those of `ids` that are pending or failed. Skips deliveries that another session has
/// locked. An attempt in flight keeps its claim.
pub(crate) async fn set_destination(
    connection: &mut PgConnection,
    ids: &[Uuid],
    destination: &str,
) -> Result<(), sqlx::Error> {
    let set = sqlx::query(
        "update postrider.deliveries set destination = $2
          where id = any (array(
                select d.id
                  from postrider.deliveries d
                 -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
                 where d.id = any ($1) and (d.status in ('pending', 'failed')) is true
                   for no key update skip locked))",
    );
    set.bind(ids).bind(destination).persistent(false).execute(connection).await.map(drop)
}

/// An attempt went to another destination than the one that its delivery was claimed with.
#[derive(Clone)]
pub(crate) struct UsedDestination {
    pub(crate) delivery: DeliveryId,
    pub(crate) claimed: String,
    pub(crate) used: String,
}

/// Stores where attempts went. Call it in the effect of their outcomes. It changes only the deliveries whose outcomes
/// this transaction has written, so it waits for no lock. A destination that has changed since the claim stays.
pub(crate) async fn store_used_destinations(
    transaction: &mut PgConnection,
    attempts: &[UsedDestination],
) -> Result<(), sqlx::Error> {
    if attempts.is_empty() {
        return Ok(());
    }

    let store = sqlx::query(
        "update postrider.deliveries d set destination = a.used
           from unnest($1::uuid[], $2::text[], $3::text[]) as a (id, claimed, used)
          -- Planner hint: with `=`, a plan from the time of a small table could read all rows.
          where d.id = any (array[a.id])
            and (d.destination = a.claimed and d.xmin = pg_catalog.pg_current_xact_id()::xid) is true",
    );
    store
        .bind(Vec::from_iter(attempts.iter().map(|attempt| attempt.delivery.as_uuid())))
        .bind(Vec::from_iter(attempts.iter().map(|attempt| attempt.claimed.as_str())))
        .bind(Vec::from_iter(attempts.iter().map(|attempt| attempt.used.as_str())))
        .execute(transaction)
        .await
        .map(drop)
}

/// Gives pending deliveries the current destination of their receiver, because an operator sends them again. The later
/// deliveries of their ordering keys get it too, or each would block its key in turn. `postrider.new_destination`
/// decides which deliveries may be redirected. Skips deliveries that another session has locked.
pub(crate) async fn refresh_destinations(
    transaction: &mut PgConnection,
    ids: &[Uuid],
    by: &Operator,
) -> Result<(), sqlx::Error> {
    if ids.is_empty() {
        return Ok(());
    }

    let moved: Vec<(String, String, i64)> = sqlx::query_as(
        "with named as materialized (
             select d.id, d.channel, d.ordering_key
               from postrider.deliveries d
              where d.id = any ($1) and postrider.new_destination(d.id) is not null),
         chosen as materialized (
             select d.id, postrider.new_destination(d.id) as destination
               from postrider.deliveries d
              where d.id = any (array(
                    select n.id from named n
                     union
                    select behind.id
                      from (select distinct n.channel, n.ordering_key from named n where n.ordering_key is not null) k
                      join postrider.deliveries behind on behind.channel = k.channel and behind.ordering_key = k.ordering_key
                     where behind.status in ('pending', 'failed')))
                -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
                and (d.status = 'pending') is true
              order by d.id
                for no key update skip locked),
         moved as (
             update postrider.deliveries d set destination = c.destination
               from chosen c
              where d.id = c.id and c.destination is not null
          returning d.channel, d.owner)
         select m.channel, m.owner, pg_catalog.count(*) from moved m group by m.channel, m.owner",
    )
    .bind(ids)
    .persistent(false)
    .fetch_all(&mut *transaction)
    .await?;

    for (channel, owner, count) in moved {
        log_redirect(&mut *transaction, &channel, &owner, count.unsigned_abs(), by).await?;
    }
    Ok(())
}

/// Counts an owner's pending and failed deliveries that have another destination than `current`. It looks at a bounded
/// number of them.
pub(crate) async fn count_with_other_destination(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    current: &str,
) -> Result<u64, sqlx::Error> {
    let count = sqlx::query_scalar(
        "select pg_catalog.count(*)
           from (select d.destination
                   from postrider.deliveries d
                  -- Planner hint: `<> 'succeeded'` repeats the condition of the index deliveries_by_owner.
                  where d.channel = $1 and d.owner = $2 and d.status in ('pending', 'failed') and d.status <> 'succeeded'
                  limit $4) unfinished
          where unfinished.destination <> $3",
    );
    let count = count.bind(channel.as_str()).bind(owner).bind(current).bind(MAX_COUNT).persistent(false);
    count.fetch_one(connection).await.map(i64::unsigned_abs)
}

/// Records that `count` deliveries of an owner were redirected.
pub(crate) async fn log_redirect(
    connection: &mut PgConnection,
    channel: &str,
    owner: &str,
    count: u64,
    by: &Operator,
) -> Result<(), sqlx::Error> {
    let payload = json!({ "channel": channel, "owner": owner, "count": count });
    by.log_batch(connection, "deliveries_moved", &[], payload).await
}
