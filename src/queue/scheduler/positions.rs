//! Remembers how far searches have come, so that a claim need not walk what lies behind.
//!
//! Deliveries that have ended leave entries in the indexes until vacuum removes them, and vacuum cannot do so while any
//! session holds an older snapshot. So a search starts where the last one stopped. Leases that ran out and rows that a
//! long transaction committed late lie behind that point, and only a search from the front finds them.

use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};

use super::body_size::BodySize;
use super::statement::QueuePosition;

/// A delivery may be committed this long after the time at which it was ready. A cursor stays this far behind.
pub(super) const LATE_COMMIT_MARGIN: Duration = Duration::from_secs(2);
/// The cooldown after a sweep, as a multiple of its duration.
const SWEEP_COOLDOWN_FACTOR: u32 = 20;
/// A sweep waits no longer than this, unless sweeps would then take more than a third of the time. An owner that is
/// held or at its limit waits as long.
pub(super) const MAX_COOLDOWN: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct ClaimCursor {
    pub(super) position: QueuePosition,
}

impl ClaimCursor {
    /// Follows a search that was made `at` this time, even if the database's clock was set back. `more_from` is the
    /// position of the last delivery that it took, if more may follow.
    pub(super) fn advance(&mut self, at: DateTime<Utc>, more_from: Option<DateTime<Utc>>) {
        self.position = more_from.into_iter().chain([at - LATE_COMMIT_MARGIN]).min();
    }
}

/// A channel's cursors. A claim without room for larger bodies has its own, so that it does not read those again and
/// again.
#[derive(Debug, Default)]
pub(super) struct ClaimCursors {
    /// By the largest body that the claim takes.
    current: [ClaimCursor; BodySize::COUNT],
    /// These wait for the next claim, because one that is in flight would move the cursors forward again.
    rewind_to: [Option<QueuePosition>; BodySize::COUNT],
}

impl ClaimCursors {
    pub(super) fn get_mut(&mut self, largest: BodySize) -> &mut ClaimCursor {
        &mut self.current[largest as usize]
    }

    pub(super) fn for_any_size(&mut self) -> &mut ClaimCursor {
        self.get_mut(BodySize::Large)
    }

    /// Rewinds the cursors of the claims that take a body of this `size`.
    pub(super) fn request_rewind(&mut self, to: QueuePosition, size: BodySize) {
        for known in &mut self.rewind_to[size as usize..] {
            *known = Some(known.map_or(to, |known| known.min(to)));
        }
    }

    /// Moves the cursors back as was asked. Returns the position, if it was.
    pub(super) fn apply_rewind(&mut self) -> Option<QueuePosition> {
        let rewind_to = std::mem::take(&mut self.rewind_to);
        for (cursor, to) in self.current.iter_mut().zip(rewind_to) {
            cursor.position = cursor.position.min(to.unwrap_or(cursor.position));
        }
        rewind_to[BodySize::Large as usize]
    }
}

/// A walk over all owners of a channel, one step for each claim. It finds those that a backlog hides.
#[derive(Debug, Default)]
pub(super) struct OwnerSweep {
    /// Another sweep must follow.
    pub(super) is_wanted: bool,
    /// The last owner of the sweep in progress.
    after: Option<String>,
    /// The time of its steps so far.
    took: Duration,
    cooldown_until: Option<Instant>,
}

impl OwnerSweep {
    /// How long until the next step, if one is needed.
    pub(super) fn time_until_next_step(&self, now: Instant) -> Option<Duration> {
        let rest = self.cooldown_until.map_or(Duration::ZERO, |until| until.saturating_duration_since(now));
        (self.is_wanted || self.after.is_some()).then_some(rest)
    }

    /// The owner that the next step begins after, if that step is due.
    pub(super) fn begin_step(&mut self, now: Instant) -> Option<String> {
        self.time_until_next_step(now).filter(Duration::is_zero)?;
        self.is_wanted &= self.after.is_some();
        Some(self.after.get_or_insert_default().clone())
    }

    pub(super) fn finish_step(&mut self, last: Option<String>, took: Duration, now: Instant) {
        (self.took, self.after) = (self.took + took, last);
        if self.after.is_none() {
            let took = std::mem::take(&mut self.took);
            self.cooldown_until = Some(now + (took * SWEEP_COOLDOWN_FACTOR).min(MAX_COOLDOWN).max(took * 2));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_claim_goes_back_to_the_earliest_position_that_was_asked_for() {
        let mut cursors = ClaimCursors::default();
        let earliest = DateTime::from_timestamp(10, 0);
        cursors.request_rewind(earliest, BodySize::Small);
        cursors.request_rewind(DateTime::from_timestamp(20, 0), BodySize::Small);
        assert_eq!(cursors.apply_rewind(), Some(earliest));
        assert_eq!(cursors.apply_rewind(), None);
    }
}
