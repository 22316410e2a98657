//! Stores outcomes after attempts have ended. An outcome with an *effect*, a channel's own writes, has a transaction of
//! its own. The other outcomes share one statement.
//!
//! If another session has locked a delivery's row, its outcome waits 100 ms at most and is then stored later: see
//! [`locked`].

pub(super) mod effect;
mod failed_effect;
pub(super) mod history;
mod late;
pub(super) mod locked;
pub(super) mod prepare;
pub(super) mod report;
pub(super) mod transaction_guard;
pub(super) mod write;

use std::time::Duration;

use postrider_actors::{
    ChannelPolicy, ClaimToken, Ended, QueueError, Reason, Recorded, Settled, Status, Successor, Verdict,
};
use sqlx::{AssertSqlSafe, Connection, PgConnection, PgTransaction};
use tokio::time::{Instant, timeout_at};

use crate::model::policy::DETACHING_CHANNELS;
use crate::model::sqlstate::is_lock_timeout;
use crate::queue::PgQueue;
use crate::queue::claim::give_back::new_token_mark;
use crate::queue::connection::idle_transaction::{EXTEND_IDLE_TIMEOUT_SQL, LONGEST_SILENCE, was_cut_off};
use crate::queue::connection::plans::PlanCacheMode;
use crate::queue::connection::purpose::ConnectionUse;
use crate::queue::connection::retry_on_deadlock::retry_on_deadlock;
use crate::queue::operate::make_due::bring_retries_forward;
use crate::queue::ordering::unblock::{UnblockCounts, unblock};
use crate::queue::outcome::effect::{Effect, EffectFailed};
use crate::queue::outcome::late::store_late_outcomes;
use crate::queue::outcome::locked::{is_lock_timeout_error, try_lock_rows};
use crate::queue::outcome::write::{HandoverOptions, WriteResult, write_outcomes};
use crate::queue::owners::signals;
use crate::queue::scheduler::ClaimedDelivery;

/// The parameters of a call that stores outcomes.
#[derive(Clone, Copy)]
pub(in crate::queue) struct OutcomeContext<'a> {
    pub(in crate::queue) queue: &'a PgQueue,
    pub(in crate::queue) channel: &'a ChannelPolicy,
    /// The connection that it uses.
    pub(in crate::queue) usage: ConnectionUse,
    /// The lease of successors, if keys may hand over.
    pub(in crate::queue) handover_lease: Option<Duration>,
}

pub(in crate::queue) async fn store_outcomes(
    context: OutcomeContext<'_>,
    ended: &[Ended<Effect>],
) -> Result<Recorded, QueueError> {
    let OutcomeContext { queue, channel, .. } = context;
    let began = Instant::now();
    let mut recorded = Recorded::default();
    recorded.settled.resize(ended.len(), Settled::Unrecorded);

    let mut plain: Vec<usize> = (0..ended.len()).filter(|index| ended[*index].effect.is_none()).collect();
    // Rows are locked in the order of their ids, whatever order the outcomes came in.
    plain.sort_unstable_by_key(|index| ended[*index].delivery);

    // A handover claims each key's next delivery, its successor, in the statement that stores the outcomes. Two cases
    // rule it out here. Effects can take until the call's deadline, and the successors' leases would be lost with the
    // call. And an owner is paused or held only after the outcomes are written, which is too late for successors.
    let state = queue.channel_state(&channel.name);
    let has_automatic_holds = state.policy.limits.hold_after.is_some();
    let has_effects = plain.len() < ended.len();
    let may_stop_an_owner = ended.iter().any(|outcome| may_stop_owner(outcome, has_automatic_holds));
    let lease = context.handover_lease.filter(|_| !has_effects && !may_stop_an_owner);

    let successors =
        store_group_or_each(OutcomeContext { handover_lease: lease, ..context }, ended, &plain, &mut recorded).await?;
    store_outcomes_with_effects(context, ended, began, &mut recorded).await?;

    queue.meters.for_channel(&channel.name).observe_outcomes(ended, &recorded.settled);
    if ended.iter().any(|outcome| matches!(outcome.verdict, Verdict::Retry { reason: Reason::SENDER_DIED, .. })) {
        queue.requeued_channels().notify_replicas(&channel.name);
    }

    if DETACHING_CHANNELS.contains(&channel.name.as_str())
        && recorded.settled.contains(&Settled::Recorded(Status::Failed))
    {
        // The failure has left its key, which a claim unblocks.
        state.poll_after(Duration::ZERO);
    }

    // The caller must learn of the stored outcomes before its deadline.
    let deadline = began + queue.pool.call_timeout() * 9 / 10;
    let _ = timeout_at(deadline, follow_up(context, ended, &recorded.settled)).await;

    let (ended_tokens, successors): (Vec<_>, Vec<_>) = successors.into_iter().unzip();
    let leases = state.with_scheduler(|scheduler, now| {
        scheduler.end_attempts(ended, &recorded.settled, successors, lease.unwrap_or_default(), now)
    });
    recorded.successors =
        ended_tokens.into_iter().zip(leases).map(|(after, lease)| Successor { after, lease }).collect();
    Ok(recorded)
}

/// Whether the outcome may pause or hold its owner.
fn may_stop_owner(outcome: &Ended<Effect>, has_automatic_holds: bool) -> bool {
    matches!(outcome.verdict, Verdict::Retry { owner_waits, .. } if has_automatic_holds || owner_waits.is_some())
}

/// Makes the further writes that follow from the outcomes. The outcomes stay stored if these fail or are cut off.
async fn follow_up(context: OutcomeContext<'_>, ended: &[Ended<Effect>], settled: &[Settled]) {
    apply_receiver_signals(context, ended, settled).await;
    store_late_outcomes(context.queue, &context.channel.name, context.usage, ended, settled).await;
    retry_after_outages(context).await;
}

/// Stores the outcomes that have effects, for as long as the call has time. The caller learns nothing from a call that
/// passes its deadline or fails. So once an outcome is stored, this returns in time and without an error, and the next
/// call gets the rest.
async fn store_outcomes_with_effects(
    context: OutcomeContext<'_>,
    ended: &[Ended<Effect>],
    began: Instant,
    recorded: &mut Recorded,
) -> Result<(), QueueError> {
    let OutcomeContext { queue, channel, usage, .. } = context;
    let mut left: Vec<(usize, &Effect)> =
        (0..).zip(ended).filter_map(|(index, outcome)| Some((index, outcome.effect.as_ref()?))).collect();
    while let Some(&(first, effect)) = left.first() {
        let group: Vec<usize> = left
            .extract_if(.., |(index, other)| *index == first || effect.can_share_transaction(other))
            .map(|(index, _)| index)
            .collect();
        let outcomes: Vec<_> = group.iter().map(|index| &ended[*index]).collect();

        let writing = retry_on_deadlock(|| async {
            let mut guard = queue.acquire_for_channel(&channel.name, usage, PlanCacheMode::Custom).await?;
            let result = store_with_effect(queue, guard.get()?, channel, &outcomes, effect).await;
            guard.finish(result)
        });
        let has_nothing_to_report = recorded.settled.iter().all(|settled| *settled == Settled::Unrecorded);
        let (settled, released) = if has_nothing_to_report {
            writing.await?
        } else if let Ok(Ok(written)) = timeout_at(began + queue.pool.call_timeout() * 3 / 4, writing).await {
            written
        } else {
            break;
        };

        recorded.released += released;
        for (index, settled) in group.into_iter().zip(settled) {
            if settled == Settled::Unrecorded {
                queue.keep_locked_outcome(channel, &ended[index]);
            }
            recorded.settled[index] = settled;
        }

        if began.elapsed() > queue.pool.call_timeout() / 2 {
            break;
        }
    }
    Ok(())
}

/// Applies the receivers' signals to their lanes. The outcomes are stored already, so an error is only logged.
async fn apply_receiver_signals(context: OutcomeContext<'_>, ended: &[Ended<Effect>], settled: &[Settled]) {
    let OutcomeContext { queue, channel, usage, .. } = context;
    let state = queue.channel_state(&channel.name);
    let signals = state.with_scheduler(|scheduler, now| scheduler.observe_outcomes(ended, settled, now));
    if signals.is_empty() {
        return;
    }
    let noted = retry_on_deadlock(|| async {
        let mut guard = queue.acquire_for_channel(&channel.name, usage, PlanCacheMode::Custom).await?;
        let result = signals::apply_to_lanes(guard.get()?, channel, &signals, state.policy.limits.hold_after).await;
        guard.finish(result)
    });
    match noted.await {
        Ok(has_lanes) => state.with_scheduler(|scheduler, _| scheduler.channel_facts_mut().has_lanes |= has_lanes),
        Err(error) => {
            tracing::debug!(error = %error, channel = %channel.name, "cannot pause or resume receivers")
        }
    }
}

/// Brings forward one batch of the retries whose outages have ended. Their outcomes cause the next write, and so the
/// next batch. After an error, the retries keep their backoff.
async fn retry_after_outages(context: OutcomeContext<'_>) {
    let OutcomeContext { queue, channel, usage, .. } = context;
    let state = queue.channel_state(&channel.name);
    let outages = state.with_scheduler(|scheduler, _| scheduler.take_ended_outages());
    if outages.is_empty() {
        return;
    }
    let brought = retry_on_deadlock(|| async {
        let mut guard = queue.acquire_for_channel(&channel.name, usage, PlanCacheMode::Custom).await?;
        let result = bring_retries_forward(guard.get()?, &channel.name, &outages).await;
        guard.finish(result)
    });
    match brought.await {
        Ok(unfinished) => state.with_scheduler(|scheduler, now| scheduler.on_retries_brought_forward(unfinished, now)),
        Err(error) => {
            tracing::debug!(error = %error, channel = %channel.name, "cannot bring the retries of an outage forward")
        }
    }
}

/// Stores a group of outcomes. If the server refuses the group, each is stored alone, so that one cannot hold up the
/// others.
async fn store_group_or_each(
    context: OutcomeContext<'_>,
    ended: &[Ended<Effect>],
    group: &[usize],
    recorded: &mut Recorded,
) -> Result<Vec<(ClaimToken, ClaimedDelivery)>, QueueError> {
    if group.is_empty() {
        return Ok(Vec::new());
    }
    match store_without_effects(context, ended, group, recorded).await {
        Err(error @ QueueError::Refused { .. }) if group.len() > 1 && !is_lock_timeout_error(&error) => {
            for index in group {
                store_without_effects(OutcomeContext { handover_lease: None, ..context }, ended, &[*index], recorded)
                    .await?;
            }
            Ok(Vec::new())
        }
        done => done,
    }
}

/// Stores the outcomes at the indexes `group`, and returns the deliveries that were claimed to follow them in their
/// keys. The outcome of a locked row is kept for later.
async fn store_without_effects(
    context: OutcomeContext<'_>,
    ended: &[Ended<Effect>],
    group: &[usize],
    recorded: &mut Recorded,
) -> Result<Vec<(ClaimToken, ClaimedDelivery)>, QueueError> {
    let outcomes: Vec<&Ended<Effect>> = group.iter().map(|index| &ended[*index]).collect();
    let written = match retry_on_deadlock(|| write_all(context, &outcomes)).await {
        Err(error) if is_lock_timeout_error(&error) => {
            let OutcomeContext { queue, channel, usage, .. } = context;
            retry_on_deadlock(|| async {
                let mut guard = queue.acquire_for_channel(&channel.name, usage, PlanCacheMode::Custom).await?;
                let result = write_unlocked(queue, guard.get()?, channel, &outcomes).await;
                guard.finish(result)
            })
            .await?
        }
        written => written?,
    };

    for index in group {
        let settled = written.result_for(&ended[*index]);
        if settled == Settled::Unrecorded {
            context.queue.keep_locked_outcome(context.channel, &ended[*index]);
        }
        recorded.settled[*index] = settled;
    }

    // An end can make the next delivery of its ordering key claimable, and the claimer must then search again.
    recorded.released += written.unblocked.claimable;
    Ok(written.successors)
}

/// Writes a group. Fails if a row stays locked for 100 ms.
async fn write_all(context: OutcomeContext<'_>, outcomes: &[&Ended<Effect>]) -> Result<WriteResult, QueueError> {
    let OutcomeContext { queue, channel, usage, handover_lease: lease } = context;
    let mut guard = queue.acquire_for_channel(&channel.name, usage, PlanCacheMode::Generic).await?;
    let state = queue.channel_state(&channel.name);
    let limits = state.policy.limits;
    let owners = outcomes.iter().filter(|outcome| outcome.ordered).map(|outcome| outcome.owner.as_str());
    let mark = new_token_mark();
    let handover = HandoverOptions {
        mark,
        // Only claims count rates.
        lease: lease.filter(|_| limits.owner_per_second.is_none() && limits.channel_per_second.is_none()),
        is_counted: limits.owner_in_flight.is_some(),
        yielding: state.with_scheduler(|scheduler, _| owners.filter(|owner| scheduler.must_yield(owner)).collect()),
    };
    let writing = write_outcomes(guard.get()?, channel, outcomes, queue, Some(handover));
    let written = state.marks_to_return.run_marked(mark, writing).await;
    let written = guard.finish(written)?;
    flag_postponed_keys(queue, channel, written.unblocked);
    if written.unblocked.postponed > 0 && written.successors.len() < outcomes.len() {
        // The other session may have committed already, and then no hint follows.
        state.poll_after(Duration::ZERO);
    }
    Ok(written)
}

/// Writes the outcomes whose rows no other session has locked.
pub(in crate::queue) async fn write_unlocked(
    queue: &PgQueue,
    connection: &mut PgConnection,
    channel: &ChannelPolicy,
    outcomes: &[&Ended<Effect>],
) -> Result<WriteResult, sqlx::Error> {
    // A migration may hold the table's own lock for a moment. The write lowers the limit for the statements after it.
    let mut transaction = connection.begin_with("begin; set local lock_timeout = '2s'").await?;
    let locked = try_lock_rows(&mut transaction, outcomes).await?;
    let free: Vec<&Ended<Effect>> =
        outcomes.iter().copied().filter(|outcome| !locked.contains(&outcome.token.as_uuid())).collect();
    let mut written = write_outcomes(&mut transaction, channel, &free, queue, None).await?;
    (written.locked, written.unblocked) = (locked, unblock(&mut transaction, &written.to_unblock).await?);
    transaction.commit().await?;
    flag_postponed_keys(queue, channel, written.unblocked);
    Ok(written)
}

fn flag_postponed_keys(queue: &PgQueue, channel: &ChannelPolicy, released: UnblockCounts) {
    if released.postponed > 0 {
        queue
            .channel_state(&channel.name)
            .with_scheduler(|scheduler, _| scheduler.channel_facts_mut().has_postponed = true);
    }
}

/// Writes the outcomes under their claim tokens, applies their effect and commits. Returns the result for each outcome,
/// and how many deliveries became claimable.
///
/// A lock timeout gives `Unrecorded`. Any other refusal of the effect, the unblocking or the commit gives
/// `EffectFailed`.
pub(in crate::queue) async fn store_with_effect(
    queue: &PgQueue,
    connection: &mut PgConnection,
    channel: &ChannelPolicy,
    outcomes: &[&Ended<Effect>],
    effect: &Effect,
) -> Result<(Vec<Settled>, usize), sqlx::Error> {
    let none_stored = |settled| (vec![settled; outcomes.len()], 0);
    let limits = if effect.is_built_in { "set local statement_timeout = '2s'" } else { EXTEND_IDLE_TIMEOUT_SQL };
    let begin = format!("begin; set local lock_timeout = '100ms'; {limits}");
    let mut transaction = connection.begin_with(AssertSqlSafe(begin)).await?;

    // Ordering keys are unblocked only after the effect, because unblocking locks their rows, for which hosts wait.
    let no_handover = None;
    let written = match write_outcomes(&mut transaction, channel, outcomes, queue, no_handover).await {
        Err(error) if is_lock_timeout(&error) => {
            transaction.rollback().await?;
            return Ok(none_stored(Settled::Unrecorded));
        }
        written => written?,
    };
    let settled: Vec<_> = outcomes.iter().map(|outcome| written.result_for(outcome)).collect();
    if settled.iter().all(|settled| *settled == Settled::LeaseLost) {
        transaction.rollback().await?;
        return Ok((settled, 0));
    }

    match apply_effect_and_commit(transaction, effect, &written).await? {
        Ok(released) => {
            flag_postponed_keys(queue, channel, released);
            Ok((settled, released.claimable))
        }
        Err(failed) if failed.database_error().is_some_and(is_lock_timeout) => Ok(none_stored(Settled::Unrecorded)),
        Err(failed) => {
            let delivery = outcomes[0].delivery;
            let channel = &channel.name;
            tracing::warn!(
                %channel,
                %delivery,
                cause = failed.describe_cause(),
                "cannot record an outcome because its effect failed"
            );
            tracing::debug!(error = ?failed, %delivery, "effect failed");
            failed_effect::store_failure(connection, &queue.replica, outcomes).await;
            Ok(none_stored(Settled::EffectFailed))
        }
    }
}

/// Applies the effect, unblocks the keys of the written outcomes, and commits. After the inner error, the transaction
/// is rolled back. The outer error is a failure of the connection.
async fn apply_effect_and_commit(
    mut transaction: PgTransaction<'_>,
    effect: &Effect,
    written: &WriteResult,
) -> Result<Result<UnblockCounts, EffectFailed>, sqlx::Error> {
    let applying = async {
        if effect.is_built_in {
            effect.apply(&mut transaction).await?;
        } else {
            apply_guarded_effect(&mut transaction, effect).await?;
        }
        Ok::<_, EffectFailed>(unblock(&mut transaction, &written.to_unblock).await?)
    };
    let released = match applying.await {
        Ok(released) => released,
        Err(failed) => {
            transaction.rollback().await?;
            return Ok(Err(failed));
        }
    };

    match transaction.commit().await {
        Ok(()) => Ok(Ok(released)),
        Err(error @ sqlx::Error::Database(_)) if !was_cut_off(&error) => Ok(Err(EffectFailed::from(error))),
        Err(error) => Err(error),
    }
}

/// Applies a host's effect, and then ends the pauses that it was allowed, because the keys are locked next.
async fn apply_guarded_effect(transaction: &mut PgConnection, effect: &Effect) -> Result<(), EffectFailed> {
    transaction_guard::open(transaction).await?;
    effect.apply(transaction).await?;
    transaction_guard::close(transaction).await??;
    let brief = format!("set local idle_in_transaction_session_timeout = {}", LONGEST_SILENCE.as_millis());
    sqlx::raw_sql(AssertSqlSafe(brief)).execute(transaction).await?;
    Ok(())
}
