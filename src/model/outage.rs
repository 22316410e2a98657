//! Notices the end of a receiver's outage. It reads no clock: all times are the database's.
//!
//! Backoffs grow during an outage, so its retries would trickle in for up to an hour after the receiver is back.
//! Instead, the first success brings them forward. `bring_retries_forward` in `queue/operate/make_due.rs` does that for
//! each retry scheduled since the success before the outage and has more than [`MIN_WAIT_TO_BRING_FORWARD`] of its wait
//! left, once in the life of a delivery.
//!
//! If the failures were about the messages and not the receiver, the wrong guess costs each of them one try. The same
//! holds if the receiver cannot take them all at once, because `outcome.sql` keeps the time of the regular retry.
//!
//! This does not decide whether a channel counts as down. `diagnosis/health.rs` does.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

/// An outage has at least this many failures in a row.
const MIN_CONSECUTIVE_FAILURES: u32 = 3;
/// It also has no success for this long. So a receiver that fails only some messages costs few statements.
const MIN_OUTAGE_DURATION: TimeDelta = TimeDelta::seconds(10);
/// A retry that is due within this time is not brought forward, and so keeps that chance for a longer outage.
pub(crate) const MIN_WAIT_TO_BRING_FORWARD: Duration = Duration::from_secs(10);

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
struct OutagePeriod {
    since: DateTime<Utc>,
    until: DateTime<Utc>,
}

/// One process's view of one receiver.
#[derive(Debug, Default)]
pub(crate) struct OutageDetector {
    /// The claim of the latest success; 1970 if there was none.
    accepted_at: DateTime<Utc>,
    /// The failures since then.
    failures: u32,
    last_outage: Option<OutagePeriod>,
    /// The first success of this process, until it has seen the end of an outage. That success may have ended one
    /// unnoticed.
    first_accepted_at: Option<DateTime<Utc>>,
}

impl OutageDetector {
    /// The claim of the latest success; 1970 if there was none.
    pub(crate) const fn accepted_at(&self) -> DateTime<Utc> {
        self.accepted_at
    }

    /// Notes a success. If it ends an outage, returns the time since which retries are brought forward.
    pub(crate) fn on_success(&mut self, attempt: EndedAttempt) -> Option<DateTime<Utc>> {
        let before = self.accepted_at;
        let failures = self.failures_before(attempt);
        self.accepted_at = before.max(attempt.claimed_at);
        self.failures = 0;
        if before == DateTime::UNIX_EPOCH {
            self.first_accepted_at = Some(attempt.claimed_at);
        }
        // An operator who corrects a setting restarts the process, and a new message often succeeds before any retry.
        let is_from_before = self.first_accepted_at.is_some_and(|first| attempt.recorded_at < first);
        let since = if is_from_before && attempt.number > MIN_CONSECUTIVE_FAILURES {
            DateTime::UNIX_EPOCH
        } else if failures >= MIN_CONSECUTIVE_FAILURES && attempt.claimed_at - before >= MIN_OUTAGE_DURATION {
            before
        } else {
            return None;
        };
        self.first_accepted_at = None;
        self.last_outage = Some(OutagePeriod { since, until: attempt.claimed_at });
        Some(since)
    }

    /// Notes a failure that is retried. A timeout can come after the end of its outage, and then this returns the same
    /// as that end.
    pub(crate) fn on_failure(&mut self, attempt: EndedAttempt) -> Option<DateTime<Utc>> {
        if let Some(last) = self.last_outage.filter(|last| attempt.claimed_at < last.until) {
            return Some(last.since);
        }
        self.failures = self.failures_before(attempt).saturating_add(1);
        None
    }

    /// Notes that the receiver is paused, perhaps for the failures of another replica.
    pub(crate) fn on_pause(&mut self) {
        self.failures = self.failures.max(MIN_CONSECUTIVE_FAILURES);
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

    fn at_second(second: i64) -> DateTime<Utc> {
        DateTime::UNIX_EPOCH + TimeDelta::seconds(1000 + second)
    }

    fn first_attempt_at(second: i64) -> EndedAttempt {
        EndedAttempt { number: 1, recorded_at: at_second(second), claimed_at: at_second(second) }
    }

    /// A receiver with a success at 0, and failures at these seconds.
    fn detector_with_failures(seconds: &[i64]) -> OutageDetector {
        let mut outage = OutageDetector::default();
        assert_eq!(outage.on_success(first_attempt_at(0)), None);
        for second in seconds {
            assert_eq!(outage.on_failure(first_attempt_at(*second)), None);
        }
        outage
    }

    #[test]
    fn only_the_first_success_ends_an_outage() {
        let mut outage = detector_with_failures(&[1, 2, 3]);
        assert_eq!(outage.on_success(first_attempt_at(60)), Some(at_second(0)));
        assert_eq!(outage.on_success(first_attempt_at(120)), None);
    }

    #[test]
    fn two_failures_or_a_few_seconds_are_no_outage() {
        assert_eq!(detector_with_failures(&[1, 2]).on_success(first_attempt_at(60)), None);
        assert_eq!(detector_with_failures(&[1, 2, 3, 4]).on_success(first_attempt_at(9)), None);
    }

    #[test]
    fn failures_elsewhere_count_unless_a_success_may_lie_between_them() {
        let fourth = |recorded| EndedAttempt { number: 4, recorded_at: at_second(recorded), claimed_at: at_second(60) };
        assert_eq!(detector_with_failures(&[]).on_success(fourth(1)), Some(at_second(0)));
        let mut working = detector_with_failures(&[]);
        working.on_success(first_attempt_at(2));
        assert_eq!(working.on_success(fourth(1)), None);
    }

    #[test]
    fn a_retry_shows_once_that_a_restart_has_ended_an_outage() {
        let retry = EndedAttempt { number: 4, recorded_at: at_second(-600), claimed_at: at_second(1) };
        for mut outage in [OutageDetector::default(), detector_with_failures(&[])] {
            assert_eq!(outage.on_success(retry), Some(DateTime::UNIX_EPOCH));
            assert_eq!(outage.on_success(retry), None);
        }
    }

    #[test]
    fn a_timeout_that_began_in_the_outage_is_brought_forward_too() {
        let mut outage = detector_with_failures(&[1, 2, 3]);
        outage.on_success(first_attempt_at(60));
        assert_eq!(outage.on_failure(first_attempt_at(55)), Some(at_second(0)));
        assert_eq!(outage.on_failure(first_attempt_at(61)), None);
    }
}
