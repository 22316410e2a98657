//! Records a caller's test message, and waits for its result after the commit.

use std::time::Duration;

use postrider_actors::DeliveryId;
use serde_json::json;
use sqlx::PgConnection;
use tokio::time::{Instant, sleep};

use super::caller::Caller;
use super::checks;
use super::error::ActionError;
use super::kind::ManagedKind;
use super::receivers::VisibleReceiver;
use crate::model::cause::ErrorCause;
use crate::model::diagnosis::{describe_for_customer, describe_test_error};
use crate::queue::{self, AttemptOutcome, log_action};
use crate::receivers::{self, Tested};

/// Longer than an attempt takes by default.
const TEST_TIMEOUT: Duration = Duration::from_secs(15);
const TEST_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A test message in a transaction that the interface still has to commit.
pub(crate) struct RecordedTest {
    pub(crate) delivery: DeliveryId,
    channel: String,
    /// False if no replica sends in its channel, or if the receiver must fetch it.
    expects_attempt: bool,
}

pub(crate) async fn record<K: ManagedKind>(
    caller: &Caller,
    transaction: &mut PgConnection,
    receiver: &VisibleReceiver,
) -> Result<RecordedTest, ActionError> {
    // An operator may hold an endpoint to protect the server that its URL names.
    checks::check_no_operator_hold(caller, transaction, receiver).await?;
    let delivery =
        receivers::test(&K::default(), transaction, receiver).await.map_err(ActionError::from_refused_state)?;
    let action = json!({ "receiver": K::NOUN, "owner": receiver.id, "by": caller.author().name() });
    log_action(transaction, "receiver_tested", &action).await?;
    let is_served = queue::replicas(transaction).await?.why_unserved(receiver.channel.as_str()).is_none();
    let channel = receiver.channel.as_str().to_owned();
    Ok(RecordedTest { delivery, channel, expects_attempt: is_served && receiver.url.is_some() })
}

impl RecordedTest {
    /// Waits for the first attempt, and cancels a message that was not accepted. Call it after the commit. An error
    /// always comes with its meaning.
    pub(crate) async fn result(&self, caller: &Caller) -> Result<Tested, ActionError> {
        if !self.expects_attempt {
            return Ok(Tested::NotSent);
        }
        let (mut tested, cause) =
            self.wait_for_first_attempt(caller).await.map_err(|_| ActionError::TestResultUnknown)?;
        if let Tested::NotAccepted { error, meaning } = &mut tested {
            let for_customer = caller.customer().and_then(|_| describe_for_customer(error, cause));
            let known = for_customer.or(meaning.take());
            *meaning = Some(known.unwrap_or_else(|| describe_test_error(&self.channel, error)));
        }
        Ok(tested)
    }

    /// Waits without a connection, so that slow receivers cannot use up the pool.
    async fn wait_for_first_attempt(&self, caller: &Caller) -> Result<(Tested, Option<ErrorCause>), sqlx::Error> {
        let until = Instant::now() + TEST_TIMEOUT;
        loop {
            sleep(TEST_POLL_INTERVAL).await;
            let mut connection = caller.connect().await?;
            let attempts = queue::attempt_log(&mut connection, self.delivery).await?;
            let has_result = attempts
                .iter()
                .any(|attempt| attempt.ended_at.is_some() && attempt.outcome != AttemptOutcome::Deferred);
            if has_result || Instant::now() >= until {
                let tested = receivers::first_attempt(&mut connection, self.delivery, Duration::ZERO).await?;
                let last_ended = attempts.iter().rfind(|attempt| attempt.ended_at.is_some());
                return Ok((tested, last_ended.and_then(|attempt| attempt.cause)));
            }
        }
    }
}
