//! [`PgQueue`], through which the actors call the queue's operations.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use postrider_actors::internal::SupervisedTask;
use postrider_actors::{
    AuditPolicy, ChannelName, ChannelPolicy, ClaimToken, CleanedUp, DatabaseFault, DeliveryId, Ended, ErrorKind,
    FindingCount, Lease, PendingCount, Queue, QueueError, RecordOptions, Recorded, RestartIntensity, Retention, Search,
};
use sqlx::{PgConnection, PgPool};
use uuid::Uuid;

use super::channel_state::{ChannelState, ChannelStates};
use super::claim::ClaimContext;
use super::claim::give_back::RequeuedChannels;
use super::claim::standby::StandbyConfirmer;
use super::connection::database_error::classify_queue_error;
use super::connection::guard::ConnectionGuard;
use super::connection::plans::PlanCacheMode;
use super::connection::pool::Pool;
use super::connection::purpose::{CallPurpose, ConnectionUse};
use super::connection::retry_on_deadlock::retry_on_deadlock;
use super::inspect::activity::add_activity;
use super::inspect::unregistered::UnregisteredChannels;
use super::outcome::OutcomeContext;
use super::outcome::locked::LockedOutcomes;
use super::problem_watch::ProblemWatch;
use super::replicas::heartbeat::Membership;
use super::scheduler::SchedulerPolicy;
use super::{CallPriority, Connections, Effect, audit, claim, inspect, outcome, upkeep};
use crate::model::limits::Limits;
use crate::model::service::ChannelServingState;
use crate::primary::Primary;
use crate::telemetry::metrics::{DatabaseCall, QueueMeters};
use crate::telemetry::observers::ObserverQueues;

/// Operators' filters may name the target that these lines have always had.
const LOG_TARGET: &str = "postrider::queue";
/// Applies to each statement of the actors' audit. One call runs several.
const AUDIT_STATEMENT_TIMEOUT: Duration = Duration::from_secs(2);
const LOCKED_OUTCOMES_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The slots of both senders of a channel.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SlotCounts {
    pub(crate) base: usize,
    pub(crate) extra: usize,
}

/// The queue that the actors use, over a connection pool of Postrider's own.
///
/// Most hosts never build one, because [`Postrider::builder`] does.
///
#[doc = embed_link!("Postrider::builder")]
#[derive(Debug, Clone)]
pub struct PgQueue {
    pub(super) pool: Arc<Pool>,
    pub(super) channels: Arc<ChannelStates>,
    pub(super) requeued_channels: Arc<RequeuedChannels>,
    pub(super) locked_outcomes: Arc<LockedOutcomes>,
    pub(super) locked_writer: SupervisedTask,
    pub(super) membership: Arc<Membership>,
    pub(super) standby: StandbyConfirmer,
    pub(super) observers: ObserverQueues,
    pub(super) unregistered: Arc<UnregisteredChannels>,
    pub(super) meters: Arc<QueueMeters>,
    pub(super) watch: Arc<ProblemWatch>,
    pub(super) replica: Arc<str>,
    pub(super) keep_events: Option<Duration>,
    pub(super) cleanup: Arc<tokio::sync::Mutex<upkeep::progress::CleanupProgress>>,
}

impl PgQueue {
    /// Creates a queue over `pool`. The database must be migrated, and nothing else may use the pool.
    pub fn new(pool: PgPool) -> Self {
        Self::from_pool(Pool::new(pool, None, usize::MAX, 0))
    }

    /// A queue that follows `primary`, as `pool` must. It keeps to the pool's size, and leaves one connection to the
    /// listener.
    pub(crate) fn with_failover(pool: PgPool, primary: Primary, channels: usize) -> Self {
        let max_connections = pool.options().get_max_connections() as usize - 1;
        Self::from_pool(Pool::new(pool, Some(primary), max_connections, max_connections.saturating_sub(2 * channels)))
    }

    /// The verdict on resets and logouts from each of the gauge actor's snapshots. `None` before the first.
    #[cfg(feature = "embed")]
    pub(crate) fn watch_verdicts(&self) -> tokio::sync::watch::Receiver<Option<crate::model::diagnosis::Severity>> {
        self.watch.verdict.subscribe()
    }

    pub(super) fn from_pool(pool: Pool) -> Self {
        let pool = Arc::new(pool);
        Self {
            standby: StandbyConfirmer::new(pool.clone()),
            pool,
            channels: Arc::default(),
            requeued_channels: Arc::default(),
            locked_outcomes: Arc::default(),
            locked_writer: SupervisedTask::new("locked outcomes", RestartIntensity::default()),
            membership: Arc::default(),
            observers: ObserverQueues::default(),
            unregistered: Arc::default(),
            meters: Arc::default(),
            watch: Arc::default(),
            replica: Uuid::new_v4().simple().to_string()[..8].into(),
            keep_events: None,
            cleanup: Arc::default(),
        }
    }

    /// Sets the limits of the registered channels.
    pub fn with_limits(self, channels: Vec<(ChannelPolicy, Limits)>) -> Self {
        let policy = |max_age, limits| SchedulerPolicy { limits, max_age: Some(max_age), ..SchedulerPolicy::default() };
        let policies = channels.into_iter().map(|(channel, limits)| (channel.name, policy(channel.max_age, limits)));
        Self { channels: Arc::new(ChannelStates::new(policies)), ..self }
    }

    /// Builds each channel's scheduler from its policy, and from the slots of both its senders. If the host has chosen
    /// those, `are_slots_set`.
    pub(crate) fn with_policies<'a>(
        self,
        policies: impl Iterator<Item = (&'a crate::model::policy::ChannelPolicy, SlotCounts)>,
        are_slots_set: bool,
    ) -> Self {
        let policies = policies.map(|(policy, slots)| {
            let scheduling = SchedulerPolicy {
                limits: policy.limits(),
                max_age: Some(policy.max_age()),
                slots: u32::try_from(slots.base).unwrap_or(u32::MAX),
                extra_slots: u32::try_from(slots.extra).unwrap_or(0),
                are_slots_set,
                is_adaptive: policy.has_adaptive_limits(),
                is_mail: policy.is_mail(),
                has_one_provider: policy.has_one_provider(),
                can_exceed_slots: policy.can_exceed_slots(),
                receiver_version_sql: policy.receiver_version_sql(),
            };
            (policy.name().clone(), scheduling)
        });
        Self { channels: Arc::new(ChannelStates::new(policies)), ..self }
    }

    /// Moves the schedulers' clock, for a test that has moved the database's.
    pub(crate) fn advance_clock(&self, time: Duration) {
        self.channels.advance_clock(time);
    }

    /// Lets cleanup delete events of this age.
    pub(crate) fn with_event_retention(self, keep_events: Option<Duration>) -> Self {
        Self { keep_events, ..self }
    }

    /// Sets how this process serves each channel, which decides whether it claims there.
    pub(crate) fn with_services(
        self,
        services: BTreeMap<String, ChannelServingState>,
        declarations: Vec<(ChannelPolicy, Vec<ErrorKind>)>,
    ) -> Self {
        Self { membership: Arc::new(Membership::new(services, declarations)), ..self }
    }

    /// Sets the observers of the outcomes that this queue stores.
    pub(crate) fn with_observers(self, observers: ObserverQueues) -> Self {
        Self { observers, ..self }
    }

    /// The pool that opens the actors' connections.
    pub fn pool(&self) -> &PgPool {
        &self.pool.opener
    }

    /// The name of this process in the history of attempts. Each start makes a new one.
    pub fn replica(&self) -> &str {
        &self.replica
    }

    /// The tasks that the queue starts when it needs them.
    pub(crate) fn background_tasks(&self) -> Vec<SupervisedTask> {
        vec![self.standby.task.clone(), self.locked_writer.clone()]
    }

    /// Pending deliveries of channels that are not registered here, as of the last count.
    pub(crate) fn pending_in_unregistered_channels(&self) -> Vec<PendingCount> {
        self.unregistered.last_counts()
    }

    /// Acquires a connection for upkeep, which no message waits for.
    pub(super) async fn acquire_for_upkeep(&self, during: &'static str) -> Result<ConnectionGuard, QueueError> {
        self.pool.acquire(None, CallPurpose::urgent(during).with_priority(CallPriority::Upkeep)).await
    }

    pub(super) async fn acquire_for_channel(
        &self,
        channel: &ChannelName,
        usage: ConnectionUse,
        plans: PlanCacheMode,
    ) -> Result<ConnectionGuard, QueueError> {
        self.pool
            .acquire(Some(self.channel_state(channel).connection_permit(usage)), CallPurpose::for_channel(usage, plans))
            .await
    }

    /// Sends a notification. The transaction writes no data, so its commit need not wait for a disk or a standby.
    pub(crate) async fn notify(&self, name: &str, payload: &str, priority: CallPriority) -> Result<(), QueueError> {
        let mut guard = self
            .pool
            .acquire(None, CallPurpose::urgent("notifying").skip_transaction_check().with_priority(priority))
            .await?;
        let notify = "select pg_catalog.pg_notify($1, $2), pg_catalog.set_config('synchronous_commit', 'off', true)";
        let result = sqlx::query(notify).bind(name).bind(payload).execute(guard.get()?).await;
        guard.finish(result).map(drop)
    }

    /// Notes a notification for the channel, and the owner that it names.
    pub(crate) fn note_hint(&self, channel: &ChannelName, owner: Option<&str>) {
        self.channel_state(channel).with_scheduler(|scheduler, _| scheduler.note_hint(owner));
    }

    pub(crate) fn connection_counts(&self) -> Connections {
        self.pool.connection_counts()
    }

    /// Closes all connections. Call it when nothing uses the queue any more.
    pub(crate) async fn close(&self) {
        self.locked_outcomes.drain(LOCKED_OUTCOMES_SHUTDOWN_TIMEOUT).await;
        if let Some(mut session) = self.pool.take_idle(CallPurpose::default()) {
            self.flush_activity(&mut session.connection).await;
            self.pool.release(session);
        }
        self.pool.close().await;
    }

    pub(crate) fn drop_idle_connections(&self) {
        self.pool.drop_idle();
    }

    pub(super) fn channel_state(&self, channel: &ChannelName) -> Arc<ChannelState> {
        self.channels.get_or_create(channel)
    }
}

impl PgQueue {
    /// Adds this process's attempts to the charts. If that fails, they are added the next time.
    pub(in crate::queue) async fn flush_activity(&self, connection: &mut PgConnection) {
        let activity = self.meters.take_activity();
        if let Err(error) = add_activity(connection, &activity).await {
            tracing::debug!(target: LOG_TARGET, %error, "cannot write the attempts for the charts yet");
            self.meters.restore_activity(&activity);
        }
    }
}

/// Single tries of calls. The caller repeats a try that the server ended to resolve a deadlock: it changed nothing.
impl PgQueue {
    pub(super) async fn clean_up_once(&self, retention: &Retention) -> Result<CleanedUp, QueueError> {
        let mut progress = self.cleanup.lock().await;
        let mut guard = self.acquire_for_upkeep("cleaning up").await?;
        let result = upkeep::clean_up::clean_up(guard.get()?, retention, self.keep_events, &mut progress).await;
        guard.finish(result)
    }
}

impl Queue for PgQueue {
    type Effect = Effect;

    async fn claim(
        &self,
        channel: &ChannelName,
        slots: NonZeroUsize,
        lease: Duration,
        search: Search,
    ) -> Result<Vec<Lease>, QueueError> {
        let scope = self.membership.restores.scope_of(channel);
        let Some(scope) = scope.filter(|_| self.membership.can_claim_in(channel)) else { return Ok(Vec::new()) };
        let state = &*self.channel_state(channel);
        let other_senders = self.membership.other_senders(channel);
        state.with_scheduler(|scheduler, _| scheduler.set_other_replicas(other_senders));
        if state.with_scheduler(|scheduler, now| scheduler.renew_promise_if_due(now))
            && let Err(error) = claim::promise::write_polling_promise(self, channel).await
        {
            tracing::debug!(target: LOG_TARGET, %error, %channel, "cannot tell hosts that they need not notify");
        }
        let context =
            ClaimContext { queue: self, channel, state, scope, lease, search, server_started_at: OnceLock::new() };
        let leases = self.meters.time_call(DatabaseCall::Claim, retry_on_deadlock(|| context.claim(slots))).await?;
        self.meters.for_channel(channel).observe_claim(leases.len());
        Ok(leases)
    }

    async fn record(
        &self,
        channel: &ChannelPolicy,
        ended: &[Ended<Effect>],
        options: RecordOptions,
    ) -> Result<Recorded, QueueError> {
        let usage =
            if options.instead_of_claim { ConnectionUse::OutcomesInsteadOfClaim } else { ConnectionUse::Outcomes };
        let context = OutcomeContext { queue: self, channel, usage, handover_lease: options.hand_over };
        let channel = &channel.name;
        let recorded =
            self.meters.time_call(DatabaseCall::WriteOutcomes, outcome::store_outcomes(context, ended)).await?;
        self.observers.notify_outcomes(channel, ended, &recorded.settled);
        if !recorded.successors.is_empty() {
            self.meters.for_channel(channel).observe_claim(recorded.successors.len());
        }
        Ok(recorded)
    }

    fn next_look(&self, channel: &ChannelName) -> Option<Duration> {
        self.channel_state(channel).with_scheduler(|scheduler, now| scheduler.time_until_next_poll(now))
    }

    fn keeps(&self, token: ClaimToken) -> bool {
        self.locked_outcomes.contains(token)
    }

    fn lets_wait(&self, channel: &ChannelName, ended: &Ended<Effect>) -> bool {
        ended.effect.is_none()
            && self.channel_state(channel).with_scheduler(|scheduler, now| scheduler.try_free_slot_early(ended, now))
    }

    fn aborted(&self, channel: &ChannelName, tokens: &[ClaimToken]) {
        // The attempts say nothing about their receivers, so the windows keep their sizes.
        self.channel_state(channel)
            .with_scheduler(|scheduler, now| tokens.iter().for_each(|token| scheduler.free_slot(*token, None, now)));
    }

    async fn give_back(&self, channel: &ChannelName, leases: &[(DeliveryId, ClaimToken)]) -> Result<(), QueueError> {
        self.meters
            .time_call(DatabaseCall::ReleaseLeases, retry_on_deadlock(|| self.give_back_once(channel, leases)))
            .await
    }

    async fn clean_up(&self, retention: &Retention) -> Result<CleanedUp, QueueError> {
        self.meters.time_call(DatabaseCall::CleanUp, retry_on_deadlock(|| self.clean_up_once(retention))).await
    }

    async fn count_pending(&self, channels: &[ChannelName]) -> Result<Vec<PendingCount>, QueueError> {
        // If the count fails or is dropped at its deadline, the gauges lose their numbers instead of showing old ones.
        let pending_gauges = crate::telemetry::metrics::PendingGaugesGuard::new(channels);
        let problem_gauges = crate::telemetry::metrics::ProblemGaugesGuard;

        let counting = async {
            let mut guard = self.acquire_for_upkeep("counting").await?;
            let connection = guard.get()?;
            let queries = async {
                // The snapshot comes first, because it is bounded and the count is not. A huge backlog must not leave
                // the critical alert without its gauge.
                match self.watch.refresh(connection, channels, problem_gauges).await {
                    Err(error @ sqlx::Error::Database(_)) => {
                        tracing::warn!(
                            target: LOG_TARGET,
                            error = %error,
                            "cannot look for receivers that do not accept deliveries"
                        )
                    }
                    refreshed => refreshed?,
                }

                let counts = inspect::pending::count_pending(&mut *connection, channels).await?;
                match self.unregistered.refresh(connection, channels).await {
                    // The server refused this query but is reachable, so the counts above are valid.
                    Err(error @ sqlx::Error::Database(_)) => {
                        tracing::warn!(
                            target: LOG_TARGET,
                            error = %error,
                            "cannot count the deliveries of channels that are not registered here"
                        )
                    }
                    refreshed => refreshed?,
                }

                self.flush_activity(&mut *connection).await;
                Ok(counts)
            };
            let result = queries.await;
            guard.finish(result)
        };

        let counts = self.meters.time_call(DatabaseCall::Count, counting).await?;
        pending_gauges.publish(&counts);
        Ok(counts)
    }

    fn fault(&self, error: &QueueError) -> DatabaseFault {
        match error {
            QueueError::TimedOut { deadline, .. } if self.pool.has_recent_response() => {
                postrider_actors::internal::slow_call_fault(*deadline)
            }
            // A call that has waited for its turn ends before the connect can say so.
            QueueError::TimedOut { .. } if self.pool.is_connecting() => {
                DatabaseFault::unreachable("the server does not answer")
            }
            _ => classify_queue_error(error),
        }
    }

    async fn audit(&self, policy: &AuditPolicy) -> Result<Vec<FindingCount>, QueueError> {
        let no_findings = crate::telemetry::metrics::AuditGaugesGuard;
        let auditing = async {
            let mut guard = self.acquire_for_upkeep("auditing").await?;
            let result = audit::audit_with_long_idle_timeout(guard.get()?, policy, AUDIT_STATEMENT_TIMEOUT).await;
            guard.finish(result)
        };
        let audit = self.meters.time_call(DatabaseCall::Audit, auditing).await?;
        let counts = audit.counts();
        no_findings.publish(&counts, audit.at);
        Ok(counts)
    }
}
