//! The root of the actor tree. It starts every child, restarts a child that ends, and shuts all of them down in order.
//!
//! Restarts follow OTP's `one_for_one` with an intensity limit. A child past the limit is reported as down and
//! restarted after the longest wait, while the others go on. An unreachable database ends no child, so it never counts
//! as a restart.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ractor::{Actor, ActorCell, ActorId, ActorProcessingErr, ActorRef, SupervisionEvent};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::child::{ChildId, SenderIndex};
use crate::claimer::Claimer;
use crate::config::EngineConfig;
use crate::engine::ConfiguredChannel;
use crate::health::{ActorState, HealthBoard, RestartReason};
use crate::ids::ChannelName;
use crate::messages::{ClaimerMsg, SenderMsg, ShutdownReport, SupervisorMsg};
use crate::periodic::{CleanupActor, GaugeActor};
use crate::ports::Queue;
use crate::registry::ActorRegistry;
use crate::restarts::RestartWindow;
use crate::sender::Sender;
use crate::stats::{ActorHandle, ActorStats, Timer};
use crate::store::{DatabaseHealth, SharedOutageLog};

const STUCK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long children have to end by themselves at the end of a shutdown.
const STOP_GRACE: Duration = Duration::from_secs(1);

pub(crate) struct Supervisor<Q: Queue> {
    pub(crate) queue: Arc<Q>,
    pub(crate) channels: Arc<[ConfiguredChannel<Q::Effect>]>,
    pub(crate) config: Arc<EngineConfig>,
    pub(crate) stats: Arc<ActorStats>,
    pub(crate) board: HealthBoard,
    pub(crate) hints: PendingHints,
    pub(crate) registry: ActorRegistry,
    pub(crate) started: Instant,
    pub(crate) outage_log: SharedOutageLog,
}

/// One flag for each channel, set while a hint is on its way to the claimer.
#[derive(Debug, Clone, Default)]
pub(crate) struct PendingHints(pub(crate) Arc<HashMap<ChannelName, Arc<AtomicBool>>>);

impl PendingHints {
    pub(crate) fn new<'a>(channels: impl Iterator<Item = &'a ChannelName>) -> Self {
        Self(Arc::new(channels.map(|name| (name.clone(), Arc::new(AtomicBool::new(false)))).collect()))
    }

    /// Sets the channel's flag. True if the caller should send a hint: the channel exists, and no hint is on its way.
    pub(crate) fn try_set(&self, channel: &ChannelName) -> bool {
        self.0.get(channel).is_some_and(|flag| !flag.swap(true, Ordering::AcqRel))
    }

    fn flag(&self, channel: &ChannelName) -> Arc<AtomicBool> {
        self.0.get(channel).map(Arc::clone).unwrap_or_default()
    }
}

struct ChildEntry {
    cell: Option<ActorCell>,
    stats: Arc<ActorStats>,
    window: RestartWindow,
    /// Set if the supervisor itself ended the actor.
    kill_reason: Option<RestartReason>,
    _respawn: Option<Timer>,
}

pub(crate) struct SupervisorState<E: Send + Sync + 'static> {
    me: ActorHandle<SupervisorMsg>,
    children: BTreeMap<ChildId, ChildEntry>,
    claimers: BTreeMap<ChannelName, ActorHandle<ClaimerMsg<E>>>,
    senders: BTreeMap<(ChannelName, SenderIndex), ActorHandle<SenderMsg<E>>>,
    shutdown: Option<PendingShutdown>,
    _watch: Option<Timer>,
}

struct PendingShutdown {
    reply: oneshot::Sender<ShutdownReport>,
    undrained: Vec<ChildId>,
}

#[cfg_attr(feature = "ractor-async-trait", ractor::async_trait)]
impl<Q: Queue> Actor for Supervisor<Q> {
    type Msg = SupervisorMsg;
    type State = SupervisorState<Q::Effect>;
    type Arguments = ();

    async fn pre_start(&self, me: ActorRef<SupervisorMsg>, (): ()) -> Result<Self::State, ActorProcessingErr> {
        self.board.mark_started(&ChildId::Supervisor, &self.stats);
        // The host may read health before `post_start` has run. Children cannot start here: the link to a parent may
        // still fail.
        for child in self.child_ids() {
            self.board.mark_started(&child, &self.new_stats(&child));
        }
        let me = ActorHandle::new(me, Arc::clone(&self.stats));
        // This comes before the claimers clear their flags, or a hint to the last supervisor would block all later
        // ones.
        self.registry.set_supervisor(me.clone());
        let watch = me.send_after(STUCK_CHECK_INTERVAL, SupervisorMsg::CheckStuck);
        Ok(SupervisorState {
            me,
            children: BTreeMap::new(),
            claimers: BTreeMap::new(),
            senders: BTreeMap::new(),
            shutdown: None,
            _watch: Some(watch),
        })
    }

    async fn post_start(
        &self,
        _me: ActorRef<SupervisorMsg>,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        for child in self.child_ids() {
            self.start_child(child, state).await;
        }
        Ok(())
    }

    async fn handle(
        &self,
        me: ActorRef<SupervisorMsg>,
        message: SupervisorMsg,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let _handling = self.stats.track_message();
        match message {
            SupervisorMsg::Hint(channel) => {
                let was_sent = state.claimers.get(&channel).is_some_and(|claimer| claimer.send(ClaimerMsg::Hint));
                if !was_sent {
                    // A claimer looks for due deliveries when it starts, so this hint is not needed. Clear the flag,
                    // or later hints would not be sent.
                    self.hints.flag(&channel).store(false, Ordering::Release);
                }
            }
            SupervisorMsg::Respawn(child) => {
                if state.children.get(&child).is_some_and(|entry| entry.cell.is_none()) {
                    self.start_child(child, state).await;
                }
            }
            SupervisorMsg::CheckStuck => {
                self.kill_stuck_children(state);
                state._watch = Some(state.me.send_after(STUCK_CHECK_INTERVAL, SupervisorMsg::CheckStuck));
            }
            SupervisorMsg::Drained { child, actor } => {
                let current = state.children.get(&child).and_then(|entry| entry.cell.as_ref());
                if current.is_some_and(|cell| cell.get_id() == actor) {
                    self.on_drained(&child, state).await;
                }
            }
            SupervisorMsg::ShutDown(reply) => self.begin_shutdown(reply, state).await,
            SupervisorMsg::ShutdownDeadline => self.finish_shutdown(state).await,
            SupervisorMsg::Kill(child) => match state.children.get(&child).and_then(|entry| entry.cell.as_ref()) {
                Some(cell) => cell.kill(),
                None if child == ChildId::Supervisor => {
                    self.registry.mark_killed();
                    me.kill();
                }
                None => {}
            },
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _me: ActorRef<SupervisorMsg>,
        event: SupervisionEvent,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let (ended, reason) = match &event {
            SupervisionEvent::ActorTerminated(cell, _, Some(why)) if why == "killed" => (cell, RestartReason::Killed),
            SupervisionEvent::ActorTerminated(cell, _, _) => (cell, RestartReason::Stopped),
            SupervisionEvent::ActorFailed(cell, _) => (cell, RestartReason::Failed),
            // The features of ractor decide which other events there are.
            _ => return Ok(()),
        };
        let id = ended.get_id();
        let child = state
            .children
            .iter()
            .find(|(_, entry)| entry.cell.as_ref().is_some_and(|cell| cell.get_id() == id))
            .map(|(child, _)| child.clone());
        if let Some(child) = child {
            self.on_child_exit(child, id, reason, state);
        }
        Ok(())
    }
}

impl<Q: Queue> Supervisor<Q> {
    /// A supervisor for the same tree, with an empty mailbox.
    pub(crate) fn clone_for_restart(&self) -> Self {
        Self {
            queue: Arc::clone(&self.queue),
            channels: Arc::clone(&self.channels),
            config: Arc::clone(&self.config),
            stats: self.new_stats(&ChildId::Supervisor),
            board: self.board.clone(),
            hints: self.hints.clone(),
            registry: self.registry.clone(),
            started: self.started,
            outage_log: self.outage_log.clone(),
        }
    }

    pub(crate) fn open_leases(&self) -> usize {
        self.channels.iter().map(|channel| channel.calls.ledger.open_leases()).sum()
    }

    fn new_stats(&self, child: &ChildId) -> Arc<ActorStats> {
        ActorStats::new(DatabaseHealth::new(child, &self.queue, &self.outage_log))
    }

    fn child_ids(&self) -> Vec<ChildId> {
        let mut children = Vec::new();
        for channel in self.channels.iter() {
            let name = &channel.policy.name;
            children.push(ChildId::Claimer(name.clone()));
            children.extend(SenderIndex::BOTH.map(|index| ChildId::Sender(name.clone(), index)));
        }
        children.extend([ChildId::Cleanup, ChildId::Gauge]);
        children
    }

    async fn start_child(&self, child: ChildId, state: &mut SupervisorState<Q::Effect>) {
        let stats = self.new_stats(&child);
        let started = self.spawn_actor(&child, &stats, state).await;
        if let Some(cell) = &started {
            self.registry.set_child(child.clone(), cell.clone());
        }
        let failed = started.is_none();
        let window = state.children.remove(&child).map(|earlier| earlier.window).unwrap_or_default();
        let entry = ChildEntry { cell: started, stats: Arc::clone(&stats), window, kill_reason: None, _respawn: None };
        state.children.insert(child.clone(), entry);
        self.board.mark_started(&child, &stats);
        if failed {
            self.schedule_restart(child, RestartReason::Failed, state);
        } else if state.shutdown.is_some() {
            self.board.set_state(&child, ActorState::Draining);
        }
    }

    /// Starts the actor of `child`, and connects it to the other actors of its channel. `None` if it did not start.
    async fn spawn_actor(
        &self,
        child: &ChildId,
        stats: &Arc<ActorStats>,
        state: &mut SupervisorState<Q::Effect>,
    ) -> Option<ActorCell> {
        let root = state.me.actor().get_cell();
        let queue = Arc::clone(&self.queue);
        let config = Arc::clone(&self.config);
        let stats = Arc::clone(stats);

        match child {
            ChildId::Claimer(name) => {
                let configured = self.channel(name)?;
                let channel = configured.policy.clone();
                let config = Arc::clone(&configured.config);
                let hint_pending = self.hints.flag(name);
                hint_pending.store(false, Ordering::Release);

                let claimer = Claimer {
                    queue,
                    channel,
                    config,
                    stats: Arc::clone(&stats),
                    calls: Arc::clone(&configured.calls),
                    supervisor: state.me.clone(),
                    hint_pending,
                    poll_epoch: self.started,
                };
                let (actor, _) = Actor::spawn_linked(None, claimer, (), root).await.ok()?;
                let cell = actor.get_cell();
                let inbox = ActorHandle::new(actor, stats);

                if state.shutdown.is_some() {
                    inbox.send(ClaimerMsg::Drain);
                }
                for index in SenderIndex::BOTH {
                    if let Some(sender) = state.senders.get(&(name.clone(), index)) {
                        sender.send(SenderMsg::NewClaimer(inbox.clone()));
                    }
                }
                state.claimers.insert(name.clone(), inbox);
                Some(cell)
            }
            ChildId::Sender(name, index) => {
                let channel = self.channel(name)?;
                let sender = Sender {
                    index: *index,
                    channel: channel.policy.clone(),
                    transport: Arc::clone(&channel.transport),
                    config: Arc::clone(&channel.config),
                    stats: Arc::clone(&stats),
                };

                let claimer = state.claimers.get(name).cloned();
                let (actor, _) = Actor::spawn_linked(None, sender, claimer, root).await.ok()?;
                let cell = actor.get_cell();
                state.senders.insert((name.clone(), *index), ActorHandle::new(actor, stats));
                Some(cell)
            }
            ChildId::Cleanup => {
                let (actor, _) =
                    Actor::spawn_linked(None, CleanupActor { queue, config, stats }, (), root).await.ok()?;
                Some(actor.get_cell())
            }
            ChildId::Gauge => {
                let channels = self.channels.iter().map(|channel| channel.policy.clone()).collect();
                let gauge = GaugeActor { queue, channels, config, stats, board: self.board.clone() };
                let (actor, _) = Actor::spawn_linked(None, gauge, (), root).await.ok()?;
                Some(actor.get_cell())
            }
            ChildId::Supervisor => None,
        }
    }

    fn channel(&self, name: &ChannelName) -> Option<&ConfiguredChannel<Q::Effect>> {
        self.channels.iter().find(|channel| channel.policy.name == *name)
    }

    fn on_child_exit(
        &self,
        child: ChildId,
        id: ActorId,
        reason: RestartReason,
        state: &mut SupervisorState<Q::Effect>,
    ) {
        if let ChildId::Sender(channel, sender) = &child
            && let Some(claimer) = state.claimers.get(channel)
        {
            claimer.send(ClaimerMsg::SenderGone { sender: *sender, actor: id });
        }
        let needed = state.shutdown.is_none() || matches!(child, ChildId::Claimer(_));
        if let Some(entry) = state.children.get_mut(&child) {
            entry.cell = None;
            let reason = entry.kill_reason.take().unwrap_or(reason);
            if needed {
                self.schedule_restart(child, reason, state);
            }
        }
    }

    fn schedule_restart(&self, child: ChildId, reason: RestartReason, state: &mut SupervisorState<Q::Effect>) {
        let Some(entry) = state.children.get_mut(&child) else { return };
        let restart = entry.window.on_exit(&self.config.restart_intensity);
        let actor_state = if restart.past_limit { ActorState::Down } else { ActorState::Restarting };
        self.board.mark_exited(&child, reason, actor_state);
        let channel = child.channel().map(ChannelName::as_str);
        let actor = child.kind();
        let reason = reason.as_str();
        let wait = restart.wait;
        if restart.past_limit {
            tracing::error!(channel, actor, reason, ?wait, "an actor keeps ending and is down until its next restart");
        } else {
            tracing::warn!(channel, actor, reason, ?wait, "an actor ended unexpectedly; restarting it");
        }
        entry._respawn = Some(state.me.send_after(restart.wait, SupervisorMsg::Respawn(child)));
    }

    /// The longest that one step may take: the deadline of a call to the queue, and 5 s.
    fn step_timeout(&self, child: &ChildId) -> Duration {
        let call = if *child == ChildId::Cleanup { self.config.cleanup_timeout } else { self.config.queue_timeout };
        call.saturating_add(Duration::from_secs(5))
    }

    fn kill_stuck_children(&self, state: &mut SupervisorState<Q::Effect>) {
        for (child, entry) in &mut state.children {
            if let Some(cell) = &entry.cell
                && entry.stats.busy_for().is_some_and(|busy| busy > self.step_timeout(child))
            {
                // Log this once. The actor ends only when its thread is free again.
                if entry.kill_reason.replace(RestartReason::Stuck).is_none() {
                    let channel = child.channel().map(ChannelName::as_str);
                    let actor = child.kind();
                    let longest = self.step_timeout(child);
                    tracing::error!(channel, actor, ?longest, "an actor hangs in one step; replacing it");
                }
                cell.kill();
            }
        }
    }

    async fn begin_shutdown(&self, reply: oneshot::Sender<ShutdownReport>, state: &mut SupervisorState<Q::Effect>) {
        tracing::info!("stopping these actors: finishing the attempts in progress, claiming no more");
        for claimer in state.claimers.values() {
            // A claimer that is being restarted is told when it starts.
            claimer.send(ClaimerMsg::Drain);
        }
        self.board.set_all_states(ActorState::Draining);
        let undrained: Vec<_> =
            self.channels.iter().map(|channel| ChildId::Claimer(channel.policy.name.clone())).collect();
        for claimer in &undrained {
            // One that is down would hold the shutdown up until its restart.
            state.me.send(SupervisorMsg::Respawn(claimer.clone()));
        }
        let all_idle = undrained.is_empty();
        state.shutdown = Some(PendingShutdown { reply, undrained });
        if all_idle {
            self.finish_shutdown(state).await;
        }
    }

    async fn on_drained(&self, child: &ChildId, state: &mut SupervisorState<Q::Effect>) {
        let Some(shutdown) = &mut state.shutdown else { return };
        shutdown.undrained.retain(|waited_for| waited_for != child);
        if shutdown.undrained.is_empty() {
            self.finish_shutdown(state).await;
        }
    }

    async fn finish_shutdown(&self, state: &mut SupervisorState<Q::Effect>) {
        let Some(shutdown) = state.shutdown.take() else { return };
        let aborted_attempts = self.open_leases();
        if aborted_attempts > 0 {
            tracing::warn!(
                aborted_attempts,
                "aborted attempts at the shutdown deadline; they are repeated when their leases expire"
            );
        }
        // Clear the children first, so that their ends cause no restarts.
        state.children.clear();
        state.me.actor().stop_children_and_wait(None, Some(STOP_GRACE)).await;
        self.board.set_all_states(ActorState::Stopped);
        let _ = shutdown.reply.send(ShutdownReport { aborted_attempts });
        state.me.actor().stop(Some("shut down".into()));
    }
}
