//! Does in memory what the statements that claim deliveries and write outcomes do in PostgreSQL.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::{ClaimToken, Delivery, DeliveryId, Lease, Reason, Verdict};
use uuid::Uuid;

use super::world::World;
use crate::model::outage::MIN_WAIT_TO_BRING_FORWARD;
use crate::queue::scheduler::*;

pub(super) const LEASE_DURATION: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Default)]
pub(super) struct SimulatedDelivery {
    pub(super) ready_at: Duration,
    pub(super) due_at: Duration,
    since: Duration,
    token: Option<u128>,
    attempt: u32,
    lapses: u32,
    earliest_retry_at: Option<Duration>,
    was_brought_forward: bool,
    regular_retry_at: Duration,
}

#[derive(Debug, Clone, Default)]
struct LaneRow {
    turn_at: Duration,
    is_stopped: bool,
    is_failing: bool,
    resumed_at: Option<Duration>,
    released_at: Duration,
    /// The last write of a claim, and its time.
    last_update: Option<(LaneUpdate, Duration)>,
}

/// A claimable delivery by its position.
type IndexEntry = (Duration, usize);

pub(super) struct SimulatedTables<'a> {
    world: &'a World,
    pub(super) now: Duration,
    pub(super) rows: Vec<SimulatedDelivery>,
    due: BTreeSet<IndexEntry>,
    by_owner: Vec<BTreeSet<IndexEntry>>,
    lanes: BTreeMap<usize, LaneRow>,
    /// The replica whose claim has asked lanes and not committed yet, and these lanes.
    pub(super) lane_lock: Option<(usize, Vec<usize>)>,
    tokens: u128,
}

fn to_timestamp(at: Duration) -> DateTime<Utc> {
    DateTime::from_timestamp(at.as_secs() as i64, at.subsec_nanos()).unwrap()
}

fn index_entry_at(position: QueuePosition) -> IndexEntry {
    (
        position
            .and_then(|at| Some(Duration::new(at.timestamp().try_into().ok()?, at.timestamp_subsec_nanos())))
            .unwrap_or_default(),
        0,
    )
}

pub(super) fn owner_name(owner: usize) -> String {
    format!("{owner:03}")
}

fn owner_index(name: &str) -> usize {
    name.parse().unwrap()
}

pub(in crate::queue::scheduler) fn fake_lease(id: usize, owner: usize, token: u128) -> Lease {
    let delivery = Delivery {
        id: DeliveryId::from_uuid(Uuid::from_u128(id as u128)),
        channel: "simulated".parse().unwrap(),
        owner: owner_name(owner),
        subject: None,
        ordering_key: None,
        destination: String::new(),
        payload: String::new(),
        traceparent: None,
    };
    Lease::new(delivery, ClaimToken::from_uuid(Uuid::from_u128(token)))
}

impl<'a> SimulatedTables<'a> {
    pub(super) fn new(world: &'a World) -> Self {
        let (rows, by_owner) =
            (vec![SimulatedDelivery::default(); world.messages.len()], vec![BTreeSet::new(); world.receivers.len()]);
        Self {
            world,
            now: Duration::ZERO,
            rows,
            due: BTreeSet::new(),
            by_owner,
            lanes: BTreeMap::new(),
            lane_lock: None,
            tokens: 0,
        }
    }

    /// Moves a delivery in the indexes, or takes it out.
    fn reindex(&mut self, id: usize, ready_at: Option<Duration>) {
        for index in [&mut self.due, &mut self.by_owner[self.world.messages[id].owner]] {
            index.remove(&(self.rows[id].ready_at, id));
            index.extend(ready_at.map(|at| (at, id)));
        }
        self.rows[id].ready_at = ready_at.unwrap_or_default();
    }

    pub(super) fn make_claimable(&mut self, id: usize, at: Duration) {
        self.rows[id] =
            SimulatedDelivery { due_at: at, since: self.world.messages[id].recorded, ..SimulatedDelivery::default() };
        self.reindex(id, Some(at));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.due.is_empty()
    }

    /// The entries of an index from a position up to now.
    fn ready_ids<'b>(
        &self,
        index: &'b BTreeSet<IndexEntry>,
        from: QueuePosition,
    ) -> impl DoubleEndedIterator<Item = usize> + use<'b> {
        index.range(index_entry_at(from).min((self.now, usize::MAX))..=(self.now, usize::MAX)).map(|(_, id)| *id)
    }

    fn is_due(&self, id: &usize) -> bool {
        self.rows[*id].due_at <= self.now
    }

    fn age_start(&self, id: usize) -> Duration {
        self.rows[id]
            .since
            .max(self.lanes.get(&self.world.messages[id].owner).map_or(Duration::ZERO, |lane| lane.released_at))
    }

    fn is_expired(&self, id: &usize) -> bool {
        self.age_start(*id) + self.world.max_age < self.now
    }

    pub(super) fn is_held(&self, owner: usize) -> bool {
        self.world.receivers[owner].held.as_ref().is_some_and(|held| held.contains(&self.now))
    }

    fn lane_state(&self, owner: usize) -> LaneState {
        match self.lanes.get(&owner) {
            Some(lane) if lane.is_stopped && lane.is_failing => LaneState::Paused,
            Some(lane) if lane.is_stopped => LaneState::Stopped,
            Some(lane) if lane.resumed_at.is_some_and(|at| self.now < at + Duration::from_secs(20)) => {
                LaneState::Starting
            }
            _ => LaneState::Free,
        }
    }

    pub(super) fn is_paced(&self, owner: usize) -> bool {
        self.is_held(owner)
            || self.world.receivers[owner].per_second.is_some()
            || self.lane_state(owner) != LaneState::Free
    }

    /// Cleanup deletes the lanes that are free.
    fn has_lanes(&self) -> bool {
        (0..self.world.receivers.len()).any(|owner| self.is_paced(owner))
    }

    pub(super) fn end_hold(&mut self, owner: usize) {
        let lane = self.lanes.entry(owner).or_default();
        lane.turn_at = if lane.is_failing { lane.turn_at.min(self.now) } else { lane.turn_at };
        (lane.is_stopped, lane.is_failing, lane.released_at) = (true, false, self.now);
    }

    pub(super) fn run_statement(&mut self, replica: usize, statement: ClaimStatement) -> StatementResult {
        let at = to_timestamp(self.now);
        let facts = ChannelFacts { has_lanes: self.has_lanes(), has_postponed: false };
        match statement {
            ClaimStatement::Find { from, rows, .. } => {
                let mut owners = BTreeMap::new();
                for id in self.ready_ids(&self.due, from).rev().filter(|id| self.is_due(id)).take(rows) {
                    let (first, last, seen) =
                        owners.entry(self.world.messages[id].owner).or_insert((id, Duration::ZERO, 0));
                    (*first, *last, *seen) = (id, self.world.messages[id].recorded.max(*last), *seen + 1);
                }
                let found = owners.into_values().map(|(first, last, seen)| DueOwner {
                    last_recorded_at: to_timestamp(last),
                    seen,
                    ..self.due_owner(first)
                });
                StatementResult::Found(NewestDueOwners { owners: found.collect(), at, facts })
            }
            ClaimStatement::Sweep { after, .. } => {
                let is_free = |id: &usize| self.rows[*id].token.is_none() || self.is_due(id);
                let owners = self.by_owner.iter().skip(after.parse().map_or(0, |after: usize| after + 1));
                let firsts: Vec<_> =
                    owners.filter_map(|line| line.iter().map(|(_, id)| *id).find(is_free)).take(SEARCH_LIMIT).collect();
                let found =
                    firsts.iter().filter(|id| self.rows[**id].ready_at <= self.now).map(|id| self.due_owner(*id));
                StatementResult::Swept(
                    found.collect(),
                    firsts.get(SEARCH_LIMIT - 1).map(|id| owner_name(self.world.messages[*id].owner)),
                )
            }
            ClaimStatement::LockLanes(_) if self.lane_lock.is_some() => StatementResult::Lanes(Vec::new()),
            ClaimStatement::LockLanes(owners) => {
                self.lane_lock = Some((replica, owners.iter().map(|owner| owner_index(owner)).collect()));
                StatementResult::Lanes(owners.into_iter().map(|owner| self.read_lane(owner)).collect())
            }
            ClaimStatement::Expire(_) => unreachable!("no world holds automatically"),
            ClaimStatement::Probe(owners) => {
                StatementResult::Probes(owners.iter().map(|owner| self.choose_probe(owner)).collect())
            }
            ClaimStatement::Lease(request) => StatementResult::Leased(LeaseResult {
                claimed: self.lease_requested(&request),
                facts,
                singles_left: false,
                searched_at: None,
            }),
            ClaimStatement::WriteLanes(updates) => {
                for (owner, update) in updates {
                    let lane = self.lanes.entry(owner_index(&owner)).or_default();
                    if lane.turn_at <= self.now {
                        (lane.turn_at, lane.is_stopped, lane.last_update) =
                            (self.now + update.wait, update.is_stopped, Some((update.clone(), self.now)));
                        lane.resumed_at = update.resumes.then_some(self.now).or(lane.resumed_at);
                    }
                }
                StatementResult::Written
            }
        }
    }

    fn due_owner(&self, id: usize) -> DueOwner {
        let (owner, first) = (self.world.messages[id].owner, to_timestamp(self.rows[id].ready_at));
        DueOwner {
            owner: owner_name(owner),
            first_ready_at: first,
            last_recorded_at: DateTime::UNIX_EPOCH,
            seen: 1,
            is_paced: self.is_paced(owner),
        }
    }

    fn read_lane(&self, name: Arc<str>) -> Lane {
        let (owner, since) = (owner_index(&name), |at: Duration| (self.now - at).as_secs_f64());
        let row = self.lanes.get(&owner).cloned().unwrap_or_default();
        let (update, written_at) =
            row.last_update.unwrap_or((LaneUpdate { tokens: 1.0, ..LaneUpdate::default() }, self.now));
        Lane {
            owner: name,
            state: if self.is_held(owner) { LaneState::Held } else { self.lane_state(owner) },
            until_turn: row.turn_at.saturating_sub(self.now),
            seconds_since_resume: row.resumed_at.map_or(0.0, since),
            begun: update.begun,
            tokens: update.tokens,
            seconds_since_refill: since(written_at),
            per_second: self.world.receivers[owner].per_second.and_then(NonZeroU32::new),
            ..Lane::default()
        }
    }

    fn choose_probe(&self, owner: &str) -> ProbeChoice {
        let line = || self.ready_ids(&self.by_owner[owner_index(owner)], None);
        let expired = line().filter(|id| self.is_due(id) && self.is_expired(id)).take(SEARCH_LIMIT);
        let expired: Vec<_> = expired.map(|id| Uuid::from_u128(id as u128)).collect();
        let probe = line().rev().take(32).find(|id| self.rows[*id].attempt == 0 || !expired.is_empty());
        ProbeChoice { owner: owner.to_owned(), from: probe.map(|id| to_timestamp(self.rows[id].ready_at)), expired }
    }

    fn lease_requested(&mut self, request: &LeaseRequest) -> Vec<ClaimedDelivery> {
        let may_go = |share: &&OwnerShare| share.is_allowed || !self.is_paced(owner_index(&share.owner));
        let of_share = |share: &OwnerShare| {
            self.ready_ids(&self.by_owner[owner_index(&share.owner)], share.from)
                .filter(|id| self.is_due(id))
                .take(share.slots as usize)
        };
        let listed = request.exempt.iter().map(|id| id.as_u128() as usize);
        let listed = listed.filter(|id| self.is_due(id) && self.due.contains(&(self.rows[*id].ready_at, *id)));
        let ids = request.shares.iter().filter(may_go).flat_map(of_share).chain(listed);
        let ids: BTreeSet<usize> = ids.collect();
        ids.into_iter().map(|id| self.lease_delivery(id)).collect()
    }

    pub(super) fn lease_delivery(&mut self, id: usize) -> ClaimedDelivery {
        let (since, message) = (self.age_start(id), &self.world.messages[id]);
        let row = &mut self.rows[id];
        self.tokens += 1;
        row.lapses = if row.token.is_some() { row.lapses + 1 } else { 0 };
        (row.token, row.attempt, row.due_at, row.since) =
            (Some(self.tokens), row.attempt + 1, self.now + LEASE_DURATION, since);
        let mut lease = fake_lease(id, message.owner, self.tokens);
        lease.attempt = row.attempt;
        lease.attempt_since_retry = row.attempt;
        lease.age = self.now - since;
        let server = self.world.receivers[message.owner].shares_server_with.unwrap_or(message.owner);
        lease.delivery.destination = format!("https://server-{server}.example/");

        ClaimedDelivery {
            lease,
            facts: ClaimedRowFacts {
                ready_at: to_timestamp(row.ready_at),
                claimed_at: to_timestamp(self.now),
                age: self.now - since,
                ..ClaimedRowFacts::default()
            },
        }
    }

    pub(super) fn write_outcome(
        &mut self,
        id: usize,
        verdict: Verdict,
        wait: Duration,
        min_retry_delay: Option<Duration>,
    ) {
        let row = &mut self.rows[id];
        row.token = None;
        row.earliest_retry_at = min_retry_delay.map(|delay| self.now + delay.min(wait));
        let mut next_at = self.now + wait;
        if row.regular_retry_at > self.now {
            next_at = next_at.min(row.regular_retry_at.max(row.earliest_retry_at.unwrap_or_default()));
        }
        let ready_at = match verdict {
            Verdict::Retry { reason, .. } if next_at <= row.since + self.world.max_age => {
                row.due_at = next_at;
                Some(if reason == Reason::SENDER_DIED { row.ready_at } else { row.due_at })
            }
            _ => None,
        };
        self.reindex(id, ready_at);
    }

    pub(super) fn bring_forward(&mut self, outages: &EndedOutages) {
        for (receiver, since) in outages {
            let later = self.by_owner[owner_index(receiver.owner().unwrap())]
                .range((self.now + MIN_WAIT_TO_BRING_FORWARD, usize::MAX)..);
            for id in Vec::from_iter(later.map(|(_, id)| *id)) {
                let row = &mut self.rows[id];
                let Some(earliest) = row.earliest_retry_at else { continue };
                if to_timestamp(earliest) >= *since && earliest < row.due_at && !row.was_brought_forward {
                    let due_at = earliest.max(self.now);
                    row.regular_retry_at = row.due_at;
                    row.due_at = due_at;
                    row.was_brought_forward = true;
                    self.reindex(id, Some(due_at));
                }
            }
        }
    }

    /// Applies a receiver's signals to its lane, unless a claim has locked it. A recovery waits for that lock.
    pub(super) fn apply_signals(&mut self, owner: &str, signals: SignalSummary) {
        let (owner, now) = (owner_index(owner), self.now);
        if signals.change != Some(PauseChange::Recover)
            && self.lanes.contains_key(&owner)
            && self.lane_lock.as_ref().is_some_and(|(_, asked)| asked.contains(&owner))
        {
            return;
        }
        if let Some(asked) = signals.retry_after {
            let oldest =
                self.by_owner[owner].iter().take(SEARCH_LIMIT).map(|(_, id)| self.age_start(*id)).min().unwrap_or(now);
            let asked = cap_owner_wait(asked, (oldest + self.world.max_age).saturating_sub(now));
            let lane = self.lanes.entry(owner).or_default();
            (lane.is_stopped, lane.turn_at) = (true, lane.turn_at.max(now + asked));
        }
        let (state, lane) = (self.lane_state(owner), self.lanes.entry(owner).or_default());
        match signals.change {
            Some(PauseChange::Recover) => {
                lane.turn_at = if lane.is_failing { lane.turn_at.min(now) } else { lane.turn_at };
                lane.is_failing = false;
            }
            _ if state == LaneState::Starting => {}
            Some(PauseChange::Pause) => {
                (lane.is_stopped, lane.is_failing) = (true, true);
                lane.turn_at = lane.turn_at.max(now + PROBE_INTERVAL);
            }
            None => {}
        }
    }
}
