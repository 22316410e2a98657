//! Applies a receiver's responses to all waiting deliveries of the same owner. This runs after outcomes are stored.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::time::Duration;

use postrider_actors::{ChannelName, ChannelPolicy};
use sqlx::PgConnection;

use crate::queue::rows::{from_micros, interval};
use crate::queue::scheduler::{
    FAILURES_BEFORE_PAUSE, FIRST_PROBE_DELAY, PROBE_INTERVAL, PauseChange, SignalSummary, cap_owner_wait,
};
use crate::queue::sql::is_ready;

/// Stops owners whose receivers asked for a wait, and pauses those that fail every attempt. If the channel holds owners
/// automatically, also counts failures, and holds and releases owners. The outcomes are stored already. If this fails,
/// a later response says the same again. Returns true if an owner has a lane now.
pub(in crate::queue) async fn apply_to_lanes(
    connection: &mut PgConnection,
    policy: &ChannelPolicy,
    signals: &BTreeMap<&str, SignalSummary>,
    hold_after: Option<NonZeroU32>,
) -> Result<bool, sqlx::Error> {
    let channel = &policy.name;
    let locked = find_locked_lanes(&mut *connection, channel, signals.keys().copied().collect()).await?;
    // A recovery waits for its lane. Other replicas look at a paused lane just after each probe, so it could be skipped
    // every time.
    let is_applied = |(owner, signals): &(&&str, &SignalSummary)| {
        signals.change == Some(PauseChange::Recover) || !locked.iter().any(|locked| locked == *owner)
    };
    let signals = || signals.iter().filter(is_applied);

    let is_healthy = |signals: &SignalSummary| {
        signals.change == Some(PauseChange::Recover) || (hold_after.is_some() && signals.has_responded)
    };
    let healthy: Vec<&str> = signals().filter(|(_, signals)| is_healthy(signals)).map(|(owner, _)| *owner).collect();
    if !healthy.is_empty() {
        reset_failures(&mut *connection, channel, &healthy).await?;
    }

    // After the recoveries, which end any wait.
    let (asking, waits): (Vec<&str>, Vec<Duration>) =
        signals().filter_map(|(owner, signals)| Some((*owner, signals.retry_after?))).unzip();
    if !asking.is_empty() {
        apply_retry_after(&mut *connection, policy, &asking, waits).await?;
    }

    let failing = signals().filter(|(_, signals)| signals.failures > 0);
    let (owners, failures): (Vec<&str>, Vec<i64>) =
        failing.map(|(owner, signals)| (*owner, i64::from(signals.failures))).unzip();
    let hold_threshold = hold_after.filter(|_| !owners.is_empty());
    if let Some(hold_after) = hold_threshold {
        add_failures_and_hold(&mut *connection, channel, &owners, &failures, hold_after).await?;
    }

    let down: Vec<&str> =
        signals().filter(|(_, signals)| signals.change == Some(PauseChange::Pause)).map(|(owner, _)| *owner).collect();
    if !down.is_empty() {
        pause_owners(connection, channel, &down).await?;
    }

    Ok(!asking.is_empty() || hold_threshold.is_some() || !down.is_empty())
}

/// Makes owners wait for their `retry_after`, but not until one of their next deliveries has expired.
///
/// Only an owner's next 256 deliveries are read, so one that is further back, or is recorded later, can expire during
/// the wait.
async fn apply_retry_after(
    connection: &mut PgConnection,
    policy: &ChannelPolicy,
    owners: &[&str],
    retry_after: Vec<Duration>,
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

    let waits = retry_after
        .into_iter()
        .zip(times_left)
        .map(|(retry_after, left)| interval(cap_owner_wait(retry_after, from_micros(left))));
    // The column `stands` makes the lane start again slowly after the wait.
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
async fn pause_owners(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: &[&str],
) -> Result<(), sqlx::Error> {
    sqlx::query(
        "insert into postrider.delivery_lanes as l (channel, owner, failures, stands, turn_at)
         select $1, f.owner, $4, true, statement_timestamp() + $3 from unnest($2::text[]) as f (owner) order by f.owner
             on conflict (channel, owner) do update
            set failures = greatest(l.failures, excluded.failures), stands = true,
                turn_at = greatest(l.turn_at, excluded.turn_at)
          where postrider.lane_state(l) <> 'starting'",
    )
    .bind(channel.as_str())
    .bind(owners)
    .bind(interval(PROBE_INTERVAL))
    .bind(FAILURES_BEFORE_PAUSE.cast_signed())
    .execute(connection)
    .await
    .map(drop)
}

/// Owners whose lanes another session has locked. The failures of these owners are skipped, because a later response
/// says the same again.
async fn find_locked_lanes(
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
async fn reset_failures(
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

/// Adds `failures[i]` to the count of `owners[i]`. An owner that reaches `hold_after` ($4) is held automatically, and
/// is probed after `FIRST_PROBE_DELAY` ($5) at the earliest. The column `stands` makes its lane start again slowly.
async fn add_failures_and_hold(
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
    .bind(interval(FIRST_PROBE_DELAY))
    .execute(connection)
    .await?;
    Ok(())
}
