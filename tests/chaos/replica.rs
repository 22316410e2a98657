//! A replica: a process that delivers. Half of the replicas run the subsystem as a host embeds it. The others run its
//! engine on a watched queue, which logs the result of each recording.

use std::io::BufRead;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use postrider::outbound::{HttpsClient, HttpsConfig};
use postrider::queue::{Effect, PgQueue, Reads, connect_options, pool_options};
use postrider::{Channels, Subsystem, SubsystemConfig};
use postrider_actors::{
    AuditPolicy, ChannelName, ChannelPolicy, ChildId, ClaimToken, CleanedUp, DeliveryId, Ended, Engine, EngineChannel,
    FindingCount, Lease, PendingCount, Queue, QueueError, RecordOptions, Recorded, Retention, Search, SenderIndex,
};
use serde::{Deserialize, Serialize};
use sqlx::ConnectOptions;
use sqlx::postgres::PgConnectOptions;
use tokio::sync::Semaphore;

use crate::channel::{CHANNELS, loopback, name, posting};
use crate::clock::Clock;
use crate::settings::{engine, send_timeout};
use crate::worker_log::WorkerLog;

/// The exit code of a process whose supervisor has ended.
pub const ENDED: i32 = 3;
/// Connections that the actors of a watched replica share. It has no listener. `PgQueue::new` allows this many whatever the size of
/// its pool, and uses more than two while it waits for a standby or gives leases back.
const SHARED_IF_WATCHED: u32 = 5;
/// Connections that the actors of a whole subsystem share.
const SHARED: u32 = 6;

/// The most connections that a replica may have. Each channel keeps two besides the shared ones.
pub fn connections(watched: bool) -> u32 {
    let shared = if watched { SHARED_IF_WATCHED } else { SHARED };
    shared + 2 * u32::try_from(CHANNELS.len()).unwrap()
}

/// The environment variable that holds a replica's orders.
pub const ORDERS: &str = "POSTRIDER_CHAOS_REPLICA";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Orders {
    /// The replica's number, new at each start.
    pub replica: u32,
    pub database: String,
    /// Replaces the default of [`connections`].
    pub pool_size: Option<u32>,
    pub roots: PathBuf,
    pub log: PathBuf,
    pub watched: bool,
    pub clock: Clock,
    pub name_server: SocketAddr,
}

/// Reads a line of a replica's input, which names the actor to kill.
pub fn child_named(text: &str) -> Option<ChildId> {
    let mut words = text.split_whitespace();
    let kind = words.next()?;
    let mut number = || words.next()?.parse::<usize>().ok();
    Some(match kind {
        "sender" => ChildId::Sender(name(number()?), SenderIndex::BOTH[number()?]),
        "claimer" => ChildId::Claimer(name(number()?)),
        "cleanup" => ChildId::Cleanup,
        "gauge" => ChildId::Gauge,
        "supervisor" => ChildId::Supervisor,
        _ => return None,
    })
}

enum Running {
    Subsystem(Subsystem),
    Watched(Engine),
}

/// Runs a replica until its input or its supervisor ends.
pub fn run(orders: &str) {
    let orders: Orders = serde_json::from_str(orders).unwrap();
    let log = WorkerLog::open(&orders.log, orders.replica, orders.clock);
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let running = runtime.block_on(start(&orders, log));
    let kills = match &running {
        Running::Subsystem(subsystem) => {
            let subsystem = subsystem.clone();
            Box::new(move |child: &ChildId| subsystem.kill(child)) as Box<dyn Fn(&ChildId) + Send>
        }
        Running::Watched(engine) => {
            let engine = engine.clone();
            Box::new(move |child: &ChildId| engine.kill(child))
        }
    };
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().lines() {
            let Ok(line) = line else { break };
            if let Some(child) = child_named(&line) {
                kills(&child);
            }
        }
        std::process::exit(0);
    });
    runtime.block_on(async {
        match &running {
            Running::Subsystem(subsystem) => subsystem.ended().await,
            Running::Watched(engine) => engine.ended().await,
        }
    });
    std::process::exit(ENDED);
}

async fn start(orders: &Orders, log: WorkerLog) -> Running {
    let client = HttpsClient::new(HttpsConfig {
        policy: loopback(),
        extra_roots: Some(orders.roots.clone()),
        name_server: Some(orders.name_server),
        connect_timeout: send_timeout() / 2,
        total_timeout: send_timeout(),
        ..HttpsConfig::default()
    });
    let channels = posting(client.unwrap(), &log);
    let options: PgConnectOptions = orders.database.parse().unwrap();
    let options = options.disable_statement_logging();
    if orders.watched {
        return Running::Watched(watched(options, orders.pool_size, &channels, log).await);
    }
    // These replicas have the slots and limits of the built-in channels, and the watched ones those of a host's own.
    let slots = NonZeroUsize::new(256).unwrap();
    let channels =
        channels.with_policies(|policy| policy.with_adaptive_limits(true).with_default_slots_per_sender(slots));
    loop {
        let engine = postrider_actors::EngineConfig { slots_per_sender: NonZeroUsize::MIN, ..engine() };
        let pool_size = Some(orders.pool_size.unwrap_or_else(|| connections(false)));
        let config = SubsystemConfig { engine, pool_size, ..SubsystemConfig::default() };
        match Subsystem::spawn(options.clone(), channels.clone(), config).await {
            Ok(subsystem) => return Running::Subsystem(subsystem),
            // A process manager would start the host again.
            Err(error) => eprintln!("not started: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn watched(options: PgConnectOptions, pool_size: Option<u32>, channels: &Channels, log: WorkerLog) -> Engine {
    let config = engine();
    let pool = pool_options(config.queue_timeout)
        .max_connections(SHARED_IF_WATCHED)
        .connect_lazy_with(connect_options(options));
    // Every channel gets the engine's timing and slots.
    let policies = channels.policies().into_iter();
    let policies = policies.map(|policy| postrider_actors::ChannelPolicy::new(policy.name, policy.max_age));
    let engine_channels = channels.iter().zip(policies);
    let reads = Reads::new(pool.clone());
    let engine_channels = engine_channels
        .map(|(channel, policy)| EngineChannel { policy, transport: channel.transport(&reads) })
        .collect();
    let turns = Semaphore::new(pool_size.map_or(Semaphore::MAX_PERMITS, |size| size.try_into().unwrap()));
    let queue = Arc::new(Watched { queue: PgQueue::new(pool), turns, log });
    Engine::start(queue, engine_channels, config, None).await.unwrap()
}

/// A queue that logs each recording it is asked for, and the result.
struct Watched {
    queue: PgQueue,
    /// Limits the calls at once, because a queue without a subsystem has no pool size.
    turns: Semaphore,
    log: WorkerLog,
}

impl Queue for Watched {
    type Effect = Effect;

    async fn claim(
        &self,
        channel: &ChannelName,
        slots: NonZeroUsize,
        lease: Duration,
        search: Search,
    ) -> Result<Vec<Lease>, QueueError> {
        let _turn = self.turns.acquire().await;
        self.queue.claim(channel, slots, lease, search).await
    }

    fn next_look(&self, channel: &ChannelName) -> Option<Duration> {
        self.queue.next_look(channel)
    }

    async fn record(
        &self,
        channel: &ChannelPolicy,
        ended: &[Ended<Effect>],
        options: RecordOptions,
    ) -> Result<Recorded, QueueError> {
        for one in ended {
            self.log.recording(one);
        }
        let _turn = self.turns.acquire().await;
        let recorded = self.queue.record(channel, ended, options).await?;
        for (one, settled) in ended.iter().zip(&recorded.settled) {
            self.log.settled(one, *settled);
        }
        Ok(recorded)
    }

    fn lets_wait(&self, channel: &ChannelName, ended: &Ended<Effect>) -> bool {
        self.queue.lets_wait(channel, ended)
    }

    fn aborted(&self, channel: &ChannelName, tokens: &[ClaimToken]) {
        self.queue.aborted(channel, tokens);
    }

    async fn give_back(&self, channel: &ChannelName, leases: &[(DeliveryId, ClaimToken)]) -> Result<(), QueueError> {
        let _turn = self.turns.acquire().await;
        self.queue.give_back(channel, leases).await
    }

    async fn clean_up(&self, retention: &Retention) -> Result<CleanedUp, QueueError> {
        let _turn = self.turns.acquire().await;
        self.queue.clean_up(retention).await
    }

    async fn count_pending(&self, channels: &[ChannelName]) -> Result<Vec<PendingCount>, QueueError> {
        let _turn = self.turns.acquire().await;
        self.queue.count_pending(channels).await
    }

    async fn audit(&self, policy: &AuditPolicy) -> Result<Vec<FindingCount>, QueueError> {
        let _turn = self.turns.acquire().await;
        self.queue.audit(policy).await
    }
}
