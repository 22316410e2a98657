//! Keeps outcomes of deliveries whose rows another session has locked, and stores them as soon as it can.
//!
//! A host may hold a lock on any row for as long as its transaction is open, for example on a delivery that it cancels
//! or on a row that an effect writes to. The other outcomes of the same batch are stored, and the sender's slot is free
//! again. The locked outcome is kept here and tried again every 100 ms. Outcomes that share an effect, as those of
//! endpoints that recover together do, wait together.
//!
//! The lease may run out in the meantime, and a claim would then take the delivery again. So the process holds an
//! advisory lock on the claim token, and claims skip a delivery whose lease has run out if its token is locked. If the
//! process ends, the outcome is lost and the delivery is sent again.

use std::collections::HashSet;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use postrider_actors::{ChannelPolicy, ClaimToken, Ended, QueueError, Settled};
use sqlx::PgConnection;
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use crate::model::mutex::IgnorePoison;
use crate::model::sqlstate::is_lock_timeout;
use crate::queue::PgQueue;
use crate::queue::connection::purpose::CallPurpose;
use crate::queue::outcome::effect::Effect;
use crate::queue::outcome::{store_with_effect, write_unlocked};

const ERROR_CONTEXT: &str = "recording outcomes";
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The locked outcomes of one process.
#[derive(Debug, Default)]
pub(in crate::queue) struct LockedOutcomes(Mutex<WriterState>);

#[derive(Debug, Default)]
struct WriterState {
    outcomes: Vec<LockedOutcome>,
    is_writer_running: bool,
}

#[derive(Debug, Clone)]
struct LockedOutcome {
    channel: ChannelPolicy,
    ended: Ended<Effect>,
}

impl LockedOutcomes {
    fn state(&self) -> MutexGuard<'_, WriterState> {
        self.0.locked()
    }

    pub(in crate::queue) fn contains(&self, token: ClaimToken) -> bool {
        self.state().outcomes.iter().any(|kept| kept.ended.token == token)
    }

    /// Waits up to `deadline` for the last outcomes, and logs those that remain.
    pub(in crate::queue) async fn drain(&self, deadline: Duration) {
        let until = Instant::now() + deadline;
        while !self.state().outcomes.is_empty() && Instant::now() < until {
            sleep(Duration::from_millis(20)).await;
        }
        for LockedOutcome { channel, ended } in std::mem::take(&mut self.state().outcomes) {
            tracing::warn!(
                channel = %channel.name,
                delivery = %ended.delivery,
                "outcome lost: another session still locks the delivery's row; the delivery will be sent again"
            );
        }
    }

    /// All outcomes that are kept, in groups: one for each channel, and one for each effect. `None`
    /// ends the task.
    fn pending_groups(&self) -> Option<Vec<Vec<LockedOutcome>>> {
        let mut state = self.state();
        if state.outcomes.is_empty() {
            state.is_writer_running = false;
            return None;
        }
        let mut outcomes = state.outcomes.clone();
        // Rows are locked in the order of their ids.
        outcomes.sort_unstable_by(|outcome, next| {
            (&outcome.channel.name, outcome.ended.delivery).cmp(&(&next.channel.name, next.ended.delivery))
        });
        let mut groups = Vec::<Vec<LockedOutcome>>::new();
        for outcome in outcomes {
            let fits = |other: &LockedOutcome| match (&outcome.ended.effect, &other.ended.effect) {
                (None, None) => outcome.channel.name == other.channel.name,
                (Some(own), Some(other)) => own.can_share_transaction(other),
                _ => false,
            };
            match groups.iter_mut().find(|group| fits(&group[0])) {
                Some(group) => group.push(outcome),
                None => groups.push(vec![outcome]),
            }
        }
        Some(groups)
    }

    fn remove(&self, token: ClaimToken) {
        self.state().outcomes.retain(|kept| kept.ended.token != token);
    }
}

impl PgQueue {
    /// Takes over an outcome that cannot be written now.
    pub(in crate::queue) fn keep_locked_outcome(&self, channel: &ChannelPolicy, ended: &Ended<Effect>) {
        tracing::warn!(
            channel = %channel.name,
            delivery = %ended.delivery,
            "another session locks the delivery's row; the outcome is recorded when the lock is released"
        );
        let mut state = self.locked_outcomes.state();
        state.outcomes.push(LockedOutcome { channel: channel.clone(), ended: ended.clone() });
        if !std::mem::replace(&mut state.is_writer_running, true) {
            let queue = self.clone();
            tokio::spawn(async move {
                let end = Box::pin(queue.pool().close_event());
                queue.locked_writer.keep_running(end, &|| Box::pin(queue.write_locked_outcomes())).await;
            });
        }
    }

    async fn write_locked_outcomes(&self) {
        while let Some(groups) = self.locked_outcomes.pending_groups() {
            match self.retry_writing_groups(groups).await {
                // None is left. The next one starts a task of its own, perhaps already.
                Ok(()) => return,
                Err(_) if self.pool().is_closed() => return,
                Err(error) => {
                    tracing::debug!(error = %error, "cannot record the outcomes of locked deliveries yet; trying again")
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Tries until all `groups` are written, on one connection that holds the locks of their tokens.
    async fn retry_writing_groups(&self, mut groups: Vec<Vec<LockedOutcome>>) -> Result<(), QueueError> {
        let channel_permit = None;
        let mut guard = self.pool.acquire(channel_permit, CallPurpose::urgent(ERROR_CONTEXT)).await?;
        let mut locked_tokens = HashSet::new();
        loop {
            let tokens = groups.iter().flatten().map(|kept| kept.ended.token.as_uuid());
            let new_tokens: Vec<Uuid> = tokens.filter(|token| locked_tokens.insert(*token)).collect();
            let connection = guard.get()?;
            let writing = async {
                lock_tokens(&mut *connection, new_tokens).await?;
                for group in &groups {
                    self.retry_writing_group(&mut *connection, group).await?;
                }
                Ok::<_, sqlx::Error>(())
            };

            // Each statement ends within the queue's timeout, unless the server has vanished.
            let deadline = self.pool.call_timeout().saturating_mul(2);
            let result = timeout(deadline, writing)
                .await
                .map_err(|_| QueueError::TimedOut { during: ERROR_CONTEXT, deadline })?;
            if let Err(error) = result {
                return guard.finish(Err(error));
            }

            sleep(RETRY_INTERVAL).await;
            match self.locked_outcomes.pending_groups() {
                Some(remaining) => groups = remaining,
                None => {
                    let result = sqlx::query("select pg_advisory_unlock_all()").execute(guard.get()?).await;
                    // A connection that failed is closed, which unlocks too.
                    if let Err(error) = guard.finish(result.map(drop)) {
                        tracing::debug!(
                            error = %error,
                            "the connection ended, and the locks on recorded outcomes with it"
                        );
                    }
                    return Ok(());
                }
            }
        }
    }

    async fn retry_writing_group(
        &self,
        connection: &mut PgConnection,
        group: &[LockedOutcome],
    ) -> Result<(), sqlx::Error> {
        let Some(LockedOutcome { channel, ended }) = group.first() else { return Ok(()) };
        let outcomes: Vec<&Ended<Effect>> = group.iter().map(|kept| &kept.ended).collect();
        let settled = if let Some(effect) = &ended.effect {
            store_with_effect(self, connection, channel, &outcomes, effect).await?.0
        } else {
            let written = write_unlocked(self, connection, channel, &outcomes).await?;
            outcomes.iter().map(|outcome| written.result_for(outcome)).collect()
        };
        for (outcome, settled) in outcomes.into_iter().zip(settled) {
            self.report_settled(channel, outcome, settled);
        }
        Ok(())
    }

    /// Reports an outcome to metrics and observers, as the write of its batch would have done.
    fn report_settled(&self, channel: &ChannelPolicy, outcome: &Ended<Effect>, settled: Settled) {
        if settled == Settled::Unrecorded {
            return;
        }
        self.locked_outcomes.remove(outcome.token);
        self.channel_state(&channel.name).with_scheduler(|scheduler, now| scheduler.remove_attempt(outcome.token, now));
        let ended = std::slice::from_ref(outcome);
        let settled = [settled];
        self.meters.for_channel(&channel.name).observe_outcomes(ended, &settled);
        self.observers.notify_outcomes(&channel.name, ended, &settled);
        tracing::info!(
            channel = %channel.name,
            delivery = %outcome.delivery,
            outcome = ?settled[0],
            "the lock on the delivery's row was released; outcome recorded"
        );
    }
}

/// Whether another session held a lock for longer than this one waits.
pub(in crate::queue) fn is_lock_timeout_error(error: &QueueError) -> bool {
    let QueueError::Refused { source, .. } = error else { return false };
    source.downcast_ref().is_some_and(is_lock_timeout)
}

/// Locks the tokens until the session ends or unlocks them. Claims try the same locks.
async fn lock_tokens(connection: &mut PgConnection, tokens: Vec<Uuid>) -> Result<(), sqlx::Error> {
    if tokens.is_empty() {
        return Ok(());
    }
    sqlx::query("select pg_advisory_lock(hashtextextended(t.token::text, 0)) from unnest($1::uuid[]) as t (token)")
        .bind(tokens)
        .execute(connection)
        .await
        .map(drop)
}

/// Locks the rows of `outcomes` that are free; returns the tokens of the others.
pub(in crate::queue) async fn try_lock_rows(
    transaction: &mut PgConnection,
    outcomes: &[&Ended<Effect>],
) -> Result<HashSet<Uuid>, sqlx::Error> {
    let ids: Vec<Uuid> = outcomes.iter().map(|outcome| outcome.delivery.as_uuid()).collect();
    let tokens: Vec<Uuid> = outcomes.iter().map(|outcome| outcome.token.as_uuid()).collect();
    let locked: Vec<Uuid> = sqlx::query_scalar(
        "with free as materialized (
             select d.id
               from postrider.deliveries d
              where d.id = any ($1)
              order by d.id
                for no key update skip locked)
         select o.token
           from unnest($1::uuid[], $2::uuid[]) as o (id, token)
           join postrider.deliveries d on d.id = o.id and d.claim_token = o.token
          where o.id not in (select free.id from free)",
    )
    .bind(ids)
    .bind(tokens)
    .fetch_all(transaction)
    .await?;
    Ok(locked.into_iter().collect())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use postrider_actors::laws::{Harness, channel, wishes};
    use postrider_actors::model::{Model, ModelQueue};
    use postrider_actors::{Queue, Search, Verdict};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_shutdown_waits_for_a_locked_outcome_until_its_deadline() {
        let deadline = Duration::from_secs(5);
        let model = Model(ModelQueue::new());
        model.record(wishes(1, None)).await;
        let leases = model.queue().claim(&channel().name, 1.try_into().unwrap(), deadline, Search::All).await.unwrap();
        let locked = LockedOutcomes::default();
        locked.state().outcomes.push(LockedOutcome { channel: channel(), ended: leases[0].ended(Verdict::Succeeded) });
        let began = Instant::now();
        locked.drain(deadline).await;
        assert_eq!(began.elapsed().as_secs(), deadline.as_secs());
        assert!(!locked.contains(leases[0].token));
    }
}
