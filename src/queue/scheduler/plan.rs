//! Plans the statements of one claim, and learns from their results.
//!
//! [`Scheduler::begin_claim`] chooses one of three lists of steps. [`Scheduler::next_statement`] turns the next step
//! into a statement, and skips the steps that have nothing to do. The caller runs the statement and passes its result
//! to [`Scheduler::apply_result`]. After the commit, [`Scheduler::finish_claim`] counts the new attempts.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use postrider_actors::{DeliveryId, Lease, Search};

use super::Scheduler;
use super::body_size::BodySize;
use super::busy_polling::FAST_POLL_INTERVAL;
use super::hint::{Hint, SEARCH_AFTER_HINT};
use super::lane::{Lane, LaneAllowance, LaneState, LaneUpdate};
use super::statement::*;
use super::turns::{ClaimedShare, OwnerPreference};

/// The wait between claims while they find something. Deliveries that failed together become due little by little. This
/// sends each one when it is due, and not all of them at the next poll.
const ACTIVE_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A claim asks so many more lanes than it has slots, because some allow nothing. Likewise for the rows of the latest
/// mail.
const EXTRA_CANDIDATES: usize = 64;

/// The steps if owners need not take turns.
const LONGEST_DUE_FIRST_STEPS: &[ClaimStep] = &[ClaimStep::LeaseLongestDue];
/// The steps of every second claim in a backlog of mail, if owners need not take turns. They let a new mail pass the
/// backlog.
const LATEST_FIRST_STEPS: &[ClaimStep] = &[ClaimStep::Find, ClaimStep::LeaseLatest];
/// The steps if owners take turns. Usually only `Find` and `LeaseShares` have something to do.
const BY_OWNER_STEPS: &[ClaimStep] = &[
    ClaimStep::Find,
    ClaimStep::Sweep,
    ClaimStep::LockLanes,
    ClaimStep::Expire,
    ClaimStep::Probe,
    ClaimStep::LeaseShares,
    ClaimStep::WriteLanes,
];

/// Each step plans one [`ClaimStatement`] at most.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ClaimStep {
    /// Finds the owners of the newest due deliveries.
    Find,
    /// Finds the owners that a backlog hides.
    Sweep,
    /// Asks how many attempts each paced owner may begin.
    LockLanes,
    /// Fails the expired deliveries of owners that are held automatically.
    Expire,
    /// Chooses the delivery that tests each paused owner.
    Probe,
    /// Leases the longest due deliveries of the whole channel.
    LeaseLongestDue,
    /// Leases one delivery for each of the people with the latest mail.
    LeaseLatest,
    /// Allocates the slots to the owners in line, and leases each owner's share.
    LeaseShares,
    /// Tells the lanes how many attempts have begun.
    WriteLanes,
}

/// The state of a claim that is in flight.
#[derive(Debug)]
pub(in crate::queue) struct ClaimProgress {
    began: Instant,
    slots: usize,
    in_turns: bool,
    preference: OwnerPreference,
    /// The position at which it searches.
    from: QueuePosition,
    /// The process has no room for a larger body.
    largest: BodySize,
    /// More slots are free than it may fill.
    leaves_slots: bool,
    /// It serves the owner that a notification has named, and looks for no other.
    has_skipped_find: bool,

    /// The step that was planned last.
    step: ClaimStep,
    step_began: Instant,
    steps_left: &'static [ClaimStep],

    /// The owners whose lanes were asked, with the allowance of each lane.
    allowances: BTreeMap<Arc<str>, LaneAllowance>,
    shares: Vec<OwnerShare>,
    claimed: Vec<ClaimedDelivery>,
    /// The deliveries that it has failed for their age.
    pub(in crate::queue) expired: Vec<DeliveryId>,
}

impl Scheduler {
    /// Begins a claim for this many free slots.
    pub(in crate::queue) fn begin_claim(&mut self, slots: usize, search: Search, now: Instant) -> ClaimProgress {
        let in_turns = self.is_claiming_by_owner();
        let preference = self.owner_preference(now);
        let steps = if in_turns {
            BY_OWNER_STEPS
        } else if preference == OwnerPreference::Latest {
            LATEST_FIRST_STEPS
        } else {
            LONGEST_DUE_FIRST_STEPS
        };

        let is_full_search = search == Search::All;
        if is_full_search {
            self.remove_lapsed_attempts(now);
        }
        if let Some(position) = self.cursors.apply_rewind() {
            self.turns.rewind(position);
        }
        let room = self.room_for_bodies(now);
        let cursor = if in_turns { self.cursors.for_any_size() } else { self.cursors.get_mut(room.largest) };
        if is_full_search && preference == OwnerPreference::Latest {
            // This claim reads only the latest mail, so the next one must search from the front.
            cursor.position = None;
        }

        ClaimProgress {
            began: now,
            slots: slots.min(room.max_deliveries),
            in_turns,
            preference,
            from: if is_full_search { None } else { cursor.position },
            largest: room.largest,
            leaves_slots: slots > room.max_deliveries,
            has_skipped_find: false,
            step: steps[0],
            step_began: now,
            steps_left: steps,
            allowances: BTreeMap::new(),
            shares: Vec::new(),
            claimed: Vec::new(),
            expired: Vec::new(),
        }
    }

    /// Frees the slots of attempts whose lease ran out without an outcome.
    fn remove_lapsed_attempts(&mut self, now: Instant) {
        let lapsed = self.attempts.iter().filter(|(_, attempt)| attempt.lease_ends <= now);
        let tokens: Vec<_> = lapsed.map(|(token, _)| *token).collect();
        for token in tokens {
            self.remove_attempt(token, now);
        }
    }

    /// The next statement of a claim. After the last one, commit and [finish](Self::finish_claim).
    pub(in crate::queue) fn next_statement(
        &mut self,
        claim: &mut ClaimProgress,
        now: Instant,
    ) -> Option<ClaimStatement> {
        while let [step, rest @ ..] = claim.steps_left {
            claim.step = *step;
            claim.step_began = now;
            claim.steps_left = rest;
            if let Some(statement) = self.plan_step(claim, now) {
                return Some(statement);
            }
        }
        None
    }

    /// `None` if the claim's present step has nothing to do.
    fn plan_step(&mut self, claim: &mut ClaimProgress, now: Instant) -> Option<ClaimStatement> {
        let max_body_bytes = claim.largest.max_bytes();
        match claim.step {
            ClaimStep::Find => {
                claim.has_skipped_find = self.follow_hint(claim);
                let find = ClaimStatement::Find { from: claim.from, rows: claim.rows_to_find(), max_body_bytes };
                (!claim.has_skipped_find).then_some(find)
            }
            ClaimStep::Sweep => {
                self.turns.begin_sweep_step(now).map(|after| ClaimStatement::Sweep { after, max_body_bytes })
            }
            ClaimStep::LockLanes => self.choose_lanes(claim, now).map(ClaimStatement::LockLanes),
            ClaimStep::Expire => claim.owners_in_lane_state(LaneState::Probed).map(ClaimStatement::Expire),
            ClaimStep::Probe => claim.owners_in_lane_state(LaneState::Paused).map(ClaimStatement::Probe),
            ClaimStep::LeaseLongestDue => Some(ClaimStatement::Lease(self.plan_lease_longest_due(claim))),
            ClaimStep::LeaseLatest => Some(ClaimStatement::Lease(self.plan_lease_by_owner(claim))),
            ClaimStep::LeaseShares => self.plan_lease_in_turns(claim, now).map(ClaimStatement::Lease),
            ClaimStep::WriteLanes => claim.changed_lanes().map(ClaimStatement::WriteLanes),
        }
    }

    /// Puts the owner that a notification has named in line. False if the claim must search instead.
    fn follow_hint(&mut self, claim: &ClaimProgress) -> bool {
        let (Hint::Owner(owner), Some(from)) = (std::mem::take(&mut self.hint), claim.from) else { return false };
        let is_added = claim.in_turns && self.turns.add_named_owner(owner, from);
        if is_added {
            // The claim may have had other reasons too, so a stream of hints must not put the search off.
            self.hint = Hint::Search;
        }
        is_added
    }

    /// Chooses the paced owners whose lanes the claim asks.
    fn choose_lanes(&mut self, claim: &mut ClaimProgress, now: Instant) -> Option<Vec<Arc<str>>> {
        let owners = non_empty(self.turns.next_paced_owners(
            claim.preference,
            claim.slots.saturating_add(EXTRA_CANDIDATES),
            now,
        ))?;
        for owner in &owners {
            // The lane's allowance replaces this. A lane that another session has locked gives none.
            claim.allowances.insert(Arc::clone(owner), LaneAllowance::none(FAST_POLL_INTERVAL));
        }
        Some(owners)
    }

    /// Takes the claim's shares in their order, until the slots are full.
    fn plan_lease_by_owner(&self, claim: &ClaimProgress) -> LeaseRequest {
        LeaseRequest {
            shares: claim.shares.clone(),
            slots: claim.slots,
            is_by_owner: true,
            exempt: Vec::new(),
            is_counted: false,
            suspect: self.suspect,
            is_mail: self.policy.is_mail,
            max_body_bytes: claim.largest.max_bytes(),
        }
    }

    fn plan_lease_longest_due(&self, claim: &ClaimProgress) -> LeaseRequest {
        let slots = claim.slots.try_into().unwrap_or(u32::MAX);
        let whole_channel = OwnerShare { slots, from: claim.from, ..OwnerShare::default() };
        LeaseRequest { shares: vec![whole_channel], is_by_owner: false, ..self.plan_lease_by_owner(claim) }
    }

    /// Allocates the slots to the owners in line. `None` if no delivery may begin.
    fn plan_lease_in_turns(&mut self, claim: &mut ClaimProgress, now: Instant) -> Option<LeaseRequest> {
        // Deliveries that need no turn get up to half of the slots. The other half is for probes and for other owners.
        let all_exempt = claim.allowances.values().flat_map(|allowance| &allowance.exempt);
        let exempt: Vec<_> = all_exempt.copied().take(claim.slots.div_ceil(2)).collect();
        for (owner, allowance) in &claim.allowances {
            if allowance.max_attempts == 0 {
                self.turns.begin_cooldown(owner, claim.began, now + allowance.wait);
            }
        }
        claim.shares = self.turns.allocate(claim.preference, claim.slots - exempt.len(), &claim.allowances, now);
        if claim.shares.is_empty() && exempt.is_empty() {
            return None;
        }
        let is_counted = self.policy.limits.owner_in_flight.is_some();
        Some(LeaseRequest { exempt, is_counted, ..self.plan_lease_by_owner(claim) })
    }

    /// Learns from the result of the statement that was planned last.
    pub(in crate::queue) fn apply_result(&mut self, claim: &mut ClaimProgress, result: StatementResult, now: Instant) {
        match result {
            StatementResult::Found(newest) => self.apply_due_owners(claim, newest, now),
            StatementResult::Swept(found, last) => {
                self.turns.finish_sweep_step(&found, last, now - claim.step_began, now)
            }
            StatementResult::Lanes(lanes) => self.apply_lanes(claim, lanes),
            StatementResult::Expired(ids) => claim.expired = ids,
            StatementResult::Probes(probes) => self.apply_probes(claim, probes),
            StatementResult::Leased(leased) => self.apply_leases(claim, leased, now),
            StatementResult::Written => {}
        }
    }

    fn apply_due_owners(&mut self, claim: &mut ClaimProgress, newest: NewestDueOwners, now: Instant) {
        self.facts = newest.facts;
        let mut found = newest.owners;
        if claim.in_turns {
            self.cursors.for_any_size().advance(newest.at, None);
            found.sort_by_key(|owner| owner.first_ready_at);
            let seen: usize = found.iter().map(|owner| owner.seen as usize).sum();
            let is_complete = seen < claim.rows_to_find();
            self.turns.add_due_owners(&found, claim.from, is_complete, now);
        } else {
            // Each owner is offered one slot, for its longest due delivery. There may be more shares than slots,
            // because the very latest mail may have to wait for an earlier one, and must not keep the slots from the
            // others.
            found.sort_by_key(|owner| Reverse(owner.last_recorded_at));
            let share = |owner: DueOwner| OwnerShare { owner: owner.owner.into(), slots: 1, ..OwnerShare::default() };
            claim.shares = found.into_iter().map(share).collect();
        }
    }

    fn apply_lanes(&mut self, claim: &mut ClaimProgress, lanes: Vec<Lane>) {
        for lane in lanes {
            if let Some(receiver) = self.turns.receiver_mut(&lane.owner) {
                receiver.observe_lane_state(lane.state);
            }
            claim.allowances.insert(Arc::clone(&lane.owner), lane.allowance(&self.policy.limits));
        }
    }

    fn apply_probes(&self, claim: &mut ClaimProgress, probes: Vec<ProbeChoice>) {
        for probe in probes {
            let Some(allowance) = claim.allowances.get_mut(probe.owner.as_str()) else { continue };
            // A person's deliveries go in their order, so the probe comes from the front.
            let from = if self.policy.is_mail { None } else { probe.from };
            allowance.probe_from = Some(from);
            allowance.exempt = probe.expired;
        }
    }

    fn apply_leases(&mut self, claim: &mut ClaimProgress, leased: LeaseResult, now: Instant) {
        self.facts = leased.facts;
        claim.claimed = leased.claimed;
        // The next search begins at the last of these. A suspect has left its place, so it is sorted first.
        claim.claimed.sort_by_key(|row| (!row.facts.is_suspect, row.facts.ready_at));

        if leased.singles_left {
            // The suspects or large bodies that were left out took up slots, and other deliveries may be behind them.
            self.cursors.request_rewind(None, claim.largest);
            self.poll_after(Duration::ZERO, now);
        } else if claim.step == ClaimStep::LeaseLongestDue {
            self.advance_cursor(claim, leased.searched_at);
        } else if claim.step == ClaimStep::LeaseLatest && !claim.is_full() {
            // The backlog can fill the other slots.
            self.poll_after(Duration::ZERO, now);
        }
    }

    /// Moves the cursor past the deliveries that a search for the longest due has read.
    fn advance_cursor(&mut self, claim: &ClaimProgress, searched_at: Option<DateTime<Utc>>) {
        let cursor = self.cursors.get_mut(claim.largest);
        if let Some(last) = claim.claimed.last()
            && !last.facts.is_suspect
        {
            let more_from = claim.is_full().then_some(last.facts.ready_at);
            cursor.advance(last.facts.claimed_at, more_from);
        } else if claim.largest != BodySize::Large
            && let Some(at) = searched_at
        {
            // The search may have passed a backlog of large bodies.
            cursor.advance(at, None);
        }
    }

    /// Counts the attempts of a claim that has committed, and returns their leases.
    pub(in crate::queue) fn finish_claim(&mut self, claim: ClaimProgress, lease: Duration, now: Instant) -> Vec<Lease> {
        if claim.in_turns {
            let served = claim.claimed_by_owner();
            self.turns.requeue_served_owners(&claim.shares, &served, now);
        }
        self.choose_next_preference(&claim, now);
        if claim.leaves_slots && claim.is_full() {
            self.poll_after(Duration::ZERO, now);
        } else if !claim.claimed.is_empty() {
            self.poll_after(ACTIVE_POLL_INTERVAL, now);
        }
        if claim.has_skipped_find {
            // An owner that got nothing may have a lane to ask.
            self.poll_after(if claim.claimed.is_empty() { Duration::ZERO } else { SEARCH_AFTER_HINT }, now);
        }

        let leases = self.begin_attempts(claim.claimed, lease, now);
        self.poll_at_next_turn(now);
        leases
    }

    /// In a backlog of mail, every second claim prefers the latest. That search slows down as finished deliveries
    /// gather there, so it then cools down for as long as it took.
    fn choose_next_preference(&mut self, claim: &ClaimProgress, now: Instant) {
        self.prefer_latest_from = None;
        if claim.preference == OwnerPreference::Latest {
            let took = now - claim.began;
            self.latest_cooldown_until = Some(now + took);
            return;
        }

        self.has_mail_backlog = self.policy.is_mail && claim.is_full();
        if self.has_mail_backlog {
            self.prefer_latest_from = Some(self.latest_cooldown_until.unwrap_or(now));
        }
    }
}

impl ClaimProgress {
    fn rows_to_find(&self) -> usize {
        if self.in_turns { SEARCH_LIMIT } else { self.slots.saturating_add(EXTRA_CANDIDATES) }
    }

    /// Whether every slot got a delivery, so that more may be due.
    fn is_full(&self) -> bool {
        self.claimed.len() >= self.slots
    }

    /// The owners whose lanes have this state, and whose turn it is.
    fn owners_in_lane_state(&self, state: LaneState) -> Option<Vec<Arc<str>>> {
        let in_state = self.allowances.iter().filter(|(_, allowance)| allowance.state == state);
        non_empty(in_state.map(|(owner, _)| Arc::clone(owner)))
    }

    /// The new values of the lanes that this claim changes.
    fn changed_lanes(&self) -> Option<Vec<(Arc<str>, LaneUpdate)>> {
        let served = self.claimed_by_owner();
        let mut changed = Vec::new();
        for (owner, allowance) in &self.allowances {
            let count = served.get(&**owner).map_or(0, |served| served.count);
            if let Some(update) = allowance.update_after_claim(count) {
                changed.push((Arc::clone(owner), update));
            }
        }
        non_empty(changed)
    }

    fn claimed_by_owner(&self) -> HashMap<&str, ClaimedShare> {
        let mut by_owner = HashMap::<_, ClaimedShare>::new();
        for row in &self.claimed {
            let served = by_owner.entry(row.lease.delivery.owner.as_str()).or_default();
            served.count += 1;
            served.last = Some(row.facts.ready_at);
        }
        by_owner
    }
}

fn non_empty<T>(items: impl IntoIterator<Item = T>) -> Option<Vec<T>> {
    let items = Vec::from_iter(items);
    if items.is_empty() { None } else { Some(items) }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::queue::scheduler::SchedulerPolicy;

    /// Runs a claim that finds nothing. Returns whether it searched, and the wait until the next one.
    fn claim_after(scheduler: &mut Scheduler, hints: &[Option<&str>], now: Instant) -> (bool, Option<Duration>) {
        hints.iter().for_each(|owner| scheduler.note_hint(*owner));
        scheduler.clear_next_poll();
        let mut claim = scheduler.begin_claim(32, Search::Ahead, now);
        let has_searched = matches!(scheduler.next_statement(&mut claim, now), Some(ClaimStatement::Find { .. }));
        if has_searched {
            let newest = NewestDueOwners { owners: Vec::new(), at: DateTime::UNIX_EPOCH, facts: scheduler.facts };
            scheduler.apply_result(&mut claim, StatementResult::Found(newest), now);
        }
        scheduler.finish_claim(claim, Duration::from_secs(60), now);
        (has_searched, scheduler.time_until_next_poll(now))
    }

    #[test]
    fn only_a_single_named_owner_spares_the_search_and_never_twice_in_a_row() {
        let policy = SchedulerPolicy { slots: 32, is_adaptive: true, ..SchedulerPolicy::default() };
        let (scheduler, now) = (&mut Scheduler::new(policy), Instant::now());
        claim_after(scheduler, &[], now);

        assert_eq!(claim_after(scheduler, &[Some("ann")], now), (false, Some(Duration::ZERO)));
        assert_eq!(claim_after(scheduler, &[Some("bob")], now), (true, None));
        assert_eq!(claim_after(scheduler, &[Some("ann"), Some("bob")], now), (true, None));
        assert_eq!(claim_after(scheduler, &[Some("ann"), None], now), (true, None));
    }

    #[test]
    fn the_test_message_of_a_held_owner_takes_one_of_the_claims_slots() {
        let mut scheduler =
            Scheduler::new(SchedulerPolicy { slots: 32, is_adaptive: true, ..SchedulerPolicy::default() });
        let now = Instant::now();
        let since = DateTime::UNIX_EPOCH;
        let busy = DueOwner {
            owner: "busy".into(),
            first_ready_at: since,
            last_recorded_at: since,
            seen: 100,
            is_paced: false,
        };
        scheduler.turns.add_due_owners(&[busy], None, true, now);
        let mut claim = scheduler.begin_claim(2, Search::All, now);
        let tests = vec![uuid::Uuid::nil()];
        let held = Lane { owner: "held".into(), state: LaneState::Held, tests, ..Lane::default() };
        scheduler.apply_lanes(&mut claim, vec![held]);

        let request = scheduler.plan_lease_in_turns(&mut claim, now).unwrap();
        assert_eq!(request.exempt.len(), 1);
        assert_eq!(request.shares.iter().map(|share| share.slots).sum::<u32>(), 1);
    }
}
