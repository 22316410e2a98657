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

use super::answer::refusal;
use super::management::{AccessTokens, Refusal, admit_poll};
use super::payload::StoredSet;
use crate::channels::body_limit::name_limit;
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

/// The most tokens in one answer, even if `maxEvents` asks for more.
const MOST: u32 = 100;
/// The most bytes of a request's body: enough to acknowledge several thousand tokens.
const LARGEST_BODY: usize = 256 * 1024;
/// The time limit for each query of the database.
const DATABASE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a long-polling request waits for a first token. Proxies allow more.
const LONG_POLL: Duration = Duration::from_secs(25);
/// How often a waiting request looks for a first token.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// The most requests of one stream that wait at a time. Further ones are answered at once.
const WAITING: usize = 4;

/// Stands for the secret of a stream whose receiver polls with its access token. No store resolves it, so an older release
/// hands nothing out.
pub(super) const BY_ACCESS_TOKEN: &str = "receiver:token";

/// The settings and state of the endpoint. Needs the feature `http`.
#[derive(Clone)]
pub struct Poll(pub(super) Arc<Parts>, pub(super) Option<Arc<dyn AccessTokens>>);

pub(super) struct Parts {
    directory: Arc<dyn StreamDirectory>,
    pub(super) issuer: String,
    pub(super) keys: SigningKeys,
    secrets: Arc<dyn Secrets>,
    pub(super) pool: PgPool,
    /// The number of waiting requests of each stream.
    kept_waiting: Mutex<HashMap<StreamId, usize>>,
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
        let (kept_waiting, failures) = Default::default();
        Self(
            Arc::new(Parts {
                directory,
                issuer,
                keys,
                secrets,
                pool,
                kept_waiting,
                failures,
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
        .route("/{stream}", post(answer))
        .layer((DefaultBodyLimit::max(LARGEST_BODY), map_response_with_state(LARGEST_BODY, name_limit)))
        .with_state(poll)
}

/// The request (RFC 8936 2.2). Unknown members are ignored.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Asked {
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

/// The answer (RFC 8936 2.3).
#[derive(Serialize, Default)]
#[serde(rename_all = "camelCase")]
struct Handed {
    sets: BTreeMap<String, String>,
    more_available: bool,
}

/// An answer without tokens.
enum Refused {
    NoAuthorization,
    /// The stream does not exist or the authorization is wrong. One answer for both, so that no caller learns which
    /// streams exist.
    Unauthorized,
    /// The access token is not valid, or lacks the scope.
    Token(Refusal),
    Malformed,
    TryAgain,
}

impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        match self {
            // RFC 6750 3.1: only a request with credentials gets an error code.
            Self::NoAuthorization => (StatusCode::UNAUTHORIZED, [(WWW_AUTHENTICATE, "Bearer")]).into_response(),
            Self::Unauthorized => {
                (StatusCode::UNAUTHORIZED, [(WWW_AUTHENTICATE, r#"Bearer error="invalid_token""#)]).into_response()
            }
            Self::Token(refusal) => refusal.into_response(),
            Self::Malformed => StatusCode::BAD_REQUEST.into_response(),
            Self::TryAgain => StatusCode::SERVICE_UNAVAILABLE.into_response(),
        }
    }
}

async fn answer(State(poll): State<Poll>, Path(stream): Path<String>, headers: HeaderMap, body: Bytes) -> Response {
    match poll.0.answer(poll.1.as_deref(), &stream, &headers, &body).await {
        Ok(handed) => ([(CACHE_CONTROL, "no-store")], Json(handed)).into_response(),
        Err(refused) => refused.into_response(),
    }
}

impl Parts {
    async fn answer(
        &self,
        tokens: Option<&dyn AccessTokens>,
        stream: &str,
        headers: &HeaderMap,
        body: &[u8],
    ) -> Result<Handed, Refused> {
        let stream = self.admit(tokens, stream, headers).await?;
        let id = stream.id;
        let asked: Asked = serde_json::from_slice(body).map_err(|_| Refused::Malformed)?;
        self.settle(id, &asked).await?;
        let most = asked.max_events.map_or(MOST, |most| u32::try_from(most).unwrap_or(MOST).min(MOST));
        let handed = self.hand_out(&stream, most).await?;
        if !handed.sets.is_empty() || most == 0 || asked.return_immediately {
            return Ok(handed);
        }
        match KeptWaiting::begin(&self.kept_waiting, id) {
            Some(_waiting) => self.wait(id, most).await,
            None => Ok(handed),
        }
    }

    /// Returns the stream if the request has its authorization.
    async fn admit(
        &self,
        tokens: Option<&dyn AccessTokens>,
        id: &str,
        headers: &HeaderMap,
    ) -> Result<EventStream, Refused> {
        let shown = headers.get(AUTHORIZATION).ok_or(Refused::NoAuthorization)?;
        let stream = match Uuid::try_parse(id) {
            Ok(id) => self.stream(StreamId(id)).await?.filter(|stream| stream.delivery == StreamDelivery::Poll),
            Err(_) => None,
        };
        let reference = stream.as_ref().and_then(|stream| stream.authorization.as_ref());
        if let Some(reference) = reference.filter(|reference| reference.as_str() != BY_ACCESS_TOKEN) {
            let secret = self.secrets.resolve(reference).map_err(|error| {
                tracing::warn!(stream = %id, secret = %reference, error = %error, "the stream's secret is not available; its receiver is told to try again");
                Refused::TryAgain
            })?;
            if secret.is(shown.as_bytes()) {
                return stream.ok_or(Refused::Unauthorized);
            }
        }
        // A wrong secret takes this way too, so that it gets the same answer as a stream that does not exist.
        admit_poll(tokens.ok_or(Refused::Unauthorized)?, &self.pool, id, headers).await.map_err(Refused::Token)?;
        let takes_token = reference.is_some_and(|reference| reference.as_str() == BY_ACCESS_TOKEN);
        stream.filter(|_| takes_token).ok_or(Refused::Unauthorized)
    }

    /// Ends the deliveries that the receiver acknowledged or refused. An unknown error code is recorded as 400, as for
    /// a push.
    async fn settle(&self, stream: StreamId, asked: &Asked) -> Result<(), Refused> {
        const OTHER: Reason = Reason::Code(const { postrider_actors::ReplyCode::new(400).unwrap() });
        let refused = asked.set_errs.iter().map(|(jti, error)| (jti, Some(refusal(&error.err).unwrap_or(OTHER))));
        let taken = asked.ack.iter().filter(|jti| !asked.set_errs.contains_key(*jti)).map(|jti| (jti, None));
        let said: Vec<(DeliveryId, Option<Reason>)> =
            refused.chain(taken).filter_map(|(jti, reason)| Some((jti.parse().ok()?, reason))).collect();
        if said.is_empty() {
            return Ok(());
        }
        let (channel, owner) = (names::parse_channel_name(names::SSF_POLL), stream.to_string());
        let settling = async {
            let mut connection = self.pool.acquire().await?;
            fetch::settle_and_list_failed(&mut connection, &channel, &owner, &said).await
        };
        self.failures.note_failed(&channel, &in_time(settling).await?);
        Ok(())
    }

    /// Looks for a first token until the time is up or the stream is removed.
    async fn wait(&self, id: StreamId, most: u32) -> Result<Handed, Refused> {
        let until = Instant::now() + LONG_POLL;
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let Some(stream) = self.stream(id).await? else { return Ok(Handed::default()) };
            let handed = self.hand_out(&stream, most).await?;
            if !handed.sets.is_empty() || Instant::now() >= until {
                return Ok(handed);
            }
        }
    }

    async fn stream(&self, id: StreamId) -> Result<Option<EventStream>, Refused> {
        in_time(async { self.directory.stream(&mut *self.pool.acquire().await?, id).await }).await
    }

    /// The oldest pending tokens. A stream that is not enabled gets only those that tell of its status.
    async fn hand_out(&self, stream: &EventStream, most: u32) -> Result<Handed, Refused> {
        let enabled = stream.status == StreamStatus::Enabled;
        let which = if enabled { Which::All } else { Which::AboutOwner };
        let owner = stream.id.to_string();
        let reading = async {
            let mut connection = self.pool.acquire().await?;
            fetch::waiting(&mut connection, &names::parse_channel_name(names::SSF_POLL), &owner, which, most + 1).await
        };
        let mut waiting = in_time(reading).await?;
        let mut handed = Handed { more_available: waiting.len() > most as usize, ..Handed::default() };
        waiting.truncate(most as usize);
        for one in waiting {
            let Ok(payload) = serde_json::from_str::<StoredSet>(&one.payload) else {
                tracing::warn!(delivery = %one.id, "a newer release wrote this event, so this one does not send it; finish the upgrade");
                continue;
            };
            if !enabled && !payload.event.tells_of_status() {
                continue;
            }
            let issuer = self.issuer.clone();
            let keys = self.keys.clone();
            let signing =
                self.threads.sign_token(None, payload.algorithm, move || payload.sign(&issuer, one.id, &keys));
            let signed = signing.await.map_err(|_| {
                tracing::warn!(stream = %stream.id, "no thread was free to sign a security event token; the receiver is told to try again");
                Refused::TryAgain
            })?;
            let token = signed.map_err(|reason| {
                tracing::warn!(stream = %stream.id, %reason, "cannot sign a security event token; the receiver is told to try again");
                Refused::TryAgain
            })?;
            handed.sets.insert(one.id.to_string(), token);
            // Even quick signatures add up.
            tokio::task::yield_now().await;
        }
        // If no token could be handed out, asking again at once would not help either.
        handed.more_available &= most == 0 || !handed.sets.is_empty();
        Ok(handed)
    }
}

async fn in_time<T>(work: impl Future<Output = Result<T, sqlx::Error>>) -> Result<T, Refused> {
    match tokio::time::timeout(DATABASE_TIMEOUT, work).await {
        Ok(Ok(done)) => return Ok(done),
        Ok(Err(error)) => {
            tracing::warn!(error = %describe_sqlx_error(&error), "cannot read a stream's events; the receiver is told to try again");
            tracing::debug!(%error, "the whole error of the read");
        }
        Err(_) => tracing::warn!("the database did not answer in time; the receiver is told to try again"),
    }
    Err(Refused::TryAgain)
}

/// Counts a waiting request until this is dropped.
struct KeptWaiting<'a>(&'a Mutex<HashMap<StreamId, usize>>, StreamId);

impl<'a> KeptWaiting<'a> {
    /// Adds a waiting request. `None` if the stream already has [`WAITING`] of them.
    fn begin(waiting: &'a Mutex<HashMap<StreamId, usize>>, stream: StreamId) -> Option<Self> {
        let mut streams = waiting.locked();
        let requests = streams.entry(stream).or_default();
        if *requests >= WAITING {
            return None;
        }
        *requests += 1;
        Some(Self(waiting, stream))
    }
}

impl Drop for KeptWaiting<'_> {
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
