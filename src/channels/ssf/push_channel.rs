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
use crate::channels::ssf::stream_key::{SEALED_HEADER_SENTINEL, StreamKey, read_sealed_header};
use crate::channels::ssf::{
    StoredSetPayload, build_ordered_deliveries, build_stream_messages, classify_push_response,
    defer_or_cancel_if_blocked, with_ordering_effect,
};
use crate::channels::start_queue::{StartQueue, defer_for_overload};
use crate::channels::{defer_to_newer_replica, shared_signing_settings};
use crate::host::channel::{Channel, ChannelPolicy};
use crate::identity::ReferenceDirectory;
use crate::identity::directory::ids::StreamId;
use crate::identity::directory::{EventStream, StreamDelivery, StreamDirectory};
use crate::identity::reference_lookups::track;
use crate::keys::secrets::refused::RefusedSecretLog;
use crate::keys::secrets::{SecretText, Secrets};
use crate::keys::signing::SigningKeys;
use crate::model::delivery::NewDelivery;
use crate::model::error_kinds::DeclaredBy;
use crate::model::event::Occurred;
use crate::model::event::RecordError;
use crate::model::limits::Limits;
use crate::model::names;
use crate::outbound::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use crate::outbound::{Destination, HeaderMap, HttpsClient, origin_of, pass_on_trace};
use crate::queue::{Effect, Reads, defer_after_read_error};

/// Each attempt reads the database first, so more would only wait for a connection.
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
        let directory = Arc::clone(&self.directory);
        let sender = self.sender.clone();
        Arc::new(PushTransport {
            directory,
            sender,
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
    directory: Arc<dyn StreamDirectory>,
    sender: Option<Arc<PushSender>>,
    stream_key: Option<StreamKey>,
    reads: Reads,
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
    Send(EventStream, Option<SecretText>),
    Skip(Attempted<Effect>),
}

impl PushTransport {
    async fn send(&self, lease: &Lease) -> Attempted<Effect> {
        let Some(sender) = &self.sender else { return defer_to_newer_replica().into() };
        let Ok(payload) = serde_json::from_str::<StoredSetPayload>(&lease.delivery.payload) else {
            return defer_to_newer_replica().into();
        };

        let decision = match self.starts.read_in_turn(track(self.decide_push(lease, &payload))).await {
            Ok(decision) => decision,
            Err(error) => return defer_for_overload(error).into(),
        };
        match decision {
            Ok(PushDecision::Send(stream, header)) => {
                with_ordering_effect(lease, &payload, sender.push(lease, &payload, &stream, header).await)
            }
            Ok(PushDecision::Skip(attempted)) => attempted,
            Err(error) => defer_after_read_error("the event stream", Some(lease), &error).into(),
        }
    }

    /// Reads the stream and the delivery's position in it, and releases the connection before anything is sent. An
    /// owner that is not an id has no stream.
    async fn decide_push(&self, lease: &Lease, payload: &StoredSetPayload) -> Result<PushDecision, QueueError> {
        let skip_as_removed = || PushDecision::Skip(Outcome::Cancelled { reason: Reason::ReceiverRemoved }.into());
        let Ok(id) = Uuid::try_parse(&lease.delivery.owner) else { return Ok(skip_as_removed()) };

        let decision = self.reads.with_connection(async |connection| {
            let Some(mut stream) = self.directory.stream(&mut *connection, StreamId(id)).await? else {
                let own_tables = self.directory.tables();
                let needs_other_tables = needs_other_directory(connection, lease, own_tables, move |connection| {
                    ReferenceDirectory.stream(connection, StreamId(id))
                });
                if needs_other_tables.await? {
                    return Ok(PushDecision::Skip(defer_to_other_directory(&self.reads, lease, own_tables).into()));
                }
                return Ok(skip_as_removed());
            };

            if let Some(attempted) = defer_or_cancel_if_blocked(&mut *connection, lease, payload, stream.status).await?
            {
                return Ok(PushDecision::Skip(attempted));
            }

            let url = &lease.delivery.destination;
            // The sentinel is no real secret. It says that the receiver gave its own header, which is stored sealed.
            let sealed = match stream.authorization.take_if(|secret| secret.as_str() == SEALED_HEADER_SENTINEL) {
                Some(_) => read_sealed_header(connection, stream.id, url).await?,
                None => None,
            };
            let Some(sealed) = sealed else { return Ok(PushDecision::Send(stream, None)) };
            let Some(header) = self.stream_key.as_ref().and_then(|key| key.open(stream.id, url, &sealed)) else {
                tracing::warn!(
                    stream = %stream.id,
                    "no --ssf-key (Settings.ssf_keys) opens the receiver's header for this URL; its deliveries are \
                     retried"
                );
                return Ok(PushDecision::Skip(Outcome::retry(Reason::Secret).into()));
            };
            Ok(PushDecision::Send(stream, Some(header)))
        });

        let decision = decision.await?;
        // A stream that row security hides looks removed, and its deliveries must not be cancelled for that.
        if matches!(
            decision,
            PushDecision::Skip(Attempted { outcome: Outcome::Cancelled { reason: Reason::ReceiverRemoved }, .. })
        ) {
            self.reads.require_visible(&["event_streams"]).await?;
        }
        Ok(decision)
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
