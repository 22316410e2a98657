//! Stands in for the actors, whose order of attempts depends on the machine's speed. The queue and the attempts are
//! the real ones. The seed decides their order, and the simulation's clock decides what is due.

use std::collections::BTreeMap;
use std::mem::take;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use postrider::Channel;
use postrider::channels::Scim;
use postrider::queue::{self, Effect, PgQueue};
use postrider_actors::{Backoff, ChannelPolicy, Ended, Jitter, Lease, Queue, Search, Transport, Verdict};
use sqlx::PgPool;
use uuid::Uuid;

use super::destination::{Destination, Traffic};
use super::host::{GROUPS, PEOPLE, Subject};
use crate::scim::fixture::{SOON, ScimFixture};
use support::{SeededRng, eventually};

const LEASE: Duration = Duration::from_secs(3600);
/// A world that needs more attempts is taken to go round in circles.
const MAX_ATTEMPTS: usize = 2000;

/// A delivery's times on the simulation's clock, and its requests.
struct Progress {
    recorded_at: u64,
    due_at: u64,
    traffic: Traffic,
}

pub struct Sender {
    pool: PgPool,
    queue: PgQueue,
    policy: ChannelPolicy,
    transport: Arc<dyn Transport<Effect>>,
    destination: Arc<Mutex<Destination>>,
    /// By the id that Postrider derives from the host's.
    subjects: BTreeMap<String, Subject>,
    deliveries: BTreeMap<Uuid, Progress>,
    attempts: usize,
    rng: SeededRng,
}

impl Sender {
    pub async fn new(fixture: &ScimFixture, channel: &Scim, destination: Arc<Mutex<Destination>>, seed: u64) -> Self {
        let ids = "select postrider.account_id('id-' || name)::text from unnest($1::text[]) name
                   union all select postrider.group_id('id-' || name)::text from unnest($2::text[]) name";
        let ids: Vec<String> =
            sqlx::query_scalar(ids).bind(PEOPLE).bind(GROUPS).fetch_all(fixture.pool()).await.unwrap();
        let (policy, _) = channel.policy().for_engine();

        Self {
            pool: fixture.pool().clone(),
            queue: PgQueue::new(queue::pool_options(SOON).connect_lazy_with(fixture.database.options())),
            policy,
            transport: channel.transport(&fixture.reads()),
            destination,
            subjects: ids.into_iter().zip(PEOPLE.into_iter().chain(GROUPS)).collect(),
            deliveries: BTreeMap::new(),
            attempts: 0,
            rng: SeededRng::new(seed, 2),
        }
    }

    /// Lets the time pass, and attempts each delivery that becomes due.
    pub async fn run_for(&mut self, seconds: u64) {
        let start = self.now();
        let end = start + seconds;

        loop {
            let now = self.now();
            let heads = self.read_heads().await;
            let due: Vec<Uuid> = heads.iter().copied().filter(|id| self.deliveries[id].due_at <= now).collect();
            if !due.is_empty() {
                for lease in self.claim(&due).await {
                    self.attempt(lease).await;
                }
                continue;
            }

            // The steps grow, so that a delivery that polls for ten minutes costs few attempts.
            let next_due = heads.iter().map(|id| self.deliveries[id].due_at).min().unwrap_or(end);
            let next = next_due.max(now + (now - start) / 4).min(end);
            self.destination.lock().unwrap().advance_to(next);
            if next == end {
                return;
            }
        }
    }

    /// The subjects with a delivery that has failed, or waits after an error.
    pub async fn subjects_in_trouble(&self) -> Vec<Subject> {
        let select = "select distinct subject from postrider.deliveries
                       where status in ('pending', 'failed') and last_error is not null";
        let ids: Vec<String> = sqlx::query_scalar(select).fetch_all(&self.pool).await.unwrap();
        ids.iter().map(|id| self.subjects[id]).collect()
    }

    /// The number of requests of each delivery that only took access away, and met no outage.
    pub fn revocation_costs(&self) -> Vec<usize> {
        let traffic = self.deliveries.values().map(|progress| &progress.traffic);
        traffic.filter(|traffic| traffic.took_access && !traffic.is_mixed).map(|traffic| traffic.requests).collect()
    }

    pub async fn close(&self) {
        self.queue.pool().close().await;
    }

    fn now(&self) -> u64 {
        self.destination.lock().unwrap().now()
    }

    /// The pending deliveries that wait behind no other.
    async fn read_heads(&mut self) -> Vec<Uuid> {
        let select = "select id, claimable or parked from postrider.deliveries where status = 'pending'";
        let pending: Vec<(Uuid, bool)> = sqlx::query_as(select).fetch_all(&self.pool).await.unwrap();

        let now = self.now();
        for (id, _) in &pending {
            self.deliveries.entry(*id).or_insert(Progress {
                recorded_at: now,
                due_at: now,
                traffic: Traffic::default(),
            });
        }
        pending.into_iter().filter_map(|(id, is_head)| is_head.then_some(id)).collect()
    }

    /// Claims exactly these deliveries, and returns them in the seed's order.
    async fn claim(&mut self, due: &[Uuid]) -> Vec<Lease> {
        let reschedule = "update postrider.deliveries d
                             set (due_at, ready_at) = (
                                 select at, at from (select case when d.id = any ($1) then now()
                                                                 else now() + interval '1 hour' end) chosen (at))
                           where d.status = 'pending' and (d.claimable or d.parked)";
        sqlx::query(reschedule).bind(due).execute(&self.pool).await.unwrap();

        let leases = Mutex::new(Vec::new());
        let slots = NonZeroUsize::new(due.len()).unwrap();
        eventually(SOON, "the due deliveries are claimed", async || {
            let claimed = self.queue.claim(&self.policy.name, slots, LEASE, Search::All).await.unwrap();
            let mut leases = leases.lock().unwrap();
            leases.extend(claimed);
            leases.len() == due.len()
        })
        .await;

        let mut leases = leases.into_inner().unwrap();
        leases.sort_by(|one, other| one.delivery.subject.cmp(&other.delivery.subject));
        self.rng.shuffle(&mut leases);
        leases
    }

    async fn attempt(&mut self, mut lease: Lease) {
        let now = self.now();
        let subject = self.subjects[lease.delivery.subject.as_ref().unwrap()];
        let progress = self.deliveries.get_mut(&lease.delivery.id.as_uuid()).unwrap();
        lease.age = Duration::from_secs(now - progress.recorded_at);
        self.destination.lock().unwrap().traffic = take(&mut progress.traffic);

        let attempted = self.transport.attempt(&lease).await;
        let verdict =
            Backoff::default().verdict(attempted.outcome, lease.attempt_since_retry, &Jitter::from_fn(|| 0.0));
        let ended = Ended { effect: attempted.effect, ..lease.ended(verdict) };
        self.queue.record(&self.policy, &[ended]).await.unwrap();

        if let Verdict::Retry { wait, .. } | Verdict::Defer { wait, .. } = verdict {
            progress.due_at = now + wait.as_secs().max(1);
        }
        let mut destination = self.destination.lock().unwrap();
        progress.traffic = take(&mut destination.traffic);
        destination.note(format!("  attempt {} for {subject}: {}", lease.attempt, describe(verdict)));

        self.attempts += 1;
        assert!(self.attempts < MAX_ATTEMPTS, "the deliveries never end:\n{}", destination.journal.join("\n"));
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
