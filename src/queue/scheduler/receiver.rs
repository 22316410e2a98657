//! Learns from a receiver's responses when to pause its owner.
//!
//! After many attempts in a row have found the receiver unavailable, the owner is paused and gets one *probe* a second:
//! an attempt that tests the receiver. Each process counts in memory, so a healthy receiver costs no statement. The
//! pause is stored in the owner's lane, so it applies to all replicas. It lasts until the receiver takes a request
//! again, whatever it answers, or until an operator makes the owner's deliveries due.

use std::time::{Duration, Instant};

use super::extension::WindowExtension;
use super::lane::LaneState;
use super::refusals::RefusalDoubt;
use super::window::ConcurrencyWindow;
use crate::model::outage::OutageDetector;
use crate::model::receiver_signal::ReceiverSignal;

/// So many attempts in a row must fail. `postrider.lane_state` has the same number.
pub(in crate::queue) const FAILURES_BEFORE_PAUSE: u32 = 32;
/// A receiver that has dealt with a message within this time is not paused.
const PAUSE_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// A change of a receiver that must be written to its lane.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::queue) enum PauseChange {
    Pause,
    Recover,
}

/// The responses of one owner's receiver in one batch of outcomes.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::queue) struct SignalSummary {
    /// The longest Retry-After.
    pub(in crate::queue) retry_after: Option<Duration>,
    /// The failures in a row at the end.
    pub(in crate::queue) failures: u32,
    /// It dealt with a message before those failures.
    pub(in crate::queue) has_responded: bool,
    pub(in crate::queue) change: Option<PauseChange>,
}

impl SignalSummary {
    pub(super) fn add(&mut self, signal: ReceiverSignal, retry_after: Option<Duration>, change: Option<PauseChange>) {
        (self.retry_after, self.change) = (self.retry_after.max(retry_after), change.or(self.change));
        if signal.is_final() {
            (self.failures, self.has_responded) = (0, true);
        } else if signal != ReceiverSignal::NotContacted {
            self.failures = self.failures.saturating_add(1);
        }
    }
}

/// The knowledge that this process has of one owner's receiver.
#[derive(Debug, Default)]
pub(super) struct ReceiverHealth {
    pub(super) window: ConcurrencyWindow,
    pub(super) extension: WindowExtension,
    pub(super) outage: OutageDetector,
    pub(super) refusal_doubt: Option<RefusalDoubt>,
    /// The attempts in a row that found it unavailable.
    failures: u32,
    responded_at: Option<Instant>,
    /// Its lane may have a pause.
    pub(super) is_paused: bool,
}

impl ReceiverHealth {
    /// Returns the change that a response makes to the owner's pause. If the lane is not updated, or refuses the pause
    /// during a slow start, a later response says the same again.
    pub(super) fn observe(&mut self, signal: ReceiverSignal, now: Instant) -> Option<PauseChange> {
        if signal.is_final() {
            self.responded_at = Some(now);
        }
        match signal {
            ReceiverSignal::Unclear | ReceiverSignal::NotContacted => None,
            ReceiverSignal::Unavailable => self.count_failure(now),
            ReceiverSignal::Accepted
            | ReceiverSignal::Refused
            | ReceiverSignal::Declined
            | ReceiverSignal::Strained => self.recover(),
        }
    }

    fn count_failure(&mut self, now: Instant) -> Option<PauseChange> {
        self.failures += 1;
        if self.failures < FAILURES_BEFORE_PAUSE || self.responded_at.is_some_and(|at| now <= at + PAUSE_GRACE_PERIOD) {
            return None;
        }
        self.failures = 0;
        self.is_paused = true;
        Some(PauseChange::Pause)
    }

    fn recover(&mut self) -> Option<PauseChange> {
        self.failures = 0;
        if !self.is_paused {
            return None;
        }
        self.is_paused = false;
        self.window.reset_after_outage();
        Some(PauseChange::Recover)
    }

    /// Notes the state of its lane, which another replica may have paused.
    pub(super) fn observe_lane_state(&mut self, state: LaneState) {
        match state {
            LaneState::Paused => {
                self.is_paused = true;
                self.outage.on_pause();
            }
            // The hold has replaced the pause, and only a final response may end it.
            LaneState::Probed => self.is_paused = false,
            _ => {}
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use postrider_actors::{Outcome, Reason};

    use super::*;

    /// The attempt that begins a pause, among 100 with this response.
    fn attempts_until_pause(receiver: &mut ReceiverHealth, signal: ReceiverSignal, now: Instant) -> Option<u32> {
        (1..=100).find(|_| receiver.observe(signal, now) == Some(PauseChange::Pause))
    }

    #[test]
    fn only_a_receiver_that_cannot_be_reached_or_asks_for_less_is_paused() {
        let paused = |error: &str, was_sent| {
            let signal = ReceiverSignal::from_outcome(&Outcome::retry(error.parse().unwrap()), was_sent);
            attempts_until_pause(&mut ReceiverHealth::default(), signal, Instant::now())
        };
        for error in ["dns", "connection", "tls", "timeout"] {
            assert_eq!((paused(error, false), paused(error, true)), (Some(FAILURES_BEFORE_PAUSE), None), "{error}");
        }
        for error in ["429", "503"] {
            assert_eq!(paused(error, true), Some(FAILURES_BEFORE_PAUSE), "{error}");
        }
        for error in ["422", "500", "502", "504", "521", "protocol", "authentication_failed", "signing_key"] {
            assert_eq!(paused(error, true), None, "{error}");
        }
    }

    #[test]
    fn a_receiver_that_has_just_answered_is_not_paused_and_any_answer_ends_a_pause() {
        let receiver = &mut ReceiverHealth::default();
        let now = Instant::now();
        assert_eq!(receiver.observe(ReceiverSignal::Accepted, now), None);
        assert_eq!(attempts_until_pause(receiver, ReceiverSignal::Unavailable, now), None);
        assert_eq!(attempts_until_pause(receiver, ReceiverSignal::Unavailable, now + PAUSE_GRACE_PERIOD * 2), Some(1));
        assert_eq!(receiver.observe(ReceiverSignal::NotContacted, now), None);
        assert_eq!(receiver.observe(ReceiverSignal::Declined, now), Some(PauseChange::Recover));
        receiver.observe_lane_state(LaneState::Paused);
        assert_eq!(receiver.observe(ReceiverSignal::Accepted, now), Some(PauseChange::Recover));
        receiver.observe_lane_state(LaneState::Paused);
        receiver.observe_lane_state(LaneState::Probed);
        assert_eq!(receiver.observe(ReceiverSignal::Declined, now), None);
    }

    #[test]
    fn a_fault_of_our_own_neither_counts_towards_a_hold_nor_ends_one() {
        let mut summary = SignalSummary::default();
        let key = Reason::declared(&crate::model::error_kinds::WEBHOOK_KEY_ERROR);
        let retries = [Reason::Timeout, Reason::SENDER_DIED, Reason::Secret, key].map(Outcome::retry);
        for outcome in retries.iter().chain([&Outcome::failed(Reason::Expired)]) {
            summary.add(ReceiverSignal::from_outcome(outcome, true), None, None);
        }
        assert_eq!((summary.failures, summary.has_responded), (1, false));
    }
}
