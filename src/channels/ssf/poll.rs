//! The endpoint from which receivers fetch their tokens (RFC 8936). The host mounts it in its own HTTP server.
//!
//! Each stream has its own path, and its receiver must send the stream's authorization. A token is handed out on every
//! request until the receiver acknowledges it or reports an error for it.
//!
//! ```no_run
//! use std::sync::Arc;
//! use postrider::identity::ReferenceDirectory;
//! use postrider::keys::secrets::LocalSecrets;
//! use postrider::keys::signing::SigningKeys;
//! use postrider::channels::ssf::{Poll, router};
//!
//! # fn host(pool: sqlx::PgPool, keys: SigningKeys) {
//! let secrets = Arc::new(LocalSecrets::new(Some("/etc/idp/secrets".into())));
//! let poll = Poll::new(Arc::new(ReferenceDirectory), "https://idp.example".into(), keys, secrets, pool);
//! let site: axum::Router = axum::Router::new().nest("/ssf/poll", router(poll));
//! # }
//! ```

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, Path, State};
use axum::http::header::{AUTHORIZATION, CACHE_CONTROL, WWW_AUTHENTICATE};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::map_response_with_state;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use hyper::body::Bytes;
use postrider_actors::{DeliveryId, Reason};
use serde::{Deserialize, Serialize};
use sqlx::PgPool;
use tokio::time::Instant;
use uuid::Uuid;

use super::management::{AccessTokens, StreamRequestError, authorize_poll};
use super::payload::StoredSetPayload;
use super::response::parse_error_code;
use crate::channels::body_limit::add_limit_message;
use crate::channels::offload::SigningThreads;
use crate::identity::directory::ids::StreamId;
use crate::identity::directory::signals::StreamStatus;
use crate::identity::directory::{EventStream, StreamDelivery, StreamDirectory};
use crate::keys::secrets::Secrets;
use crate::keys::signing::SigningKeys;
use crate::model::mutex::IgnorePoison;
use crate::model::names;
use crate::queue::describe_sqlx_error;
use crate::queue::fetch::{self, Which};
use crate::telemetry::failures::StandaloneFailureLog;

/// The most tokens in one response, even if `maxEvents` asks for more.
const MAX_EVENTS: u32 = 100;
/// The maximum size of a request's body: enough to acknowledge several thousand tokens.
const MAX_BODY_BYTES: usize = 256 * 1024;
/// The time limit for each query of the database.
const DATABASE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a long-polling request waits for a first token. Proxies allow more.
const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(25);
/// How often a waiting request looks for a first token.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The most requests of one stream that wait at a time. Further ones are answered at once.
const MAX_LONG_POLLS_PER_STREAM: usize = 4;

/// Stands for the secret of a stream whose receiver polls with its access token. No store resolves it, so an older
/// release hands nothing out.
pub(super) const ACCESS_TOKEN_SENTINEL: &str = "receiver:token";

/// The settings and state of the endpoint. Needs the feature `http`.
#[derive(Clone)]
pub struct Poll(pub(super) Arc<PollState>, pub(super) Option<Arc<dyn AccessTokens>>);

pub(super) struct PollState {
    directory: Arc<dyn StreamDirectory>,
    pub(super) issuer: String,
    pub(super) keys: SigningKeys,
    secrets: Arc<dyn Secrets>,
    pub(super) pool: PgPool,
    /// The number of waiting requests of each stream.
    long_polls: Mutex<HashMap<StreamId, usize>>,
    failures: StandaloneFailureLog,
    threads: SigningThreads,
}

impl Poll {
    /// Hands out the tokens that the channel [`SsfPoll`](crate::channels::SsfPoll) recorded, as `issuer`, signed with
    /// `keys`. A waiting request holds no connection of `pool`.
    pub fn new(
        directory: Arc<dyn StreamDirectory>,
        issuer: String,
        keys: SigningKeys,
        secrets: Arc<dyn Secrets>,
        pool: PgPool,
    ) -> Self {
        Self(
            Arc::new(PollState {
                directory,
                issuer,
                keys,
                secrets,
                pool,
                long_polls: Mutex::default(),
                failures: StandaloneFailureLog::default(),
                threads: SigningThreads::default(),
            }),
            None,
        )
    }
}

impl std::fmt::Debug for Poll {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Poll")
    }
}

/// Routes `/{stream}` below the path at which the host mounts it. Give each receiver the URL of its stream as its
/// endpoint. Needs the feature `http`.
pub fn router(poll: Poll) -> Router {
    Router::new()
        .route("/{stream}", post(handle_poll))
        .layer((DefaultBodyLimit::max(MAX_BODY_BYTES), map_response_with_state(MAX_BODY_BYTES, add_limit_message)))
        .with_state(poll)
}

/// The request (RFC 8936 2.2). Unknown members are ignored.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PollRequest {
    max_events: Option<u64>,
    #[serde(default)]
    return_immediately: bool,
    #[serde(default)]
    ack: Vec<String>,
    #[serde(default)]
    set_errs: BTreeMap<String, SetError>,
}

/// An error that the receiver reports for a token. The description is ignored.
#[derive(Deserialize)]
struct SetError {
    #[serde(default)]
    err: String,
}

/// The response (RFC 8936 2.3).
#[derive(Serialize, Default)]
#[serde(rename_all = "camelCase")]
struct PollResponse {
    sets: BTreeMap<String, String>,
    more_available: bool,
}

/// A response without tokens.
enum PollError {
    NoAuthorization,
    /// The stream does not exist or the authorization is wrong. One response for both, so that no caller learns which
    /// streams exist.
    Unauthorized,
    /// The access token is not valid, or lacks the scope.
    Token(StreamRequestError),
    Malformed,
    TryAgain,
}

impl IntoResponse for PollError {
    fn into_response(self) -> Response {
        match self {
            // RFC 6750 3.1: only a request with credentials gets an error code.
            Self::NoAuthorization => (StatusCode::UNAUTHORIZED, [(WWW_AUTHENTICATE, "Bearer")]).into_response(),
            Self::Unauthorized => {
                (StatusCode::UNAUTHORIZED, [(WWW_AUTHENTICATE, r#"Bearer error="invalid_token""#)]).into_response()
            }
            Self::Token(error) => error.into_response(),
            Self::Malformed => StatusCode::BAD_REQUEST.into_response(),
            Self::TryAgain => StatusCode::SERVICE_UNAVAILABLE.into_response(),
        }
    }
}

async fn handle_poll(
    State(poll): State<Poll>,
    Path(stream): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    match poll.0.handle_request(poll.1.as_deref(), &stream, &headers, &body).await {
        Ok(response) => ([(CACHE_CONTROL, "no-store")], Json(response)).into_response(),
        Err(error) => error.into_response(),
    }
}

impl PollState {
    async fn handle_request(
        &self,
        tokens: Option<&dyn AccessTokens>,
        stream: &str,
        headers: &HeaderMap,
        body: &[u8],
    ) -> Result<PollResponse, PollError> {
        let stream = self.authorize(tokens, stream, headers).await?;
        let id = stream.id;
        let request: PollRequest = serde_json::from_slice(body).map_err(|_| PollError::Malformed)?;
        self.apply_acks(id, &request).await?;
        let max_events = request
            .max_events
            .map_or(MAX_EVENTS, |max_events| u32::try_from(max_events).unwrap_or(MAX_EVENTS).min(MAX_EVENTS));
        let response = self.fetch_tokens(&stream, max_events).await?;
        if !response.sets.is_empty() || max_events == 0 || request.return_immediately {
            return Ok(response);
        }
        match LongPollPermit::try_acquire(&self.long_polls, id) {
            Some(_waiting) => self.long_poll(id, max_events).await,
            None => Ok(response),
        }
    }

    /// Returns the stream if the request has its authorization.
    async fn authorize(
        &self,
        tokens: Option<&dyn AccessTokens>,
        id: &str,
        headers: &HeaderMap,
    ) -> Result<EventStream, PollError> {
        let authorization = headers.get(AUTHORIZATION).ok_or(PollError::NoAuthorization)?;
        let stream = match Uuid::try_parse(id) {
            Ok(id) => self.read_stream(StreamId(id)).await?.filter(|stream| stream.delivery == StreamDelivery::Poll),
            Err(_) => None,
        };

        let secret_ref = stream.as_ref().and_then(|stream| stream.authorization.as_ref());
        if let Some(secret_ref) = secret_ref.filter(|secret_ref| secret_ref.as_str() != ACCESS_TOKEN_SENTINEL) {
            let secret = self.secrets.resolve(secret_ref).map_err(|error| {
                tracing::warn!(
                    stream = %id,
                    secret = %secret_ref,
                    error = %error,
                    "the stream's secret is not available; its receiver is told to try again"
                );
                PollError::TryAgain
            })?;
            if secret.is(authorization.as_bytes()) {
                return stream.ok_or(PollError::Unauthorized);
            }
        }

        // A wrong secret is checked as an access token too, so that it gets the same response as a stream that does not
        // exist.
        authorize_poll(tokens.ok_or(PollError::Unauthorized)?, &self.pool, id, headers)
            .await
            .map_err(PollError::Token)?;
        let takes_token = secret_ref.is_some_and(|secret_ref| secret_ref.as_str() == ACCESS_TOKEN_SENTINEL);
        stream.filter(|_| takes_token).ok_or(PollError::Unauthorized)
    }

    /// Ends the deliveries that the receiver acknowledged or refused. An unknown error code is recorded as 400, as for
    /// a push.
    async fn apply_acks(&self, stream: StreamId, request: &PollRequest) -> Result<(), PollError> {
        const FALLBACK_REASON: Reason = Reason::Code(const { postrider_actors::ReplyCode::new(400).unwrap() });
        let refused = request
            .set_errs
            .iter()
            .map(|(jti, error)| (jti, Some(parse_error_code(&error.err).unwrap_or(FALLBACK_REASON))));
        let acknowledged = request.ack.iter().filter(|jti| !request.set_errs.contains_key(*jti)).map(|jti| (jti, None));
        let results: Vec<(DeliveryId, Option<Reason>)> =
            refused.chain(acknowledged).filter_map(|(jti, reason)| Some((jti.parse().ok()?, reason))).collect();
        if results.is_empty() {
            return Ok(());
        }
        let channel = names::parse_channel_name(names::SSF_POLL);
        let owner = stream.to_string();
        let settling = async {
            let mut connection = self.pool.acquire().await?;
            fetch::settle_and_list_failed(&mut connection, &channel, &owner, &results).await
        };
        self.failures.count_failed(&channel, &with_database_timeout(settling).await?);
        Ok(())
    }

    /// Looks for a first token until the time is up or the stream is removed.
    async fn long_poll(&self, id: StreamId, max_events: u32) -> Result<PollResponse, PollError> {
        let until = Instant::now() + LONG_POLL_TIMEOUT;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let Some(stream) = self.read_stream(id).await? else { return Ok(PollResponse::default()) };
            let response = self.fetch_tokens(&stream, max_events).await?;
            if !response.sets.is_empty() || Instant::now() >= until {
                return Ok(response);
            }
        }
    }

    async fn read_stream(&self, id: StreamId) -> Result<Option<EventStream>, PollError> {
        with_database_timeout(async { self.directory.stream(&mut *self.pool.acquire().await?, id).await }).await
    }

    /// The oldest pending tokens. A stream that is not enabled gets only those that tell of its status.
    async fn fetch_tokens(&self, stream: &EventStream, max_events: u32) -> Result<PollResponse, PollError> {
        let is_enabled = stream.status == StreamStatus::Enabled;
        let which = if is_enabled { Which::All } else { Which::AboutOwner };
        let owner = stream.id.to_string();
        let reading = async {
            let mut connection = self.pool.acquire().await?;
            fetch::waiting(&mut connection, &names::parse_channel_name(names::SSF_POLL), &owner, which, max_events + 1)
                .await
        };
        let mut waiting = with_database_timeout(reading).await?;

        let mut response =
            PollResponse { more_available: waiting.len() > max_events as usize, ..PollResponse::default() };
        waiting.truncate(max_events as usize);

        for delivery in waiting {
            let Ok(payload) = serde_json::from_str::<StoredSetPayload>(&delivery.payload) else {
                tracing::warn!(
                    delivery = %delivery.id,
                    "a newer release wrote this event, so this one does not send it; finish the upgrade"
                );
                continue;
            };
            if !is_enabled && !payload.event.is_status_event() {
                continue;
            }

            let token = self.sign_token(stream, delivery.id, payload).await?;
            response.sets.insert(delivery.id.to_string(), token);
            // Even quick signatures add up.
            tokio::task::yield_now().await;
        }

        // If no token could be handed out, asking again at once would not help either.
        response.more_available &= max_events == 0 || !response.sets.is_empty();
        Ok(response)
    }

    async fn sign_token(
        &self,
        stream: &EventStream,
        delivery: DeliveryId,
        payload: StoredSetPayload,
    ) -> Result<String, PollError> {
        let issuer = self.issuer.clone();
        let keys = self.keys.clone();
        let signing = self.threads.sign_polled_token(payload.algorithm, move || payload.sign(&issuer, delivery, &keys));
        let signed = signing.await.ok_or_else(|| {
            tracing::warn!(
                stream = %stream.id,
                "no thread was free to sign a security event token; the receiver is told to try again"
            );
            PollError::TryAgain
        })?;

        signed.map_err(|reason| {
            tracing::warn!(
                stream = %stream.id,
                %reason,
                "cannot sign a security event token; the receiver is told to try again"
            );
            PollError::TryAgain
        })
    }
}

async fn with_database_timeout<T>(work: impl Future<Output = Result<T, sqlx::Error>>) -> Result<T, PollError> {
    match tokio::time::timeout(DATABASE_TIMEOUT, work).await {
        Ok(Ok(done)) => return Ok(done),
        Ok(Err(error)) => {
            tracing::warn!(
                error = %describe_sqlx_error(&error),
                "cannot read a stream's events; the receiver is told to try again"
            );
            tracing::debug!(%error, "the whole error of the read");
        }
        Err(_) => tracing::warn!("the database did not answer in time; the receiver is told to try again"),
    }
    Err(PollError::TryAgain)
}

/// Counts a waiting request until this is dropped.
struct LongPollPermit<'a>(&'a Mutex<HashMap<StreamId, usize>>, StreamId);

impl<'a> LongPollPermit<'a> {
    /// Adds a waiting request. `None` if the stream already has [`MAX_LONG_POLLS_PER_STREAM`] of them.
    fn try_acquire(waiting: &'a Mutex<HashMap<StreamId, usize>>, stream: StreamId) -> Option<Self> {
        let mut streams = waiting.locked();
        let requests = streams.entry(stream).or_default();
        if *requests >= MAX_LONG_POLLS_PER_STREAM {
            return None;
        }
        *requests += 1;
        Some(Self(waiting, stream))
    }
}

impl Drop for LongPollPermit<'_> {
    fn drop(&mut self) {
        let mut streams = self.0.locked();
        if let Entry::Occupied(mut requests) = streams.entry(self.1) {
            *requests.get_mut() -= 1;
            if *requests.get() == 0 {
                requests.remove();
            }
        }
    }
}
