//! Updates an ordering key later if another session had locked the key's row, or its next delivery, when a delivery
//! ended.
//!
//! Such a *postponed end* is a row in `delivery_releases`. The key's row counts the ended delivery as unfinished until
//! Postrider can lock that row. If the transactions of hosts overlap, the row may never be free. So claims make the
//! key's next delivery claimable without the lock, and cleanup waits briefly for the lock now and then, to correct the
//! count.

use std::collections::HashSet;

use sqlx::{Connection, PgConnection};

use crate::model::sqlstate::has_code;
use crate::queue::connection::plans::BEGIN_WITH_CUSTOM_PLANS_SQL;
use crate::queue::ordering::unblock::{ChannelAndKey, EndedOrderedDelivery, make_heads_claimable, unblock, unzip_keys};

/// Unblocks a channel's postponed keys, and completes those that are free. The next claim sees whether any are left.
pub(in crate::queue) async fn unblock_postponed_keys(
    connection: &mut PgConnection,
    channel: &str,
) -> Result<(), sqlx::Error> {
    // It steps from key to key, however many rows each has.
    let keys = sqlx::query_as(
        "with recursive step (ordering_key) as (
             select ''
              union all
             select (select r.ordering_key
                       from postrider.delivery_releases r
                      where r.due_at = '-infinity' and r.channel = $1 and r.ordering_key > step.ordering_key
                      order by r.ordering_key
                      limit 1)
               from step
              where step.ordering_key is not null)
         select $1, step.ordering_key from step where step.ordering_key > ''",
    );
    let mut keys: Vec<ChannelAndKey> = keys.bind(channel).fetch_all(&mut *connection).await?;
    if keys.is_empty() {
        return Ok(());
    }
    let mut transaction = connection.begin_with(BEGIN_WITH_CUSTOM_PLANS_SQL).await?;
    let completed = apply_postponed_ends(&mut transaction, &keys).await?;
    keys.retain(|key| !completed.contains(key));
    make_heads_claimable(&mut transaction, &keys, false).await?;
    transaction.commit().await
}

/// Applies the postponed ends of those `keys` that no other session has locked, and returns these keys. All `keys` must
/// be of one channel.
async fn apply_postponed_ends(
    transaction: &mut PgConnection,
    keys: &[ChannelAndKey],
) -> Result<HashSet<ChannelAndKey>, sqlx::Error> {
    let (channels, names) = unzip_keys(keys);
    // Every postponed end has `due_at = '-infinity'`. The condition only lets the statement use the indexes.
    let ended: Vec<EndedOrderedDelivery> = sqlx::query_as(
        "with free as materialized (
             select o.channel, o.ordering_key
               from unnest($1::text[], $2::text[]) as k (channel, ordering_key)
               join postrider.delivery_orderings o on o.channel = k.channel and o.ordering_key = k.ordering_key
              limit 500
                for update of o skip locked)
         delete from postrider.delivery_releases
          where id = any (array(
                select r.id
                  from postrider.delivery_releases r
                 where exists (select from free) and r.channel = ($1::text[])[1] and r.due_at = '-infinity'
                   -- Planner hint: `is true` keeps the subquery from becoming a join.
                   and ((r.channel, r.ordering_key) in (select free.channel, free.ordering_key from free)) is true
                 limit 5000
                   for update skip locked))
      returning channel, ordering_key, nullif(held_until, '-infinity') as held_until, restarts_ages",
    )
    .bind(channels)
    .bind(names)
    .fetch_all(&mut *transaction)
    .await?;

    unblock(transaction, &ended).await?;
    Ok(ended.into_iter().map(|delivery| (delivery.channel, delivery.ordering_key)).collect())
}

/// Completes the keys with the most postponed ends. It waits briefly for each, while it holds no other lock.
pub(in crate::queue) async fn complete_contended_keys(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    let keys: Vec<ChannelAndKey> = sqlx::query_as(
        // A key comes once for each transaction that it needs, at 5000 ends each. No transaction is spent on a single
        // end.
        "select r.channel, r.ordering_key
           from (select r.channel, r.ordering_key, generate_series(count(*), 2, -5000) as ends
                   from postrider.delivery_releases r
                  where r.due_at = '-infinity'
                  group by r.channel, r.ordering_key) r
          order by r.ends desc
          limit 20",
    )
    .fetch_all(&mut *connection)
    .await?;

    let mut busy_keys = Vec::new();
    for key in keys {
        if busy_keys.contains(&key) {
            continue;
        }

        let mut transaction = connection.begin_with("begin; set local lock_timeout = '500ms'").await?;
        let lock_sql =
            "select from postrider.delivery_orderings o where o.channel = $1 and o.ordering_key = $2 for update";
        match sqlx::query(lock_sql).bind(&key.0).bind(&key.1).execute(&mut *transaction).await {
            // The lock timeout starts over for each host in the queue, so the statement may time out first.
            // The codes are lock_not_available and query_canceled.
            Err(error) if has_code(&error, &["55P03", "57014"]) => {
                transaction.rollback().await?;
                busy_keys.push(key);
            }
            locked => {
                locked?;
                apply_postponed_ends(&mut transaction, &[key]).await?;
                transaction.commit().await?;
            }
        }
    }
    Ok(())
}
