//! Runs the simulation once, with replicas, hosts and an operator, and records the history for the checker.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use postrider_actors::checker::{
    Act, ActResult, Commit, Fate, Fault, History, OperatorAct, Report, Rules, Scope, Worker, check,
};
use postrider_actors::laws::{Harness, Wish};
use postrider_actors::model::{Defect, Model, ModelQueue};
use postrider_actors::{
    Backoff, ChannelName, ChannelPolicy, DeliveryId, Engine, EngineChannel, EngineConfig, Jitter, RestartIntensity,
};
use tokio::time::Instant;

use crate::healing::{self, Broken, Flaw, Leases, RESTART};
use crate::nemesis;
use crate::parts::{Receiver, SimQueue};

pub const LEASE: Duration = Duration::from_secs(10);
pub const SEND_TIMEOUT: Duration = Duration::from_secs(2);
/// Of the second channel, which has a timing of its own.
pub const LONGER_SEND_TIMEOUT: Duration = Duration::from_secs(3);
/// How long hosts and operators work and faults strike.
pub const TURMOIL: Duration = Duration::from_secs(60);
/// After leases of a delivery ran out, its next lease is up to 64 times as long.
const DRAINED_BY: Duration = Duration::from_secs(60 + 64 * 10 + 120);

pub const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// A splitmix64 generator. Every random choice of a run comes from one of these.
#[derive(Debug, Clone)]
pub struct Draws(u64);

impl Draws {
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound
    }
}

/// A moment in the life of an attempt at which a fault can strike.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gap {
    InClaim,
    BeforeSend,
    MidSend,
    AfterAnswer,
    BeforeRecord,
    InRecord,
    AfterRecord,
}

impl Gap {
    pub const ALL: [Self; 7] = [
        Self::InClaim,
        Self::BeforeSend,
        Self::MidSend,
        Self::AfterAnswer,
        Self::BeforeRecord,
        Self::InRecord,
        Self::AfterRecord,
    ];
}

/// The faults that are in effect.
#[derive(Debug, Default)]
pub struct Trouble {
    pub unreachable_until: Duration,
    pub deaf_until: Duration,
    pub receiver_until: Duration,
    /// Frozen replicas, each with the time at which it thaws.
    pub frozen: BTreeMap<u32, Duration>,
    /// When the queue's clock last leapt ahead.
    pub leapt: Option<Duration>,
    /// The next fault in a gap: the gap, how often it is passed unharmed first, and the target.
    pub armed: Option<(Gap, u64, nemesis::Victim)>,
    pub over: bool,
}

pub struct Replica {
    pub number: u32,
    pub engine: Engine,
}

pub struct Shared {
    pub draws: Draws,
    pub history: History,
    pub leases: Leases,
    pub trouble: Trouble,
    pub replicas: Vec<Replica>,
    next_replica: u32,
    /// How many faults struck in each gap.
    pub hits: BTreeMap<Gap, u64>,
}

pub struct World {
    began: Instant,
    pub queue: Arc<ModelQueue>,
    pub flaw: Option<Flaw>,
    shared: Mutex<Shared>,
}

/// The first goes by the engine's timing, the second by its own.
pub fn channels() -> Vec<ChannelPolicy> {
    let policy = |name: &str| ChannelPolicy::new(name.parse().unwrap(), Duration::from_secs(3600));
    let mut second = policy("second");
    second.timing.backoff = Some(Backoff { first: millis(200), cap: Duration::from_secs(5) });
    second.timing.send_timeout = Some(LONGER_SEND_TIMEOUT);
    vec![policy("first"), second]
}

impl World {
    pub fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap()
    }

    pub fn now(&self) -> Duration {
        self.began.elapsed()
    }

    pub fn below(&self, bound: u64) -> u64 {
        self.lock().draws.below(bound)
    }

    /// Sleeps for 1 to `most` milliseconds.
    pub async fn pause(&self, most: u64) {
        let wait = millis(1 + self.below(most));
        tokio::time::sleep(wait).await;
    }

    pub fn fault(&self, kind: impl Into<String>, scope: Scope, lasting: Duration) {
        let (kind, from) = (kind.into(), self.now());
        self.lock().history.faults.push(Fault { kind, scope, from, until: from + lasting });
    }

    /// Starts a replica under a number that no other replica had.
    pub async fn start_replica(self: &Arc<Self>) {
        let number = {
            let mut shared = self.lock();
            shared.next_replica += 1;
            shared.next_replica
        };
        let queue = Arc::new(SimQueue { world: Arc::clone(self), replica: number });
        let channels = channels()
            .into_iter()
            .map(|policy| {
                let worker = Worker { replica: number, sender: 0 };
                let send_timeout = policy.timing.send_timeout.unwrap_or(SEND_TIMEOUT);
                let transport = Arc::new(Receiver { world: Arc::clone(self), worker, send_timeout });
                EngineChannel { policy, transport: transport as _ }
            })
            .collect();
        let world = Arc::downgrade(self);
        let jitter = Jitter::from_fn(move || {
            world.upgrade().map_or(0.5, |world| world.below(1 << 20) as f64 / f64::from(1 << 20))
        });
        let config = EngineConfig {
            lease: LEASE,
            send_timeout: SEND_TIMEOUT,
            recording_margin: Duration::from_secs(3),
            queue_timeout: Duration::from_secs(1),
            poll_interval: millis(500),
            slots_per_sender: 2.try_into().unwrap(),
            // With batches of one, a claimer also records instead of claiming.
            batch: if number % 3 == 2 { 1 } else { 500 }.try_into().unwrap(),
            shutdown_deadline: Duration::from_secs(3),
            backoff: Backoff { first: Duration::from_secs(1), cap: Duration::from_secs(10) },
            jitter,
            restart_intensity: RestartIntensity { restarts: 50, cap: RESTART, ..Default::default() },
            cleanup_interval: Duration::from_secs(5),
            gauge_interval: Duration::from_secs(5),
            ..EngineConfig::default()
        };
        let engine = Engine::start(queue, channels, config, None).await.unwrap();
        self.lock().replicas.push(Replica { number, engine });
    }
}

/// The result of one run.
pub struct Outcome {
    pub report: Report,
    pub healing: Vec<(Broken, DeliveryId)>,
    pub hits: BTreeMap<Gap, u64>,
    history: History,
}

impl std::fmt::Display for Outcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.report)?;
        self.healing.iter().try_for_each(|broken| writeln!(f, "  {broken:?}"))
    }
}

impl Outcome {
    pub fn is_clean(&self) -> bool {
        self.report.is_clean() && self.healing.is_empty()
    }

    /// A digest of the whole history in its order. Two equal runs have the same digest.
    pub fn trace(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        format!("{:?}", self.history).hash(&mut hasher);
        hasher.finish()
    }
}

/// A host that records deliveries. Transactions take random times, so those of several hosts overlap.
async fn host(world: Arc<World>) {
    let model = Model(Arc::clone(&world.queue));
    while world.now() < TURMOIL {
        world.pause(12_000).await;
        let (channel, key) = (channel(&world), world.below(4));
        let key = (key < 3).then(|| format!("key {key}"));
        let (delivery, drawn) = world.queue.begin();
        world.pause(1_500).await;
        let fate = match world.below(10) {
            0 | 1 => Fate::RolledBack,
            2 => Fate::Unknown,
            _ => Fate::Committed,
        };
        let commits = fate == Fate::Committed || (fate == Fate::Unknown && world.below(2) == 0);
        let wish = Wish { channel: channel.clone(), ordering_key: key.clone() };
        {
            let mut shared = world.lock();
            let place = shared.history.commits.len() as u64;
            shared.history.commits.push(Commit { delivery, channel: channel.clone(), key, place, fate });
            model.queue().finish(delivery, drawn, wish, commits);
        }
        let replicas: Vec<Engine> = world.lock().replicas.iter().map(|replica| replica.engine.clone()).collect();
        if !replicas.is_empty() && world.below(2) == 0 {
            replicas[world.below(replicas.len() as u64) as usize].hint(&channel);
        }
    }
}

fn channel(world: &World) -> ChannelName {
    channels().swap_remove(usize::from(world.below(4) == 0)).name
}

/// An operator that retries and cancels deliveries in any state, at any moment.
async fn operator(world: Arc<World>) {
    let model = Model(Arc::clone(&world.queue));
    while world.now() < TURMOIL {
        world.pause(4_000).await;
        let delivery: Option<DeliveryId> = {
            let mut shared = world.lock();
            let count = shared.history.commits.len() as u64;
            // Only the newest eight, because they are likely to be under way.
            let back = if count == 0 { None } else { Some(shared.draws.below(count.min(8))) };
            back.map(|back| shared.history.commits[(count - 1 - back) as usize].delivery)
        };
        let Some(delivery) = delivery else { continue };
        let act = if world.below(3) == 0 { Act::Cancel } else { Act::Retry };
        let done = match act {
            Act::Cancel => model.cancel(delivery).await,
            Act::Retry => model.retry(delivery).await,
        };
        let result = match (done, world.below(10)) {
            (_, 0) => ActResult::Unknown,
            (true, _) => ActResult::Done,
            (false, _) => ActResult::Refused,
        };
        world.lock().history.acts.push(OperatorAct { delivery, act, result });
    }
}

async fn simulate(seed: u64, defect: Option<Defect>, flaw: Option<Flaw>) -> Outcome {
    let queue = defect.map_or_else(ModelQueue::new, ModelQueue::broken);
    let world = Arc::new(World {
        began: Instant::now(),
        queue,
        flaw,
        shared: Mutex::new(Shared {
            draws: Draws::new(seed),
            history: History::default(),
            leases: Leases::new(),
            trouble: Trouble::default(),
            replicas: Vec::new(),
            next_replica: 0,
            hits: BTreeMap::new(),
        }),
    });
    for _ in 0..=world.below(3) {
        world.start_replica().await;
    }
    let mut parties = tokio::task::JoinSet::new();
    for _ in 0..2 + world.below(4) {
        parties.spawn(host(Arc::clone(&world)));
    }
    parties.spawn(operator(Arc::clone(&world)));
    parties.spawn(nemesis::strike(Arc::clone(&world)));
    while parties.join_next().await.is_some() {}
    nemesis::relent(&world).await;
    while world.queue.undrained() > 0 && world.now() < TURMOIL + DRAINED_BY {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    // Let messages that are still on their way arrive.
    tokio::time::sleep(Duration::from_secs(5)).await;
    let replicas = std::mem::take(&mut world.lock().replicas);
    for replica in replicas {
        replica.engine.shut_down().await;
    }
    let (mut history, hits) = {
        let mut shared = world.lock();
        (std::mem::take(&mut shared.history), std::mem::take(&mut shared.hits))
    };
    (history.transitions, history.ended) = (world.queue.journal(), world.queue.now());
    let rules = Rules {
        send_timeout: LONGER_SEND_TIMEOUT,
        drained_within: Duration::from_secs(60),
        expires: false,
        abandons: false,
        wanted_faults: BTreeMap::new(),
    };
    let healing = healing::check(&world.lock().leases, &history);
    Outcome { report: check(&history, &rules), healing, hits, history }
}

/// Runs one seed on a runtime of its own.
pub fn run(seed: u64, defect: Option<Defect>) -> Outcome {
    run_with(seed, defect, None)
}

pub fn run_with(seed: u64, defect: Option<Defect>, flaw: Option<Flaw>) -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(simulate(seed, defect, flaw))
}
