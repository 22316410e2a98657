//! Notices the end of a receiver's outage. It reads no clock: all times are the database's.
//!
//! Backoffs grow during an outage, so its retries would trickle in for up to an hour after the receiver is back. Instead, the first
//! success brings them forward. `bring_forward` in `queue/operate/make_due.rs` does that for each retry that was scheduled since the
//! success before the outage and has more than [`SOON`] of its wait left, once in the life of a delivery.
//!
//! If the failures were about the messages and not the receiver, the wrong guess costs each of them one try. The same holds if the
//! receiver cannot take them all at once, because `outcome.sql` keeps the time of the regular retry.
//!
//! This does not decide whether a channel counts as down. `diagnosis/flow.rs` does.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

/// An outage has at least this many failures in a row.
const FAILURES: u32 = 3;
/// It also has no success for this long. So a receiver that fails only some messages costs few statements.
const SHORTEST: TimeDelta = TimeDelta::seconds(10);
/// A retry that is due within this time is not brought forward, and so keeps that chance for a longer outage.
pub(crate) const SOON: Duration = Duration::from_secs(10);

/// An attempt that has ended.
#[derive(Debug, Clone, Copy)]
pub(crate) struct EndedAttempt {
    /// It counts from 1, since `recorded_at`.
    pub(crate) number: u32,
    /// When the delivery was recorded, or retried by an operator.
    pub(crate) recorded_at: DateTime<Utc>,
    pub(crate) claimed_at: DateTime<Utc>,
}

/// The times of the successes before and after an outage.
#[derive(Debug, Clone, Copy)]
struct Past {
    since: DateTime<Utc>,
    until: DateTime<Utc>,
}

/// One process's view of one receiver.
#[derive(Debug, Default)]
pub(crate) struct Outage {
    /// The claim of the latest success; 1970 if there was none.
    accepted_at: DateTime<Utc>,
    /// The failures since then.
    failures: u32,
    last: Option<Past>,
    /// The first success of this process, until it has seen the end of an outage. That success may have ended one unnoticed.
    first_accepted_at: Option<DateTime<Utc>>,
}

impl Outage {
    /// Notes a success. If it ends an outage, returns the time since which retries are brought forward.
    pub(crate) fn accepted(&mut self, attempt: EndedAttempt) -> Option<DateTime<Utc>> {
        let before = self.accepted_at;
        let failures = self.failures_before(attempt);
        self.accepted_at = before.max(attempt.claimed_at);
        self.failures = 0;
        if before == DateTime::UNIX_EPOCH {
            self.first_accepted_at = Some(attempt.claimed_at);
        }
        // An operator who corrects a setting restarts the process, and a new message often succeeds before any retry.
        let is_from_before = self.first_accepted_at.is_some_and(|first| attempt.recorded_at < first);
        let since = if is_from_before && attempt.number > FAILURES {
            DateTime::UNIX_EPOCH
        } else if failures >= FAILURES && attempt.claimed_at - before >= SHORTEST {
            before
        } else {
            return None;
        };
        self.first_accepted_at = None;
        self.last = Some(Past { since, until: attempt.claimed_at });
        Some(since)
    }

    /// Notes a failure that is retried. A timeout can come after the end of its outage, and then this returns the same as that end.
    pub(crate) fn failed(&mut self, attempt: EndedAttempt) -> Option<DateTime<Utc>> {
        if let Some(last) = self.last.filter(|last| attempt.claimed_at < last.until) {
            return Some(last.since);
        }
        self.failures = self.failures_before(attempt).saturating_add(1);
        None
    }

    /// Notes that the receiver is paused, perhaps for the failures of another replica.
    pub(crate) fn note_pause(&mut self) {
        self.failures = self.failures.max(FAILURES);
    }

    /// The delivery's own failures count too, because another replica or an earlier process may have seen them.
    fn failures_before(&self, attempt: EndedAttempt) -> u32 {
        let own = if attempt.recorded_at >= self.accepted_at { attempt.number.saturating_sub(1) } else { 0 };
        self.failures.max(own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> DateTime<Utc> {
        DateTime::UNIX_EPOCH + TimeDelta::seconds(1000 + second)
    }

    fn first(second: i64) -> EndedAttempt {
        EndedAttempt { number: 1, recorded_at: at(second), claimed_at: at(second) }
    }

    /// A receiver with a success at 0, and failures at these seconds.
    fn failing(seconds: &[i64]) -> Outage {
        let mut outage = Outage::default();
        assert_eq!(outage.accepted(first(0)), None);
        for second in seconds {
            assert_eq!(outage.failed(first(*second)), None);
        }
        outage
    }

    #[test]
    fn only_the_first_success_ends_an_outage() {
        let mut outage = failing(&[1, 2, 3]);
        assert_eq!(outage.accepted(first(60)), Some(at(0)));
        assert_eq!(outage.accepted(first(120)), None);
    }

    #[test]
    fn two_failures_or_a_few_seconds_are_no_outage() {
        assert_eq!(failing(&[1, 2]).accepted(first(60)), None);
        assert_eq!(failing(&[1, 2, 3, 4]).accepted(first(9)), None);
    }

    #[test]
    fn failures_elsewhere_count_unless_a_success_may_lie_between_them() {
        let fourth = |recorded| EndedAttempt { number: 4, recorded_at: at(recorded), claimed_at: at(60) };
        assert_eq!(failing(&[]).accepted(fourth(1)), Some(at(0)));
        let mut working = failing(&[]);
        working.accepted(first(2));
        assert_eq!(working.accepted(fourth(1)), None);
    }

    #[test]
    fn a_retry_shows_once_that_a_restart_has_ended_an_outage() {
        let retry = EndedAttempt { number: 4, recorded_at: at(-600), claimed_at: at(1) };
        for mut outage in [Outage::default(), failing(&[])] {
            assert_eq!(outage.accepted(retry), Some(DateTime::UNIX_EPOCH));
            assert_eq!(outage.accepted(retry), None);
        }
    }

    #[test]
    fn a_timeout_that_began_in_the_outage_is_brought_forward_too() {
        let mut outage = failing(&[1, 2, 3]);
        outage.accepted(first(60));
        assert_eq!(outage.failed(first(55)), Some(at(0)));
        assert_eq!(outage.failed(first(61)), None);
    }
}
