//! Makes notifications unnecessary while a channel is busy.
//!
//! PostgreSQL lets transactions that notify commit only one after another, which costs a service most when it is
//! busiest. So a process that claims many deliveries promises, in the channel's row, to poll for more within 20 ms. As
//! long as that promise lasts, the functions that record from SQL do not notify.

use std::time::{Duration, Instant};

use super::positions::LATE_COMMIT_MARGIN;

/// A channel is busy if its only replica claims this many deliveries in a second. Transactions that notify commit one
/// at a time, so on a slow disk they would never reach a higher rate.
const BUSY_CLAIMS_PER_SECOND: usize = 100;
/// The threshold beside other replicas, because each sees only its own part of the rate.
const BUSY_SHARE_PER_SECOND: usize = 50;
/// The longest wait between polls that were promised, and the wait before another poll of a lane that was locked.
pub(super) const FAST_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long a promise lasts. It is renewed after half of that.
pub(in crate::queue) const POLLING_PROMISE_DURATION: Duration = Duration::from_secs(10);

/// If it is lost, deliveries are found by polling until the promise ends.
#[derive(Debug, Default)]
pub(super) struct BusyPolling {
    since: Option<Instant>,
    /// Deliveries claimed since then, and in the second before.
    claimed: usize,
    claimed_before: usize,
    promised_at: Option<Instant>,
}

impl BusyPolling {
    /// Notes a claim. Returns how soon to poll again, if that was promised.
    pub(super) fn observe_claim(&mut self, deliveries: usize, now: Instant) -> Option<Duration> {
        if self.since.is_none_or(|since| (now - since).as_secs() > 0) {
            (self.since, self.claimed_before, self.claimed) = (Some(now), self.claimed, 0);
        }
        self.claimed += deliveries;
        // Larger claims cost less. At a low rate, a long wait would mostly add delay.
        let share =
            (self.claimed.max(self.claimed_before) as f64 / BUSY_SHARE_PER_SECOND as f64 - 1.0).clamp(0.25, 1.0);
        // A transaction may commit after it has relied on the promise.
        self.promised_at
            .filter(|at| now - *at < POLLING_PROMISE_DURATION + LATE_COMMIT_MARGIN)
            .map(|_| FAST_POLL_INTERVAL.mul_f64(share))
    }

    /// Whether to make a promise now. It counts as made, so that an error is not repeated at each claim.
    pub(super) fn renew_promise_if_due(&mut self, has_other_replicas: bool, now: Instant) -> bool {
        let busy_from = if has_other_replicas { BUSY_SHARE_PER_SECOND } else { BUSY_CLAIMS_PER_SECOND };
        let is_due =
            self.claimed >= busy_from && self.promised_at.is_none_or(|at| now - at > POLLING_PROMISE_DURATION / 2);
        self.promised_at = is_due.then_some(now).or(self.promised_at);
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_process_keeps_polling_until_its_promise_has_ended() {
        let (polling, now) = (&mut BusyPolling::default(), Instant::now());
        assert_eq!(polling.observe_claim(BUSY_SHARE_PER_SECOND, now), None);
        assert!(!polling.renew_promise_if_due(false, now), "a lone replica sees the whole rate");
        assert!(polling.renew_promise_if_due(true, now) && !polling.renew_promise_if_due(true, now));
        assert_eq!(polling.observe_claim(0, now), Some(FAST_POLL_INTERVAL / 4));
        assert_eq!(polling.observe_claim(100 * BUSY_CLAIMS_PER_SECOND, now), Some(FAST_POLL_INTERVAL));
        assert_eq!(
            polling.observe_claim(0, now + POLLING_PROMISE_DURATION),
            Some(FAST_POLL_INTERVAL),
            "a new second begins with the rate of the last"
        );
        assert_eq!(polling.observe_claim(0, now + POLLING_PROMISE_DURATION + LATE_COMMIT_MARGIN), None);
    }
}
