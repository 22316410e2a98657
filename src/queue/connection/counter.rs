//! Counts things that can end at any moment, such as a call whose future is dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

#[derive(Debug, Default)]
pub(super) struct Counter {
    count: Arc<AtomicUsize>,
}

impl Counter {
    /// Counts one more, until the guard is dropped.
    pub(super) fn increment(&self) -> CounterGuard {
        self.count.fetch_add(1, Ordering::SeqCst);
        CounterGuard { count: Arc::clone(&self.count) }
    }

    pub(super) fn get(&self) -> usize {
        self.count.load(Ordering::SeqCst)
    }
}

#[derive(Debug)]
#[must_use]
pub(super) struct CounterGuard {
    count: Arc<AtomicUsize>,
}

impl Drop for CounterGuard {
    fn drop(&mut self) {
        self.count.fetch_sub(1, Ordering::SeqCst);
    }
}
