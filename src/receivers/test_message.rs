//! Sends a test message through the queue, like any other delivery, and waits for the result.

use std::time::Duration;

use postrider_actors::DeliveryId;
use sqlx::{Connection, PgConnection};
use tokio::time::{Instant, sleep};

use super::{Receiver, ReceiverError, Receivers};
use crate::model::names;
use crate::queue::{self, Attempt, AttemptOutcome, OperateError, Operator, declared};

const RECHECK_DELAY: Duration = Duration::from_millis(100);

/// Records a test message for a receiver. If the receiver is held, this message alone gets one attempt, so that an
/// operator can check a repair before the backlog follows.
///
/// The message is sent even if an operator has set the hold. For a webhook customer's request, use
/// [`Customer::test`](crate::Customer::test).
///
/// # Errors
/// The channel is held, a held receiver would have to fetch the message, the channel refuses it, or the database
/// failed.
pub async fn test(
    receivers: &dyn Receivers,
    connection: &mut PgConnection,
    receiver: &Receiver,
) -> Result<DeliveryId, ReceiverError> {
    let Receiver { id, channel, url, .. } = receiver;
    let held_error = |held: &str| {
        ReceiverError::refused_with_hint(
            format!("the {held} is held, so a test message would only wait"),
            "release it first",
        )
    };

    let whole_channel = None;
    if queue::is_held(connection, channel, whole_channel).await? {
        return Err(held_error("channel"));
    }
    let is_held = queue::is_held(connection, channel, Some(id)).await?;
    let fetches_its_messages = url.is_none();
    if is_held && fetches_its_messages {
        return Err(held_error("receiver"));
    }

    let mut transaction = connection.begin().await?;
    let delivery = receivers.record_test(&mut transaction, id).await?;
    if is_held {
        queue::exempt_test_from_hold(&mut transaction, channel, id, delivery).await?;
    } else {
        // If the receiver is paused, the message goes ahead of its backlog.
        queue::make_next_probe(&mut transaction, delivery).await?;
    }
    transaction.commit().await?;
    Ok(delivery)
}

/// The result of a test message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tested {
    /// The receiver accepted it.
    Accepted,
    /// It did not arrive, and it is cancelled.
    NotAccepted {
        /// The status code or kind of error.
        error: String,
        /// The meaning of the error, if the channel declared one or a TLS error has a known cause.
        meaning: Option<String>,
    },
    /// No attempt ended in time. The message is still pending.
    NotSent,
}

/// Waits up to `timeout` for the first attempt of a test message. A deferral is the result only if no attempt follows
/// it.
///
/// # Errors
/// The database failed.
pub async fn first_attempt(
    connection: &mut PgConnection,
    delivery: DeliveryId,
    timeout: Duration,
) -> Result<Tested, sqlx::Error> {
    let deadline = Instant::now() + timeout;
    let (error, cause) = loop {
        let has_timed_out = Instant::now() >= deadline;
        match last_attempt(connection, delivery).await? {
            Some(Attempt { outcome: AttemptOutcome::Succeeded, .. }) => return Ok(Tested::Accepted),
            Some(Attempt { outcome, error, cause, .. }) if has_timed_out || outcome != AttemptOutcome::Deferred => {
                break (error.unwrap_or_default(), cause);
            }
            None if has_timed_out => return Ok(Tested::NotSent),
            _ => sleep(RECHECK_DELAY).await,
        }
    };

    // Cancel the test message, or a retry could deliver it hours later.
    if let Err(OperateError::Database(error)) =
        queue::cancel(connection, delivery, &Operator::from_static("postrider test")).await
    {
        return Err(error);
    }

    let channel = queue::get(connection, delivery).await?.map(|row| row.channel).unwrap_or_default();
    let meaning = declared::error_meanings(connection, &channel).await?.remove(&error);
    let cause =
        cause.map(|cause| if channel == names::EMAIL { cause.message_for_mail() } else { cause.message().to_owned() });
    Ok(Tested::NotAccepted { error, meaning: cause.or(meaning) })
}

/// The latest attempt that has ended.
pub(crate) async fn last_attempt(
    connection: &mut PgConnection,
    delivery: DeliveryId,
) -> Result<Option<Attempt>, sqlx::Error> {
    Ok(queue::attempt_log(connection, delivery).await?.into_iter().rfind(|attempt| attempt.ended_at.is_some()))
}
