//! Keeps a channel's leases from the end of their attempts until the queue has ended them. It belongs to no actor, so it
//! outlives each of them.
//!
//! A lease is a value with one owner, and dropping it enters it here. So it does not matter where an actor had the lease
//! when it died: in its state, in its mailbox or in a task. A lease that is here has no attempt that still runs.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::deaths::Deaths;
use crate::ids::{ClaimToken, DeliveryId};
use crate::mutex::lock;
use crate::ports::{Ended, Lease};

/// The slots of one sender, from its start to its death.
pub(crate) trait Slots<E>: Send + Sync {
    /// Frees the slots of `tokens`. `successors` take over some of them.
    fn free(&self, tokens: Vec<ClaimToken>, successors: Vec<Granted<E>>);
}

/// An ended attempt whose outcome is not recorded yet.
pub(crate) struct Unrecorded<E> {
    pub(crate) ended: Ended<E>,
    pub(crate) lease_ends: Instant,
    /// The sender whose slot it takes up.
    pub(crate) sender: Arc<dyn Slots<E>>,
    /// `None` until the claimer has [seen](Ledger::gather) it.
    pub(crate) record_at: Option<Instant>,
}

pub(crate) struct Ledger<E> {
    entries: Mutex<Entries<E>>,
    news: Notify,
    pub(crate) deaths: Deaths,
}

struct Entries<E> {
    /// The channel's leases in this process, wherever they are.
    open: usize,
    unstarted: Vec<(DeliveryId, ClaimToken)>,
    unrecorded: Vec<Unrecorded<E>>,
    /// Ordered attempts that died with their sender, each with the earliest time at which its lease may be ended.
    aborted: Vec<(Instant, Unrecorded<E>)>,
    /// The tokens of those that were aborted since the last review.
    newly_aborted: Vec<ClaimToken>,
    /// A recording has failed, so the leases of unrecorded outcomes may end here.
    some_failed: bool,
    /// The claimer is being woken, so attempts that end together share one message.
    has_news: bool,
}

/// The result of [`Ledger::review`].
pub(crate) struct Review<E> {
    pub(crate) newly_aborted: Vec<ClaimToken>,
    /// Outcomes that are given up, because their leases ended while they could not be recorded.
    pub(crate) lapsed: Vec<Unrecorded<E>>,
    /// The wait until the next aborted attempt may be recorded.
    pub(crate) again_in: Option<Duration>,
}

impl<E> Default for Ledger<E> {
    fn default() -> Self {
        let entries = Entries {
            open: 0,
            unstarted: Vec::new(),
            unrecorded: Vec::new(),
            aborted: Vec::new(),
            newly_aborted: Vec::new(),
            some_failed: false,
            has_news: false,
        };
        Self { entries: Mutex::new(entries), news: Notify::new(), deaths: Deaths::default() }
    }
}

impl<E> Ledger<E> {
    fn entries(&self) -> MutexGuard<'_, Entries<E>> {
        lock(&self.entries)
    }

    fn enter(&self, change: impl FnOnce(&mut Entries<E>)) {
        let mut entries = self.entries();
        change(&mut entries);
        if !std::mem::replace(&mut entries.has_news, true) {
            drop(entries);
            self.wake_claimer();
        }
    }

    pub(crate) fn wake_claimer(&self) {
        self.news.notify_one();
    }

    /// Waits until the claimer has something to do.
    pub(crate) async fn news(&self) {
        self.news.notified().await;
    }

    /// Takes charge of a lease that the queue has just returned.
    pub(crate) fn open(self: &Arc<Self>, lease: Lease, claimed_at: Instant) -> Granted<E> {
        self.entries().open += 1;
        Granted { lease, claimed_at, ledger: Arc::clone(self), is_attempted: false }
    }

    pub(crate) fn ended(&self, outcome: Unrecorded<E>) {
        self.enter(|entries| entries.unrecorded.push(outcome));
    }

    /// Enters an attempt that died with its sender, and must keep its lease until `leased_until`.
    pub(crate) fn aborted(&self, outcome: Unrecorded<E>, leased_until: Instant) {
        self.enter(|entries| {
            entries.newly_aborted.push(outcome.ended.token);
            entries.aborted.push((leased_until, outcome));
        });
    }

    pub(crate) fn open_leases(&self) -> usize {
        self.entries().open
    }

    pub(crate) fn unrecorded(&self) -> usize {
        self.entries().unrecorded.len()
    }

    /// Whether one of the next `size` outcomes has such an effect.
    pub(crate) fn has_effect(&self, size: usize, is_such: impl Fn(&E) -> bool) -> bool {
        self.entries().unrecorded.iter().take(size).filter_map(|one| one.ended.effect.as_ref()).any(is_such)
    }

    /// Applies the time that has passed. The claimer calls this before it takes anything.
    pub(crate) fn review(&self) -> Review<E> {
        let (now, mut guard) = (Instant::now(), self.entries());
        let entries = &mut *guard;
        entries.has_news = false;
        entries.unrecorded.extend(entries.aborted.extract_if(.., |(from, _)| *from <= now).map(|(_, one)| one));
        let mut lapsed = Vec::new();
        if entries.some_failed {
            lapsed.extend(entries.unrecorded.extract_if(.., |one| one.lease_ends <= now));
            entries.some_failed = !entries.unrecorded.is_empty();
            entries.open -= lapsed.len();
        }
        let again_in = entries.aborted.iter().map(|(from, _)| *from - now).min();
        Review { newly_aborted: std::mem::take(&mut entries.newly_aborted), lapsed, again_in }
    }

    /// Gives each new outcome the `wait` until its recording, and frees the slots of those that wait. Returns the time until the
    /// next recording is due. From `most` outcomes on, none waits and all keep their slots, so a slow queue slows the claims.
    pub(crate) fn gather(&self, most: usize, mut wait: impl FnMut(&Ended<E>) -> Duration) -> Duration {
        let (now, mut entries) = (Instant::now(), self.entries());
        if entries.unrecorded.len() >= most {
            return Duration::ZERO;
        }
        let mut freed = Vec::new();
        for one in entries.unrecorded.iter_mut().filter(|one| one.record_at.is_none()) {
            let wait = wait(&one.ended);
            one.record_at = Some(now + wait);
            freed.extend((!wait.is_zero()).then(|| (Arc::clone(&one.sender), one.ended.token)));
        }
        let due = entries.unrecorded.iter().filter_map(|one| one.record_at).min();
        // A dead sender drops its message, which can enter leases here.
        drop(entries);
        for own in freed.chunk_by(|(one, _), (other, _)| Arc::ptr_eq(one, other)) {
            own[0].0.free(own.iter().map(|(_, token)| *token).collect(), Vec::new());
        }
        due.map_or(Duration::ZERO, |at| at - now)
    }

    /// Takes the leases whose attempts never began. If giving them back fails, the queue tries again or they run out.
    pub(crate) fn take_unstarted(&self) -> Vec<(DeliveryId, ClaimToken)> {
        let mut entries = self.entries();
        entries.open -= entries.unstarted.len();
        std::mem::take(&mut entries.unstarted)
    }

    /// Takes up to `size` of the oldest outcomes, if there are any.
    pub(crate) fn take_batch(self: &Arc<Self>, size: usize) -> Option<Batch<E>> {
        let mut entries = self.entries();
        let size = entries.unrecorded.len().min(size);
        (size > 0).then(|| Batch { outcomes: entries.unrecorded.drain(..size).collect(), ledger: Arc::clone(self) })
    }
}

/// A lease. If it is dropped without an attempt, the claimer gives it back.
pub(crate) struct Granted<E> {
    pub(crate) lease: Lease,
    /// The time just before its claim was requested. The lease ends no sooner than its duration after this.
    pub(crate) claimed_at: Instant,
    ledger: Arc<Ledger<E>>,
    is_attempted: bool,
}

impl<E> Granted<E> {
    /// Notes that an attempt begins. It must enter its end in the returned ledger.
    pub(crate) fn attempt(&mut self) -> Arc<Ledger<E>> {
        self.is_attempted = true;
        Arc::clone(&self.ledger)
    }
}

impl<E> Drop for Granted<E> {
    fn drop(&mut self) {
        if !self.is_attempted {
            self.ledger.enter(|entries| entries.unstarted.push((self.lease.delivery.id, self.lease.token)));
        }
    }
}

/// Outcomes that are being recorded. Those that are left when it drops go back to the front of the line.
pub(crate) struct Batch<E> {
    outcomes: Vec<Unrecorded<E>>,
    ledger: Arc<Ledger<E>>,
}

impl<E> Batch<E> {
    pub(crate) fn ended(&self) -> impl Iterator<Item = &Ended<E>> {
        self.outcomes.iter().map(|one| &one.ended)
    }

    /// Takes out the outcomes that need no further recording. `are_done` has an entry for each, in their order.
    pub(crate) fn close(mut self, are_done: Vec<bool>) -> Vec<Unrecorded<E>> {
        let mut are_done = are_done.into_iter();
        let done: Vec<_> = self.outcomes.extract_if(.., |_| are_done.next() == Some(true)).collect();
        self.ledger.entries().open -= done.len();
        done
    }
}

impl<E> Drop for Batch<E> {
    fn drop(&mut self) {
        if !self.outcomes.is_empty() {
            let mut entries = self.ledger.entries();
            entries.unrecorded.splice(..0, self.outcomes.drain(..));
            entries.some_failed = true;
        }
    }
}
