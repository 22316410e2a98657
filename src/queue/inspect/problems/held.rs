//! Counts the deliveries that wait for the end of a hold.

use chrono::{DateTime, Utc};
use sqlx::PgConnection;

use super::problem::Problem;
use super::restraints::read_restraints;
use crate::model::diagnosis::DeliverySituation;
use crate::model::hold::HoldKind;
use crate::queue::inspect::bounded_count::MAX_COUNT;

const MAX_HOLDS: i64 = 500;

#[derive(sqlx::FromRow)]
struct HoldRow {
    channel: String,
    kind: HoldKind,
    owner: Option<String>,
    held_by: Option<String>,
    deliveries: i64,
    since: DateTime<Utc>,
    next_attempt: Option<DateTime<Utc>>,
}

/// Lists a problem for each hold. While a whole channel is held, its hold counts the deliveries of its held owners too.
/// A held customer is listed by its endpoints, if it has any.
///
/// `$1` limits the holds of owners, and `$2` the deliveries that are counted for each hold.
pub(super) async fn read_hold_problems(connection: &mut PgConnection) -> Result<Vec<Problem>, sqlx::Error> {
    let holds = sqlx::query_as(
        "select c.name as channel, 'operator' as kind, null::text as owner, c.held_by,
                (select pg_catalog.count(*) from (
                    select from postrider.deliveries d where d.channel = c.name and d.status = 'pending' limit $2) w) as deliveries,
                c.held_since as since, null::timestamptz as next_attempt
           from postrider.channels c
          where c.held_since is not null
          union all
         (select h.channel, h.kind, h.owner, h.held_by,
                (select pg_catalog.count(*) from (
                    select from postrider.deliveries d
                     -- Planner hint: `<> 'succeeded'` allows the index deliveries_by_owner.
                     where d.channel = h.channel and d.owner = h.owner and d.status = 'pending' and d.status <> 'succeeded'
                       and c.held_since is null
                     limit $2) w),
                h.held_since, case when h.is_probed and c.held_since is null then l.turn_at end
           from postrider.delivery_holds h
           left join postrider.channels c on c.name = h.channel
           left join postrider.delivery_lanes l on l.channel = h.channel and l.owner = h.owner
          where not exists (select from postrider.delivery_holds part where part.customer = h.owner and part.channel = h.channel)
          order by h.channel, h.owner
          limit $1)",
    );
    let holds: Vec<HoldRow> =
        holds.bind(MAX_HOLDS).bind(MAX_COUNT + 1).persistent(false).fetch_all(&mut *connection).await?;

    let owners = holds.iter().filter_map(|hold| Some((&hold.channel, hold.owner.as_ref()?)));
    let restraints = read_restraints(connection, owners.collect()).await?;

    let to_problem = |HoldRow { channel, kind, owner, held_by, deliveries, since, next_attempt }| {
        let last_error = owner.clone().and_then(|owner| restraints.get(&(channel.clone(), owner))?.last_error());
        let situation = DeliverySituation::Held { kind, by: held_by, is_whole_channel: owner.is_none(), last_error };
        Problem { next_attempt, ..Problem::new(&channel, owner, &situation, deliveries, since) }
    };
    Ok(holds.into_iter().map(to_problem).collect())
}
