//! Learns from a receiver's answers when to pause its owner.
//!
//! After many attempts in a row have found the receiver unavailable, the owner is paused and gets one *probe* a second: an attempt
//! that tests the receiver. Each process counts in memory, so a healthy receiver costs no statement. The pause is stored in the
//! owner's lane, so it applies to all replicas. It lasts until the receiver takes a request again, whatever it answers, or until an
//! operator makes the owner's deliveries due.

use std::time::{Duration, Instant};

use super::lane::LaneState;
use super::window::Window;
use crate::model::outage::OutageDetector;
use crate::model::receiver_signal::ReceiverSignal;

/// So many attempts in a row must fail. `postrider.lane_state` has the same number.
pub(in crate::queue) const FAILURES: u32 = 32;
/// A receiver that has dealt with a message within this time is not paused.
const TRUSTED_FOR: Duration = Duration::from_secs(10);

/// A change of a receiver that its lane must learn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::queue) enum Change {
    Pause,
    Recover,
}

/// The answers of one owner's receiver in one recording.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::queue) struct Heard {
    /// The longest Retry-After.
    pub(in crate::queue) asked: Option<Duration>,
    /// The failures in a row at the end.
    pub(in crate::queue) failures: u32,
    /// It dealt with a message before those failures.
    pub(in crate::queue) has_answered: bool,
    pub(in crate::queue) change: Option<Change>,
}

impl Heard {
    pub(super) fn add(&mut self, answer: ReceiverSignal, asked: Option<Duration>, change: Option<Change>) {
        (self.asked, self.change) = (self.asked.max(asked), change.or(self.change));
        if answer.is_final() {
            (self.failures, self.has_answered) = (0, true);
        } else if answer != ReceiverSignal::NotContacted {
            self.failures = self.failures.saturating_add(1);
        }
    }
}

/// The knowledge that this process has of one owner's receiver.
#[derive(Debug, Default)]
pub(super) struct Receiver {
    pub(super) window: Window,
    pub(super) outage: OutageDetector,
    /// The attempts in a row that found it unavailable.
    failures: u32,
    answered_at: Option<Instant>,
    /// Its lane may have a pause.
    pub(super) is_paused: bool,
}

impl Receiver {
    /// Returns the change that an answer makes to the owner's pause. If the lane is not told, or refuses the pause during a slow
    /// start, a later answer says the same again.
    pub(super) fn hear(&mut self, answer: ReceiverSignal, now: Instant) -> Option<Change> {
        if answer.is_final() {
            self.answered_at = Some(now);
        }
        match answer {
            ReceiverSignal::Unclear | ReceiverSignal::NotContacted => None,
            ReceiverSignal::Unavailable => self.count_failure(now),
            ReceiverSignal::Accepted
            | ReceiverSignal::Refused
            | ReceiverSignal::Declined
            | ReceiverSignal::Strained => self.recover(),
        }
    }

    fn count_failure(&mut self, now: Instant) -> Option<Change> {
        self.failures += 1;
        if self.failures < FAILURES || self.answered_at.is_some_and(|at| now <= at + TRUSTED_FOR) {
            return None;
        }
        self.failures = 0;
        self.is_paused = true;
        Some(Change::Pause)
    }

    fn recover(&mut self) -> Option<Change> {
        self.failures = 0;
        if !self.is_paused {
            return None;
        }
        self.is_paused = false;
        self.window.recover();
        Some(Change::Recover)
    }

    /// Notes the state of its lane, which another replica may have paused.
    pub(super) fn note_lane(&mut self, state: LaneState) {
        match state {
            LaneState::Paused => {
                self.is_paused = true;
                self.outage.on_pause();
            }
            // The hold has replaced the pause, and only a final answer may end it.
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

    /// The attempt that begins a pause, among 100 with this answer.
    fn paused_by(receiver: &mut Receiver, answer: ReceiverSignal, now: Instant) -> Option<u32> {
        (1..=100).find(|_| receiver.hear(answer, now) == Some(Change::Pause))
    }

    #[test]
    fn only_a_receiver_that_cannot_be_reached_or_asks_for_less_is_paused() {
        let paused = |error: &str, was_sent| {
            let answer = ReceiverSignal::from_outcome(&Outcome::retry(error.parse().unwrap()), was_sent);
            paused_by(&mut Receiver::default(), answer, Instant::now())
        };
        for error in ["dns", "connection", "tls", "timeout"] {
            assert_eq!((paused(error, false), paused(error, true)), (Some(FAILURES), None), "{error}");
        }
        for error in ["429", "503"] {
            assert_eq!(paused(error, true), Some(FAILURES), "{error}");
        }
        for error in ["422", "500", "502", "504", "protocol", "authentication_failed", "signing_key"] {
            assert_eq!(paused(error, true), None, "{error}");
        }
    }

    #[test]
    fn a_receiver_that_has_just_answered_is_not_paused_and_any_answer_ends_a_pause() {
        let (receiver, now) = (&mut Receiver::default(), Instant::now());
        assert_eq!(receiver.hear(ReceiverSignal::Accepted, now), None);
        assert_eq!(paused_by(receiver, ReceiverSignal::Unavailable, now), None);
        assert_eq!(paused_by(receiver, ReceiverSignal::Unavailable, now + TRUSTED_FOR * 2), Some(1));
        assert_eq!(receiver.hear(ReceiverSignal::NotContacted, now), None);
        assert_eq!(receiver.hear(ReceiverSignal::Declined, now), Some(Change::Recover));
        receiver.note_lane(LaneState::Paused);
        assert_eq!(receiver.hear(ReceiverSignal::Accepted, now), Some(Change::Recover));
        receiver.note_lane(LaneState::Paused);
        receiver.note_lane(LaneState::Probed);
        assert_eq!(receiver.hear(ReceiverSignal::Declined, now), None);
    }

    #[test]
    fn a_fault_of_our_own_neither_counts_towards_a_hold_nor_ends_one() {
        let (mut heard, key) = (Heard::default(), Reason::declared(&crate::model::receiver_signal::WEBHOOK_KEY_ERROR));
        let retries = [Reason::Timeout, Reason::SENDER_DIED, Reason::Secret, key].map(Outcome::retry);
        for outcome in retries.iter().chain([&Outcome::failed(Reason::Expired)]) {
            heard.add(ReceiverSignal::from_outcome(outcome, true), None, None);
        }
        assert_eq!((heard.failures, heard.has_answered), (1, false));
    }
}
