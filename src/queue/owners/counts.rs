//! Lists the owners of a channel, and counts the deliveries of each.

use postrider_actors::{ChannelName, Status};
use sqlx::PgConnection;

/// Lists up to `limit` owners of a channel that have a pending, failed or cancelled delivery, in sorted order after
/// `after`. It steps from owner to owner through an index, however many deliveries each has.
///
/// # Errors
/// The database failed.
pub async fn owners(
    connection: &mut PgConnection,
    channel: &ChannelName,
    after: Option<&str>,
    limit: u32,
) -> Result<Vec<String>, sqlx::Error> {
    sqlx::query_scalar(
        "with recursive step (owner) as (
             (select d.owner
                from postrider.deliveries d
               where d.channel = $1 and d.status <> 'succeeded' and d.owner > coalesce($2, '')
               order by d.owner
               limit 1)
             union all
             select (select d.owner
                       from postrider.deliveries d
                      where d.channel = $1 and d.status <> 'succeeded' and d.owner > step.owner
                      order by d.owner
                      limit 1)
               from step
              where step.owner is not null)
         select step.owner from step where step.owner is not null limit $3",
    )
    .bind(channel.as_str())
    .bind(after)
    .bind(i64::from(limit))
    .persistent(false)
    .fetch_all(connection)
    .await
}

/// The number of an owner's deliveries with one status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnerCount {
    /// The owner of the deliveries.
    pub owner: String,
    /// The status that they have.
    pub status: Status,
    /// How many deliveries there are.
    pub deliveries: u64,
    /// How many subjects they are about. Deliveries without a subject do not count here.
    pub subjects: u64,
    /// There may be more, because only a part was counted.
    pub capped: bool,
}

/// Counts the deliveries of a channel for each of `owners` by status, up to `limit` of each. No index finds succeeded
/// deliveries by owner. Of these, only the latest `limit` of the channel are looked at, for all `owners` together.
/// Owners and statuses without deliveries are left out.
///
/// # Errors
/// The database failed.
pub async fn count_by_owner(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: &[String],
    limit: u32,
) -> Result<Vec<OwnerCount>, sqlx::Error> {
    let rows: Vec<(String, String, i64, i64, bool)> = sqlx::query_as(
        "select o.owner, s.status, least(counted.deliveries, $3) as deliveries, counted.subjects,
                counted.deliveries > $3 as capped
           from pg_catalog.unnest($2::text[]) as o (owner)
          cross join pg_catalog.unnest(array['pending', 'failed', 'cancelled']) as s (status)
          cross join lateral (
                select pg_catalog.count(*) as deliveries, pg_catalog.count(distinct one.subject) as subjects
                  from (select d.subject
                          from postrider.deliveries d
                         -- Planner hint: `<> 'succeeded'` allows the index deliveries_by_owner.
                         where d.channel = $1 and d.owner = o.owner and d.status = s.status and d.status <> 'succeeded'
                         limit $3 + 1) one) counted
          where counted.deliveries > 0
          union all
         select latest.owner, 'succeeded', pg_catalog.count(*), pg_catalog.count(distinct latest.subject),
                pg_catalog.bool_or(latest.of_all > $3)
           from (select d.owner, d.subject, pg_catalog.count(*) over () as of_all
                   from (select l.owner, l.subject
                           from postrider.deliveries l
                          where l.channel = $1 and l.status = 'succeeded'
                          order by l.status_since desc, l.id desc
                          limit $3 + 1) d) latest
          where latest.owner = any ($2)
          group by latest.owner",
    )
    .bind(channel.as_str())
    .bind(owners)
    .bind(i64::from(limit))
    .persistent(false)
    .fetch_all(connection)
    .await?;

    rows.into_iter()
        .map(|(owner, status, deliveries, subjects, capped)| {
            let status = status.parse().map_err(sqlx::Error::decode)?;
            let deliveries = deliveries.unsigned_abs();
            let subjects = subjects.unsigned_abs();
            Ok(OwnerCount { owner, status, deliveries, subjects, capped })
        })
        .collect()
}
