//! Counts the attempts of a channel for the charts of the admin page, until they are written to the database.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

/// The upper bounds of the times from due to delivered, in milliseconds. Longer times have a place of their own.
pub(crate) const BOUNDS: [u64; 11] = [10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 60_000];

/// Attempts that are not written yet.
#[derive(Debug, Default)]
pub(super) struct Unwritten {
    succeeded: AtomicI64,
    retried: AtomicI64,
    failed: AtomicI64,
    took: [AtomicI64; BOUNDS.len() + 1],
}

/// Attempts by outcome, and how long those that succeeded took.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ActivityCounts {
    pub(crate) succeeded: i64,
    pub(crate) retried: i64,
    pub(crate) failed: i64,
    /// One for each of [`BOUNDS`], and one for longer times.
    pub(crate) took: [i64; BOUNDS.len() + 1],
}

impl Unwritten {
    pub(super) fn succeeded(&self, took: Duration) {
        let place = BOUNDS.iter().position(|bound| took.as_millis() <= u128::from(*bound)).unwrap_or(BOUNDS.len());
        self.succeeded.fetch_add(1, Ordering::Relaxed);
        self.took[place].fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn retried(&self) {
        self.retried.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn failed(&self) {
        self.failed.fetch_add(1, Ordering::Relaxed);
    }

    /// Takes the counts, so that they are written once.
    pub(super) fn take(&self) -> ActivityCounts {
        let take = |count: &AtomicI64| count.swap(0, Ordering::Relaxed);
        ActivityCounts {
            succeeded: take(&self.succeeded),
            retried: take(&self.retried),
            failed: take(&self.failed),
            took: std::array::from_fn(|place| take(&self.took[place])),
        }
    }

    /// Adds counts that could not be written.
    pub(super) fn give_back(&self, counts: &ActivityCounts) {
        self.succeeded.fetch_add(counts.succeeded, Ordering::Relaxed);
        self.retried.fetch_add(counts.retried, Ordering::Relaxed);
        self.failed.fetch_add(counts.failed, Ordering::Relaxed);
        for (place, count) in self.took.iter().zip(counts.took) {
            place.fetch_add(count, Ordering::Relaxed);
        }
    }
}

impl ActivityCounts {
    pub(crate) fn is_empty(&self) -> bool {
        self.succeeded + self.retried + self.failed == 0
    }
}
