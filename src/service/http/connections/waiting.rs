//! Limits the number of connections that have no request under way.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio_util::sync::CancellationToken;

use crate::model::mutex::IgnorePoison;

/// The connections without a request under way, the longest wait first.
pub(super) struct Waiting {
    most: usize,
    next: AtomicU64,
    connections: Mutex<BTreeMap<u64, CancellationToken>>,
}

/// The entry of one connection in [`Waiting`], removed when dropped.
pub(super) struct Place<'a> {
    waiting: &'a Waiting,
    number: u64,
}

impl Waiting {
    pub(super) fn new(most: usize) -> Self {
        Self { most, next: AtomicU64::new(0), connections: Mutex::default() }
    }

    /// Adds a connection. If there are too many then, asks the one that has waited longest to close.
    pub(super) fn enter(&self, closing: &CancellationToken) -> Place<'_> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let mut connections = self.connections.locked();
        connections.insert(number, closing.clone());
        if connections.len() > self.most
            && let Some((_, longest)) = connections.pop_first()
        {
            longest.cancel();
        }
        Place { waiting: self, number }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.waiting.connections.locked().remove(&self.number);
    }
}
