//! The responses to requests that are not carried out.

use std::time::Duration;

use axum::Json;
use axum::http::header::{RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use serde_json::json;

use super::access::{Scope, TokenError};
use super::configuration::MIN_VERIFICATION_INTERVAL_SECS;
use crate::identity::ActError;
use crate::receivers::ReceiverError;
use crate::receivers::third_party::is_lock_or_idle_timeout;

/// The time limit for one request, with the check of its token.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// Nothing changed, except perhaps after `TryAgain`.
#[derive(Debug)]
pub(in crate::channels::ssf) enum StreamRequestError {
    Invalid(String),
    NoToken,
    InvalidToken(&'static str),
    LacksScope(Scope),
    StoppedByOperator,
    /// Also for another receiver's stream, so that no caller learns which streams exist.
    NoSuchStream,
    TooManyStreams(u32),
    TooSoon,
    /// The request gave up its wait for a lock, and can start over.
    LockTimeout,
    TryAgain,
}

impl StreamRequestError {
    pub(super) fn invalid(why: impl Into<String>) -> Self {
        Self::Invalid(why.into())
    }

    pub(super) async fn with_timeout<T>(work: impl Future<Output = Result<T, Self>>) -> Result<T, Self> {
        tokio::time::timeout(REQUEST_TIMEOUT, work)
            .await
            .unwrap_or_else(|_| Err(Self::log_internal(&"no answer in time")))
    }

    pub(super) fn log_internal(error: &dyn std::fmt::Display) -> Self {
        tracing::warn!(%error, "cannot carry out a receiver's request about its streams; it is told to try again");
        Self::TryAgain
    }
}

impl IntoResponse for StreamRequestError {
    fn into_response(self) -> Response {
        let header = match &self {
            Self::NoToken => Some((WWW_AUTHENTICATE, "Bearer".to_owned())),
            Self::InvalidToken(_) => Some((WWW_AUTHENTICATE, r#"Bearer error="invalid_token""#.to_owned())),
            Self::LacksScope(scope) => {
                Some((WWW_AUTHENTICATE, format!(r#"Bearer error="insufficient_scope", scope="{}""#, scope.as_str())))
            }
            Self::TooSoon => Some((RETRY_AFTER, MIN_VERIFICATION_INTERVAL_SECS.to_string())),
            _ => None,
        };

        let (status, error, why) = match self {
            Self::Invalid(why) => (StatusCode::BAD_REQUEST, "invalid_request", why),
            Self::NoToken => {
                (StatusCode::UNAUTHORIZED, "unauthorized", "send an access token as Authorization: Bearer".into())
            }
            Self::InvalidToken(why) => (StatusCode::UNAUTHORIZED, "invalid_token", why.into()),
            Self::LacksScope(scope) => {
                (StatusCode::FORBIDDEN, "insufficient_scope", format!("the token needs the scope {}", scope.as_str()))
            }
            Self::StoppedByOperator => {
                let why = "the transmitter's operator has stopped your stream; ask them to resume or remove it";
                (StatusCode::FORBIDDEN, "access_denied", why.into())
            }
            Self::NoSuchStream => (StatusCode::NOT_FOUND, "not_found", "you have no stream with this stream_id".into()),
            Self::TooManyStreams(max_streams) => {
                let why = format!("you have reached the limit of streams ({max_streams}); change or delete one");
                (StatusCode::CONFLICT, "conflict", why)
            }
            Self::TooSoon => {
                let why = format!("wait {MIN_VERIFICATION_INTERVAL_SECS} seconds between verifications");
                (StatusCode::TOO_MANY_REQUESTS, "slow_down", why)
            }
            Self::TryAgain | Self::LockTimeout => {
                (StatusCode::SERVICE_UNAVAILABLE, "temporarily_unavailable", "try again later".into())
            }
        };

        let mut response = (status, Json(json!({ "error": error, "error_description": why }))).into_response();
        let header = header.and_then(|(name, value)| Some((name, HeaderValue::try_from(value).ok()?)));
        response.headers_mut().extend(header);
        response
    }
}

impl From<TokenError> for StreamRequestError {
    fn from(error: TokenError) -> Self {
        match error {
            TokenError::Invalid(why) => Self::InvalidToken(why),
            TokenError::Unavailable => Self::TryAgain,
        }
    }
}

impl From<sqlx::Error> for StreamRequestError {
    fn from(error: sqlx::Error) -> Self {
        if is_lock_or_idle_timeout(&error) { Self::LockTimeout } else { Self::log_internal(&error) }
    }
}

impl From<ReceiverError> for StreamRequestError {
    fn from(error: ReceiverError) -> Self {
        match error {
            ReceiverError::Refused { why, .. } => Self::Invalid(why),
            ReceiverError::Database(error) => error.into(),
            error => Self::log_internal(&error),
        }
    }
}

impl From<ActError> for StreamRequestError {
    fn from(error: ActError) -> Self {
        match error {
            ActError::NoSuch(_) => Self::NoSuchStream,
            ActError::Database(error) => error.into(),
            error => Self::log_internal(&error),
        }
    }
}
