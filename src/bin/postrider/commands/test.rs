//! `postrider test`: sends a test message through the queue, and prints what came of its first attempt.

use std::time::Duration;

use clap::Subcommand;
use postrider::Settings;
use postrider::channels::{logout, mail};
use postrider::internal::checks::direct_mail;
use postrider::internal::diagnosis::{diagnose, how_to_read_refusal, how_to_serve, split_advice};
use postrider::internal::messages::error_in_words;
use postrider::internal::{TEST_PAGE, declared};
use postrider::queue::{self, Operator};
use postrider::receivers::{self, ReceiverError, Tested};
use postrider_actors::{DeliveryId, Reason};
use sqlx::PgConnection;

use super::receivers::test_receiver;
use super::webhooks::EndpointFlags;
use crate::arguments::GlobalArguments;
use crate::connection::{COMMAND_TIMEOUT, ReconnectingSession, TIMEOUT_HINT, query_failure, with_locking_session};
use crate::dev_mark::{ServedBy, served_by};
use crate::failure::{Exit, Failure};
use crate::stderr::print_stderr;

/// Longer than an attempt usually takes, and shorter than the time limit of a command.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Subcommand)]
pub(crate) enum TestCommand {
    /// Send an e-mail to an address.
    Email {
        /// The recipient.
        #[arg(long, value_name = "ADDRESS")]
        to: String,
        /// The page that the message links to.
        #[arg(long, env = "POSTRIDER_PAGES", value_name = "URL", default_value = TEST_PAGE)]
        page: String,
        /// Send from this process, once through each relay, and print the replies. Takes the settings of serve.
        #[arg(long)]
        direct: bool,
        #[command(flatten)]
        serve: Box<Settings>,
    },
    /// Send a client a logout of a user that does not exist.
    Logout {
        /// The client's id, as `postrider clients list` shows it.
        #[arg(long, value_name = "ID")]
        client: String,
    },
    /// Send a message of the type postrider.test to an endpoint.
    Webhook {
        /// The endpoint's id, or its customer.
        id: String,
    },
}

pub(crate) async fn run(global: &GlobalArguments, command: &TestCommand) -> Result<String, Failure> {
    if let TestCommand::Email { to, page, direct: true, serve } = command {
        let report = direct_mail::send(serve, to, page).await?;
        print_stderr(
            "if other mail is refused, pass its sender as --mail-from, or see docs/errors.md#read-the-text-of-a-refusal",
        );
        return Ok(report);
    }

    with_locking_session(COMMAND_TIMEOUT, global, TIMEOUT_HINT, async |connection| match command {
        TestCommand::Email { to, page, .. } => test_email(connection, to, page).await,
        TestCommand::Logout { client } => test_logout(connection, client).await,
        TestCommand::Webhook { id } => test_receiver::<EndpointFlags>(connection, id).await,
    })
    .await
}

async fn test_email(connection: &mut ReconnectingSession<'_>, to: &str, page: &str) -> Result<String, Failure> {
    let sent = connection.run_with_retry(async |connection| mail::send_test(connection, to, page).await).await;
    report_first_attempt(connection, sent.map_err(recording_failure)?, "the relay").await
}

async fn test_logout(connection: &mut ReconnectingSession<'_>, client: &str) -> Result<String, Failure> {
    let known = receivers::get(&logout::Clients, connection, client).await;
    // Unlike `clients test`, this command exits with 2 for an unknown client, as it always has.
    let known = known.map_err(query_failure("reading the client"))?;
    let recording = connection.run_with_retry(async |connection| match &known {
        Some(known) => receivers::test(&logout::Clients, connection, known).await,
        None => receivers::Receivers::record_test(&logout::Clients, connection, client).await,
    });
    let sent = recording.await?;
    report_first_attempt(connection, sent, "the client").await
}

/// Repeats the reason and the next step of the function that refused to record a message.
pub(crate) fn recording_failure(error: sqlx::Error) -> Failure {
    ReceiverError::from(error).into()
}

/// Waits for the first attempt, and describes its result.
pub(crate) async fn report_first_attempt(
    connection: &mut ReconnectingSession<'_>,
    delivery: DeliveryId,
    receiver: &str,
) -> Result<String, Failure> {
    check_channel_is_served(connection, delivery).await?;
    let tested = connection
        .run_with_retry(async |connection| receivers::first_attempt(connection, delivery, ATTEMPT_TIMEOUT).await)
        .await;

    let failure = match tested.map_err(query_failure("reading the attempt"))? {
        Tested::Accepted => return Ok(format!("{delivery} {receiver} accepted the message\n")),
        Tested::NotAccepted { error, .. }
            if error == Reason::RefusedDestination.to_string()
                && matches!(served_by(connection).await, Ok(ServedBy::Dev)) =>
        {
            Failure::new(Exit::Failed, "not sent, because `postrider dev` sends nothing off this machine")
                .advise("give the receiver a URL on localhost")
        }
        Tested::NotAccepted { error, meaning } => {
            let what =
                meaning.unwrap_or_else(|| format!("{receiver} did not accept the message: {}", error_in_words(&error)));
            not_accepted_failure(connection, delivery, &what, &error)
                .await
                .map_err(query_failure("reading the message"))?
        }
        Tested::NotSent => {
            not_sent_failure(connection, delivery).await.map_err(query_failure("reading the replicas"))?
        }
    };
    Err(failure.advise(format!("`postrider deliveries show {delivery}` says more")))
}

/// Fails at once if no process has ever served the message's channel.
async fn check_channel_is_served(
    connection: &mut ReconnectingSession<'_>,
    delivery: DeliveryId,
) -> Result<(), Failure> {
    let served = declared::policies(connection, &[]).await.map_err(query_failure("reading the channels"))?;
    let row = queue::get(connection, delivery).await.map_err(query_failure("reading the message"))?;
    let Some(row) = row.filter(|row| served.iter().all(|policy| policy.name.as_str() != row.channel)) else {
        return Ok(());
    };
    // It must not arrive hours later.
    if let Some(by) = Operator::new("postrider test") {
        let _ = connection.run_with_retry(async |connection| queue::cancel(connection, delivery, &by).await).await;
    }
    Err(Failure::new(Exit::Usage, format!("no process has served the channel {} on this database", row.channel))
        .advise(how_to_serve(&row.channel)))
}

/// `what` may have its own next step after a semicolon. Otherwise the step is that of `deliveries show`.
async fn not_accepted_failure(
    connection: &mut PgConnection,
    delivery: DeliveryId,
    what: &str,
    error: &str,
) -> Result<Failure, sqlx::Error> {
    let mut failure = Failure::new(Exit::Failed, what);
    if let (_, None) = split_advice(what) {
        let diagnosis = diagnose(connection, &[delivery.as_uuid()]).await?.into_values().next();
        if let Some(step) = diagnosis.and_then(|diagnosis| diagnosis.next_step) {
            failure = failure.advise(step);
        }
    }
    let channel = queue::get(connection, delivery).await?.map(|row| row.channel).unwrap_or_default();
    if let Some(how) = how_to_read_refusal(&channel, error) {
        failure = failure.advise(how);
    }
    Ok(failure)
}

async fn not_sent_failure(connection: &mut PgConnection, delivery: DeliveryId) -> Result<Failure, sqlx::Error> {
    let what = format!("nothing was sent within {ATTEMPT_TIMEOUT:?}");
    let channel = queue::get(connection, delivery).await?.map(|row| row.channel).unwrap_or_default();
    Ok(match queue::replicas(connection).await?.unserved(&channel) {
        Some(why) => {
            Failure::new(Exit::Unreachable, format!("{what}: {}", why.message)).advise(why.next_step(&channel))
        }
        None => Failure::new(Exit::Unreachable, what).advise("`postrider deliveries summary` lists what is wrong now"),
    })
}
