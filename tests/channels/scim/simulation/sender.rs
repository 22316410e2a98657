//! Stands in for the actors, whose order of attempts depends on the machine's speed. The queue and the attempts are
//! the real ones. The seed decides their order, and the simulation's clock decides what is due.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::num::NonZeroUsize;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use postrider::Channel;
use postrider::channels::Scim;
use postrider::queue::{Effect, Reads};
use postrider_actors::{
    Attempted, Backoff, ChannelPolicy, Jitter, Lease, Outcome, Queue, Reason, RecordOptions, Search, Verdict,
};
use sqlx::PgPool;
use uuid::Uuid;

use super::clock::{self, Pending, RequestTimes, TICK, round_up};
use super::destination::{Destination, Traffic};
use super::host::Subject;
use super::judge::Violation;
use super::stage::Stage;
use crate::scim::fixture::SOON;
use support::{SeededRng, eventually};

/// The queue gets this for each lease and each wait, so that none ends by the real clock.
const REAL_WAIT: Duration = Duration::from_secs(3600);
/// The default lease.
const LEASE_SECONDS: u64 = 60;
/// A change may wait this long for an attempt: for a lease to lapse, or for reads to catch up.
const MAX_SECONDS_BEFORE_ATTEMPT: u64 = 70;
/// A world that needs more attempts is taken to go round in circles.
const MAX_ATTEMPTS: usize = 1500;
const SLOTS: NonZeroUsize = NonZeroUsize::new(200).unwrap();

/// A fault that hits an attempt right after the destination has carried out one of its writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Interruption {
    /// The process dies. It stores nothing more, and its lease lapses.
    Crash,
    /// The attempt runs to its end, but the process dies before it records the outcome.
    LostOutcome,
    /// Each further statement of the attempt fails. The database is back in time for the outcome.
    DatabaseRestart,
}

impl Interruption {
    pub const ALL: [Self; 3] = [Self::Crash, Self::LostOutcome, Self::DatabaseRestart];
}

struct Progress {
    /// On the simulation's clock.
    recorded_at: u64,
    /// The attempts of the whole world until then.
    earlier_attempts: usize,
    traffic: Traffic,
}

/// The result of letting time pass.
pub struct Run {
    pub attempted: BTreeSet<Subject>,
    pub violations: Vec<Violation>,
}

pub struct Sender<'a> {
    stage: &'a Stage,
    /// Has what the process has learned about the destination.
    channel: Scim,
    reads: Reads,
    policy: ChannelPolicy,
    destination: Arc<Mutex<Destination>>,
    request_times: RequestTimes,
    interruption: Interruption,
    deliveries: BTreeMap<Uuid, Progress>,
    /// The subject of each attempt so far.
    attempts: Vec<Subject>,
    rng: SeededRng,
}

impl<'a> Sender<'a> {
    pub fn new(stage: &'a Stage, destination: Arc<Mutex<Destination>>, seed: u64) -> Self {
        let channel = stage.fixture.channel();
        let policy = channel.policy().for_engine();
        Self {
            stage,
            channel,
            reads: Reads::new(stage.attempt_pool.borrow().clone()),
            policy,
            destination,
            request_times: RequestTimes::default(),
            interruption: Interruption::Crash,
            deliveries: BTreeMap::new(),
            attempts: Vec::new(),
            rng: SeededRng::new(seed, 2),
        }
    }

    pub fn interrupt(&mut self, interruption: Interruption, spared_writes: u64) {
        self.interruption = interruption;
        self.destination.lock().unwrap().writes_before_interruption = Some(spared_writes);
    }

    pub async fn stop_for_a_day(&mut self) {
        self.read_pending().await;
        self.advance_to(self.now() + Scim::MAX_AGE.as_secs() + TICK);
    }

    /// Lets the time pass, and attempts each delivery that becomes due.
    pub async fn run_for(&mut self, seconds: u64) -> Run {
        let start = self.now();
        let end = start + round_up(seconds);
        let earlier_attempts = self.attempts.len();

        let mut pending = self.attempt_all_due().await;
        while self.now() < end {
            // After the first minutes the steps grow, so that a delivery that polls costs few attempts.
            let now = self.now();
            let min_step = round_up((now - start).saturating_sub(100) / 4).max(TICK);
            let next_due = pending.iter().filter(|row| row.is_head).map(|row| row.due_at).min().unwrap_or(end);
            self.advance_to(next_due.max(now + min_step).min(end));
            if next_due <= self.now() {
                pending = self.attempt_all_due().await;
            }
        }

        let violations = if self.attempts.len() < MAX_ATTEMPTS {
            self.find_held_up(&pending).into_iter().map(Violation::HeldUp).collect()
        } else {
            vec![Violation::Endless]
        };
        Run { attempted: self.attempts[earlier_attempts..].iter().copied().collect(), violations }
    }

    /// The number of requests of each delivery that only took access away, and met no outage.
    pub fn revocation_costs(&self) -> Vec<usize> {
        let traffic = self.deliveries.values().map(|progress| &progress.traffic);
        traffic.filter(|traffic| traffic.took_access && !traffic.is_mixed).map(|traffic| traffic.requests).collect()
    }

    fn pool(&self) -> &'a PgPool {
        self.stage.fixture.pool()
    }

    fn now(&self) -> u64 {
        self.destination.lock().unwrap().now()
    }

    fn advance_to(&self, time: u64) {
        self.destination.lock().unwrap().advance_to(time);
    }

    fn note(&self, line: String) {
        self.destination.lock().unwrap().note(line);
    }

    /// The subjects with a change that no attempt has followed in time.
    fn find_held_up(&self, pending: &[Pending]) -> BTreeSet<Subject> {
        let mut held_up = BTreeSet::new();
        for row in pending {
            let subject = self.stage.subjects[&row.subject];
            let Progress { recorded_at, earlier_attempts, .. } = self.deliveries[&row.id];
            let is_late = self.now() - recorded_at > MAX_SECONDS_BEFORE_ATTEMPT;
            if is_late && !self.attempts[earlier_attempts..].contains(&subject) {
                held_up.insert(subject);
            }
        }
        held_up
    }

    async fn read_pending(&mut self) -> Vec<Pending> {
        let pending = clock::read_pending(self.pool()).await;
        let recorded_at = self.now();
        for row in &pending {
            let new = Progress { recorded_at, earlier_attempts: self.attempts.len(), traffic: Traffic::default() };
            self.deliveries.entry(row.id).or_insert(new);
        }
        pending
    }

    /// Makes attempts until nothing is due at this moment. Returns the deliveries that are left.
    async fn attempt_all_due(&mut self) -> Vec<Pending> {
        loop {
            let pending = self.read_pending().await;
            let due = Vec::from_iter(pending.iter().filter(|row| row.is_head && row.due_at <= self.now()));
            // The queue may also end a backoff in a claim, if a newer change waits behind it.
            let needs_claim = !due.is_empty() || pending.iter().any(|row| !row.is_head);
            if !needs_claim || self.attempts.len() >= MAX_ATTEMPTS {
                return pending;
            }

            let waiting = Vec::from_iter(due.iter().filter(|row| row.due_at > 0).map(|row| row.id));
            clock::make_due(self.pool(), &waiting).await;
            let leases = self.claim(due.len()).await;
            if leases.is_empty() {
                return self.read_pending().await;
            }
            for lease in leases {
                self.attempt(lease).await;
            }
        }
    }

    /// Claims all that is due, which is at least `due` deliveries, and returns them in the seed's order.
    async fn claim(&mut self, due: usize) -> Vec<Lease> {
        let leases = Mutex::new(Vec::new());
        eventually(SOON, "the due deliveries are claimed", async || {
            let claimed = self.stage.queue.claim(&self.policy.name, SLOTS, REAL_WAIT, Search::All).await.unwrap();
            let mut leases = leases.lock().unwrap();
            leases.extend(claimed);
            leases.len() >= due
        })
        .await;

        let mut leases = leases.into_inner().unwrap();
        leases.sort_by(|one, other| one.delivery.subject.cmp(&other.delivery.subject));
        self.rng.shuffle(&mut leases);
        leases
    }

    async fn attempt(&mut self, mut lease: Lease) {
        let now = self.now();
        let id = lease.delivery.id.as_uuid();
        let subject = self.stage.subjects[lease.delivery.subject.as_ref().unwrap()];
        self.attempts.push(subject);

        let progress = self.deliveries.get_mut(&id).unwrap();
        lease.age = Duration::from_secs(now - progress.recorded_at);
        self.destination.lock().unwrap().traffic = take(&mut progress.traffic);
        let attempted = self.send(&lease).await;
        self.deliveries.get_mut(&id).unwrap().traffic = take(&mut self.destination.lock().unwrap().traffic);

        let Some(Attempted { outcome, effect }) = attempted else {
            self.note(format!("  attempt {} for {subject}: {:?}", lease.attempt, self.interruption));
            self.channel = self.stage.fixture.channel();
            return clock::end_wait_at(self.pool(), id, now + LEASE_SECONDS).await;
        };

        let mut verdict = Backoff::default().verdict(outcome, lease.attempt_since_retry, &Jitter::from_fn(|| 0.0));
        self.note(format!("  attempt {} for {subject}: {}", lease.attempt, describe(verdict)));
        let mut due_at = None;
        if let Verdict::Retry { wait, .. } | Verdict::Defer { wait, .. } = &mut verdict {
            due_at = Some(now + round_up(wait.as_secs().max(1)));
            *wait = REAL_WAIT;
        }

        let mut ended = lease.ended(verdict);
        ended.effect = effect;
        self.stage.queue.record(&self.policy, &[ended], RecordOptions::default()).await.unwrap();
        if let Some(due_at) = due_at {
            clock::end_wait_at(self.pool(), id, due_at).await;
        }
    }

    /// Returns `None` if the process has died.
    async fn send(&mut self, lease: &Lease) -> Option<Attempted<Effect>> {
        if lease.age > Scim::MAX_AGE {
            return Some(Outcome::failed(Reason::Expired).into());
        }
        self.request_times.advance_to(self.pool(), self.now()).await;

        let interruption = Arc::clone(&self.destination.lock().unwrap().interruption);
        let transport = self.channel.transport(&self.reads);
        let mut attempt = pin!(transport.attempt(lease));
        // The destination notifies before it answers, so the attempt has not seen that answer yet.
        tokio::select! {
            biased;
            () = interruption.notified() => {}
            attempted = &mut attempt => return Some(attempted),
        }

        match self.interruption {
            Interruption::Crash => None,
            Interruption::LostOutcome => {
                attempt.await;
                None
            }
            Interruption::DatabaseRestart => {
                self.note("    the database restarts".to_owned());
                self.stage.cut_off_attempt().await;
                self.reads = Reads::new(self.stage.attempt_pool.borrow().clone());
                Some(attempt.await)
            }
        }
    }
}

fn describe(verdict: Verdict) -> String {
    match verdict {
        Verdict::Succeeded => "succeeded".to_owned(),
        Verdict::Retry { reason, .. } => format!("retried, {reason}"),
        Verdict::Defer { reason, .. } => format!("deferred, {reason}"),
        Verdict::Failed { reason } => format!("failed, {reason}"),
        Verdict::Cancelled { reason } => format!("cancelled, {reason}"),
    }
}
