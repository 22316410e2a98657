//! Records outcomes after attempts have ended. An outcome with an *effect*, a channel's own writes, has a transaction of its own.
//! The other outcomes share one statement.
//!
//! If another session has locked a delivery's row, its outcome waits 100 ms at most and is then recorded later: see
//! [`locked`].

pub(super) mod effect;
pub(super) mod history;
mod late;
pub(super) mod locked;
pub(super) mod prepare;
pub(super) mod transaction_guard;
pub(super) mod write;

use std::time::Duration;

use postrider_actors::{ChannelPolicy, ClaimToken, Ended, QueueError, Reason, Recorded, Settled, Successor, Verdict};
use sqlx::{Connection, PgConnection};

use crate::queue::PgQueue;
use crate::queue::claim::give_back::new_mark;
use crate::queue::connection::by_channel::Use;
use crate::queue::connection::plans::Plans;
use crate::queue::connection::retry_on_deadlock::retry_on_deadlock;
use crate::queue::ordering::unblock::{Released, unblock};
use crate::queue::outcome::effect::{Effect, EffectFailed, effect_of};
use crate::queue::outcome::late::note_late;
use crate::queue::outcome::locked::{is_locked, lock_free};
use crate::queue::outcome::write::{GoingOn, Written, write};
use crate::queue::owners::answers;
use crate::queue::scheduler::Claimed;

/// The longest wait for a delivery's row.
const LOCK_TIMEOUT: &str = "set local lock_timeout = '100ms'";

/// The parameters of a recording.
#[derive(Clone, Copy)]
pub(in crate::queue) struct Recording<'a> {
    pub(in crate::queue) queue: &'a PgQueue,
    pub(in crate::queue) channel: &'a ChannelPolicy,
    /// The connection that it uses.
    pub(in crate::queue) over: Use,
    /// The lease of successors, if keys may hand over.
    pub(in crate::queue) lease: Option<Duration>,
}

pub(in crate::queue) async fn record(
    recording: Recording<'_>,
    ended: &[Ended<Effect>],
) -> Result<(Recorded, Vec<Successor>), QueueError> {
    let Recording { queue, channel, over, .. } = recording;
    let mut recorded = Recorded { settled: vec![Settled::Unrecorded; ended.len()], released: 0 };
    let mut plain: Vec<usize> = (0..ended.len()).filter(|index| effect_of(&ended[*index]).is_none()).collect();
    // Rows are locked in the order of their ids, whatever order the outcomes came in.
    plain.sort_unstable_by_key(|index| ended[*index].delivery);
    // Effects can take until the call's deadline, and the leases of successors would be lost with the call.
    // An owner is paused or held only after the outcomes are written, which is too late for successors.
    let state = queue.channel(&channel.name);
    let holds = state.policy.limits.hold_after.is_some();
    let may_pause = |one: &Ended<Effect>| matches!(one.verdict, Verdict::Retry { owner_waits, .. } if holds || owner_waits.is_some());
    let lease = recording.lease.filter(|_| plain.len() == ended.len() && !ended.iter().any(may_pause));
    let successors = record_group(Recording { lease, ..recording }, ended, &plain, &mut recorded).await?;
    for (index, one) in ended.iter().enumerate() {
        if let Some(effect) = effect_of(one) {
            let recording = || async {
                let mut held = queue.kept(&channel.name, over, Plans::EachTime).await?;
                let answer = record_with_effect(queue, held.get()?, channel, one, effect).await;
                held.end(answer)
            };
            match retry_on_deadlock(recording).await {
                Ok(WithEffect::Settled(settled, released)) => {
                    recorded.settled[index] = settled;
                    recorded.released += released;
                }
                Ok(WithEffect::Locked) => queue.keep_locked(channel, one),
                // Outcomes that are recorded must not be reported as failed. The others stay unrecorded.
                Err(_) if recorded.settled.iter().any(|settled| *settled != Settled::Unrecorded) => break,
                Err(error) => return Err(error),
            }
        }
    }
    queue.meters.of(&channel.name).recorded(ended, &recorded.settled);
    if ended.iter().any(|one| matches!(one.verdict, Verdict::Retry { reason: Reason::SENDER_DIED, .. })) {
        queue.returned().tell_others(&channel.name);
    }
    note_answers(recording, ended, &recorded.settled).await;
    note_late(queue, &channel.name, over, ended, &recorded.settled).await;
    let (after, successors): (Vec<_>, Vec<_>) = successors.into_iter().unzip();
    let leases = state.scheduler(|scheduler, now| {
        scheduler.end(ended, &recorded.settled, successors, lease.unwrap_or_default(), now)
    });
    Ok((recorded, after.into_iter().zip(leases).map(|(after, lease)| Successor { after, lease }).collect()))
}

/// Notes what the answers say about their receivers. The outcomes are recorded already, so an error is only logged.
async fn note_answers(recording: Recording<'_>, ended: &[Ended<Effect>], settled: &[Settled]) {
    let Recording { queue, channel, over, .. } = recording;
    let state = queue.channel(&channel.name);
    let heard = state.scheduler(|scheduler, now| scheduler.hear(ended, settled, now));
    if heard.is_empty() {
        return;
    }
    let noted = retry_on_deadlock(|| async {
        let mut held = queue.kept(&channel.name, over, Plans::EachTime).await?;
        let answer = answers::note_answers(held.get()?, channel, &heard, state.policy.limits.hold_after).await;
        held.end(answer)
    });
    match noted.await {
        Ok(has_lanes) => state.scheduler(|scheduler, _| scheduler.facts().has_lanes |= has_lanes),
        Err(error) => {
            tracing::debug!(error = %error, channel = %channel.name, "cannot pause or resume receivers")
        }
    }
}

/// Records a group of outcomes. If the server refuses the group, each is recorded alone, so that one cannot hold up the
/// others.
async fn record_group(
    recording: Recording<'_>,
    ended: &[Ended<Effect>],
    group: &[usize],
    recorded: &mut Recorded,
) -> Result<Vec<(ClaimToken, Claimed)>, QueueError> {
    if group.is_empty() {
        return Ok(Vec::new());
    }
    match record_plain(recording, ended, group, recorded).await {
        Err(error @ QueueError::Refused { .. }) if group.len() > 1 && !is_locked(&error) => {
            for index in group {
                record_plain(Recording { lease: None, ..recording }, ended, &[*index], recorded).await?;
            }
            Ok(Vec::new())
        }
        done => done,
    }
}

async fn record_plain(
    recording: Recording<'_>,
    ended: &[Ended<Effect>],
    group: &[usize],
    recorded: &mut Recorded,
) -> Result<Vec<(ClaimToken, Claimed)>, QueueError> {
    let outcomes: Vec<&Ended<Effect>> = group.iter().map(|index| &ended[*index]).collect();
    let written = match retry_on_deadlock(|| write_all(recording, &outcomes)).await {
        Err(error) if is_locked(&error) => retry_on_deadlock(|| write_free(recording, &outcomes)).await?,
        written => written?,
    };
    for index in group {
        let settled = written.settled(&ended[*index]);
        if settled == Settled::Unrecorded {
            recording.queue.keep_locked(recording.channel, &ended[*index]);
        }
        recorded.settled[*index] = settled;
    }
    recorded.released += written.released.claimable;
    Ok(written.successors)
}

/// Writes a group. Fails if a row stays locked for longer than the session's `lock_timeout` allows.
async fn write_all(recording: Recording<'_>, outcomes: &[&Ended<Effect>]) -> Result<Written, QueueError> {
    let Recording { queue, channel, over, lease } = recording;
    let mut held = queue.kept(&channel.name, over, Plans::Once).await?;
    let state = queue.channel(&channel.name);
    let limits = state.policy.limits;
    let owners = outcomes.iter().filter(|one| one.ordered).map(|one| one.owner.as_str());
    let mark = new_mark();
    let going_on = GoingOn {
        mark,
        // Only claims count rates.
        lease: lease.filter(|_| limits.owner_per_second.is_none() && limits.channel_per_second.is_none()),
        is_counted: limits.owner_in_flight.is_some(),
        yielding: state.scheduler(|scheduler, _| owners.filter(|one| scheduler.must_yield(one)).collect()),
    };
    let writing = write(held.get()?, channel, outcomes, queue, Some(going_on));
    let written = state.unanswered.marked(mark, writing).await;
    let written = held.end(written)?;
    note_postponed(queue, channel, written.released);
    if written.released.postponed > 0 && written.successors.len() < outcomes.len() {
        // The other session may have committed already, and then no hint follows.
        state.look_in(Duration::ZERO);
    }
    Ok(written)
}

/// Writes the outcomes whose rows no other session has locked.
async fn write_free(recording: Recording<'_>, outcomes: &[&Ended<Effect>]) -> Result<Written, QueueError> {
    let Recording { queue, channel, over, .. } = recording;
    let mut held = queue.kept(&channel.name, over, Plans::EachTime).await?;
    let connection = held.get()?;
    let answer = async {
        let mut transaction = connection.begin().await?;
        // Applies only to the table's own lock, which a migration may hold for a moment.
        sqlx::raw_sql("set local lock_timeout = '2s'").execute(&mut *transaction).await?;
        let written = write_free_within(queue, &mut transaction, channel, outcomes).await?;
        transaction.commit().await?;
        Ok(written)
    };
    let answer = answer.await;
    held.end(answer)
}

/// Does the same in the caller's transaction.
pub(in crate::queue) async fn write_free_within(
    queue: &PgQueue,
    transaction: &mut PgConnection,
    channel: &ChannelPolicy,
    outcomes: &[&Ended<Effect>],
) -> Result<Written, sqlx::Error> {
    let locked = lock_free(&mut *transaction, outcomes).await?;
    let free: Vec<&Ended<Effect>> =
        outcomes.iter().copied().filter(|one| !locked.contains(&one.token.as_uuid())).collect();
    let mut written = write(&mut *transaction, channel, &free, queue, None).await?;
    (written.locked, written.released) = (locked, unblock(transaction, &written.to_unblock).await?);
    note_postponed(queue, channel, written.released);
    Ok(written)
}

fn note_postponed(queue: &PgQueue, channel: &ChannelPolicy, released: Released) {
    if released.postponed > 0 {
        queue.channel(&channel.name).scheduler(|scheduler, _| scheduler.facts().has_postponed = true);
    }
}

/// The result for an outcome with an effect.
#[derive(Debug)]
pub(in crate::queue) enum WithEffect {
    /// It is settled. The number says how many deliveries became claimable.
    Settled(Settled, usize),
    /// Nothing was written, because another session has locked the delivery's row or one that the effect writes to.
    Locked,
}

/// Writes the outcome under its claim token, applies the effect and commits. If the server refuses something from the
/// effect on, the effect has failed, unless another session's lock is the reason.
pub(in crate::queue) async fn record_with_effect(
    queue: &PgQueue,
    connection: &mut PgConnection,
    channel: &ChannelPolicy,
    one: &Ended<Effect>,
    effect: &Effect,
) -> Result<WithEffect, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    sqlx::raw_sql(LOCK_TIMEOUT).execute(&mut *transaction).await?;
    // The key goes on only after the effect, because hosts that record to it wait for its row.
    let written = match write(&mut transaction, channel, &[one], queue, None).await {
        Err(error) if is_lock_timeout(&error) => {
            transaction.rollback().await?;
            return Ok(WithEffect::Locked);
        }
        written => written?,
    };
    let settled = written.settled(one);
    if settled == Settled::LeaseLost {
        transaction.rollback().await?;
        return Ok(WithEffect::Settled(settled, 0));
    }
    let applied = async {
        transaction_guard::open(&mut transaction).await?;
        effect.apply(&mut transaction).await?;
        transaction_guard::close(&mut transaction).await??;
        Ok::<_, EffectFailed>(unblock(&mut transaction, &written.to_unblock).await?)
    };
    let committed = match applied.await {
        Ok(released) => match transaction.commit().await {
            Ok(()) => Ok(released),
            Err(error @ sqlx::Error::Database(_)) => Err(EffectFailed::from(error)),
            Err(error) => return Err(error),
        },
        Err(failed) => {
            transaction.rollback().await?;
            Err(failed)
        }
    };
    match committed {
        Ok(released) => {
            note_postponed(queue, channel, released);
            Ok(WithEffect::Settled(settled, released.claimable))
        }
        Err(failed) if failed.refusal().is_some_and(is_lock_timeout) => Ok(WithEffect::Locked),
        Err(failed) => {
            let (delivery, channel) = (one.delivery, &channel.name);
            tracing::warn!(%channel, %delivery, cause = failed.cause(), "cannot record an outcome because its effect failed");
            tracing::debug!(error = ?failed, %delivery, "effect failed");
            Ok(WithEffect::Settled(Settled::EffectFailed, 0))
        }
    }
}

/// Whether another session held a lock for longer than this one waits (55P03).
pub(in crate::queue) fn is_lock_timeout(error: &sqlx::Error) -> bool {
    error.as_database_error().is_some_and(|database| database.code().as_deref() == Some("55P03"))
}
