//! Sends a test message to a receiver, and shows its result on the receiver's page.

use std::time::Duration;

use postrider_actors::DeliveryId;
use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};
use tokio::time::{Instant, sleep};

use super::context::ActionRequest;
use super::problem::PageError;
use super::receiver::kind_for_channel;
use crate::model::diagnosis::{describe_test_error, how_to_read_refusal, to_sentence};
use crate::queue::{self, Attempt, AttemptOutcome};
use crate::receivers::{self, Receiver, Receivers, last_attempt};

/// Longer than an attempt takes by default, and shorter than the time limit of a request.
const FIRST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(12);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Records the message with its author, and waits for its first attempt. A message that is not accepted is cancelled.
pub(super) async fn send(
    request: &ActionRequest,
    kind: &dyn Receivers,
    receiver: &Receiver,
) -> Result<DeliveryId, PageError> {
    let deadline = Instant::now() + FIRST_ATTEMPT_TIMEOUT;
    let channel = receiver.channel.as_str();

    let mut connection = request.context.connection().await?;
    let mut transaction = connection.begin().await?;
    let delivery = receivers::test(kind, &mut transaction, receiver).await?;
    let noun = kind_for_channel(channel).map(|kind| kind.noun);
    let action = json!({ "receiver": noun, "owner": receiver.id, "by": request.operator().name() });
    queue::log_action(&mut transaction, "receiver_tested", &action).await?;
    let is_served = queue::replicas(&mut transaction).await?.why_unserved(channel).is_none();
    transaction.commit().await?;

    // Wait without a connection, so that slow receivers cannot use up the pool.
    drop(connection);

    let can_be_attempted = is_served && receiver.url.is_some();
    while can_be_attempted && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        let mut connection = request.context.connection().await?;
        // The message is committed, so these statements must not give `PageError::Locked`, which repeats the request.
        let attempt = last_attempt(&mut connection, delivery).await.map_err(PageError::Database)?;
        if attempt.is_some_and(|last| last.outcome != AttemptOutcome::Deferred) {
            cancel_unless_accepted(&mut connection, delivery).await.map_err(PageError::Database)?;
            break;
        }
    }
    Ok(delivery)
}

/// For a test message whose attempt has ended. `first_attempt` then has nothing to wait for, and cancels a refused one.
async fn cancel_unless_accepted(connection: &mut PgConnection, delivery: DeliveryId) -> Result<(), sqlx::Error> {
    receivers::first_attempt(connection, delivery, Duration::ZERO).await?;
    Ok(())
}

/// The result of a test message to `owner`. It is null if the delivery is another owner's, or was deleted.
pub(super) async fn result_view(
    connection: &mut PgConnection,
    delivery: DeliveryId,
    owner: &str,
) -> Result<Value, PageError> {
    let Some(row) = queue::get(connection, delivery).await?.filter(|row| row.owner == owner) else {
        return Ok(Value::Null);
    };

    let (mark, message) = match last_attempt(connection, delivery).await? {
        Some(Attempt { outcome: AttemptOutcome::Succeeded, .. }) => {
            ("succeeded", "The receiver accepted the test message.".to_owned())
        }
        Some(Attempt { outcome, error: Some(error), cause, .. }) => {
            let declared = queue::declared::error_meanings(connection, &row.channel).await?.remove(&error);
            let meaning = cause.map(|fault| fault.message().to_owned()).or(declared);
            let (mark, what) = match outcome {
                AttemptOutcome::Deferred => ("pending", "waits"),
                _ => ("failed", "was not accepted"),
            };
            let meaning = meaning.unwrap_or_else(|| describe_test_error(&row.channel, &error));
            let mut sentences = vec![format!("The test message {what}: {meaning}.")];
            sentences.extend(how_to_read_refusal(&row.channel, &error).map(to_sentence));
            (mark, sentences.join(" "))
        }
        _ => ("pending", "The test message has no result yet.".to_owned()),
    };
    Ok(json!({ "id": delivery.to_string(), "mark": mark, "words": message }))
}
