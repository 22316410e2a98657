//! Runs a world on a simulated clock. Each replica has a simulated claimer and senders, and a real scheduler.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use postrider_actors::{Backoff, Ended, Lease, Outcome, Reason, Search, Settled, Status, Verdict};

use super::table::{LEASE, Table};
use super::world::{Fault, Workload, World};
use crate::outbound::LastRequest;
use crate::queue::scheduler::*;

const STATEMENT: Duration = Duration::from_millis(1);
const POLL: Duration = Duration::from_secs(1);

/// A mistake between the scheduler and the database, which the checks must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Defect {
    EveryFailureIsTheReceivers,
    NoWaitIsCut,
    NoBackoff,
    NoPause,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Sent {
    pub(super) began: Duration,
    pub(super) ended: Duration,
    /// `None` if its sender died.
    pub(super) outcome: Option<Outcome>,
}

#[derive(Default)]
pub(super) struct Run {
    /// The attempts of each message.
    pub(super) sent: Vec<Vec<Sent>>,
    /// It was failed for its age, without an attempt.
    pub(super) expired: Vec<bool>,
    pub(super) statements: usize,
    pub(super) ended: Duration,
    pub(super) has_ended: bool,
}

enum Event {
    Commit(usize),
    EndHold(usize),
    Death(usize, bool),
    Poll(usize),
    Wake(usize),
    /// The next statement of the replica's claim.
    Step(usize),
    End(usize, u128),
}

struct Replica {
    scheduler: Scheduler,
    look: Option<Search>,
    claim: Option<(Claim, usize)>,
    wakes_at: Duration,
    /// By claim token.
    attempts: BTreeMap<u128, (Lease, Outcome, Duration)>,
}

struct Running<'a> {
    world: &'a World,
    defect: Option<Defect>,
    start: Instant,
    table: Table<'a>,
    replicas: Vec<Replica>,
    events: BTreeMap<(Duration, usize), Event>,
    planned: usize,
    workload: Workload,
    run: Run,
}

fn scheduler(world: &World) -> Scheduler {
    Scheduler::new(Policy { max_age: Some(world.max_age), slots: world.slots, adapts: true, ..Policy::default() })
}

pub(super) fn run(world: &World, defect: Option<Defect>) -> Run {
    let replica = |_| Replica {
        scheduler: scheduler(world),
        look: None,
        claim: None,
        wakes_at: Duration::ZERO,
        attempts: BTreeMap::new(),
    };
    let run = Run {
        sent: vec![Vec::new(); world.messages.len()],
        expired: vec![false; world.messages.len()],
        ..Run::default()
    };
    let (table, replicas) = (Table::new(world), (0..world.replicas).map(replica).collect());
    let mut running = Running {
        world,
        defect,
        start: Instant::now(),
        table,
        replicas,
        events: BTreeMap::new(),
        planned: 0,
        workload: Workload::default(),
        run,
    };
    world.messages.iter().enumerate().for_each(|(id, message)| running.at(message.committed, Event::Commit(id)));
    world.deaths.iter().for_each(|death| running.at(death.at, Event::Death(death.replica, death.is_process)));
    (0..world.replicas).for_each(|replica| running.at(POLL * replica as u32 / 3, Event::Poll(replica)));
    for (owner, receiver) in world.receivers.iter().enumerate() {
        receiver.held.iter().for_each(|held| running.at(held.end, Event::EndHold(owner)));
    }
    let last = world.messages.iter().map(|message| message.committed).max().unwrap();
    // Every delivery must have ended by then.
    let end = world.max_age * 2;
    while running.table.now < end && (running.table.now <= last || !running.table.is_empty()) {
        let ((at, _), event) = running.events.pop_first().unwrap();
        running.table.now = at;
        running.handle(event);
        (0..world.replicas).for_each(|replica| running.claim(replica));
    }
    Run { ended: running.table.now, has_ended: running.table.is_empty(), ..running.run }
}

impl Running<'_> {
    fn at(&mut self, at: Duration, event: Event) {
        self.planned += 1;
        self.events.insert((at, self.planned), event);
    }

    fn now(&self) -> Instant {
        self.start + self.table.now
    }

    fn look(&mut self, replica: usize, search: Search) {
        self.replicas[replica].look = self.replicas[replica].look.max(Some(search));
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Commit(id) => {
                let has_arrived = |before: usize| {
                    self.run.sent[before].last().is_some_and(|sent| sent.outcome == Some(Outcome::Succeeded))
                };
                if self.world.messages[id].after.is_none_or(has_arrived) {
                    self.table.make_claimable(id, self.world.messages[id].recorded);
                    (0..self.world.replicas).for_each(|replica| self.look(replica, Search::Ahead));
                }
            }
            Event::EndHold(owner) => self.table.end_hold(owner),
            Event::Death(replica, true) => {
                self.table.asking.take_if(|(asking, _)| *asking == replica);
                self.events.retain(|_, event| !matches!(event, Event::Step(of) if *of == replica));
                let dead = &mut self.replicas[replica];
                (dead.scheduler, dead.claim) = (scheduler(self.world), None);
                dead.attempts.clear();
            }
            Event::Death(replica, false) => {
                for (_, (lease, ..)) in std::mem::take(&mut self.replicas[replica].attempts) {
                    let verdict =
                        Verdict::Retry { reason: Reason::SENDER_DIED, wait: Duration::ZERO, owner_waits: None };
                    self.record(replica, lease.ended(verdict));
                }
            }
            Event::Poll(replica) => {
                self.look(replica, Search::All);
                self.at(self.table.now + POLL, Event::Poll(replica));
            }
            Event::Wake(replica) if self.replicas[replica].wakes_at == self.table.now => {
                self.look(replica, Search::Ahead)
            }
            Event::Wake(_) => {}
            Event::Step(replica) => self.step(replica),
            Event::End(replica, token) => {
                let Some((lease, outcome, took)) = self.replicas[replica].attempts.remove(&token) else { return };
                let id = lease.delivery.id.as_uuid().as_u128() as usize;
                if let Some(sent) = self.run.sent[id].last_mut().filter(|_| !self.run.expired[id]) {
                    (sent.ended, sent.outcome) = (self.table.now, Some(outcome));
                }
                let mut ended = lease.ended(verdict(outcome, lease.attempt, self.world.jitter(id, lease.attempt)));
                ended.timing.sent_in = Some(took);
                let was_sent = self.world.fault(&self.world.messages[id], lease.attempt, self.table.now - took)
                    != Some(Fault::Unreachable);
                ended.effect =
                    Some(Effect::none().with_last_request(LastRequest { was_sent, ..LastRequest::default() }));
                if let (Some(Defect::EveryFailureIsTheReceivers), Verdict::Retry { reason, .. }) =
                    (self.defect, &mut ended.verdict)
                {
                    *reason = "503".parse().unwrap();
                }
                self.record(replica, ended);
            }
        }
    }

    fn claim(&mut self, index: usize) {
        let (now, replica) = (self.now(), &mut self.replicas[index]);
        let slots = (self.world.slots as usize - replica.attempts.len()).min(100);
        if replica.claim.is_none()
            && slots > 0
            && let Some(search) = replica.look.take()
        {
            replica.scheduler.forget_next_look();
            replica.claim = Some((replica.scheduler.begin_claim(slots, search, now), slots));
            self.at(self.table.now + STATEMENT, Event::Step(index));
        }
    }

    fn step(&mut self, index: usize) {
        let (now, replica) = (self.now(), &mut self.replicas[index]);
        let (mut claim, slots) = replica.claim.take().unwrap();
        if let Some(statement) = replica.scheduler.plan(&mut claim, now) {
            replica.scheduler.report(&mut claim, self.table.run(index, statement), now + STATEMENT / 2);
            (replica.claim, self.run.statements) = (Some((claim, slots)), self.run.statements + 1);
            return self.at(self.table.now + STATEMENT, Event::Step(index));
        }
        self.table.asking.take_if(|(asking, _)| *asking == index);
        let leases = replica.scheduler.finish(claim, LEASE, now);
        if leases.len() == slots {
            self.look(index, Search::Ahead);
        }
        self.send(index, leases);
    }

    /// Begins attempts, and asks the scheduler when to claim again.
    fn send(&mut self, index: usize, leases: Vec<Lease>) {
        let now = self.table.now;
        for lease in leases {
            let (id, token) = (lease.delivery.id.as_uuid().as_u128() as usize, lease.token.as_uuid().as_u128());
            self.run.expired[id] = lease.age >= self.world.max_age;
            let (mut outcome, mut took) = (Outcome::failed(Reason::Expired), STATEMENT);
            if !self.run.expired[id] {
                (outcome, took) = self.world.attempt(&self.world.messages[id], lease.attempt, now, &mut self.workload);
                self.run.sent[id].push(Sent { began: now, ended: now, outcome: None });
            }
            self.replicas[index].attempts.insert(token, (lease, outcome, took));
            self.at(now + took, Event::End(index, token));
        }
        if let Some(wait) = self.replicas[index].scheduler.next_look(self.now()) {
            self.replicas[index].wakes_at = now + wait;
            self.at(now + wait, Event::Wake(index));
        }
    }

    fn record(&mut self, index: usize, ended: Ended<Effect>) {
        let (id, now, settled) =
            (ended.delivery.as_uuid().as_u128() as usize, self.now(), [Settled::Recorded(Status::Pending)]);
        let max_age = if self.defect == Some(Defect::NoWaitIsCut) { Duration::MAX } else { self.world.max_age };
        let wait = self.replicas[index].scheduler.wait_after(&ended, max_age, now);
        let least_wait = self.replicas[index].scheduler.least_wait_after(&ended);
        self.table.write(
            id,
            ended.verdict,
            if self.defect == Some(Defect::NoBackoff) { POLL } else { wait },
            least_wait,
        );
        let mut successors = Vec::new();
        let is_next = |next: &usize| {
            self.world.messages[*next].after == Some(id) && self.world.messages[*next].committed <= self.table.now
        };
        if let Some(next) = Some(id + 1)
            .filter(|next| ended.verdict == Verdict::Succeeded && *next < self.world.messages.len())
            .filter(is_next)
        {
            self.table.make_claimable(next, self.table.now);
            if self.replicas[index].scheduler.must_yield(&ended.owner)
                || self.table.is_paced(self.world.messages[id].owner)
            {
                self.look(index, Search::Ahead);
            } else {
                successors.push(self.table.lease(next));
            }
        }
        let (ended, scheduler) = (&[ended], &mut self.replicas[index].scheduler);
        for (owner, mut heard) in scheduler.hear(ended, &settled, now) {
            heard.change.take_if(|_| self.defect == Some(Defect::NoPause));
            self.table.tell(owner, heard);
        }
        let outages = scheduler.take_ended_outages();
        if !outages.is_empty() {
            self.table.bring_forward(&outages);
            scheduler.brought_forward(EndedOutages::new(), now);
        }
        let leases = scheduler.end(ended, &settled, successors, LEASE, now);
        self.send(index, leases);
    }
}

fn verdict(outcome: Outcome, attempt: u32, fraction: f64) -> Verdict {
    Backoff::default().verdict(outcome, attempt, &postrider_actors::Jitter::from_fn(move || fraction))
}
