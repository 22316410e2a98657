//! Decides the wait before a delivery's next attempt. The senders, the testing kit and the simulations all call
//! [`WaitLimits::apply`], and a queue stores the result as it is.
//!
//! A backoff must not outlast its delivery, so it takes at most half of the time that is left. A Retry-After that fits
//! is obeyed, and a longer one is cut like a backoff.

use std::time::Duration;

use crate::outcome::Verdict;

/// The end of a delivery's life that is too short for a wait, a poll and an attempt. No wait is cut then, so that the
/// delivery fails with its own error.
pub const MIN_TIME_LEFT_FOR_RETRY: Duration = Duration::from_secs(2);

/// With less time left, a backoff is not cut. Each halving costs a dead receiver another try, and these would gain only
/// seconds.
const MIN_TIME_LEFT_TO_CUT_BACKOFF: Duration = Duration::from_secs(10);

/// The limits of the wait after one attempt. The default limits nothing.
#[derive(Debug, Clone, Copy, Default)]
pub struct WaitLimits {
    /// The time until the delivery expires.
    pub time_left: Option<Duration>,
    /// The time until the message is useless, if its transport wants tries up to the last seconds. It also limits a
    /// deferral, and is no longer than `time_left`.
    pub message_time_left: Option<Duration>,
    /// The transport's limit for the backoff. A Retry-After may be longer.
    pub max_backoff: Option<Duration>,
    /// The transport's least wait before a retry. It outranks all other limits.
    pub min_wait: Duration,
}

impl WaitLimits {
    /// Fits the wait of a [`Backoff::verdict`](crate::Backoff::verdict) into the limits.
    pub fn apply(self, verdict: Verdict) -> Verdict {
        let time_left = self.time_left.unwrap_or(Duration::MAX);
        let message_time_left = self.message_time_left.filter(|left| *left > MIN_TIME_LEFT_FOR_RETRY);
        let at_most_half = |wait: Duration, left: Option<Duration>| left.map_or(wait, |left| wait.min(left / 2));

        match verdict {
            Verdict::Retry { reason, wait, owner_waits } => {
                let retry_after = owner_waits.unwrap_or_default();
                let wait = wait.min(self.max_backoff.unwrap_or(Duration::MAX)).max(retry_after);

                let fits = retry_after <= time_left;
                let min_time_left = if fits { MIN_TIME_LEFT_TO_CUT_BACKOFF } else { MIN_TIME_LEFT_FOR_RETRY };
                let wait =
                    at_most_half(wait, message_time_left.or(self.time_left.filter(|left| *left > min_time_left)));

                let min_wait = if fits { self.min_wait.max(retry_after) } else { self.min_wait };
                Verdict::Retry { reason, wait: wait.max(min_wait), owner_waits }
            }
            Verdict::Defer { reason, wait } => Verdict::Defer { reason, wait: at_most_half(wait, message_time_left) },
            Verdict::Succeeded | Verdict::Failed { .. } | Verdict::Cancelled { .. } => verdict,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reason::Reason;

    const REASON: Reason = Reason::Connection;

    fn left(seconds: u64) -> WaitLimits {
        WaitLimits { time_left: Some(Duration::from_secs(seconds)), ..WaitLimits::default() }
    }

    fn message_left(seconds: u64) -> WaitLimits {
        WaitLimits { message_time_left: Some(Duration::from_secs(seconds)), ..left(seconds) }
    }

    fn seconds_of(verdict: Verdict) -> u64 {
        let (Verdict::Retry { wait, .. } | Verdict::Defer { wait, .. }) = verdict else { unreachable!("{verdict:?}") };
        wait.as_secs()
    }

    fn retry(limits: WaitLimits, backoff: u64, retry_after: Option<u64>) -> u64 {
        let wait = Duration::from_secs(backoff.max(retry_after.unwrap_or_default()));
        let owner_waits = retry_after.map(Duration::from_secs);
        seconds_of(limits.apply(Verdict::Retry { reason: REASON, wait, owner_waits }))
    }

    #[test]
    fn a_backoff_takes_at_most_half_of_the_time_left_until_the_last_seconds() {
        assert_eq!([600, 100, 12, 10].map(|seconds| retry(left(seconds), 60, None)), [60, 50, 6, 60]);
        assert_eq!([600, 100, 10, 2].map(|seconds| retry(message_left(seconds), 60, None)), [60, 50, 5, 60]);
    }

    #[test]
    fn a_retry_after_is_cut_only_if_it_would_outlast_the_delivery() {
        assert_eq!([100, 80, 8, 2].map(|seconds| retry(left(seconds), 1, Some(90))), [90, 40, 4, 90]);
    }

    #[test]
    fn a_cut_backoff_never_ends_before_a_retry_after() {
        let limits = WaitLimits { max_backoff: Some(Duration::from_secs(60)), ..WaitLimits::default() };
        let cases = [(10, None), (600, None), (600, Some(30)), (600, Some(120))];
        assert_eq!(cases.map(|(backoff, retry_after)| retry(limits, backoff, retry_after)), [10, 60, 60, 120]);
    }

    #[test]
    fn the_transports_least_wait_outranks_the_expiry() {
        assert_eq!(retry(WaitLimits { min_wait: Duration::from_secs(300), ..left(100) }, 60, None), 300);
    }

    #[test]
    fn only_the_expiry_of_its_message_cuts_a_deferral() {
        let deferral = Verdict::Defer { reason: REASON, wait: Duration::from_secs(60) };
        assert_eq!([left(100), message_left(100)].map(|limits| seconds_of(limits.apply(deferral))), [60, 50]);
    }
}
