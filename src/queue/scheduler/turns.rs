//! Allocates a channel's free slots to the owners with due deliveries. [`SlotAllocator::allocate`] decides how many
//! each one gets.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap};
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use postrider_actors::Delivery;

use super::SchedulerPolicy;
use super::extra_slots::{Addresses, BaseLoad, CountedRequest, PlannedBaseLoad};
use super::lane::LaneAllowance;
use super::positions::OwnerSweep;
use super::receiver::ReceiverHealth;
use super::servers::ServerUsers;
use super::statement::{DueOwner, OwnerShare, QueuePosition};
use super::window::{DEFAULT_MAX_WINDOW_SIZE, ReceiverCondition, WindowSnapshot};
use crate::model::receiver_signal::ReceiverSignal;

/// If more owners than this are in line, the sweep waits, and each owner that was served makes room for the next.
const MAX_WAITING_OWNERS: usize = 10_000;
/// Silent receivers share one part in this many of the slots, and so do those that refuse.
const FAILING_SLOTS_DIVISOR: u32 = 4;
/// For this many slots, each attempt of an owner needs one more slot to be free. The busiest owners then always leave
/// some slots to an owner that comes later.
const SLOTS_PER_SPARE: u32 = 128;
/// Extensions are used only while less than one part in this many of the slots is busy.
const EXTENSION_SLOTS_DIVISOR: u32 = 2;
/// An extension ends after this time without an attempt, even if deliveries wait, as during a hold.
const UNUSED_EXTENSION_RETENTION: Duration = Duration::from_secs(1);
/// The addresses of a receiver in line are forgotten after this time without an attempt, and those of an idle one at
/// once. Outdated ones would give one server several shares.
const ADDRESS_RETENTION: Duration = Duration::from_secs(30);
/// How long a receiver's window and condition are kept after its last attempt. A failure must outlast the longest usual
/// backoff.
const IDLE_RECEIVER_RETENTION: Duration = Duration::from_secs(2 * 3600);

/// The owners that a claim serves first, among those with equally many attempts in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OwnerPreference {
    LongestWaiting,
    Latest,
}

/// The deliveries that one claim took for an owner.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ClaimedShare {
    pub(super) count: u32,
    /// The position of the last one.
    pub(super) last: QueuePosition,
}

/// The owners of one channel.
#[derive(Debug, Default)]
pub(super) struct SlotAllocator {
    policy: SchedulerPolicy,
    owners: BTreeMap<Arc<str>, OwnerEntry>,
    /// Owners with no due delivery and no attempt. They are kept apart, so that allocation does not walk them.
    idle: HashMap<Arc<str>, OwnerEntry>,
    load: InFlightByCondition,
    base_load: BaseLoad,
    /// The attempts in flight beyond the default window, summed over all owners.
    extended_load: u32,
    /// The other replicas that send in the channel.
    pub(super) other_replicas: u32,
    servers: ServerUsers,
    /// The last place in line that was given out.
    last_ticket: u64,
    sweep: OwnerSweep,
}

#[derive(Debug, Default)]
struct OwnerEntry {
    waiting: Option<DueBacklog>,
    in_flight: u32,
    receiver: ReceiverHealth,
    addresses: Addresses,
    /// The end of its last attempt.
    ended_at: Option<Instant>,
}

/// The due deliveries of an owner.
#[derive(Debug)]
struct DueBacklog {
    from: QueuePosition,
    /// No more than these are known to be due.
    max_due: u32,
    ticket: u64,
    /// When the last one that a search has seen was recorded.
    latest: DateTime<Utc>,
    /// The owner's lane must be asked before each claim.
    is_paced: bool,
    cooldown_until: Option<Instant>,
}

/// The attempts in flight, by the [`ReceiverCondition`] that their receivers had when they began.
type InFlightByCondition = [u32; 3];

impl OwnerEntry {
    fn rank(&self, preference: OwnerPreference) -> Option<u64> {
        self.waiting.as_ref().map(|waiting| match preference {
            OwnerPreference::LongestWaiting => waiting.ticket,
            OwnerPreference::Latest => i64::MAX.abs_diff(waiting.latest.timestamp_micros()),
        })
    }
}

/// Allocating slots.
impl SlotAllocator {
    /// Decides each owner's share. The slots go out one by one, each to the owner with the fewest attempts in flight.
    /// An owner's share is limited by its due deliveries, by its lane, by [`Self::has_room`] and by
    /// [`Self::has_base_slot`].
    pub(super) fn allocate(
        &self,
        preference: OwnerPreference,
        mut slots: usize,
        lanes: &BTreeMap<Arc<str>, LaneAllowance>,
        now: Instant,
    ) -> Vec<OwnerShare> {
        let eligible: Vec<_> = self.eligible_owners(now).collect();
        let mut least_busy: BinaryHeap<_> = eligible
            .iter()
            .enumerate()
            .map(|(index, (_, owner, _))| Reverse((owner.in_flight, owner.rank(preference), index)))
            .collect();

        let mut allocated = vec![0; eligible.len()];
        let mut load = self.load;
        let mut base_load = self.base_load.plan();
        while slots > 0
            && let Some(Reverse((in_flight, rank, index))) = least_busy.pop()
        {
            let (name, owner, waiting) = eligible[index];
            let has_more_due = allocated[index] < waiting.max_due;
            let lane_allows =
                !waiting.is_paced || lanes.get(name).is_some_and(|lane| allocated[index] < lane.max_attempts);
            let has_room =
                self.has_room(&owner.receiver, in_flight, &load) && self.has_base_slot(owner, in_flight, &base_load);
            if has_more_due && lane_allows && has_room {
                allocated[index] += 1;
                slots -= 1;
                load[owner.receiver.window.condition as usize] += 1;
                base_load.add(&owner.addresses);
                least_busy.push(Reverse((in_flight + 1, rank, index)));
            }
        }

        let shares =
            eligible.into_iter().zip(allocated).filter(|(_, slots)| *slots > 0).map(|((name, _, waiting), slots)| {
                // If the latest owners go first, read from the front of each one's line (`None`). The sweep may not
                // have found their earlier deliveries yet.
                let known_from = waiting.from.filter(|_| preference == OwnerPreference::LongestWaiting);
                let from = lanes.get(name).and_then(|lane| lane.probe_from).unwrap_or(known_from);
                OwnerShare { owner: Arc::clone(name), slots, from, is_allowed: waiting.is_paced }
            });
        shares.collect()
    }

    /// Whether so many owners could begin at once that the line must not grow.
    fn has_too_many_waiting(&self, now: Instant) -> bool {
        let is_unhindered = |(_, owner, waiting): &(_, &OwnerEntry, &DueBacklog)| {
            owner.receiver.window.condition == ReceiverCondition::Healthy && !waiting.is_paced
        };
        self.owners.len() > MAX_WAITING_OWNERS
            && self.eligible_owners(now).filter(is_unhindered).count() > MAX_WAITING_OWNERS
    }

    /// Whether an owner with `in_flight` attempts may begin another: within its window, without taking the last free
    /// slots, and within the part of the slots that failing receivers share. Or else within its extension.
    fn has_room(&self, receiver: &ReceiverHealth, in_flight: u32, load: &InFlightByCondition) -> bool {
        let SchedulerPolicy { is_adaptive, slots, extra_slots, .. } = self.policy;
        let window = &receiver.window;

        !is_adaptive
            || self.has_room_in_extension(receiver, in_flight, load.iter().sum())
            || (in_flight < window.size()
                && self.leaves_spares(in_flight, slots.saturating_add(extra_slots), load.iter().sum())
                && (window.condition == ReceiverCondition::Healthy
                    || load[window.condition as usize] < slots.div_ceil(FAILING_SLOTS_DIVISOR)))
    }

    /// Whether the owner could begin that attempt too if the channel had only its base slots, and only the load of the
    /// owner's server or that of the payloads.
    fn has_base_slot(&self, owner: &OwnerEntry, in_flight: u32, base_load: &PlannedBaseLoad<'_>) -> bool {
        let SchedulerPolicy { slots, extra_slots, .. } = self.policy;
        if extra_slots == 0 {
            return true;
        }

        // An extension has a stricter limit of its own.
        let is_extended = in_flight >= DEFAULT_MAX_WINDOW_SIZE;
        let busy = base_load.busy_slots(&owner.addresses);
        busy < slots && (is_extended || self.leaves_spares(in_flight, slots, busy))
    }

    /// Whether enough of `slots` are free for an owner with `in_flight` attempts to take another.
    fn leaves_spares(&self, in_flight: u32, slots: u32, busy: u32) -> bool {
        let free = slots.saturating_sub(busy);
        // The slots of extensions count as spares, so that an extension makes no other owner's share smaller.
        let spares = free + self.extended_load;
        let needed = in_flight.saturating_mul((slots / SLOTS_PER_SPARE).max(1));
        in_flight == 0 || (in_flight < free && needed < spares) || self.configured_max_in_flight().is_some()
    }

    /// Whether an owner with a full window may begin another attempt, beside `load` attempts of all owners.
    fn has_room_in_extension(&self, receiver: &ReceiverHealth, in_flight: u32, load: u32) -> bool {
        (DEFAULT_MAX_WINDOW_SIZE..receiver.extension.usable_size(self.other_replicas)).contains(&in_flight)
            && receiver.window.size() == DEFAULT_MAX_WINDOW_SIZE
            && receiver.window.condition == ReceiverCondition::Healthy
            && load < self.policy.slots / EXTENSION_SLOTS_DIVISOR
    }

    /// The most attempts of one owner, if that follows from explicit settings.
    fn configured_max_in_flight(&self) -> Option<u32> {
        self.policy
            .limits
            .owner_in_flight
            .map(NonZeroU32::get)
            .or(self.policy.are_slots_set.then_some(self.policy.slots))
    }

    /// The owners that may begin an attempt now, unless their lanes object.
    fn eligible_owners(&self, now: Instant) -> impl Iterator<Item = (&Arc<str>, &OwnerEntry, &DueBacklog)> {
        let base_load = self.base_load.plan();
        self.owners.iter().filter_map(move |(name, owner)| {
            let waiting = owner.waiting.as_ref().filter(|waiting| waiting.cooldown_until <= Some(now))?;
            let has_room = self.has_room(&owner.receiver, owner.in_flight, &self.load)
                && self.has_base_slot(owner, owner.in_flight, &base_load);
            has_room.then_some((name, owner, waiting))
        })
    }

    /// The first `limit` owners in line whose lanes must be asked.
    pub(super) fn next_paced_owners(&self, preference: OwnerPreference, limit: usize, now: Instant) -> Vec<Arc<str>> {
        let mut paced: Vec<_> = self.eligible_owners(now).filter(|(.., waiting)| waiting.is_paced).collect();
        if paced.len() > limit {
            paced.select_nth_unstable_by_key(limit, |(_, owner, _)| (owner.in_flight, owner.rank(preference)));
        }
        paced.into_iter().take(limit).map(|(name, ..)| Arc::clone(name)).collect()
    }

    /// Leaves an owner out for a time, or until one of its attempts ends or everything is searched. If one has ended
    /// since its lane was asked, the allowance may be out of date already.
    pub(super) fn begin_cooldown(&mut self, owner: &str, asked_at: Instant, until: Instant) {
        let unchanged = self.owners.get_mut(owner).filter(|owner| owner.ended_at < Some(asked_at));
        if let Some(waiting) = unchanged.and_then(|owner| owner.waiting.as_mut()) {
            self.last_ticket += 1;
            (waiting.cooldown_until, waiting.ticket) = (Some(until), self.last_ticket);
        }
    }

    /// Sends the owners of `shares` to the end of the line, or out of it if nothing else of theirs is due.
    pub(super) fn requeue_served_owners(
        &mut self,
        shares: &[OwnerShare],
        taken: &HashMap<&str, ClaimedShare>,
        now: Instant,
    ) {
        let is_crowded = self.has_too_many_waiting(now);
        self.last_ticket += 1;
        for share in shares {
            let Some(owner) = self.owners.get_mut(&share.owner) else { continue };
            // A probe may have come from the end of the line.
            let is_in_order = !owner.receiver.is_paused;
            owner.waiting = owner.waiting.take().filter(|_| !is_crowded).and_then(|waiting| {
                let ClaimedShare { count, last } = *taken.get(&*share.owner)?;
                let from = last.filter(|_| is_in_order);
                let max_due = waiting.max_due.saturating_sub(count);
                (count >= share.slots && max_due > 0).then_some(DueBacklog {
                    from,
                    max_due,
                    ticket: self.last_ticket,
                    ..waiting
                })
            });
        }
        self.sweep.is_wanted |= is_crowded;
    }

    /// How long until a claim may get more, if that does not depend on the end of an attempt.
    pub(super) fn time_until_next_turn(&self, now: Instant) -> Option<Duration> {
        if self.eligible_owners(now).next().is_some() {
            return Some(Duration::ZERO);
        }
        let rests = self.owners.values().filter_map(|owner| owner.waiting.as_ref()?.cooldown_until);
        rests.filter(|until| *until > now).map(|until| until - now).chain(self.sweep.time_until_next_step(now)).min()
    }

    /// Whether other deliveries of the owner wait for a slot, its window has shrunk, other owners need the slots of its
    /// extension, or its server has no slot left for them.
    pub(super) fn must_yield(&self, owner: &str) -> bool {
        let other_load = self.load.iter().sum::<u32>().saturating_sub(1);
        let is_over = |owner: &OwnerEntry| {
            self.policy.is_adaptive
                && owner.in_flight > owner.receiver.window.size()
                && !self.has_room_in_extension(&owner.receiver, owner.in_flight - 1, other_load)
        };
        let is_at_full_server = |owner: &OwnerEntry| {
            other_load >= self.policy.slots / 2 && !self.has_base_slot(owner, 0, &self.base_load.plan())
        };
        self.owners
            .get(owner)
            .is_some_and(|owner| owner.waiting.is_some() || is_over(owner) || is_at_full_server(owner))
    }
}

/// Finding owners.
impl SlotAllocator {
    pub(super) fn new(policy: SchedulerPolicy) -> Self {
        Self { policy, ..Self::default() }
    }

    /// Whether owners take turns even if none of them has a lane.
    pub(super) fn is_needed(&self) -> bool {
        self.policy.is_adaptive
            || self.policy.limits.has_owner_limit()
            || self.owners.values().any(|owner| owner.waiting.is_some())
    }

    fn get_or_insert_owner(&mut self, name: Arc<str>) -> &mut OwnerEntry {
        self.owners.entry(name).or_insert_with_key(|name| self.idle.remove(name).unwrap_or_default())
    }

    /// Puts the owners of the newest due deliveries in line. If the search `is_complete`, no other is due `from` there
    /// on.
    pub(super) fn add_due_owners(&mut self, found: &[DueOwner], from: QueuePosition, is_complete: bool, now: Instant) {
        if from.is_none() {
            self.reset_for_full_search(found, is_complete, now);
        }
        for due in found {
            if is_complete {
                self.enqueue_owner(due, Some(due.first_ready_at), due.seen)
            } else {
                self.enqueue_owner(due, from, u32::MAX)
            }
        }
        self.sweep.is_wanted |= !is_complete;
    }

    /// Puts an owner in line for one delivery `from` this position on. False if it is in line already.
    pub(super) fn add_named_owner(&mut self, owner: String, from: DateTime<Utc>) -> bool {
        let is_new = self.owners.get(owner.as_str()).is_none_or(|known| known.waiting.is_none());
        if is_new {
            let due = DueOwner { owner, first_ready_at: from, last_recorded_at: from, seen: 1, is_paced: false };
            self.enqueue_owner(&due, Some(from), due.seen);
        }
        is_new
    }

    /// The owner that a step of the sweep should begin after, if one is due.
    pub(super) fn begin_sweep_step(&mut self, now: Instant) -> Option<String> {
        if self.has_too_many_waiting(now) { None } else { self.sweep.begin_step(now) }
    }

    pub(super) fn finish_sweep_step(&mut self, found: &[DueOwner], last: Option<String>, took: Duration, now: Instant) {
        found.iter().for_each(|due| self.enqueue_owner(due, Some(due.first_ready_at), u32::MAX));
        self.sweep.finish_step(last, took, now);
    }

    /// Makes each owner's next share begin no later than `to`.
    pub(super) fn rewind(&mut self, to: QueuePosition) {
        for waiting in self.owners.values_mut().filter_map(|owner| owner.waiting.as_mut()) {
            waiting.from = waiting.from.min(to);
        }
    }

    /// Forgets what may have changed unseen, for a search of everything.
    fn reset_for_full_search(&mut self, found: &[DueOwner], is_complete: bool, now: Instant) {
        for (name, mut owner) in std::mem::take(&mut self.owners) {
            owner.waiting.take_if(|_| is_complete && !found.iter().any(|due| *due.owner == *name));
            if let Some(waiting) = &mut owner.waiting {
                (waiting.cooldown_until, waiting.max_due) = (None, if is_complete { 0 } else { waiting.max_due });
            }
            let is_idle = owner.waiting.is_none() && owner.in_flight == 0;
            let has_rested = owner.ended_at.is_some_and(|at| at + UNUSED_EXTENSION_RETENTION <= now);
            if is_idle || (owner.in_flight == 0 && has_rested) {
                // The receiver may be scaled down before its next backlog.
                owner.receiver.extension.end();
            }
            if is_idle || (owner.in_flight == 0 && owner.ended_at.is_some_and(|at| at + ADDRESS_RETENTION <= now)) {
                owner.addresses = None;
            }
            _ = if is_idle { self.idle.insert(name, owner) } else { self.owners.insert(name, owner) };
        }
        self.idle.retain(|_, owner| {
            self.policy.is_adaptive && owner.ended_at.is_some_and(|at| at + IDLE_RECEIVER_RETENTION > now)
        });
        self.servers.forget_old_requests(now);
        self.base_load.forget_idle_servers();
    }

    fn enqueue_owner(&mut self, found: &DueOwner, from: QueuePosition, max_due: u32) {
        self.last_ticket += 1;
        let ticket = self.last_ticket;
        let is_paced = found.is_paced || self.policy.limits.has_owner_limit();
        let owner = self.get_or_insert_owner(found.owner.as_str().into());
        let new =
            DueBacklog { from, max_due: 0, ticket, latest: found.last_recorded_at, is_paced, cooldown_until: None };
        let waiting = owner.waiting.get_or_insert(new);
        waiting.from = waiting.from.min(Some(found.first_ready_at));
        waiting.latest = waiting.latest.max(found.last_recorded_at);
        waiting.max_due = waiting.max_due.saturating_add(max_due);
        waiting.is_paced = is_paced;
    }
}

/// Asking receivers, and counting their attempts.
impl SlotAllocator {
    pub(super) fn receiver_mut(&mut self, owner: &str) -> Option<&mut ReceiverHealth> {
        self.owners.get_mut(owner).or_else(|| self.idle.get_mut(owner)).map(|owner| &mut owner.receiver)
    }

    pub(super) fn add_attempt(&mut self, name: &str) -> Arc<str> {
        let name = self.owners.get_key_value(name).map_or_else(|| name.into(), |(known, _)| Arc::clone(known));
        let owner = self.get_or_insert_owner(Arc::clone(&name));
        owner.in_flight += 1;
        if owner.in_flight > DEFAULT_MAX_WINDOW_SIZE {
            self.extended_load += 1;
        }
        name
    }

    /// Begins an attempt that was added.
    pub(super) fn begin_attempt(&mut self, name: &str) -> Option<WindowSnapshot> {
        let owner = self.owners.get_mut(name)?;
        let at_start = owner.receiver.window.snapshot(owner.in_flight);
        self.load[at_start.condition as usize] += 1;
        Some(at_start)
    }

    /// Counts the request of an attempt that has begun, if the channel has extra slots.
    pub(super) fn count_request(&mut self, owner: &str, delivery: &Delivery) -> Option<CountedRequest> {
        let addresses = self.owners.get(owner).filter(|_| self.policy.extra_slots > 0)?.addresses.clone();
        let request = CountedRequest { addresses, payload_bytes: delivery.payload.len() };
        self.base_load.add(&request);
        Some(request)
    }

    /// Ends a counted request, and learns from the addresses that it has `found`.
    pub(super) fn end_request(&mut self, name: &str, request: &CountedRequest, found: Option<&Arc<[SocketAddr]>>) {
        self.base_load.remove(request);
        let Some(found) = found else { return };

        match &request.addresses {
            None => self.owners.get_mut(name).into_iter().for_each(|owner| owner.addresses = Some(Arc::clone(found))),
            Some(counted) if found.iter().all(|address| counted.contains(address)) => {}
            // The server may have moved, with all its receivers, so each receiver's next request counts at every
            // server. When those requests have ended, so have the ones that were counted at the old address.
            Some(counted) if self.owners.get(name).is_some_and(|owner| owner.addresses.is_some()) => {
                for owner in self.owners.values_mut() {
                    owner.addresses.take_if(|known| known.iter().any(|address| counted.contains(address)));
                }
            }
            Some(_) => {}
        }
    }

    /// Whether windows can get an extension in this channel.
    pub(super) fn can_extend(&self) -> bool {
        self.policy.is_adaptive && self.configured_max_in_flight().is_none()
    }

    /// Limits extensions by the payload and the server of an attempt that has begun.
    pub(super) fn observe_request(&mut self, owner: &Arc<str>, delivery: &Delivery, now: Instant) {
        if !self.policy.is_adaptive {
            return;
        }
        if let Some(receiver) = self.receiver_mut(owner) {
            receiver.extension.observe_payload(delivery.payload.len());
        }

        let Some(other) = self.servers.observe_request(owner, &delivery.destination, now) else { return };
        for name in [owner, &other] {
            if let Some(receiver) = self.receiver_mut(name) {
                receiver.extension.suspend(now);
            }
        }
    }

    pub(super) fn end_attempt(
        &mut self,
        name: &str,
        at_start: WindowSnapshot,
        end: Option<(ReceiverSignal, Duration)>,
        has_slow_attempt: impl FnOnce() -> bool,
        now: Instant,
    ) {
        self.load[at_start.condition as usize] -= 1;
        let is_adaptive = self.policy.is_adaptive;
        let configured_max = self.configured_max_in_flight();
        let Some(owner) = self.owners.get_mut(name) else { return };
        if owner.in_flight > DEFAULT_MAX_WINDOW_SIZE {
            self.extended_load -= 1;
        }
        (owner.in_flight, owner.ended_at) = (owner.in_flight - 1, Some(now));
        owner.waiting.iter_mut().for_each(|waiting| waiting.cooldown_until = None);

        if is_adaptive && let Some((signal, took)) = end {
            let max_size = configured_max.unwrap_or(DEFAULT_MAX_WINDOW_SIZE);
            owner.receiver.window.observe_attempt(at_start, signal, took, max_size);
            owner.receiver.window.expire_overload(signal, now);
            if configured_max.is_none() {
                owner.receiver.extension.observe_attempt(at_start.in_flight, signal, took, has_slow_attempt, now);
            }
        } else if !is_adaptive && owner.in_flight == 0 && owner.waiting.is_none() {
            self.owners.remove(name);
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::queue::scheduler::simulation::fake_lease;

    fn due_owner(owner: &str) -> DueOwner {
        DueOwner {
            owner: owner.into(),
            first_ready_at: DateTime::UNIX_EPOCH,
            last_recorded_at: DateTime::UNIX_EPOCH,
            seen: 100,
            is_paced: false,
        }
    }

    fn adaptive_allocator(slots: u32) -> SlotAllocator {
        SlotAllocator::new(SchedulerPolicy { slots, is_adaptive: true, ..SchedulerPolicy::default() })
    }

    fn allocate_one_slot(turns: &SlotAllocator, now: Instant) -> Vec<OwnerShare> {
        turns.allocate(OwnerPreference::LongestWaiting, 1, &BTreeMap::new(), now)
    }

    #[test]
    fn an_owner_that_was_served_goes_last_and_continues_where_it_stopped() {
        let mut turns = adaptive_allocator(32);
        let now = Instant::now();
        let first = Some(DateTime::UNIX_EPOCH);
        let last = DateTime::from_timestamp(10, 0);
        turns.add_due_owners(&[due_owner("ann"), due_owner("bob")], None, true, now);
        for (owner, from) in [("ann", first), ("bob", first), ("ann", last), ("bob", last)] {
            let shares = allocate_one_slot(&turns, now);
            assert_eq!(shares.len(), 1);
            assert_eq!(&*shares[0].owner, owner);
            assert_eq!(shares[0].from, from);
            turns.requeue_served_owners(&shares, &HashMap::from([(owner, ClaimedShare { count: 1, last })]), now);
        }
    }

    #[test]
    fn a_sweep_follows_an_incomplete_search_even_if_a_claim_comes_between() {
        let mut turns = adaptive_allocator(32);
        let now = Instant::now();
        turns.add_due_owners(&[due_owner("ann")], None, false, now);
        turns.requeue_served_owners(&[], &HashMap::new(), now);
        assert!(turns.begin_sweep_step(now).is_some());
    }

    #[test]
    fn an_owner_rests_until_its_lanes_next_turn() {
        let mut turns = adaptive_allocator(32);
        let now = Instant::now();
        let until = now + Duration::from_secs(1);
        turns.add_due_owners(&[due_owner("ann")], None, true, now);
        turns.begin_cooldown("ann", now, until);
        assert!(allocate_one_slot(&turns, now).is_empty());
        assert_eq!(allocate_one_slot(&turns, until).len(), 1);
    }

    #[test]
    fn a_busy_owner_leaves_more_slots_free_on_a_larger_channel() {
        for (slots, spares) in [(32, 3), (256, 6)] {
            let turns = adaptive_allocator(slots);
            let has_room = |free: u32| turns.has_room(&ReceiverHealth::default(), 3, &[slots - free, 0, 0]);
            assert!(has_room(spares + 1), "{slots} slots");
            assert!(!has_room(spares), "{slots} slots");
        }
    }

    fn begin_attempts(turns: &mut SlotAllocator, owner: &str, count: u32) -> Vec<WindowSnapshot> {
        let names: Vec<_> = (0..count).map(|_| turns.add_attempt(owner)).collect();
        names.iter().map(|name| turns.begin_attempt(name).unwrap()).collect()
    }

    /// The slots that the only owner in line would get.
    fn offered_slots(turns: &SlotAllocator, now: Instant) -> u32 {
        let shares = turns.allocate(OwnerPreference::LongestWaiting, usize::MAX, &BTreeMap::new(), now);
        shares.iter().map(|share| share.slots).sum()
    }

    /// Gives `ann` an endless backlog, and ends many rounds of her attempts with the same latency.
    fn after_quick_rounds(policy: SchedulerPolicy, now: Instant) -> SlotAllocator {
        let mut turns = SlotAllocator::new(SchedulerPolicy { is_adaptive: true, ..policy });
        turns.add_due_owners(&[due_owner("ann")], None, false, now);
        for _ in 0..20 {
            let count = offered_slots(&turns, now);
            for at_start in begin_attempts(&mut turns, "ann", count) {
                turns.end_attempt(
                    "ann",
                    at_start,
                    Some((ReceiverSignal::Accepted, Duration::from_millis(100))),
                    || false,
                    now,
                );
            }
        }
        turns
    }

    #[test]
    fn extensions_leave_half_of_the_slots_free() {
        let now = Instant::now();
        for (slots, others, offered) in [(768, 0, 384), (768, 60, 324), (512, 0, 256), (128, 0, 64), (4096, 0, 384)] {
            let mut turns = after_quick_rounds(SchedulerPolicy { slots, ..SchedulerPolicy::default() }, now);
            begin_attempts(&mut turns, "bob", others);
            assert_eq!(offered_slots(&turns, now), offered, "{slots} slots");
        }
    }

    #[test]
    fn an_operators_limit_gets_no_extension() {
        let now = Instant::now();
        let mut policy = SchedulerPolicy { slots: 768, ..SchedulerPolicy::default() };
        policy.limits.owner_in_flight = NonZeroU32::new(64);
        let mut turns = SlotAllocator::new(SchedulerPolicy { is_adaptive: true, ..policy });
        for count in [4, 8, 16, 32, 64, 64, 64] {
            for at_start in begin_attempts(&mut turns, "ann", count) {
                turns.end_attempt(
                    "ann",
                    at_start,
                    Some((ReceiverSignal::Accepted, Duration::from_millis(100))),
                    || false,
                    now,
                );
            }
        }
        let has_room = |in_flight| turns.has_room(&turns.owners["ann"].receiver, in_flight, &[in_flight, 0, 0]);
        assert_eq!([63, 64].map(has_room), [true, false]);
    }

    #[test]
    fn a_large_payload_ends_an_extension() {
        let now = Instant::now();
        let mut turns = after_quick_rounds(SchedulerPolicy { slots: 768, ..SchedulerPolicy::default() }, now);
        let delivery = Delivery { payload: "x".repeat(256 << 10), ..fake_lease(0, 0, 0).delivery };
        turns.observe_request(&"ann".into(), &delivery, now);
        assert_eq!(offered_slots(&turns, now), 64);
    }

    #[test]
    fn an_extension_ends_after_a_second_without_attempts() {
        let now = Instant::now();
        let mut turns = after_quick_rounds(SchedulerPolicy { slots: 768, ..SchedulerPolicy::default() }, now);
        for (millis, offered) in [(999, 384), (1000, 64)] {
            turns.add_due_owners(&[due_owner("ann")], None, false, now + Duration::from_millis(millis));
            assert_eq!(offered_slots(&turns, now), offered);
        }
    }

    #[test]
    fn keys_give_up_the_slots_of_an_extension_when_other_owners_are_busy() {
        let now = Instant::now();
        let mut turns = after_quick_rounds(SchedulerPolicy { slots: 768, ..SchedulerPolicy::default() }, now);
        begin_attempts(&mut turns, "ann", 384);
        turns.add_due_owners(&[], None, true, now);
        assert!(!turns.must_yield("ann"));
        begin_attempts(&mut turns, "bob", 1);
        assert!(turns.must_yield("ann"));
    }

    fn allocator_with_extra_slots(owners: &[String], now: Instant) -> SlotAllocator {
        let policy = SchedulerPolicy { slots: 768, extra_slots: 1280, is_adaptive: true, ..SchedulerPolicy::default() };
        let mut turns = SlotAllocator::new(policy);
        turns.add_due_owners(&Vec::from_iter(owners.iter().map(|owner| due_owner(owner))), None, false, now);
        turns
    }

    /// Makes a whole request that finds the receiver at these ports.
    fn find_at(turns: &mut SlotAllocator, owner: &str, ports: &[u16]) {
        let request = turns.count_request(owner, &fake_lease(0, 0, 0).delivery).unwrap();
        let found = ports.iter().map(|port| SocketAddr::from(([127, 0, 0, 1], *port))).collect();
        turns.end_request(owner, &request, Some(&found));
    }

    /// Begins the attempts that claims would get, until none is left. Returns their number.
    fn fill(turns: &mut SlotAllocator, payload_bytes: usize, now: Instant) -> u32 {
        let delivery = Delivery { payload: "x".repeat(payload_bytes), ..fake_lease(0, 0, 0).delivery };
        loop {
            let free = 2048 - turns.load.iter().sum::<u32>();
            let shares = turns.allocate(OwnerPreference::LongestWaiting, free as usize, &BTreeMap::new(), now);
            if shares.is_empty() {
                return 2048 - free;
            }
            for share in shares {
                for _ in begin_attempts(turns, &share.owner, share.slots) {
                    turns.count_request(&share.owner, &delivery);
                }
            }
        }
    }

    fn many_owners() -> Vec<String> {
        (0..2048).map(|nth| nth.to_string()).collect()
    }

    #[test]
    fn extra_slots_are_only_for_small_payloads_to_known_and_different_servers() {
        let (owners, now) = (many_owners(), Instant::now());
        let attempts = |ports_of: fn(u16) -> Vec<u16>, payload_bytes| {
            let mut turns = allocator_with_extra_slots(&owners, now);
            for (nth, owner) in (0..).zip(&owners).filter(|(nth, _)| !ports_of(*nth).is_empty()) {
                find_at(&mut turns, owner, &ports_of(nth));
            }
            fill(&mut turns, payload_bytes, now)
        };

        assert_eq!(attempts(|nth| vec![nth], 1024), 2048);
        assert_eq!(attempts(|nth| vec![nth], 256 << 10), 768, "the largest payloads");
        assert_eq!(attempts(|_| vec![], 1024), 768, "unknown addresses");
        assert_eq!(attempts(|nth| vec![nth, 9000], 1024), 752, "each name also has one common address");
    }

    #[test]
    fn a_server_that_moves_gets_no_share_for_its_old_address_and_another_for_its_new_one() {
        let (owners, now) = (many_owners(), Instant::now());
        let mut turns = allocator_with_extra_slots(&owners, now);
        owners.iter().for_each(|owner| find_at(&mut turns, owner, &[1]));
        for owner in &owners[..1000] {
            find_at(&mut turns, owner, &[2]);
            find_at(&mut turns, owner, &[2]);
        }
        assert_eq!(fill(&mut turns, 1024, now), 768);
    }

    #[test]
    fn an_idle_receiver_is_remembered_for_two_hours() {
        let mut turns = adaptive_allocator(32);
        let now = Instant::now();
        turns.add_attempt("ann");
        let at_start = turns.begin_attempt("ann").unwrap();
        turns.end_attempt("ann", at_start, None, || false, now);
        turns.add_due_owners(&[], None, true, now + Duration::from_secs(119 * 60));
        assert!(turns.receiver_mut("ann").is_some());
        turns.add_due_owners(&[], None, true, now + Duration::from_secs(120 * 60));
        assert!(turns.receiver_mut("ann").is_none());
    }

    #[test]
    fn a_window_doubles_again_ten_minutes_after_an_overload() {
        let mut turns = adaptive_allocator(32);
        let start = Instant::now();
        let mut size_after = |(attempts, signal, minute): (u32, ReceiverSignal, u64)| {
            let begin = |_| {
                turns.add_attempt("ann");
                turns.begin_attempt("ann").unwrap()
            };
            let snapshots: Vec<_> = (0..attempts).map(begin).collect();
            for at_start in snapshots {
                let now = start + Duration::from_secs(minute * 60);
                turns.end_attempt("ann", at_start, Some((signal, Duration::ZERO)), || false, now);
            }
            turns.receiver_mut("ann").unwrap().window.size()
        };

        let failure = ReceiverSignal::Unavailable;
        let success = ReceiverSignal::Accepted;
        assert_eq!([(1, failure, 0), (1, failure, 5), (1, success, 14)].map(&mut size_after), [2, 1, 2]);
        assert_eq!([(1, success, 15), (4, success, 15), (7, success, 15)].map(&mut size_after), [4, 7, 12]);
    }
}
