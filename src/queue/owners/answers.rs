//! Applies a receiver's answers to all waiting deliveries of the same owner. This runs after outcomes are recorded.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::time::Duration;

use postrider_actors::{ChannelName, ChannelPolicy};
use sqlx::PgConnection;

use crate::queue::rows::{from_micros, interval};
use crate::queue::scheduler::{BETWEEN_PROBES, Change, FAILURES, FIRST_PROBE, Heard, wait_of_owner};
use crate::queue::sql::is_ready;

/// Stops owners whose receivers asked for a wait, and pauses those that fail every attempt. If the channel holds owners automatically, also counts
/// failures, and holds and releases owners. The outcomes are recorded already. If this fails, a later answer says the same
/// again. Returns true if an owner has a lane now.
pub(in crate::queue) async fn note_answers(
    connection: &mut PgConnection,
    policy: &ChannelPolicy,
    heard: &BTreeMap<&str, Heard>,
    hold_after: Option<NonZeroU32>,
) -> Result<bool, sqlx::Error> {
    let channel = &policy.name;
    let locked = locked(&mut *connection, channel, heard.keys().copied().collect()).await?;
    // A recovery waits for its lane. Other replicas look at a paused lane just after each probe, so it could be skipped every time.
    let is_told = |(owner, heard): &(&&str, &Heard)| {
        heard.change == Some(Change::Recover) || !locked.iter().any(|locked| locked == *owner)
    };
    let heard = || heard.iter().filter(is_told);
    let is_well = |heard: &Heard| heard.change == Some(Change::Recover) || (hold_after.is_some() && heard.has_answered);
    let answered: Vec<&str> = heard().filter(|(_, heard)| is_well(heard)).map(|(owner, _)| *owner).collect();
    if !answered.is_empty() {
        forget_failures(&mut *connection, channel, &answered).await?;
    }
    // After the recoveries, which end any wait.
    let (asking, waits): (Vec<&str>, Vec<Duration>) =
        heard().filter_map(|(owner, heard)| Some((*owner, heard.asked?))).unzip();
    if !asking.is_empty() {
        stop(&mut *connection, policy, &asking, waits).await?;
    }
    let failing = heard().filter(|(_, heard)| heard.failures > 0);
    let (owners, failures): (Vec<&str>, Vec<i64>) =
        failing.map(|(owner, heard)| (*owner, i64::from(heard.failures))).unzip();
    let counts_to = hold_after.filter(|_| !owners.is_empty());
    if let Some(hold_after) = counts_to {
        count_failures(&mut *connection, channel, &owners, &failures, hold_after).await?;
    }
    let down: Vec<&str> =
        heard().filter(|(_, heard)| heard.change == Some(Change::Pause)).map(|(owner, _)| *owner).collect();
    if !down.is_empty() {
        pause(connection, channel, &down).await?;
    }
    Ok(!asking.is_empty() || counts_to.is_some() || !down.is_empty())
}

/// Makes owners wait as their receivers have `asked`, but not until one of their next deliveries has expired.
async fn stop(
    connection: &mut PgConnection,
    policy: &ChannelPolicy,
    owners: &[&str],
    asked: Vec<Duration>,
) -> Result<(), sqlx::Error> {
    let times_left: Vec<i64> = sqlx::query_scalar(concat!(
        "select (date_part('epoch', coalesce(first.expires_at - statement_timestamp(), $3)) * 1000000)::bigint
           from unnest($2::text[]) with ordinality as o (owner, nth)
          cross join lateral (
                select min(least(d.expires_at, a + $3)) as expires_at
                  from (select d.expires_at, d.status_since
                          from postrider.deliveries d
                         where ",
        is_ready!("$1", "o.owner"),
        " order by d.ready_at limit 256) d,
                       postrider.age_start(since => d.status_since, channel => $1, owner => o.owner) a) first
          order by o.nth"
    ))
    .bind(policy.name.as_str())
    .bind(owners)
    .bind(interval(policy.max_age))
    .fetch_all(&mut *connection)
    .await?;
    let waits =
        asked.into_iter().zip(times_left).map(|(asked, left)| interval(wait_of_owner(asked, from_micros(left))));
    sqlx::query(
        "insert into postrider.delivery_lanes as l (channel, owner, turn_at, stands)
         select $1, a.owner, statement_timestamp() + a.wait, true
           from unnest($2::text[], $3::interval[]) as a (owner, wait)
          order by a.owner
             on conflict (channel, owner) do update
            set turn_at = greatest(l.turn_at, excluded.turn_at), stands = true",
    )
    .bind(policy.name.as_str())
    .bind(owners)
    .bind(Vec::from_iter(waits))
    .execute(connection)
    .await
    .map(drop)
}

/// A slow start is never interrupted, so a receiver that is unavailable only for some messages gets through them.
async fn pause(connection: &mut PgConnection, channel: &ChannelName, owners: &[&str]) -> Result<(), sqlx::Error> {
    sqlx::query(
        "insert into postrider.delivery_lanes as l (channel, owner, failures, stands, turn_at)
         select $1, f.owner, $4, true, statement_timestamp() + $3 from unnest($2::text[]) as f (owner) order by f.owner
             on conflict (channel, owner) do update
            set failures = greatest(l.failures, excluded.failures), stands = true, turn_at = greatest(l.turn_at, excluded.turn_at)
          where postrider.lane_state(l) <> 'starting'",
    ).bind(channel.as_str()).bind(owners).bind(interval(BETWEEN_PROBES)).bind(FAILURES.cast_signed()).execute(connection).await.map(drop)
}

/// Owners whose lanes another session has locked. The failures of these owners are skipped, because a later answer says the same again.
async fn locked(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: Vec<&str>,
) -> Result<Vec<String>, sqlx::Error> {
    sqlx::query_scalar(
        "with free as materialized (
             select l.owner
               from postrider.delivery_lanes l
              where l.channel = $1 and l.owner = any ($2)
                for update skip locked)
         select l.owner
           from postrider.delivery_lanes l
          where l.channel = $1 and l.owner = any ($2) and l.owner not in (select free.owner from free)",
    )
    .bind(channel.as_str())
    .bind(owners)
    .fetch_all(connection)
    .await
}

/// Forgets the failures of owners whose receivers are well again, and ends their holds if these are probed.
async fn forget_failures(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: &[&str],
) -> Result<(), sqlx::Error> {
    sqlx::query(
        "with well as materialized (
             select l.owner
               from postrider.delivery_lanes l
              where l.channel = $1 and l.owner = any ($2) and l.failures > 0
              order by l.owner
                for update),
         released as (
             delete from postrider.delivery_holds
              where (channel, owner) in (
                    select h.channel, h.owner
                      from postrider.delivery_holds h
                      join well on well.owner = h.owner
                     where h.channel = $1 and h.is_probed
                       for update of h skip locked))
         update postrider.delivery_lanes l
            set failures = 0, turn_at = least(l.turn_at, statement_timestamp())
           from well
          where l.channel = $1 and l.owner = well.owner",
    )
    .bind(channel.as_str())
    .bind(owners)
    .execute(connection)
    .await?;
    Ok(())
}

async fn count_failures(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: &[&str],
    failures: &[i64],
    hold_after: NonZeroU32,
) -> Result<(), sqlx::Error> {
    sqlx::query(
        "with failing as (
             insert into postrider.delivery_lanes as l (channel, owner, failures, stands, turn_at)
             select $1, f.owner, least(f.failures, 1000000000), f.failures >= $4,
                    statement_timestamp() + case when f.failures >= $4 then $5 else interval '0' end
               from unnest($2::text[], $3::bigint[]) as f (owner, failures)
              order by f.owner
                 on conflict (channel, owner) do update
                set failures = least(l.failures::bigint + excluded.failures, 1000000000),
                    stands = l.stands or l.failures::bigint + excluded.failures >= $4,
                    turn_at = case when l.failures::bigint + excluded.failures >= $4
                                   then greatest(l.turn_at, statement_timestamp() + $5) else l.turn_at end
          returning l.owner, l.failures)
         insert into postrider.delivery_holds (channel, owner, kind, is_probed)
         select $1, failing.owner, 'automatic', true
           from failing
          where failing.failures >= $4
          order by failing.owner
             on conflict (channel, owner) do nothing",
    )
    .bind(channel.as_str())
    .bind(owners)
    .bind(failures)
    .bind(i64::from(hold_after.get()))
    .bind(interval(FIRST_PROBE))
    .execute(connection)
    .await?;
    Ok(())
}
