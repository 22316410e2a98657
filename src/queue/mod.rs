//! The queue on PostgreSQL: everything that Postrider does to deliveries in the database. The actors call it through
//! [`PgQueue`]. Each folder has one kind of operation, each file one operation with its SQL. `README.md` here names the
//! concepts. Functions that serve only the admin page and the command line are hidden from this documentation.
//!
//! Locks are taken in one order everywhere: first the delivery's row, then its key's row in `delivery_orderings`. A
//! host that records holds the key's row for as long as its transaction is open. So only
//! [`Recorder::record`](crate::Recorder::record) simply waits for that row. [`relocate`], cleanup and the repair of
//! keys wait half a second at a time, and all other code locks the row with SKIP LOCKED.
//!
//! If a host records to a key and then operates on that key's deliveries in the same transaction, it takes the locks in
//! the opposite order. PostgreSQL may then end that transaction to resolve a deadlock, as with any rows.

mod bodies;
mod channel_state;
mod claim;
mod compat;
mod connection;
#[doc(hidden)]
pub mod declared;
pub mod fetch;
pub(crate) mod inspect;
pub(crate) mod operate;
mod ordering;
mod outcome;
mod owners;
pub mod pooler;
mod problem_watch;
mod reads;
pub(crate) mod record;
mod replicas;
mod rows;
mod scheduler;
pub(crate) mod sql;
mod upkeep;

pub use self::upkeep::audit;

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use postrider_actors::internal::SupervisedTask;
use postrider_actors::{
    AuditPolicy, ChannelName, ChannelPolicy, ClaimToken, CleanedUp, DatabaseFault, DeliveryId, Ended, ErrorKind,
    FindingCount, Lease, PendingCount, Queue, QueueError, RecordOptions, Recorded, RestartIntensity, Retention, Search,
    Successor,
};
use sqlx::{PgConnection, PgPool};
use uuid::Uuid;

use crate::telemetry::observers::ObserverQueues;

use self::channel_state::{ChannelState, ChannelStates};
use self::claim::ClaimContext;
use self::claim::give_back::RequeuedChannels;
use self::claim::standby::StandbyConfirmer;
#[allow(deprecated)]
pub use self::compat::{attempts, held_owners};
pub(crate) use self::connection::admission::MIN_SHARED_PERMITS;
#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) use self::connection::database_error::describe_sqlx_error;
use self::connection::database_error::{classify_queue_error, queue_error};
use self::connection::guard::ConnectionGuard;
#[doc(hidden)]
pub use self::connection::idle_transaction::{LONGEST_SILENCE, was_cut_off};
use self::connection::plans::PlanCacheMode;
pub use self::connection::pool::Connections;
use self::connection::pool::Pool;
pub(crate) use self::connection::privileges::check_privileges;
pub use self::connection::privileges::{MissingRights, check_function_privileges, check_rights};
pub(crate) use self::connection::purpose::CallPriority;
use self::connection::purpose::{CallPurpose, ConnectionUse};
use self::connection::retry_on_deadlock::retry_on_deadlock;
pub(crate) use self::connection::row_security;
#[cfg(feature = "embed")]
pub(crate) use self::connection::session::set_up_command_session;
pub use self::connection::session::{connect, connect_options, pool, pool_options};
pub(crate) use self::connection::session::{database_now, pool_with_short_idle_transactions};
use self::inspect::activity::add_activity;
#[doc(hidden)]
pub use self::inspect::activity::{Activity, activity};
#[doc(hidden)]
pub use self::inspect::bounded_count::{Counted, count};
#[doc(hidden)]
pub use self::inspect::channels::channels_with_rows;
pub use self::inspect::explain::explain;
pub use self::inspect::filter::{Filter, Period};
#[cfg(feature = "http")]
pub(crate) use self::inspect::list::get_by_ids;
pub use self::inspect::list::{Cursor, DeliveryRow, Found, Listing, get, list, page, search, search_in};
#[doc(hidden)]
pub use self::inspect::log::Log;
#[doc(hidden)]
pub use self::inspect::messages;
pub(crate) use self::inspect::operator_actions::{IS_OPERATOR_ACTION_SQL, merge_action_batches};
#[doc(hidden)]
pub use self::inspect::operator_actions::{OperatorAct, operator_acts};
#[doc(hidden)]
pub use self::inspect::overview::{ChannelOverview, overview};
#[doc(hidden)]
pub use self::inspect::owner_backlog::{Backlog, activity_of_owner, backlogs};
pub use self::inspect::problems::problem::{Problem, ProblemState};
pub(crate) use self::inspect::problems::{QueueSnapshot, TEST_SUBJECT};
pub use self::inspect::problems::{problems, problems_of_owner};
#[doc(hidden)]
pub use self::inspect::search::{DeliverySearch, SearchPage};
pub(crate) use self::inspect::search::{SearchIndex, SearchTerm};
#[doc(hidden)]
pub use self::inspect::short_id::{ShortId, find_by_ending};
use self::inspect::unregistered::UnregisteredChannels;
pub use self::inspect::why::Why;
pub(crate) use self::operate::action_log::{BatchedAction, log_action};
pub use self::operate::bulk::{Operated, cancel_all, retry_all};
#[doc(hidden)]
pub use self::operate::bulk_action::BulkAction;
pub use self::operate::expire::expire;
#[allow(deprecated)]
pub use self::operate::make_due::make_due;
pub use self::operate::make_due::{Waiting, make_all_due, send_now};
pub(crate) use self::operate::make_due::{make_deferred_due, make_redirected_due};
pub use self::operate::metadata::set_metadata;
pub(crate) use self::operate::plan::BulkPlanner;
#[doc(hidden)]
pub use self::operate::plan::{Plan, PlanPart, PlanResult, Remark, Rule};
#[doc(hidden)]
pub use self::operate::purge::Deleted;
pub use self::operate::purge::{delete_of_owner, delete_settled};
pub(crate) use self::operate::redirect::{count_with_other_destination, redirect, refresh_destinations};
pub use self::operate::relocate::{Relocation, relocate};
pub use self::operate::select::{Selected, select, select_in};
pub use self::operate::single::{OperateError, Operator, cancel, retry};
#[cfg(feature = "http")]
pub(crate) use self::operate::stored_plan::{PlanState, StoredPlan};
#[doc(hidden)]
pub use self::ordering::keys::KeyState;
pub use self::ordering::keys::{cancel_through, key_state};
pub(crate) use self::ordering::leave::{attach_to_ordering_key, detach_from_ordering_key};
pub(crate) use self::ordering::newer::has_unblocked_delivery;
pub use self::ordering::newer::newer_waits;
pub(crate) use self::ordering::owner_state::{InFlightPolicy, cancel_by_ids, unfinished_ids_of_owner};
pub use self::ordering::owner_state::{OwnerState, owner_state};
pub use self::ordering::supersede::supersede;
pub(crate) use self::ordering::supersede::supersede_by_ids;
use self::outcome::OutcomeContext;
pub use self::outcome::effect::{Effect, EffectFailed};
#[allow(deprecated)]
#[doc(hidden)]
pub use self::outcome::history::AttemptRow;
pub use self::outcome::history::{Attempt, AttemptOutcome, attempt_log, attempt_logs};
use self::outcome::locked::LockedOutcomes;
pub use self::outcome::prepare::Preparing;
pub(crate) use self::owners::channel_holds::hold_channels;
#[doc(hidden)]
pub use self::owners::channel_holds::{HeldChannel, held_channels};
pub use self::owners::channel_holds::{hold_channel, is_held, release_channel};
pub use self::owners::counts::{OwnerCount, count_by_owner, owners};
pub use self::owners::holds::{HeldOwner, Hold, hold, holds, release};
pub(crate) use self::owners::holds::{delete_owner_state, exempt_test_from_hold, hold_owners, set_owner_rate};
#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) use self::owners::holds::{hold_with_kind, is_held_with_customer, lock_hold};
pub(crate) use self::owners::probes::make_next_probe;
use self::problem_watch::ProblemWatch;
pub(crate) use self::reads::{MAX_READ_CONNECTIONS, READ_RETRY_DELAY, defer_after_read_error, read_timeout_error};
pub use self::reads::{Reading, Reads};
use self::replicas::heartbeat::Membership;
pub(crate) use self::replicas::heartbeat::{was_ever_served, was_ever_served_from};
pub(crate) use self::replicas::others as other_senders;
#[doc(hidden)]
pub use self::replicas::report::ReplicaTrouble;
pub use self::replicas::report::replicas_in_trouble;
#[cfg(feature = "http")]
pub(crate) use self::replicas::report::{
    ActorReport, ChannelActorHealth, MAX_SILENT_REPLICAS, ReplicaReport, ReplicaState, replica_reports,
};
pub use self::replicas::{Replica, Replicas, replicas};
pub(crate) use self::rows::{interval, interval_text};
pub(crate) use self::scheduler::MEDIUM_BODY_BYTES;
use self::scheduler::SchedulerPolicy;
pub(crate) use self::sql::{has_one_of_causes, was_cancelled_by_postrider};
pub use crate::model::hold::HoldKind;
use crate::model::limits::Limits;
use crate::model::service::ChannelServingState;
use crate::primary::Primary;
pub use crate::schema::{MigrateError, SchemaError, has_identity_schema, migration_sql, oldest_supported_server};
#[doc(hidden)]
pub use crate::schema::{check_schema, migrate, migrate_without_identity};
use crate::telemetry::metrics::{DatabaseCall, QueueMeters};

/// Applies to each statement of the actors' audit. One call runs several.
const AUDIT_STATEMENT_TIMEOUT: Duration = Duration::from_secs(2);
const LOCKED_OUTCOMES_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The queue that the actors use, over a connection pool of Postrider's own.
#[derive(Debug, Clone)]
pub struct PgQueue {
    pool: Arc<Pool>,
    channels: Arc<ChannelStates>,
    requeued_channels: Arc<RequeuedChannels>,
    locked_outcomes: Arc<LockedOutcomes>,
    locked_writer: SupervisedTask,
    membership: Arc<Membership>,
    standby: StandbyConfirmer,
    observers: ObserverQueues,
    unregistered: Arc<UnregisteredChannels>,
    meters: Arc<QueueMeters>,
    watch: Arc<ProblemWatch>,
    replica: Arc<str>,
    keep_events: Option<Duration>,
    cleanup: Arc<tokio::sync::Mutex<upkeep::progress::CleanupProgress>>,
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

    fn from_pool(pool: Pool) -> Self {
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
        policies: impl Iterator<Item = (&'a crate::model::policy::ChannelPolicy, usize)>,
        are_slots_set: bool,
    ) -> Self {
        let policies = policies.map(|(policy, slots)| {
            let scheduling = SchedulerPolicy {
                limits: policy.limits(),
                max_age: Some(policy.max_age()),
                slots: u32::try_from(slots).unwrap_or(u32::MAX),
                are_slots_set,
                is_adaptive: policy.has_adaptive_limits(),
                is_mail: policy.is_mail(),
                has_one_provider: policy.has_one_provider(),
                owner_details_sql: policy.owner_details_sql(),
                can_exceed_slots: policy.can_exceed_slots(),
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
    async fn acquire_for_upkeep(&self, during: &'static str) -> Result<ConnectionGuard, QueueError> {
        self.pool.acquire(None, CallPurpose::urgent(during).with_priority(CallPriority::Upkeep)).await
    }

    async fn acquire_for_channel(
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

    fn channel_state(&self, channel: &ChannelName) -> Arc<ChannelState> {
        self.channels.get_or_create(channel)
    }
}

impl PgQueue {
    /// Adds this process's attempts to the charts. If that fails, they are added the next time.
    pub(in crate::queue) async fn flush_activity(&self, connection: &mut PgConnection) {
        let activity = self.meters.take_activity();
        if let Err(error) = add_activity(connection, &activity).await {
            tracing::debug!(%error, "cannot write the attempts for the charts yet");
            self.meters.restore_activity(&activity);
        }
    }
}

/// Single tries of calls. The caller repeats a try that the server ended to resolve a deadlock: it changed nothing.
impl PgQueue {
    async fn clean_up_once(&self, retention: &Retention) -> Result<CleanedUp, QueueError> {
        let mut progress = self.cleanup.lock().await;
        let mut guard = self.acquire_for_upkeep("cleaning up").await?;
        let result = upkeep::clean_up::clean_up(guard.get()?, retention, self.keep_events, &mut progress).await;
        guard.finish(result)
    }
}

impl Queue for PgQueue {
    type Effect = Effect;

    fn needs_transaction(effect: &Effect) -> bool {
        effect.has_closure()
    }

    async fn claim(
        &self,
        channel: &ChannelName,
        slots: NonZeroUsize,
        lease: Duration,
        search: Search,
    ) -> Result<Vec<Lease>, QueueError> {
        if !self.membership.can_claim_in(channel) {
            return Ok(Vec::new());
        }
        let state = &*self.channel_state(channel);
        let other_senders = self.membership.other_senders(channel);
        state.with_scheduler(|scheduler, _| scheduler.set_other_replicas(other_senders));
        if state.with_scheduler(|scheduler, now| scheduler.renew_promise_if_due(now))
            && let Err(error) = claim::promise::write_polling_promise(self, channel).await
        {
            tracing::debug!(%error, %channel, "cannot tell hosts that they need not notify");
        }
        let context = ClaimContext { queue: self, channel, state, lease, search, server_started_at: OnceLock::new() };
        let leases = self.meters.time_call(DatabaseCall::Claim, retry_on_deadlock(|| context.claim(slots))).await?;
        self.meters.for_channel(channel).observe_claim(leases.len());
        Ok(leases)
    }

    async fn record(&self, channel: &ChannelPolicy, ended: &[Ended<Effect>]) -> Result<Recorded, QueueError> {
        Ok(self.record_with(channel, ended, RecordOptions::default()).await?.0)
    }

    async fn record_with(
        &self,
        channel: &ChannelPolicy,
        ended: &[Ended<Effect>],
        options: RecordOptions,
    ) -> Result<(Recorded, Vec<Successor>), QueueError> {
        let usage =
            if options.instead_of_claim { ConnectionUse::OutcomesInsteadOfClaim } else { ConnectionUse::Outcomes };
        let context = OutcomeContext { queue: self, channel, usage, handover_lease: options.hand_over };
        let channel = &channel.name;
        let (recorded, successors) =
            self.meters.time_call(DatabaseCall::WriteOutcomes, outcome::store_outcomes(context, ended)).await?;
        self.observers.notify_outcomes(channel, ended, &recorded.settled, Effect::why_not_sent);
        if !successors.is_empty() {
            self.meters.for_channel(channel).observe_claim(successors.len());
        }
        Ok((recorded, successors))
    }

    fn next_look(&self, channel: &ChannelName) -> Option<Duration> {
        self.channel_state(channel).with_scheduler(|scheduler, now| scheduler.time_until_next_poll(now))
    }

    fn keeps(&self, token: ClaimToken) -> bool {
        self.locked_outcomes.contains(token)
    }

    fn lets_wait(&self, channel: &ChannelName, ended: &Ended<Effect>) -> bool {
        !ended.effect.as_ref().is_some_and(Effect::has_closure)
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
        let no_numbers = crate::telemetry::metrics::PendingGaugesGuard::new(channels);
        let no_problems = crate::telemetry::metrics::ProblemGaugesGuard;
        let counting = async {
            let mut guard = self.acquire_for_upkeep("counting").await?;
            let connection = guard.get()?;
            let result = async {
                // The snapshot is bounded and the count is not, so a huge backlog must not cost the critical alert its
                // gauge.
                match self.watch.refresh(connection, channels, no_problems).await {
                    Err(error @ sqlx::Error::Database(_)) => {
                        tracing::warn!(error = %error, "cannot look for receivers that do not accept deliveries")
                    }
                    refreshed => refreshed?,
                }
                let counts = inspect::pending::count_pending(&mut *connection, channels).await?;
                match self.unregistered.refresh(connection, channels).await {
                    // The server refused this query but is reachable, so the counts above are valid.
                    Err(error @ sqlx::Error::Database(_)) => {
                        tracing::warn!(
                            error = %error,
                            "cannot count the deliveries of channels that are not registered here"
                        )
                    }
                    refreshed => refreshed?,
                }
                self.flush_activity(&mut *connection).await;
                Ok(counts)
            };
            let result = result.await;
            guard.finish(result)
        };
        let counts = self.meters.time_call(DatabaseCall::Count, counting).await?;
        no_numbers.publish(&counts);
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
