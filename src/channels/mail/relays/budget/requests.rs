//! The requests that replicas make of each other when they share a relay's limit.

use std::time::Duration;

use tokio::time::Instant;

/// How long a request stands at least. The other replicas poll more than once in this time.
pub(super) const MIN_REQUEST_LIFETIME: Duration = Duration::from_millis(600);
/// A replica gives up one connection in this time, so that one request does not cost it several.
const CONNECTION_YIELD_INTERVAL: Duration = Duration::from_secs(2);

/// Each request with the time for which it still stands.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ReplicaRequests {
    /// Urgent mail waits at a limit, so other mail must give way.
    pub(crate) priority: Duration,
    /// A replica gets no connection at all.
    pub(crate) connection: Duration,
}

/// The requests that this replica has made and observed.
#[derive(Default)]
pub(crate) struct ReplicaRequestTracker {
    wants_priority_until: Option<Instant>,
    wants_connection_until: Option<Instant>,
    /// Mail that is not urgent waits until then.
    pub(super) only_urgent_until: Option<Instant>,
    next_yield_at: Option<Instant>,
}

impl ReplicaRequestTracker {
    pub(super) fn request_priority(&mut self, until: Instant) {
        self.wants_priority_until = self.wants_priority_until.max(Some(until));
        self.pause_non_urgent_mail(until);
    }

    pub(super) fn pause_non_urgent_mail(&mut self, until: Instant) {
        self.only_urgent_until = self.only_urgent_until.max(Some(until));
    }

    pub(super) fn request_connection(&mut self, now: Instant) {
        self.wants_connection_until = Some(now + MIN_REQUEST_LIFETIME);
        // This replica observes its own request too.
        self.next_yield_at = Some(now + MIN_REQUEST_LIFETIME * 2);
    }

    /// Decides whether this replica grants a request for a connection.
    pub(super) fn try_yield_connection(&mut self, now: Instant) -> bool {
        let grants = self.next_yield_at <= Some(now);
        if grants {
            self.next_yield_at = Some(now + CONNECTION_YIELD_INTERVAL);
        }
        grants
    }

    pub(crate) fn own_requests(&self, now: Instant) -> ReplicaRequests {
        let left = |until: Option<Instant>| until.map_or(Duration::ZERO, |until| until - now);
        ReplicaRequests { priority: left(self.wants_priority_until), connection: left(self.wants_connection_until) }
    }
}
