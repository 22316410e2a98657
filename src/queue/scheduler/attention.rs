//! Makes notifications unnecessary while a channel is busy.
//!
//! PostgreSQL lets transactions that notify commit only one after another, which costs a service most when it is busiest. So
//! a process that claims many deliveries promises, in the channel's row, to look for more every few milliseconds. As long
//! as that promise lasts, the functions that record from SQL do not notify.

use std::time::{Duration, Instant};

use super::positions::LATE_COMMIT;

/// A channel with this many claimed deliveries in a second is busy.
const BUSY: usize = 50;
const SECOND: Duration = Duration::from_secs(1);
/// The wait between looks that were promised grows by this for each further delivery in a second, because larger claims cost less.
const LOOK_BY_RATE: Duration = Duration::from_micros(200);
const SHORTEST_LOOK: Duration = Duration::from_millis(5);
const LONGEST_LOOK: Duration = Duration::from_millis(20);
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
        if self.since.is_none_or(|since| now - since > SECOND) {
            (self.since, self.before, self.claimed) = (Some(now), self.claimed, 0);
        }
        self.claimed += deliveries;
        let rate = u32::try_from(self.claimed.max(self.before).saturating_sub(BUSY)).unwrap_or(u32::MAX);
        let look = (SHORTEST_LOOK + LOOK_BY_RATE * rate).min(LONGEST_LOOK);
        // A transaction may commit after it has relied on the promise.
        self.promised_at.filter(|at| now - *at < PROMISE + LATE_COMMIT).map(|_| look)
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
    fn the_wait_between_promised_looks_follows_the_rate_within_its_bounds() {
        let (attention, mut now) = (&mut Attention::default(), Instant::now());
        assert_eq!(attention.claimed(BUSY, now), None);
        assert!(attention.takes_promise(now) && !attention.takes_promise(now));
        let mut claimed = |deliveries, now| attention.claimed(deliveries, now).map(|wait| wait.as_millis());
        assert_eq!([claimed(0, now), claimed(50, now), claimed(5000, now)], [Some(5), Some(15), Some(20)]);
        for wait in [20, 5] {
            now += SECOND + SHORTEST_LOOK;
            assert_eq!(claimed(0, now), Some(wait));
        }
        assert_eq!(claimed(0, now + PROMISE), None);
    }
}
