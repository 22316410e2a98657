//! The time limit of an attempt. The limit is extended while a slow relay needs more time.
//!
//! Two futures share a [`Term`]. One talks to the relay, and asks for the time of each step. The other, [`Term::keep_up`], extends
//! the attempt before it ends.

use std::pin::pin;
use std::sync::Mutex;
use std::time::Duration;

use postrider_actors::Reason;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::attempt::AttemptContext;
use crate::model::mutex::IgnorePoison;

pub(super) struct Term<'a> {
    pub(super) context: &'a dyn AttemptContext,
    /// The time that an attempt has unless it is extended.
    pub(super) setting: Duration,
    deadlines: Mutex<Deadlines>,
}

struct Deadlines {
    /// The end of the attempt. Each extension moves it.
    of_attempt: Instant,
    /// The deadline that the present step would like. It is in the past between two steps.
    of_step: Instant,
}

impl<'a> Term<'a> {
    pub(super) fn begin(context: &'a dyn AttemptContext, setting: Duration) -> Self {
        let now = Instant::now();
        let deadlines = Deadlines { of_attempt: now + setting, of_step: now };
        Self { context, setting, deadlines: Mutex::new(deadlines) }
    }

    /// No message begins later, because one whose answer comes too late is sent again.
    pub(super) fn begin_by(&self) -> Instant {
        let reserved_for_message = self.setting / 4;
        self.deadlines.locked().of_attempt - reserved_for_message
    }

    /// The deadline of a step that comes before the message and may take `time`.
    pub(super) fn limit(&self, time: Duration) -> Instant {
        let until = Instant::now() + time;
        if self.context.facts().can_extend { until } else { until.min(self.begin_by()) }
    }

    /// Runs a step that writes the message or reads its answer. The step gets `time`, as far as the attempt can be extended.
    pub(super) async fn allow<T>(&self, time: Duration, step: impl Future<Output = T>) -> Result<T, Reason> {
        self.deadlines.locked().of_step = Instant::now() + time;
        let mut step = pin!(step);
        let result = loop {
            // An extension may have moved the deadline during the last wait.
            let deadline = self.next_deadline();
            if deadline <= Instant::now() {
                break Err(Reason::Timeout);
            }
            if let Ok(output) = timeout_at(deadline, &mut step).await {
                break Ok(output);
            }
        };
        self.deadlines.locked().of_step = Instant::now();
        result
    }

    fn next_deadline(&self) -> Instant {
        let deadlines = self.deadlines.locked();
        deadlines.of_attempt.min(deadlines.of_step)
    }

    /// Extends the attempt again and again, so that no step loses its time to an earlier one. Each step has its own limit. This never
    /// returns; the caller drops it when the attempt ends.
    pub(super) async fn keep_up<T>(&self) -> T {
        // The first extension comes after the longest wait in line, because an extended attempt gives its slot to another.
        let time_left_at_extension = self.setting * 3 / 5;
        let least_extension = self.setting * 2;
        let wait_after_failure = self.setting / 5;
        loop {
            let attempt_ends = self.deadlines.locked().of_attempt;
            sleep_until(attempt_ends - time_left_at_extension).await;
            let wanted_by_step = self.deadlines.locked().of_step - Instant::now();
            let extension = wanted_by_step.max(least_extension);
            match timeout_at(attempt_ends, self.context.more_time(extension)).await {
                Ok(Some(later)) => self.deadlines.locked().of_attempt = later,
                Ok(None) | Err(_) => sleep(wait_after_failure).await,
            }
        }
    }
}
