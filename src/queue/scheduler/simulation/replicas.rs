//! Runs a world on a simulated clock. Each replica has a simulated claimer and senders, and a real scheduler.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use postrider_actors::internal::WaitLimits;
use postrider_actors::{Backoff, Ended, Lease, Outcome, Reason, Search, Settled, Status, Verdict};

use super::table::{LEASE_DURATION, SimulatedTables, owner_name};
use super::world::{LoadByServer, World};
use crate::queue::outcome::write::wait_of;
use crate::queue::scheduler::*;

const STATEMENT_LATENCY: Duration = Duration::from_millis(1);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A mistake between the scheduler and the database, which the checks must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum InjectedDefect {
    EveryFailureIsTheReceivers,
    NoWaitIsCut,
    NoBackoff,
    NoPause,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct SentAttempt {
    pub(super) began: Duration,
    pub(super) ended: Duration,
    /// `None` if its sender died.
    pub(super) outcome: Option<Outcome>,
}

#[derive(Default)]
pub(super) struct SimulationResult {
    /// The attempts of each message.
    pub(super) sent: Vec<Vec<SentAttempt>>,
    /// It was failed for its age, without an attempt.
    pub(super) expired: Vec<bool>,
    pub(super) statements: usize,
    pub(super) ended: Duration,
    pub(super) has_ended: bool,
}

enum SimulationEvent {
    Commit(usize),
    EndHold(usize),
    Death(usize, bool),
    Poll(usize),
    Wake(usize),
    /// The next statement of the replica's claim.
    Step(usize),
    End(usize, u128),
}

struct SimulatedReplica {
    scheduler: Scheduler,
    next_search: Option<Search>,
    claim: Option<(ClaimProgress, usize)>,
    wakes_at: Duration,
    /// By claim token.
    attempts: BTreeMap<u128, (Lease, Outcome, Duration)>,
}

struct Simulation<'a> {
    world: &'a World,
    defect: Option<InjectedDefect>,
    start: Instant,
    table: SimulatedTables<'a>,
    replicas: Vec<SimulatedReplica>,
    events: BTreeMap<(Duration, usize), SimulationEvent>,
    scheduled_events: usize,
    workload: LoadByServer,
    /// The pending deliveries whose last attempt ended with a doubted refusal, and the time of that.
    doubted: BTreeMap<usize, Duration>,
    run: SimulationResult,
}

fn new_scheduler(world: &World) -> Scheduler {
    let mut scheduler = Scheduler::new(SchedulerPolicy {
        max_age: Some(world.max_age),
        slots: world.slots,
        extra_slots: world.extra_slots,
        is_adaptive: true,
        ..SchedulerPolicy::default()
    });
    scheduler.set_other_replicas(world.replicas - 1);
    scheduler
}

pub(super) fn simulate(world: &World, defect: Option<InjectedDefect>) -> SimulationResult {
    let replica = |_| SimulatedReplica {
        scheduler: new_scheduler(world),
        next_search: None,
        claim: None,
        wakes_at: Duration::ZERO,
        attempts: BTreeMap::new(),
    };
    let run = SimulationResult {
        sent: vec![Vec::new(); world.messages.len()],
        expired: vec![false; world.messages.len()],
        ..SimulationResult::default()
    };
    let (table, replicas) = (SimulatedTables::new(world), (0..world.replicas).map(replica).collect());
    let mut simulation = Simulation {
        world,
        defect,
        start: Instant::now(),
        table,
        replicas,
        events: BTreeMap::new(),
        scheduled_events: 0,
        workload: LoadByServer::default(),
        doubted: BTreeMap::new(),
        run,
    };
    world
        .messages
        .iter()
        .enumerate()
        .for_each(|(id, message)| simulation.schedule(message.committed, SimulationEvent::Commit(id)));
    world
        .deaths
        .iter()
        .for_each(|death| simulation.schedule(death.at, SimulationEvent::Death(death.replica, death.is_process)));
    (0..world.replicas)
        .for_each(|replica| simulation.schedule(POLL_INTERVAL * replica as u32 / 3, SimulationEvent::Poll(replica)));
    for (owner, receiver) in world.receivers.iter().enumerate() {
        receiver.held.iter().for_each(|held| simulation.schedule(held.end, SimulationEvent::EndHold(owner)));
    }
    let last = world.messages.iter().map(|message| message.committed).max().unwrap();
    // Every delivery must have ended by then.
    let end = world.max_age * 2;
    while simulation.table.now < end && (simulation.table.now <= last || !simulation.table.is_empty()) {
        let ((at, _), event) = simulation.events.pop_first().unwrap();
        simulation.table.now = at;
        simulation.handle(event);
        (0..world.replicas).for_each(|replica| simulation.begin_claim_if_wanted(replica));
    }
    SimulationResult { ended: simulation.table.now, has_ended: simulation.table.is_empty(), ..simulation.run }
}

impl Simulation<'_> {
    fn schedule(&mut self, at: Duration, event: SimulationEvent) {
        self.scheduled_events += 1;
        self.events.insert((at, self.scheduled_events), event);
    }

    fn now(&self) -> Instant {
        self.start + self.table.now
    }

    fn request_poll(&mut self, replica: usize, search: Search) {
        self.replicas[replica].next_search = self.replicas[replica].next_search.max(Some(search));
    }

    fn handle(&mut self, event: SimulationEvent) {
        match event {
            SimulationEvent::Commit(id) => {
                let has_arrived = |before: usize| {
                    self.run.sent[before].last().is_some_and(|sent| sent.outcome == Some(Outcome::Succeeded))
                };
                if self.world.messages[id].after.is_none_or(has_arrived) {
                    self.table.make_claimable(id, self.world.messages[id].recorded);
                    let owner = owner_name(self.world.messages[id].owner);
                    for replica in 0..self.world.replicas {
                        self.replicas[replica].scheduler.note_hint(Some(&owner));
                        self.request_poll(replica, Search::Ahead);
                    }
                }
            }
            SimulationEvent::EndHold(owner) => self.table.end_hold(owner),
            SimulationEvent::Death(replica, true) => {
                self.table.lane_lock.take_if(|(asking, _)| *asking == replica);
                self.events.retain(|_, event| !matches!(event, SimulationEvent::Step(of) if *of == replica));
                let dead = &mut self.replicas[replica];
                (dead.scheduler, dead.claim) = (new_scheduler(self.world), None);
                dead.attempts.clear();
            }
            SimulationEvent::Death(replica, false) => {
                for (_, (lease, ..)) in std::mem::take(&mut self.replicas[replica].attempts) {
                    let verdict =
                        Verdict::Retry { reason: Reason::SENDER_DIED, wait: Duration::ZERO, owner_waits: None };
                    self.store_outcome(replica, lease.ended(verdict));
                }
            }
            SimulationEvent::Poll(replica) => {
                self.request_poll(replica, Search::All);
                self.schedule(self.table.now + POLL_INTERVAL, SimulationEvent::Poll(replica));
            }
            SimulationEvent::Wake(replica) if self.replicas[replica].wakes_at == self.table.now => {
                self.request_poll(replica, Search::Ahead)
            }
            SimulationEvent::Wake(_) => {}
            SimulationEvent::Step(replica) => self.run_claim_step(replica),
            SimulationEvent::End(replica, token) => {
                let Some((lease, mut outcome, took)) = self.replicas[replica].attempts.remove(&token) else { return };
                let id = lease.delivery.id.as_uuid().as_u128() as usize;
                if let Outcome::Failed { reason: reason @ Reason::Code(code) } = outcome
                    && self.is_refusal_doubted(replica, &lease, code.get())
                {
                    outcome = Outcome::retry(reason);
                    self.doubted.insert(id, self.table.now);
                } else {
                    self.doubted.remove(&id);
                }
                if let Some(sent) = self.run.sent[id].last_mut().filter(|_| !self.run.expired[id]) {
                    (sent.ended, sent.outcome) = (self.table.now, Some(outcome));
                }
                let verdict = verdict_with_jitter(outcome, lease.attempt, self.world.jitter(id, lease.attempt));
                let mut ended = lease.ended(self.wait_limits(&lease, took).apply(verdict));
                ended.timing.sent_in = Some(took);
                let was_sent =
                    self.world.was_sent(&self.world.messages[id], lease.attempt, self.table.now - took, outcome);
                ended.report.was_sent = Some(was_sent);
                ended.report.addresses = Some([self.address_of(self.world.messages[id].owner)].into());
                if let (Some(InjectedDefect::EveryFailureIsTheReceivers), Verdict::Retry { reason, .. }) =
                    (self.defect, &mut ended.verdict)
                {
                    *reason = "503".parse().unwrap();
                }
                self.store_outcome(replica, ended);
            }
        }
    }

    fn address_of(&self, owner: usize) -> SocketAddr {
        let server = self.world.receivers[owner].shares_server_with.unwrap_or(owner);
        SocketAddr::from((Ipv4Addr::LOCALHOST, server as u16))
    }

    /// The limits that a sender knows after an attempt that `took` so long.
    fn wait_limits(&self, lease: &Lease, took: Duration) -> WaitLimits {
        let time_left = lease.time_left(self.world.max_age).saturating_sub(took);
        let is_cut = self.defect != Some(InjectedDefect::NoWaitIsCut);
        WaitLimits { time_left: is_cut.then_some(time_left), ..WaitLimits::default() }
    }

    /// Does the work of `Reads::is_refusal_doubted`, which needs a database.
    fn is_refusal_doubted(&mut self, replica: usize, lease: &Lease, status: u16) -> bool {
        let now = self.now();
        let judgement = self.replicas[replica].scheduler.judge_refusal(lease.token, status, now);
        let RefusalJudgement::AskDatabase { doubted_after, max_in_flight } = judgement else {
            return judgement == RefusalJudgement::Doubted;
        };

        let owner = self.world.messages[lease.delivery.id.as_uuid().as_u128() as usize].owner;
        let is_evidence = |(id, at): (&usize, &Duration)| {
            self.world.messages[*id].owner == owner && chrono::DateTime::UNIX_EPOCH + *at >= doubted_after
        };
        let attempts = self.replicas.iter().flat_map(|replica| replica.attempts.values());
        let others = attempts.filter(|(other, ..)| other.delivery.owner == lease.delivery.owner);
        let is_doubted =
            self.doubted.iter().any(is_evidence) || max_in_flight.is_some_and(|max| others.count() >= max as usize);

        if is_doubted {
            self.replicas[replica].scheduler.begin_doubt(lease.token, now);
        }
        is_doubted
    }

    fn begin_claim_if_wanted(&mut self, index: usize) {
        let (now, replica) = (self.now(), &mut self.replicas[index]);
        let slots = ((self.world.slots + self.world.extra_slots) as usize - replica.attempts.len()).min(100);
        if replica.claim.is_none()
            && slots > 0
            && let Some(search) = replica.next_search.take()
        {
            replica.scheduler.clear_next_poll();
            replica.claim = Some((replica.scheduler.begin_claim(slots, search, now), slots));
            self.schedule(self.table.now + STATEMENT_LATENCY, SimulationEvent::Step(index));
        }
    }

    fn run_claim_step(&mut self, index: usize) {
        let (now, replica) = (self.now(), &mut self.replicas[index]);
        let (mut claim, slots) = replica.claim.take().unwrap();
        if let Some(statement) = replica.scheduler.next_statement(&mut claim, now) {
            replica.scheduler.apply_result(
                &mut claim,
                self.table.run_statement(index, statement),
                now + STATEMENT_LATENCY / 2,
            );
            (replica.claim, self.run.statements) = (Some((claim, slots)), self.run.statements + 1);
            return self.schedule(self.table.now + STATEMENT_LATENCY, SimulationEvent::Step(index));
        }
        self.table.lane_lock.take_if(|(asking, _)| *asking == index);
        let leases = replica.scheduler.finish_claim(claim, LEASE_DURATION, now);
        if leases.len() == slots {
            self.request_poll(index, Search::Ahead);
        }
        self.begin_attempts(index, leases);
    }

    /// Begins attempts, and asks the scheduler when to claim again.
    fn begin_attempts(&mut self, index: usize, leases: Vec<Lease>) {
        let now = self.table.now;
        for lease in leases {
            let (id, token) = (lease.delivery.id.as_uuid().as_u128() as usize, lease.token.as_uuid().as_u128());
            self.run.expired[id] = lease.age >= self.world.max_age;
            let (mut outcome, mut took) = (Outcome::failed(Reason::Expired), STATEMENT_LATENCY);
            if !self.run.expired[id] {
                (outcome, took) =
                    self.world.simulate_attempt(&self.world.messages[id], lease.attempt, now, &mut self.workload);
                self.run.sent[id].push(SentAttempt { began: now, ended: now, outcome: None });
            }
            self.replicas[index].attempts.insert(token, (lease, outcome, took));
            self.schedule(now + took, SimulationEvent::End(index, token));
        }
        if let Some(wait) = self.replicas[index].scheduler.time_until_next_poll(self.now()) {
            self.replicas[index].wakes_at = now + wait;
            self.schedule(now + wait, SimulationEvent::Wake(index));
        }
    }

    fn store_outcome(&mut self, index: usize, ended: Ended<Effect>) {
        let (id, now, settled) =
            (ended.delivery.as_uuid().as_u128() as usize, self.now(), [Settled::Recorded(Status::Pending)]);
        let wait = wait_of(ended.verdict);
        let min_retry_delay = self.replicas[index].scheduler.policy.min_wait_after_outage(&ended);
        self.table.write_outcome(
            id,
            ended.verdict,
            if self.defect == Some(InjectedDefect::NoBackoff) { POLL_INTERVAL } else { wait },
            min_retry_delay,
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
                self.request_poll(index, Search::Ahead);
            } else {
                successors.push(self.table.lease_delivery(next));
            }
        }
        let (ended, scheduler) = (&[ended], &mut self.replicas[index].scheduler);
        for (owner, mut signals) in scheduler.observe_outcomes(ended, &settled, now) {
            signals.change.take_if(|_| self.defect == Some(InjectedDefect::NoPause));
            self.table.apply_signals(owner, signals);
        }
        let outages = scheduler.take_ended_outages();
        if !outages.is_empty() {
            self.table.bring_forward(&outages);
            scheduler.on_retries_brought_forward(EndedOutages::new(), now);
        }
        let leases = scheduler.end_attempts(ended, &settled, successors, LEASE_DURATION, now);
        self.begin_attempts(index, leases);
    }
}

fn verdict_with_jitter(outcome: Outcome, attempt: u32, fraction: f64) -> Verdict {
    Backoff::default().verdict(outcome, attempt, &postrider_actors::Jitter::from_fn(move || fraction))
}
