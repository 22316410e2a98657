//! Notes how the last attempt of a cancelled delivery ended. An operator may cancel while the receiver is still
//! answering: the delivery stays cancelled, but its history says whether the message arrived.

use postrider_actors::{ChannelName, DeliveryId, Ended, QueueError, Settled, Verdict};

use crate::queue::PgQueue;
use crate::queue::connection::by_channel::Use;
use crate::queue::connection::plans::Plans;
use crate::queue::outcome::effect::{Effect, code_of};

/// Notes the outcomes that came too late. Nothing depends on them, so an error is only logged.
pub(super) async fn note_late(
    queue: &PgQueue,
    channel: &ChannelName,
    over: Use,
    ended: &[Ended<Effect>],
    settled: &[Settled],
) {
    let lost = ended.iter().zip(settled).filter(|(_, settled)| **settled == Settled::LeaseLost);
    // A deferral was no attempt.
    let mut late: Vec<_> =
        lost.map(|(one, _)| one).filter(|one| !matches!(one.verdict, Verdict::Defer { .. })).collect();
    // Rows are locked in the order of their ids, as outcomes lock them.
    late.sort_unstable_by_key(|one| one.delivery);
    if !late.is_empty()
        && let Err(error) = write(queue, channel, over, &late).await
    {
        tracing::debug!(%error, %channel, "cannot note how the attempts of cancelled deliveries ended");
    }
}

async fn write(queue: &PgQueue, channel: &ChannelName, over: Use, late: &[&Ended<Effect>]) -> Result<(), QueueError> {
    let (outcomes, errors): (Vec<&str>, Vec<Option<String>>) = late.iter().map(|one| told(&one.verdict)).unzip();
    let took = late.iter().map(|one| one.timing.sent_in.unwrap_or_default().as_millis());
    let mut held = queue.kept(channel, over, Plans::EachTime).await?;
    let written = sqlx::query(
        "update postrider.deliveries d
            set history = (array_append(d.history, concat_ws(' ', o.attempt, (extract(epoch from statement_timestamp()) * 1000)::bigint,
                              o.took, o.outcome, $6::text, o.error,
                              case when o.error is not null then o.code end)))[greatest(1, cardinality(d.history) - 18):],
                success_code = case when o.error is null then o.code end
           from unnest($1::uuid[], $2::integer[], $3::bigint[], $4::text[], $5::text[], $7::smallint[])
                as o (id, attempt, took, outcome, error, code)
          where d.id = any (array[o.id]) and d.status = 'cancelled' and d.attempt = o.attempt
            -- The attempt has no entry yet. One that was deferred shares its number with the next.
            and (d.history is null
                 or split_part(d.history[cardinality(d.history)], ' ', 1)::integer < o.attempt
                 or split_part(d.history[cardinality(d.history)], ' ', 4) = 'deferred')",
    )
    .bind(late.iter().map(|one| DeliveryId::as_uuid(one.delivery)).collect::<Vec<_>>())
    .bind(late.iter().map(|one| i32::try_from(one.attempt).unwrap_or(i32::MAX)).collect::<Vec<_>>())
    .bind(took.map(|millis| i64::try_from(millis).unwrap_or(i64::MAX)).collect::<Vec<_>>())
    .bind(outcomes)
    .bind(errors)
    .bind(&*queue.replica)
    .bind(late.iter().map(|one| code_of(one)).collect::<Vec<_>>())
    .execute(held.get()?)
    .await;
    held.end(written).map(drop)
}

/// The word and the error of the history for a verdict.
fn told(verdict: &Verdict) -> (&'static str, Option<String>) {
    let (word, reason) = match verdict {
        Verdict::Succeeded => return ("succeeded", None),
        Verdict::Failed { reason } | Verdict::Cancelled { reason } => ("failed", reason),
        Verdict::Retry { reason, .. } => ("retried", reason),
        Verdict::Defer { reason, .. } => ("deferred", reason),
    };
    (word, Some(reason.to_string()))
}
