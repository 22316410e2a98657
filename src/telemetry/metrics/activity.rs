//! Counts the attempts of a channel for the charts of the admin page, until they are written to the database.

use std::time::Duration;

/// The upper bounds of the times from due to delivered, in milliseconds. Longer times have a bucket of their own.
pub(crate) const LATENCY_BUCKETS_MS: [u64; 11] = [10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 60_000];

/// Attempts by outcome, and how long those that succeeded took.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ActivityCounts {
    pub(crate) succeeded: i64,
    pub(crate) retried: i64,
    pub(crate) failed: i64,
    /// One for each of [`LATENCY_BUCKETS_MS`], and one for longer times.
    pub(crate) latency_histogram: [i64; LATENCY_BUCKETS_MS.len() + 1],
}

impl ActivityCounts {
    pub(super) fn add_success(&mut self, latency: Duration) {
        self.succeeded += 1;
        self.latency_histogram[LATENCY_BUCKETS_MS.partition_point(|bound| u128::from(*bound) < latency.as_millis())] +=
            1;
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.succeeded += other.succeeded;
        self.retried += other.retried;
        self.failed += other.failed;
        for (bucket, count) in self.latency_histogram.iter_mut().zip(other.latency_histogram) {
            *bucket += count;
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.succeeded + self.retried + self.failed == 0
    }
}
