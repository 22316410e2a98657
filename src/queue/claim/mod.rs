//! Claims the due deliveries of a channel for its senders.
//!
//! [`ClaimContext::claim`] has the steps of a claim in their order. It leases deliveries in one *round*, or rarely in
//! two. A round uses one connection, and runs the statements that the channel's
//! [`Scheduler`](super::scheduler::Scheduler) plans. Only one of those statements leases deliveries: `claim.sql`, which
//! [`due`] runs.
//!
//! An owner that is held, paused or has a rate limit has a *lane*: a row that all replicas share, and that must allow
//! each attempt.

pub(super) mod claimed_row;
pub(super) mod due;
pub(super) mod give_back;
mod postponed_cancels;
pub(super) mod promise;
mod renew;
pub(super) mod standby;

use std::num::NonZeroUsize;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, Lease, QueueError, Search};
use sqlx::{Connection, PgConnection};

use crate::queue::PgQueue;
use crate::queue::channel_state::ChannelState;
use crate::queue::claim::give_back::{TokenMark, new_token_mark};
use crate::queue::connection::database_error::classify_sqlx_error;
use crate::queue::connection::guard::ConnectionGuard;
use crate::queue::connection::plans::PlanCacheMode;
use crate::queue::connection::purpose::{CallPriority, CallPurpose, ConnectionUse};
use crate::queue::ordering::{postponed, wake};
use crate::queue::owners::{budget, expire, lanes, probes, search};
use crate::queue::restore::watch::ClaimScope;
use crate::queue::scheduler::{ClaimProgress, ClaimStatement, StatementResult};

/// The parameters of a claim that all its steps share.
pub(super) struct ClaimContext<'a> {
    pub(super) queue: &'a PgQueue,
    pub(super) channel: &'a ChannelName,
    pub(super) state: &'a ChannelState,
    pub(super) scope: ClaimScope,
    pub(super) lease: Duration,
    pub(super) search: Search,
    /// The start time of the server that first ran `claim.sql` for this claim. It is set only if commits must wait for
    /// a standby.
    pub(super) server_started_at: OnceLock<DateTime<Utc>>,
}

impl ClaimContext<'_> {
    /// Leases up to `slots` due deliveries. The caller may drop this future at its deadline: see [`give_back`].
    pub(super) async fn claim(&self, slots: NonZeroUsize) -> Result<Vec<Lease>, QueueError> {
        // 1. Give back the leases that earlier calls took and could not use.
        self.give_back_pending().await?;

        // 2. Lease nothing while a synchronous standby is away, because step 5 would fail.
        self.queue.standby.fail_if_away(ConnectionUse::Claims.error_context())?;

        // 3. Lease due deliveries.
        let known_before = self.known_extra_work();
        let mut leases = self.run_round(slots).await?;

        // 4. That round may have discovered work that its plan did not include. A second round then fills the remaining
        //    slots.
        if self.known_extra_work().is_more_than(known_before)
            && let Some(slots_left) = NonZeroUsize::new(slots.get() - leases.len())
        {
            match self.run_round(slots_left).await {
                Ok(more) => leases.extend(more),
                Err(error) if leases.is_empty() => return Err(error),
                // The first round has committed, so keep its leases and claim again at once.
                Err(_) => self.state.poll_after(Duration::ZERO),
            }
        }

        // 5. If there is a synchronous standby, hand out the leases only when it has them too.
        if let Some(server) = self.server_started_at.get()
            && !leases.is_empty()
        {
            self.confirm_or_give_back(&leases, *server).await?;
        }
        Ok(leases)
    }

    /// Leases up to `slots` deliveries over one connection, and commits without waiting for a standby.
    async fn run_round(&self, slots: NonZeroUsize) -> Result<Vec<Lease>, QueueError> {
        // A search ahead follows a commit or the channel's own work, so the server was there just now. The full search
        // of each second tests its connection, and so notices a server that has vanished while the channel was idle.
        let mut skips_ping = self.search == Search::Ahead;
        let mut receiver_version = self.state.policy.receiver_version_sql;
        loop {
            let mut guard = self.acquire_connection(skips_ping).await?;
            // Boxed, because its state is large, and each future around it would hold it twice.
            let result = Box::pin(self.lease_on_connection(guard.get()?, slots, receiver_version)).await;
            let is_closed = result.as_ref().is_err_and(|error| !classify_sqlx_error(error).refuses());
            let is_denied = result.as_ref().is_err_and(may_come_from_policy);
            let result = guard.finish(result);

            if skips_ping && is_closed {
                // A ping would have replaced a session that the server has ended, without a pause or a warning.
                skips_ping = false;
            } else if is_denied && receiver_version.is_some() {
                // A policy or a missing grant on the channel's table must not stop the claims. The attempts report it.
                receiver_version = None;
            } else {
                return result;
            }
        }
    }

    async fn lease_on_connection(
        &self,
        connection: &mut PgConnection,
        slots: NonZeroUsize,
        receiver_version: Option<&str>,
    ) -> Result<Vec<Lease>, sqlx::Error> {
        // An earlier round or a handover may have committed leases although its response was lost.
        self.queue.give_back_marked(connection, self.channel).await?;

        let mark = new_token_mark();
        let leasing = async {
            self.state.with_scheduler(|scheduler, _| scheduler.clear_next_poll());
            let Some(granted) = self.reserve_rate_budget(connection, slots).await? else { return Ok(Vec::new()) };
            if self.state.with_scheduler(|scheduler, _| scheduler.channel_facts_mut().has_postponed) {
                self.complete_postponed(connection).await?;
            }
            let leases = self.run_plan(connection, granted, mark, receiver_version).await?;
            self.refund_rate_budget(connection, slots, granted, leases.len()).await?;
            Ok(leases)
        };
        // If this response is lost too, the next round finds the leases by their mark.
        self.state.marks_to_return.run_marked(mark, leasing).await
    }

    /// Runs the statements that the scheduler plans. The result of each decides the next.
    async fn run_plan(
        &self,
        connection: &mut PgConnection,
        slots: NonZeroUsize,
        mark: TokenMark,
        receiver_version: Option<&str>,
    ) -> Result<Vec<Lease>, sqlx::Error> {
        let mut claim =
            self.state.with_scheduler(|scheduler, now| scheduler.begin_claim(slots.get(), self.search, now));
        let mut next = self.state.with_scheduler(|scheduler, now| scheduler.next_statement(&mut claim, now));

        // Most claims lock no lane. Each statement then commits by itself, which saves the round trips of a
        // transaction.
        while let Some(statement) = next.take_if(|statement| !statement.locks_lanes()) {
            let result = self.run_statement(connection, statement, mark, receiver_version).await?;
            next = self.apply_result_and_plan(&mut claim, result);
        }

        // Lanes must stay locked until they are written, so the remaining statements share a transaction.
        if next.is_some() {
            let mut transaction = connection.begin().await?;
            while let Some(statement) = next {
                let result = self.run_statement(&mut transaction, statement, mark, receiver_version).await?;
                next = self.apply_result_and_plan(&mut claim, result);
            }
            transaction.commit().await?;
            self.queue.observers.failures.count_expired(self.channel, &claim.expired);
        }
        Ok(self.state.with_scheduler(|scheduler, now| scheduler.finish_claim(claim, self.lease, now)))
    }

    async fn run_statement(
        &self,
        connection: &mut PgConnection,
        statement: ClaimStatement,
        mark: TokenMark,
        receiver_version: Option<&str>,
    ) -> Result<StatementResult, sqlx::Error> {
        let channel = self.channel;
        let policy = &self.state.policy;
        let result = match statement {
            ClaimStatement::Find { from, rows, max_body_bytes } => {
                let has_lanes = self.state.with_scheduler(|scheduler, _| scheduler.channel_facts_mut().has_lanes);
                let newest =
                    search::find_newest_due(connection, channel, from, rows, max_body_bytes, has_lanes).await?;
                StatementResult::Found(newest)
            }
            ClaimStatement::Sweep { after, max_body_bytes } => {
                let (found, last_owner) = search::sweep_owners(connection, channel, &after, max_body_bytes).await?;
                StatementResult::Swept(found, last_owner)
            }
            ClaimStatement::LockLanes(owners) => {
                let is_counted = policy.limits.owner_in_flight.is_some();
                let locked = lanes::lock_and_read(connection, channel, owner_names(&owners), is_counted).await?;
                StatementResult::Lanes(locked)
            }
            ClaimStatement::Expire(owners) => {
                let expired = expire::fail_expired(connection, channel, owner_names(&owners), policy.max_age).await?;
                StatementResult::Expired(expired)
            }
            ClaimStatement::Probe(owners) => {
                let chosen = probes::choose_probes(connection, channel, owner_names(&owners), policy.max_age).await?;
                StatementResult::Probes(chosen)
            }
            ClaimStatement::Lease(request) => StatementResult::Leased(
                due::lease_due_deliveries(connection, self, &request, mark, receiver_version).await?,
            ),
            ClaimStatement::WriteLanes(updates) => {
                lanes::write_updates(connection, channel, &updates).await?;
                StatementResult::Written
            }
        };
        Ok(result)
    }

    /// Does both under one lock of the scheduler, so that no outcome comes between a result and the plan that follows
    /// from it.
    fn apply_result_and_plan(&self, claim: &mut ClaimProgress, result: StatementResult) -> Option<ClaimStatement> {
        self.state.with_scheduler(|scheduler, now| {
            scheduler.apply_result(claim, result, now);
            scheduler.next_statement(claim, now)
        })
    }

    /// Channels without an attempt in flight take turns on one connection. A busy channel does not wait for that turn.
    async fn acquire_connection(&self, skips_ping: bool) -> Result<ConnectionGuard, QueueError> {
        let is_idle = self.state.with_scheduler(|scheduler, _| scheduler.is_idle());
        let priority = if is_idle { CallPriority::IdleClaim } else { CallPriority::Urgent };
        let purpose = CallPurpose::for_channel(ConnectionUse::Claims, PlanCacheMode::Generic)
            .with_priority(priority)
            .skip_ping_if(skips_ping);
        self.queue.pool.acquire(Some(self.state.connection_permit(ConnectionUse::Claims)), purpose).await
    }

    /// Reserves as many of the `wanted` attempts as the channel's rate limit allows. `None` if it allows none yet.
    async fn reserve_rate_budget(
        &self,
        connection: &mut PgConnection,
        wanted: NonZeroUsize,
    ) -> Result<Option<NonZeroUsize>, sqlx::Error> {
        let Some(rate) = self.state.policy.limits.channel_per_second else { return Ok(Some(wanted)) };
        match budget::take_rate_tokens(connection, self.channel, rate, wanted.get() as f64).await? {
            Ok(granted) => Ok(Some(granted)),
            Err(wait) => {
                self.state.poll_after(wait);
                Ok(None)
            }
        }
    }

    /// Returns the unused attempts to the channel's budget. If the budget was too small, the next claim comes when it
    /// has grown.
    async fn refund_rate_budget(
        &self,
        connection: &mut PgConnection,
        wanted: NonZeroUsize,
        granted: NonZeroUsize,
        used: usize,
    ) -> Result<(), sqlx::Error> {
        let Some(rate) = self.state.policy.limits.channel_per_second else { return Ok(()) };
        let unused = granted.get() - used;
        if unused > 0 {
            // A negative number adds to the budget, and grants nothing.
            let _ = budget::take_rate_tokens(connection, self.channel, rate, -(unused as f64)).await?;
        } else if granted < wanted {
            self.state.poll_after(Duration::from_secs(1) / rate.get());
        }
        Ok(())
    }

    /// Unblocks the ordering keys, and cancels the replaced deliveries, that another session had locked earlier. Also
    /// wakes the heads of keys that have got a new delivery.
    async fn complete_postponed(&self, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
        // Each step is tried even if an earlier one fails.
        let unblocked = postponed::unblock_postponed_keys(&mut *connection, self.channel.as_str()).await;
        let cancelled = postponed_cancels::cancel_unlocked(connection).await;
        let woken = wake::wake_heads(connection, self.channel.as_str()).await;
        if matches!(woken, Ok(true)) {
            self.state.poll_after(Duration::ZERO);
        }

        match unblocked.and(cancelled).and(woken.map(drop)) {
            // The server refused but is reachable. The next claim tries again, and due deliveries can be claimed now.
            Err(error @ sqlx::Error::Database(_)) => {
                tracing::warn!(
                    error = %error,
                    "cannot unblock ordering keys or cancel replaced deliveries yet; trying again with the next claim"
                );
                // This sends the rollback, which frees the keys.
                connection.ping().await
            }
            done => done,
        }
    }

    /// Waits until the standby has the `leases` that `server` committed. Gives them back if it does not confirm in
    /// time.
    async fn confirm_or_give_back(&self, leases: &[Lease], server: DateTime<Utc>) -> Result<(), QueueError> {
        let tokens = leases.iter().map(|lease| (lease.delivery.id, lease.token)).collect();
        // Dropping `owed` lists the leases as still to be given back. That also happens if the caller gives up during
        // the wait.
        let owed = self.state.leases_to_return.guard(tokens);
        if let Err(unconfirmed) = self.queue.standby.confirm(ConnectionUse::Claims.error_context(), server).await {
            drop(owed);
            self.give_back_pending().await?;
            return Err(unconfirmed);
        }
        owed.disarm();
        Ok(())
    }

    async fn give_back_pending(&self) -> Result<(), QueueError> {
        self.queue.give_back_once(self.channel, &[]).await
    }

    fn known_extra_work(&self) -> KnownExtraWork {
        self.state.with_scheduler(|scheduler, _| KnownExtraWork {
            claims_by_owner: scheduler.is_claiming_by_owner(),
            has_postponed: scheduler.channel_facts_mut().has_postponed,
        })
    }
}

/// The work that a round does only if the scheduler knows beforehand that it is needed.
#[derive(Clone, Copy)]
struct KnownExtraWork {
    /// Deliveries must be claimed by owner, for example because an owner is held.
    claims_by_owner: bool,
    /// An ordering key is still to be unblocked or woken, or a replaced delivery to be cancelled.
    has_postponed: bool,
}

impl KnownExtraWork {
    fn is_more_than(self, before: Self) -> bool {
        (self.claims_by_owner && !before.claims_by_owner) || (self.has_postponed && !before.has_postponed)
    }
}

/// Whether a missing grant or the condition of a policy can cause this error. An overloaded server gives other classes.
fn may_come_from_policy(error: &sqlx::Error) -> bool {
    let sqlstate = error.as_database_error().and_then(|error| error.code());
    sqlstate.is_some_and(|code| ["22", "28", "42", "P0"].iter().any(|class| code.starts_with(class)))
}

fn owner_names(owners: &[Arc<str>]) -> Vec<&str> {
    owners.iter().map(|owner| &**owner).collect()
}
