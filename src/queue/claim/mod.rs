//! Claims the due deliveries of a channel for its senders. A claim runs the statements that the channel's [`Scheduler`] plans.
//! Before those, the claim gives back unused leases, asks how many attempts the channel's rate limit allows, and unblocks the
//! ordering keys that could not be unblocked earlier.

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
use crate::queue::claim::give_back::{Mark, new_mark};
use crate::queue::connection::plans::Plans;
use crate::queue::connection::purpose::{Hurry, Purpose, Use};
use crate::queue::ordering::postponed;
use crate::queue::owners::{budget, expire, lanes, probes, search};
use crate::queue::scheduler::{Claim, Report, Scheduler, Statement};

/// The parameters of a claim, except for the number of slots, which each step decides.
#[derive(Clone, Copy)]
pub(super) struct Claiming<'a> {
    pub(super) queue: &'a PgQueue,
    pub(super) channel: &'a ChannelName,
    pub(super) state: &'a ChannelState,
    pub(super) lease: Duration,
    pub(super) search: Search,
    /// The server that the first claim was made on; set only if commits must wait for a standby.
    pub(super) server: &'a OnceLock<DateTime<Utc>>,
    /// The mark of the tokens. Each claim within this call chooses its own.
    pub(super) mark: Mark,
}

impl Claiming<'_> {
    /// Claims, and hands out leases only when the standby has the claim, if commits must wait for one. If the standby
    /// does not confirm in time, the leases are given back.
    pub(super) async fn claim_and_confirm(self, slots: NonZeroUsize) -> Result<Vec<Lease>, QueueError> {
        let during = Use::Claims.during();
        self.queue.give_back_once(self.channel, &[]).await?;
        self.queue.standby.is_there(during)?;
        let leases = self.claim_twice_if_needed(slots).await?;
        let Some(server) = self.server.get().filter(|_| !leases.is_empty()) else { return Ok(leases) };
        let owed = self.state.unreturned.owe(leases.iter().map(|lease| (lease.delivery.id, lease.token)).collect());
        if let Err(unconfirmed) = self.queue.standby.confirm(during, *server).await {
            drop(owed);
            self.queue.give_back_once(self.channel, &[]).await?;
            return Err(unconfirmed);
        }
        owed.settle();
        Ok(leases)
    }

    /// Claims without waiting for a standby. If it is the first claim to see lanes or keys that are still to be
    /// unblocked, a second one takes these into account and fills the remaining slots.
    async fn claim_twice_if_needed(self, slots: NonZeroUsize) -> Result<Vec<Lease>, QueueError> {
        let known = || self.state.scheduler(|scheduler, _| (scheduler.takes_turns(), scheduler.facts().has_postponed));
        let (before, mut leases, after) = (known(), self.claim_under_new_mark(slots).await?, known());
        let is_news = (!before.0 && after.0) || (!before.1 && after.1);
        if let Some(left) = NonZeroUsize::new(slots.get() - leases.len()).filter(|_| is_news) {
            // The first claim has committed, so keep its leases if this one fails.
            match self.claim_under_new_mark(left).await {
                Ok(more) => leases.extend(more),
                Err(error) if leases.is_empty() => return Err(error),
                Err(_) => self.state.look_in(Duration::ZERO),
            }
        }
        Ok(leases)
    }

    /// If the answer is lost, the next claim finds the leases by this mark and gives them back.
    async fn claim_under_new_mark(self, slots: NonZeroUsize) -> Result<Vec<Lease>, QueueError> {
        let is_idle = self.state.scheduler(|scheduler, _| scheduler.is_idle());
        let purpose =
            Purpose::of_channel(Use::Claims, Plans::Once).with(if is_idle { Hurry::IdleClaim } else { Hurry::Urgent });
        let mut held = self.queue.pool.lend(Some(self.state.place(Use::Claims)), purpose).await?;
        let (mark, connection) = (new_mark(), held.get()?);
        let answer = async {
            self.queue.give_back_marked(&mut *connection, self.channel).await?;
            self.state.unanswered.marked(mark, Self { mark, ..self }.claim_within_rate(connection, slots)).await
        };
        let answer = answer.await;
        held.end(answer)
    }

    /// Claims for as many slots as the channel's rate allows, and returns the unused part of that budget.
    async fn claim_within_rate(
        self,
        connection: &mut PgConnection,
        slots: NonZeroUsize,
    ) -> Result<Vec<Lease>, sqlx::Error> {
        let Self { state, channel, .. } = self;
        state.scheduler(|scheduler, _| scheduler.looks());
        let Some(rate) = state.policy.limits.channel_per_second else { return self.run_plan(connection, slots).await };
        let granted = match budget::take(&mut *connection, channel, rate, slots.get() as f64).await? {
            Ok(granted) => granted,
            Err(wait) => {
                state.look_in(wait);
                return Ok(Vec::new());
            }
        };
        let leases = self.run_plan(&mut *connection, granted).await?;
        let unused = granted.get() - leases.len();
        if unused > 0 {
            let _ = budget::take(connection, channel, rate, -(unused as f64)).await?;
        } else if granted < slots {
            state.look_in(Duration::from_secs(1) / rate.get());
        }
        Ok(leases)
    }

    /// Plans, runs and reports one statement after another.
    async fn run_plan(self, connection: &mut PgConnection, slots: NonZeroUsize) -> Result<Vec<Lease>, sqlx::Error> {
        if self.state.scheduler(|scheduler, _| scheduler.facts().has_postponed) {
            self.complete_postponed(&mut *connection).await?;
        }
        let mut claim = self.state.scheduler(|scheduler, now| scheduler.begin_claim(slots.get(), self.search, now));
        let mut next = self.state.scheduler(|scheduler, now| scheduler.plan(&mut claim, now));
        while let Some(statement) = next.take_if(|statement| !matches!(statement, Statement::AskLanes(_))) {
            next = self.step(&mut *connection, statement, &mut claim).await?;
        }
        if next.is_some() {
            let mut transaction = connection.begin().await?;
            while let Some(statement) = next {
                next = self.step(&mut transaction, statement, &mut claim).await?;
            }
            transaction.commit().await?;
            self.queue.observers.failures.note_expired(self.channel, &claim.expired);
        }
        Ok(self.state.scheduler(|scheduler, now| scheduler.finish(claim, self.lease, now)))
    }

    /// Runs a statement, reports its result, and plans the next one.
    async fn step(
        self,
        connection: &mut PgConnection,
        statement: Statement,
        claim: &mut Claim,
    ) -> Result<Option<Statement>, sqlx::Error> {
        let report = self.run(connection, statement).await?;
        Ok(self.state.scheduler(|scheduler: &mut Scheduler, now| {
            scheduler.report(claim, report, now);
            scheduler.plan(claim, now)
        }))
    }

    async fn run(self, connection: &mut PgConnection, statement: Statement) -> Result<Report, sqlx::Error> {
        fn names(owners: &[Arc<str>]) -> Vec<&str> {
            owners.iter().map(|owner| &**owner).collect()
        }
        let (channel, max_age) = (self.channel, self.state.policy.max_age);
        Ok(match statement {
            Statement::Find { from, rows, largest } => {
                Report::Found(search::newest(connection, channel, from, rows, largest).await?)
            }
            Statement::Sweep { after, largest } => {
                let (found, last) = search::sweep(connection, channel, &after, largest).await?;
                Report::Swept(found, last)
            }
            Statement::AskLanes(owners) => {
                let is_counted = self.state.policy.limits.owner_in_flight.is_some();
                Report::Lanes(lanes::ask(connection, channel, names(&owners), is_counted).await?)
            }
            Statement::Expire(owners) => {
                Report::Expired(expire::expire(connection, channel, names(&owners), max_age).await?)
            }
            Statement::Probe(owners) => {
                Report::Probes(probes::probes(connection, channel, names(&owners), max_age).await?)
            }
            Statement::Take(take) => Report::Taken(self.take(connection, &take).await?),
            Statement::WriteLanes(turns) => {
                lanes::write(connection, channel, &turns).await.map(|()| Report::Written)?
            }
        })
    }

    async fn complete_postponed(self, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
        let released = postponed::release(&mut *connection, self.channel.as_str()).await;
        match released.and(postponed_cancels::complete(&mut *connection).await) {
            // The server refused but is reachable. The next claim tries again, and due deliveries can be claimed now.
            Err(error @ sqlx::Error::Database(_)) => {
                tracing::warn!(error = %error, "cannot unblock ordering keys or cancel replaced deliveries yet; trying again with the next claim");
                // This sends the rollback, which frees the keys.
                connection.ping().await
            }
            done => done,
        }
    }
}
