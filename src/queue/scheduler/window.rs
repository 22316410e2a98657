//! Decides how many attempts a receiver gets at once, by its responses, as TCP sizes its congestion window (RFC 5681).
//!
//! Known limits:
//!
//! - A receiver can stay overloaded if it turns from fast to very slow between two requests, or if even one request
//!   from each replica is too much. Only a fixed limit for the owner helps then.
//! - A slow receiver with many workers counts as overloaded if its requests often time out. It then gets fewer requests
//!   than it could handle.

use std::time::{Duration, Instant};

use crate::model::receiver_signal::ReceiverSignal;

/// The window of a receiver that this process does not know yet, and the least of one that can be reached and is not
/// overloaded.
pub(super) const INITIAL_WINDOW_SIZE: f64 = 4.0;
/// The largest window, unless slots or a limit for each owner are set. An [extension](super::extension) may add to it.
pub(super) const DEFAULT_MAX_WINDOW_SIZE: u32 = 64;
/// A receiver is silent if an attempt fails after this long, unless the one before it succeeded.
const SLOW_FAILURE_THRESHOLD: Duration = Duration::from_secs(1);
/// An overload shows as this many slow failures in a row, if the last success was slow too. Fewer may be single slow
/// messages.
const CLEAR_OVERLOAD_FAILURES: u32 = 3;
/// Without that sign it takes this many. The requests of other replicas may fill the receiver's queue.
const LIKELY_OVERLOAD_FAILURES: u32 = 32;
/// After an overload, the window does not grow for this many successes, so that the receiver can empty its own queue.
const SUCCESSES_BEFORE_REGROWTH: u32 = 8;
/// An overload is forgotten after this time, or the window of a receiver that is never idle would not double again.
pub(super) const OVERLOAD_RETENTION: Duration = Duration::from_secs(600);

/// How a receiver's last attempt ended. The two kinds of failure have separate shares of the slots, so that a receiver
/// does not queue behind silent ones after a single error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReceiverCondition {
    Healthy,
    Refusing,
    Silent,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct ConcurrencyWindow {
    size: f64,
    halvings: u32,
    /// It has not been halved since it began.
    is_doubling: bool,
    has_just_succeeded: bool,
    last_success_latency: Option<Duration>,
    /// The requests in a row that the receiver got and did not finish in time.
    slow_failures: u32,
    /// The successes that must still come before the window grows.
    successes_until_growth: u32,
    overloaded_at: Option<Instant>,
    pub(super) condition: ReceiverCondition,
}

/// The state of a window when an attempt began.
#[derive(Debug, Clone, Copy)]
pub(super) struct WindowSnapshot {
    halvings: u32,
    /// At least half of it was in use, so a success says something about its size.
    was_used: bool,
    pub(super) in_flight: u32,
    pub(super) condition: ReceiverCondition,
}

impl Default for ConcurrencyWindow {
    fn default() -> Self {
        Self {
            size: INITIAL_WINDOW_SIZE,
            halvings: 0,
            is_doubling: true,
            has_just_succeeded: false,
            last_success_latency: None,
            slow_failures: 0,
            successes_until_growth: 0,
            overloaded_at: None,
            condition: ReceiverCondition::Healthy,
        }
    }
}

impl ConcurrencyWindow {
    pub(super) const fn size(&self) -> u32 {
        self.size as u32
    }

    /// Begins anew after an outage, because its halvings say nothing about the receiver that has come back.
    pub(super) const fn reset_after_outage(&mut self) {
        (self.size, self.is_doubling) = (self.size.max(INITIAL_WINDOW_SIZE), true);
        self.successes_until_growth = 0;
    }

    /// Begins anew at a success if the last sign of an overload is old.
    pub(super) fn expire_overload(&mut self, signal: ReceiverSignal, now: Instant) {
        if matches!(signal, ReceiverSignal::Strained | ReceiverSignal::Unavailable) {
            self.overloaded_at = Some(now);
        } else if signal == ReceiverSignal::Accepted
            && self.overloaded_at.take_if(|at| *at + OVERLOAD_RETENTION <= now).is_some()
        {
            self.reset_after_outage();
        }
    }

    /// `in_flight` includes the attempt that begins.
    pub(super) const fn snapshot(&self, in_flight: u32) -> WindowSnapshot {
        let was_used = in_flight >= self.size() / 2;
        WindowSnapshot { halvings: self.halvings, was_used, in_flight, condition: self.condition }
    }

    /// The window doubles with each round of successes, and after its first halving it grows by one. Attempts that
    /// began before a halving change nothing, so one overload halves it once.
    pub(super) fn observe_attempt(
        &mut self,
        at_start: WindowSnapshot,
        signal: ReceiverSignal,
        took: Duration,
        max_size: u32,
    ) {
        let began_after_last_halving = at_start.halvings == self.halvings;
        let size_before = self.size;

        match signal {
            ReceiverSignal::Accepted => {
                (self.condition, self.has_just_succeeded) = (ReceiverCondition::Healthy, true);
                self.last_success_latency = Some(took);
                self.slow_failures = 0;
                if self.successes_until_growth > 0 {
                    self.successes_until_growth -= 1;
                } else if began_after_last_halving && at_start.was_used {
                    let step = if self.is_doubling { 1.0 } else { 1.0 / self.size.floor() };
                    self.size = (self.size + step).min(f64::from(max_size).max(INITIAL_WINDOW_SIZE));
                }
            }
            ReceiverSignal::Refused => self.condition = ReceiverCondition::Healthy,
            ReceiverSignal::NotContacted => {}
            failure => {
                let is_silent = !std::mem::take(&mut self.has_just_succeeded) && took >= SLOW_FAILURE_THRESHOLD;
                self.condition = if is_silent { ReceiverCondition::Silent } else { ReceiverCondition::Refusing };
                if began_after_last_halving && matches!(failure, ReceiverSignal::Strained | ReceiverSignal::Unavailable)
                {
                    (self.size, self.halvings) = ((self.size / 2.0).max(1.0), self.halvings.wrapping_add(1));
                    self.is_doubling = false;
                }
            }
        }

        // A halving may have taken the window below its initial size. Decide whether it stays there.
        let was_last_success_quick = self.last_success_latency.is_some_and(|success| success < SLOW_FAILURE_THRESHOLD);
        if signal == ReceiverSignal::Strained && took >= SLOW_FAILURE_THRESHOLD && !was_last_success_quick {
            self.observe_slow_failure(took, size_before);
        } else if matches!(signal, ReceiverSignal::Refused | ReceiverSignal::Declined | ReceiverSignal::Strained) {
            // The failure may be caused by this message alone, so keep room for other messages.
            self.size = self.size.max(INITIAL_WINDOW_SIZE);
            self.slow_failures = 0;
        }
    }

    /// Lets the window stay below its first size only if the receiver is overloaded. Such a receiver goes on with the
    /// requests that have timed out, so with a larger window none would ever end in time.
    fn observe_slow_failure(&mut self, took: Duration, size_before: f64) {
        self.slow_failures = self.slow_failures.saturating_add(1);
        // One worker could not finish a first window of such requests in time.
        let was_slow = self.last_success_latency.is_some_and(|success| success.mul_f64(INITIAL_WINDOW_SIZE) >= took);
        let needed = if was_slow { CLEAR_OVERLOAD_FAILURES } else { LIKELY_OVERLOAD_FAILURES };
        if self.slow_failures < needed {
            self.size = self.size.max(size_before.min(INITIAL_WINDOW_SIZE));
            return;
        }
        if self.size <= INITIAL_WINDOW_SIZE {
            self.size = 1.0;
        }
        self.successes_until_growth = SUCCESSES_BEFORE_REGROWTH;
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use postrider_actors::Outcome;

    use super::*;

    /// Fills the window, ends all attempts with this error or without one, and returns the new size.
    fn run_full_window(window: &mut ConcurrencyWindow, error: Option<&str>) -> u32 {
        let retry = |error: &str| ReceiverSignal::from_outcome(&Outcome::retry(error.parse().unwrap()), false);
        let at_start = window.snapshot(window.size());
        for _ in 0..window.size() {
            window.observe_attempt(
                at_start,
                error.map_or(ReceiverSignal::Accepted, retry),
                Duration::ZERO,
                DEFAULT_MAX_WINDOW_SIZE,
            );
        }
        window.size()
    }

    #[test]
    fn a_window_doubles_falls_by_half_and_then_grows_by_one() {
        for overload in ["timeout", "429", "503"].map(Some) {
            let mut window = ConcurrencyWindow::default();
            let errors = [None, None, None, None, None, Some("404"), overload, overload, None];
            assert_eq!(errors.map(|error| run_full_window(&mut window, error)), [8, 16, 32, 64, 64, 64, 32, 16, 17]);
            assert_eq!([overload; 5].map(|error| run_full_window(&mut window, error)), [8, 4, 2, 1, 1]);
            assert_eq!(run_full_window(&mut window, None), 2);
        }
    }

    #[test]
    fn a_receiver_that_refuses_messages_after_an_overload_gets_its_first_window_back() {
        let mut window = ConcurrencyWindow::default();
        assert_eq!(
            ["503", "503", "422", "502", "504"].map(|error| run_full_window(&mut window, Some(error))),
            [2, 1, 4, 4, 4]
        );
    }

    #[test]
    fn a_window_doubles_again_after_an_outage() {
        let mut window = ConcurrencyWindow::default();
        assert_eq!([Some("503"); 3].map(|error| run_full_window(&mut window, error)), [2, 1, 1]);
        window.reset_after_outage();
        assert_eq!([None; 4].map(|error| run_full_window(&mut window, error)), [8, 16, 32, 64]);
    }

    #[test]
    fn one_timeout_after_a_success_makes_no_receiver_silent() {
        let timeout = ReceiverSignal::Strained;
        let mut window = ConcurrencyWindow::default();
        let conditions = [timeout, ReceiverSignal::Accepted, timeout, timeout].map(|signal| {
            window.observe_attempt(window.snapshot(1), signal, SLOW_FAILURE_THRESHOLD, DEFAULT_MAX_WINDOW_SIZE);
            window.condition
        });
        assert_eq!(
            conditions,
            [
                ReceiverCondition::Silent,
                ReceiverCondition::Healthy,
                ReceiverCondition::Refusing,
                ReceiverCondition::Silent
            ]
        );
    }

    /// The timeouts after which the window is 1, if the success before them took so many milliseconds.
    fn timeouts_until_size_one(window: &mut ConcurrencyWindow, success: Option<u64>) -> Option<u32> {
        if let Some(millis) = success {
            window.observe_attempt(
                window.snapshot(1),
                ReceiverSignal::Accepted,
                Duration::from_millis(millis),
                DEFAULT_MAX_WINDOW_SIZE,
            );
        }
        (1..100).find(|_| {
            window.observe_attempt(
                window.snapshot(1),
                ReceiverSignal::Strained,
                Duration::from_secs(10),
                DEFAULT_MAX_WINDOW_SIZE,
            );
            window.size() == 1
        })
    }

    #[test]
    fn timeouts_take_the_first_window_only_from_a_receiver_that_may_be_slow() {
        for (success, timeouts) in [(Some(3000), Some(3)), (Some(1500), Some(32)), (None, Some(32)), (Some(100), None)]
        {
            assert_eq!(timeouts_until_size_one(&mut ConcurrencyWindow::default(), success), timeouts, "{success:?}");
        }
    }

    #[test]
    fn an_overloaded_receiver_gets_time_to_empty_its_queue() {
        let mut window = ConcurrencyWindow::default();
        timeouts_until_size_one(&mut window, Some(3000));
        assert_eq!([None; 10].map(|error| run_full_window(&mut window, error)), [1, 1, 1, 1, 1, 1, 1, 1, 2, 3]);
    }

    #[test]
    fn a_window_that_is_not_used_does_not_grow() {
        let mut window = ConcurrencyWindow::default();
        for _ in 0..100 {
            window.observe_attempt(
                window.snapshot(1),
                ReceiverSignal::Accepted,
                Duration::ZERO,
                DEFAULT_MAX_WINDOW_SIZE,
            );
        }
        assert_eq!(window.size(), 4);
    }
}
