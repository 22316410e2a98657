//! Finds deliveries that have been due for too long, whatever the cause.

use std::time::Duration;

use chrono::{DateTime, Utc};
use sqlx::PgConnection;

use crate::queue::inspect::bounded_count::COUNTED;
use crate::queue::rows::interval;

/// A delivery that has been due for longer than this is late. By then, a replica that died has left the list.
pub(super) const LATE_AFTER: Duration = Duration::from_secs(20);

/// The late deliveries of one owner.
#[derive(Debug, sqlx::FromRow)]
pub(super) struct Late {
    pub(super) owner: String,
    pub(super) deliveries: i64,
    /// How many of them wait behind another delivery of their ordering key.
    pub(super) behind: i64,
    /// How many of the others have an error from an earlier attempt.
    pub(super) retried: i64,
    pub(super) since: DateTime<Utc>,
}

/// Looks at the longest ready and at the oldest deliveries of a channel. The first miss those behind the head of a key,
/// and the second can all be delayed on purpose. Holds are problems of their own, so held deliveries do not count.
pub(super) async fn late(connection: &mut PgConnection, channel: &str) -> Result<Vec<Late>, sqlx::Error> {
    sqlx::query_as(
        "select w.owner, pg_catalog.count(*) as deliveries, pg_catalog.count(*) filter (where not w.claimable) as behind,
                pg_catalog.count(w.last_error) filter (where w.claimable) as retried, pg_catalog.min(w.due_at) as since
           from ((select d.id, d.owner, d.claimable, d.last_error, d.due_at
                    from postrider.deliveries d
                   where d.channel = $1 and d.status = 'pending' and d.claimable and d.ready_at < pg_catalog.statement_timestamp() - $2
                   order by d.ready_at
                   limit $3)
                  union
                 (select d.id, d.owner, d.claimable, d.last_error, d.due_at
                    from postrider.deliveries d
                   where d.channel = $1 and d.status = 'pending' and d.status_since < pg_catalog.statement_timestamp() - $2
                   order by d.status_since
                   limit $3)) w
          where w.due_at < pg_catalog.statement_timestamp() - $2
            and not exists (select from postrider.channels c where c.name = $1 and c.held_since is not null)
          group by w.owner
         having not exists (select from postrider.delivery_holds h where h.channel = $1 and h.owner = w.owner)",
    )
    .bind(channel)
    .bind(interval(LATE_AFTER))
    .bind(COUNTED + 1)
    .persistent(false)
    .fetch_all(connection)
    .await
}
