//! Pauses an owner whose receiver fails every attempt, so that its backlog costs one probe a second.
//!
//! Each process counts the failures in a [`Streak`], so a healthy receiver costs no statement. The pause is in the owner's
//! lane, for all replicas: the lane stands, and has at least [`FAILURES`]. It lasts until the receiver answers otherwise or an
//! operator makes the owner's deliveries due. The slow start that follows is never interrupted, so a receiver that refuses
//! only some messages gets through them.

use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, DeliveryId, Reason, Verdict};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::queue::rows::interval;
use crate::queue::sql::{is_failing, is_ready};

/// So many attempts in a row must fail. `is_failing` in sql.rs has the same number.
const FAILURES: u32 = 32;
/// They must fail within this time. A pause would save nothing if they are slower.
const WITHIN: Duration = Duration::from_secs(30);
/// A receiver that has answered within this time is not paused.
const TRUSTED_FOR: Duration = Duration::from_secs(10);
/// The time between two probes. `was_asked_to_wait` in sql.rs has the same number.
pub(super) const BETWEEN_PROBES: Duration = Duration::from_secs(1);
/// A probe is chosen among this many deliveries at each end of the owner's line.
const LOOKED_AT: i64 = 32;
/// The most deliveries of the channel past their maximum age that one claim looks at.
const MOST_EXPIRED: i64 = 256;

/// A change of a receiver that its lane must learn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::queue) enum Change {
    Fails,
    Recovers,
}

/// The latest attempts of one receiver in this process.
#[derive(Debug, Default)]
pub(super) struct Streak {
    failures: u32,
    since: Option<Instant>,
    answered_at: Option<Instant>,
    /// The lane may be paused for failures.
    pub(super) is_paused: bool,
}

impl Streak {
    pub(super) fn add(&mut self, verdict: &Verdict, now: Instant) -> Option<Change> {
        match *verdict {
            Verdict::Retry { reason, .. } if is_the_receivers(reason) => {
                if self.since.is_none_or(|since| since + WITHIN < now) {
                    (self.failures, self.since) = (0, Some(now));
                }
                self.failures += 1;
                if self.failures < FAILURES || self.answered_at.is_some_and(|at| now <= at + TRUSTED_FOR) {
                    return None;
                }
                self.paused();
                Some(Change::Fails)
            }
            Verdict::Failed { reason: Reason::Expired } => None,
            Verdict::Succeeded | Verdict::Failed { .. } => {
                (self.since, self.answered_at) = (None, Some(now));
                std::mem::take(&mut self.is_paused).then_some(Change::Recovers)
            }
            _ => None,
        }
    }

    pub(super) const fn paused(&mut self) {
        (self.since, self.is_paused) = (None, true);
    }
}

/// Other errors, such as a missing key, are Postrider's own, and the next replica may not have them.
const fn is_the_receivers(reason: Reason) -> bool {
    use Reason::{AuthenticationFailed, Connection, Dns, InvalidKey, Protocol, Timeout, Tls};
    match reason {
        // A kind that a channel declares has the code 0.
        Reason::Code(code) => code.get() > 0,
        _ => matches!(reason, Dns | Connection | Timeout | Tls | Protocol | AuthenticationFailed | InvalidKey),
    }
}

/// Begins the pause of `owners`, except for those in a slow start.
pub(super) async fn pause(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: &[&str],
) -> Result<(), sqlx::Error> {
    sqlx::query(
        "insert into postrider.delivery_lanes as l (channel, owner, failures, stands, turn_at)
         select $1, f.owner, $3, true, statement_timestamp() + $4
           from unnest($2::text[]) as f (owner)
          order by f.owner
             on conflict (channel, owner) do update
            set failures = greatest(l.failures, excluded.failures), stands = true, turn_at = greatest(l.turn_at, excluded.turn_at)
          where l.stands or (l.resumed_at > statement_timestamp() - interval '20 s') is not true",
    )
    .bind(channel.as_str())
    .bind(owners)
    .bind(FAILURES.cast_signed())
    .bind(interval(BETWEEN_PROBES))
    .execute(connection)
    .await
    .map(drop)
}

/// The deliveries that a claim takes from a paused owner.
#[derive(sqlx::FromRow)]
pub(super) struct Probe {
    pub(super) owner: String,
    /// The place of the probe in the owner's line; `None`: the front.
    pub(super) ready_from: Option<DateTime<Utc>>,
    /// Deliveries past their maximum age. They need no turn: a sender fails them without a send, and tells the observers.
    pub(super) expired: Vec<Uuid>,
}

/// Chooses the probes of `owners`. A delivery that was [put first](put_first) goes first. Next is the newest that was never
/// tried, because the receiver may refuse only the messages of its backlog. Otherwise it is the longest due.
pub(super) async fn probes(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: &[&str],
    max_age: Option<Duration>,
) -> Result<Vec<Probe>, sqlx::Error> {
    sqlx::query_as(concat!(
        "with channel (released_at) as materialized (select (select c.released_at from postrider.channels c where c.name = $1)),
         -- A retry goes to the end of the line, so it can expire far from the front.
         oldest as materialized (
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
                select (greatest((select channel.released_at from channel),
                                 (select l.released_at from postrider.delivery_lanes l where l.channel = $1 and l.owner = o.owner))
                        >= statement_timestamp() - $3) is not true as count) ages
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
    .bind(LOOKED_AT)
    .bind(MOST_EXPIRED)
    .fetch_all(connection)
    .await
}

/// Makes a due delivery the next probe, if its owner is paused, and returns whether it did. The caller has locked it. It is then
/// ready before it is due, which tells it from the backlog.
pub(crate) async fn put_first(connection: &mut PgConnection, id: DeliveryId) -> Result<bool, sqlx::Error> {
    sqlx::query(concat!(
        "update postrider.deliveries chosen
            set ready_at = (select d.ready_at - interval '1 microsecond'
                              from postrider.deliveries d
                             where ",
        is_ready!("chosen.channel", "chosen.owner"),
        " order by d.ready_at limit 1)
          where chosen.id = $1
            and (chosen.status = 'pending' and chosen.claimable and chosen.claim_token is null
                 and chosen.due_at <= pg_catalog.statement_timestamp()) is true
            and (select ",
        is_failing!(),
        " from postrider.delivery_lanes l where l.channel = chosen.channel and l.owner = chosen.owner)"
    ))
    .bind(id.as_uuid())
    .persistent(false)
    .execute(connection)
    .await
    .map(|done| done.rows_affected() > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// The number of the attempt that begins a pause, among 100 that fail for `reason`, one in each `step`.
    fn paused_by(streak: &mut Streak, reason: Reason, from: Instant, step: Duration) -> Option<u32> {
        let retry = Verdict::Retry { reason, wait: SECOND, owner_waits: None };
        (1..=100).find(|nth| streak.add(&retry, from + step * *nth) == Some(Change::Fails))
    }

    #[test]
    fn only_quick_failures_of_the_receiver_begin_a_pause() {
        let of_new = |reason, step| paused_by(&mut Streak::default(), reason, Instant::now(), step);
        assert_eq!(of_new(Reason::Connection, SECOND / 2), Some(FAILURES));
        assert_eq!(of_new(Reason::AuthenticationFailed, Duration::ZERO), Some(FAILURES));
        assert_eq!(of_new(Reason::Connection, SECOND * 2), None);
        assert_eq!(of_new(Reason::SigningKey, Duration::ZERO), None);
        assert_eq!(of_new(Reason::SENDER_DIED, Duration::ZERO), None);
    }

    #[test]
    fn a_receiver_that_has_just_answered_is_not_paused() {
        let (streak, now) = (&mut Streak::default(), Instant::now());
        assert_eq!(streak.add(&Verdict::Succeeded, now), None);
        assert_eq!(paused_by(streak, Reason::Timeout, now, Duration::ZERO), None);
        assert_eq!(paused_by(streak, Reason::Timeout, now + TRUSTED_FOR, SECOND), Some(1));
        assert_eq!(streak.add(&Verdict::Failed { reason: Reason::Expired }, now), None);
        assert_eq!(streak.add(&Verdict::Succeeded, now), Some(Change::Recovers));
    }
}
