//! Makes notifications unnecessary while a channel is busy.
//!
//! PostgreSQL lets transactions that notify commit only one after another, which costs a service most when it is busiest. So
//! a process that claims many deliveries promises, in the channel's row, to look for more within 20 ms. As long
//! as that promise lasts, the functions that record from SQL do not notify.

use std::time::{Duration, Instant};

use super::positions::LATE_COMMIT;

/// A channel with this many claimed deliveries in a second is busy.
const BUSY: usize = 50;
/// The longest wait between looks that were promised, and the wait before another look at a lane that was locked.
pub(super) const A_MOMENT: Duration = Duration::from_millis(20);
/// How long a promise lasts. It is renewed after half of that.
pub(in crate::queue) const PROMISE: Duration = Duration::from_secs(10);

/// If it is lost, deliveries are found by polling until the promise ends.
#[derive(Debug, Default)]
pub(super) struct Attention {
    since: Option<Instant>,
    /// Deliveries claimed since then, and in the second before.
    claimed: usize,
    before: usize,
    promised_at: Option<Instant>,
}

impl Attention {
    /// Notes a claim. Returns how soon to look again, if that was promised.
    pub(super) fn claimed(&mut self, deliveries: usize, now: Instant) -> Option<Duration> {
        if self.since.is_none_or(|since| (now - since).as_secs() > 0) {
            (self.since, self.before, self.claimed) = (Some(now), self.claimed, 0);
        }
        self.claimed += deliveries;
        // Larger claims cost less. At a low rate, a long wait would mostly add delay.
        let share = (self.claimed.max(self.before) as f64 / BUSY as f64 - 1.0).clamp(0.25, 1.0);
        // A transaction may commit after it has relied on the promise.
        self.promised_at.filter(|at| now - *at < PROMISE + LATE_COMMIT).map(|_| A_MOMENT.mul_f64(share))
    }

    /// Whether to make a promise now. It counts as made, so that an error is not repeated at each claim.
    pub(super) fn takes_promise(&mut self, now: Instant) -> bool {
        let is_due = self.claimed >= BUSY && self.promised_at.is_none_or(|at| now - at > PROMISE / 2);
        self.promised_at = is_due.then_some(now).or(self.promised_at);
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_process_keeps_looking_until_its_promise_has_ended() {
        let (attention, now) = (&mut Attention::default(), Instant::now());
        assert_eq!(attention.claimed(BUSY, now), None);
        assert!(attention.takes_promise(now) && !attention.takes_promise(now));
        assert_eq!(attention.claimed(0, now), Some(A_MOMENT / 4));
        assert_eq!(attention.claimed(100 * BUSY, now), Some(A_MOMENT));
        assert_eq!(
            attention.claimed(0, now + PROMISE),
            Some(A_MOMENT),
            "a new second begins with the rate of the last"
        );
        assert_eq!(attention.claimed(0, now + PROMISE + LATE_COMMIT), None);
    }
}
