//! The requests that replicas make of each other when they share a relay's limit.

use std::time::Duration;

use tokio::time::Instant;

/// How long a request stands at least. The other replicas look more than once in this time.
pub(super) const ASKED_FOR: Duration = Duration::from_millis(600);
/// A replica gives up one connection in this time, so that one request does not cost it several.
const BETWEEN_GIFTS: Duration = Duration::from_secs(2);

/// Each request with the time for which it still stands.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Requests {
    /// Urgent mail waits at a limit, so other mail must give way.
    pub(crate) priority: Duration,
    /// A replica gets no connection at all.
    pub(crate) connection: Duration,
}

/// The requests that this replica has made and heard.
#[derive(Default)]
pub(crate) struct OpenRequests {
    wants_priority_until: Option<Instant>,
    wants_connection_until: Option<Instant>,
    /// Mail that is not urgent waits until then.
    pub(super) gives_way_until: Option<Instant>,
    gives_no_connection_until: Option<Instant>,
}

impl OpenRequests {
    pub(super) fn ask_for_priority(&mut self, until: Instant) {
        self.wants_priority_until = self.wants_priority_until.max(Some(until));
        self.give_way(until);
    }

    pub(super) fn give_way(&mut self, until: Instant) {
        self.gives_way_until = self.gives_way_until.max(Some(until));
    }

    pub(super) fn ask_for_connection(&mut self, now: Instant) {
        self.wants_connection_until = Some(now + ASKED_FOR);
        // This replica hears its own request too.
        self.gives_no_connection_until = Some(now + ASKED_FOR * 2);
    }

    /// Decides whether this replica answers a request for a connection.
    pub(super) fn grant_connection(&mut self, now: Instant) -> bool {
        let grants = self.gives_no_connection_until <= Some(now);
        if grants {
            self.gives_no_connection_until = Some(now + BETWEEN_GIFTS);
        }
        grants
    }

    pub(crate) fn own(&self, now: Instant) -> Requests {
        let left = |until: Option<Instant>| until.map_or(Duration::ZERO, |until| until - now);
        Requests { priority: left(self.wants_priority_until), connection: left(self.wants_connection_until) }
    }
}
