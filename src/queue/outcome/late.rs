//! Notes how the last attempt of a cancelled delivery ended. An operator may cancel while the receiver is still
//! answering: the delivery stays cancelled, but its history says whether the message arrived.

use postrider_actors::{ChannelName, Ended, QueueError, Settled, Verdict};

use crate::queue::PgQueue;
use crate::queue::connection::plans::PlanCacheMode;
use crate::queue::connection::purpose::ConnectionUse;
use crate::queue::outcome::effect::Effect;
use crate::queue::outcome::write::{outcome_columns, receipt_columns};
use crate::queue::sql::last_attempt;

/// Notes the outcomes that came too late. Nothing depends on them, so an error is only logged.
pub(super) async fn store_late_outcomes(
    queue: &PgQueue,
    channel: &ChannelName,
    usage: ConnectionUse,
    ended: &[Ended<Effect>],
    settled: &[Settled],
) {
    let lost = ended.iter().zip(settled).filter(|(_, settled)| **settled == Settled::LeaseLost);
    // A deferral was no attempt.
    let mut late: Vec<_> =
        lost.map(|(outcome, _)| outcome).filter(|outcome| !matches!(outcome.verdict, Verdict::Defer { .. })).collect();
    // Rows are locked in the order of their ids, as outcomes lock them.
    late.sort_unstable_by_key(|outcome| outcome.delivery);
    if !late.is_empty()
        && let Err(error) = append_to_history(queue, channel, usage, &late).await
    {
        tracing::debug!(%error, %channel, "cannot note how the attempts of cancelled deliveries ended");
    }
}

/// Adds each outcome to its delivery's history, if the delivery is cancelled and the attempt has no entry yet.
async fn append_to_history(
    queue: &PgQueue,
    channel: &ChannelName,
    usage: ConnectionUse,
    late: &[&Ended<Effect>],
) -> Result<(), QueueError> {
    let (ids, outcome_names, errors, took, codes) = outcome_columns(late);
    let (relays, provider_message_ids) = receipt_columns(late);
    let attempts: Vec<i32> = late.iter().map(|outcome| i32::try_from(outcome.attempt).unwrap_or(i32::MAX)).collect();

    let mut guard = queue.acquire_for_channel(channel, usage, PlanCacheMode::Custom).await?;
    let written = sqlx::query(concat! {
        "update postrider.deliveries d
            set history = postrider.with_attempt(
                    history => d.history, attempt => o.attempt, took => o.took, outcome => o.outcome, replica => $9,
                    error => o.error, code => o.code),
                success_code = case when o.error is null then o.code end,
                relay = o.relay,
                -- The id would lead from an erased delivery to its recipient.
                provider_message_id = case when d.destination <> 'erased' then o.provider_message_id end
           from unnest($1::uuid[], $2::integer[], $3::integer[], $4::text[], $5::text[], $6::smallint[],
                       $7::text[], $8::text[])
                as o (id, attempt, took, outcome, error, code, relay, provider_message_id)
          -- Planner hint: unlike a plain `=`, the array allows only a look-up for each outcome.
          where d.id = any (array[o.id]) and d.status = 'cancelled' and d.attempt = o.attempt
            -- The attempt has no entry yet. One that was deferred shares its number with the next.
            and (d.history is null
                 or ", last_attempt!(number), "::integer < o.attempt
                 or ", last_attempt!(outcome), " = 'deferred')"
    })
    .bind(ids)
    .bind(attempts)
    .bind(took)
    .bind(outcome_names)
    .bind(errors)
    .bind(codes)
    .bind(relays)
    .bind(provider_message_ids)
    .bind(&*queue.replica)
    .execute(guard.get()?)
    .await;
    guard.finish(written).map(drop)
}
