//! The host's handle to the running actor tree: start, hints, health and shutdown.

use std::sync::Arc;

use ractor::{ActorCell, SpawnErr};
use tokio::time::Instant;

use crate::calls::QueueCalls;
use crate::channel_timing::ChannelTimingError;
use crate::child::ChildId;
use crate::config::{ConfigError, EngineConfig};
use crate::fault::DatabaseFault;
use crate::health::{ActorState, HealthBoard, TreeHealth};
use crate::ids::ChannelName;
use crate::messages::{ShutdownReport, SupervisorMsg};
use crate::policy::ChannelPolicy;
use crate::ports::{Queue, Transport};
use crate::registry::ActorRegistry;
use crate::root::TreeHandle;
use crate::stats::ActorStats;
use crate::store::{DatabaseHealth, SharedOutageLog};
use crate::supervisor::{PendingHints, Supervisor};

/// A channel that the engine runs, with its policy and transport.
pub struct EngineChannel<E> {
    /// The channel's name, maximum age and timing.
    pub policy: ChannelPolicy,
    /// Performs the attempts. Both senders of the channel share it.
    pub transport: Arc<dyn Transport<E>>,
}

impl<E> std::fmt::Debug for EngineChannel<E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EngineChannel").field("policy", &self.policy).finish_non_exhaustive()
    }
}

/// A channel with the settings that its actors run with.
pub(crate) struct ConfiguredChannel<E> {
    pub(crate) policy: ChannelPolicy,
    pub(crate) transport: Arc<dyn Transport<E>>,
    pub(crate) config: Arc<EngineConfig>,
    pub(crate) calls: Arc<QueueCalls<E>>,
}

/// Why the tree did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The settings cannot keep the guarantees.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A channel's own timing cannot keep the guarantees.
    #[error(transparent)]
    Timing(#[from] ChannelTimingError),
    /// The supervisor did not start, or its parent is stopping.
    #[error("the supervisor did not start")]
    Spawn(#[source] SpawnErr),
}

/// A running tree. End it with [`Engine::shut_down`]. If the handle is only dropped, the tree goes on.
///
/// A host never starts one, because `Postrider::builder` of the crate `postrider` does.
#[derive(Clone)]
pub struct Engine {
    root: TreeHandle,
    registry: ActorRegistry,
    board: HealthBoard,
    hints: PendingHints,
}

impl Engine {
    /// Starts the tree, on its own or linked to `parent`. On its own, it starts again if its supervisor dies. A linked
    /// tree ends then, and the parent's supervision is told.
    ///
    /// # Errors
    /// Those of [`EngineConfig::prove`], and an error if `parent` is stopping.
    pub async fn start<Q: Queue>(
        queue: Arc<Q>,
        channels: Vec<EngineChannel<Q::Effect>>,
        config: EngineConfig,
        parent: Option<ActorCell>,
    ) -> Result<Self, StartError> {
        let policies: Vec<_> = channels.iter().map(|channel| channel.policy.clone()).collect();
        config.prove(&policies)?;
        if let Some(warning) = crate::unwinding::warning() {
            tracing::warn!("{warning}");
        }

        let hints = PendingHints::new(policies.iter().map(|policy| &policy.name));
        let channels = channels
            .into_iter()
            .map(|EngineChannel { policy, transport }| ConfiguredChannel {
                config: Arc::new(config.for_channel(&policy)),
                policy,
                transport,
                calls: Arc::default(),
            })
            .collect();

        let outage_log = SharedOutageLog::default();
        let database = DatabaseHealth::new(&ChildId::Supervisor, &queue, &outage_log);
        let registry = ActorRegistry::default();
        let board = HealthBoard::default();
        let supervisor = Supervisor {
            queue,
            channels,
            config: Arc::new(config),
            stats: ActorStats::new(database),
            registry: registry.clone(),
            board: board.clone(),
            hints: hints.clone(),
            started: Instant::now(),
            outage_log,
        };

        let root = TreeHandle::start(supervisor, parent).await.map_err(StartError::Spawn)?;
        Ok(Self { root, registry, board, hints })
    }

    /// Tells the claimer of `channel` that a delivery may have become due. This is cheap, because pending hints are
    /// merged into one message.
    pub fn hint(&self, channel: &ChannelName) {
        if self.hints.try_set(channel) && !self.registry.send_to_supervisor(SupervisorMsg::Hint(channel.clone())) {
            tracing::debug!(%channel, "hint to a tree that does not run");
        }
    }

    /// The current health of every actor. Reads shared state and asks no actor.
    pub fn health(&self) -> TreeHealth {
        let mut health = self.board.snapshot();
        if self.has_ended() {
            health.actors.iter_mut().for_each(|actor| actor.state = ActorState::Stopped);
            health.channels.iter_mut().for_each(|channel| channel.state = ActorState::Stopped);
        }
        health
    }

    /// The database fault of each actor in state [`ActorState::DatabaseUnreachable`], claimers first.
    pub fn database_faults(&self) -> Vec<(ChildId, DatabaseFault)> {
        if self.has_ended() { Vec::new() } else { self.board.database_faults() }
    }

    /// The actor that is linked to the parent, which the parent's events name. `None` without a parent.
    pub fn linked_actor(&self) -> Option<ActorCell> {
        self.root.linked.clone()
    }

    /// True once the tree has ended for good: see [`Engine::ended`].
    pub fn has_ended(&self) -> bool {
        self.root.has_ended()
    }

    /// Waits until the tree has ended for good: the host has ended it, or its supervisor has died under a parent.
    pub async fn ended(&self) {
        self.root.wait_until_ended().await;
    }

    /// Stops claiming, lets attempts finish until the shutdown deadline, records their outcomes, gives unstarted leases
    /// back and ends every actor. Takes a bounded time. May be called more than once: all calls get the report of the
    /// one shutdown, and a tree that had already ended reports no aborted attempt.
    pub async fn shut_down(&self) -> ShutdownReport {
        self.root.shut_down().await
    }

    /// Ends one actor as a crash would, for tests of supervision and for chaos runs. The supervisor restarts its
    /// children. If the supervisor itself is killed, the whole tree ends for good; [`Engine::crash`] lets it restart.
    pub fn kill(&self, child: &ChildId) {
        if *child == ChildId::Supervisor { self.root.kill() } else { self.crash(child) }
    }

    /// Like [`Engine::kill`], but the supervisor is restarted too, as after a panic. Does nothing to an actor that
    /// waits for its restart.
    pub fn crash(&self, child: &ChildId) {
        self.registry.send_to_supervisor(SupervisorMsg::Kill(child.clone()));
    }
}

impl std::fmt::Debug for Engine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Engine").field("ended", &self.has_ended()).finish_non_exhaustive()
    }
}

/// Begins a shutdown that lets each attempt take the time of its lease. A later [`Engine::shut_down`] sets the
/// deadline.
pub fn begin_drain(engine: &Engine) {
    engine.root.begin_drain();
}
