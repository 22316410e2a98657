//! `postrider test`: sends a test message through the queue, and prints what came of its first attempt.

use std::time::Duration;

use clap::Subcommand;
use postrider::channels::test_messages;
use postrider::channels::webhook::{EndpointId, endpoint, send_test};
use postrider::queue::declared::error_meanings;
use postrider::queue::{AttemptOutcome, AttemptRow, Operator, attempts, cancel, get, messages::error_in_words};
use postrider_actors::DeliveryId;
use sqlx::PgConnection;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use crate::arguments::Global;
use crate::connection::{ask, failed};
use crate::failure::{Exit, Failure};

/// Longer than an attempt usually takes, and shorter than the time limit of a command.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(20);
const RECHECK_DELAY: Duration = Duration::from_millis(100);

#[derive(Debug, Subcommand)]
pub(crate) enum TestCommand {
    /// Send an e-mail to an address.
    Email {
        /// The recipient.
        #[arg(long, value_name = "ADDRESS")]
        to: String,
        /// The page that the message links to.
        #[arg(long, env = "POSTRIDER_PAGES", value_name = "URL", default_value = test_messages::PAGE)]
        page: String,
    },
    /// Send a client a logout of a user that does not exist.
    Logout {
        /// The client's id, as `postrider clients list` shows it.
        #[arg(long, value_name = "ID")]
        client: String,
    },
    /// Send a message of the type postrider.test to an endpoint.
    Webhook {
        /// The endpoint's id, as `postrider webhooks list` shows it.
        id: Uuid,
    },
}

pub(crate) async fn run(global: &Global, command: &TestCommand) -> Result<String, Failure> {
    let hint = "a long transaction may lock a row that this needs; `postrider doctor` names it";
    ask(global, hint, async |connection| match command {
        TestCommand::Email { to, page } => {
            let sent = test_messages::email(connection, to, page).await;
            first_attempt(connection, sent.map_err(refused)?, "the relay").await
        }
        TestCommand::Logout { client } => {
            let sent = test_messages::logout(connection, client).await;
            first_attempt(connection, sent.map_err(refused)?, "the client").await
        }
        TestCommand::Webhook { id } => webhook(connection, *id).await,
    })
    .await
}

/// Also `postrider webhooks test`.
pub(crate) async fn webhook(connection: &mut PgConnection, id: Uuid) -> Result<String, Failure> {
    let found = endpoint(connection, EndpointId(id)).await.map_err(failed("reading the endpoint"))?;
    let endpoint = found.ok_or_else(|| {
        Failure::new(Exit::NotFound, format!("there is no endpoint {id}")).advise("see `postrider webhooks list`")
    })?;
    let sent = send_test(connection, &endpoint).await;
    first_attempt(connection, sent.map_err(refused)?, "the endpoint").await
}

/// Repeats the reason and the next step of the function that refused to record a message.
pub(crate) fn refused(error: sqlx::Error) -> Failure {
    match test_messages::refusal(&error) {
        Some((why, next)) => next.into_iter().fold(Failure::new(Exit::Usage, why), Failure::advise),
        None => failed("recording the test message")(error),
    }
}

/// Waits for the first attempt.
pub(crate) async fn first_attempt(
    connection: &mut PgConnection,
    delivery: DeliveryId,
    receiver: &str,
) -> Result<String, Failure> {
    let until = Instant::now() + ATTEMPT_TIMEOUT;
    let explain = format!("`postrider deliveries show {delivery}` says more");
    while Instant::now() < until {
        let made = attempts(connection, delivery).await.map_err(failed("reading the attempt"))?;
        match made.first() {
            Some(AttemptRow { outcome: AttemptOutcome::Succeeded, .. }) => {
                return Ok(format!("{delivery} {receiver} accepted the message\n"));
            }
            Some(AttemptRow { outcome: AttemptOutcome::UnderWay, .. }) | None => sleep(RECHECK_DELAY).await,
            Some(AttemptRow { error, .. }) => {
                let error = error.as_deref().unwrap_or_default();
                let words = match meaning(connection, delivery, error).await? {
                    Some(declared) => declared,
                    None => format!("{receiver} did not accept the message: {}", error_in_words(error)),
                };
                // It must not arrive hours later.
                if let Some(by) = Operator::new("postrider test") {
                    let _ = cancel(connection, delivery, &by).await;
                }
                return Err(Failure::new(Exit::Failed, words).advise(explain));
            }
        }
    }
    Err(Failure::new(Exit::Unreachable, format!("nothing was sent within {ATTEMPT_TIMEOUT:?}"))
        .advise("check that a `postrider serve` with this channel runs on this database")
        .advise(explain))
}

/// The meaning that the delivery's channel declared for an error of its own.
async fn meaning(connection: &mut PgConnection, delivery: DeliveryId, error: &str) -> Result<Option<String>, Failure> {
    let reading = failed("reading the attempt");
    let Some(row) = get(&mut *connection, delivery).await.map_err(reading)? else { return Ok(None) };
    let mut meanings = error_meanings(connection, &row.channel).await.map_err(failed("reading the error"))?;
    Ok(meanings.remove(error))
}
