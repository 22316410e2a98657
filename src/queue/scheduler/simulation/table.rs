//! Does in memory what the statements that claim deliveries and record outcomes do in PostgreSQL.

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

pub(super) const LEASE: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Default)]
pub(super) struct Row {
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
    stands: bool,
    is_failing: bool,
    resumed_at: Option<Duration>,
    released_at: Duration,
    /// The last write of a claim, and its time.
    turn: Option<(Turn, Duration)>,
}

/// A claimable delivery by its position.
type Entry = (Duration, usize);

pub(super) struct Table<'a> {
    world: &'a World,
    pub(super) now: Duration,
    pub(super) rows: Vec<Row>,
    due: BTreeSet<Entry>,
    by_owner: Vec<BTreeSet<Entry>>,
    lanes: BTreeMap<usize, LaneRow>,
    /// The replica whose claim has asked lanes and not committed yet, and these lanes.
    pub(super) asking: Option<(usize, Vec<usize>)>,
    tokens: u128,
}

fn time(at: Duration) -> DateTime<Utc> {
    DateTime::from_timestamp(at.as_secs() as i64, at.subsec_nanos()).unwrap()
}

fn entry(position: Position) -> Entry {
    (
        position
            .and_then(|at| Some(Duration::new(at.timestamp().try_into().ok()?, at.timestamp_subsec_nanos())))
            .unwrap_or_default(),
        0,
    )
}

pub(super) fn name(owner: usize) -> String {
    format!("{owner:03}")
}

fn number(name: &str) -> usize {
    name.parse().unwrap()
}

pub(in crate::queue::scheduler) fn lease(id: usize, owner: usize, token: u128) -> Lease {
    let delivery = Delivery {
        id: DeliveryId::from_uuid(Uuid::from_u128(id as u128)),
        channel: "simulated".parse().unwrap(),
        owner: name(owner),
        subject: None,
        ordering_key: None,
        destination: String::new(),
        payload: String::new(),
        traceparent: None,
    };
    let (token, age) = (ClaimToken::from_uuid(Uuid::from_u128(token)), Duration::ZERO);
    Lease { token, attempt: 1, attempt_since_retry: 1, age, waited: age, delivery }
}

impl<'a> Table<'a> {
    pub(super) fn new(world: &'a World) -> Self {
        let (rows, by_owner) =
            (vec![Row::default(); world.messages.len()], vec![BTreeSet::new(); world.receivers.len()]);
        Self {
            world,
            now: Duration::ZERO,
            rows,
            due: BTreeSet::new(),
            by_owner,
            lanes: BTreeMap::new(),
            asking: None,
            tokens: 0,
        }
    }

    /// Moves a delivery in the indexes, or takes it out.
    fn place(&mut self, id: usize, ready_at: Option<Duration>) {
        for index in [&mut self.due, &mut self.by_owner[self.world.messages[id].owner]] {
            index.remove(&(self.rows[id].ready_at, id));
            index.extend(ready_at.map(|at| (at, id)));
        }
        self.rows[id].ready_at = ready_at.unwrap_or_default();
    }

    pub(super) fn make_claimable(&mut self, id: usize, at: Duration) {
        self.rows[id] = Row { due_at: at, since: self.world.messages[id].recorded, ..Row::default() };
        self.place(id, Some(at));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.due.is_empty()
    }

    /// The entries of an index from a position up to now.
    fn ready<'b>(
        &self,
        index: &'b BTreeSet<Entry>,
        from: Position,
    ) -> impl DoubleEndedIterator<Item = usize> + use<'b> {
        index.range(entry(from).min((self.now, usize::MAX))..=(self.now, usize::MAX)).map(|(_, id)| *id)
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

    fn state(&self, owner: usize) -> LaneState {
        match self.lanes.get(&owner) {
            Some(lane) if lane.stands && lane.is_failing => LaneState::Paused,
            Some(lane) if lane.stands => LaneState::Stopped,
            Some(lane) if lane.resumed_at.is_some_and(|at| self.now < at + Duration::from_secs(20)) => {
                LaneState::Starting
            }
            _ => LaneState::Free,
        }
    }

    pub(super) fn is_paced(&self, owner: usize) -> bool {
        self.is_held(owner) || self.world.receivers[owner].per_second.is_some() || self.state(owner) != LaneState::Free
    }

    pub(super) fn end_hold(&mut self, owner: usize) {
        let lane = self.lanes.entry(owner).or_default();
        lane.turn_at = if lane.is_failing { lane.turn_at.min(self.now) } else { lane.turn_at };
        (lane.stands, lane.is_failing, lane.released_at) = (true, false, self.now);
    }

    pub(super) fn run(&mut self, replica: usize, statement: Statement) -> Report {
        let (at, facts) = (time(self.now), ChannelFacts::default());
        match statement {
            Statement::Find { from, rows, .. } => {
                let mut owners = BTreeMap::new();
                for id in self.ready(&self.due, from).rev().filter(|id| self.is_due(id)).take(rows) {
                    let (first, last, seen) =
                        owners.entry(self.world.messages[id].owner).or_insert((id, Duration::ZERO, 0));
                    (*first, *last, *seen) = (id, self.world.messages[id].recorded.max(*last), *seen + 1);
                }
                let found = owners.into_values().map(|(first, last, seen)| Found {
                    last: time(last),
                    seen,
                    ..self.found(first)
                });
                Report::Found(Newest { found: found.collect(), at, facts })
            }
            Statement::Sweep { after, .. } => {
                let is_free = |id: &usize| self.rows[*id].token.is_none() || self.is_due(id);
                let owners = self.by_owner.iter().skip(after.parse().map_or(0, |after: usize| after + 1));
                let firsts: Vec<_> =
                    owners.filter_map(|line| line.iter().map(|(_, id)| *id).find(is_free)).take(ROWS).collect();
                let found = firsts.iter().filter(|id| self.rows[**id].ready_at <= self.now).map(|id| self.found(*id));
                Report::Swept(found.collect(), firsts.get(ROWS - 1).map(|id| name(self.world.messages[*id].owner)))
            }
            Statement::AskLanes(_) if self.asking.is_some() => Report::Lanes(Vec::new()),
            Statement::AskLanes(owners) => {
                self.asking = Some((replica, owners.iter().map(|owner| number(owner)).collect()));
                Report::Lanes(owners.into_iter().map(|owner| self.lane(owner)).collect())
            }
            Statement::Expire(_) => unreachable!("no world holds automatically"),
            Statement::Probe(owners) => Report::Probes(owners.iter().map(|owner| self.probe(owner)).collect()),
            Statement::Take(take) => {
                Report::Taken(Taken { claimed: self.take(&take), facts, singles_left: false, searched_at: None })
            }
            Statement::WriteLanes(turns) => {
                for (owner, turn) in turns {
                    let lane = self.lanes.entry(number(&owner)).or_default();
                    if lane.turn_at <= self.now {
                        (lane.turn_at, lane.stands, lane.turn) =
                            (self.now + turn.wait, turn.stands, Some((turn.clone(), self.now)));
                        lane.resumed_at = turn.resumes.then_some(self.now).or(lane.resumed_at);
                    }
                }
                Report::Written
            }
        }
    }

    fn found(&self, id: usize) -> Found {
        let (owner, first) = (self.world.messages[id].owner, time(self.rows[id].ready_at));
        Found { owner: name(owner), first, last: DateTime::UNIX_EPOCH, seen: 1, is_paced: self.is_paced(owner) }
    }

    fn lane(&self, name: Arc<str>) -> Lane {
        let (owner, since) = (number(&name), |at: Duration| (self.now - at).as_secs_f64());
        let row = self.lanes.get(&owner).cloned().unwrap_or_default();
        let (turn, written_at) = row.turn.unwrap_or((Turn { tokens: 1.0, ..Turn::default() }, self.now));
        Lane {
            owner: name,
            state: if self.is_held(owner) { LaneState::Held } else { self.state(owner) },
            until_turn: row.turn_at.saturating_sub(self.now),
            resumed: row.resumed_at.map_or(0.0, since),
            begun: turn.begun,
            tokens: turn.tokens,
            counted: since(written_at),
            per_second: self.world.receivers[owner].per_second.and_then(NonZeroU32::new),
            ..Lane::default()
        }
    }

    fn probe(&self, owner: &str) -> Probe {
        let line = || self.ready(&self.by_owner[number(owner)], None);
        let expired = line().filter(|id| self.is_due(id) && self.is_expired(id)).take(ROWS);
        let expired: Vec<_> = expired.map(|id| Uuid::from_u128(id as u128)).collect();
        let probe = line().rev().take(32).find(|id| self.rows[*id].attempt == 0 || !expired.is_empty());
        Probe { owner: owner.to_owned(), from: probe.map(|id| time(self.rows[id].ready_at)), expired }
    }

    fn take(&mut self, take: &Take) -> Vec<Claimed> {
        let may_go = |share: &&Share| share.is_allowed || !self.is_paced(number(&share.owner));
        let of_share = |share: &Share| {
            self.ready(&self.by_owner[number(&share.owner)], share.from)
                .filter(|id| self.is_due(id))
                .take(share.most as usize)
        };
        let listed = take.listed.iter().map(|id| id.as_u128() as usize);
        let listed = listed.filter(|id| self.is_due(id) && self.due.contains(&(self.rows[*id].ready_at, *id)));
        let ids = take.shares.iter().filter(may_go).flat_map(of_share).chain(listed);
        let ids: BTreeSet<usize> = ids.collect();
        ids.into_iter().map(|id| self.lease(id)).collect()
    }

    pub(super) fn lease(&mut self, id: usize) -> Claimed {
        let (since, message) = (self.age_start(id), &self.world.messages[id]);
        let row = &mut self.rows[id];
        self.tokens += 1;
        row.lapses = if row.token.is_some() { row.lapses + 1 } else { 0 };
        (row.token, row.attempt, row.due_at, row.since) = (Some(self.tokens), row.attempt + 1, self.now + LEASE, since);
        let lease = Lease {
            attempt: row.attempt,
            attempt_since_retry: row.attempt,
            age: self.now - since,
            ..lease(id, message.owner, self.tokens)
        };

        Claimed {
            lease,
            facts: RowFacts {
                ready_at: time(row.ready_at),
                claimed_at: time(self.now),
                age: self.now - since,
                ..RowFacts::default()
            },
        }
    }

    pub(super) fn write(&mut self, id: usize, verdict: Verdict, wait: Duration, least_wait: Option<Duration>) {
        let row = &mut self.rows[id];
        row.token = None;
        row.earliest_retry_at = least_wait.map(|least| self.now + least.min(wait));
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
        self.place(id, ready_at);
    }

    pub(super) fn bring_forward(&mut self, outages: &EndedOutages) {
        for (receiver, since) in outages {
            let later = self.by_owner[number(receiver.owner().unwrap())]
                .range((self.now + MIN_WAIT_TO_BRING_FORWARD, usize::MAX)..);
            for id in Vec::from_iter(later.map(|(_, id)| *id)) {
                let row = &mut self.rows[id];
                let Some(earliest) = row.earliest_retry_at else { continue };
                if time(earliest) >= *since && earliest < row.due_at && !row.was_brought_forward {
                    let due_at = earliest.max(self.now);
                    row.regular_retry_at = row.due_at;
                    row.due_at = due_at;
                    row.was_brought_forward = true;
                    self.place(id, Some(due_at));
                }
            }
        }
    }

    /// Tells a lane what its receiver has answered, unless a claim has locked it. A recovery waits for that lock.
    pub(super) fn tell(&mut self, owner: &str, heard: Heard) {
        let (owner, now) = (number(owner), self.now);
        if heard.change != Some(Change::Recover)
            && self.lanes.contains_key(&owner)
            && self.asking.as_ref().is_some_and(|(_, asked)| asked.contains(&owner))
        {
            return;
        }
        if let Some(asked) = heard.asked {
            let oldest = self.by_owner[owner].iter().take(ROWS).map(|(_, id)| self.age_start(*id)).min().unwrap_or(now);
            let asked = wait_of_owner(asked, (oldest + self.world.max_age).saturating_sub(now));
            let lane = self.lanes.entry(owner).or_default();
            (lane.stands, lane.turn_at) = (true, lane.turn_at.max(now + asked));
        }
        let (state, lane) = (self.state(owner), self.lanes.entry(owner).or_default());
        match heard.change {
            Some(Change::Recover) => {
                lane.turn_at = if lane.is_failing { lane.turn_at.min(now) } else { lane.turn_at };
                lane.is_failing = false;
            }
            _ if state == LaneState::Starting => {}
            Some(Change::Pause) => {
                (lane.stands, lane.is_failing) = (true, true);
                lane.turn_at = lane.turn_at.max(now + BETWEEN_PROBES);
            }
            None => {}
        }
    }
}
