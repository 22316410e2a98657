//! Unblocks an ordering key: makes its next delivery claimable after the first one has ended.
//!
//! This happens in the transaction that ends the first delivery, under the key's lock. Another session may hold that
//! lock, for example a host that records another delivery of the key, or may have locked the next delivery. Then the
//! unblocking is [`postponed`](super::postponed), so an outcome never waits for a host.
//!
//! Most outcomes do all this in their own statement instead: see [`write`](mod@crate::queue::outcome::write).

use chrono::{DateTime, Utc};
use sqlx::PgConnection;

use crate::queue::pooler::statement;
use crate::queue::sql::key_times;

/// An ordered delivery that succeeded or was cancelled in the current transaction.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow)]
pub(in crate::queue) struct EndedOrderedDelivery {
    pub(in crate::queue) channel: String,
    pub(in crate::queue) ordering_key: String,
    /// The end of its lease, if it was cancelled during an attempt. No delivery of the key is sent before that.
    pub(in crate::queue) held_until: Option<DateTime<Utc>>,
    /// An operator retried or cancelled it, so the maximum age starts over for the deliveries behind it.
    pub(in crate::queue) restarts_ages: bool,
}

impl EndedOrderedDelivery {
    pub(in crate::queue) fn new(channel: &str, ordering_key: &str) -> Self {
        Self { channel: channel.into(), ordering_key: ordering_key.into(), held_until: None, restarts_ages: false }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(in crate::queue) struct UnblockCounts {
    /// Deliveries that became claimable.
    pub(in crate::queue) claimable: usize,
    /// Keys whose unblocking was postponed.
    pub(in crate::queue) postponed: usize,
}

/// Unblocks the keys of deliveries that have ended. Call it in the transaction that ended them, after that statement.
pub(in crate::queue) async fn unblock(
    connection: &mut PgConnection,
    ended: &[EndedOrderedDelivery],
) -> Result<UnblockCounts, sqlx::Error> {
    if ended.is_empty() {
        return Ok(UnblockCounts::default());
    }

    let channels: Vec<&str> = ended.iter().map(|delivery| delivery.channel.as_str()).collect();
    let keys: Vec<&str> = ended.iter().map(|delivery| delivery.ordering_key.as_str()).collect();
    let held_until: Vec<Option<DateTime<Utc>>> = ended.iter().map(|delivery| delivery.held_until).collect();
    let restarts_ages: Vec<bool> = ended.iter().map(|delivery| delivery.restarts_ages).collect();
    // The statement skips a key that another session has locked. It stores each end of that key as a row in
    // `delivery_releases`, to be counted later.
    let updated_keys: Vec<(String, String, bool)> = statement::query_as(
        "with ended as materialized (
             select e.channel, e.ordering_key, pg_catalog.count(*) as ended, pg_catalog.bool_or(e.restarts_ages) as restarts_ages,
                    coalesce(pg_catalog.max(e.held_until), '-infinity') as held_until
               from unnest($1::text[], $2::text[], $3::timestamptz[], $4::boolean[])
                    as e (channel, ordering_key, held_until, restarts_ages)
              group by e.channel, e.ordering_key),
         locked as materialized (
             select o.channel, o.ordering_key, e.ended, e.held_until, e.restarts_ages
               from ended e
               join postrider.delivery_orderings o on o.channel = e.channel and o.ordering_key = e.ordering_key
                for update of o skip locked),
         postponed as (
             insert into postrider.delivery_releases (channel, ordering_key, held_until, restarts_ages)
             select e.channel, e.ordering_key, e.held_until, e.restarts_ages
               from ended e cross join pg_catalog.generate_series(1, e.ended)
              -- Planner hint: `not in` is hashed. A join would expect one key, and compare each with all others.
              where (e.channel, e.ordering_key) not in (select l.channel, l.ordering_key from locked l))
         update postrider.delivery_orderings o
            set unfinished = o.unfinished - l.ended,
                released_at = pg_catalog.statement_timestamp(),
                held_until = greatest(o.held_until, l.held_until),
                ages_from = case when l.restarts_ages then pg_catalog.statement_timestamp() else o.ages_from end
           from locked l
          where o.channel = l.channel and o.ordering_key = l.ordering_key
      returning o.channel, o.ordering_key, o.unfinished > 0",
    )
    .bind(&channels)
    .bind(&keys)
    .bind(&held_until)
    .bind(&restarts_ages)
    .fetch_all(&mut *connection)
    .await?;

    let distinct_keys: std::collections::HashSet<_> =
        ended.iter().map(|delivery| (&delivery.channel, &delivery.ordering_key)).collect();
    let postponed = distinct_keys.len() - updated_keys.len();
    let unfinished_keys: Vec<ChannelAndKey> = updated_keys
        .into_iter()
        .filter(|(.., has_unfinished)| *has_unfinished)
        .map(|(channel, key, _)| (channel, key))
        .collect();
    let has_locked = true;
    let heads = make_heads_claimable(connection, &unfinished_keys, has_locked).await?;
    Ok(UnblockCounts { claimable: heads.claimable, postponed: postponed + heads.postponed })
}

/// A channel and an ordering key.
pub(super) type ChannelAndKey = (String, String);

/// The channels and the names of `keys`.
pub(super) fn unzip_keys(keys: &[ChannelAndKey]) -> (Vec<&str>, Vec<&str>) {
    keys.iter().map(|(channel, name)| (channel.as_str(), name.as_str())).unzip()
}

/// Makes the first unfinished delivery of each key claimable. This is a statement of its own, so that it sees what was
/// committed before the keys were locked.
///
/// It finds all first deliveries before it writes to any of them. A search marks the index entries of ended deliveries,
/// so that the next search can skip them. It does so only on pages that have not been written to in the meantime.
///
/// If the next delivery is locked, the unblocking is postponed. Until then that delivery counts as unfinished twice:
/// once for itself, and once for the delivery before it, whose end is not complete.
///
/// `has_locked` (`$3`) says whether this transaction has locked the keys. If not, their unblocking must be postponed
/// already, and stays postponed.
pub(super) async fn make_heads_claimable(
    connection: &mut PgConnection,
    keys: &[ChannelAndKey],
    has_locked: bool,
) -> Result<UnblockCounts, sqlx::Error> {
    if keys.is_empty() {
        return Ok(UnblockCounts::default());
    }

    let (channels, names) = unzip_keys(keys);
    // Another session has locked the heads in `taken`, so their keys are postponed.
    let statement = concat!(
        "with heads as materialized (
             select head.id, k.channel, k.ordering_key, t.ages_from, t.held_until
               from unnest($1::text[], $2::text[]) as named (channel, ordering_key)
               join postrider.delivery_orderings k on k.channel = named.channel and k.ordering_key = named.ordering_key
              cross join lateral ",
        key_times!(),
        " t
              cross join lateral (
                    select d.id, d.claimable
                      from postrider.deliveries d
                     where d.channel = k.channel and d.ordering_key = k.ordering_key and d.status in ('pending', 'failed')
                     order by d.ordinal
                     limit 1) head
              where not head.claimable),
         free as materialized (
             select d.id
               from postrider.deliveries d
              where d.id = any (array(select heads.id from heads))
              order by d.id
                for no key update skip locked),
         made as (
             update postrider.deliveries d
                set claimable = true,
                    status_since = greatest(d.status_since, heads.ages_from),
                    due_at = greatest(d.due_at, heads.held_until),
                    ready_at = greatest(d.due_at, heads.held_until, pg_catalog.statement_timestamp())
               from heads
              where d.id = heads.id
                -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id. It also
                -- makes `in` a hash. A join would expect few heads, and compare each with all others.
                and (d.status = 'pending' and not d.claimable and not d.parked and d.channel = heads.channel
                     and d.id in (select free.id from free)) is true
          returning 1),
         taken as materialized (
             select heads.channel, heads.ordering_key from heads where $3 and heads.id not in (select free.id from free)),
         postponed as (
             insert into postrider.delivery_releases (channel, ordering_key)
             select taken.channel, taken.ordering_key from taken),
         counted as (
             update postrider.delivery_orderings o
                set unfinished = o.unfinished + 1
               from taken
              where o.channel = taken.channel and o.ordering_key = taken.ordering_key)
         select (select pg_catalog.count(*) from made), (select pg_catalog.count(*) from taken)");

    let (claimable, postponed): (i64, i64) =
        statement::query_as(statement).bind(channels).bind(names).bind(has_locked).fetch_one(connection).await?;
    let to_usize = |count: i64| usize::try_from(count).unwrap_or_default();
    Ok(UnblockCounts { claimable: to_usize(claimable), postponed: to_usize(postponed) })
}
