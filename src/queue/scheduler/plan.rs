//! Plans the statements of one claim, and learns from their results.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use postrider_actors::{DeliveryId, Lease, Search};

use super::attention::A_MOMENT;
use super::lane::{Allowance, LaneState};
use super::statement::*;
use super::turns::Prefer;
use super::{LARGE, Scheduler};

/// The wait between claims while they find something. Deliveries that failed together become due little by little. This sends
/// each one when it is due, and not all of them at the next poll.
const WHILE_SOME_ARE_DUE: Duration = Duration::from_millis(100);
/// A claim asks so many more lanes than it has slots, because some allow nothing. Likewise for the rows of the latest mail.
const SPARE: usize = 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Find,
    Sweep,
    AskLanes,
    Expire,
    Probe,
    TakeLongestDue,
    TakeLatest,
    TakeShares,
    WriteLanes,
}

/// The state of a claim that is under way.
#[derive(Debug)]
pub(in crate::queue) struct Claim {
    steps: &'static [Step],
    /// The step that was planned last, and when.
    step: (Step, Instant),
    in_turns: bool,
    prefer: Prefer,
    slots: usize,
    began: Instant,
    /// The position at which it searches.
    from: Position,
    room_for_large: Option<bool>,
    /// The owners whose lanes were asked.
    asked: BTreeMap<Arc<str>, Allowance>,
    shares: Vec<Share>,
    claimed: Vec<Claimed>,
    /// The deliveries that it has failed for their age.
    pub(in crate::queue) expired: Vec<DeliveryId>,
}

impl Claim {
    fn largest(&self) -> Option<i32> {
        (self.room_for_large == Some(false)).then_some(LARGE)
    }

    fn rows(&self) -> usize {
        if self.in_turns { ROWS } else { self.slots.saturating_add(SPARE) }
    }

    /// The owners whose lanes have this state, and whose turn it is.
    fn owners(&self, state: LaneState) -> Option<Vec<Arc<str>>> {
        some(self.asked.iter().filter(|(_, allowance)| allowance.state == state).map(|(owner, _)| Arc::clone(owner)))
    }

    /// For each owner, the number of deliveries that were taken and the position of the last one.
    fn taken(&self) -> HashMap<&str, (u32, Position)> {
        let mut taken = HashMap::<_, (u32, Position)>::new();
        for Claimed { lease, facts, .. } in &self.claimed {
            let (count, last) = taken.entry(lease.delivery.owner.as_str()).or_default();
            (*count, *last) = (*count + 1, Some(facts.ready_at));
        }
        taken
    }
}

fn some<T>(items: impl IntoIterator<Item = T>) -> Option<Vec<T>> {
    Some(Vec::from_iter(items)).filter(|items| !items.is_empty())
}

impl Scheduler {
    /// Begins a claim for this many free slots.
    pub(in crate::queue) fn begin_claim(&mut self, slots: usize, search: Search, now: Instant) -> Claim {
        let (in_turns, prefer, is_full_search) = (self.takes_turns(), self.prefers(now), search == Search::All);
        if is_full_search {
            let lost = self.attempts.iter().filter(|(_, attempt)| attempt.lease_ends <= now);
            lost.map(|(token, _)| *token).collect::<Vec<_>>().into_iter().for_each(|token| self.forget(token, now));
        }
        if let Some(to) = self.cursors.catch_up() {
            self.turns.go_back(to);
        }
        let steps: &[Step] = match (in_turns, prefer) {
            (false, Prefer::LongestWaiting) => &[Step::TakeLongestDue],
            (false, Prefer::Latest) => &[Step::Find, Step::TakeLatest],
            (true, _) => {
                use Step::{AskLanes, Expire, Find, Probe, Sweep, TakeShares, WriteLanes};
                &[Find, Sweep, AskLanes, Expire, Probe, TakeShares, WriteLanes]
            }
        };
        let room_for_large = self.room_for_large(now);
        let cursor = self.cursors.of(!in_turns && room_for_large == Some(false));
        if is_full_search && prefer == Prefer::Latest {
            // The next claim searches behind the cursor instead.
            cursor.0 = None;
        }
        let from = cursor.0.filter(|_| !is_full_search);
        let (step, asked, shares, claimed, expired) = ((steps[0], now), BTreeMap::new(), vec![], vec![], vec![]);
        Claim {
            steps,
            step,
            in_turns,
            prefer,
            slots,
            began: now,
            from,
            room_for_large,
            asked,
            shares,
            claimed,
            expired,
        }
    }

    /// The next statement of a claim. After the last one, commit and [finish](Self::finish).
    pub(in crate::queue) fn plan(&mut self, claim: &mut Claim, now: Instant) -> Option<Statement> {
        while let [step, rest @ ..] = claim.steps {
            (claim.step, claim.steps) = ((*step, now), rest);
            if let Some(statement) = self.statement(*step, claim, now) {
                return Some(statement);
            }
        }
        None
    }

    /// `None` if the step has nothing to do.
    fn statement(&mut self, step: Step, claim: &mut Claim, now: Instant) -> Option<Statement> {
        let take = Take {
            slots: claim.slots,
            is_by_owner: true,
            suspect: self.suspect,
            room_for_large: claim.room_for_large,
            ..Take::default()
        };
        let (from, slots, largest) = (claim.from, claim.slots, claim.largest());
        Some(match step {
            Step::Find => Statement::Find { from, rows: claim.rows(), largest },
            Step::Sweep => Statement::Sweep { after: self.turns.next_sweep(now)?, largest },
            Step::AskLanes => {
                let owners = some(self.turns.paced(claim.prefer, slots.saturating_add(SPARE), now))?;
                claim.asked.extend(owners.iter().map(|owner| (Arc::clone(owner), Allowance::none(A_MOMENT))));
                Statement::AskLanes(owners)
            }
            Step::Expire => Statement::Expire(claim.owners(LaneState::Probed)?),
            Step::Probe => Statement::Probe(claim.owners(LaneState::Paused)?),
            Step::TakeLongestDue => {
                let whole_channel = Share { most: slots.try_into().unwrap_or(u32::MAX), from, ..Share::default() };
                Statement::Take(Take { shares: vec![whole_channel], is_by_owner: false, ..take })
            }
            // The very latest may have to wait for an earlier mail, and must not keep the slots from the others.
            Step::TakeLatest => Statement::Take(Take { shares: claim.shares.clone(), ..take }),
            Step::TakeShares => Statement::Take(self.take_in_turns(claim, take, now)?),
            Step::WriteLanes => {
                let taken = claim.taken();
                let took = |owner: &str| taken.get(owner).map_or(0, |(took, _)| *took);
                let turns =
                    claim.asked.iter().filter_map(|(owner, one)| Some((Arc::clone(owner), one.after(took(owner))?)));
                Statement::WriteLanes(some(turns)?)
            }
        })
    }

    fn take_in_turns(&mut self, claim: &mut Claim, mut take: Take, now: Instant) -> Option<Take> {
        // The other half is for probes and for other owners.
        take.listed.extend(claim.asked.values().flat_map(|one| &one.passing).take(claim.slots.div_ceil(2)));
        for (owner, allowance) in claim.asked.iter().filter(|(_, allowance)| allowance.most == 0) {
            self.turns.rest(owner, claim.began, now + allowance.wait);
        }
        claim.shares = self.turns.deal(claim.prefer, claim.slots - take.listed.len(), &claim.asked, now);
        take.shares = claim.shares.clone();
        take.is_counted = self.policy.limits.owner_in_flight.is_some();
        (!take.shares.is_empty() || !take.listed.is_empty()).then_some(take)
    }

    /// Learns from the result of the statement that was planned last.
    pub(in crate::queue) fn report(&mut self, claim: &mut Claim, report: Report, now: Instant) {
        match report {
            Report::Found(newest) => self.note_found(claim, newest, now),
            Report::Swept(found, last) => self.turns.swept(&found, last, now - claim.step.1, now),
            Report::Lanes(lanes) => {
                for lane in lanes {
                    self.turns.receiver(&lane.owner).into_iter().for_each(|receiver| receiver.note_lane(lane.state));
                    claim.asked.insert(Arc::clone(&lane.owner), lane.allowance(&self.policy.limits));
                }
            }
            Report::Expired(ids) => claim.expired = ids,
            Report::Probes(probes) => {
                for Probe { owner, from, expired } in probes {
                    let Some(allowance) = claim.asked.get_mut(owner.as_str()) else { continue };
                    // A person's deliveries go in their order, so no later one can be the probe.
                    (allowance.probe_from, allowance.passing) =
                        (Some(from.filter(|_| !self.policy.is_for_people)), expired);
                }
            }
            Report::Taken(taken) => self.note_taken(claim, taken, now),
            Report::Written => {}
        }
    }

    fn note_found(&mut self, claim: &mut Claim, Newest { mut found, at, facts }: Newest, now: Instant) {
        self.facts = facts;
        if claim.in_turns {
            self.cursors.of(false).advance(at, None);
            found.sort_by_key(|one| one.first);
            let is_complete = found.iter().map(|one| one.seen as usize).sum::<usize>() < claim.rows();
            self.turns.found(&found, claim.from, is_complete, now);
        } else {
            // Each owner gets a slot, and spends it on the longest due.
            found.sort_by_key(|one| std::cmp::Reverse(one.last));
            let share = |one: Found| Share { owner: one.owner.into(), most: 1, ..Share::default() };
            claim.shares = found.into_iter().map(share).collect();
        }
    }

    fn note_taken(
        &mut self,
        claim: &mut Claim,
        Taken { mut claimed, facts, singles_left, searched_at }: Taken,
        now: Instant,
    ) {
        // A suspect has left its place, so the next search must not begin there.
        claimed.sort_by_key(|one| (!one.facts.is_suspect, one.facts.ready_at));
        let (only_small, is_full) = (claim.largest().is_some(), claimed.len() >= claim.slots);
        let last = claimed.last().map(|last| last.facts).filter(|last| !last.is_suspect);
        match (claim.step.0, last, searched_at) {
            // Those that were left out took up slots, and other deliveries may be behind them.
            _ if singles_left => self.cursors.go_back(None, only_small),
            (Step::TakeLongestDue, Some(last), _) => {
                self.cursors.of(only_small).advance(last.claimed_at, is_full.then_some(last.ready_at));
            }
            // It may have passed a backlog of large bodies.
            (Step::TakeLongestDue, None, Some(at)) if only_small => self.cursors.of(true).advance(at, None),
            _ => {}
        }
        if singles_left || (claim.step.0 == Step::TakeLatest && !is_full) {
            self.look_in(Duration::ZERO, now);
        }
        (self.facts, claim.claimed) = (facts, claimed);
    }

    /// Counts the attempts of a claim that has committed, and returns their leases.
    pub(in crate::queue) fn finish(&mut self, claim: Claim, lease: Duration, now: Instant) -> Vec<Lease> {
        if claim.in_turns {
            self.turns.served(&claim.shares, &claim.taken(), now);
        }
        // In a backlog of mail, every second claim prefers the latest. That search slows down as finished deliveries gather
        // there, so it then rests for as long as it took.
        if claim.prefer == Prefer::Latest {
            self.latest_rests_until = Some(now + (now - claim.began));
        }
        let is_backlog = claim.prefer == Prefer::LongestWaiting && claim.claimed.len() >= claim.slots;
        self.latest_from = (self.policy.is_for_people && is_backlog).then(|| self.latest_rests_until.unwrap_or(now));
        if !claim.claimed.is_empty() {
            self.look_in(WHILE_SOME_ARE_DUE, now);
        }
        let leases = self.begin_attempts(claim.claimed, lease, now);
        self.look_at_next_turn(now);
        leases
    }
}
