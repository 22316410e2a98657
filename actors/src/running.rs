//! The state of an attempt in flight, which its sender and its transport share: the time limit, the limits of the wait
//! before a retry, and the report.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use crate::backoff::Backoff;
use crate::config::EngineConfig;
use crate::ids::DeliveryId;
use crate::mutex::lock;
use crate::report::Report;
use crate::retry_wait::WaitLimits;
use crate::task::TaskFuture;

/// The time limit of an attempt that no sender watches. It is only there to be far away.
const UNWATCHED_SEND_TIMEOUT: Duration = Duration::from_secs(86_400);

/// An attempt that is in flight. A transport gets it from [`Lease::running`](crate::Lease::running). Cheap to clone.
#[derive(Debug, Clone)]
pub struct RunningAttempt(Arc<AttemptState>);

#[derive(Debug)]
struct AttemptState {
    delivery: DeliveryId,
    claimed_at: Instant,
    /// The time from the claim until the delivery expires.
    time_left_at_claim: Duration,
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
    max_backoff: OnceLock<Duration>,
    message_expires_at: OnceLock<Instant>,
    report: Mutex<Report>,
    /// Weak, so that a clone in a host's task keeps no connection open after the attempt.
    leftovers: OnceLock<Weak<dyn Leftovers>>,
}

/// Finishes the work that an attempt's requests leave behind, such as reading the rest of a response.
pub trait Leftovers: Send + Sync {
    /// Sees to it that `work` runs.
    fn finish_later(&self, work: TaskFuture<'static>);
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
    pub(crate) fn begin(
        config: &EngineConfig,
        delivery: DeliveryId,
        claimed_at: Instant,
        time_left_at_claim: Duration,
    ) -> Self {
        let began_at = Instant::now();
        let deadlines = AttemptDeadlines {
            limit: began_at + config.send_timeout,
            lease_ends: claimed_at + config.lease,
            local_wait: Duration::ZERO,
            stopped_at: None,
        };
        Self(Arc::new(AttemptState {
            delivery,
            claimed_at,
            time_left_at_claim,
            began_at,
            send_timeout: config.send_timeout,
            recording_margin: config.recording_margin,
            backoff: config.backoff,
            slots_per_sender: config.slots_per_sender.get(),
            deadlines: Mutex::new(deadlines),
            extended: Notify::new(),
            keeps_slot: AtomicBool::new(false),
            min_retry_wait: Mutex::default(),
            max_backoff: OnceLock::new(),
            message_expires_at: OnceLock::new(),
            report: Mutex::default(),
            leftovers: OnceLock::new(),
        }))
    }

    /// An attempt that no sender has begun, because a test calls the transport itself.
    pub(crate) fn unwatched(delivery: DeliveryId, time_left_at_claim: Duration) -> Self {
        let config = EngineConfig {
            send_timeout: UNWATCHED_SEND_TIMEOUT,
            lease: UNWATCHED_SEND_TIMEOUT * 2,
            ..EngineConfig::default()
        };
        Self::begin(&config, delivery, Instant::now(), time_left_at_claim)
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

    /// The limits of the wait before the next attempt, if this one ends now.
    pub(crate) fn wait_limits(&self) -> WaitLimits {
        let now = Instant::now();
        WaitLimits {
            time_left: Some(self.0.time_left_at_claim.saturating_sub(now - self.0.claimed_at)),
            message_time_left: self.0.message_expires_at.get().map(|expires_at| *expires_at - now),
            max_backoff: self.0.max_backoff.get().copied(),
            min_wait: self.min_retry_wait(),
        }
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
    RunningAttempt::begin(config, DeliveryId::generate(), Instant::now(), Duration::MAX)
}

/// The delivery that is being attempted.
pub fn attempted_delivery(running: &RunningAttempt) -> DeliveryId {
    running.0.delivery
}

/// Reads or changes the attempt's report.
pub fn update_report<T>(running: &RunningAttempt, update: impl FnOnce(&mut Report) -> T) -> T {
    update(&mut lock(&running.0.report))
}

/// Names the taker of the work that the attempt's requests leave behind.
pub fn set_leftovers(running: &RunningAttempt, leftovers: Weak<dyn Leftovers>) {
    let _ = running.0.leftovers.set(leftovers);
}

/// Passes `work` to the attempt's [`Leftovers`]. It is dropped if the attempt has none, or has ended.
pub fn leave_behind(running: &RunningAttempt, work: TaskFuture<'static>) {
    if let Some(leftovers) = running.0.leftovers.get().and_then(Weak::upgrade) {
        leftovers.finish_later(work);
    }
}

/// When the delivery expires, but no later than `limit` after its claim. `None` if neither has an end.
pub fn expiry_within(running: &RunningAttempt, limit: Option<Duration>) -> Option<Instant> {
    running.0.claimed_at.checked_add(running.0.time_left_at_claim.min(limit.unwrap_or(Duration::MAX)))
}

/// Sets the end of [`WaitLimits::message_time_left`].
pub fn set_message_expiry(running: &RunningAttempt, expires_at: Instant) {
    let _ = running.0.message_expires_at.set(expires_at);
}

/// Sets [`WaitLimits::max_backoff`].
pub fn set_max_backoff(running: &RunningAttempt, wait: Duration) {
    let _ = running.0.max_backoff.set(wait);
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

/// The time at which the attempt began.
pub fn attempt_start(running: &RunningAttempt) -> Instant {
    running.0.began_at
}

/// The time at which the sender drops the attempt.
pub fn attempt_deadline(running: &RunningAttempt) -> Instant {
    running.deadline()
}
