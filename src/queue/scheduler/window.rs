//! Decides how many attempts a receiver gets at once, by its answers, as TCP sizes its congestion window (RFC 5681).

use std::time::Duration;

use crate::model::receiver_signal::ReceiverSignal;

/// The window of a receiver that this process does not know yet, and the least of one that can be reached and is not overloaded.
const FIRST: f64 = 4.0;
/// The largest window, unless slots or a limit for each owner are set.
pub(super) const LARGEST: u32 = 64;
/// A receiver is silent if an attempt fails after this long, unless the one before it succeeded.
const SLOW_FAILURE: Duration = Duration::from_secs(1);
/// An overload shows as this many slow failures in a row, if the last success was slow too. Fewer may be single slow messages.
const CLEAR_OVERLOAD: u32 = 3;
/// Without that sign it takes this many. The requests of other replicas may fill the receiver's queue.
const LIKELY_OVERLOAD: u32 = 32;
/// After an overload, the window does not grow for this many successes, so that the receiver can empty its own queue.
const CALM_SUCCESSES: u32 = 8;

/// How a receiver's last attempt ended. The two kinds of failure have separate shares of the slots, so that a receiver
/// does not queue behind silent ones after a single error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition {
    Well,
    Refusing,
    Silent,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Window {
    size: f64,
    /// How often it was halved.
    falls: u32,
    /// It has not fallen since it began.
    doubles: bool,
    has_just_succeeded: bool,
    /// How long the last success took.
    success_took: Option<Duration>,
    /// The requests in a row that the receiver got and did not finish in time.
    slow_failures: u32,
    /// The successes that must still come before the window grows.
    calm_for: u32,
    pub(super) condition: Condition,
}

/// The state of a window when an attempt began.
#[derive(Debug, Clone, Copy)]
pub(super) struct Began {
    falls: u32,
    /// At least half of it was in use, so a success says something about its size.
    was_used: bool,
    pub(super) condition: Condition,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            size: FIRST,
            falls: 0,
            doubles: true,
            has_just_succeeded: false,
            success_took: None,
            slow_failures: 0,
            calm_for: 0,
            condition: Condition::Well,
        }
    }
}

impl Window {
    pub(super) const fn size(&self) -> u32 {
        self.size as u32
    }

    /// Begins anew after an outage, because its falls say nothing about the receiver that has come back.
    pub(super) const fn recover(&mut self) {
        (self.size, self.doubles) = (self.size.max(FIRST), true);
        self.calm_for = 0;
    }

    /// `under_way` includes the attempt that begins.
    pub(super) const fn begin(&self, under_way: u32) -> Began {
        Began { falls: self.falls, was_used: under_way >= self.size() / 2, condition: self.condition }
    }

    /// The window doubles with each round of successes, and after its first fall it grows by one. Attempts that began
    /// before a fall change nothing, so one overload halves it once.
    pub(super) fn end(&mut self, began: Began, answer: ReceiverSignal, took: Duration, largest: u32) {
        let counts = began.falls == self.falls;
        let before = self.size;
        match answer {
            ReceiverSignal::Accepted => {
                (self.condition, self.has_just_succeeded) = (Condition::Well, true);
                self.success_took = Some(took);
                self.slow_failures = 0;
                if self.calm_for > 0 {
                    self.calm_for -= 1;
                } else if counts && began.was_used {
                    let step = if self.doubles { 1.0 } else { 1.0 / self.size.floor() };
                    self.size = (self.size + step).min(f64::from(largest).max(FIRST));
                }
            }
            ReceiverSignal::Refused => self.condition = Condition::Well,
            ReceiverSignal::NotContacted => {}
            failure => {
                let is_silent = !std::mem::take(&mut self.has_just_succeeded) && took >= SLOW_FAILURE;
                self.condition = if is_silent { Condition::Silent } else { Condition::Refusing };
                if counts && matches!(failure, ReceiverSignal::Strained | ReceiverSignal::Unavailable) {
                    (self.size, self.falls) = ((self.size / 2.0).max(1.0), self.falls.wrapping_add(1));
                    self.doubles = false;
                }
            }
        }
        let is_quick = self.success_took.is_some_and(|success| success < SLOW_FAILURE);
        if answer == ReceiverSignal::Strained && took >= SLOW_FAILURE && !is_quick {
            self.note_slow_failure(took, before);
        } else if matches!(answer, ReceiverSignal::Refused | ReceiverSignal::Declined | ReceiverSignal::Strained) {
            // The failure may be this message's alone, and the others must get past it.
            self.size = self.size.max(FIRST);
            self.slow_failures = 0;
        }
    }

    /// Lets the window stay below its first size only if the receiver is overloaded. Such a receiver goes on with the requests that
    /// have timed out, so with a larger window none would ever end in time.
    fn note_slow_failure(&mut self, took: Duration, size_before: f64) {
        self.slow_failures = self.slow_failures.saturating_add(1);
        // One worker could not finish a first window of such requests in time.
        let was_slow = self.success_took.is_some_and(|success| success.mul_f64(FIRST) >= took);
        let needed = if was_slow { CLEAR_OVERLOAD } else { LIKELY_OVERLOAD };
        if self.slow_failures < needed {
            self.size = self.size.max(size_before.min(FIRST));
            return;
        }
        if self.size <= FIRST {
            self.size = 1.0;
        }
        self.calm_for = CALM_SUCCESSES;
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use postrider_actors::Outcome;

    use super::*;

    /// Fills the window, ends all attempts with this error or without one, and returns the new size.
    fn round(window: &mut Window, error: Option<&str>) -> u32 {
        let retry = |error: &str| ReceiverSignal::from_outcome(&Outcome::retry(error.parse().unwrap()), false);
        let began = window.begin(window.size());
        for _ in 0..window.size() {
            window.end(began, error.map_or(ReceiverSignal::Accepted, retry), Duration::ZERO, LARGEST);
        }
        window.size()
    }

    #[test]
    fn a_window_doubles_falls_by_half_and_then_grows_by_one() {
        for overload in ["timeout", "429", "503"].map(Some) {
            let mut window = Window::default();
            let errors = [None, None, None, None, None, Some("404"), overload, overload, None];
            assert_eq!(errors.map(|error| round(&mut window, error)), [8, 16, 32, 64, 64, 64, 32, 16, 17]);
            assert_eq!([overload; 5].map(|error| round(&mut window, error)), [8, 4, 2, 1, 1]);
            assert_eq!(round(&mut window, None), 2);
        }
    }

    #[test]
    fn a_receiver_that_refuses_messages_after_an_overload_gets_its_first_window_back() {
        let mut window = Window::default();
        assert_eq!(["503", "503", "422", "502", "504"].map(|error| round(&mut window, Some(error))), [2, 1, 4, 4, 4]);
    }

    #[test]
    fn a_window_doubles_again_after_an_outage() {
        let mut window = Window::default();
        assert_eq!([Some("503"); 3].map(|error| round(&mut window, error)), [2, 1, 1]);
        window.recover();
        assert_eq!([None; 4].map(|error| round(&mut window, error)), [8, 16, 32, 64]);
    }

    #[test]
    fn one_timeout_after_a_success_makes_no_receiver_silent() {
        let timeout = ReceiverSignal::Strained;
        let mut window = Window::default();
        let conditions = [timeout, ReceiverSignal::Accepted, timeout, timeout].map(|answer| {
            window.end(window.begin(1), answer, SLOW_FAILURE, LARGEST);
            window.condition
        });
        assert_eq!(conditions, [Condition::Silent, Condition::Well, Condition::Refusing, Condition::Silent]);
    }

    /// The timeouts after which the window is 1, if the success before them took so many milliseconds.
    fn timeouts_until_one(window: &mut Window, success: Option<u64>) -> Option<u32> {
        if let Some(millis) = success {
            window.end(window.begin(1), ReceiverSignal::Accepted, Duration::from_millis(millis), LARGEST);
        }
        (1..100).find(|_| {
            window.end(window.begin(1), ReceiverSignal::Strained, Duration::from_secs(10), LARGEST);
            window.size() == 1
        })
    }

    #[test]
    fn timeouts_take_the_first_window_only_from_a_receiver_that_may_be_slow() {
        for (success, timeouts) in [(Some(3000), Some(3)), (Some(1500), Some(32)), (None, Some(32)), (Some(100), None)]
        {
            assert_eq!(timeouts_until_one(&mut Window::default(), success), timeouts, "{success:?}");
        }
    }

    #[test]
    fn an_overloaded_receiver_gets_time_to_empty_its_queue() {
        let mut window = Window::default();
        timeouts_until_one(&mut window, Some(3000));
        assert_eq!([None; 10].map(|error| round(&mut window, error)), [1, 1, 1, 1, 1, 1, 1, 1, 2, 3]);
    }

    #[test]
    fn a_window_that_is_not_used_does_not_grow() {
        let mut window = Window::default();
        for _ in 0..100 {
            window.end(window.begin(1), ReceiverSignal::Accepted, Duration::ZERO, LARGEST);
        }
        assert_eq!(window.size(), 4);
    }
}
