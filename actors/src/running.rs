//! Lets a transport change the time limit of the attempt that it makes, and the wait before a retry.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use crate::backoff::Backoff;
use crate::config::EngineConfig;
use crate::mutex::lock;

/// An attempt that is in flight, as [`Transport::attempt_with`](crate::Transport::attempt_with) gets it. Cheap to
/// clone.
#[derive(Debug, Clone)]
pub struct RunningAttempt(Arc<AttemptState>);

#[derive(Debug)]
struct AttemptState {
    began_at: Instant,
    send_timeout: Duration,
    recording_margin: Duration,
    backoff: Backoff,
    slots_per_sender: usize,
    deadlines: Mutex<AttemptDeadlines>,
    /// The attempt offers its slot to another delivery.
    extended: Notify,
    keeps_slot: AtomicBool,
    min_retry_wait: Mutex<Duration>,
    max_retry_wait: OnceLock<Duration>,
    expires: OnceLock<Instant>,
}

#[derive(Debug, Clone, Copy)]
struct AttemptDeadlines {
    /// The attempt is ended at this time.
    limit: Instant,
    lease_ends: Instant,
    /// The time that the attempt has [waited for its own process or database](crate::local_wait).
    local_wait: Duration,
    /// During such a wait, the time up to which it has been counted.
    stopped_at: Option<Instant>,
}

/// Keeps an attempt's clock stopped until it drops.
pub(crate) struct StoppedClock<'a> {
    running: &'a RunningAttempt,
    /// After this, the lease leaves the receiver less than half of its remaining time.
    pub(crate) resume_by: Instant,
}

impl Drop for StoppedClock<'_> {
    fn drop(&mut self) {
        self.running.current_deadlines().stopped_at = None;
    }
}

impl RunningAttempt {
    /// An attempt that begins now, under a lease of `config` that was claimed at `claimed_at`.
    pub(crate) fn begin(config: &EngineConfig, claimed_at: Instant) -> Self {
        let began_at = Instant::now();
        let deadlines = AttemptDeadlines {
            limit: began_at + config.send_timeout,
            lease_ends: claimed_at + config.lease,
            local_wait: Duration::ZERO,
            stopped_at: None,
        };
        Self(Arc::new(AttemptState {
            began_at,
            send_timeout: config.send_timeout,
            recording_margin: config.recording_margin,
            backoff: config.backoff,
            slots_per_sender: config.slots_per_sender.get(),
            deadlines: Mutex::new(deadlines),
            extended: Notify::new(),
            keeps_slot: AtomicBool::new(false),
            min_retry_wait: Mutex::default(),
            max_retry_wait: OnceLock::new(),
            expires: OnceLock::new(),
        }))
    }

    /// The lease that an attempt needs to go on for `time`.
    pub fn lease_for(&self, time: Duration) -> Duration {
        time.saturating_add(self.0.recording_margin)
    }

    /// Moves the time limit, after the queue has renewed the lease for `lease`. `asked_at` is the time just before the
    /// queue was asked. The attempt gives its slot to another delivery, as long as not too many have done so.
    pub fn extend(&self, asked_at: Instant, lease: Duration) {
        let lease_ends = asked_at + lease;
        let limit = asked_at + lease.saturating_sub(self.0.recording_margin);
        let mut deadlines = self.current_deadlines();
        if limit > deadlines.limit {
            deadlines.limit = limit;
            deadlines.lease_ends = deadlines.lease_ends.max(lease_ends);
            self.0.extended.notify_one();
        }
    }

    /// Keeps the slot even after [`extend`](Self::extend), for an attempt that holds much memory.
    pub fn keep_slot(&self) {
        self.0.keeps_slot.store(true, Ordering::Relaxed);
    }

    /// Sets the least wait before a retry, whatever the backoff. Unlike a Retry-After, it applies to this delivery
    /// alone. It also counts if the attempt is ended at its time limit, or dies with its sender.
    pub fn retry_no_sooner_than(&self, wait: Duration) {
        *lock(&self.0.min_retry_wait) = wait;
    }

    /// The largest bound of the channel's backoff.
    pub fn longest_backoff(&self) -> Duration {
        self.0.backoff.cap
    }

    pub(crate) fn min_retry_wait(&self) -> Duration {
        *lock(&self.0.min_retry_wait)
    }

    pub(crate) fn local_wait(&self) -> Duration {
        self.current_deadlines().local_wait
    }

    pub(crate) fn send_timeout(&self) -> Duration {
        self.0.send_timeout
    }

    pub(crate) fn stop_clock(&self, now: Instant) -> StoppedClock<'_> {
        let mut deadlines = self.current_deadlines();
        deadlines.stopped_at = Some(now);
        let used_by_receiver = (now - self.0.began_at).saturating_sub(deadlines.local_wait);
        let left_for_receiver = self.0.send_timeout.saturating_sub(used_by_receiver);
        let resume_by = deadlines.lease_ends - self.0.recording_margin - left_for_receiver / 2;
        StoppedClock { running: self, resume_by }
    }

    /// Moves the time limit by the time for which the clock has been stopped, as far as the lease allows.
    fn current_deadlines(&self) -> MutexGuard<'_, AttemptDeadlines> {
        let mut deadlines = lock(&self.0.deadlines);
        if let Some(stopped_at) = deadlines.stopped_at {
            let waited = stopped_at.elapsed();
            let spare = (deadlines.lease_ends - deadlines.limit).saturating_sub(self.0.recording_margin);
            deadlines.limit += waited.min(spare);
            deadlines.local_wait += waited;
            deadlines.stopped_at = Some(stopped_at + waited);
        }
        deadlines
    }

    /// Shortens the wait before the next attempt, if the transport has said when the delivery expires.
    pub(crate) fn cap_wait_before_expiry(&self, wait: Duration) -> Duration {
        self.0.expires.get().map_or(wait, |expires| cap_wait_before_expiry(wait, *expires - Instant::now()))
    }

    /// Shortens a backoff, if the transport has asked for that. A Retry-After stays.
    pub(crate) fn cut_backoff(&self, wait: Duration, retry_after: Option<Duration>) -> Duration {
        self.0.max_retry_wait.get().map_or(wait, |max| wait.min(*max).max(retry_after.unwrap_or_default()))
    }

    pub(crate) fn deadline(&self) -> Instant {
        self.current_deadlines().limit
    }

    pub(crate) fn lease_ends(&self) -> Instant {
        lock(&self.0.deadlines).lease_ends
    }

    /// Runs `send` up to the time limit, and calls `extended` when that is moved and the slot is not kept. `None`
    /// if the limit came first.
    pub(crate) async fn run_until_deadline<T>(&self, send: impl Future<Output = T>, extended: impl Fn()) -> Option<T> {
        let mut send = std::pin::pin!(send);
        loop {
            let limit = self.deadline();
            tokio::select! {
                biased;
                done = &mut send => return Some(done),
                () = self.0.extended.notified() => if !self.0.keeps_slot.load(Ordering::Relaxed) {
                    extended();
                },
                // A local wait may have moved the limit meanwhile.
                () = sleep_until(limit) => if self.deadline() <= limit {
                    return None;
                },
            }
        }
    }
}

/// An attempt without a sender, for the tests of a transport.
pub fn begin_test_attempt(config: &EngineConfig) -> RunningAttempt {
    RunningAttempt::begin(config, Instant::now())
}

/// Lets no backoff or deferral after this attempt outlast its delivery.
pub fn set_delivery_expiry(running: &RunningAttempt, expires: Instant) {
    let _ = running.0.expires.set(expires);
}

/// Lets the backoff after this attempt take `wait` at most.
pub fn set_max_retry_wait(running: &RunningAttempt, wait: Duration) {
    let _ = running.0.max_retry_wait.set(wait);
}

/// Gives the attempt's slot to another delivery, as [`RunningAttempt::extend`] does. The time limit stays.
pub fn release_slot(running: &RunningAttempt) {
    running.0.extended.notify_one();
}

/// The backoff of the attempt's channel.
pub fn channel_backoff(running: &RunningAttempt) -> Backoff {
    running.0.backoff
}

/// The slots of both senders of the attempt's channel.
pub fn channel_slots(running: &RunningAttempt) -> usize {
    running.0.slots_per_sender.saturating_mul(2)
}

/// The wait that the transport has set with [`RunningAttempt::retry_no_sooner_than`].
pub fn min_retry_wait(running: &RunningAttempt) -> Duration {
    running.min_retry_wait()
}

/// The time at which the attempt began.
pub fn attempt_start(running: &RunningAttempt) -> Instant {
    running.0.began_at
}

/// The time at which the sender drops the attempt.
pub fn attempt_deadline(running: &RunningAttempt) -> Instant {
    running.deadline()
}

/// The end of a delivery's life that is too short for a wait, a poll and an attempt.
pub const MIN_TIME_LEFT_FOR_RETRY: Duration = Duration::from_secs(2);

/// A wait takes at most half of the time that is `left`. In the last two seconds it stays, so that the delivery fails
/// with its own error.
pub fn cap_wait_before_expiry(wait: Duration, left: Duration) -> Duration {
    if left > MIN_TIME_LEFT_FOR_RETRY { wait.min(left / 2) } else { wait }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_takes_at_most_half_of_the_time_left_until_the_last_seconds() {
        let wait = Duration::from_secs(60);
        let waits = [600, 100, 10, 2].map(|left| cap_wait_before_expiry(wait, Duration::from_secs(left)).as_secs());
        assert_eq!(waits, [60, 50, 5, 60]);
    }

    #[test]
    fn a_cut_backoff_never_ends_before_a_retry_after() {
        let running = begin_test_attempt(&EngineConfig::default());
        let cut = |wait, retry_after: Option<u64>| {
            running.cut_backoff(Duration::from_secs(wait), retry_after.map(Duration::from_secs)).as_secs()
        };
        assert_eq!(cut(600, None), 600);

        set_max_retry_wait(&running, Duration::from_secs(60));
        assert_eq!([cut(10, None), cut(600, None), cut(600, Some(30)), cut(600, Some(120))], [10, 60, 60, 120]);
    }
}
