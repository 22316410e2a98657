//! Saves a trickle of deliveries the search for their owners.
//!
//! Turns decide nothing if only a few deliveries are due, each for another owner, and every owner has room for one more
//! attempt. A *direct lease* then takes all of them in one statement. If the statement finds more, or two of one owner,
//! it takes none, and the claim goes on in turns. So a claim leases the same deliveries either way, and a wrong guess
//! costs one statement. A trickle that records two messages for one owner at a time pays that for each claim.

use std::time::{Duration, Instant};

use super::Scheduler;

/// A direct lease that finds more has locked this many rows in vain.
pub(super) const MAX_DIRECT_DELIVERIES: usize = 16;
/// Claims begin in turns for this long after one that needed them. That covers several polls of a busy channel.
pub(super) const DIRECT_COOLDOWN: Duration = Duration::from_millis(100);
/// The cooldown after a direct lease has failed. That statement also reads the channel's own tables, which a claim in
/// turns does not need.
pub(super) const DIRECT_FAILURE_COOLDOWN: Duration = Duration::from_secs(60);

impl Scheduler {
    /// How many deliveries a claim with these free `slots` may lease directly. Zero if it must begin in turns.
    pub(super) fn room_for_direct_lease(&self, slots: usize, now: Instant) -> usize {
        let needs_lanes = self.facts.has_lanes || self.policy.limits.has_owner_limit();
        if !self.policy.is_adaptive || needs_lanes || self.direct_cooldown_until > Some(now) {
            return 0;
        }
        self.turns.room_for_any_owners(slots.min(MAX_DIRECT_DELIVERIES) as u32, now) as usize
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::num::NonZeroU32;

    use chrono::DateTime;
    use postrider_actors::Search;

    use super::*;
    use crate::model::receiver_signal::ReceiverSignal;
    use crate::queue::scheduler::*;

    /// A scheduler whose first search has found nothing.
    fn idle_scheduler(now: Instant) -> Scheduler {
        let mut scheduler =
            Scheduler::new(SchedulerPolicy { slots: 32, is_adaptive: true, ..SchedulerPolicy::default() });
        scheduler.cursors.for_any_size().advance(DateTime::UNIX_EPOCH, None);
        assert!(begins_directly(&mut scheduler, now));
        scheduler
    }

    /// Runs a claim that finds nothing.
    fn begins_directly(scheduler: &mut Scheduler, now: Instant) -> bool {
        let mut claim = scheduler.begin_claim(32, Search::Ahead, now);
        let is_direct = matches!(scheduler.next_statement(&mut claim, now), Some(ClaimStatement::Lease(_)));
        if is_direct {
            scheduler.apply_result(&mut claim, nothing_leased(false), now);
            assert!(scheduler.next_statement(&mut claim, now).is_none());
        }
        scheduler.finish_claim(claim, Duration::ZERO, now);
        is_direct
    }

    fn nothing_leased(needs_turns: bool) -> StatementResult {
        StatementResult::Leased(LeaseResult {
            claimed: Vec::new(),
            facts: ChannelFacts::default(),
            singles_left: false,
            needs_turns,
            searched_at: Some(DateTime::UNIX_EPOCH),
        })
    }

    fn begin_attempt(scheduler: &mut Scheduler, owner: &str) -> WindowSnapshot {
        scheduler.turns.add_attempt(owner);
        scheduler.turns.begin_attempt(owner).unwrap()
    }

    #[test]
    fn no_lease_is_direct_while_an_owners_window_is_full() {
        let now = Instant::now();
        let mut scheduler = idle_scheduler(now);
        for _ in 0..3 {
            begin_attempt(&mut scheduler, "ann");
        }
        assert!(begins_directly(&mut scheduler, now));

        begin_attempt(&mut scheduler, "ann");
        assert!(!begins_directly(&mut scheduler, now));
    }

    #[test]
    fn a_direct_lease_fits_into_the_share_of_failing_receivers() {
        let now = Instant::now();
        let mut scheduler = idle_scheduler(now);
        for (owner, room) in (0..8).rev().enumerate() {
            let owner = owner.to_string();
            let at_start = begin_attempt(&mut scheduler, &owner);
            scheduler.turns.end_attempt(&owner, at_start, Some((ReceiverSignal::Declined, Duration::ZERO)), now);
            begin_attempt(&mut scheduler, &owner);
            assert_eq!(scheduler.room_for_direct_lease(32, now), room);
        }
    }

    #[test]
    fn no_lease_is_direct_beside_a_lane_a_limit_or_an_owner_that_waits() {
        let now = Instant::now();
        let changes: [fn(&mut Scheduler, Instant); 4] = [
            |scheduler, _| scheduler.facts.has_lanes = true,
            |scheduler, _| scheduler.policy.limits.owner_per_second = NonZeroU32::new(10),
            |scheduler, now| scheduler.turns.add_due_owners(&[], None, false, now),
            |scheduler, now| {
                let since = DateTime::UNIX_EPOCH;
                let owner = "ann".to_owned();
                let due = DueOwner { owner, first_ready_at: since, last_recorded_at: since, seen: 1, is_paced: false };
                scheduler.turns.add_due_owners(&[due], None, true, now);
            },
        ];
        for (nth, change) in changes.into_iter().enumerate() {
            let mut scheduler = idle_scheduler(now);
            change(&mut scheduler, now);
            assert!(!begins_directly(&mut scheduler, now), "change {nth}");
        }
    }

    #[test]
    fn leases_are_direct_again_a_minute_after_one_has_failed() {
        let now = Instant::now();
        let mut scheduler = idle_scheduler(now);
        let mut failed = scheduler.begin_claim(32, Search::Ahead, now);
        scheduler.next_statement(&mut failed, now);

        assert!(!begins_directly(&mut scheduler, now + DIRECT_FAILURE_COOLDOWN / 2));
        assert!(begins_directly(&mut scheduler, now + DIRECT_FAILURE_COOLDOWN));
    }

    #[test]
    fn leases_are_direct_again_soon_after_a_burst() {
        let now = Instant::now();
        let mut scheduler = idle_scheduler(now);
        let mut claim = scheduler.begin_claim(32, Search::Ahead, now);
        scheduler.next_statement(&mut claim, now);
        scheduler.apply_result(&mut claim, nothing_leased(true), now);
        assert!(matches!(scheduler.next_statement(&mut claim, now), Some(ClaimStatement::Find { .. })));
        scheduler.finish_claim(claim, Duration::ZERO, now);

        assert!(!begins_directly(&mut scheduler, now + DIRECT_COOLDOWN / 2));
        assert!(begins_directly(&mut scheduler, now + DIRECT_COOLDOWN));
    }
}
