//! The order of pushed tokens: that of commits for each account of a stream, with events about the stream itself in their
//! place among all others.

use std::time::Duration;

use postrider_actors::{Attempted, ErrorKind, Lease, Outcome, Reason};
use sqlx::PgConnection;

use super::fan_out::StreamMessage;
use super::payload::StoredSet;
use super::stream_events::{Earlier, OTHERS_HOLD_UP, STATUS_HOLDS_UP, follows_stream_event, is_preceded, waking};
use crate::identity::directory::signals::StreamStatus;
use crate::model::delivery::NewDelivery;
use crate::model::event::RecordError;
use crate::queue::pooler::statement;
use crate::queue::{Effect, detach_from_ordering_key};

/// A delivery whose turn has not come waits with this error.
pub(crate) const EARLIER_EVENT: ErrorKind =
    ErrorKind::new("earlier_event", "an event that was recorded earlier must reach the receiver first");

/// No attempt that began before a stream was paused is under way after this time.
const LONGEST_ATTEMPT: Duration = Duration::from_secs(15);

const PAUSED: &[Reason] = &[Reason::ReceiverPaused];
const PAUSED_OR_EARLY: &[Reason] = &[Reason::ReceiverPaused, Reason::declared(&EARLIER_EVENT)];

/// The deliveries of an event's tokens. Those about an account share an ordering key with earlier ones about it, also with
/// those that `postrider.tell_streams` records.
pub(crate) async fn in_order(
    connection: &mut PgConnection,
    told: &[StreamMessage],
) -> Result<Vec<NewDelivery>, RecordError> {
    let Some((account, _)) = told.iter().find_map(|told| told.account.as_ref()) else {
        return told.iter().map(StreamMessage::delivery).collect();
    };
    let keys: Vec<String> = statement::query_scalar(
        "select postrider.key_of_subject(stream => t.stream, account => $1, sub => t.sub)
           from unnest($2::text[], $3::text[]) with ordinality as t (stream, sub, nth)
          order by t.nth",
    )
    .bind(account.to_string())
    .bind(told.iter().map(|told| told.stream.to_string()).collect::<Vec<_>>())
    .bind(told.iter().map(|told| told.account.as_ref().map(|(_, sub)| sub.as_str())).collect::<Vec<_>>())
    .fetch_all(connection)
    .await?;
    told.iter().zip(keys).map(|(told, key)| Ok(told.delivery()?.ordered_by(key)?)).collect()
}

/// Decides whether a delivery must wait or end, because of its stream's status or of earlier events. Returns `None` if it
/// can be sent now.
pub(crate) async fn unsent(
    connection: &mut PgConnection,
    lease: &Lease,
    set: &StoredSet,
    status: StreamStatus,
) -> Result<Option<Attempted<Effect>>, sqlx::Error> {
    let tells_of_status = set.event.tells_of_status();
    match status {
        StreamStatus::Paused if !tells_of_status => {
            let wait = look_again(lease, Duration::from_secs(30), Duration::from_secs(600));
            return Ok(Some(Outcome::Deferred { reason: Reason::ReceiverPaused, wait }.into()));
        }
        StreamStatus::Disabled if !tells_of_status => {
            return Ok(Some(Outcome::Cancelled { reason: Reason::ReceiverDisabled }.into()));
        }
        _ => {}
    }
    let (owner, id) = (&lease.delivery.owner, lease.delivery.id);
    let is_early = if set.is_about_stream() {
        let waits_for = if tells_of_status { STATUS_HOLDS_UP } else { OTHERS_HOLD_UP } / 2;
        let earlier = match status {
            StreamStatus::Enabled if lease.age < waits_for => Earlier::Sendable,
            // A pause holds all others back, so the news of it would come too late if it waited for them.
            StreamStatus::Paused | StreamStatus::Disabled if lease.age < LONGEST_ATTEMPT => Earlier::UnderWay,
            _ => Earlier::Status,
        };
        is_preceded(connection, owner, id, earlier).await?
    } else {
        follows_stream_event(connection, owner, id).await?
    };
    if !is_early {
        return Ok(None);
    }
    let wait = look_again(lease, Duration::from_millis(250), Duration::from_secs(30));
    let outcome = Outcome::Deferred { reason: Reason::declared(&EARLIER_EVENT), wait };
    // After a pause, the deliveries that it held back go before the news of its end.
    let effect = set.is_about_stream().then(|| waking(owner, PAUSED));
    Ok(Some(Attempted { outcome, effect }))
}

/// Adds its effect on the order to the outcome of a send. The end of a stream event wakes the deliveries that waited for it.
/// A refusal ends only its own event, because the account's later revocations must still arrive.
pub(crate) fn sent(lease: &Lease, set: &StoredSet, outcome: Outcome) -> Attempted<Effect> {
    let id = lease.delivery.id;
    let effect = match outcome {
        Outcome::Retry { .. } | Outcome::Deferred { .. } => None,
        _ if set.is_about_stream() => Some(waking(&lease.delivery.owner, PAUSED_OR_EARLY)),
        // The receiver was not asked, and later events have the same destination.
        Outcome::Failed { reason: Reason::RefusedDestination } => None,
        Outcome::Failed { .. } => Some(Effect::built_in(move |connection| {
            Box::pin(async move { Ok(detach_from_ordering_key(connection, id).await?) })
        })),
        _ => None,
    };
    Attempted { outcome, effect }
}

/// The wait before a deferred delivery looks at its stream again. It grows with the delivery's age, so that many deliveries
/// can wait for long at little cost.
fn look_again(lease: &Lease, least: Duration, most: Duration) -> Duration {
    (lease.age / 4).clamp(least, most)
}
