//! Decides how claims deal with a backlog that is not sorted into lanes yet, if owners take turns. Sorting 100,000
//! deliveries takes seconds, and other owners must not wait for that. Losing this state costs only time.

use std::time::{Duration, Instant};

use chrono::{DateTime, TimeDelta, Utc};

use crate::queue::owners::sort::Sorted;

/// The entries of the due index that a pass sorts. A new delivery may have to wait for the pass.
const LARGE_PASS: usize = 300;
/// The entries of a pass while other owners get deliveries. It takes about as long as a claim.
const SMALL_PASS: usize = 16;
/// Passes stay small for this long after the last delivery of an owner without a lane.
const SMALL_FOR: Duration = Duration::from_secs(1);
/// The rest after a [search for owners](super::scout), as a multiple of its duration.
const SCOUT_RESTS: u32 = 10;

/// Allows a claim to serve owners without a lane first, in one statement.
#[derive(Debug, Clone, Copy)]
pub(in crate::queue) struct Shortcut {
    /// The position in the due index behind everything that the last pass saw; `None` if it saw nothing.
    pub(in crate::queue) begin: Option<DateTime<Utc>>,
}

impl Shortcut {
    fn after(sorted: &Sorted) -> Self {
        Self { begin: sorted.newest.map(|newest| newest + TimeDelta::microseconds(1)) }
    }
}

/// The state of one channel.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// The last pass left due entries unsorted.
    exists: bool,
    /// The leases that the lanes gave last.
    served: usize,
    others_claimed_at: Option<Instant>,
    shortcut: Option<Shortcut>,
    /// The last claim from the lanes left slots free, so no owner in a lane loses a turn to a shortcut.
    has_room: bool,
    /// The last pass, if the lanes have not been served since.
    unserved: Option<Sorted>,
    scouted_to: String,
    scout_rests_until: Option<Instant>,
}

impl Backlog {
    fn is_gentle(&self) -> bool {
        self.others_claimed_at.is_some_and(|at| at.elapsed() < SMALL_FOR)
    }

    /// The size of the next pass. It sorts faster than the lanes are emptied.
    pub(super) fn pass(&self) -> usize {
        if self.is_gentle() { (SMALL_PASS + self.served).min(LARGE_PASS) } else { LARGE_PASS }
    }

    /// Whether to leave the serving after this pass to the next claim, so that a new delivery waits for only one of them.
    pub(super) fn serves_later(&mut self, sorted: Sorted) -> bool {
        let later = sorted.more && self.has_room && self.is_gentle();
        if later {
            (self.unserved, self.shortcut) = (Some(sorted), Some(Shortcut::after(&sorted)));
        }
        later
    }

    pub(super) const fn take_unserved(&mut self) -> Option<Sorted> {
        self.unserved.take()
    }

    /// Notes a claim from the lanes.
    pub(super) fn claimed(&mut self, sorted: &Sorted, served: usize, slots: usize) {
        (self.exists, self.served, self.has_room) = (sorted.more, served, served < slots);
        self.shortcut = self.has_room.then(|| Shortcut::after(sorted));
    }

    /// Takes the shortcut. There is at most one between two steps for the lanes, so that these never starve.
    pub(super) const fn take_shortcut(&mut self) -> Option<Shortcut> {
        self.shortcut.take()
    }

    pub(super) fn others_claimed(&mut self) {
        self.others_claimed_at = Some(Instant::now());
    }

    /// The last owner that was searched, if another search is due.
    pub(super) fn scout_after(&self) -> Option<String> {
        let has_rested = self.scout_rests_until.is_none_or(|until| until <= Instant::now());
        (self.exists && has_rested).then(|| self.scouted_to.clone())
    }

    pub(super) fn scouted(&mut self, last_owner: String, took: Duration) {
        (self.scouted_to, self.scout_rests_until) = (last_owner, Some(Instant::now() + took * SCOUT_RESTS));
    }
}
