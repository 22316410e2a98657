//! Unblocks an ordering key: makes its next delivery claimable after the first one has ended.
//!
//! This happens in the transaction that ends the first delivery, under the key's lock. Another session may hold that
//! lock, for example a host that records another delivery of the key, or may have locked the next delivery. Then a row
//! in `delivery_releases` postpones the unblocking until both are free, so an outcome never waits for a host.
//!
//! Most outcomes do all this in their own statement instead: see [`hand_over`](crate::queue::outcome::hand_over).

use std::sync::atomic::{AtomicBool, Ordering};

use chrono::{DateTime, Utc};
use sqlx::{Connection, PgConnection};

use crate::queue::connection::plans::BEGIN_AND_PLAN_EACH_TIME;

/// An ordered delivery that succeeded or was cancelled in the current transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::queue) struct EndedOrdered {
    pub(in crate::queue) channel: String,
    pub(in crate::queue) ordering_key: String,
    /// The end of its lease, if it was cancelled during an attempt. No delivery of the key is sent before that.
    pub(in crate::queue) held_until: Option<DateTime<Utc>>,
    /// An operator retried or cancelled it, so the maximum age starts over for the deliveries behind it.
    pub(in crate::queue) restarts_ages: bool,
}

impl EndedOrdered {
    pub(in crate::queue) fn now(channel: &str, ordering_key: &str) -> Self {
        Self { channel: channel.into(), ordering_key: ordering_key.into(), held_until: None, restarts_ages: false }
    }

    /// For a delivery that an operator or a host cancelled. `leased_until` is set if an attempt was under way.
    pub(in crate::queue) fn cancelled(channel: &str, ordering_key: &str, leased_until: Option<DateTime<Utc>>) -> Self {
        Self { held_until: leased_until, restarts_ages: true, ..Self::now(channel, ordering_key) }
    }
}

/// The result of unblocking keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(in crate::queue) struct Released {
    /// Deliveries that became claimable.
    pub(in crate::queue) claimable: usize,
    /// Keys whose unblocking was postponed.
    pub(in crate::queue) postponed: usize,
}

/// Unblocks the keys of deliveries that have ended. Call it in the transaction that ended them, after that statement.
pub(in crate::queue) async fn release(
    connection: &mut PgConnection,
    ended: &[EndedOrdered],
) -> Result<Released, sqlx::Error> {
    if ended.is_empty() {
        return Ok(Released::default());
    }
    let channels: Vec<&str> = ended.iter().map(|one| one.channel.as_str()).collect();
    let keys: Vec<&str> = ended.iter().map(|one| one.ordering_key.as_str()).collect();
    let held: Vec<Option<DateTime<Utc>>> = ended.iter().map(|one| one.held_until).collect();
    let restart: Vec<bool> = ended.iter().map(|one| one.restarts_ages).collect();
    let free: Vec<Free> = sqlx::query_as(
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
              where not exists (select from locked l where l.channel = e.channel and l.ordering_key = e.ordering_key))
         update postrider.delivery_orderings o
            set unfinished = o.unfinished - l.ended,
                released_at = pg_catalog.statement_timestamp(),
                held_until = greatest(o.held_until, l.held_until),
                ages_from = case when l.restarts_ages then pg_catalog.statement_timestamp() else o.ages_from end
           from locked l
          where o.channel = l.channel and o.ordering_key = l.ordering_key
      returning o.channel, o.ordering_key, o.unfinished > 0 as more,
                nullif(o.held_until, '-infinity') as held_until, nullif(o.ages_from, '-infinity') as ages_from",
    )
    .bind(&channels)
    .bind(&keys)
    .bind(&held)
    .bind(&restart)
    .fetch_all(&mut *connection)
    .await?;
    let distinct: std::collections::HashSet<_> = ended.iter().map(|one| (&one.channel, &one.ordering_key)).collect();
    let postponed = distinct.len() - free.len();
    let waiting: Vec<Free> = free.into_iter().filter(|key| key.more).collect();
    let heads = make_heads_claimable(connection, &waiting).await?;
    Ok(Released { claimable: heads.claimable, postponed: postponed + heads.postponed })
}

/// A key whose row is locked.
#[derive(sqlx::FromRow)]
struct Free {
    channel: String,
    ordering_key: String,
    /// It has unfinished deliveries.
    more: bool,
    held_until: Option<DateTime<Utc>>,
    ages_from: Option<DateTime<Utc>>,
}

/// Runs as a statement of its own, so that it sees what was committed before the keys were locked.
///
/// It finds all first deliveries before it writes to any of them. A search marks the index entries of ended deliveries,
/// so that the next search can skip them. It does so only on pages that have not been written to in the meantime.
///
/// If the next delivery is locked, the unblocking is postponed. Until then that delivery counts as unfinished twice:
/// once for itself, and once for the delivery before it, whose end is not complete.
async fn make_heads_claimable(connection: &mut PgConnection, keys: &[Free]) -> Result<Released, sqlx::Error> {
    if keys.is_empty() {
        return Ok(Released::default());
    }
    let channels: Vec<&str> = keys.iter().map(|key| &*key.channel).collect();
    let names: Vec<&str> = keys.iter().map(|key| &*key.ordering_key).collect();
    let held: Vec<_> = keys.iter().map(|key| key.held_until).collect();
    let ages: Vec<_> = keys.iter().map(|key| key.ages_from).collect();
    let statement = "
        with resting as materialized (
             -- An operator may have cancelled an attempt since the key was locked. The key's row does not show that yet.
             select r.channel, r.ordering_key, r.held_until
               from postrider.delivery_releases r
              where r.due_at = '-infinity' and r.held_until > '-infinity'),
         heads as materialized (
             select head.id, k.channel, k.ordering_key, k.ages_from,
                    greatest(k.held_until, (select pg_catalog.max(r.held_until) from resting r
                                             where r.channel = k.channel and r.ordering_key = k.ordering_key)) as held_until
               from unnest($1::text[], $2::text[], $3::timestamptz[], $4::timestamptz[])
                    as k (channel, ordering_key, held_until, ages_from)
              cross join lateral (
                    select head.id, head.claimable, head.claim_token
                      from postrider.deliveries head
                     where head.channel = k.channel and head.ordering_key = k.ordering_key
                       and head.status in ('pending', 'failed')
                     order by head.ordinal
                     limit 1) head
              where not head.claimable and head.claim_token is null),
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
              where d.id = heads.id and d.status = 'pending' and not d.claimable and not d.parked
                and d.id in (select free.id from free)
          returning 1),
         taken as materialized (
             select heads.channel, heads.ordering_key from heads where heads.id not in (select free.id from free)),
         postponed as (
             insert into postrider.delivery_releases (channel, ordering_key)
             select taken.channel, taken.ordering_key from taken),
         counted as (
             update postrider.delivery_orderings o
                set unfinished = o.unfinished + 1
               from taken
              where o.channel = taken.channel and o.ordering_key = taken.ordering_key)
         select (select pg_catalog.count(*) from made), (select pg_catalog.count(*) from taken)";
    let (claimable, postponed): (i64, i64) =
        sqlx::query_as(statement).bind(channels).bind(names).bind(held).bind(ages).fetch_one(connection).await?;
    let number = |count: i64| usize::try_from(count).unwrap_or_default();
    Ok(Released { claimable: number(claimable), postponed: number(postponed) })
}

/// Whether keys are still to be unblocked, as far as this process knows.
#[derive(Debug, Default)]
pub(in crate::queue) struct PostponedUnblocks(AtomicBool);

impl PostponedUnblocks {
    /// Notes the result of [`release`] in this process.
    pub(in crate::queue) fn postponed(&self, released: &Released) {
        if released.postponed > 0 {
            self.note(true);
        }
    }

    pub(in crate::queue) fn note(&self, postponed: bool) {
        self.0.store(postponed, Ordering::Release);
    }

    pub(in crate::queue) fn are_there(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }

    /// Unblocks the postponed keys that are free now, and skips all others. The next claim sees whether any are left.
    /// Deleting the guard of a run ends the run, by a trigger: see [`hand_over`](crate::queue::outcome::hand_over).
    pub(in crate::queue) async fn release(&self, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
        let mut transaction = connection.begin_with(BEGIN_AND_PLAN_EACH_TIME).await?;
        let taken: Vec<(String, String, Option<DateTime<Utc>>, bool)> = sqlx::query_as(
            "with free as materialized (
                 select r.id
                   from postrider.delivery_releases r
                   join postrider.delivery_orderings o on o.channel = r.channel and o.ordering_key = r.ordering_key
                  where r.due_at <= statement_timestamp()
                  order by r.due_at, r.id
                  limit 500
                    for update of r, o skip locked)
             delete from postrider.delivery_releases r
              using free
              where r.id = free.id
          returning r.channel, r.ordering_key, nullif(r.held_until, '-infinity'), r.restarts_ages",
        )
        .fetch_all(&mut *transaction)
        .await?;
        let ended: Vec<_> = taken
            .into_iter()
            .map(|(channel, ordering_key, held_until, restarts_ages)| EndedOrdered {
                channel,
                ordering_key,
                held_until,
                restarts_ages,
            })
            .collect();
        release(&mut transaction, &ended).await?;
        transaction.commit().await
    }
}
