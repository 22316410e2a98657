//! Reads the backlog and the latest attempts of single owners, at a cost that does not grow with the queue.

use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::Status;
use sqlx::postgres::PgRow;
use sqlx::{PgConnection, Row};

use crate::queue::inspect::activity::Activity;
use crate::queue::inspect::bounded_count::{Counted, MAX_COUNT};
use crate::queue::inspect::list::{SCAN_LIMIT, read_scan_cutoff};
use crate::queue::inspect::problems::TEST_SUBJECT;
use crate::queue::rows::interval;
use crate::queue::sql::attempt_field;

/// The unfinished deliveries of an owner, and its hold.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Backlog {
    /// Deliveries that wait or are being attempted.
    pub pending: Counted,
    /// When the oldest of those that were counted was created or last retried by an operator.
    pub oldest_pending: Option<DateTime<Utc>>,
    /// The most frequent error of those that are being retried.
    pub retried_for: Option<String>,
    /// Deliveries that failed and have not been retried or cancelled yet.
    pub failed: Counted,
    /// The most frequent error of those. Test messages do not count, because their sender sees the result.
    pub failed_for: Option<String>,
    /// The owner is held, by an operator or automatically.
    pub is_held: bool,
}

/// Reads the backlog of each pair of channel and owner, in their order. Each count stops at `limit`.
///
/// # Errors
/// The database failed.
pub async fn backlogs(
    connection: &mut PgConnection,
    owners: &[(&str, &str)],
    limit: u32,
) -> Result<Vec<Backlog>, sqlx::Error> {
    let (channels, owners): (Vec<&str>, Vec<&str>) = owners.iter().copied().unzip();
    // `$3` is one more than `limit`, and `$4` is the subject of test messages, whose errors are left out.
    let rows = sqlx::query(
        "select b.pending, b.oldest_pending, b.retried_for, b.failed, b.failed_for,
                (select true from postrider.delivery_holds h where h.channel = o.channel and h.owner = o.owner) is not null as is_held
           from rows from (pg_catalog.unnest($1::text[]), pg_catalog.unnest($2::text[])) with ordinality as o (channel, owner, nth)
          cross join lateral (
                select pg_catalog.count(*) filter (where s.status = 'pending') as pending,
                       pg_catalog.min(d.status_since) filter (
                           where s.status = 'pending' and d.status_since <= pg_catalog.statement_timestamp()) as oldest_pending,
                       pg_catalog.mode() within group (order by d.error) filter (where s.status = 'pending' and d.was_tried) as retried_for,
                       pg_catalog.count(*) filter (where s.status = 'failed') as failed,
                       pg_catalog.mode() within group (order by d.error) filter (where s.status = 'failed') as failed_for
                  from pg_catalog.unnest(array['pending', 'failed']) as s (status)
                 cross join lateral (
                       select d.status_since, d.attempt > d.attempts_at_retry as was_tried,
                              case when d.subject is distinct from $4 then d.last_error end as error
                         from postrider.deliveries d
                        -- Planner hint: `<> 'succeeded'` allows the index deliveries_by_owner.
                        where d.channel = o.channel and d.owner = o.owner and d.status = s.status and d.status <> 'succeeded'
                        limit $3) d) b
          order by o.nth",
    )
    .bind(channels)
    .bind(owners)
    .bind(i64::from(limit) + 1)
    .bind(TEST_SUBJECT)
    .persistent(false)
    .fetch_all(connection)
    .await?;

    let limit = u64::from(limit);
    let counted = |count: i64| Counted { least: count.unsigned_abs().min(limit), more: count.unsigned_abs() > limit };
    let backlog = |row: &PgRow| {
        Ok(Backlog {
            pending: counted(row.try_get("pending")?),
            oldest_pending: row.try_get("oldest_pending")?,
            retried_for: row.try_get("retried_for")?,
            failed: counted(row.try_get("failed")?),
            failed_for: row.try_get("failed_for")?,
            is_held: row.try_get("is_held")?,
        })
    };
    rows.iter().map(backlog).collect()
}

/// Like [`activity`](super::activity::activity), for one owner and without durations. It counts the attempts in the rows
/// of 10,000 deliveries that have not succeeded, and in those among the channel's latest 20,000 successes. Also returns
/// the time before which successes were not searched, if there is one.
///
/// # Errors
/// The database failed.
pub async fn activity_of_owner(
    connection: &mut PgConnection,
    channel: &str,
    owner: &str,
    back: Duration,
    step: Duration,
) -> Result<(Vec<Activity>, Option<DateTime<Utc>>), sqlx::Error> {
    // `$3` is `back` and `$4` is `step`. `$5` limits the deliveries that have not succeeded, and `$6` the successes.
    let activity = sqlx::query_as(concat! {
        "with own as (
             (select d.status, d.status_since, d.history
                from postrider.deliveries d
               -- Planner hint: `<> 'succeeded'` allows the index deliveries_by_owner.
               where d.channel = $1 and d.owner = $2 and d.status <> 'succeeded'
               limit $5)
              union all
             select d.status, d.status_since, d.history
               from (select d.owner, d.status, d.status_since, d.history
                       from postrider.deliveries d
                      where d.channel = $1 and d.status = 'succeeded' and d.status_since > pg_catalog.statement_timestamp() - $3
                      order by d.status_since desc, d.id desc
                      limit $6) d
              where d.owner = $2),
         attempts as (
             select own.status_since as at, own.status as outcome from own where own.status = 'succeeded'
              union all
             select pg_catalog.to_timestamp(", attempt_field!("h.entry", ended_at_millis), "::double precision / 1000),
                    ", attempt_field!("h.entry", outcome), "
               from own, pg_catalog.unnest(own.history) as h (entry)
              where ", attempt_field!("h.entry", outcome), " in ('retried', 'failed'))
         select $1 as channel, pg_catalog.date_bin($4, a.at, timestamptz '2000-01-01 00:00+00') as began_at,
                pg_catalog.count(*) filter (where a.outcome = 'succeeded') as succeeded,
                pg_catalog.count(*) filter (where a.outcome = 'retried') as retried,
                pg_catalog.count(*) filter (where a.outcome = 'failed') as failed, '{}'::bigint[] as took
           from attempts a
          where a.at > pg_catalog.statement_timestamp() - $3
          group by 2
          order by 2"
    })
    .bind(channel)
    .bind(owner)
    .bind(interval(back))
    .bind(interval(step))
    .bind(MAX_COUNT)
    .bind(SCAN_LIMIT)
    .persistent(false)
    .fetch_all(&mut *connection)
    .await?;

    let cutoff = read_scan_cutoff(connection, &[channel.to_owned()], &[Status::Succeeded]).await?;
    Ok((activity, cutoff))
}
