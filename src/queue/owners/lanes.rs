//! Reads and writes lanes: the rows that tell all replicas how fast an owner's attempts may begin.

use std::num::NonZeroU32;
use std::sync::Arc;

use postrider_actors::ChannelName;
use sqlx::postgres::PgRow;
use sqlx::{PgConnection, Row};

use crate::queue::rows::{from_micros, interval, to_unsigned};
use crate::queue::scheduler::{Lane, LaneState, LaneUpdate};
use crate::queue::sql::count_in_flight;

/// Locks lanes in the transaction of a claim, and leaves out those that another session has locked. An owner without a
/// lane gets the values of a new one. One transaction of a channel does this at a time, because such an owner has no
/// row to lock.
///
/// The attempts in flight are counted only if `is_counted` (`$3`) is set.
pub(in crate::queue) async fn lock_and_read(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    owners: Vec<&str>,
    is_counted: bool,
) -> Result<Vec<Lane>, sqlx::Error> {
    // A statement of its own, so that the next one sees the attempts that the lock's previous holder has claimed.
    let lock_sql = "select pg_try_advisory_xact_lock(hashtextextended('postrider lanes ' || $1, 0))";
    let has_lock = sqlx::query_scalar::<_, bool>(lock_sql).bind(channel.as_str()).fetch_one(&mut *transaction).await?;
    if !has_lock {
        return Ok(Vec::new());
    }

    let lanes = sqlx::query(concat!(
        "select o.owner, case when h.is_probed then 'probed' when not h.is_probed then 'held' else coalesce(l.state, 'free') end as state,
                coalesce(date_part('epoch', l.turn_at - statement_timestamp()) * 1000000, 0)::bigint as until_turn,
                coalesce(date_part('epoch', statement_timestamp() - l.resumed_at), 0) as resumed, coalesce(l.begun, 0) as begun,
                coalesce(l.tokens, 1) as tokens, coalesce(date_part('epoch', statement_timestamp() - l.tokens_at), 0) as counted,
                coalesce(l.probes, 0) as probes, coalesce(r.per_second, 0) as per_second, r.only_lowers is true as only_lowers,
                case when h.tests is null then '{}' else array(
                     select d.id from postrider.deliveries d
                      where d.id = any (h.tests)
                        -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
                        and (d.status = 'pending' and d.attempt = 0 and d.due_at <= statement_timestamp()) is true) end as tests,
                case when $3 then ", count_in_flight!("$1", "o.owner"), "::integer else 0 end as under_way
           from unnest($2::text[]) as o (owner)
           left join lateral (
                select l.owner, postrider.lane_state(l) as state, l.turn_at, l.resumed_at, l.begun, l.tokens,
                       l.tokens_at, l.probes
                  from postrider.delivery_lanes l
                 where l.channel = $1 and l.owner = o.owner
                   for no key update skip locked) l on true
           left join postrider.delivery_holds h on h.channel = $1 and h.owner = o.owner
           left join postrider.owner_rates r on r.channel = $1 and r.owner = o.owner
          where l.owner is not null
             or (select true from postrider.delivery_lanes locked where locked.channel = $1 and locked.owner = o.owner) is null",
    ));
    lanes
        .bind(channel.as_str())
        .bind(owners)
        .bind(is_counted)
        .try_map(|row| lane_from_row(&row))
        .fetch_all(transaction)
        .await
}

fn lane_from_row(row: &PgRow) -> Result<Lane, sqlx::Error> {
    let count = |column| row.try_get(column).map(to_unsigned);
    Ok(Lane {
        owner: row.try_get::<&str, _>("owner")?.into(),
        state: match row.try_get("state")? {
            "held" => LaneState::Held,
            "probed" => LaneState::Probed,
            "paused" => LaneState::Paused,
            "stopped" => LaneState::Stopped,
            "starting" => LaneState::Starting,
            _ => LaneState::Free,
        },
        until_turn: from_micros(row.try_get("until_turn")?),
        seconds_since_resume: row.try_get("resumed")?,
        begun: count("begun")?,
        tokens: row.try_get("tokens")?,
        seconds_since_refill: row.try_get("counted")?,
        probes: count("probes")?,
        per_second: NonZeroU32::new(count("per_second")?),
        only_lowers: row.try_get("only_lowers")?,
        in_flight: count("under_way")?,
        tests: row.try_get("tests")?,
    })
}

pub(in crate::queue) async fn write_updates(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    updates: &[(Arc<str>, LaneUpdate)],
) -> Result<(), sqlx::Error> {
    let columns = updates.iter().map(|(owner, update)| {
        (&**owner, interval(update.wait), update.is_stopped, update.resumes, i64::from(update.begun))
    });
    let (owners, waits, stands, resumes, begun): (Vec<_>, Vec<_>, Vec<_>, Vec<_>, Vec<_>) = columns.collect();
    let (tokens, probes): (Vec<_>, Vec<_>) =
        updates.iter().map(|(_, update)| (update.tokens, i64::from(update.probes))).unzip();
    let write = sqlx::query(
        "insert into postrider.delivery_lanes as l
                (channel, owner, turn_at, stands, resumed_at, begun, tokens, probes)
         select $1, t.owner, statement_timestamp() + t.wait, t.stands, case when t.resumes then statement_timestamp() end,
                least(t.begun, 1000000000), t.tokens, t.probes
           from unnest($2::text[], $3::interval[], $4::boolean[], $5::boolean[], $6::bigint[], $7::double precision[], $8::bigint[])
                as t (owner, wait, stands, resumes, begun, tokens, probes)
             on conflict (channel, owner) do update
            set turn_at = excluded.turn_at, stands = excluded.stands, resumed_at = coalesce(excluded.resumed_at, l.resumed_at),
                begun = excluded.begun, tokens = excluded.tokens, tokens_at = excluded.tokens_at, probes = excluded.probes
          -- An answer may just have created the lane, with a pause.
          where l.turn_at <= statement_timestamp()",
    );
    let write = write.bind(channel.as_str()).bind(owners).bind(waits).bind(stands).bind(resumes).bind(begun);
    write.bind(tokens).bind(probes).execute(transaction).await.map(drop)
}

/// Deletes the lanes that have nothing left to remember. A lane stays while its owner has pending deliveries, because
/// their age may count from the end of a hold. A pause, a count of failures and a probed hold last until nothing is
/// unfinished: an answer can begin them at the moment when their receiver is removed.
pub(in crate::queue) async fn delete_idle(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    // Statuses compare as text, so `>= 'failed'` finds failed and pending deliveries, and no cancelled ones.
    sqlx::query(
        "with idle as materialized (
             select l.channel, l.owner
               from postrider.delivery_lanes l
              cross join lateral (select l.failures = 0 and l.turn_at < statement_timestamp() - interval '10 s') as t (is_calm)
              where (t.is_calm or l.failures > 0 or l.stands)
                and not exists (select from postrider.delivery_holds h
                                 where h.channel = l.channel and h.owner = l.owner and not h.is_probed)
                and (select d.status from postrider.deliveries d
                      -- Planner hint: the range, `<> 'succeeded'` and the `order by` choose the index deliveries_by_owner.
                      where d.channel = l.channel and d.owner >= l.owner and d.owner <= l.owner
                        and d.status <> 'succeeded' and d.status >= case when t.is_calm then 'pending' else 'failed' end
                      order by d.owner, d.status
                      limit 1) is null
                for update of l skip locked),
         released as (
             delete from postrider.delivery_holds
              where (channel, owner) in (
                    select h.channel, h.owner
                      from postrider.delivery_holds h
                      join idle on idle.channel = h.channel and idle.owner = h.owner
                     where h.is_probed
                       for update of h skip locked))
         delete from postrider.delivery_lanes l using idle where l.channel = idle.channel and l.owner = idle.owner",
    )
    .execute(connection)
    .await
    .map(drop)
}
