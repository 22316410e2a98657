//! The time limit of an attempt. The limit is extended while a slow relay needs more time.
//!
//! Two futures share an [`AttemptDeadline`]. One talks to the relay, and asks for the time of each step. The other,
//! [`AttemptDeadline::keep_extending`], extends the attempt before it ends.

use std::pin::pin;
use std::sync::Mutex;
use std::time::Duration;

use postrider_actors::Reason;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::attempt::AttemptContext;
use crate::model::mutex::IgnorePoison;

pub(super) struct AttemptDeadline<'a> {
    pub(super) context: &'a dyn AttemptContext,
    /// The time that an attempt has unless it is extended.
    pub(super) base_timeout: Duration,
    deadlines: Mutex<Deadlines>,
}

struct Deadlines {
    /// The end of the attempt. Each extension moves it.
    attempt: Instant,
    /// The deadline that the present step would like. It is in the past between two steps.
    step: Instant,
}

impl<'a> AttemptDeadline<'a> {
    pub(super) fn start(context: &'a dyn AttemptContext, base_timeout: Duration) -> Self {
        let now = Instant::now();
        let deadlines = Deadlines { attempt: now + base_timeout, step: now };
        Self { context, base_timeout, deadlines: Mutex::new(deadlines) }
    }

    /// No message begins later, because one whose reply comes too late is sent again.
    pub(super) fn latest_send_start(&self) -> Instant {
        let reserved_for_message = self.base_timeout / 4;
        self.deadlines.locked().attempt - reserved_for_message
    }

    /// The deadline of a step that comes before the message and may take `time`.
    pub(super) fn step_deadline(&self, time: Duration) -> Instant {
        let until = Instant::now() + time;
        if self.context.info().can_extend { until } else { until.min(self.latest_send_start()) }
    }

    /// Runs a step that writes the message or reads its reply. The step gets `time`, as far as the attempt can be extended.
    pub(super) async fn run_with_timeout<T>(&self, time: Duration, step: impl Future<Output = T>) -> Result<T, Reason> {
        self.deadlines.locked().step = Instant::now() + time;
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
        self.deadlines.locked().step = Instant::now();
        result
    }

    fn next_deadline(&self) -> Instant {
        let deadlines = self.deadlines.locked();
        deadlines.attempt.min(deadlines.step)
    }

    /// Extends the attempt again and again, so that no step loses its time to an earlier one. Each step has its own limit. This never
    /// returns; the caller drops it when the attempt ends.
    pub(super) async fn keep_extending<T>(&self) -> T {
        // The first extension comes after the longest wait in line, because an extended attempt gives its slot to another.
        let time_left_at_extension = self.base_timeout * 3 / 5;
        let min_extension = self.base_timeout * 2;
        let wait_after_failure = self.base_timeout / 5;
        loop {
            let attempt_ends = self.deadlines.locked().attempt;
            sleep_until(attempt_ends - time_left_at_extension).await;
            let wanted_by_step = self.deadlines.locked().step - Instant::now();
            let extension = wanted_by_step.max(min_extension);
            match timeout_at(attempt_ends, self.context.extend_deadline(extension)).await {
                Ok(Some(later)) => self.deadlines.locked().attempt = later,
                Ok(None) | Err(_) => sleep(wait_after_failure).await,
            }
        }
    }
}
