//! Limits the number of connections that have no request in flight.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio_util::sync::CancellationToken;

use crate::model::mutex::IgnorePoison;

/// The connections without a request in flight, the longest wait first.
pub(super) struct IdleHttpConnections {
    capacity: usize,
    next_id: AtomicU64,
    connections: Mutex<BTreeMap<u64, CancellationToken>>,
}

/// The entry of one connection in [`IdleHttpConnections`], removed when dropped.
pub(super) struct IdleConnectionGuard<'a> {
    idle: &'a IdleHttpConnections,
    id: u64,
}

impl IdleHttpConnections {
    pub(super) fn new(capacity: usize) -> Self {
        Self { capacity, next_id: AtomicU64::new(0), connections: Mutex::default() }
    }

    /// Adds a connection. If there are too many then, asks the one that has waited longest to close.
    pub(super) fn register(&self, closing: &CancellationToken) -> IdleConnectionGuard<'_> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let mut connections = self.connections.locked();
        connections.insert(id, closing.clone());
        if connections.len() > self.capacity
            && let Some((_, oldest)) = connections.pop_first()
        {
            oldest.cancel();
        }
        IdleConnectionGuard { idle: self, id }
    }
}

impl Drop for IdleConnectionGuard<'_> {
    fn drop(&mut self) {
        self.idle.connections.locked().remove(&self.id);
    }
}
