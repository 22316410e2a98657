//! Counts of the last week's attempts, for charts. Each count covers five minutes, and each replica adds its attempts
//! twice a minute.

use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::ChannelName;
use sqlx::PgConnection;

use crate::queue::rows::interval;
use crate::telemetry::metrics::{ActivityCounts, LATENCY_BUCKETS_MS};

/// The attempts of a channel in one period.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow)]
pub struct Activity {
    /// The channel.
    pub channel: String,
    /// When the period began.
    pub began_at: DateTime<Utc>,
    /// Attempts that succeeded.
    pub succeeded: i64,
    /// Attempts that are followed by another.
    pub retried: i64,
    /// Deliveries that failed for good.
    pub failed: i64,
    /// How many of those that succeeded took how long: see [`Activity::quantile`].
    took: Vec<i64>,
}

impl Activity {
    /// The time from due to delivered that this share of the deliveries in `all` did not exceed, rounded up to the
    /// bound of its class. `None` if none succeeded, or if it is over a minute.
    pub fn quantile(all: &[&Self], share: f64) -> Option<Duration> {
        let total: i64 = all.iter().map(|period| period.succeeded).sum();
        let wanted = (total as f64 * share).ceil() as i64;
        let mut so_far = 0;
        let reached = |(bucket, _): &(usize, &u64)| {
            so_far += all.iter().filter_map(|period| period.took.get(*bucket)).sum::<i64>();
            total > 0 && so_far >= wanted
        };
        LATENCY_BUCKETS_MS.iter().enumerate().find(reached).map(|(_, bound)| Duration::from_millis(*bound))
    }
}

/// Reads the attempts since `back` ago, in periods of `step`, the oldest first. The first and the last period may be
/// incomplete.
///
/// # Errors
/// The database failed.
pub async fn activity(
    connection: &mut PgConnection,
    back: Duration,
    step: Duration,
) -> Result<Vec<Activity>, sqlx::Error> {
    sqlx::query_as(
        "select a.channel, pg_catalog.date_bin($2, a.began_at, timestamptz '2000-01-01 00:00+00') as began_at,
                pg_catalog.sum(a.succeeded)::bigint as succeeded, pg_catalog.sum(a.retried)::bigint as retried,
                pg_catalog.sum(a.failed)::bigint as failed,
                array[pg_catalog.sum(a.took[1]), pg_catalog.sum(a.took[2]), pg_catalog.sum(a.took[3]), pg_catalog.sum(a.took[4]),
                      pg_catalog.sum(a.took[5]), pg_catalog.sum(a.took[6]), pg_catalog.sum(a.took[7]), pg_catalog.sum(a.took[8]),
                      pg_catalog.sum(a.took[9]), pg_catalog.sum(a.took[10]), pg_catalog.sum(a.took[11]),
                      pg_catalog.sum(a.took[12])]::bigint[] as took
           from postrider.channel_activity a
          where a.began_at > pg_catalog.statement_timestamp() - $1
          group by 1, 2
          order by 1, 2",
    )
    .bind(interval(back))
    .bind(interval(step))
    .fetch_all(connection)
    .await
}

/// Adds the attempts of this process, and forgets those of more than a week ago.
pub(in crate::queue) async fn add_activity(
    connection: &mut PgConnection,
    activity: &[(ChannelName, ActivityCounts)],
) -> Result<(), sqlx::Error> {
    for (channel, counts) in activity {
        sqlx::query(
            "with old as (
                 delete from postrider.channel_activity
                  where channel = $1 and began_at < statement_timestamp() - interval '8 days')
             insert into postrider.channel_activity as a (channel, began_at, succeeded, retried, failed, took)
             values ($1, date_bin(interval '5 minutes', statement_timestamp(), timestamptz '2000-01-01 00:00+00'), $2, $3, $4, $5)
                 on conflict (channel, began_at) do update
                set succeeded = a.succeeded + excluded.succeeded, retried = a.retried + excluded.retried,
                    failed = a.failed + excluded.failed,
                    took = array(select t.mine + t.other
                                   from unnest(a.took, excluded.took) with ordinality as t (mine, other, place)
                                  order by t.place)",
        )
        .bind(channel.as_str())
        .bind(counts.succeeded)
        .bind(counts.retried)
        .bind(counts.failed)
        .bind(&counts.latency_histogram[..])
        .execute(&mut *connection)
        .await?;
    }
    Ok(())
}
