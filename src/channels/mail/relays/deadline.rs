//! The time limit of an attempt. The limit is extended while a slow relay needs more time.
//!
//! Two futures share an [`AttemptDeadline`]. One talks to the relay, and asks for the time of each step. The other,
//! [`AttemptDeadline::keep_extending`], extends the attempt before it ends.

use std::pin::pin;
use std::sync::Mutex;
use std::time::Duration;

use postrider_actors::Reason;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::timing::AttemptContext;
use crate::model::mutex::IgnorePoison;

pub(super) struct AttemptDeadline<'a> {
    pub(super) context: &'a dyn AttemptContext,
    /// The time that an attempt has unless it is extended.
    pub(super) base_timeout: Duration,
    began: Instant,
    deadlines: Mutex<Deadlines>,
    /// Held during an extension, so that the two futures do not both ask for it.
    extension_lock: tokio::sync::Mutex<()>,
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
        let mut attempt = now + base_timeout;
        // After long local waits, the lease may leave less than the usual time.
        if let Some(granted) = context.granted_period() {
            // A host may set a send timeout below `base_timeout`. That alone must not extend each of its attempts.
            let granted_end = granted.end.max(granted.start + base_timeout);
            attempt = attempt.min(granted_end);
        }
        let deadlines = Deadlines { attempt, step: now };
        Self {
            context,
            base_timeout,
            began: now,
            deadlines: Mutex::new(deadlines),
            extension_lock: tokio::sync::Mutex::new(()),
        }
    }

    /// Shortly after this time, the attempt is extended and gives its slot away.
    pub(super) fn slot_held_until(&self) -> Instant {
        self.began + self.base_timeout * 3 / 8
    }

    /// No message begins later, because one whose reply comes too late is sent again.
    pub(super) fn latest_send_start(&self) -> Instant {
        let reserved_for_message = self.base_timeout / 4;
        self.deadlines.locked().attempt - reserved_for_message
    }

    /// Fails if the message may not begin. One that is late waits for an extension first, which only the database can
    /// deny.
    pub(super) async fn ensure_time_to_send(&self) -> Result<(), Reason> {
        if Instant::now() <= self.latest_send_start() || self.extend_if_due().await {
            return Ok(());
        }
        Err(if self.context.info().can_extend { Reason::Database } else { Reason::Timeout })
    }

    /// The deadline of a step that comes before the message and may take `time`.
    pub(super) fn step_deadline(&self, time: Duration) -> Instant {
        let until = Instant::now() + time;
        if self.context.info().can_extend { until } else { until.min(self.latest_send_start()) }
    }

    /// Runs a step that writes the message or reads its reply. The step gets `time`, as far as the attempt can be
    /// extended.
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

    /// Extends the attempt again and again, so that no step loses its time to an earlier one. Each step has its own
    /// limit. This never returns; the caller drops it when the attempt ends.
    pub(super) async fn keep_extending<T>(&self) -> T {
        let wait_after_failure = self.base_timeout / 5;
        loop {
            sleep_until(self.next_extension()).await;
            if !self.extend_if_due().await {
                sleep(wait_after_failure).await;
            }
        }
    }

    /// The first extension comes after the longest wait in line, because an extended attempt gives its slot to another.
    fn next_extension(&self) -> Instant {
        let time_left_at_extension = self.base_timeout * 3 / 5;
        self.deadlines.locked().attempt - time_left_at_extension
    }

    /// Returns false if an extension was due and was not granted.
    async fn extend_if_due(&self) -> bool {
        let _extending = self.extension_lock.lock().await;
        if Instant::now() < self.next_extension() {
            return true;
        }
        let attempt_ends = self.deadlines.locked().attempt;
        let wanted_by_step = self.deadlines.locked().step - Instant::now();
        let extension = wanted_by_step.max(self.base_timeout * 2);
        let Ok(Some(later)) = timeout_at(attempt_ends, self.context.extend_deadline(extension)).await else {
            return false;
        };
        self.deadlines.locked().attempt = later;
        true
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;
    use std::sync::atomic::{AtomicU32, Ordering};

    use async_trait::async_trait;

    use super::*;

    const BASE_TIMEOUT: Duration = Duration::from_secs(9);

    /// An attempt whose database answers after half a second.
    struct Attempt {
        period: Range<Instant>,
        grants_extensions: bool,
        extensions: AtomicU32,
    }

    #[async_trait]
    impl AttemptContext for Attempt {
        fn granted_period(&self) -> Option<Range<Instant>> {
            Some(self.period.clone())
        }

        async fn extend_deadline(&self, time: Duration) -> Option<Instant> {
            sleep(Duration::from_millis(500)).await;
            assert!(Instant::now() <= self.period.end, "the sender has dropped the attempt");
            self.extensions.fetch_add(1, Ordering::Relaxed);
            self.grants_extensions.then(|| Instant::now() + time)
        }
    }

    impl Attempt {
        fn begin(seconds: u64) -> Self {
            let now = Instant::now();
            Self {
                period: now..now + Duration::from_secs(seconds),
                grants_extensions: true,
                extensions: AtomicU32::new(0),
            }
        }

        /// Returns `None` if the message was not begun.
        async fn send(&self, build_seconds: u64, reply_seconds: u64) -> Option<Result<(), Reason>> {
            sleep(Duration::from_secs(build_seconds)).await;
            let deadline = AttemptDeadline::start(self, BASE_TIMEOUT);
            let sending = async {
                deadline.ensure_time_to_send().await.ok()?;
                let reply = sleep(Duration::from_secs(reply_seconds));
                Some(deadline.run_with_timeout(Duration::from_secs(30), reply).await)
            };
            tokio::select! {
                result = sending => result,
                never = deadline.keep_extending() => never,
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_reply_gets_one_extension_in_time_however_long_the_build_took() {
        for build_seconds in 0..10 {
            let attempt = Attempt::begin(10);
            assert_eq!(attempt.send(build_seconds, 8).await, Some(Ok(())), "{build_seconds}");
            assert_eq!(attempt.extensions.into_inner(), 1, "{build_seconds}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn without_an_extension_a_message_begins_only_if_time_is_left_for_its_reply() {
        for (build_seconds, expected) in [(7, Some(Ok(()))), (8, None)] {
            let attempt = Attempt { grants_extensions: false, ..Attempt::begin(10) };
            assert_eq!(attempt.send(build_seconds, 1).await, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_quick_mail_needs_no_extension_whatever_the_send_timeout() {
        for seconds in [2, 10, 40] {
            let attempt = Attempt::begin(seconds);
            assert_eq!(attempt.send(0, 1).await, Some(Ok(())));
            assert_eq!(attempt.extensions.into_inner(), 0, "{seconds}");
        }
    }
}
