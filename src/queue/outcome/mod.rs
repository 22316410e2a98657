//! Records outcomes after attempts have ended. An outcome with an *effect*, a channel's own writes, has a transaction of its own.
//! The other outcomes share one statement.
//!
//! If another session has locked a delivery's row, its outcome waits 100 ms at most and is then recorded later: see
//! [`locked`].

pub(super) mod effect;
mod failed_effect;
pub(super) mod history;
mod late;
pub(super) mod locked;
pub(super) mod prepare;
pub(super) mod transaction_guard;
pub(super) mod write;

use std::time::Duration;

use postrider_actors::{ChannelPolicy, ClaimToken, Ended, QueueError, Reason, Recorded, Settled, Successor, Verdict};
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use tokio::time::{Instant, timeout_at};

use crate::model::sqlstate::is_lock_timeout;
use crate::queue::PgQueue;
use crate::queue::claim::give_back::new_mark;
use crate::queue::connection::plans::Plans;
use crate::queue::connection::purpose::Use;
use crate::queue::connection::retry_on_deadlock::retry_on_deadlock;
use crate::queue::connection::silence::{ALLOW_PAUSES, LONGEST_SILENCE, was_cut_off};
use crate::queue::operate::make_due::bring_forward;
use crate::queue::ordering::unblock::{Released, unblock};
use crate::queue::outcome::effect::{Effect, EffectFailed, effect_of};
use crate::queue::outcome::late::note_late;
use crate::queue::outcome::locked::{is_locked, lock_free};
use crate::queue::outcome::write::{GoingOn, Written, write};
use crate::queue::owners::answers;
use crate::queue::scheduler::Claimed;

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
    let began = Instant::now();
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
    record_effects(recording, ended, began, &mut recorded).await?;
    queue.meters.of(&channel.name).recorded(ended, &recorded.settled);
    if ended.iter().any(|one| matches!(one.verdict, Verdict::Retry { reason: Reason::SENDER_DIED, .. })) {
        queue.returned().tell_others(&channel.name);
    }
    let noting = async {
        note_answers(recording, ended, &recorded.settled).await;
        note_late(queue, &channel.name, over, ended, &recorded.settled).await;
        end_outages(recording).await;
    };
    // The caller must learn of the recorded outcomes before its deadline.
    let _ = timeout_at(began + queue.pool.deadline() * 9 / 10, noting).await;
    let (after, successors): (Vec<_>, Vec<_>) = successors.into_iter().unzip();
    let leases = state.scheduler(|scheduler, now| {
        scheduler.end(ended, &recorded.settled, successors, lease.unwrap_or_default(), now)
    });
    Ok((recorded, after.into_iter().zip(leases).map(|(after, lease)| Successor { after, lease }).collect()))
}

/// Records the outcomes that have effects, for as long as the call has time. The caller learns nothing from a call that passes its
/// deadline or fails. So once an outcome is recorded, this returns in time and without an error, and the next call gets the rest.
async fn record_effects(
    recording: Recording<'_>,
    ended: &[Ended<Effect>],
    began: Instant,
    recorded: &mut Recorded,
) -> Result<(), QueueError> {
    let Recording { queue, channel, over, .. } = recording;
    let mut left: Vec<(usize, &Effect)> =
        (0..).zip(ended).filter_map(|(index, one)| Some((index, effect_of(one)?))).collect();
    while let Some(&(first, effect)) = left.first() {
        let group: Vec<usize> = left
            .extract_if(.., |(index, other)| *index == first || effect.runs_once_with(other))
            .map(|(index, _)| index)
            .collect();
        let outcomes: Vec<_> = group.iter().map(|index| &ended[*index]).collect();
        let writing = retry_on_deadlock(|| async {
            let mut held = queue.connection_of(&channel.name, over, Plans::EachTime).await?;
            let answer = record_with_effect(queue, held.get()?, channel, &outcomes, effect).await;
            held.end(answer)
        });
        let (settled, released) = if recorded.settled.iter().all(|settled| *settled == Settled::Unrecorded) {
            writing.await?
        } else if let Ok(Ok(written)) = timeout_at(began + queue.pool.deadline() * 3 / 4, writing).await {
            written
        } else {
            break;
        };
        recorded.released += released;
        for (index, settled) in group.into_iter().zip(settled) {
            if settled == Settled::Unrecorded {
                queue.keep_locked(channel, &ended[index]);
            }
            recorded.settled[index] = settled;
        }
        if began.elapsed() > queue.pool.deadline() / 2 {
            break;
        }
    }
    Ok(())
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
        let mut held = queue.connection_of(&channel.name, over, Plans::EachTime).await?;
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

/// Brings forward one batch of the retries whose outages have ended. Their outcomes cause the next recording, and so the next batch.
/// After an error, the retries keep their backoff.
async fn end_outages(recording: Recording<'_>) {
    let Recording { queue, channel, over, .. } = recording;
    let state = queue.channel(&channel.name);
    let outages = state.scheduler(|scheduler, _| scheduler.take_ended_outages());
    if outages.is_empty() {
        return;
    }
    let brought = retry_on_deadlock(|| async {
        let mut held = queue.connection_of(&channel.name, over, Plans::EachTime).await?;
        let answer = bring_forward(held.get()?, &channel.name, &outages).await;
        held.end(answer)
    });
    match brought.await {
        Ok(unfinished) => state.scheduler(|scheduler, now| scheduler.brought_forward(unfinished, now)),
        Err(error) => {
            tracing::debug!(error = %error, channel = %channel.name, "cannot bring the retries of an outage forward")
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
        Err(error) if is_locked(&error) => {
            let Recording { queue, channel, over, .. } = recording;
            retry_on_deadlock(|| async {
                let mut held = queue.connection_of(&channel.name, over, Plans::EachTime).await?;
                let answer = write_free(queue, held.get()?, channel, &outcomes).await;
                held.end(answer)
            })
            .await?
        }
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

/// Writes a group. Fails if a row stays locked for 100 ms.
async fn write_all(recording: Recording<'_>, outcomes: &[&Ended<Effect>]) -> Result<Written, QueueError> {
    let Recording { queue, channel, over, lease } = recording;
    let mut held = queue.connection_of(&channel.name, over, Plans::Once).await?;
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
pub(in crate::queue) async fn write_free(
    queue: &PgQueue,
    connection: &mut PgConnection,
    channel: &ChannelPolicy,
    outcomes: &[&Ended<Effect>],
) -> Result<Written, sqlx::Error> {
    // A migration may hold the table's own lock for a moment. The write lowers the limit for the statements after it.
    let mut transaction = connection.begin_with("begin; set local lock_timeout = '2s'").await?;
    let locked = lock_free(&mut transaction, outcomes).await?;
    let free: Vec<&Ended<Effect>> =
        outcomes.iter().copied().filter(|one| !locked.contains(&one.token.as_uuid())).collect();
    let mut written = write(&mut transaction, channel, &free, queue, None).await?;
    (written.locked, written.released) = (locked, unblock(&mut transaction, &written.to_unblock).await?);
    transaction.commit().await?;
    note_postponed(queue, channel, written.released);
    Ok(written)
}

fn note_postponed(queue: &PgQueue, channel: &ChannelPolicy, released: Released) {
    if released.postponed > 0 {
        queue.channel(&channel.name).scheduler(|scheduler, _| scheduler.facts().has_postponed = true);
    }
}

/// Writes the outcomes under their claim tokens, applies their effect and commits. If the server refuses something from the
/// effect on, the effect has failed, unless another session's lock is the reason. The outcomes then stay unrecorded.
/// Also returns how many deliveries became claimable.
pub(in crate::queue) async fn record_with_effect(
    queue: &PgQueue,
    connection: &mut PgConnection,
    channel: &ChannelPolicy,
    outcomes: &[&Ended<Effect>],
    effect: &Effect,
) -> Result<(Vec<Settled>, usize), sqlx::Error> {
    let all_are = |settled| Ok((vec![settled; outcomes.len()], 0));
    let limits = if effect.is_built_in { "set local statement_timeout = '2s'" } else { ALLOW_PAUSES };
    let begin = format!("begin; set local lock_timeout = '100ms'; {limits}");
    let mut transaction = connection.begin_with(AssertSqlSafe(begin)).await?;
    // The key goes on only after the effect, because hosts that record to it wait for its row.
    let written = match write(&mut transaction, channel, outcomes, queue, None).await {
        Err(error) if is_lock_timeout(&error) => {
            transaction.rollback().await?;
            return all_are(Settled::Unrecorded);
        }
        written => written?,
    };
    let settled: Vec<_> = outcomes.iter().map(|one| written.settled(one)).collect();
    if settled.iter().all(|settled| *settled == Settled::LeaseLost) {
        transaction.rollback().await?;
        return Ok((settled, 0));
    }
    let applied = async {
        if effect.is_built_in {
            effect.apply(&mut transaction).await?;
        } else {
            apply_guarded(&mut transaction, effect).await?;
        }
        Ok::<_, EffectFailed>(unblock(&mut transaction, &written.to_unblock).await?)
    };
    let committed = match applied.await {
        Ok(released) => match transaction.commit().await {
            Ok(()) => Ok(released),
            Err(error @ sqlx::Error::Database(_)) if !was_cut_off(&error) => Err(EffectFailed::from(error)),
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
            Ok((settled, released.claimable))
        }
        Err(failed) if failed.refusal().is_some_and(is_lock_timeout) => all_are(Settled::Unrecorded),
        Err(failed) => {
            let (delivery, channel) = (outcomes[0].delivery, &channel.name);
            tracing::warn!(%channel, %delivery, cause = failed.cause(), "cannot record an outcome because its effect failed");
            tracing::debug!(error = ?failed, %delivery, "effect failed");
            failed_effect::note(connection, &queue.replica, outcomes).await;
            all_are(Settled::EffectFailed)
        }
    }
}

/// Applies a host's effect, and then ends the pauses that it was allowed, because the keys are locked next.
async fn apply_guarded(transaction: &mut PgConnection, effect: &Effect) -> Result<(), EffectFailed> {
    transaction_guard::open(transaction).await?;
    effect.apply(transaction).await?;
    transaction_guard::close(transaction).await??;
    let brief = format!("set local idle_in_transaction_session_timeout = {}", LONGEST_SILENCE.as_millis());
    sqlx::raw_sql(AssertSqlSafe(brief)).execute(transaction).await?;
    Ok(())
}
