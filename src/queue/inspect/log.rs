//! Lists the deliveries of some owners in pages. The cost of a page does not grow with the table.
//!
//! An index of succeeded deliveries by owner costs each one another write, so only one channel has it. In the others, a page
//! looks through a fixed number of the channel's successes, and the next page goes on from there.

use std::cmp::Reverse;

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, Status};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::queue::inspect::list::{Cursor, DeliveryRow, get_all};

/// The most succeeded deliveries of all owners that one page looks through.
const LOOKED_AT: i64 = 10_000;

/// A delivery's place in the list.
type Place = (DateTime<Utc>, Uuid);

/// The deliveries of some owners, with the latest change of status first.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Log {
    /// The channel of the owners.
    pub channel: ChannelName,
    /// The owners.
    pub owners: Vec<String>,
    /// Only deliveries with this status.
    pub status: Option<Status>,
    /// The index `deliveries_log` covers the channel, so every page but the last is full.
    pub is_indexed: bool,
}

impl Log {
    /// All deliveries of `owners`.
    pub fn of(channel: ChannelName, owners: Vec<String>) -> Self {
        Self { channel, owners, status: None, is_indexed: false }
    }

    /// Returns up to `limit` deliveries behind `after`, and the cursor of the next page. The list ends only if there is no
    /// cursor: a page can be short or empty before.
    ///
    /// # Errors
    /// The database failed.
    pub async fn page(
        &self,
        connection: &mut PgConnection,
        after: Option<Cursor>,
        limit: u32,
    ) -> Result<(Vec<DeliveryRow>, Option<Cursor>), sqlx::Error> {
        let (mut places, mut horizon) = (Vec::new(), None);
        // One more shows whether the list goes on.
        let most = i64::from(limit) + 1;
        if self.status != Some(Status::Succeeded) {
            places = self.read(connection, NOT_SUCCEEDED, after, most).await?;
        }
        if !self.owners.is_empty() && self.status.is_none_or(|status| status == Status::Succeeded) {
            let statement = if self.is_indexed { SUCCEEDED_BY_INDEX } else { SUCCEEDED_LATELY };
            places.extend(self.read(connection, statement, after, most).await?);
            horizon = places.iter().find(|found| found.is_horizon).map(Found::place);
        }
        // Succeeded deliveries behind the horizon are not known yet, so all others there wait for the next page too.
        let known =
            places.iter().filter(|found| found.is_own).map(Found::place).filter(|place| Some(*place) >= horizon);
        let mut places: Vec<Place> = known.collect();
        places.sort_unstable_by_key(|place| Reverse(*place));
        let has_more = places.len() > limit as usize;
        places.truncate(limit as usize);
        let end = if has_more { places.last().copied() } else { horizon };
        let ids: Vec<Uuid> = places.into_iter().map(|(_, id)| id).collect();
        let mut rows = get_all(connection, &ids).await?;
        rows.retain(|row| self.status.is_none_or(|status| row.status == status.as_str()));
        rows.sort_unstable_by_key(|row| Reverse((row.status_since, row.id)));
        Ok((rows, end.map(|(status_since, id)| Cursor { status_since, id })))
    }

    async fn read(
        &self,
        connection: &mut PgConnection,
        statement: &'static str,
        after: Option<Cursor>,
        most: i64,
    ) -> Result<Vec<Found>, sqlx::Error> {
        sqlx::query_as(statement)
            .bind(self.channel.as_str())
            .bind(&self.owners)
            .bind(after.map(|after| after.status_since))
            .bind(after.map(|after| after.id))
            .bind(most)
            .bind(self.status.map(Status::as_str))
            .bind(LOOKED_AT)
            .persistent(false)
            .fetch_all(connection)
            .await
    }
}

#[derive(sqlx::FromRow)]
struct Found {
    status_since: DateTime<Utc>,
    id: Uuid,
    is_own: bool,
    /// The search ended at this delivery.
    is_horizon: bool,
}

impl Found {
    const fn place(&self) -> Place {
        (self.status_since, self.id)
    }
}

/// Reads all of the owners' deliveries that have not succeeded. `is true` keeps the planner from the index by status.
const NOT_SUCCEEDED: &str = "select d.status_since, d.id, true as is_own, false as is_horizon
       from postrider.deliveries d
      where d.channel = $1 and d.owner = any ($2) and d.status <> 'succeeded' and ($6::text is null or d.status = $6) is true
        and ($3::timestamptz is null or (d.status_since, d.id) < ($3, $4::uuid)) is true
      order by d.status_since desc, d.id desc
      limit $5";

const SUCCEEDED_LATELY: &str = "select l.status_since, l.id, l.owner = any ($2) as is_own, l.nth = $7 as is_horizon
       from (select d.status_since, d.id, d.owner,
                    pg_catalog.row_number() over (order by d.status_since desc, d.id desc rows unbounded preceding) as nth
               from postrider.deliveries d
              where d.channel = $1 and d.status = 'succeeded'
                and ($3::timestamptz is null or (d.status_since, d.id) < ($3, $4::uuid))
              order by d.status_since desc, d.id desc
              limit $7) l
      where l.owner = any ($2) or l.nth = $7
      order by l.status_since desc, l.id desc
      limit $5";

/// Asks for an order that only `deliveries_log` has: an owner that is compared by `=` would not count for it.
const SUCCEEDED_BY_INDEX: &str = "select l.status_since, l.id, true as is_own, false as is_horizon
       from pg_catalog.unnest($2::text[]) as o (owner)
      cross join lateral (
            select d.status_since, d.id
              from postrider.deliveries d
             where d.channel = $1 and d.status = 'succeeded' and d.owner >= o.owner
               and (d.owner, d.status_since, d.id) < (o.owner, coalesce($3::timestamptz, 'infinity'), coalesce($4::uuid, 'ffffffffffffffffffffffffffffffff'))
             order by d.owner desc, d.status_since desc, d.id desc
             limit $5) l
      order by l.status_since desc, l.id desc
      limit $5";
