//! Deals a channel's free slots to the owners that have due deliveries. Each slot goes to the owner with the fewest
//! attempts under way, and among equals to the one that has waited longest. A claim may instead [`Prefer`]
//! the one whose deliveries came last.
//!
//! This state belongs to one process and may be lost: a [search](super::search) finds the owners again.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use postrider_actors::{ClaimToken, Ended, Lease, Reason, Verdict};

use crate::model::limits::Limits;
use crate::queue::claim::people::Prefer;
use crate::queue::owners::failing::{Change, Streak};
use crate::queue::owners::search::{Found, Newest, Sweep, Swept};
use crate::queue::owners::window::{Began, Condition, LARGEST, Window};

/// If more owners than this are in line, the sweep waits, and each owner that was served makes room for the next.
const MOST_IN_LINE: usize = 10_000;
/// Silent receivers share one part in this many of the slots, and so do those that refuse.
const FAILING_PART: u32 = 4;
/// For this many slots, each attempt of an owner needs one more slot to be free. The busiest owners then always leave
/// some slots to an owner that comes later.
const SLOTS_FOR_A_SPARE: u32 = 128;

/// The slots that an owner gets in one claim.
#[derive(Debug, Clone)]
pub(in crate::queue) struct Share {
    pub(in crate::queue) owner: Arc<str>,
    pub(in crate::queue) most: u32,
    /// Where its due deliveries begin in the index; `None`: at the front.
    pub(in crate::queue) from: Option<DateTime<Utc>>,
    /// The owner's lane was asked, and allows these attempts.
    pub(in crate::queue) is_allowed: bool,
}

/// For each owner, the number of deliveries that a claim took and the position of the last one.
pub(in crate::queue) type Taken<'a> = HashMap<&'a str, (u32, DateTime<Utc>)>;

/// The owners of one channel.
#[derive(Debug, Default)]
pub(in crate::queue) struct Turns {
    limits: Limits,
    /// All slots of the channel in this process, if its limits adapt to the receivers.
    adaptive_slots: Option<u32>,
    /// The most attempts of one owner, if that follows from explicit settings.
    set_most: Option<u32>,
    owners: HashMap<Arc<str>, Owner>,
    /// Owners with no due delivery and no attempt. They are kept apart, so that dealing does not walk them.
    idle: HashMap<Arc<str>, Owner>,
    load: Load,
    attempts: HashMap<ClaimToken, Attempt>,
    /// The last place in line that was given out.
    places: u64,
    is_crowded: bool,
    sweep: Sweep,
}

#[derive(Debug, Default)]
struct Owner {
    waiting: Option<Waiting>,
    under_way: u32,
    window: Window,
    streak: Streak,
    /// The end of its last attempt.
    ended_at: Option<Instant>,
}

/// The due deliveries of an owner.
#[derive(Debug)]
struct Waiting {
    from: Option<DateTime<Utc>>,
    /// No more than these are known to be due.
    at_most: u32,
    place: u64,
    /// When the last one that a search has seen was recorded.
    latest: DateTime<Utc>,
    /// The owner's lane must be asked before each claim.
    is_paced: bool,
    rests_until: Option<Instant>,
}

impl Waiting {
    /// The owner's place in the line for this claim.
    fn rank(&self, prefer: Prefer) -> u64 {
        match prefer {
            Prefer::LongestWaiting => self.place,
            Prefer::Latest => i64::MAX.abs_diff(self.latest.timestamp_micros()),
        }
    }
}

#[derive(Debug)]
struct Attempt {
    owner: Arc<str>,
    began: Began,
    /// An attempt whose outcome is never recorded counts until then.
    lease_ends: Instant,
}

/// The attempts under way, by the [`Condition`] that their receivers had when they began.
type Load = [u32; 3];

/// Finding owners.
impl Turns {
    pub(super) fn new(limits: Limits) -> Self {
        Self { limits, ..Self::default() }
    }

    /// Lets the limits adapt to the receivers. If the `slots` are set explicitly, one receiver may grow into all of them.
    pub(in crate::queue) fn adapt(&mut self, slots: u32, are_set: bool) {
        self.adaptive_slots = Some(slots);
        self.set_most = self.limits.owner_in_flight.map(NonZeroU32::get).or(are_set.then_some(slots));
    }

    fn owner(&mut self, name: &str) -> &mut Owner {
        self.owners.entry(name.into()).or_insert_with(|| self.idle.remove(name).unwrap_or_default())
    }

    /// Whether owners take turns even if none of them is paced.
    pub(super) fn are_needed(&self) -> bool {
        self.adaptive_slots.is_some() || self.limits.in_turn() || self.owners.values().any(|one| one.waiting.is_some())
    }

    /// Puts the owners of `newest` in line. Returns the owner that a step of the sweep should begin after, if one is due.
    pub(in crate::queue) fn found(&mut self, newest: &Newest, now: Instant) -> Option<String> {
        if newest.begin.is_none() {
            self.start_over(newest, now);
        }
        for found in &newest.found {
            if newest.is_complete {
                self.line_up(found, Some(found.first), u32::try_from(found.seen).unwrap_or(u32::MAX));
            } else {
                self.line_up(found, newest.begin, u32::MAX);
            }
        }
        if !newest.is_complete {
            self.sweep.want();
        }
        if self.is_crowded { None } else { self.sweep.step(now) }
    }

    /// Makes each owner's next share begin no later than `to`, or at the front.
    pub(in crate::queue) fn go_back(&mut self, to: Option<DateTime<Utc>>) {
        for waiting in self.owners.values_mut().filter_map(|owner| owner.waiting.as_mut()) {
            waiting.from = waiting.from.min(to);
        }
    }

    pub(in crate::queue) fn swept(&mut self, swept: Swept, now: Instant) {
        for found in &swept.found {
            self.line_up(found, Some(found.first), u32::MAX);
        }
        self.sweep.stepped(swept, now);
    }

    /// Forgets what may have changed unseen, for a search of everything.
    fn start_over(&mut self, newest: &Newest, now: Instant) {
        for (_, lost) in self.attempts.extract_if(|_, attempt| attempt.lease_ends <= now) {
            self.owners.entry(lost.owner).and_modify(|owner| owner.under_way -= 1);
            self.load[lost.began.condition as usize] -= 1;
        }
        self.idle.extend(self.owners.extract_if(|name, owner| {
            owner.waiting.take_if(|_| newest.is_complete && !newest.found.iter().any(|one| *one.owner == **name));
            if let Some(waiting) = &mut owner.waiting {
                waiting.rests_until = None;
                waiting.at_most = if newest.is_complete { 0 } else { waiting.at_most };
            }
            owner.waiting.is_none() && owner.under_way == 0
        }));
        let is_kept = |owner: &Owner| owner.ended_at.is_some_and(|at| at + owner.window.kept_for() > now);
        self.idle.retain(|_, owner| self.adaptive_slots.is_some() && is_kept(owner));
        self.owners.shrink_to(2 * self.owners.len());
    }

    fn line_up(&mut self, found: &Found, from: Option<DateTime<Utc>>, at_most: u32) {
        self.places += 1;
        let is_paced = found.is_paced || self.limits.in_turn();
        let new = Waiting { from, at_most: 0, place: self.places, latest: found.last, is_paced, rests_until: None };
        let waiting = self.owner(&found.owner).waiting.get_or_insert(new);
        waiting.from = waiting.from.min(Some(found.first));
        waiting.latest = waiting.latest.max(found.last);
        waiting.at_most = waiting.at_most.saturating_add(at_most);
        waiting.is_paced = is_paced;
    }
}

/// Dealing slots.
impl Turns {
    /// Whether an owner with `under_way` attempts may begin another.
    fn has_room(&self, window: &Window, under_way: u32, load: &Load) -> bool {
        let Some(slots) = self.adaptive_slots else { return true };
        let free = slots.saturating_sub(load.iter().sum());
        let leaves_spares = under_way.saturating_mul((slots / SLOTS_FOR_A_SPARE).max(1)) < free;
        under_way < window.size()
            && (under_way == 0 || leaves_spares || self.set_most.is_some())
            && (window.condition == Condition::Well || load[window.condition as usize] < slots.div_ceil(FAILING_PART))
    }

    /// The owners that may begin an attempt now, unless their lanes object.
    fn in_line(&self, now: Instant) -> impl Iterator<Item = (&Arc<str>, &Owner, &Waiting)> {
        self.owners.iter().filter_map(move |(name, owner)| {
            let waiting =
                owner.waiting.as_ref().filter(|waiting| waiting.rests_until.is_none_or(|until| until <= now))?;
            self.has_room(&owner.window, owner.under_way, &self.load).then_some((name, owner, waiting))
        })
    }

    /// The first `most` owners in line whose lanes must be asked.
    pub(in crate::queue) fn paced(&self, prefer: Prefer, most: usize, now: Instant) -> Vec<Arc<str>> {
        let mut paced: Vec<_> = self.in_line(now).filter(|(.., waiting)| waiting.is_paced).collect();
        if paced.len() > most {
            paced.select_nth_unstable_by_key(most, |(_, owner, waiting)| (owner.under_way, waiting.rank(prefer)));
        }
        paced.into_iter().take(most).map(|(name, ..)| Arc::clone(name)).collect()
    }

    /// Leaves an owner out for a time, or until one of its attempts ends or everything is searched. If one has ended since
    /// its lane was asked, the answer may be out of date already.
    pub(in crate::queue) fn rest(&mut self, owner: &str, asked_at: Instant, until: Instant) {
        let unchanged = self.owners.get_mut(owner).filter(|owner| owner.ended_at < Some(asked_at));
        if let Some(waiting) = unchanged.and_then(|owner| owner.waiting.as_mut()) {
            self.places += 1;
            (waiting.rests_until, waiting.place) = (Some(until), self.places);
        }
    }

    /// Deals up to `slots`. A paced owner gets no more than is `allowed` for it.
    pub(in crate::queue) fn deal(
        &mut self,
        prefer: Prefer,
        slots: usize,
        allowed: impl Fn(&str) -> u32,
        now: Instant,
    ) -> Vec<Share> {
        let mut load = self.load;
        let line: Vec<_> = self.in_line(now).collect();
        let unhindered =
            line.iter().filter(|(_, owner, waiting)| owner.window.condition == Condition::Well && !waiting.is_paced);
        let is_crowded = line.len() > MOST_IN_LINE && unhindered.count() > MOST_IN_LINE;
        let order = line
            .iter()
            .enumerate()
            .map(|(nth, (_, owner, waiting))| Reverse((owner.under_way, waiting.rank(prefer), nth)));
        let mut next: BinaryHeap<_> = order.collect();
        let (mut dealt, mut left) = (vec![0; line.len()], slots);
        while let Some(Reverse((under_way, place, nth))) = next.pop().filter(|_| left > 0) {
            let (name, owner, waiting) = line[nth];
            let most = if waiting.is_paced { allowed(name).min(waiting.at_most) } else { waiting.at_most };
            if dealt[nth] < most && self.has_room(&owner.window, under_way, &load) {
                (dealt[nth], left) = (dealt[nth] + 1, left - 1);
                load[owner.window.condition as usize] += 1;
                next.push(Reverse((under_way + 1, place, nth)));
            }
        }
        let shares = line.into_iter().zip(dealt).filter(|(_, most)| *most > 0).map(|((name, _, waiting), most)| {
            // The sweep may not have found the earlier deliveries of a late owner yet.
            let from = waiting.from.filter(|_| prefer == Prefer::LongestWaiting);
            Share { owner: Arc::clone(name), most, from, is_allowed: waiting.is_paced }
        });
        let shares = shares.collect();
        self.is_crowded = is_crowded;
        shares
    }

    /// Sends the owners of `shares` to the end of the line, or out of it if nothing else of theirs is due.
    pub(in crate::queue) fn served(&mut self, shares: &[Share], taken: &Taken<'_>) {
        self.places += 1;
        for share in shares {
            let Some(owner) = self.owners.get_mut(&share.owner) else { continue };
            owner.waiting = owner.waiting.take().filter(|_| !self.is_crowded).and_then(|waiting| {
                let (took, last) = *taken.get(&*share.owner)?;
                let at_most = waiting.at_most.saturating_sub(took);
                (took == share.most && at_most > 0).then_some(Waiting {
                    // A probe may have come from the end of the line.
                    from: (!owner.streak.is_paused).then_some(last),
                    at_most,
                    place: self.places,
                    ..waiting
                })
            });
        }
        if self.is_crowded {
            self.sweep.want();
        }
    }

    /// How long until a claim may get more, if that does not depend on the end of an attempt.
    pub(in crate::queue) fn next_turn(&self, now: Instant) -> Option<Duration> {
        if self.in_line(now).next().is_some() {
            return Some(Duration::ZERO);
        }
        let rests = self.owners.values().filter_map(|owner| owner.waiting.as_ref()?.rests_until);
        rests.filter(|until| *until > now).map(|until| until - now).chain(self.sweep.wait(now)).min()
    }

    /// Whether a key of this owner must give its slot back, because other deliveries of the owner wait for one or its
    /// window has shrunk.
    pub(in crate::queue) fn must_yield(&self, owner: &str) -> bool {
        let is_over = |owner: &Owner| self.adaptive_slots.is_some() && owner.under_way > owner.window.size();
        self.owners.get(owner).is_some_and(|owner| owner.waiting.is_some() || is_over(owner))
    }
}

/// Counting attempts.
impl Turns {
    pub(in crate::queue) fn begin<'a>(&mut self, leases: impl Iterator<Item = &'a Lease> + Clone, lease_ends: Instant) {
        for lease in leases.clone() {
            self.owner(&lease.delivery.owner).under_way += 1;
        }
        for lease in leases {
            if let Some((name, owner)) = self.owners.get_key_value(lease.delivery.owner.as_str()) {
                let began = owner.window.begin(owner.under_way);
                self.load[began.condition as usize] += 1;
                self.attempts.insert(lease.token, Attempt { owner: Arc::clone(name), began, lease_ends });
            }
        }
    }

    /// Counts a recorded outcome towards the pause of a receiver that [fails](super::failing).
    pub(in crate::queue) fn hear<E>(&mut self, ended: &Ended<E>, now: Instant) -> Option<Change> {
        let adapts = self.adaptive_slots.is_some();
        let owner = self.owners.get_mut(ended.owner.as_str()).filter(|owner| adapts || owner.streak.is_paused)?;
        let change = owner.streak.add(&ended.verdict, now)?;
        if change == Change::Recovers {
            owner.window.recover();
        }
        Some(change)
    }

    /// Notes that the lane of an owner is paused for failures, perhaps by another replica.
    pub(in crate::queue) fn note_pause(&mut self, owner: &str) {
        let owner = self.owner(owner);
        owner.streak.paused();
        // The probe may be a delivery that was put first.
        owner.waiting.iter_mut().for_each(|waiting| waiting.from = None);
    }

    pub(in crate::queue) fn is_paused(&self, owner: &str) -> bool {
        self.owners.get(owner).is_some_and(|owner| owner.streak.is_paused)
    }

    pub(super) fn end<E>(&mut self, ended: &Ended<E>) {
        let largest = self.set_most.unwrap_or(LARGEST);
        let adapts = self.adaptive_slots.is_some();
        if matches!(ended.verdict, Verdict::Retry { reason: Reason::SENDER_DIED, .. }) {
            // This says nothing about the receiver. The delivery has kept its place, before the owner's backlog.
            self.forget(ended.token);
            if let Some(waiting) = self.owners.get_mut(ended.owner.as_str()).and_then(|owner| owner.waiting.as_mut()) {
                waiting.from = None;
            }
        } else if let Some((owner, began)) = self.forget(ended.token).filter(|_| adapts) {
            owner.window.end(began, &ended.verdict, ended.timing.sent_in.unwrap_or_default(), largest);
        }
    }

    pub(in crate::queue) fn give_back(&mut self, token: ClaimToken) {
        self.forget(token);
    }

    fn forget(&mut self, token: ClaimToken) -> Option<(&mut Owner, Began)> {
        let attempt = self.attempts.remove(&token)?;
        self.load[attempt.began.condition as usize] -= 1;
        let owner = self.owners.get_mut(&attempt.owner)?;
        (owner.under_way, owner.ended_at) = (owner.under_way - 1, Some(Instant::now()));
        if let Some(waiting) = &mut owner.waiting {
            waiting.rests_until = None;
        }
        Some((owner, attempt.began))
    }
}
