//! A model of the queue in memory, on tokio's clock. It follows the laws in the simplest way, so that tests can
//! compare.
//!
//! A host does not need this module. It serves the tests of the engine.
//!
//! Needs the feature `model`.

mod defect;
mod harness;
mod store;

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use uuid::Uuid;

pub use self::defect::Defect;
pub use self::harness::Model;
use self::store::{ModelRow, RowStore};
use crate::audit::{AuditPolicy, FindingCount, FindingKind};
use crate::checker::Transition;
use crate::fault::QueueError;
use crate::ids::{ChannelName, ClaimToken, DeliveryId};
use crate::laws::Wish;
use crate::outcome::{Settled, Status, Verdict};
use crate::policy::{ChannelPolicy, Retention};
use crate::ports::{CleanedUp, Ended, Lease, PendingCount, Queue, RecordOptions, Recorded, Search, Successor};
use crate::reason::Reason;

const MAX_LEASE_DURATION: Duration = Duration::from_secs(3600);

/// The model's effect: it adds one mark when its outcome commits, or fails if `fails` is set.
#[derive(Debug, Clone)]
pub struct MarkEffect {
    marks: Arc<AtomicUsize>,
    fails: bool,
}

/// The model queue. It is also the harness of its own tests.
#[derive(Debug)]
pub struct ModelQueue {
    began: Instant,
    store: Mutex<RowStore>,
    marks: Arc<AtomicUsize>,
    unreachable: AtomicBool,
    calls: AtomicUsize,
    /// The next id or token. They are consecutive numbers, so that a run can be repeated.
    ids: AtomicU64,
}

impl ModelQueue {
    /// An empty queue.
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            began: Instant::now(),
            store: Mutex::default(),
            marks: Arc::default(),
            unreachable: AtomicBool::new(false),
            calls: AtomicUsize::new(0),
            ids: AtomicU64::new(1),
        })
    }

    /// An empty queue with one deliberate defect.
    pub fn broken(defect: Defect) -> Arc<Self> {
        let queue = Self::new();
        queue.lock_store_with_time().0.defect = Some(defect);
        queue
    }

    /// Every change of every row so far.
    pub fn journal(&self) -> Vec<Transition> {
        self.lock_store_with_time().0.journal.clone()
    }

    /// The queue's clock.
    pub fn now(&self) -> Duration {
        self.lock_store_with_time().1
    }

    /// Sets the queue's clock back by `time`, but not to before its start.
    pub fn set_back(&self, time: Duration) {
        let (mut store, _) = self.lock_store_with_time();
        store.clock_offset = store.clock_offset.saturating_sub(time);
    }

    /// Counts deliveries that can still be claimed, now or later, without an operator.
    pub fn undrained(&self) -> usize {
        let (store, _) = self.lock_store_with_time();
        let behind_failure = |row: &ModelRow| {
            row.delivery.ordering_key.is_some()
                && store.rows.values().any(|other| {
                    other.status == Status::Failed
                        && other.position < row.position
                        && other.delivery.channel == row.delivery.channel
                        && other.delivery.ordering_key == row.delivery.ordering_key
                })
        };
        store.rows.values().filter(|row| row.status == Status::Pending && !behind_failure(row)).count()
    }

    /// Begins a host's transaction. Returns an id for the delivery and the place that a plain sequence would give it.
    pub fn begin(&self) -> (DeliveryId, u64) {
        let mut store = self.lock_store_with_time().0;
        let drawn = store.next_position;
        store.next_position += 1;
        (DeliveryId::from_uuid(self.next_id()), drawn)
    }

    /// Commits a host's transaction or rolls it back. The delivery gets its place in the key only here, under the lock.
    pub fn finish(&self, id: DeliveryId, drawn: u64, wish: Wish, commits: bool) {
        let (mut store, now) = self.lock_store_with_time();
        if !commits && store.defect != Some(Defect::RolledBackVisible) {
            return;
        }
        if commits && store.defect == Some(Defect::CommitLost) && drawn % 7 == 3 {
            return;
        }
        let position = if store.defect == Some(Defect::SequenceOrder) { drawn } else { store.next_position };
        store.next_position += 1;
        store.rows.insert(position, ModelRow::new(id, position, wish, now));
        store.journal_changes(now);
    }

    fn next_id(&self) -> Uuid {
        Uuid::from_u128(u128::from(self.ids.fetch_add(1, Ordering::SeqCst)))
    }

    fn lock_store_with_time(&self) -> (MutexGuard<'_, RowStore>, Duration) {
        let store = self.store.lock().unwrap_or_else(PoisonError::into_inner);
        let now = self.began.elapsed() + store.clock_offset;
        (store, now)
    }

    /// The number of calls so far, with failed ones.
    pub fn calls(&self) -> usize {
        self.calls.load(Ordering::SeqCst)
    }

    /// Leases rows, each given by the time since which it is due and by its position.
    fn lease_rows(
        &self,
        store: &mut RowStore,
        now: Duration,
        due: Vec<(Duration, u64)>,
        lease: Duration,
    ) -> Vec<Lease> {
        let defect = store.defect;
        let mut leases = Vec::new();
        for (due_since, position) in due {
            let Some(row) = store.rows.get_mut(&position) else { continue };
            let token = match row.token {
                Some(held) if defect == Some(Defect::TokenKept) => held,
                _ => ClaimToken::from_uuid(self.next_id()),
            };

            // If the last lease ran out, the next one is longer.
            row.lapsed_leases = if row.token.is_some() { (row.lapsed_leases + 1).min(6) } else { 0 };
            let granted_lease = (lease * (1 << row.lapsed_leases)).min(MAX_LEASE_DURATION.max(lease));
            let attempt_increment = u32::from(defect != Some(Defect::AttemptNotCounted));
            (row.token, row.due, row.attempt) = (Some(token), now + granted_lease, row.attempt + attempt_increment);
            if defect == Some(Defect::LeaseByAnothersClock) {
                row.due = self.began.elapsed() + granted_lease;
            }

            leases.push(Lease {
                attempt: row.attempt,
                attempt_since_retry: row.attempt - row.attempts_at_retry,
                age: now.saturating_sub(row.status_since),
                waited: now.saturating_sub(due_since),
                ..Lease::new(row.delivery.clone(), token)
            });
        }

        if !leases.is_empty() {
            store.journal_changes(now);
        }
        leases
    }

    fn write_outcomes(&self, channel: &ChannelPolicy, ended: &[Ended<MarkEffect>]) -> Recorded {
        let (mut store, now) = self.lock_store_with_time();

        let mut recorded = Recorded::default();
        let defect = store.defect;
        for (index, outcome) in ended.iter().enumerate() {
            let is_lease_held = |row: &ModelRow| match defect {
                Some(Defect::RecordWithoutToken) => row.status == Status::Pending,
                Some(Defect::LateOutcomeOverwrites) => row.token == Some(outcome.token) || row.token.is_none(),
                _ => row.token == Some(outcome.token),
            };
            let Some(row) = store.find(outcome.delivery).filter(|row| is_lease_held(row)) else {
                recorded.settled.push(Settled::LeaseLost);
                continue;
            };

            if let Some(effect) = &outcome.effect {
                if effect.fails {
                    recorded.settled.push(Settled::EffectFailed);
                    continue;
                }
                effect.marks.fetch_add(1, Ordering::SeqCst);
            }
            if defect == Some(Defect::RecordedInNameOnly) && row.attempt > 1 {
                recorded.settled.push(Settled::Recorded(Status::Succeeded));
                continue;
            }

            row.token = None;
            let expires_at = row.status_since + channel.max_age;
            let verdict = match defect {
                Some(Defect::FirstOutcomeForAll) if index > 0 => ended[0].verdict,
                Some(Defect::RetryEndsIt) if !matches!(outcome.verdict, Verdict::Defer { .. }) => Verdict::Succeeded,
                _ => outcome.verdict,
            };
            let (status, due, reason) = match verdict {
                Verdict::Succeeded => (Status::Succeeded, row.due, None),
                Verdict::Failed { reason } => (Status::Failed, row.due, Some(reason)),
                Verdict::Cancelled { reason } => (Status::Cancelled, row.due, Some(reason)),
                Verdict::Retry { reason, wait, .. } if now.saturating_add(wait) > expires_at => {
                    (Status::Failed, row.due, Some(reason))
                }
                Verdict::Retry { reason, wait, .. } => (Status::Pending, now + wait, Some(reason)),
                Verdict::Defer { reason, wait } => {
                    row.attempt = row.attempt.saturating_sub(1);
                    (Status::Pending, now.saturating_add(wait).min(expires_at), Some(reason))
                }
            };
            (row.status, row.due, row.last_error) = (status, due, reason);
            if status != Status::Pending {
                row.status_since = now;
            }

            // A failed delivery goes on blocking its ordering key.
            let unblocks_key = matches!(status, Status::Succeeded | Status::Cancelled);
            let ended_key = row.delivery.ordering_key.clone().filter(|_| unblocks_key);
            recorded.settled.push(Settled::Recorded(status));
            let is_pending_with_key =
                |row: &&ModelRow| row.delivery.ordering_key == ended_key && row.status == Status::Pending;
            let successor = store.rows.values().find(is_pending_with_key).filter(|_| ended_key.is_some());
            if let Some(next) = successor.map(|row| row.position) {
                recorded.released += 1;
                store.rows.entry(next).and_modify(|row| row.unblocked_at = now);
                if defect == Some(Defect::NextNotWoken) {
                    store.never_woken.insert(next);
                }
            }
        }

        store.journal_changes(now);
        recorded
    }

    /// Simulates a call: it takes a moment, and fails while the queue is unreachable.
    async fn simulate_call(&self, during: &'static str) -> Result<(), QueueError> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        tokio::time::sleep(Duration::from_millis(1)).await;
        if self.unreachable.load(Ordering::SeqCst) {
            return Err(QueueError::Unreachable { during, source: "the model is unreachable".into() });
        }
        Ok(())
    }
}

impl Queue for ModelQueue {
    type Effect = MarkEffect;

    async fn claim(
        &self,
        channel: &ChannelName,
        slots: NonZeroUsize,
        lease: Duration,
        search: Search,
    ) -> Result<Vec<Lease>, QueueError> {
        self.simulate_call("claiming").await?;
        let (mut store, now) = self.lock_store_with_time();
        let mut due: Vec<(Duration, u64)> = store
            .rows
            .values()
            .filter(|row| row.delivery.channel == *channel && store.is_claimable(row, now))
            // The port allows a search ahead to miss leases that ran out, so this one misses all of them.
            .filter(|row| search == Search::All || row.token.is_none())
            .map(|row| (row.due.max(row.unblocked_at), row.position))
            .collect();
        due.sort_unstable();
        due.truncate(slots.get());
        Ok(self.lease_rows(&mut store, now, due, lease))
    }

    async fn record(
        &self,
        channel: &ChannelPolicy,
        ended: &[Ended<MarkEffect>],
        options: RecordOptions,
    ) -> Result<Recorded, QueueError> {
        self.simulate_call("recording outcomes").await?;
        let mut recorded = self.write_outcomes(channel, ended);
        let Some(lease) = options.hand_over else { return Ok(recorded) };

        let (mut store, now) = self.lock_store_with_time();
        let mut successors = Vec::new();
        for (outcome, settled) in ended.iter().zip(&recorded.settled) {
            let key = store.find(outcome.delivery).and_then(|row| row.delivery.ordering_key.clone());
            if key.is_none() || !matches!(settled, Settled::Recorded(Status::Succeeded | Status::Cancelled)) {
                continue;
            }
            let of_key = |row: &&ModelRow| row.delivery.channel == channel.name && row.delivery.ordering_key == key;
            let next = store.rows.values().filter(of_key).find(|row| store.is_claimable(row, now));
            let due = next.map(|row| (now, row.position)).into_iter().collect();
            let leases = self.lease_rows(&mut store, now, due, lease);
            successors.extend(leases.into_iter().map(|lease| Successor { after: outcome.token, lease }));
        }
        recorded.released = recorded.released.saturating_sub(successors.len());
        Ok(Recorded { successors, ..recorded })
    }

    async fn give_back(&self, _channel: &ChannelName, leases: &[(DeliveryId, ClaimToken)]) -> Result<(), QueueError> {
        self.simulate_call("giving leases back").await?;
        let (mut store, now) = self.lock_store_with_time();
        for (id, token) in leases {
            if store.defect == Some(Defect::GivenBackDropped) {
                store.rows.retain(|_, row| row.delivery.id != *id);
            }
            if let Some(row) = store.find(*id).filter(|row| row.token == Some(*token)) {
                (row.token, row.due, row.attempt) = (None, now, row.attempt.saturating_sub(1));
            }
        }
        store.journal_changes(now);
        Ok(())
    }

    async fn clean_up(&self, retention: &Retention) -> Result<CleanedUp, QueueError> {
        self.simulate_call("cleaning up").await?;
        let (mut store, now) = self.lock_store_with_time();

        let rows_before = store.rows.len();
        let mut abandoned = Vec::new();
        store.rows.retain(|_, row| {
            let age = now.saturating_sub(row.status_since);
            let is_expired = match row.status {
                Status::Pending => false,
                Status::Succeeded => age > retention.succeeded,
                Status::Failed | Status::Cancelled => age > retention.failed,
            };
            if is_expired && row.status == Status::Failed {
                abandoned.extend(row.delivery.ordering_key.clone().map(|key| (row.delivery.channel.clone(), key)));
            }
            !is_expired
        });
        // A deleted failure that had an ordering key counts as an abandoned key, and not as deleted.
        let mut cleaned = CleanedUp { abandoned_keys: abandoned.len() as u64, ..CleanedUp::default() };
        cleaned.deleted = (rows_before - store.rows.len()) as u64 - cleaned.abandoned_keys;

        for row in store.rows.values_mut().filter(|row| row.status == Status::Pending) {
            let key = row.delivery.ordering_key.clone().map(|key| (row.delivery.channel.clone(), key));
            if key.is_some_and(|key| abandoned.contains(&key)) {
                (row.status, row.status_since, row.last_error) = (Status::Cancelled, now, Some(Reason::Abandoned));
                cleaned.cancelled += 1;
            }
        }

        if cleaned != CleanedUp::default() {
            store.journal_changes(now);
        }
        Ok(cleaned)
    }

    async fn count_pending(&self, channels: &[ChannelName]) -> Result<Vec<PendingCount>, QueueError> {
        self.simulate_call("counting").await?;
        let (store, now) = self.lock_store_with_time();
        Ok(channels
            .iter()
            .map(|channel| {
                let ages: Vec<Duration> = store
                    .rows
                    .values()
                    .filter(|row| row.delivery.channel == *channel && row.status == Status::Pending)
                    .map(|row| now.saturating_sub(row.status_since))
                    .collect();
                let oldest_age = ages.iter().max().copied().unwrap_or_default();
                PendingCount { channel: channel.clone(), pending: ages.len() as u64, oldest_age }
            })
            .collect())
    }

    /// Looks only for overdue deliveries and ended leases. The model keeps its other rules by construction.
    async fn audit(&self, policy: &AuditPolicy) -> Result<Vec<FindingCount>, QueueError> {
        self.simulate_call("auditing").await?;
        let (store, now) = self.lock_store_with_time();
        let mut found: BTreeMap<(FindingKind, ChannelName), u64> = BTreeMap::new();
        for row in store.rows.values().filter(|row| row.status == Status::Pending && !store.is_blocked_by_key(row, now))
        {
            let kind = if row.token.is_some() { FindingKind::LeaseExpired } else { FindingKind::Overdue };
            if row.due + policy.older_than < now {
                *found.entry((kind, row.delivery.channel.clone())).or_default() += 1;
            }
        }
        let count = |((kind, channel), found)| FindingCount { kind, channel: Some(channel), found };
        Ok(found.into_iter().map(count).collect())
    }
}
