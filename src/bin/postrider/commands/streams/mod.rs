//! `postrider streams`: manages the streams that send security events to receivers.

mod add;
mod list;

use std::sync::Arc;

use clap::Subcommand;
use postrider::channels::ssf::{StreamStatus, SubjectClaim};
use postrider::channels::{SsfPoll, SsfPush};
use postrider::host::channel::{Channel, Channels};
use postrider::host::recorder::Recorder;
use postrider::identity::{self, ActError, Acted, ReferenceDirectory, StreamId};
use sqlx::{Connection, PgConnection};

use self::add::AddArguments;
use crate::arguments::Global;
use crate::connection::{ask, failed};
use crate::failure::{Exit, Failure, exit_of};
use crate::tell::tell;

#[derive(Debug, Subcommand)]
pub(crate) enum StreamsCommand {
    /// List the streams.
    List {
        /// Print a JSON array instead of a table. docs/cli.md lists its fields.
        #[arg(long)]
        json: bool,
    },
    /// Add a stream and print its id.
    Add(Box<AddArguments>),
    /// Change where later events of a stream identify the person.
    Set {
        /// The stream's id.
        id: uuid::Uuid,
        /// sub_id (of the token), subject (inside the event), both, or subject_user (the member user of subject).
        #[arg(long, value_name = "CLAIM")]
        subject_claim: SubjectClaim,
    },
    /// Pause a stream and tell the receiver. Events wait until you resume it.
    Pause(Change),
    /// Resume a paused or disabled stream and tell the receiver.
    Resume(Change),
    /// Disable a stream and tell the receiver. Waiting events are cancelled, and no more are sent.
    Disable(Change),
    /// Remove a stream and its waiting events without telling the receiver.
    Remove {
        /// The stream's id.
        id: uuid::Uuid,
    },
    /// Send a verification event, to test the stream.
    Verify {
        /// The stream's id.
        id: uuid::Uuid,
        /// A text from the receiver, which the event returns.
        #[arg(long, value_name = "TEXT")]
        state: Option<String>,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct Change {
    /// The stream's id.
    id: uuid::Uuid,
    /// The reason, which is sent to the receiver.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

pub(crate) async fn run(global: &Global, command: &StreamsCommand) -> Result<String, Failure> {
    let hint = "a long transaction may lock the stream's row; `postrider doctor` names it";
    ask(global, hint, async |connection| match command {
        StreamsCommand::List { json } => list::list(connection, *json).await,
        StreamsCommand::Add(arguments) => add::add(connection, arguments).await,
        StreamsCommand::Set { id, subject_claim } => {
            let stream = StreamId(*id);
            let set = async |transaction: &mut PgConnection| {
                identity::set_subject_claim(transaction, stream, *subject_claim).await
            };
            change(connection, set).await?;
            tell(format!("later tokens of stream {stream} use {subject_claim}"));
            Ok(String::new())
        }
        StreamsCommand::Pause(change) => set(connection, change, StreamStatus::Paused).await,
        StreamsCommand::Resume(change) => set(connection, change, StreamStatus::Enabled).await,
        StreamsCommand::Disable(change) => set(connection, change, StreamStatus::Disabled).await,
        StreamsCommand::Remove { id } => {
            let stream = StreamId(*id);
            change(connection, async |transaction| identity::remove_stream(transaction, stream).await).await?;
            tell(format!("removed stream {stream}"));
            Ok(String::new())
        }
        StreamsCommand::Verify { id, state } => {
            let stream = StreamId(*id);
            act(connection, async |transaction, recorder| {
                identity::request_stream_verification(transaction, recorder, stream, state.as_deref()).await
            })
            .await?;
            tell("recorded a verification event; it is sent after the events that already wait");
            Ok(String::new())
        }
    })
    .await
}

async fn set(connection: &mut PgConnection, change: &Change, status: StreamStatus) -> Result<String, Failure> {
    let stream = StreamId(change.id);
    let changed = act(connection, async |transaction, recorder| {
        identity::set_stream_status(transaction, recorder, stream, status, change.reason.as_deref()).await
    })
    .await?;
    tell(format!("stream {stream} {} {status}", if changed { "is now" } else { "was already" }));
    Ok(String::new())
}

/// Does `work`, which changes a stream and records the deliveries that tell its receiver, in one transaction.
async fn act<T>(
    connection: &mut PgConnection,
    work: impl AsyncFnOnce(&mut PgConnection, &Recorder) -> Result<Acted<T>, ActError>,
) -> Result<T, Failure> {
    let directory = Arc::new(ReferenceDirectory);
    let channels: Vec<Arc<dyn Channel>> =
        vec![Arc::new(SsfPush::recording(directory.clone())), Arc::new(SsfPoll::new(directory))];
    let channels = Channels::new(channels).map_err(|error| Failure::of(Exit::Failed, &error))?;
    let recorder = Recorder::new(channels);
    let acted = change(connection, async |transaction| work(transaction, &recorder).await).await?;
    Ok(acted.committed())
}

/// Does `work` in one transaction.
async fn change<T>(
    connection: &mut PgConnection,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, ActError>,
) -> Result<T, Failure> {
    let mut transaction = connection.begin().await.map_err(failed("beginning"))?;
    let done = work(&mut transaction).await.map_err(|error| match &error {
        ActError::NoSuch(_) => Failure::of(Exit::NotFound, &error).advise("see `postrider streams list`"),
        ActError::Database(source) => Failure::new(exit_of(source), "cannot change the stream").because(source),
        _ => Failure::of(Exit::Failed, &error),
    })?;
    transaction.commit().await.map_err(failed("committing"))?;
    Ok(done)
}
