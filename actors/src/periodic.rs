//! The two actors that work at intervals: cleanup and gauge.

use std::sync::Arc;

use ractor::{Actor, ActorProcessingErr, ActorRef};
use tokio::time::Instant;

use crate::audit::{AuditPolicy, FindingCount};
use crate::config::EngineConfig;
use crate::fault::QueueError;
use crate::health::HealthBoard;
use crate::ids::ChannelName;
use crate::messages::PeriodicMsg;
use crate::policy::ChannelPolicy;
use crate::ports::Queue;
use crate::stats::{ActorHandle, ActorStats, Timer};
use crate::store::OutageBackoff;

pub(crate) struct PeriodicState {
    me: ActorHandle<PeriodicMsg>,
    backoff: OutageBackoff,
    _timer: Option<Timer>,
}

impl PeriodicState {
    fn start(me: ActorRef<PeriodicMsg>, stats: &Arc<ActorStats>) -> Self {
        let me = ActorHandle::new(me, Arc::clone(stats));
        me.send(PeriodicMsg::Tick);
        Self { me, backoff: OutageBackoff::default(), _timer: None }
    }

    /// Schedules the next run. It comes sooner after a failure, to notice quickly that the database answers again.
    fn schedule_next_tick(&mut self, interval: std::time::Duration) {
        let wait = self.backoff.remaining_delay().unwrap_or(interval).min(interval);
        self._timer = Some(self.me.send_after(wait, PeriodicMsg::Tick));
    }
}

/// Deletes old deliveries and abandons old keys, in bounded passes.
pub(crate) struct CleanupActor<Q: Queue> {
    pub(crate) queue: Arc<Q>,
    pub(crate) config: Arc<EngineConfig>,
    pub(crate) stats: Arc<ActorStats>,
}

#[cfg_attr(feature = "ractor-async-trait", ractor::async_trait)]
impl<Q: Queue> Actor for CleanupActor<Q> {
    type Msg = PeriodicMsg;
    type State = PeriodicState;
    type Arguments = ();

    async fn pre_start(&self, me: ActorRef<PeriodicMsg>, (): ()) -> Result<PeriodicState, ActorProcessingErr> {
        Ok(PeriodicState::start(me, &self.stats))
    }

    async fn handle(
        &self,
        _me: ActorRef<PeriodicMsg>,
        PeriodicMsg::Tick: PeriodicMsg,
        state: &mut PeriodicState,
    ) -> Result<(), ActorProcessingErr> {
        let _handling = self.stats.track_message();
        let call = self.queue.clean_up(&self.config.retention);
        let result = call_with_timeout("cleaning up", self.config.cleanup_timeout, &self.stats, call).await;
        let cleaned = state.backoff.observe(result, false, &self.stats);
        if let Some(cleaned) = cleaned.filter(|cleaned| cleaned.abandoned_keys > 0) {
            tracing::warn!(
                keys = cleaned.abandoned_keys,
                cancelled = cleaned.cancelled,
                "abandoned ordering keys: their failed deliveries were not retried or cancelled within the retention time"
            );
        }
        if cleaned.is_some_and(|cleaned| cleaned.more) {
            state.me.send(PeriodicMsg::Tick);
        } else {
            state.schedule_next_tick(self.config.cleanup_interval);
        }
        Ok(())
    }
}

/// Counts pending deliveries, and audits the queue at longer intervals.
pub(crate) struct GaugeActor<Q: Queue> {
    pub(crate) queue: Arc<Q>,
    pub(crate) channels: Vec<ChannelPolicy>,
    pub(crate) config: Arc<EngineConfig>,
    pub(crate) stats: Arc<ActorStats>,
    pub(crate) board: HealthBoard,
}

pub(crate) struct GaugeState {
    periodic: PeriodicState,
    audit_at: Instant,
}

#[cfg_attr(feature = "ractor-async-trait", ractor::async_trait)]
impl<Q: Queue> Actor for GaugeActor<Q> {
    type Msg = PeriodicMsg;
    type State = GaugeState;
    type Arguments = ();

    async fn pre_start(&self, me: ActorRef<PeriodicMsg>, (): ()) -> Result<GaugeState, ActorProcessingErr> {
        // No audit at once: deliveries that became overdue while no replica ran are claimed first.
        let audit_at = Instant::now() + self.config.gauge_interval.min(self.config.audit_interval);
        Ok(GaugeState { periodic: PeriodicState::start(me, &self.stats), audit_at })
    }

    async fn handle(
        &self,
        _me: ActorRef<PeriodicMsg>,
        PeriodicMsg::Tick: PeriodicMsg,
        state: &mut GaugeState,
    ) -> Result<(), ActorProcessingErr> {
        let _handling = self.stats.track_message();
        let names: Vec<ChannelName> = self.channels.iter().map(|channel| channel.name.clone()).collect();
        let call = self.queue.count_pending(&names);
        let counts = match call_with_timeout("counting", self.config.queue_timeout, &self.stats, call).await {
            // A large backlog is no outage, and counting it again at once would only add to the load.
            Err(error) if self.queue.fault(&error).is_only_slow() => {
                tracing::warn!("counting the deliveries took too long and runs again later; deliveries are still sent");
                Ok(None)
            }
            result => result.map(Some),
        };
        let counts = state.periodic.backoff.observe(counts, false, &self.stats).flatten();
        let has_counts = counts.is_some();
        self.board.set_pending(counts.unwrap_or_default());
        if has_counts && Instant::now() >= state.audit_at {
            self.audit().await;
            state.audit_at = Instant::now() + self.config.audit_interval;
        }
        state.periodic.schedule_next_tick(self.config.gauge_interval);
        Ok(())
    }
}

impl<Q: Queue> GaugeActor<Q> {
    /// Logs what the audit finds. A failed audit does not mark the database as unreachable, because it may only have
    /// had too much to read.
    async fn audit(&self) {
        let policy = AuditPolicy {
            channels: self.channels.clone(),
            older_than: self.config.audit_older_than,
            rows: self.config.audit_rows,
        };
        match call_with_timeout("auditing", self.config.queue_timeout, &self.stats, self.queue.audit(&policy)).await {
            Ok(findings) => {
                for FindingCount { kind, channel, found } in findings {
                    let channel = channel.as_ref().map(ChannelName::as_str);
                    tracing::warn!(
                        %kind,
                        channel,
                        found,
                        "the audit found a problem; `postrider audit` shows the deliveries"
                    );
                }
            }
            Err(error) => {
                let fault = self.queue.fault(&error);
                tracing::warn!(
                    sqlstate = fault.sqlstate(),
                    cause = fault.message(),
                    "the audit failed and runs again later; deliveries are still sent"
                );
                tracing::debug!(error = ?error, "audit failed");
            }
        }
    }
}

/// Calls the queue with a deadline. Each call is a step of its own, so several slow ones do not make the actor look
/// stuck.
async fn call_with_timeout<T>(
    during: &'static str,
    deadline: std::time::Duration,
    stats: &ActorStats,
    call: impl Future<Output = Result<T, QueueError>>,
) -> Result<T, QueueError> {
    let result = tokio::time::timeout(deadline, call).await;
    stats.mark_progress();
    result.unwrap_or(Err(QueueError::TimedOut { during, deadline }))
}
