//! Deals a channel's free slots to the owners that have due deliveries. [`Turns::deal`] decides how many each one gets.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};

use super::Policy;
use super::lane::Allowance;
use super::positions::Sweep;
use super::receiver::Receiver;
use super::statement::{Found, Position, Share};
use super::window::{Began, Condition, LARGEST, Window};
use crate::model::receiver_signal::ReceiverSignal;

/// If more owners than this are in line, the sweep waits, and each owner that was served makes room for the next.
const MOST_IN_LINE: usize = 10_000;
/// Silent receivers share one part in this many of the slots, and so do those that refuse.
const FAILING_PART: u32 = 4;
/// For this many slots, each attempt of an owner needs one more slot to be free. The busiest owners then always leave
/// some slots to an owner that comes later.
const SLOTS_FOR_A_SPARE: u32 = 128;
/// How long a receiver's window and condition are kept after its last attempt. A failure must outlast the longest usual backoff.
const KEPT_FOR: Duration = Duration::from_secs(2 * 3600);

/// The owners that a claim serves first, among those with equally many attempts under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Prefer {
    LongestWaiting,
    Latest,
}

/// The deliveries that one claim took for an owner.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Served {
    pub(super) took: u32,
    /// The position of the last one.
    pub(super) last: Position,
}

/// The owners of one channel.
#[derive(Debug, Default)]
pub(super) struct Turns {
    policy: Policy,
    owners: BTreeMap<Arc<str>, Owner>,
    /// Owners with no due delivery and no attempt. They are kept apart, so that dealing does not walk them.
    idle: HashMap<Arc<str>, Owner>,
    load: Load,
    /// The last place in line that was given out.
    places: u64,
    sweep: Sweep,
}

#[derive(Debug, Default)]
struct Owner {
    waiting: Option<Waiting>,
    under_way: u32,
    receiver: Receiver,
    /// The end of its last attempt.
    ended_at: Option<Instant>,
}

/// The due deliveries of an owner.
#[derive(Debug)]
struct Waiting {
    from: Position,
    /// No more than these are known to be due.
    at_most: u32,
    place: u64,
    /// When the last one that a search has seen was recorded.
    latest: DateTime<Utc>,
    /// The owner's lane must be asked before each claim.
    is_paced: bool,
    rests_until: Option<Instant>,
}

/// The attempts under way, by the [`Condition`] that their receivers had when they began.
type Load = [u32; 3];

impl Owner {
    fn rank(&self, prefer: Prefer) -> Option<u64> {
        self.waiting.as_ref().map(|waiting| match prefer {
            Prefer::LongestWaiting => waiting.place,
            Prefer::Latest => i64::MAX.abs_diff(waiting.latest.timestamp_micros()),
        })
    }
}

/// Dealing slots.
impl Turns {
    /// Decides each owner's share. The slots go out one by one, each to the owner with the fewest attempts under way. An owner gets
    /// no more than it has due, than its lane allows, and than [it has room for](Self::has_room).
    pub(super) fn deal(
        &self,
        prefer: Prefer,
        mut slots: usize,
        lanes: &BTreeMap<Arc<str>, Allowance>,
        now: Instant,
    ) -> Vec<Share> {
        let line: Vec<_> = self.in_line(now).collect();
        let mut next: BinaryHeap<_> = line
            .iter()
            .enumerate()
            .map(|(nth, (_, owner, _))| Reverse((owner.under_way, owner.rank(prefer), nth)))
            .collect();
        let mut dealt = vec![0; line.len()];
        let mut load = self.load;
        while slots > 0
            && let Some(Reverse((under_way, rank, nth))) = next.pop()
        {
            let (name, owner, waiting) = line[nth];
            let window = &owner.receiver.window;
            let has_more_due = dealt[nth] < waiting.at_most;
            let lane_allows = !waiting.is_paced || lanes.get(name).is_some_and(|lane| dealt[nth] < lane.most);
            if has_more_due && lane_allows && self.has_room(window, under_way, &load) {
                dealt[nth] += 1;
                slots -= 1;
                load[window.condition as usize] += 1;
                next.push(Reverse((under_way + 1, rank, nth)));
            }
        }
        let shares = line.into_iter().zip(dealt).filter(|(_, most)| *most > 0).map(|((name, _, waiting), most)| {
            // The sweep may not have found the earlier deliveries of a late owner yet.
            let front = waiting.from.filter(|_| prefer == Prefer::LongestWaiting);
            let from = lanes.get(name).and_then(|lane| lane.probe_from).unwrap_or(front);
            Share { owner: Arc::clone(name), most, from, is_allowed: waiting.is_paced }
        });
        shares.collect()
    }

    /// Whether so many owners could begin at once that the line must not grow.
    fn is_crowded(&self, now: Instant) -> bool {
        let unhindered = self
            .in_line(now)
            .filter(|(_, owner, waiting)| owner.receiver.window.condition == Condition::Well && !waiting.is_paced);
        self.owners.len() > MOST_IN_LINE && unhindered.count() > MOST_IN_LINE
    }

    /// Whether an owner with `under_way` attempts may begin another: within its window, without taking the last free slots,
    /// and within the part of the slots that failing receivers share.
    fn has_room(&self, window: &Window, under_way: u32, load: &Load) -> bool {
        let Policy { adapts, slots, .. } = self.policy;
        let leaves_spares =
            under_way.saturating_mul((slots / SLOTS_FOR_A_SPARE).max(1)) < slots.saturating_sub(load.iter().sum());
        !adapts
            || (under_way < window.size()
                && (under_way == 0 || leaves_spares || self.set_most().is_some())
                && (window.condition == Condition::Well
                    || load[window.condition as usize] < slots.div_ceil(FAILING_PART)))
    }

    /// The most attempts of one owner, if that follows from explicit settings.
    fn set_most(&self) -> Option<u32> {
        self.policy
            .limits
            .owner_in_flight
            .map(NonZeroU32::get)
            .or(self.policy.are_slots_set.then_some(self.policy.slots))
    }

    /// The owners that may begin an attempt now, unless their lanes object.
    fn in_line(&self, now: Instant) -> impl Iterator<Item = (&Arc<str>, &Owner, &Waiting)> {
        self.owners.iter().filter_map(move |(name, owner)| {
            let waiting = owner.waiting.as_ref().filter(|waiting| waiting.rests_until <= Some(now))?;
            self.has_room(&owner.receiver.window, owner.under_way, &self.load).then_some((name, owner, waiting))
        })
    }

    /// The first `most` owners in line whose lanes must be asked.
    pub(super) fn paced(&self, prefer: Prefer, most: usize, now: Instant) -> Vec<Arc<str>> {
        let mut paced: Vec<_> = self.in_line(now).filter(|(.., waiting)| waiting.is_paced).collect();
        if paced.len() > most {
            paced.select_nth_unstable_by_key(most, |(_, owner, _)| (owner.under_way, owner.rank(prefer)));
        }
        paced.into_iter().take(most).map(|(name, ..)| Arc::clone(name)).collect()
    }

    /// Leaves an owner out for a time, or until one of its attempts ends or everything is searched. If one has ended since
    /// its lane was asked, the answer may be out of date already.
    pub(super) fn rest(&mut self, owner: &str, asked_at: Instant, until: Instant) {
        let unchanged = self.owners.get_mut(owner).filter(|owner| owner.ended_at < Some(asked_at));
        if let Some(waiting) = unchanged.and_then(|owner| owner.waiting.as_mut()) {
            self.places += 1;
            (waiting.rests_until, waiting.place) = (Some(until), self.places);
        }
    }

    /// Sends the owners of `shares` to the end of the line, or out of it if nothing else of theirs is due.
    pub(super) fn served(&mut self, shares: &[Share], taken: &HashMap<&str, Served>, now: Instant) {
        let is_crowded = self.is_crowded(now);
        self.places += 1;
        for share in shares {
            let Some(owner) = self.owners.get_mut(&share.owner) else { continue };
            // A probe may have come from the end of the line.
            let is_in_order = !owner.receiver.is_paused;
            owner.waiting = owner.waiting.take().filter(|_| !is_crowded).and_then(|waiting| {
                let Served { took, last } = *taken.get(&*share.owner)?;
                let (from, at_most) = (last.filter(|_| is_in_order), waiting.at_most.saturating_sub(took));
                (took >= share.most && at_most > 0).then_some(Waiting { from, at_most, place: self.places, ..waiting })
            });
        }
        self.sweep.is_wanted |= is_crowded;
    }

    /// How long until a claim may get more, if that does not depend on the end of an attempt.
    pub(super) fn next_turn(&self, now: Instant) -> Option<Duration> {
        if self.in_line(now).next().is_some() {
            return Some(Duration::ZERO);
        }
        let rests = self.owners.values().filter_map(|owner| owner.waiting.as_ref()?.rests_until);
        rests.filter(|until| *until > now).map(|until| until - now).chain(self.sweep.wait(now)).min()
    }

    /// Whether other deliveries of the owner wait for a slot, or its window has shrunk.
    pub(super) fn must_yield(&self, owner: &str) -> bool {
        let is_over = |owner: &Owner| self.policy.adapts && owner.under_way > owner.receiver.window.size();
        self.owners.get(owner).is_some_and(|owner| owner.waiting.is_some() || is_over(owner))
    }
}

/// Finding owners.
impl Turns {
    pub(super) fn new(policy: Policy) -> Self {
        Self { policy, ..Self::default() }
    }

    /// Whether owners take turns even if none of them has a lane.
    pub(super) fn are_needed(&self) -> bool {
        self.policy.adapts
            || self.policy.limits.has_owner_limit()
            || self.owners.values().any(|one| one.waiting.is_some())
    }

    fn owner(&mut self, name: Arc<str>) -> &mut Owner {
        self.owners.entry(name).or_insert_with_key(|name| self.idle.remove(name).unwrap_or_default())
    }

    /// Puts the owners of the newest due deliveries in line. If the search `is_complete`, no other is due `from` there on.
    pub(super) fn found(&mut self, found: &[Found], from: Position, is_complete: bool, now: Instant) {
        if from.is_none() {
            self.start_over(found, is_complete, now);
        }
        for one in found {
            if is_complete { self.line_up(one, Some(one.first), one.seen) } else { self.line_up(one, from, u32::MAX) }
        }
        self.sweep.is_wanted |= !is_complete;
    }

    /// The owner that a step of the sweep should begin after, if one is due.
    pub(super) fn next_sweep(&mut self, now: Instant) -> Option<String> {
        if self.is_crowded(now) { None } else { self.sweep.step(now) }
    }

    pub(super) fn swept(&mut self, found: &[Found], last: Option<String>, took: Duration, now: Instant) {
        found.iter().for_each(|one| self.line_up(one, Some(one.first), u32::MAX));
        self.sweep.stepped(last, took, now);
    }

    /// Makes each owner's next share begin no later than `to`.
    pub(super) fn go_back(&mut self, to: Position) {
        for waiting in self.owners.values_mut().filter_map(|owner| owner.waiting.as_mut()) {
            waiting.from = waiting.from.min(to);
        }
    }

    /// Forgets what may have changed unseen, for a search of everything.
    fn start_over(&mut self, found: &[Found], is_complete: bool, now: Instant) {
        for (name, mut owner) in std::mem::take(&mut self.owners) {
            owner.waiting.take_if(|_| is_complete && !found.iter().any(|one| *one.owner == *name));
            if let Some(waiting) = &mut owner.waiting {
                (waiting.rests_until, waiting.at_most) = (None, if is_complete { 0 } else { waiting.at_most });
            }
            let is_idle = owner.waiting.is_none() && owner.under_way == 0;
            _ = if is_idle { self.idle.insert(name, owner) } else { self.owners.insert(name, owner) };
        }
        self.idle.retain(|_, owner| self.policy.adapts && owner.ended_at.is_some_and(|at| at + KEPT_FOR > now));
    }

    fn line_up(&mut self, found: &Found, from: Position, at_most: u32) {
        self.places += 1;
        let (place, is_paced) = (self.places, found.is_paced || self.policy.limits.has_owner_limit());
        let owner = self.owner(found.owner.as_str().into());
        let new = Waiting { from, at_most: 0, place, latest: found.last, is_paced, rests_until: None };
        let waiting = owner.waiting.get_or_insert(new);
        waiting.from = waiting.from.min(Some(found.first));
        waiting.latest = waiting.latest.max(found.last);
        waiting.at_most = waiting.at_most.saturating_add(at_most);
        waiting.is_paced = is_paced;
    }
}

/// Asking receivers, and counting their attempts.
impl Turns {
    pub(super) fn receiver(&mut self, owner: &str) -> Option<&mut Receiver> {
        self.owners.get_mut(owner).or_else(|| self.idle.get_mut(owner)).map(|owner| &mut owner.receiver)
    }

    pub(super) fn add_attempt(&mut self, name: &str) -> Arc<str> {
        let name = self.owners.get_key_value(name).map_or_else(|| name.into(), |(known, _)| Arc::clone(known));
        self.owner(Arc::clone(&name)).under_way += 1;
        name
    }

    /// Begins an attempt that was added.
    pub(super) fn begin(&mut self, name: &str) -> Option<Began> {
        let owner = self.owners.get_mut(name)?;
        let began = owner.receiver.window.begin(owner.under_way);
        self.load[began.condition as usize] += 1;
        Some(began)
    }

    pub(super) fn end(&mut self, name: &str, began: Began, end: Option<(ReceiverSignal, Duration)>, now: Instant) {
        self.load[began.condition as usize] -= 1;
        let (adapts, largest) = (self.policy.adapts, self.set_most().unwrap_or(LARGEST));
        let Some(owner) = self.owners.get_mut(name) else { return };
        (owner.under_way, owner.ended_at) = (owner.under_way - 1, Some(now));
        owner.waiting.iter_mut().for_each(|waiting| waiting.rests_until = None);
        if adapts && let Some((answer, took)) = end {
            owner.receiver.window.end(began, answer, took, largest);
        } else if !adapts && owner.under_way == 0 && owner.waiting.is_none() {
            self.owners.remove(name);
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn found(owner: &str) -> Found {
        Found {
            owner: owner.into(),
            first: DateTime::UNIX_EPOCH,
            last: DateTime::UNIX_EPOCH,
            seen: 100,
            is_paced: false,
        }
    }

    fn for_receivers(slots: u32) -> Turns {
        Turns::new(Policy { slots, adapts: true, ..Policy::default() })
    }

    fn deal_one(turns: &Turns, now: Instant) -> Vec<Share> {
        turns.deal(Prefer::LongestWaiting, 1, &BTreeMap::new(), now)
    }

    #[test]
    fn an_owner_that_was_served_goes_last_and_continues_where_it_stopped() {
        let mut turns = for_receivers(32);
        let now = Instant::now();
        let first = Some(DateTime::UNIX_EPOCH);
        let last = DateTime::from_timestamp(10, 0);
        turns.found(&[found("ann"), found("bob")], None, true, now);
        for (owner, from) in [("ann", first), ("bob", first), ("ann", last), ("bob", last)] {
            let shares = deal_one(&turns, now);
            assert_eq!(shares.len(), 1);
            assert_eq!(&*shares[0].owner, owner);
            assert_eq!(shares[0].from, from);
            turns.served(&shares, &HashMap::from([(owner, Served { took: 1, last })]), now);
        }
    }

    #[test]
    fn a_sweep_follows_an_incomplete_search_even_if_a_claim_comes_between() {
        let mut turns = for_receivers(32);
        let now = Instant::now();
        turns.found(&[found("ann")], None, false, now);
        turns.served(&[], &HashMap::new(), now);
        assert!(turns.next_sweep(now).is_some());
    }

    #[test]
    fn an_owner_rests_until_its_lanes_next_turn() {
        let mut turns = for_receivers(32);
        let now = Instant::now();
        let until = now + Duration::from_secs(1);
        turns.found(&[found("ann")], None, true, now);
        turns.rest("ann", now, until);
        assert!(deal_one(&turns, now).is_empty());
        assert_eq!(deal_one(&turns, until).len(), 1);
    }

    #[test]
    fn a_busy_owner_leaves_more_slots_free_on_a_larger_channel() {
        for (slots, spares) in [(32, 3), (256, 6)] {
            let turns = for_receivers(slots);
            let has_room = |free: u32| turns.has_room(&Window::default(), 3, &[slots - free, 0, 0]);
            assert!(has_room(spares + 1), "{slots} slots");
            assert!(!has_room(spares), "{slots} slots");
        }
    }

    #[test]
    fn an_idle_receiver_is_remembered_for_two_hours() {
        let mut turns = for_receivers(32);
        let now = Instant::now();
        turns.add_attempt("ann");
        let began = turns.begin("ann").unwrap();
        turns.end("ann", began, None, now);
        turns.found(&[], None, true, now + Duration::from_secs(119 * 60));
        assert!(turns.receiver("ann").is_some());
        turns.found(&[], None, true, now + Duration::from_secs(120 * 60));
        assert!(turns.receiver("ann").is_none());
    }
}
