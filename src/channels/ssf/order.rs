//! The order of pushed tokens: that of commits for each account of a stream, with events about the stream itself in
//! their place among all others.

use std::time::Duration;

use postrider_actors::{Attempted, Lease, Outcome, Reason};
use sqlx::PgConnection;

use super::fan_out::StreamMessage;
use super::payload::{StoredEvent, StoredSetPayload};
use super::stream_events::{
    OTHER_EVENT_BLOCKING_WINDOW, PredecessorFilter, STATUS_EVENT_BLOCKING_WINDOW, has_pending_predecessor, wake_effect,
};
use super::stream_reader::{PushReadError, StreamReader, StreamState};
use crate::identity::directory::signals::{RiscEvent, SecurityEvent, StreamStatus};
use crate::model::delivery::NewDelivery;
use crate::model::error_kinds::EARLIER_EVENT;
use crate::model::event::RecordError;
use crate::model::retry_risks::FIND_WITH_SUCCESSOR_SQL;
use crate::queue::Effect;
use crate::queue::pooler::statement;

/// No attempt that began before a stream was paused is in flight after this time.
const MAX_ATTEMPT_DURATION: Duration = Duration::from_secs(15);

const PAUSED_REASONS: &[Reason] = &[Reason::ReceiverPaused];
const PAUSED_OR_EARLY_REASONS: &[Reason] = &[Reason::ReceiverPaused, Reason::declared(&EARLIER_EVENT)];

/// The deliveries of an event's tokens. Those about an account share an ordering key with earlier ones about it, also
/// with those that `postrider.tell_streams` records.
pub(crate) async fn build_ordered_deliveries(
    connection: &mut PgConnection,
    messages: &[StreamMessage],
) -> Result<Vec<NewDelivery>, RecordError> {
    let Some((account, _)) = messages.iter().find_map(|message| message.account.as_ref()) else {
        return messages.iter().map(StreamMessage::to_delivery).collect();
    };
    let keys: Vec<String> = statement::query_scalar(
        "select postrider.key_of_subject(stream => t.stream, account => $1, sub => t.sub)
           from unnest($2::text[], $3::text[]) with ordinality as t (stream, sub, nth)
          order by t.nth",
    )
    .bind(account.to_string())
    .bind(messages.iter().map(|message| message.stream.to_string()).collect::<Vec<_>>())
    .bind(messages.iter().map(|message| message.account.as_ref().map(|(_, sub)| sub.as_str())).collect::<Vec<_>>())
    .fetch_all(connection)
    .await?;
    messages.iter().zip(keys).map(|(message, key)| Ok(message.to_delivery()?.ordered_by(key)?)).collect()
}

/// Decides whether a delivery must wait or end, because of its stream's status or of other events. Returns `None` if
/// it can be sent now.
pub(super) async fn defer_or_cancel_if_blocked(
    reader: &StreamReader,
    lease: &Lease,
    set: &StoredSetPayload,
    state: &StreamState,
) -> Result<Option<Attempted<Effect>>, PushReadError> {
    let status = state.stream.status;
    let is_status_event = set.event.is_status_event();
    match status {
        StreamStatus::Paused if !is_status_event => {
            let wait = recheck_delay(lease, Duration::from_secs(30), Duration::from_secs(600));
            return Ok(Some(Outcome::Deferred { reason: Reason::ReceiverPaused, wait }.into()));
        }
        StreamStatus::Disabled if !is_status_event => {
            return Ok(Some(Outcome::Cancelled { reason: Reason::ReceiverDisabled }.into()));
        }
        _ => {}
    }

    if is_replaced(reader, lease, set).await? {
        return Ok(Some(Outcome::Cancelled { reason: Reason::Superseded }.into()));
    }

    let owner = &lease.delivery.owner;
    let id = lease.delivery.id;
    let must_wait = if set.is_about_stream() {
        let blocking_window = if is_status_event { STATUS_EVENT_BLOCKING_WINDOW } else { OTHER_EVENT_BLOCKING_WINDOW };
        let max_wait = blocking_window / 2;
        let predecessors = match status {
            StreamStatus::Enabled if lease.age < max_wait => PredecessorFilter::Sendable,
            // A pause holds all other events back, so its status event would come too late if it waited for them.
            StreamStatus::Paused | StreamStatus::Disabled if lease.age < MAX_ATTEMPT_DURATION => {
                PredecessorFilter::InFlight
            }
            _ => PredecessorFilter::StatusOnly,
        };
        reader.read_alone(async |connection| has_pending_predecessor(connection, owner, id, predecessors).await).await?
    } else {
        state.behind_stream_event.contains(&id.as_uuid())
    };
    if !must_wait {
        return Ok(None);
    }

    let wait = recheck_delay(lease, Duration::from_millis(250), Duration::from_secs(30));
    let outcome = Outcome::Deferred { reason: Reason::declared(&EARLIER_EVENT), wait };
    // After a pause, the deliveries that it held back go before the status event that reports its end.
    let effect = set.is_about_stream().then(|| wake_effect(owner, PAUSED_REASONS));
    Ok(Some(Attempted { outcome, effect }))
}

/// Whether an operator has retried a token about an account's state, and that state has changed again. The token has
/// left its key, so it would arrive last and undo the change. A plan sees only the changes from before it was made.
async fn is_replaced(reader: &StreamReader, lease: &Lease, set: &StoredSetPayload) -> Result<bool, PushReadError> {
    let is_account_state = matches!(
        set.event,
        StoredEvent::Risc(RiscEvent::AccountEnabled) | StoredEvent::WithClaims(SecurityEvent::AccountDisabled { .. })
    );
    if !is_account_state || lease.delivery.ordering_key.is_some() {
        return Ok(false);
    }

    let has_successor = reader.read_alone(async |connection| {
        let find = sqlx::query(FIND_WITH_SUCCESSOR_SQL).bind([lease.delivery.id.as_uuid()]).persistent(false);
        Ok(find.fetch_optional(connection).await?.is_some())
    });
    has_successor.await
}

/// Adds its effect on the order to the outcome of a send: the end of a stream event wakes the deliveries that waited
/// for it.
pub(crate) fn with_ordering_effect(lease: &Lease, set: &StoredSetPayload, outcome: Outcome) -> Attempted<Effect> {
    let has_ended = !matches!(outcome, Outcome::Retry { .. } | Outcome::Deferred { .. });
    let effect =
        (has_ended && set.is_about_stream()).then(|| wake_effect(&lease.delivery.owner, PAUSED_OR_EARLY_REASONS));
    Attempted { outcome, effect }
}

/// The wait before a deferred delivery looks at its stream again. It grows with the delivery's age, so that many
/// deliveries can wait for long at little cost.
fn recheck_delay(lease: &Lease, min: Duration, max: Duration) -> Duration {
    (lease.age / 4).clamp(min, max)
}
