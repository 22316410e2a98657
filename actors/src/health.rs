//! The health of every actor. It is kept outside the actors, so it can be read even while the tree is broken.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use crate::child::ChildId;
use crate::fault::DatabaseFault;
use crate::ids::ChannelName;
use crate::mutex::lock;
use crate::ports::PendingCount;
use crate::stats::ActorStats;

/// The state of an actor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ActorState {
    /// The actor works or waits for work.
    Running,
    /// The actor runs, but the database does not answer it or refuses.
    /// [`Engine::database_faults`](crate::Engine::database_faults) says why.
    DatabaseUnreachable,
    /// The actor ended and is restarted shortly.
    Restarting,
    /// The actor ended too often. It is restarted after the longest wait.
    Down,
    /// The actor finishes its work and takes nothing new.
    Draining,
    /// The actor has ended for good.
    Stopped,
}

impl ActorState {
    /// Every state, from best to worst.
    pub const ALL: [Self; 6] =
        [Self::Running, Self::Restarting, Self::Draining, Self::DatabaseUnreachable, Self::Down, Self::Stopped];

    /// The word in health reports.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::DatabaseUnreachable => "database_unreachable",
            Self::Restarting => "restarting",
            Self::Down => "down",
            Self::Draining => "draining",
            Self::Stopped => "stopped",
        }
    }
}

/// Why an actor was restarted. Only the kind is kept, never a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestartReason {
    /// A handler panicked or returned an error.
    Failed,
    /// It was killed by [`Engine::kill`](crate::Engine::kill) or [`Engine::crash`](crate::Engine::crash).
    Killed,
    /// One step took longer than the supervisor allows: the deadline of a call to the queue, and 5 s.
    Stuck,
    /// It stopped without being asked to.
    Stopped,
}

impl RestartReason {
    /// The word in health reports.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Killed => "killed",
            Self::Stuck => "stuck",
            Self::Stopped => "stopped",
        }
    }
}

/// The health of one actor when it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActorHealth {
    /// The actor's position in the tree.
    pub child: ChildId,
    /// The actor's state.
    pub state: ActorState,
    /// How often the actor ended unexpectedly since the tree was started.
    pub restarts: u64,
    /// Why it was last restarted.
    pub last_restart: Option<RestartReason>,
    /// Time since the actor ended for that reason.
    pub since_restart: Option<Duration>,
    /// Messages in the actor's mailbox.
    pub mailbox_depth: usize,
    /// Attempts in flight and outcomes not yet recorded. Always zero except for senders.
    pub in_flight: usize,
    /// Time since the actor last finished a message, or one step of it.
    pub since_progress: Duration,
}

/// The health of one channel when it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChannelHealth {
    /// The channel's name.
    pub channel: ChannelName,
    /// The worst state among the channel's actors. An actor that is being restarted counts as running.
    pub state: ActorState,
    /// The gauge's last count. `None` before the first count and while counting fails.
    pub pending: Option<PendingCount>,
}

/// The health of the whole tree when it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TreeHealth {
    /// Every actor, the supervisor first.
    pub actors: Vec<ActorHealth>,
    /// Every channel.
    pub channels: Vec<ChannelHealth>,
}

impl TreeHealth {
    /// True if every actor runs or is being restarted, and the database does what each of them asks.
    pub fn is_well(&self) -> bool {
        self.actors.iter().all(|actor| matches!(actor.state, ActorState::Running | ActorState::Restarting))
            && self.channels.iter().all(|channel| channel.state == ActorState::Running)
    }

    /// The health of the actor in this position.
    pub fn actor(&self, child: &ChildId) -> Option<&ActorHealth> {
        self.actors.iter().find(|actor| actor.child == *child)
    }
}

#[derive(Debug)]
struct ActorEntry {
    state: ActorState,
    restarts: u64,
    last_restart: Option<(RestartReason, Instant)>,
    stats: Arc<ActorStats>,
}

#[derive(Debug, Default)]
struct HealthBoardState {
    entries: BTreeMap<ChildId, ActorEntry>,
    pending: Vec<PendingCount>,
}

/// The tree writes its health here, and any thread can read it. The lock is held only for moments, never across an
/// await.
#[derive(Debug, Clone, Default)]
pub(crate) struct HealthBoard(Arc<Mutex<HealthBoardState>>);

impl HealthBoard {
    pub(crate) fn mark_started(&self, child: &ChildId, stats: &Arc<ActorStats>) {
        let mut board = lock(&self.0);
        let (restarts, last_restart) =
            board.entries.get(child).map_or((0, None), |old| (old.restarts, old.last_restart));
        let entry = ActorEntry { state: ActorState::Running, restarts, last_restart, stats: Arc::clone(stats) };
        board.entries.insert(child.clone(), entry);
    }

    pub(crate) fn mark_exited(&self, child: &ChildId, reason: RestartReason, state: ActorState) {
        if let Some(entry) = lock(&self.0).entries.get_mut(child) {
            entry.state = state;
            entry.restarts += 1;
            entry.last_restart = Some((reason, Instant::now()));
        }
    }

    pub(crate) fn set_state(&self, child: &ChildId, state: ActorState) {
        if let Some(entry) = lock(&self.0).entries.get_mut(child) {
            entry.state = state;
        }
    }

    pub(crate) fn set_all_states(&self, state: ActorState) {
        lock(&self.0).entries.values_mut().for_each(|entry| entry.state = state);
    }

    pub(crate) fn set_pending(&self, pending: Vec<PendingCount>) {
        lock(&self.0).pending = pending;
    }

    /// The latest fault of each actor whose state is [`ActorState::DatabaseUnreachable`].
    pub(crate) fn database_faults(&self) -> Vec<(ChildId, DatabaseFault)> {
        let board = lock(&self.0);
        let running = board.entries.iter().filter(|(_, entry)| entry.state == ActorState::Running);
        running.filter_map(|(child, entry)| Some((child.clone(), entry.stats.database().fault()?))).collect()
    }

    pub(crate) fn snapshot(&self) -> TreeHealth {
        let board = lock(&self.0);
        let actors: Vec<ActorHealth> = board
            .entries
            .iter()
            .map(|(child, entry)| ActorHealth {
                child: child.clone(),
                state: match entry.state {
                    ActorState::Running if entry.stats.database().fault().is_some() => ActorState::DatabaseUnreachable,
                    state => state,
                },
                restarts: entry.restarts,
                last_restart: entry.last_restart.map(|(reason, _)| reason),
                since_restart: entry.last_restart.map(|(_, at)| at.elapsed()),
                mailbox_depth: entry.stats.mailbox_depth(),
                in_flight: match entry.state {
                    // When an actor stops, its attempts are aborted.
                    ActorState::Restarting | ActorState::Down => 0,
                    _ => entry.stats.in_flight(),
                },
                since_progress: entry.stats.since_progress(),
            })
            .collect();

        let mut channels: Vec<ChannelHealth> = Vec::new();
        for actor in &actors {
            let Some(name) = actor.child.channel() else { continue };
            match channels.iter_mut().find(|channel| channel.channel == *name) {
                Some(channel) => channel.state = worse_state(channel.state, actor.state),
                None => channels.push(ChannelHealth {
                    channel: name.clone(),
                    state: actor.state,
                    pending: board.pending.iter().find(|count| count.channel == *name).cloned(),
                }),
            }
        }
        TreeHealth { actors, channels }
    }
}

fn worse_state(first: ActorState, other: ActorState) -> ActorState {
    let badness = |state: ActorState| match state {
        ActorState::Running | ActorState::Restarting => 0,
        ActorState::Draining => 1,
        ActorState::DatabaseUnreachable => 2,
        ActorState::Down => 3,
        ActorState::Stopped => 4,
    };
    let worst = if badness(other) > badness(first) { other } else { first };
    if worst == ActorState::Restarting { ActorState::Running } else { worst }
}
