//! Plans the statements of one claim, and learns from their results.
//!
//! [`Scheduler::begin_claim`] chooses one of three lists of steps. [`Scheduler::plan`] turns the next step into a statement, and
//! skips the steps that have nothing to do. The caller runs the statement and passes its result to [`Scheduler::report`]. After the
//! commit, [`Scheduler::finish`] counts the new attempts.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use postrider_actors::{DeliveryId, Lease, Search};

use super::attention::A_MOMENT;
use super::lane::{Allowance, Lane, LaneState, Turn};
use super::statement::*;
use super::turns::{Prefer, Served};
use super::{LARGE, Scheduler};

/// The wait between claims while they find something. Deliveries that failed together become due little by little. This sends
/// each one when it is due, and not all of them at the next poll.
const WHILE_SOME_ARE_DUE: Duration = Duration::from_millis(100);
/// A claim asks so many more lanes than it has slots, because some allow nothing. Likewise for the rows of the latest mail.
const SPARE: usize = 64;

/// The steps if owners need not take turns.
const LONGEST_DUE_FIRST: &[Step] = &[Step::TakeLongestDue];
/// The steps of every second claim in a backlog of mail, if owners need not take turns. They let a new mail pass the backlog.
const LATEST_FIRST: &[Step] = &[Step::Find, Step::TakeLatest];
/// The steps if owners take turns. Usually only `Find` and `TakeShares` have something to do.
const IN_TURNS: &[Step] =
    &[Step::Find, Step::Sweep, Step::AskLanes, Step::Expire, Step::Probe, Step::TakeShares, Step::WriteLanes];

/// Each step plans one [`Statement`] at most.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// Finds the owners of the newest due deliveries.
    Find,
    /// Finds the owners that a backlog hides.
    Sweep,
    /// Asks how many attempts each paced owner may begin.
    AskLanes,
    /// Fails the expired deliveries of owners that are held automatically.
    Expire,
    /// Chooses the delivery that tests each paused owner.
    Probe,
    /// Leases the longest due deliveries of the whole channel.
    TakeLongestDue,
    /// Leases one delivery for each of the people with the latest mail.
    TakeLatest,
    /// Deals the slots to the owners in line, and leases each owner's share.
    TakeShares,
    /// Tells the lanes how many attempts have begun.
    WriteLanes,
}

/// The state of a claim that is under way.
#[derive(Debug)]
pub(in crate::queue) struct Claim {
    began: Instant,
    slots: usize,
    in_turns: bool,
    prefer: Prefer,
    /// The position at which it searches.
    from: Position,
    /// The process has no room for another large body.
    only_small: bool,

    /// The step that was planned last.
    step: Step,
    step_began: Instant,
    steps_left: &'static [Step],

    /// The owners whose lanes were asked, with the answer of each lane.
    asked: BTreeMap<Arc<str>, Allowance>,
    shares: Vec<Share>,
    claimed: Vec<Claimed>,
    /// The deliveries that it has failed for their age.
    pub(in crate::queue) expired: Vec<DeliveryId>,
}

impl Scheduler {
    /// Begins a claim for this many free slots.
    pub(in crate::queue) fn begin_claim(&mut self, slots: usize, search: Search, now: Instant) -> Claim {
        let in_turns = self.takes_turns();
        let prefer = self.prefers(now);
        let steps = if in_turns {
            IN_TURNS
        } else if prefer == Prefer::Latest {
            LATEST_FIRST
        } else {
            LONGEST_DUE_FIRST
        };

        let is_full_search = search == Search::All;
        if is_full_search {
            self.forget_lapsed_attempts(now);
        }
        if let Some(to) = self.cursors.catch_up() {
            self.turns.go_back(to);
        }
        let only_small = !self.has_room_for_large(now);
        let cursor = self.cursors.of(only_small && !in_turns);
        if is_full_search && prefer == Prefer::Latest {
            // This claim reads only the latest mail, so the next one must search from the front.
            cursor.position = None;
        }

        Claim {
            began: now,
            slots,
            in_turns,
            prefer,
            from: if is_full_search { None } else { cursor.position },
            only_small,
            step: steps[0],
            step_began: now,
            steps_left: steps,
            asked: BTreeMap::new(),
            shares: Vec::new(),
            claimed: Vec::new(),
            expired: Vec::new(),
        }
    }

    /// Frees the slots of attempts whose lease ran out without an outcome.
    fn forget_lapsed_attempts(&mut self, now: Instant) {
        let lapsed = self.attempts.iter().filter(|(_, attempt)| attempt.lease_ends <= now);
        let tokens: Vec<_> = lapsed.map(|(token, _)| *token).collect();
        for token in tokens {
            self.forget(token, now);
        }
    }

    /// The next statement of a claim. After the last one, commit and [finish](Self::finish).
    pub(in crate::queue) fn plan(&mut self, claim: &mut Claim, now: Instant) -> Option<Statement> {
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
    fn plan_step(&mut self, claim: &mut Claim, now: Instant) -> Option<Statement> {
        let largest = claim.only_small.then_some(LARGE);
        match claim.step {
            Step::Find => Some(Statement::Find { from: claim.from, rows: claim.rows_to_find(), largest }),
            Step::Sweep => self.turns.next_sweep(now).map(|after| Statement::Sweep { after, largest }),
            Step::AskLanes => self.choose_lanes(claim, now).map(Statement::AskLanes),
            Step::Expire => claim.asked_owners(LaneState::Probed).map(Statement::Expire),
            Step::Probe => claim.asked_owners(LaneState::Paused).map(Statement::Probe),
            Step::TakeLongestDue => Some(Statement::Take(self.take_longest_due(claim))),
            Step::TakeLatest => Some(Statement::Take(self.take_by_owner(claim))),
            Step::TakeShares => self.take_in_turns(claim, now).map(Statement::Take),
            Step::WriteLanes => claim.changed_lanes().map(Statement::WriteLanes),
        }
    }

    /// Chooses the paced owners whose lanes the claim asks.
    fn choose_lanes(&mut self, claim: &mut Claim, now: Instant) -> Option<Vec<Arc<str>>> {
        let owners = non_empty(self.turns.paced(claim.prefer, claim.slots.saturating_add(SPARE), now))?;
        for owner in &owners {
            // The lane's answer replaces this. A lane that another session has locked gives none.
            claim.asked.insert(Arc::clone(owner), Allowance::none(A_MOMENT));
        }
        Some(owners)
    }

    /// Takes the claim's shares in their order, until the slots are full.
    fn take_by_owner(&self, claim: &Claim) -> Take {
        Take {
            shares: claim.shares.clone(),
            slots: claim.slots,
            is_by_owner: true,
            listed: Vec::new(),
            is_counted: false,
            suspect: self.suspect,
            is_for_people: self.policy.is_for_people,
            has_room_for_large: !claim.only_small,
        }
    }

    fn take_longest_due(&self, claim: &Claim) -> Take {
        let most = claim.slots.try_into().unwrap_or(u32::MAX);
        let whole_channel = Share { most, from: claim.from, ..Share::default() };
        Take { shares: vec![whole_channel], is_by_owner: false, ..self.take_by_owner(claim) }
    }

    /// Deals the slots to the owners in line. `None` if no delivery may begin.
    fn take_in_turns(&mut self, claim: &mut Claim, now: Instant) -> Option<Take> {
        // Deliveries that need no turn get up to half of the slots. The other half is for probes and for other owners.
        let passing = claim.asked.values().flat_map(|allowance| &allowance.passing);
        let listed: Vec<_> = passing.copied().take(claim.slots.div_ceil(2)).collect();
        for (owner, allowance) in &claim.asked {
            if allowance.most == 0 {
                self.turns.rest(owner, claim.began, now + allowance.wait);
            }
        }
        claim.shares = self.turns.deal(claim.prefer, claim.slots - listed.len(), &claim.asked, now);
        if claim.shares.is_empty() && listed.is_empty() {
            return None;
        }
        let is_counted = self.policy.limits.owner_in_flight.is_some();
        Some(Take { listed, is_counted, ..self.take_by_owner(claim) })
    }

    /// Learns from the result of the statement that was planned last.
    pub(in crate::queue) fn report(&mut self, claim: &mut Claim, report: Report, now: Instant) {
        match report {
            Report::Found(newest) => self.note_found(claim, newest, now),
            Report::Swept(found, last) => self.turns.swept(&found, last, now - claim.step_began, now),
            Report::Lanes(lanes) => self.note_lanes(claim, lanes),
            Report::Expired(ids) => claim.expired = ids,
            Report::Probes(probes) => self.note_probes(claim, probes),
            Report::Taken(taken) => self.note_taken(claim, taken, now),
            Report::Written => {}
        }
    }

    fn note_found(&mut self, claim: &mut Claim, newest: Newest, now: Instant) {
        self.facts = newest.facts;
        let mut found = newest.found;
        if claim.in_turns {
            self.cursors.of_any_size().advance(newest.at, None);
            found.sort_by_key(|one| one.first);
            let seen: usize = found.iter().map(|one| one.seen as usize).sum();
            let is_complete = seen < claim.rows_to_find();
            self.turns.found(&found, claim.from, is_complete, now);
        } else {
            // Each owner is offered one slot, for its longest due delivery. There may be more shares than slots, because the very
            // latest mail may have to wait for an earlier one, and must not keep the slots from the others.
            found.sort_by_key(|one| Reverse(one.last));
            let share = |one: Found| Share { owner: one.owner.into(), most: 1, ..Share::default() };
            claim.shares = found.into_iter().map(share).collect();
        }
    }

    fn note_lanes(&mut self, claim: &mut Claim, lanes: Vec<Lane>) {
        for lane in lanes {
            if let Some(receiver) = self.turns.receiver(&lane.owner) {
                receiver.note_lane(lane.state);
            }
            claim.asked.insert(Arc::clone(&lane.owner), lane.allowance(&self.policy.limits));
        }
    }

    fn note_probes(&self, claim: &mut Claim, probes: Vec<Probe>) {
        for probe in probes {
            let Some(allowance) = claim.asked.get_mut(probe.owner.as_str()) else { continue };
            // A person's deliveries go in their order, so the probe comes from the front.
            let from = if self.policy.is_for_people { None } else { probe.from };
            allowance.probe_from = Some(from);
            allowance.passing = probe.expired;
        }
    }

    fn note_taken(&mut self, claim: &mut Claim, taken: Taken, now: Instant) {
        self.facts = taken.facts;
        claim.claimed = taken.claimed;
        // The next search begins at the last of these. A suspect has left its place, so it is sorted first.
        claim.claimed.sort_by_key(|one| (!one.facts.is_suspect, one.facts.ready_at));

        if taken.singles_left {
            // The suspects or large bodies that were left out took up slots, and other deliveries may be behind them.
            self.cursors.go_back(None, claim.only_small);
            self.look_in(Duration::ZERO, now);
        } else if claim.step == Step::TakeLongestDue {
            self.advance_cursor(claim, taken.searched_at);
        } else if claim.step == Step::TakeLatest && !claim.is_full() {
            // The backlog can fill the other slots.
            self.look_in(Duration::ZERO, now);
        }
    }

    /// Moves the cursor past the deliveries that a search for the longest due has read.
    fn advance_cursor(&mut self, claim: &Claim, searched_at: Option<DateTime<Utc>>) {
        let cursor = self.cursors.of(claim.only_small);
        if let Some(last) = claim.claimed.last()
            && !last.facts.is_suspect
        {
            let more_from = claim.is_full().then_some(last.facts.ready_at);
            cursor.advance(last.facts.claimed_at, more_from);
        } else if claim.only_small
            && let Some(at) = searched_at
        {
            // The search may have passed a backlog of large bodies.
            cursor.advance(at, None);
        }
    }

    /// Counts the attempts of a claim that has committed, and returns their leases.
    pub(in crate::queue) fn finish(&mut self, claim: Claim, lease: Duration, now: Instant) -> Vec<Lease> {
        if claim.in_turns {
            self.turns.served(&claim.shares, &claim.served(), now);
        }
        self.choose_next_preference(&claim, now);
        if !claim.claimed.is_empty() {
            self.look_in(WHILE_SOME_ARE_DUE, now);
        }
        let leases = self.begin_attempts(claim.claimed, lease, now);
        self.look_at_next_turn(now);
        leases
    }

    /// In a backlog of mail, every second claim prefers the latest. That search slows down as finished deliveries gather there, so it
    /// then rests for as long as it took.
    fn choose_next_preference(&mut self, claim: &Claim, now: Instant) {
        self.latest_from = None;
        if claim.prefer == Prefer::Latest {
            let took = now - claim.began;
            self.latest_rests_until = Some(now + took);
        } else if self.policy.is_for_people && claim.is_full() {
            self.latest_from = Some(self.latest_rests_until.unwrap_or(now));
        }
    }
}

impl Claim {
    fn rows_to_find(&self) -> usize {
        if self.in_turns { ROWS } else { self.slots.saturating_add(SPARE) }
    }

    /// Whether every slot got a delivery, so that more may be due.
    fn is_full(&self) -> bool {
        self.claimed.len() >= self.slots
    }

    /// The owners whose lanes have this state, and whose turn it is.
    fn asked_owners(&self, state: LaneState) -> Option<Vec<Arc<str>>> {
        let in_state = self.asked.iter().filter(|(_, allowance)| allowance.state == state);
        non_empty(in_state.map(|(owner, _)| Arc::clone(owner)))
    }

    /// The new values of the lanes that this claim changes.
    fn changed_lanes(&self) -> Option<Vec<(Arc<str>, Turn)>> {
        let served = self.served();
        let mut changed = Vec::new();
        for (owner, allowance) in &self.asked {
            let took = served.get(&**owner).map_or(0, |served| served.took);
            if let Some(turn) = allowance.after(took) {
                changed.push((Arc::clone(owner), turn));
            }
        }
        non_empty(changed)
    }

    fn served(&self) -> HashMap<&str, Served> {
        let mut by_owner = HashMap::<_, Served>::new();
        for one in &self.claimed {
            let served = by_owner.entry(one.lease.delivery.owner.as_str()).or_default();
            served.took += 1;
            served.last = Some(one.facts.ready_at);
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
    use crate::queue::scheduler::Policy;

    #[test]
    fn the_test_message_of_a_held_owner_takes_one_of_the_claims_slots() {
        let mut scheduler = Scheduler::new(Policy { slots: 32, adapts: true, ..Policy::default() });
        let now = Instant::now();
        let since = DateTime::UNIX_EPOCH;
        let busy = Found { owner: "busy".into(), first: since, last: since, seen: 100, is_paced: false };
        scheduler.turns.found(&[busy], None, true, now);
        let mut claim = scheduler.begin_claim(2, Search::All, now);
        let tests = vec![uuid::Uuid::nil()];
        let held = Lane { owner: "held".into(), state: LaneState::Held, tests, ..Lane::default() };
        scheduler.note_lanes(&mut claim, vec![held]);

        let take = scheduler.take_in_turns(&mut claim, now).unwrap();
        assert_eq!(take.listed.len(), 1);
        assert_eq!(take.shares.iter().map(|share| share.most).sum::<u32>(), 1);
    }
}
