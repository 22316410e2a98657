//! `postrider streams`: manages the streams that send security events to receivers.

use clap::{Args, Subcommand};
use postrider::actors::Reason;
use postrider::channels::ssf::{StreamDetails, StreamSettings, StreamStatus, Streams, SubjectClaim, SubjectFormat};
use postrider::identity::{self, ActError, StreamId};
use postrider::internal::history::store_stream_status_change;
use postrider::internal::shorten_backlog;
use postrider::keys::secrets::SecretRef;
use postrider::keys::signing::SigningAlgorithm;
use postrider::queue::Operator;
use sqlx::{Connection, PgConnection};

use super::receivers::{self, ReceiverCommand, ReceiverFlags, not_found_failure};
use crate::arguments::GlobalArguments;
use crate::connection::{BULK_TIMEOUT, TIMEOUT_HINT, query_failure, with_connection, with_connection_within};
use crate::failure::{Exit, Failure};
use crate::operator::OperatorArgument;
use crate::stderr::print_stderr;

#[derive(Debug, Subcommand)]
pub(crate) enum StreamsCommand {
    #[command(flatten)]
    Shared(ReceiverCommand<StreamFlags>),
    /// Pause a stream and tell the receiver. Deliveries wait until you resume it, up to their maximum age.
    Pause(StatusChangeArguments),
    /// Resume a paused or disabled stream and tell the receiver.
    Resume(StatusChangeArguments),
    /// Disable a stream and tell the receiver. Waiting deliveries are cancelled, and no more are sent.
    Disable(StatusChangeArguments),
    /// Send a verification event that the receiver asked for.
    Verify {
        /// The stream's id or name.
        id: String,
        /// A text from the receiver, which the event returns.
        #[arg(long, value_name = "TEXT")]
        state: Option<String>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct StatusChangeArguments {
    /// The stream's id or name.
    id: String,
    /// The reason, which is sent to the receiver.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    by: OperatorArgument,
}

#[derive(Debug, Args)]
pub(crate) struct DeliveryMethodArguments {
    /// Let the receiver fetch its events, instead of pushing them to a URL.
    #[arg(long)]
    poll: bool,
}

#[derive(Debug, Args)]
pub(crate) struct StreamFlags {
    /// The receiver's name, for people. A new stream needs it.
    #[arg(long, visible_alias = "receiver", value_name = "NAME")]
    name: Option<String>,
    /// The audience (aud) that the receiver expects in tokens. A new stream needs it.
    #[arg(long, value_name = "TEXT")]
    audience: Option<String>,
    /// The secret for the Authorization header, named as file:NAME or env:NAME. It includes the scheme, such as Bearer.
    /// Postrider sends it with each push, and a receiver that fetches events must send it too.
    #[arg(long, value_name = "SECRET")]
    authorization: Option<SecretRef>,
    /// An event type to send, such as session-revoked; docs/ssf.md lists all. Repeat it for several. A new stream gets
    /// all.
    #[arg(long = "event", value_name = "TYPE")]
    events: Option<Vec<String>>,
    /// How events identify the person: complex, iss_sub or email. A new stream gets complex.
    #[arg(long, value_name = "FORMAT")]
    subject_format: Option<SubjectFormat>,
    /// Where events identify the person: sub_id (of the token), subject (inside the event), both, or subject_user (the
    /// member user of subject, for Okta). A new stream gets sub_id.
    #[arg(long, value_name = "CLAIM")]
    subject_claim: Option<SubjectClaim>,
    /// The signature algorithm: RS256, ES256 or EdDSA. A new stream gets RS256.
    #[arg(long, value_name = "NAME")]
    algorithm: Option<SigningAlgorithm>,
}

impl ReceiverFlags for StreamFlags {
    type Kind = Streams;
    type AddArguments = DeliveryMethodArguments;
    const COMMAND_NAME: &'static str = "streams";
    const CREDENTIALS_HINT: Option<&'static str> =
        Some("name the secret with the Authorization header in --authorization");
    const URL_ALIASES: &'static [&'static str] = &["push"];
    const NO_URL_LABEL: &'static str = "fetched by the receiver";

    fn settings(&self, added: Option<&DeliveryMethodArguments>) -> StreamSettings {
        let mut settings = StreamSettings::default();
        settings.poll = added.is_some_and(|method| method.poll);
        settings.name = self.name.clone();
        settings.audience = self.audience.clone();
        settings.authorization = self.authorization.clone();
        settings.events = self.events.clone();
        settings.subject_format = self.subject_format;
        settings.subject_claim = self.subject_claim;
        settings.algorithm = self.algorithm;
        settings
    }

    fn state_and_settings_cells(StreamDetails { stream, subject_claim, .. }: &StreamDetails) -> (String, String) {
        (stream.status.clone(), format!("{} in {subject_claim}: {}", stream.subject_format, stream.events.join(", ")))
    }
}

enum StreamAction<'a> {
    SetStatus { status: StreamStatus, by: Operator, reason: Option<&'a str> },
    Verify { state: Option<&'a str> },
}

impl StatusChangeArguments {
    fn to_action(&self, status: StreamStatus) -> Result<StreamAction<'_>, Failure> {
        Ok(StreamAction::SetStatus { status, by: self.by.operator_or_uid()?, reason: self.reason.as_deref() })
    }
}

pub(crate) async fn run(global: &GlobalArguments, command: &StreamsCommand) -> Result<String, Failure> {
    let (id, action) = match command {
        StreamsCommand::Shared(verb) => return receivers::run(global, verb).await,
        StreamsCommand::Pause(change) => (&change.id, change.to_action(StreamStatus::Paused)?),
        StreamsCommand::Resume(change) => (&change.id, change.to_action(StreamStatus::Enabled)?),
        StreamsCommand::Disable(change) => (&change.id, change.to_action(StreamStatus::Disabled)?),
        StreamsCommand::Verify { id, state } => (id, StreamAction::Verify { state: state.as_deref() }),
    };

    if matches!(command, StreamsCommand::Disable(_)) {
        let work = async |connection: &mut PgConnection| prepare_disabling(connection, id).await;
        with_connection_within(BULK_TIMEOUT, global, TIMEOUT_HINT, work).await?;
    }
    with_connection(global, TIMEOUT_HINT, async |connection| apply_action(connection, id, action).await).await
}

/// Cancels most of a long backlog beforehand, because hosts wait for the keys that the change of status locks.
async fn prepare_disabling(connection: &mut PgConnection, id: &str) -> Result<(), Failure> {
    let receiver = receivers::find_receiver::<StreamFlags>(connection, id).await?;
    let mut cancelled = 0;
    let shortened = shorten_backlog(connection, &receiver, Reason::ReceiverDisabled, &mut cancelled).await;

    let advice = format!("{cancelled} events were cancelled, but the stream keeps its status; run the command again");
    shortened.map_err(|error| query_failure("cancelling the stream's backlog")(error).advise(advice))
}

async fn apply_action(connection: &mut PgConnection, id: &str, action: StreamAction<'_>) -> Result<String, Failure> {
    let receiver = receivers::find_receiver::<StreamFlags>(connection, id).await?;
    let stream = receiver.id.parse().map(StreamId).map_err(|_| not_found_failure::<StreamFlags>(id))?;
    let name = receivers::format_shell_argument::<StreamFlags>(connection, &receiver).await;

    let to_failure = |error: ActError| match error {
        ActError::NoSuch(_) => not_found_failure::<StreamFlags>(id),
        ActError::Database(error) => query_failure("changing the stream")(error),
        error => Failure::of(Exit::Failed, &error),
    };

    let recorder = Streams::recorder()?;
    let mut transaction = connection.begin().await.map_err(query_failure("beginning"))?;
    let message = match action {
        StreamAction::SetStatus { status, by, reason } => {
            let result = identity::set_stream_status(&mut transaction, &recorder, stream, status, reason).await;
            let has_changed = result.map_err(to_failure)?.value;
            if has_changed {
                let stored = store_stream_status_change(&mut transaction, stream.0, status, &by).await;
                stored.map_err(query_failure("changing the stream"))?;
                format!("stream {name} is now {status}")
            } else {
                format!("stream {name} was already {status}")
            }
        }
        StreamAction::Verify { state } => {
            let result = identity::request_stream_verification(&mut transaction, &recorder, stream, state).await;
            let _ = result.map_err(to_failure)?;
            "recorded a verification event; it is sent after the events that already wait".to_owned()
        }
    };

    transaction.commit().await.map_err(query_failure("committing"))?;
    print_stderr(message);
    Ok(String::new())
}
