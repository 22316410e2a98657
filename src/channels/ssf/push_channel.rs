//! ssf_push: pushes security event tokens to the receivers of streams (RFC 8417, RFC 8935, OpenID SSF 1.0).

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::{Attempted, ChannelName, Lease, Outcome, QueueError, Reason, Transport};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::channels::offload::SigningThreads;
use crate::channels::origin::{defer_to_other_directory, needs_other_directory, with_directory_mark};
use crate::channels::ssf::order::defer_or_cancel_if_blocked;
use crate::channels::ssf::stream_key::StreamKey;
use crate::channels::ssf::stream_reader::{PushReadError, StreamLookup, StreamReader, StreamState};
use crate::channels::ssf::{
    StoredSetPayload, build_ordered_deliveries, build_stream_messages, classify_push_response, with_ordering_effect,
};
use crate::channels::start_queue::{StartQueue, defer_for_overload};
use crate::channels::{defer_to_newer_replica, shared_signing_settings};
use crate::host::channel::{Channel, ChannelPolicy};
use crate::identity::ReferenceDirectory;
use crate::identity::directory::ids::StreamId;
use crate::identity::directory::{EventStream, StreamDelivery, StreamDirectory};
use crate::identity::reference_lookups::{mark_lookup, track};
use crate::keys::secrets::refused::RefusedSecretLog;
use crate::keys::secrets::{SecretText, Secrets};
use crate::keys::signing::SigningKeys;
use crate::model::delivery::NewDelivery;
use crate::model::directory::DirectoryTables;
use crate::model::error_kinds::DeclaredBy;
use crate::model::event::Occurred;
use crate::model::event::RecordError;
use crate::model::limits::Limits;
use crate::model::names;
use crate::outbound::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use crate::outbound::{Destination, HeaderMap, HttpsClient, origin_of, pass_on_trace};
use crate::queue::{Effect, Reads, defer_after_read_error};

/// The attempts of different streams each read the database first, so more would only wait for a connection.
const SLOTS_PER_SENDER: NonZeroUsize = NonZeroUsize::new(64).unwrap();

/// Pushes tokens in order for each account of a stream. A token fails after 24 h.
///
/// A token that is refused or expires stays failed, and holds back nothing. An event about the stream itself follows
/// all earlier events, and later ones follow it.
pub struct SsfPush {
    directory: Arc<dyn StreamDirectory>,
    sender: Option<Arc<PushSender>>,
    limits: Limits,
    stream_key: Option<StreamKey>,
}

impl std::fmt::Debug for SsfPush {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SsfPush").field("limits", &self.limits).finish_non_exhaustive()
    }
}

struct PushSender {
    client: HttpsClient,
    issuer: String,
    keys: SigningKeys,
    secrets: Arc<dyn Secrets>,
    refused: RefusedSecretLog,
    threads: SigningThreads,
}

impl SsfPush {
    /// Past this age a delivery fails unsent.
    pub const MAX_AGE: Duration = Duration::from_secs(24 * 3600);

    /// Sends with `client`, as `issuer`, signed with `keys`; `secrets` has what streams show for authorization.
    pub fn new(
        directory: Arc<dyn StreamDirectory>,
        client: HttpsClient,
        issuer: String,
        keys: SigningKeys,
        secrets: Arc<dyn Secrets>,
    ) -> Self {
        Self {
            sender: Some(Arc::new(PushSender {
                client,
                issuer,
                keys,
                secrets,
                refused: RefusedSecretLog::default(),
                threads: SigningThreads::default(),
            })),
            ..Self::recording(directory)
        }
    }

    /// For a process that records events and sends none. If it claims a delivery anyway, it defers it for another
    /// replica.
    pub fn recording(directory: Arc<dyn StreamDirectory>) -> Self {
        Self { directory, sender: None, limits: Limits::default(), stream_key: None }
    }

    /// Adds fixed limits over all replicas to the [adaptive](ChannelPolicy::with_adaptive_limits) ones.
    pub fn with_limits(self, limits: Limits) -> Self {
        Self { limits, ..self }
    }

    /// Opens the Authorization headers of streams that their receivers set up. Without it, their deliveries wait.
    #[must_use]
    pub fn with_stream_key(self, key: StreamKey) -> Self {
        Self { stream_key: Some(key), ..self }
    }

    /// Its name.
    pub fn channel_name() -> ChannelName {
        names::parse_channel_name(names::SSF_PUSH)
    }
}

#[async_trait]
impl Channel for SsfPush {
    fn policy(&self) -> ChannelPolicy {
        ChannelPolicy::new(Self::channel_name())
            .with_default_slots_per_sender(SLOTS_PER_SENDER)
            .with_adaptive_limits(true)
            .with_max_age(Self::MAX_AGE)
            .with_limits(self.limits)
            .with_directory_tables(self.sender.is_some().then(|| self.directory.tables()))
            .with_errors(DeclaredBy::Ssf.kinds())
            .with_shared_settings(
                self.sender.iter().flat_map(|sender| shared_signing_settings(&sender.issuer, &sender.keys)),
            )
    }

    /// One for each stream whose receiver asked for the event and has its tokens pushed.
    async fn deliveries(
        &self,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
    ) -> Result<Vec<NewDelivery>, RecordError> {
        let messages = build_stream_messages(&*self.directory, connection, event, push_destination).await?;
        let deliveries = build_ordered_deliveries(connection, &messages).await?;
        deliveries.into_iter().map(|delivery| Ok(with_directory_mark(delivery, self.directory.tables())?)).collect()
    }

    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>> {
        Arc::new(PushTransport {
            streams: StreamReader::new(Arc::clone(&self.directory), reads.clone()),
            own_tables: self.directory.tables(),
            sender: self.sender.clone(),
            stream_key: self.stream_key.clone(),
            reads: reads.clone(),
            starts: StartQueue::default(),
        })
    }
}

fn push_destination(delivery: &StreamDelivery) -> Option<&str> {
    match delivery {
        StreamDelivery::Push { endpoint } => Some(endpoint),
        StreamDelivery::Poll => None,
    }
}

/// Whether `destination` may get the stream's secret. A delivery keeps its URL when the stream moves, but the secret
/// may be the new server's.
fn is_registered_origin(stream: &EventStream, destination: &Destination) -> bool {
    push_destination(&stream.delivery)
        .and_then(origin_of)
        .is_some_and(|origin| Some(origin) == origin_of(destination.as_str()))
}

struct PushTransport {
    streams: StreamReader,
    own_tables: DirectoryTables,
    sender: Option<Arc<PushSender>>,
    stream_key: Option<StreamKey>,
    reads: Reads,
    /// No place here waits for the database, so a push follows the read of its stream at once.
    starts: StartQueue,
}

#[async_trait]
impl Transport<Effect> for PushTransport {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        self.send(lease).await
    }
}

/// Tells whether a delivery is sent now.
enum PushDecision {
    /// With the header that the stream's receiver gave.
    Send(Arc<StreamState>, Option<SecretText>),
    Skip(Attempted<Effect>),
}

impl PushTransport {
    async fn send(&self, lease: &Lease) -> Attempted<Effect> {
        let Some(sender) = &self.sender else { return defer_to_newer_replica().into() };
        let Ok(payload) = serde_json::from_str::<StoredSetPayload>(&lease.delivery.payload) else {
            return defer_to_newer_replica().into();
        };

        match self.decide_push(lease, &payload).await {
            Ok(PushDecision::Send(state, header)) => {
                if let Err(error) = self.starts.wait_for_processor().await {
                    return defer_for_overload(error).into();
                }
                with_ordering_effect(lease, &payload, sender.push(lease, &payload, &state.stream, header).await)
            }
            Ok(PushDecision::Skip(attempted)) => attempted,
            Err(PushReadError::Overloaded(error)) => defer_for_overload(error).into(),
            Err(PushReadError::Failed(error)) => defer_after_read_error("the event stream", Some(lease), &error).into(),
        }
    }

    /// An owner that is not an id has no stream.
    async fn decide_push(&self, lease: &Lease, payload: &StoredSetPayload) -> Result<PushDecision, PushReadError> {
        let Ok(id) = Uuid::try_parse(&lease.delivery.owner).map(StreamId) else {
            return Ok(PushDecision::Skip(Outcome::Cancelled { reason: Reason::ReceiverRemoved }.into()));
        };

        let state = match self.streams.read(id, lease.delivery.id).await? {
            StreamLookup::Found(state) => state,
            StreamLookup::Missing { has_lookup } => {
                let outcome = self.streams.in_turn(track(self.decide_without_stream(lease, id, has_lookup))).await?;
                return Ok(PushDecision::Skip(outcome.into()));
            }
        };
        if let Some(attempted) = defer_or_cancel_if_blocked(&self.streams, lease, payload, &state).await? {
            return Ok(PushDecision::Skip(attempted));
        }

        // A delivery that keeps an earlier URL does not get the header.
        let stream = state.stream.id;
        let url = &lease.delivery.destination;
        let Some(header) = state.sealed_header.as_ref().filter(|header| header.url == *url) else {
            return Ok(PushDecision::Send(state, None));
        };
        let Some(header) = self.stream_key.as_ref().and_then(|key| key.open(stream, url, &header.sealed)) else {
            tracing::warn!(
                %stream,
                "no --ssf-key (Settings.ssf_keys) opens the receiver's header for this URL; its deliveries are retried"
            );
            return Ok(PushDecision::Skip(Outcome::retry(Reason::Secret).into()));
        };
        Ok(PushDecision::Send(state, Some(header)))
    }

    /// Cancels a delivery whose stream was removed, unless the stream is in another directory's tables.
    async fn decide_without_stream(
        &self,
        lease: &Lease,
        id: StreamId,
        has_lookup: bool,
    ) -> Result<Outcome, QueueError> {
        // Another attempt may have asked the directory for this one.
        if has_lookup {
            mark_lookup();
        }
        let needs_other_tables = self.reads.with_connection(async |connection| {
            needs_other_directory(connection, lease, self.own_tables, move |connection| {
                ReferenceDirectory.stream(connection, id)
            })
            .await
        });
        if needs_other_tables.await? {
            return Ok(defer_to_other_directory(&self.reads, lease, self.own_tables));
        }

        // A stream that row security hides looks removed, and its deliveries must not be cancelled for that.
        self.reads.require_visible(&["event_streams"]).await?;
        Ok(Outcome::Cancelled { reason: Reason::ReceiverRemoved })
    }
}

impl PushSender {
    async fn push(
        self: &Arc<Self>,
        lease: &Lease,
        payload: &StoredSetPayload,
        stream: &EventStream,
        header: Option<SecretText>,
    ) -> Outcome {
        let Ok(destination) = Destination::parse_with(&lease.delivery.destination, self.client.policy()) else {
            return Outcome::failed(Reason::RefusedDestination);
        };

        let mut headers = HeaderMap::from_iter([
            (CONTENT_TYPE, HeaderValue::from_static("application/secevent+jwt")),
            (ACCEPT, HeaderValue::from_static("application/json")),
        ]);
        headers.extend(header.map(|header| (AUTHORIZATION, header.header_value())));
        pass_on_trace(&mut headers, &lease.delivery);

        // An operator can fix keys and secrets, so the delivery waits for them.
        let authorization = stream.authorization.as_ref().filter(|_| is_registered_origin(stream, &destination));
        if let Some(reference) = authorization {
            match self.secrets.resolve(reference).and_then(|secret| secret.authorization_header()) {
                Ok(header) => headers.insert(AUTHORIZATION, header),
                Err(error) => {
                    tracing::warn!(
                        stream = %stream.id,
                        secret = %reference,
                        error = %error,
                        "the stream's secret is not available; its deliveries are retried"
                    );
                    return Outcome::retry(Reason::Secret);
                }
            };
        }

        let sign = {
            let sender = Arc::clone(self);
            let payload = payload.clone();
            let delivery = lease.delivery.id;
            move || payload.sign(&sender.issuer, delivery, &sender.keys)
        };
        let token = match self.threads.sign_token(payload.algorithm, sign).await {
            Ok(Ok(token)) => token,
            Ok(Err(reason)) => return Outcome::retry(reason),
            Err(error) => return defer_for_overload(error),
        };

        let response = self.client.post(&destination, headers, token.into()).await;
        let outcome = classify_push_response(&self.client, response, lease).await;
        if let Some(secret) = authorization {
            self.refused.warn_if_unauthorized(stream.id.0, secret, &outcome);
        }
        outcome
    }
}
