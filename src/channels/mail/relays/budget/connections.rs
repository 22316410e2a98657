//! Counts the connections in use at one relay, and learns how many the relay allows.
//!
//! Only one attempt opens the first connection. Once a connection works, their number can keep doubling. If the relay refuses a new
//! connection while others work, their number becomes the *ceiling*, and mail queues for them. The ceiling rises with time,
//! ever faster, until the relay refuses a connection again.

use std::time::Duration;

use tokio::time::Instant;

use super::line::Turn;

/// The time from a refused connection to the try for one more.
const UNTIL_ONE_MORE: Duration = Duration::from_secs(10);
/// That time if urgent mail is held up.
const UNTIL_ONE_MORE_SOON: Duration = Duration::from_secs(2);

/// Every `idle` counts the kept connections, which the pool has.
#[derive(Default)]
pub(crate) struct Connections {
    opening: usize,
    pub(super) connected: usize,
    /// The connections among both that are for a large mail.
    large: usize,
    ceiling: Option<Ceiling>,
    /// The start of the last turn whose mail was accepted.
    pub(super) accepted_from: Option<Instant>,
}

#[derive(Clone, Copy)]
struct Ceiling {
    most: usize,
    found_at: Instant,
}

impl Connections {
    pub(super) fn in_use(&self) -> usize {
        self.opening + self.connected
    }

    fn most(&self, until_one_more: Duration, now: Instant) -> usize {
        let Some(Ceiling { most, found_at }) = self.ceiling else { return usize::MAX };
        most.saturating_add((now - found_at).div_duration_f64(until_one_more).powi(3) as usize)
    }

    pub(super) fn are_full(&self, is_held_up: bool, now: Instant) -> bool {
        self.in_use() >= self.most(if is_held_up { UNTIL_ONE_MORE_SOON } else { UNTIL_ONE_MORE }, now)
    }

    /// Large mails leave one connection to resets.
    pub(super) fn have_room_for_large(&self, now: Instant) -> bool {
        self.large == 0 || self.large + 1 < self.most(UNTIL_ONE_MORE, now)
    }

    pub(super) fn may_open_another(&self) -> bool {
        // Until a mail is accepted, the relay may still refuse those that come at once.
        let at_once = if self.accepted_from.is_some() { self.connected } else { self.connected / 2 };
        self.opening < at_once.max(1)
    }

    /// Begins a turn, which counts as opening a connection.
    pub(super) fn begin(&mut self, is_large: bool, now: Instant) -> Turn {
        self.opening += 1;
        self.large += usize::from(is_large);
        Turn { began: now, is_connected: false }
    }

    pub(super) fn connected(&mut self, turn: &mut Turn) {
        self.opening -= 1;
        self.connected += 1;
        turn.is_connected = true;
    }

    pub(super) fn end(&mut self, turn: Turn, is_large: bool) {
        self.large -= usize::from(is_large);
        if turn.is_connected {
            self.connected -= 1;
        } else {
            self.opening -= 1;
        }
    }

    /// Lowers the ceiling, because the relay had no room for this turn. False if this replica has no other connection.
    pub(super) fn was_one_too_many(&mut self, turn: Turn, idle: usize, now: Instant) -> bool {
        // Some relays, such as Exchange, count a connection only while it carries a mail.
        let others = if turn.is_connected { self.connected - 1 } else { self.connected + idle };
        if others > 0 {
            // Those that are being opened count. Each of them that is refused lowers the ceiling again.
            self.allow(others + self.opening - usize::from(!turn.is_connected), now);
        }
        others > 0
    }

    pub(super) fn allow(&mut self, most: usize, now: Instant) {
        self.ceiling = Some(Ceiling { most, found_at: now });
    }

    /// The number of connections that must be closed.
    pub(crate) fn surplus(&self, idle: usize, now: Instant) -> usize {
        (self.connected + idle).saturating_sub(self.most(UNTIL_ONE_MORE_SOON, now))
    }
}
