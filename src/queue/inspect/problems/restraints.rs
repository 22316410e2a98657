//! Reads the holds, lanes and rates of some owners.

use std::collections::{HashMap, HashSet};

use sqlx::PgConnection;

use crate::model::diagnosis::OwnerRestrictions;
use crate::queue::sql::{last_attempt, last_attempt_cause, was_asked_to_wait};

/// Reads the restraint of each of `owners` that has one, by channel and owner. The planner sees how many owners there
/// are, so it joins thousands of them without a lookup for each.
pub(super) async fn read_restraints(
    connection: &mut PgConnection,
    owners: HashSet<(&String, &String)>,
) -> Result<HashMap<(String, String), OwnerRestrictions>, sqlx::Error> {
    if owners.is_empty() {
        return Ok(HashMap::new());
    }

    let (channels, owners): (Vec<_>, Vec<_>) = owners.into_iter().unzip();
    // `errors` lists the distinct errors of unfinished deliveries by jumping from one to the next in the index.
    let query = sqlx::query_as::<_, OwnerRestrictions>(concat!(
        "with recursive errors (channel, status, error) as (
             select '', '', ''
              union all
             select n.channel, n.status, n.last_error from errors e
              cross join lateral (
                    select d.channel, d.status, d.last_error from postrider.deliveries d
                     where d.last_error is not null and d.status in ('pending', 'failed')
                       and (d.channel, d.status, d.last_error) > (e.channel, e.status, e.error)
                     order by d.channel, d.status, d.last_error
                     limit 1) n)
         select o.channel, o.owner, coalesce(c.held_since, h.held_since) as held_since, coalesce(c.held_by, h.held_by) as held_by,
                case when c.held_since is null then h.kind end as hold_kind, h.is_probed is true as is_probed, l.turn_at,
                (c.held_since = c.restored_at) is true as is_restored,
                ", was_asked_to_wait!(), " is true as was_asked_to_wait, (postrider.lane_state(l) = 'paused') is true as is_paused,
                r.owner is not null as has_rate, coalesce(last.error, '') as error, last.cause, c.errors ->> last.error as meaning
           from rows from (pg_catalog.unnest($1), pg_catalog.unnest($2)) as o (channel, owner)
           left join postrider.channels c on c.name = o.channel
           left join postrider.delivery_holds h on h.channel = o.channel and h.owner = o.owner
           left join postrider.delivery_lanes l on l.channel = o.channel and l.owner = o.owner
           left join postrider.owner_rates r on r.channel = o.channel and r.owner = o.owner
           -- The owner's latest fault, among a few deliveries with each error.
           left join lateral (
                select e.error, ", last_attempt_cause!(), " as cause from errors e
                 cross join lateral (
                       select d.history from postrider.deliveries d
                        where d.last_error is not null and d.status in ('pending', 'failed')
                          and d.channel = e.channel and d.status = e.status and d.last_error = e.error and d.owner = o.owner
                        limit 20) d
                 where (h.kind = 'automatic' or postrider.lane_state(l) = 'paused') and e.channel = o.channel and e.error <> 'expired'
                 order by ", last_attempt!(ended_at_millis), " desc nulls last, e.error
                 limit 1) last on true
          where c.held_since is not null or coalesce(h.owner, l.owner, r.owner) is not null"
    ));

    let restraints = query.bind(channels).bind(owners).persistent(false).fetch_all(connection).await?;
    Ok(restraints
        .into_iter()
        .map(|restraint| ((restraint.channel.clone(), restraint.owner.clone()), restraint))
        .collect())
}
