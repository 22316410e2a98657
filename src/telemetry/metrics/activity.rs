//! Counts the attempts of a channel for the charts of the admin page, until they are written to the database.

use std::time::Duration;

/// The upper bounds of the times from due to delivered, in milliseconds. Longer times have a place of their own.
pub(crate) const BOUNDS: [u64; 11] = [10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 60_000];

/// Attempts by outcome, and how long those that succeeded took.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ActivityCounts {
    pub(crate) succeeded: i64,
    pub(crate) retried: i64,
    pub(crate) failed: i64,
    /// One for each of [`BOUNDS`], and one for longer times.
    pub(crate) took: [i64; BOUNDS.len() + 1],
}

impl ActivityCounts {
    pub(super) fn add_success(&mut self, took: Duration) {
        self.succeeded += 1;
        self.took[BOUNDS.partition_point(|bound| u128::from(*bound) < took.as_millis())] += 1;
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.succeeded += other.succeeded;
        self.retried += other.retried;
        self.failed += other.failed;
        for (place, count) in self.took.iter_mut().zip(other.took) {
            *place += count;
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.succeeded + self.retried + self.failed == 0
    }
}
