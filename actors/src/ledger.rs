//! Keeps a channel's leases from the end of their attempts until the queue has ended them. It belongs to no actor, so
//! it outlives each of them.
//!
//! A lease or an outcome is a value with one owner, and dropping it enters it here. So it does not matter where an
//! actor had it when it died: in its state, in its mailbox or in a task. No lease here has an attempt that still runs.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::deaths::SenderDeathTracker;
use crate::ids::{ClaimToken, DeliveryId};
use crate::mutex::lock;
use crate::ports::{Ended, Lease};

/// The slots of one sender, from its start to its death.
pub(crate) trait SenderSlots<E>: Send + Sync {
    /// Frees the slots of `tokens`. `successors` take over some of them.
    fn free(&self, tokens: Vec<ClaimToken>, successors: Vec<LeaseGuard<E>>);
}

pub(crate) struct UnwrittenOutcome<E> {
    pub(crate) ended: Ended<E>,
    pub(crate) lease_ends: Instant,
    /// The sender whose slot it takes up.
    pub(crate) sender: Arc<dyn SenderSlots<E>>,
    /// `None` until the claimer has [seen](LeaseLedger::schedule_writes) it.
    pub(crate) write_at: Option<Instant>,
}

pub(crate) struct LeaseLedger<E> {
    entries: Mutex<LedgerState<E>>,
    changed: Notify,
    pub(crate) deaths: SenderDeathTracker,
}

struct LedgerState<E> {
    /// The channel's leases in this process, wherever they are.
    open_leases: usize,
    unstarted: Vec<(DeliveryId, ClaimToken)>,
    unwritten: Vec<UnwrittenOutcome<E>>,
    /// Ordered attempts that died with their sender, each with the earliest time at which its lease may be ended.
    aborted: Vec<(Instant, UnwrittenOutcome<E>)>,
    /// The tokens of those that were aborted since the last sweep.
    newly_aborted: Vec<ClaimToken>,
    /// A write has failed, so the leases of unwritten outcomes may end here.
    has_failed_write: bool,
    /// The claimer is being woken, so attempts that end together share one message.
    is_wake_pending: bool,
}

/// The result of [`LeaseLedger::sweep`].
pub(crate) struct SweepResult<E> {
    pub(crate) newly_aborted: Vec<ClaimToken>,
    /// Outcomes that are given up, because their leases ended while they could not be written.
    pub(crate) lapsed: Vec<UnwrittenOutcome<E>>,
    /// The wait until the next aborted attempt may be written.
    pub(crate) again_in: Option<Duration>,
}

impl<E> Default for LeaseLedger<E> {
    fn default() -> Self {
        let entries = LedgerState {
            open_leases: 0,
            unstarted: Vec::new(),
            unwritten: Vec::new(),
            aborted: Vec::new(),
            newly_aborted: Vec::new(),
            has_failed_write: false,
            is_wake_pending: false,
        };
        Self { entries: Mutex::new(entries), changed: Notify::new(), deaths: SenderDeathTracker::default() }
    }
}

impl<E> LeaseLedger<E> {
    fn lock_entries(&self) -> MutexGuard<'_, LedgerState<E>> {
        lock(&self.entries)
    }

    fn update_and_wake(&self, change: impl FnOnce(&mut LedgerState<E>)) {
        let mut entries = self.lock_entries();
        change(&mut entries);
        if !std::mem::replace(&mut entries.is_wake_pending, true) {
            drop(entries);
            self.wake_claimer();
        }
    }

    pub(crate) fn wake_claimer(&self) {
        self.changed.notify_one();
    }

    /// Waits until the claimer has something to do.
    pub(crate) async fn wait_for_change(&self) {
        self.changed.notified().await;
    }

    /// Takes charge of a lease that the queue has just returned.
    pub(crate) fn track_lease(self: &Arc<Self>, lease: Lease, claimed_at: Instant) -> LeaseGuard<E> {
        self.lock_entries().open_leases += 1;
        LeaseGuard { lease, claimed_at, ledger: Arc::clone(self), is_attempted: false }
    }

    pub(crate) fn push_outcome(&self, outcome: UnwrittenOutcome<E>) {
        self.update_and_wake(|entries| entries.unwritten.push(outcome));
    }

    /// Enters an attempt that died with its sender, and must keep its lease until `leased_until`.
    pub(crate) fn push_aborted(&self, outcome: UnwrittenOutcome<E>, leased_until: Instant) {
        self.update_and_wake(|entries| {
            entries.newly_aborted.push(outcome.ended.token);
            entries.aborted.push((leased_until, outcome));
        });
    }

    pub(crate) fn open_leases(&self) -> usize {
        self.lock_entries().open_leases
    }

    pub(crate) fn unwritten_count(&self) -> usize {
        self.lock_entries().unwritten.len()
    }

    /// Whether one of the next `size` outcomes has an effect.
    pub(crate) fn has_effect(&self, size: usize) -> bool {
        self.lock_entries().unwritten.iter().take(size).any(|outcome| outcome.ended.effect.is_some())
    }

    /// Applies the time that has passed. The claimer calls this before it takes anything.
    pub(crate) fn sweep(&self) -> SweepResult<E> {
        let now = Instant::now();
        let mut guard = self.lock_entries();
        let entries = &mut *guard;
        entries.is_wake_pending = false;
        entries.unwritten.extend(entries.aborted.extract_if(.., |(from, _)| *from <= now).map(|(_, outcome)| outcome));
        let mut lapsed = Vec::new();
        if entries.has_failed_write {
            lapsed.extend(entries.unwritten.extract_if(.., |outcome| outcome.lease_ends <= now));
            entries.has_failed_write = !entries.unwritten.is_empty();
            entries.open_leases -= lapsed.len();
        }
        let again_in = entries.aborted.iter().map(|(from, _)| *from - now).min();
        SweepResult { newly_aborted: std::mem::take(&mut entries.newly_aborted), lapsed, again_in }
    }

    /// Gives each new outcome the `wait` until its write, and frees the slots of those that wait. Returns the time
    /// until the next write is due. From `batch_size` outcomes on, none waits and all keep their slots, so a slow queue
    /// slows the claims.
    pub(crate) fn schedule_writes(&self, batch_size: usize, mut wait: impl FnMut(&Ended<E>) -> Duration) -> Duration {
        let now = Instant::now();
        let mut entries = self.lock_entries();
        if entries.unwritten.len() >= batch_size {
            return Duration::ZERO;
        }
        let mut freed = Vec::new();
        for outcome in entries.unwritten.iter_mut().filter(|outcome| outcome.write_at.is_none()) {
            let wait = wait(&outcome.ended);
            outcome.write_at = Some(now + wait);
            freed.extend((!wait.is_zero()).then(|| (Arc::clone(&outcome.sender), outcome.ended.token)));
        }
        let due = entries.unwritten.iter().filter_map(|outcome| outcome.write_at).min();
        // A dead sender drops its message, which can enter leases here.
        drop(entries);
        for own in freed.chunk_by(|(first, _), (other, _)| Arc::ptr_eq(first, other)) {
            own[0].0.free(own.iter().map(|(_, token)| *token).collect(), Vec::new());
        }
        due.map_or(Duration::ZERO, |at| at - now)
    }

    /// Takes the leases whose attempts never began. If releasing them fails, the queue tries again or they run out.
    pub(crate) fn take_unstarted(&self) -> Vec<(DeliveryId, ClaimToken)> {
        let mut entries = self.lock_entries();
        entries.open_leases -= entries.unstarted.len();
        std::mem::take(&mut entries.unstarted)
    }

    /// Takes up to `size` of the oldest outcomes, if there are any.
    pub(crate) fn take_batch(self: &Arc<Self>, size: usize) -> Option<OutcomeBatch<E>> {
        let mut entries = self.lock_entries();
        let size = entries.unwritten.len().min(size);
        (size > 0)
            .then(|| OutcomeBatch { outcomes: entries.unwritten.drain(..size).collect(), ledger: Arc::clone(self) })
    }
}

/// A lease. If it is dropped without an attempt, the claimer releases it.
pub(crate) struct LeaseGuard<E> {
    pub(crate) lease: Lease,
    /// The time just before its claim was requested. The lease ends no sooner than its duration after this.
    pub(crate) claimed_at: Instant,
    ledger: Arc<LeaseLedger<E>>,
    is_attempted: bool,
}

impl<E> LeaseGuard<E> {
    /// Notes that an attempt begins. It must enter its end in the returned ledger.
    pub(crate) fn begin_attempt(&mut self) -> Arc<LeaseLedger<E>> {
        self.is_attempted = true;
        Arc::clone(&self.ledger)
    }
}

impl<E> Drop for LeaseGuard<E> {
    fn drop(&mut self) {
        if !self.is_attempted {
            self.ledger.update_and_wake(|entries| entries.unstarted.push((self.lease.delivery.id, self.lease.token)));
        }
    }
}

/// An outcome on its way to the claimer. If it is dropped with a dead claimer's mailbox, the next claimer writes it.
pub(crate) struct OutcomeGuard<E> {
    /// Boxed, so that the claimer's other messages stay small.
    outcome: Option<Box<UnwrittenOutcome<E>>>,
    ledger: Arc<LeaseLedger<E>>,
}

impl<E> OutcomeGuard<E> {
    pub(crate) fn new(outcome: UnwrittenOutcome<E>, ledger: &Arc<LeaseLedger<E>>) -> Self {
        Self { outcome: Some(Box::new(outcome)), ledger: Arc::clone(ledger) }
    }

    pub(crate) fn enter_in_ledger(&mut self) {
        if let Some(outcome) = self.outcome.take() {
            self.ledger.push_outcome(*outcome);
        }
    }
}

impl<E> Drop for OutcomeGuard<E> {
    fn drop(&mut self) {
        self.enter_in_ledger();
    }
}

/// Outcomes that are being written. Those that are left when it drops go back to the front of the line.
pub(crate) struct OutcomeBatch<E> {
    outcomes: Vec<UnwrittenOutcome<E>>,
    ledger: Arc<LeaseLedger<E>>,
}

impl<E> OutcomeBatch<E> {
    pub(crate) fn ended_attempts(&self) -> impl Iterator<Item = &Ended<E>> {
        self.outcomes.iter().map(|outcome| &outcome.ended)
    }

    /// Takes out the outcomes that need no further write. `are_done` has an entry for each, in their order.
    pub(crate) fn take_finished(mut self, are_done: Vec<bool>) -> Vec<UnwrittenOutcome<E>> {
        let mut are_done = are_done.into_iter();
        let done: Vec<_> = self.outcomes.extract_if(.., |_| are_done.next() == Some(true)).collect();
        self.ledger.lock_entries().open_leases -= done.len();
        done
    }
}

impl<E> Drop for OutcomeBatch<E> {
    fn drop(&mut self) {
        if !self.outcomes.is_empty() {
            let mut entries = self.ledger.lock_entries();
            entries.unwritten.splice(..0, self.outcomes.drain(..));
            entries.has_failed_write = true;
        }
    }
}
