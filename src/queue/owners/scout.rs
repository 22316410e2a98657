//! Finds owners whose deliveries lie in the middle of a backlog, where sorting from both ends would reach them last.
//!
//! The search steps from owner to owner, so its cost does not depend on the size of the backlog. It may miss a delivery,
//! which then waits until the sorting reaches it.

use postrider_actors::ChannelName;
use sqlx::PgConnection;
use uuid::Uuid;

/// The owners that one search visits.
const OWNERS: i64 = 16;
/// The pending deliveries of an owner that it reads.
const READ: i64 = 64;
/// The due deliveries of an owner that it returns.
const FOUND: i64 = 8;

/// The result of one search.
pub(super) struct Scouted {
    pub(super) deliveries: Vec<Uuid>,
    /// The next search begins after this owner. Empty if it begins anew.
    pub(super) last_owner: String,
}

/// Finds some due deliveries of the owners that follow `after` and have nothing waiting in a lane.
pub(super) async fn scout(
    connection: &mut PgConnection,
    channel: &ChannelName,
    after: &str,
) -> Result<Scouted, sqlx::Error> {
    let visited: Vec<(Option<String>, Vec<Uuid>)> = sqlx::query_as(
        "with recursive step (owner) as (
             select $2::text
              union all
             select (select d.owner from postrider.deliveries d
                      where d.channel = $1 and d.owner > step.owner and d.status <> 'succeeded'
                      order by d.owner limit 1)
               from step where step.owner is not null)
         select o.owner, array(
                select pending.id
                  from (select d.id, d.claimable, d.due_at
                          from postrider.deliveries d
                         where d.channel = $1 and d.status <> 'succeeded'
                           and d.owner >= o.owner and d.owner <= o.owner and d.status >= 'pending'
                         order by d.owner, d.status
                         limit $4) pending
                 where pending.claimable and pending.due_at <= statement_timestamp()
                   and (select w.ready_at from postrider.deliveries w
                         where w.channel = $1 and w.owner = o.owner and w.status = 'pending' and w.parked and not w.claimable
                         order by w.ready_at limit 1) is null
                 limit $5)
           from (select step.owner from step offset 1 limit $3) o",
    )
    .bind(channel.as_str())
    .bind(after)
    .bind(OWNERS)
    .bind(READ)
    .bind(FOUND)
    .fetch_all(connection)
    .await?;
    let last_owner = visited.last().and_then(|(owner, _)| owner.clone()).unwrap_or_default();
    Ok(Scouted { deliveries: visited.into_iter().flat_map(|(_, found)| found).collect(), last_owner })
}
