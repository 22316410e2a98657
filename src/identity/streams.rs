//! Registers streams of security events, changes their status and removes them.

use chrono::{DateTime, Utc};
use postrider_actors::Reason;
use serde::Serialize;
use sqlx::PgConnection;

use super::StreamId;
use super::action_result::{ActError, Acted, Missing};
use super::stream_directory::parse_column;
use crate::host::recorder::Recorder;
use crate::identity::directory::StreamDelivery;
use crate::identity::directory::events::{StreamUpdated, StreamVerificationRequested};
use crate::identity::directory::signals::{EventType, RiscEvent, StreamStatus, SubjectClaim, SubjectFormat};
use crate::keys::secrets::SecretRef;
use crate::keys::signing::SigningAlgorithm;
use crate::model::names;
use crate::outbound::{AddressPolicy, Destination, DestinationError};
use crate::queue::delete_owner_state;
use crate::receivers::cancel_unfinished;

const SSF_CHANNELS: [&str; 2] = [names::SSF_PUSH, names::SSF_POLL];

/// A stream to register.
#[derive(Debug, Clone)]
pub struct NewStream<'a> {
    /// The receiver's name for display.
    pub receiver: &'a str,
    /// The `aud` of the stream's tokens.
    pub audience: &'a str,
    /// How the tokens reach the receiver.
    pub delivery: StreamDelivery,
    /// Names the secret that holds the whole value of the Authorization header. Postrider sends this header with each
    /// push, and a polling receiver must send it to fetch.
    pub authorization: Option<SecretRef>,
    /// The event types that the receiver asked for.
    pub events: &'a [EventType],
    /// How events name the account that they are about.
    pub subject_format: SubjectFormat,
    /// The algorithm that signs the stream's tokens.
    pub algorithm: SigningAlgorithm,
}

/// Options beside a [`NewStream`]. [`add_stream`] uses the defaults.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamOptions {
    /// The RISC events without attributes that the receiver asked for.
    pub risc_events: Vec<RiscEvent>,
    /// Where tokens name the account that an event is about.
    pub subject_claim: SubjectClaim,
}

impl StreamOptions {
    /// Sets the RISC events without attributes that the receiver asked for.
    pub fn with_risc_events(self, risc_events: &[RiscEvent]) -> Self {
        Self { risc_events: risc_events.to_vec(), ..self }
    }

    /// Sets where tokens name the account that an event is about.
    pub fn with_subject_claim(self, subject_claim: SubjectClaim) -> Self {
        Self { subject_claim, ..self }
    }
}

/// The reason that a stream could not be registered.
#[derive(Debug, thiserror::Error)]
pub enum StreamError {
    /// A required text is empty.
    #[error("{0} must not be empty")]
    Empty(
        /// The name of the empty text.
        &'static str,
    ),
    /// The endpoint is not a valid destination.
    #[error("endpoint: {0}")]
    Endpoint(
        /// The problem with the endpoint. It never contains the URL itself.
        DestinationError,
    ),
    /// Without an authorization, anyone could fetch the stream's tokens.
    #[error("a poll stream needs an authorization")]
    Unprotected,
    /// The database failed.
    #[error("database error")]
    Database(#[from] sqlx::Error),
}

/// Registers a stream and enables it.
///
/// If the endpoint contains an IP address, `policy` checks it here. Each send checks again, including every address
/// that a host name then resolves to.
///
/// # Errors
/// See [`StreamError`].
pub async fn add_stream(
    connection: &mut PgConnection,
    stream: &NewStream<'_>,
    policy: &AddressPolicy,
) -> Result<StreamId, StreamError> {
    add_stream_with(connection, stream, &StreamOptions::default(), policy).await
}

/// Registers a stream like [`add_stream`], with options that most receivers do not need.
///
/// # Errors
/// See [`StreamError`].
pub async fn add_stream_with(
    connection: &mut PgConnection,
    stream: &NewStream<'_>,
    options: &StreamOptions,
    policy: &AddressPolicy,
) -> Result<StreamId, StreamError> {
    for (field_name, value) in [("the receiver", stream.receiver), ("the audience", stream.audience)] {
        if value.is_empty() {
            return Err(StreamError::Empty(field_name));
        }
    }

    let (method, endpoint) = match &stream.delivery {
        StreamDelivery::Push { endpoint } => {
            let endpoint = Destination::parse_with(endpoint, policy).map_err(StreamError::Endpoint)?;
            ("push", Some(endpoint.as_str().to_owned()))
        }
        StreamDelivery::Poll if stream.authorization.is_none() => return Err(StreamError::Unprotected),
        StreamDelivery::Poll => ("poll", None),
    };

    let id = StreamId::generate();
    let events = stream.events.iter().map(|event| event.as_str());
    let events = events.chain(options.risc_events.iter().map(|event| event.as_str()));
    sqlx::query(
        "insert into postrider_identity.event_streams
                (id, receiver, audience, method, endpoint, secret, events, subject_format, algorithm, subject_claim)
         values ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)",
    )
    .bind(id)
    .bind(stream.receiver)
    .bind(stream.audience)
    .bind(method)
    .bind(endpoint)
    .bind(stream.authorization.as_ref().map(SecretRef::as_str))
    .bind(events.collect::<Vec<_>>())
    .bind(stream.subject_format.as_str())
    .bind(stream.algorithm.as_str())
    .bind(options.subject_claim.as_str())
    .execute(connection)
    .await?;
    Ok(id)
}

/// Sets where the tokens of a stream name the account that an event is about. It applies to events that are recorded
/// from now on.
///
/// # Errors
/// The stream does not exist, or the database failed.
pub async fn set_subject_claim(
    connection: &mut PgConnection,
    stream: StreamId,
    claim: SubjectClaim,
) -> Result<(), ActError> {
    let update = "update postrider_identity.event_streams set subject_claim = $2 where id = $1";
    let updated = sqlx::query(update).bind(stream).bind(claim.as_str()).execute(connection).await?;
    if updated.rows_affected() == 0 { Err(ActError::NoSuch(Missing::Stream)) } else { Ok(()) }
}

/// Enables, pauses or disables a stream and tells its receiver, as OpenID SSF 1.0 requires (Stream Updated Event).
/// Returns true if the status changed.
///
/// Events of a paused stream wait. Events of a disabled stream are no longer recorded, and waiting ones are cancelled.
///
/// # Errors
/// The stream does not exist, or the database failed.
pub async fn set_stream_status(
    connection: &mut PgConnection,
    recorder: &Recorder,
    stream: StreamId,
    status: StreamStatus,
    reason: Option<&str>,
) -> Result<Acted<bool>, ActError> {
    // Also if the receiver has chosen the same status, it is the operator's from now on.
    let take_over = "update postrider_identity.event_streams set status_chosen_at = null
                      where id = $1 and status_chosen_at is not null";
    sqlx::query(take_over).bind(stream).execute(&mut *connection).await?;
    if !write_status(connection, stream, status, reason).await? {
        return Ok(Acted::new(false, Vec::new()));
    }
    let event = StreamUpdated { stream, status, reason: reason.map(str::to_owned) };
    Ok(Acted::new(true, vec![recorder.record(connection, &event).await?]))
}

/// Changes the status without telling the receiver. Returns true if it changed.
pub(crate) async fn write_status(
    connection: &mut PgConnection,
    stream: StreamId,
    status: StreamStatus,
    reason: Option<&str>,
) -> Result<bool, ActError> {
    let find = "select s.status from postrider_identity.event_streams s where s.id = $1 for no key update";
    let before: Option<String> = sqlx::query_scalar(find).bind(stream).fetch_optional(&mut *connection).await?;
    if before.ok_or(ActError::NoSuch(Missing::Stream))? == status.as_str() {
        return Ok(false);
    }
    sqlx::query(
        "update postrider_identity.event_streams
            set status = $2, status_reason = $3, status_since = pg_catalog.statement_timestamp() where id = $1",
    )
    .bind(stream)
    .bind(status.as_str())
    .bind(reason)
    .execute(&mut *connection)
    .await?;
    if status == StreamStatus::Disabled {
        for channel in SSF_CHANNELS.map(names::parse_channel_name) {
            cancel_unfinished(connection, &channel, &stream.to_string(), Reason::ReceiverDisabled).await?;
        }
    }
    Ok(true)
}

/// Sends a verification event over the stream (OpenID SSF 1.0, Stream Verification), after all events that already wait
/// there. `state` is the value that the receiver sent with its request; pass `None` if the receiver did not ask.
///
/// # Errors
/// The stream does not exist, or the database failed.
pub async fn request_verification(
    connection: &mut PgConnection,
    recorder: &Recorder,
    stream: StreamId,
    state: Option<&str>,
) -> Result<Acted<()>, ActError> {
    let find = "select exists (select from postrider_identity.event_streams s where s.id = $1)";
    if !sqlx::query_scalar::<_, bool>(find).bind(stream).fetch_one(&mut *connection).await? {
        return Err(ActError::NoSuch(Missing::Stream));
    }
    let event = StreamVerificationRequested { stream, state: state.map(str::to_owned) };
    Ok(Acted::new((), vec![recorder.record(connection, &event).await?]))
}

/// Removes a stream and cancels its waiting events. The receiver is not told; disable the stream first if it should be.
///
/// # Errors
/// The stream does not exist, or the database failed.
pub async fn remove_stream(connection: &mut PgConnection, stream: StreamId) -> Result<(), ActError> {
    let delete = "delete from postrider_identity.event_streams where id = $1";
    if sqlx::query(delete).bind(stream).execute(&mut *connection).await?.rows_affected() == 0 {
        return Err(ActError::NoSuch(Missing::Stream));
    }
    for channel in SSF_CHANNELS.map(names::parse_channel_name) {
        cancel_unfinished(connection, &channel, &stream.to_string(), Reason::ReceiverRemoved).await?;
        delete_owner_state(connection, &channel, &stream.to_string()).await?;
    }
    Ok(())
}

/// A stream, as operators see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, sqlx::FromRow)]
pub struct ListedStream {
    /// The id of the stream.
    pub id: StreamId,
    /// The receiver's name for display.
    pub receiver: String,
    /// The `aud` of the stream's tokens.
    pub audience: String,
    /// `push` or `poll`.
    pub method: String,
    /// The URL that tokens are pushed to.
    pub endpoint: Option<String>,
    /// The name of the secret that authorizes pushes or fetches.
    pub secret: Option<String>,
    /// The event types that the receiver asked for.
    pub events: Vec<String>,
    /// How events name the account that they are about.
    pub subject_format: String,
    /// The algorithm that signs the stream's tokens.
    pub algorithm: String,
    /// `enabled`, `paused` or `disabled`.
    pub status: String,
    /// The reason for the status, if one was given.
    pub status_reason: Option<String>,
    /// When the status last changed.
    pub status_since: DateTime<Utc>,
}

/// Returns where the tokens of each stream name the account that an event is about, in the order of [`streams`].
///
/// # Errors
/// The database failed.
pub async fn subject_claims(connection: &mut PgConnection) -> Result<Vec<(StreamId, SubjectClaim)>, sqlx::Error> {
    let select = "select s.id, s.subject_claim from postrider_identity.event_streams s order by s.id";
    let rows: Vec<(StreamId, String)> = sqlx::query_as(select).fetch_all(connection).await?;
    rows.into_iter().map(|(stream, claim)| Ok((stream, parse_column(&claim)?))).collect()
}

/// Returns every stream, the oldest first.
///
/// # Errors
/// The database failed.
pub async fn streams(connection: &mut PgConnection) -> Result<Vec<ListedStream>, sqlx::Error> {
    sqlx::query_as(
        "select s.id, s.receiver, s.audience, s.method, s.endpoint, s.secret, s.events, s.subject_format, s.algorithm,
                s.status, s.status_reason, s.status_since
           from postrider_identity.event_streams s order by s.id",
    )
    .fetch_all(connection)
    .await
}
