//! Counts the connections in use at one relay, and learns how many the relay allows.
//!
//! Only one attempt opens the first connection. Once a connection works, their number can keep doubling. If the relay
//! refuses a new connection while others work, their number becomes the *ceiling*, and mail queues for them. The
//! ceiling rises with time, ever faster, until the relay refuses a connection again.

use std::time::Duration;

use tokio::time::Instant;

use super::wait_queue::ConnectionPermit;

/// The time from a refused connection to the try for one more.
const CEILING_RAISE_DELAY: Duration = Duration::from_secs(10);
/// That time if urgent mail is stalled.
const URGENT_CEILING_RAISE_DELAY: Duration = Duration::from_secs(2);

/// Every `idle` counts the kept connections, which the pool has.
#[derive(Default)]
pub(crate) struct ConnectionLimiter {
    opening: usize,
    pub(super) connected: usize,
    /// The connections among both that are for a large mail.
    large: usize,
    ceiling: Option<ConnectionCeiling>,
    /// The start of the last turn whose mail was accepted.
    pub(super) last_accepted_start: Option<Instant>,
}

#[derive(Clone, Copy)]
struct ConnectionCeiling {
    max: usize,
    found_at: Instant,
}

impl ConnectionLimiter {
    pub(super) fn in_use(&self) -> usize {
        self.opening + self.connected
    }

    fn current_limit(&self, raise_delay: Duration, now: Instant) -> usize {
        let Some(ConnectionCeiling { max, found_at }) = self.ceiling else { return usize::MAX };
        max.saturating_add((now - found_at).div_duration_f64(raise_delay).powi(3) as usize)
    }

    pub(super) fn is_full(&self, is_stalled: bool, now: Instant) -> bool {
        self.in_use()
            >= self.current_limit(if is_stalled { URGENT_CEILING_RAISE_DELAY } else { CEILING_RAISE_DELAY }, now)
    }

    /// Large mails leave one connection to resets.
    pub(super) fn has_room_for_large_mail(&self, now: Instant) -> bool {
        self.large == 0 || self.large + 1 < self.current_limit(CEILING_RAISE_DELAY, now)
    }

    pub(super) fn can_open_another(&self) -> bool {
        // Until a mail is accepted, the relay may still refuse those that come at once.
        let at_once = if self.last_accepted_start.is_some() { self.connected } else { self.connected / 2 };
        self.opening < at_once.max(1)
    }

    /// Issues a permit, which counts as opening a connection.
    pub(super) fn acquire(&mut self, is_large: bool, now: Instant) -> ConnectionPermit {
        self.opening += 1;
        self.large += usize::from(is_large);
        ConnectionPermit { began: now, is_connected: false }
    }

    pub(super) fn mark_connected(&mut self, permit: &mut ConnectionPermit) {
        self.opening -= 1;
        self.connected += 1;
        permit.is_connected = true;
    }

    pub(super) fn release(&mut self, permit: ConnectionPermit, is_large: bool) {
        self.large -= usize::from(is_large);
        if permit.is_connected {
            self.connected -= 1;
        } else {
            self.opening -= 1;
        }
    }

    /// Lowers the ceiling, because the relay had no room for this turn. False if this replica has no other connection.
    pub(super) fn try_lower_ceiling(&mut self, permit: ConnectionPermit, idle: usize, now: Instant) -> bool {
        // Some relays, such as Exchange, count a connection only while it carries a mail.
        let others = if permit.is_connected { self.connected - 1 } else { self.connected + idle };
        if others > 0 {
            // Those that are being opened count. Each of them that is refused lowers the ceiling again.
            self.set_ceiling(others + self.opening - usize::from(!permit.is_connected), now);
        }
        others > 0
    }

    pub(super) fn set_ceiling(&mut self, max: usize, now: Instant) {
        self.ceiling = Some(ConnectionCeiling { max, found_at: now });
    }

    /// The number of connections that must be closed.
    pub(crate) fn surplus(&self, idle: usize, now: Instant) -> usize {
        (self.connected + idle).saturating_sub(self.current_limit(URGENT_CEILING_RAISE_DELAY, now))
    }
}
