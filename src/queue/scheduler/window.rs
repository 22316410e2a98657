//! Decides how many attempts a receiver gets at once, by its answers, as TCP sizes its congestion window (RFC 5681).

use std::time::Duration;

use crate::model::answer::Answer;

/// The window of a receiver that this process does not know yet, and the least of one that can be reached.
const FIRST: f64 = 4.0;
/// The largest window, unless slots or a limit for each owner are set.
pub(super) const LARGEST: u32 = 64;
/// A receiver is silent if an attempt fails after this long, unless the one before it succeeded.
const SLOW_FAILURE: Duration = Duration::from_secs(1);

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
        Self { size: FIRST, falls: 0, doubles: true, has_just_succeeded: false, condition: Condition::Well }
    }
}

impl Window {
    pub(super) const fn size(&self) -> u32 {
        self.size as u32
    }

    /// Begins anew after an outage, because its falls say nothing about the receiver that has come back.
    pub(super) const fn recover(&mut self) {
        (self.size, self.doubles) = (self.size.max(FIRST), true);
    }

    /// `under_way` includes the attempt that begins.
    pub(super) const fn begin(&self, under_way: u32) -> Began {
        Began { falls: self.falls, was_used: under_way >= self.size() / 2, condition: self.condition }
    }

    /// The window doubles with each round of successes, and after its first fall it grows by one. Attempts that began
    /// before a fall change nothing, so one overload halves it once.
    pub(super) fn end(&mut self, began: Began, answer: Answer, took: Duration, largest: u32) {
        let counts = began.falls == self.falls;
        match answer {
            Answer::Accepted => {
                (self.condition, self.has_just_succeeded) = (Condition::Well, true);
                if counts && began.was_used {
                    let step = if self.doubles { 1.0 } else { 1.0 / self.size.floor() };
                    self.size = (self.size + step).min(f64::from(largest).max(FIRST));
                }
            }
            Answer::Refused => self.condition = Condition::Well,
            Answer::NotAsked => {}
            failure => {
                let is_silent = !std::mem::take(&mut self.has_just_succeeded) && took >= SLOW_FAILURE;
                self.condition = if is_silent { Condition::Silent } else { Condition::Refusing };
                if counts && matches!(failure, Answer::Strained | Answer::Unavailable) {
                    (self.size, self.falls) = ((self.size / 2.0).max(1.0), self.falls.wrapping_add(1));
                    self.doubles = false;
                }
            }
        }
        if matches!(answer, Answer::Refused | Answer::Declined | Answer::Strained) {
            // The failure may be this message's alone, and the others must get past it.
            self.size = self.size.max(FIRST);
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use postrider_actors::Outcome;

    use super::*;

    /// Fills the window, ends all attempts with this error or without one, and returns the new size.
    fn round(window: &mut Window, error: Option<&str>) -> u32 {
        let retry = |error: &str| Answer::of_outcome(&Outcome::retry(error.parse().unwrap()), false);
        let began = window.begin(window.size());
        for _ in 0..window.size() {
            window.end(began, error.map_or(Answer::Accepted, retry), Duration::ZERO, LARGEST);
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
        let timeout = Answer::Strained;
        let mut window = Window::default();
        let conditions = [timeout, Answer::Accepted, timeout, timeout].map(|answer| {
            window.end(window.begin(1), answer, SLOW_FAILURE, LARGEST);
            window.condition
        });
        assert_eq!(conditions, [Condition::Silent, Condition::Well, Condition::Refusing, Condition::Silent]);
    }

    #[test]
    fn a_window_that_is_not_used_does_not_grow() {
        let mut window = Window::default();
        for _ in 0..100 {
            window.end(window.begin(1), Answer::Accepted, Duration::ZERO, LARGEST);
        }
        assert_eq!(window.size(), 4);
    }
}
