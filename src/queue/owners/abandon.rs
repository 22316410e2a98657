//! Bounds the backlog of an owner that keeps its own deliveries waiting, by a hold or a rate that no operator chose.
//!
//! A delivery expires only when it is claimed, and few or none of such an owner's deliveries are claimed. So cleanup
//! cancels the deliveries that have waited for as long as failed deliveries are kept. An operator's hold has no such
//! limit.

use std::time::Duration;

use postrider_actors::Reason;
use sqlx::{Connection, PgConnection};

use crate::queue::ordering::cancel::{SuccessorAges, cancel_and_unblock, select_ids};
use crate::queue::rows::interval;

/// Cancels deliveries that have been due for longer than `age` and than the channel's maximum age, the oldest first.
/// Returns how many, and whether there may be more.
pub(in crate::queue) async fn abandon_backlogs(
    connection: &mut PgConnection,
    channel: &str,
    age: Duration,
    limit: i64,
) -> Result<(u64, bool), sqlx::Error> {
    // Find the owners that hold or slow their own deliveries, unless an operator's hold on them ended within `age`. The
    // end of other holds does not count, or a customer could hold and release for ever.
    let owners: Vec<String> = sqlx::query_scalar(
        "select h.owner from postrider.delivery_holds h where h.channel = $1 and h.kind <> 'operator' and not h.is_probed
          union
         select r.owner
           from postrider.owner_rates r
          where r.channel = $1 and coalesce(r.per_second < r.ceiling, r.only_lowers)
            and not exists (select from postrider.delivery_holds h where h.channel = $1 and h.owner = r.owner)
         except
         select l.owner
           from postrider.delivery_lanes l
          where l.channel = $1 and l.operator_released_at > pg_catalog.statement_timestamp() - $2",
    )
    .bind(channel)
    .bind(interval(age))
    .fetch_all(&mut *connection)
    .await?;
    if owners.is_empty() {
        return Ok((0, false));
    }

    // `is true` keeps the planner from the index by owner, which would read each whole backlog to find nothing.
    let oldest = select_ids(
        "select d.id from postrider.deliveries d
          where d.channel = $1 and d.status = 'pending' and (d.owner = any ($2)) is true
            and d.status_since < (select pg_catalog.statement_timestamp() - greatest($3, c.max_age)
                                    from postrider.channels c
                                   where c.name = $1 and c.held_since is null
                                     and (c.released_at > pg_catalog.statement_timestamp() - greatest($3, c.max_age)) is not true)
            and (d.due_at < pg_catalog.statement_timestamp() - $3) is true
          order by d.status_since
          limit $4
            for no key update of d skip locked",
    );
    let oldest = oldest.bind(channel).bind(owners).bind(interval(age)).bind(limit);

    let mut transaction = connection.begin().await?;
    let cancelled = cancel_and_unblock(&mut transaction, oldest, Some(Reason::Abandoned), SuccessorAges::Continue)
        .await?
        .len() as u64;
    transaction.commit().await?;
    let may_have_more = cancelled >= limit.unsigned_abs();
    Ok((cancelled, may_have_more))
}
