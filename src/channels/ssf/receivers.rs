//! The streams of the reference domain as receivers.

use std::collections::HashMap;
use std::sync::Arc;

use async_trait::async_trait;
use postrider_actors::DeliveryId;
use serde::Serialize;
use sqlx::PgConnection;

use super::stream_key::SEALED_HEADER_SENTINEL;
use super::{EventType, RiscEvent, SsfPoll, SsfPush, SubjectClaim, SubjectFormat};
use crate::host::channel::Channels;
use crate::host::recorder::Recorder;
use crate::identity::directory::StreamDelivery;
use crate::identity::directory::signals::event_types;
use crate::identity::{
    ListedStream, NewStream, ReferenceDirectory, StreamError, StreamId, StreamOptions, StreamVerificationRequested,
    add_stream_with, streams, subject_claims,
};
use crate::keys::secrets::SecretRef;
use crate::keys::signing::SigningAlgorithm;
use crate::model::names;
use crate::outbound::AddressPolicy;
use crate::receivers::{Receiver, ReceiverError, ReceiverKind, Receivers};

/// The streams of security events. The test message is a verification event.
///
/// A hold is invisible to the receiver. A stream's [status](crate::identity::set_stream_status) is part of the
/// protocol, and the receiver is told of it.
#[derive(Debug, Clone, Copy, Default)]
pub struct Streams;

/// The settings of a stream. The URL is the endpoint that tokens are pushed to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamSettings {
    /// The receiver's name for people. A new stream needs it.
    pub name: Option<String>,
    /// The `aud` of its tokens. A new stream needs it.
    pub audience: Option<String>,
    /// Whether the receiver of a new stream fetches its tokens. This never changes.
    pub poll: bool,
    /// The secret for the Authorization header. A stream that is polled needs it.
    pub authorization: Option<SecretRef>,
    /// The words of the [`EventType`]s and [`RiscEvent`]s to send. Default: all.
    pub events: Option<Vec<String>>,
    /// How events name the account. Default: `complex`.
    pub subject_format: Option<SubjectFormat>,
    /// Where tokens name the account. Default: `sub_id`.
    pub subject_claim: Option<SubjectClaim>,
    /// The algorithm that signs its tokens. Default: RS256.
    pub algorithm: Option<SigningAlgorithm>,
}

/// A stream with all its settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct StreamDetails {
    /// The status and most settings.
    #[serde(flatten)]
    pub stream: ListedStream,
    /// Where its tokens name the account.
    pub subject_claim: SubjectClaim,
}

impl Streams {
    /// A recorder for events about these streams, such as a change of status, in a process that sends nothing.
    ///
    /// # Errors
    /// None in practice.
    pub fn recorder() -> Result<Recorder, ReceiverError> {
        let directory = Arc::new(ReferenceDirectory);
        let push = SsfPush::recording(directory.clone());
        let poll = SsfPoll::new(directory);
        Channels::new(vec![Arc::new(push), Arc::new(poll)]).map(Recorder::new).map_err(ReceiverError::refused)
    }
}

impl StreamSettings {
    /// Checks the settings, and returns the events by their kind.
    fn validate(&self) -> Result<(Vec<EventType>, Vec<RiscEvent>), ReceiverError> {
        if [&self.name, &self.audience].into_iter().flatten().any(String::is_empty) {
            return Err(ReceiverError::refused("the name and the audience must not be empty"));
        }
        ReceiverError::check_trimmed("name", self.name.as_deref())?;
        ReceiverError::check_trimmed("audience", self.audience.as_deref())?;

        let Some(words) = &self.events else { return Ok((EventType::ALL.to_vec(), RiscEvent::ALL.to_vec())) };
        let mut events = Vec::new();
        let mut risc_events = Vec::new();
        for word in words {
            match (word.parse(), word.parse()) {
                (Ok(event), _) => events.push(event),
                (_, Ok(event)) => risc_events.push(event),
                _ => {
                    let all: Vec<&str> = event_types().map(|(word, _)| word).collect();
                    let next = format!("use one of: {}", all.join(", "));
                    return Err(ReceiverError::refused_with_hint(format!("no such event: {word:?}"), &next));
                }
            }
        }
        Ok((events, risc_events))
    }
}

#[async_trait]
impl Receivers for Streams {
    fn channels(&self) -> &'static [&'static str] {
        &[names::SSF_PUSH, names::SSF_POLL]
    }

    fn table(&self) -> &'static str {
        "postrider_identity.event_streams"
    }

    fn select(&self) -> &'static str {
        "select s.id::text, s.receiver, s.endpoint, 'ssf_' || s.method
           from postrider_identity.event_streams s where s.id = any ($2) or s.receiver = $3"
    }

    async fn record_test(&self, connection: &mut PgConnection, to: &str) -> Result<DeliveryId, ReceiverError> {
        let event = StreamVerificationRequested { stream: StreamId(to.parse().unwrap_or_default()), state: None };
        let recorded = Self::recorder()?.record(connection, &event).await?;
        recorded.deliveries.first().copied().ok_or_else(|| ReceiverError::refused("there is no such stream"))
    }
}

#[async_trait]
impl ReceiverKind for Streams {
    const NOUN: &'static str = "stream";
    const RECORDED: Option<&'static str> = Some(
        "select pg_catalog.jsonb_build_object(
                    'url', s.endpoint, 'name', s.receiver, 'audience', s.audience, 'authorization', s.secret, 'events', s.events,
                    'algorithm', s.algorithm, 'subject_format', s.subject_format, 'subject_claim', s.subject_claim),
                '{}'::jsonb
           from postrider_identity.event_streams s where s.id = $1::uuid for no key update",
    );
    const REMOVAL: &'static str = "It gets no more security events.";
    type Settings = StreamSettings;
    type Details = StreamDetails;

    async fn insert(
        &self,
        connection: &mut PgConnection,
        url: Option<&str>,
        settings: &StreamSettings,
        policy: &AddressPolicy,
    ) -> Result<String, ReceiverError> {
        let (events, risc_events) = settings.validate()?;
        let stream = NewStream {
            receiver: settings.name.as_deref().ok_or(ReceiverError::Missing("name"))?,
            audience: settings.audience.as_deref().ok_or(ReceiverError::Missing("audience"))?,
            delivery: match (url, settings.poll) {
                (Some(url), false) => StreamDelivery::Push { endpoint: url.to_owned() },
                (None, true) => StreamDelivery::Poll,
                (None, false) => return Err(ReceiverError::Missing("url")),
                (Some(_), true) => return Err(ReceiverError::refused("a stream that is polled has no URL")),
            },
            authorization: settings.authorization.clone(),
            events: &events,
            subject_format: settings.subject_format.unwrap_or(SubjectFormat::Complex),
            algorithm: settings.algorithm.unwrap_or(SigningAlgorithm::Rs256),
        };
        let options = StreamOptions { risc_events, subject_claim: settings.subject_claim.unwrap_or_default() };

        match add_stream_with(connection, &stream, &options, policy).await {
            Ok(id) => Ok(id.to_string()),
            Err(StreamError::Unprotected) => Err(ReceiverError::Missing("authorization")),
            Err(StreamError::Database(error)) => Err(error.into()),
            Err(error) => Err(ReceiverError::refused(error)),
        }
    }

    async fn update(
        &self,
        connection: &mut PgConnection,
        receiver: &Receiver,
        url: Option<&str>,
        settings: &StreamSettings,
    ) -> Result<(), ReceiverError> {
        settings.validate()?;
        let changes_method = if receiver.url.is_some() { settings.poll } else { url.is_some() };
        if changes_method {
            return Err(ReceiverError::refused_with_hint(
                "a stream cannot change between push and poll",
                "add another stream",
            ));
        }

        // A receiver's own header is sealed for its URL, and would open for no other.
        sqlx::query(
            "update postrider_identity.event_streams set secret = null, sealed_authorization = null
              where id = $1::uuid and endpoint <> $2 and secret = $3",
        )
        .bind(&receiver.id)
        .bind(url)
        .bind(SEALED_HEADER_SENTINEL)
        .execute(&mut *connection)
        .await?;

        sqlx::query(
            "update postrider_identity.event_streams
                set endpoint = coalesce($2, endpoint), receiver = coalesce($3, receiver), audience = coalesce($4, audience),
                    secret = coalesce($5, secret), events = coalesce($6, events), algorithm = coalesce($7, algorithm),
                    subject_format = coalesce($8, subject_format), subject_claim = coalesce($9, subject_claim)
              where id = $1::uuid",
        )
        .bind(&receiver.id)
        .bind(url)
        .bind(&settings.name)
        .bind(&settings.audience)
        .bind(settings.authorization.as_ref().map(SecretRef::as_str))
        .bind(&settings.events)
        .bind(settings.algorithm.map(SigningAlgorithm::as_str))
        .bind(settings.subject_format.map(SubjectFormat::as_str))
        .bind(settings.subject_claim.map(SubjectClaim::as_str))
        .execute(connection)
        .await?;
        Ok(())
    }

    async fn details(
        &self,
        connection: &mut PgConnection,
        _: Option<&str>,
    ) -> Result<Vec<(String, StreamDetails)>, sqlx::Error> {
        let streams = streams(connection).await?;
        let claims: HashMap<StreamId, SubjectClaim> = subject_claims(connection).await?.into_iter().collect();
        let details = |stream: ListedStream| {
            let subject_claim = claims.get(&stream.id).copied().unwrap_or_default();
            (stream.id.to_string(), StreamDetails { stream, subject_claim })
        };
        Ok(streams.into_iter().map(details).collect())
    }

    async fn delete(&self, connection: &mut PgConnection, id: &str) -> Result<(), sqlx::Error> {
        let delete = "delete from postrider_identity.event_streams where id = $1::uuid";
        sqlx::query(delete).bind(id).execute(connection).await.map(drop)
    }
}
