//! Applies a receiver's answers to all deliveries that wait for its owner. This runs after outcomes are recorded.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::time::Duration;

use postrider_actors::{ChannelName, Reason, Verdict};
use sqlx::PgConnection;

use crate::queue::owners::failing::{self, Change};
use crate::queue::owners::pace::FIRST_PROBE;
use crate::queue::rows::interval;

/// One answer cannot make an owner wait for longer than this.
const LONGEST_PAUSE: Duration = Duration::from_secs(3600);

/// The answers of one owner's receiver, in their order.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::queue) struct Heard {
    /// The pause that the receiver asked for.
    asked: Option<Duration>,
    /// Attempts in a row at the end that will be retried.
    failures: u32,
    /// It answered otherwise before those failures.
    answered: bool,
    /// It has begun or ceased to fail every attempt.
    pub(in crate::queue) change: Option<Change>,
}

impl Heard {
    pub(in crate::queue) fn add(&mut self, verdict: &Verdict) {
        match verdict {
            // These say nothing about the receiver.
            Verdict::Retry { reason: Reason::SENDER_DIED, .. } | Verdict::Failed { reason: Reason::Expired } => {}
            Verdict::Retry { owner_waits, .. } => {
                self.asked = self.asked.max(*owner_waits);
                self.failures = self.failures.saturating_add(1);
            }
            Verdict::Succeeded | Verdict::Failed { .. } => (self.failures, self.answered) = (0, true),
            Verdict::Defer { .. } | Verdict::Cancelled { .. } => {}
        }
    }
}

/// Pauses owners whose receivers asked for it or fail every attempt. If the channel holds owners automatically, also counts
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
        heard().filter_map(|(owner, heard)| Some((*owner, heard.asked?.min(LONGEST_PAUSE)))).collect();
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
    let is_well = |heard: &Heard| heard.change == Some(Change::Recovers) || (hold_after.is_some() && heard.answered);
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
    let dead: Vec<&str> =
        heard().filter(|(_, heard)| heard.change == Some(Change::Fails)).map(|(owner, _)| *owner).collect();
    if !dead.is_empty() {
        failing::pause(connection, channel, &dead).await?;
    }
    Ok(!asked.is_empty() || counts_to.is_some() || !dead.is_empty())
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_senders_death_or_an_expiry_neither_counts_towards_a_hold_nor_ends_one() {
        let mut heard = Heard::default();
        for reason in [Reason::Timeout, Reason::SENDER_DIED] {
            heard.add(&Verdict::Retry { reason, wait: Duration::ZERO, owner_waits: None });
        }
        heard.add(&Verdict::Failed { reason: Reason::Expired });
        assert_eq!((heard.failures, heard.answered), (1, false));
    }
}
