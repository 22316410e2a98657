//! Chooses the deliveries that are still attempted while their owner is paused.

use std::time::Duration;

use postrider_actors::{ChannelName, DeliveryId};
use sqlx::PgConnection;

use crate::queue::rows::interval;
use crate::queue::scheduler::ProbeChoice;
use crate::queue::sql::is_ready;

/// A probe is chosen among this many deliveries at each end of the owner's line.
const CANDIDATE_SCAN_LIMIT: i64 = 32;
/// The most deliveries of the channel past their maximum age that one claim looks at.
const EXPIRED_SCAN_LIMIT: i64 = 256;

/// Chooses the probes of `owners`. A delivery that was [made the next probe](make_next_probe) goes first. Next is the
/// newest that was never tried, because the receiver may refuse only the messages of its backlog. Otherwise it is the
/// longest due.
///
/// `$3` is the maximum age. `$4` limits the candidates at each end of an owner's line, and `$5` the oldest deliveries
/// of the channel that are checked for expiry.
pub(in crate::queue) async fn choose_probes(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: Vec<&str>,
    max_age: Option<Duration>,
) -> Result<Vec<ProbeChoice>, sqlx::Error> {
    // A retry goes to the end of the line, so it can expire far from the front. `oldest` finds such deliveries by age.
    let probes = sqlx::query_as(concat!(
        "with oldest as materialized (
             select d.id, d.owner, d.due_at
               from postrider.deliveries d
              where d.channel = $1 and d.status = 'pending' and d.status_since < statement_timestamp() - $3::interval
              order by d.status_since
              limit $5)
         select o.owner,
                case when front.is_put_first is not true then (
                     select last.ready_at
                       from (select d.ctid, d.ready_at, d.attempt = 0 and d.history is null as is_new
                               from postrider.deliveries d
                              where ",
        is_ready!("$1", "o.owner"),
        " and d.ready_at <= statement_timestamp()
                              order by d.ready_at desc
                              limit $4) last
                      -- An expired delivery tests nothing, and the front may have some in every turn.
                      where case when last.is_new or front.expired is not null then (
                            select true from postrider.deliveries d where d.ctid = last.ctid for update skip locked) end
                      order by last.ready_at desc
                      limit 1) end as ready_from,
                coalesce(front.expired, '{}') || array(
                     select oldest.id from oldest
                      where oldest.owner = o.owner and oldest.due_at <= statement_timestamp() and ages.count) as expired
           from unnest($2::text[]) as o (owner)
          cross join lateral (
                select (a >= statement_timestamp() - $3) is not true as count from postrider.age_start(since => null, channel => $1, owner => o.owner) a) ages
          cross join lateral (
                select bool_or(first.ready_at < first.due_at) as is_put_first,
                       array_agg(first.id) filter (
                           where first.expires_at <= statement_timestamp()
                              or (ages.count and first.status_since < statement_timestamp() - $3)) as expired
                  from (select d.id, d.ready_at, d.due_at, d.expires_at, d.status_since
                          from postrider.deliveries d
                         where ",
        is_ready!("$1", "o.owner"),
        " and d.ready_at <= statement_timestamp() and d.claim_token is null
                         order by d.ready_at
                         limit $4) first) front"
    ))
    .bind(channel.as_str())
    .bind(owners)
    .bind(max_age.map(interval))
    .bind(CANDIDATE_SCAN_LIMIT)
    .bind(EXPIRED_SCAN_LIMIT);
    Ok(probes
        .fetch_all(connection)
        .await?
        .into_iter()
        .map(|(owner, from, expired)| ProbeChoice { owner, from, expired })
        .collect())
}

/// Makes a due delivery the next probe, if its owner is paused, and returns whether it did. The caller has locked it.
/// It is then ready before it is due, which tells it from the backlog.
pub(crate) async fn make_next_probe(connection: &mut PgConnection, id: DeliveryId) -> Result<bool, sqlx::Error> {
    sqlx::query(concat!(
        "update postrider.deliveries chosen
            set ready_at = (select least(d.ready_at, chosen.due_at) - interval '1 microsecond'
                              from postrider.deliveries d
                             where ",
        is_ready!("chosen.channel", "chosen.owner"),
        " order by d.ready_at limit 1)
          where chosen.id = $1
            -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
            and (chosen.status = 'pending' and chosen.claimable and chosen.claim_token is null
                 and chosen.due_at <= pg_catalog.statement_timestamp()) is true
            and (select postrider.lane_state(l) = 'paused'
                   from postrider.delivery_lanes l where l.channel = chosen.channel and l.owner = chosen.owner)"
    ))
    .bind(id.as_uuid())
    .persistent(false)
    .execute(connection)
    .await
    .map(|done| done.rows_affected() > 0)
}
