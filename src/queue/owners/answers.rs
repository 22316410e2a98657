//! Applies a receiver's answers to all waiting deliveries of the same owner. This runs after outcomes are recorded.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::time::Duration;

use postrider_actors::ChannelName;
use sqlx::PgConnection;

use crate::queue::rows::interval;
use crate::queue::scheduler::{BETWEEN_PROBES, Change, FAILURES, FIRST_PROBE, Heard, LONGEST_WAIT};
use crate::queue::sql::was_asked_to_wait;

/// Stops owners whose receivers asked for a wait, and pauses those that fail every attempt. If the channel holds owners automatically, also counts
/// failures, and holds and releases owners. The outcomes are recorded already. If this fails, a later answer says the same
/// again. Returns true if an owner has a lane now.
pub(in crate::queue) async fn note_answers(
    connection: &mut PgConnection,
    channel: &ChannelName,
    heard: &BTreeMap<&str, Heard>,
    hold_after: Option<NonZeroU32>,
) -> Result<bool, sqlx::Error> {
    let locked = locked(&mut *connection, channel, heard.keys().copied().collect()).await?;
    let heard = || heard.iter().filter(|(owner, _)| !locked.iter().any(|locked| locked == *owner));
    let asked: Vec<(&str, Duration)> =
        heard().filter_map(|(owner, heard)| Some((*owner, heard.asked?.min(LONGEST_WAIT)))).collect();
    if !asked.is_empty() {
        let (owners, waits): (Vec<&str>, Vec<_>) = asked.iter().map(|(owner, wait)| (*owner, interval(*wait))).unzip();
        sqlx::query(
            "insert into postrider.delivery_lanes as l (channel, owner, turn_at, stands)
             select $1, a.owner, statement_timestamp() + a.wait, true
               from unnest($2::text[], $3::interval[]) as a (owner, wait)
              order by a.owner
                 on conflict (channel, owner) do update
                set turn_at = greatest(l.turn_at, excluded.turn_at), stands = true",
        )
        .bind(channel.as_str())
        .bind(owners)
        .bind(waits)
        .execute(&mut *connection)
        .await?;
    }
    let is_well = |heard: &Heard| heard.change == Some(Change::Recover) || (hold_after.is_some() && heard.has_answered);
    let answered: Vec<&str> = heard().filter(|(_, heard)| is_well(heard)).map(|(owner, _)| *owner).collect();
    if !answered.is_empty() {
        forget_failures(&mut *connection, channel, &answered).await?;
    }
    let failing = heard().filter(|(_, heard)| heard.failures > 0);
    let (owners, failures): (Vec<&str>, Vec<i64>) =
        failing.map(|(owner, heard)| (*owner, i64::from(heard.failures))).unzip();
    let counts_to = hold_after.filter(|_| !owners.is_empty());
    if let Some(hold_after) = counts_to {
        count_failures(&mut *connection, channel, &owners, &failures, hold_after).await?;
    }
    let mut has_lanes = !asked.is_empty() || counts_to.is_some();
    for (change, statement) in [(Change::PauseAll, PAUSE_ALL), (Change::PauseRetries, PAUSE_RETRIES)] {
        let owners: Vec<&str> =
            heard().filter(|(_, heard)| heard.change == Some(change)).map(|(owner, _)| *owner).collect();
        if !owners.is_empty() {
            let pause = sqlx::query(statement).bind(channel.as_str()).bind(owners).bind(interval(BETWEEN_PROBES));
            let pause = if change == Change::PauseAll { pause.bind(FAILURES.cast_signed()) } else { pause };
            pause.execute(&mut *connection).await?;
            has_lanes = true;
        }
    }
    Ok(has_lanes)
}

/// A slow start is never interrupted, so a receiver that refuses only some messages gets through them.
const PAUSE_ALL: &str = "
    insert into postrider.delivery_lanes as l (channel, owner, failures, stands, turn_at)
    select $1, f.owner, $4, true, statement_timestamp() + $3 from unnest($2::text[]) as f (owner) order by f.owner
        on conflict (channel, owner) do update
       set failures = greatest(l.failures, excluded.failures), stands = true, turn_at = greatest(l.turn_at, excluded.turn_at),
           next_retry_at = null
     where postrider.lane_state(l) <> 'starting'";

/// This ends a pause of all deliveries, but no wait that the receiver asked for.
const PAUSE_RETRIES: &str = concat!(
    "insert into postrider.delivery_lanes as l (channel, owner, next_retry_at)
     select $1, f.owner, statement_timestamp() + $3 from unnest($2::text[]) as f (owner) order by f.owner
         on conflict (channel, owner) do update
        set next_retry_at = coalesce(l.next_retry_at, excluded.next_retry_at),
            stands = l.stands and (postrider.lane_state(l) = 'stopped' or ",
    was_asked_to_wait!(),
    ") where postrider.lane_state(l) <> 'starting'"
);

/// Owners whose lanes another session has locked. They are skipped, because a later answer says the same again.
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
              where l.channel = $1 and l.owner = any ($2) and (l.failures > 0 or l.next_retry_at is not null)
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
            set failures = 0, stands = l.stands or l.next_retry_at is not null, next_retry_at = null,
                turn_at = case when l.failures > 0 then least(l.turn_at, statement_timestamp()) else l.turn_at end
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
