//! Counters and times that show how an actor is doing, readable without asking the actor.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use ractor::{ActorRef, Message};
use tokio::time::Instant;

use crate::store::DatabaseHealth;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum QueueCallKind {
    ReleaseLeases,
    WriteOutcomes,
    Claim,
}

impl QueueCallKind {
    pub(crate) const COUNT: usize = 3;
    pub(crate) const ALL: [Self; Self::COUNT] = [Self::ReleaseLeases, Self::WriteOutcomes, Self::Claim];

    pub(crate) const fn description(self) -> &'static str {
        match self {
            Self::ReleaseLeases => "giving leases back",
            Self::WriteOutcomes => "recording outcomes",
            Self::Claim => "claiming",
        }
    }
}

/// The actor's own handler writes these values; the supervisor and health reports read them. Each start of an actor
/// gets new ones.
#[derive(Debug)]
pub(crate) struct ActorStats {
    started_at: Instant,
    mailbox_depth: AtomicUsize,
    in_flight: AtomicUsize,
    /// When the actor took up the present message, in milliseconds after `started_at` plus one. Zero while it is idle.
    busy_since: AtomicU64,
    /// Since when each call to the queue is in flight, in the same form. Calls run beside the messages.
    calling_since: [AtomicU64; QueueCallKind::COUNT],
    /// When the actor last finished a message or a step of one, in milliseconds after `started_at`.
    last_progress: AtomicU64,
    database: DatabaseHealth,
}

impl ActorStats {
    pub(crate) fn new(database: DatabaseHealth) -> Arc<Self> {
        Arc::new(Self {
            started_at: Instant::now(),
            mailbox_depth: AtomicUsize::new(0),
            in_flight: AtomicUsize::new(0),
            busy_since: AtomicU64::new(0),
            calling_since: Default::default(),
            last_progress: AtomicU64::new(0),
            database,
        })
    }

    fn uptime_millis(&self) -> u64 {
        u64::try_from(self.started_at.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Marks the message as taken from the mailbox, and the actor as busy until the guard drops.
    pub(crate) fn track_message(self: &Arc<Self>) -> BusyGuard {
        let _ =
            self.mailbox_depth.try_update(Ordering::Relaxed, Ordering::Relaxed, |depth| Some(depth.saturating_sub(1)));
        self.busy_since.store(self.uptime_millis() + 1, Ordering::Relaxed);
        BusyGuard(Arc::clone(self))
    }

    /// Marks the call as in flight until the guard drops.
    pub(crate) fn track_call(self: &Arc<Self>, call: QueueCallKind) -> CallGuard {
        self.calling_since[call as usize].store(self.uptime_millis() + 1, Ordering::Relaxed);
        CallGuard(Arc::clone(self), call)
    }

    /// Marks one step of the present message as done. The watchdog's time starts again here.
    pub(crate) fn mark_progress(&self) {
        let now = self.uptime_millis();
        self.last_progress.store(now, Ordering::Relaxed);
        self.busy_since.store(now + 1, Ordering::Relaxed);
    }

    pub(crate) fn set_in_flight(&self, attempts: usize) {
        self.in_flight.store(attempts, Ordering::Relaxed);
    }

    pub(crate) fn mailbox_depth(&self) -> usize {
        self.mailbox_depth.load(Ordering::Relaxed)
    }

    pub(crate) fn in_flight(&self) -> usize {
        self.in_flight.load(Ordering::Relaxed)
    }

    /// Whether the database does what the actor asks.
    pub(crate) fn database(&self) -> &DatabaseHealth {
        &self.database
    }

    /// How long the present message, or the longest call beside it, has taken. `None` while idle.
    pub(crate) fn busy_for(&self) -> Option<Duration> {
        let now = self.uptime_millis();
        let since = self.calling_since.iter().chain([&self.busy_since]).map(|since| since.load(Ordering::Relaxed));
        let longest = since.filter(|since| *since > 0).min()?;
        Some(Duration::from_millis(now.saturating_sub(longest - 1)))
    }

    /// Time since the actor last finished a message or a step of one, or since it started.
    pub(crate) fn since_progress(&self) -> Duration {
        Duration::from_millis(self.uptime_millis().saturating_sub(self.last_progress.load(Ordering::Relaxed)))
    }
}

pub(crate) struct BusyGuard(Arc<ActorStats>);

impl Drop for BusyGuard {
    fn drop(&mut self) {
        self.0.last_progress.store(self.0.uptime_millis(), Ordering::Relaxed);
        self.0.busy_since.store(0, Ordering::Relaxed);
    }
}

pub(crate) struct CallGuard(Arc<ActorStats>, QueueCallKind);

impl Drop for CallGuard {
    fn drop(&mut self) {
        self.0.calling_since[self.1 as usize].store(0, Ordering::Relaxed);
    }
}

/// An actor's address and its statistics, so that messages in its mailbox are counted.
pub(crate) struct ActorHandle<M: Message> {
    actor: ActorRef<M>,
    stats: Arc<ActorStats>,
}

impl<M: Message> Clone for ActorHandle<M> {
    fn clone(&self) -> Self {
        Self { actor: self.actor.clone(), stats: Arc::clone(&self.stats) }
    }
}

impl<M: Message> ActorHandle<M> {
    pub(crate) fn new(actor: ActorRef<M>, stats: Arc<ActorStats>) -> Self {
        Self { actor, stats }
    }

    pub(crate) fn stats(&self) -> &Arc<ActorStats> {
        &self.stats
    }

    pub(crate) fn actor(&self) -> &ActorRef<M> {
        &self.actor
    }

    /// Puts a message into the mailbox. False if the actor is gone; the supervisor learns of that separately.
    pub(crate) fn send(&self, message: M) -> bool {
        self.stats.mailbox_depth.fetch_add(1, Ordering::Relaxed);
        let sent = self.actor.send_message(message).is_ok();
        if !sent {
            let _ = self
                .stats
                .mailbox_depth
                .try_update(Ordering::Relaxed, Ordering::Relaxed, |n| Some(n.saturating_sub(1)));
        }
        sent
    }

    /// Sends `message` after `wait`, unless the returned timer is dropped first.
    pub(crate) fn send_after(&self, wait: Duration, message: M) -> Timer {
        let inbox = self.clone();
        AbortOnDropTask::spawn(async move {
            tokio::time::sleep(wait).await;
            inbox.send(message);
        })
    }
}

/// A delayed message to an actor. Dropping the timer cancels the message, so no timer outlives its actor.
pub(crate) type Timer = AbortOnDropTask;

pub(crate) struct AbortOnDropTask(tokio::task::JoinHandle<()>);

impl AbortOnDropTask {
    pub(crate) fn spawn(work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(tokio::spawn(work))
    }
}

impl Drop for AbortOnDropTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}
