//! Errors as RFC 9457 describes them.

use std::time::Duration;

use axum::Json;
use axum::body::to_bytes;
use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use utoipa::ToSchema;

use crate::customer::ActionError;
use crate::queue::OperateError;
use crate::receivers::ReceiverError;

pub(super) const MEDIA_TYPE: &str = "application/problem+json";
/// A longer text of a rejection repeats too much of the request.
const MAX_REJECTION_BYTES: usize = 4096;

/// A request was refused or failed.
#[derive(Debug)]
pub(super) struct ApiError {
    status: StatusCode,
    detail: String,
    retry_after: Option<Duration>,
    lock_timeout: Option<LockTimeoutMarker>,
    /// The value of `WWW-Authenticate` (RFC 6750, 3).
    challenge: Option<&'static str>,
}

/// Marks the response to a request that gave up its wait for a lock or was cut off, and can start over.
#[derive(Debug, Clone, Copy)]
pub(super) struct LockTimeoutMarker;

/// An error (RFC 9457).
#[derive(Serialize, ToSchema)]
pub(super) struct Problem {
    /// Always `about:blank`: the status names the kind of error.
    #[serde(rename = "type")]
    kind: String,
    /// The name of the status.
    title: String,
    /// The HTTP status.
    status: u16,
    /// The cause and the next step, for people.
    detail: String,
}

impl ApiError {
    pub(super) fn new(status: StatusCode, detail: impl ToString) -> Self {
        Self { status, detail: detail.to_string(), retry_after: None, lock_timeout: None, challenge: None }
    }

    pub(super) fn invalid(detail: impl ToString) -> Self {
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, detail)
    }

    pub(super) fn forbidden(detail: impl ToString) -> Self {
        Self::new(StatusCode::FORBIDDEN, detail)
    }

    pub(super) fn no_token(detail: &str) -> Self {
        Self { challenge: Some("Bearer"), ..Self::new(StatusCode::UNAUTHORIZED, detail) }
    }

    pub(super) fn invalid_token(detail: &str) -> Self {
        Self { challenge: Some(r#"Bearer error="invalid_token""#), ..Self::new(StatusCode::UNAUTHORIZED, detail) }
    }

    /// Only another kind of token may do this.
    pub(super) fn insufficient_scope(detail: impl ToString) -> Self {
        Self { challenge: Some(r#"Bearer error="insufficient_scope""#), ..Self::forbidden(detail) }
    }

    pub(super) fn conflict(detail: impl ToString) -> Self {
        Self::new(StatusCode::CONFLICT, detail)
    }

    pub(super) fn not_found(noun: &str) -> Self {
        ActionError::not_found(noun).into()
    }

    pub(super) fn unavailable(why: &str) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, format!("{why}; try again")).with_retry_after(Duration::ZERO)
    }

    pub(super) fn with_retry_after(self, wait: Duration) -> Self {
        Self { retry_after: Some(wait), ..self }
    }

    pub(super) fn internal(error: &dyn std::error::Error) -> Self {
        tracing::error!(%error, "a request to the API failed");
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, "the request failed; the server's log says why")
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let Self { status, detail, retry_after, lock_timeout, challenge } = self;
        let title = status.canonical_reason().unwrap_or_default().to_owned();
        let problem = Problem { kind: "about:blank".to_owned(), title, status: status.as_u16(), detail };
        let mut response = (status, [(CONTENT_TYPE, MEDIA_TYPE)], Json(problem)).into_response();
        if let Some(wait) = retry_after {
            response.headers_mut().insert(RETRY_AFTER, (wait.as_secs() + 1).into());
        }
        if let Some(mark) = lock_timeout {
            response.extensions_mut().insert(mark);
        }
        if let Some(challenge) = challenge {
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
        }
        response
    }
}

impl From<ActionError> for ApiError {
    fn from(error: ActionError) -> Self {
        let denied = |action: &str| format!("a customer's token may not {action}");
        match error {
            ActionError::NotFound(why) => Self::new(StatusCode::NOT_FOUND, why),
            ActionError::OutOfScope(action) => Self::insufficient_scope(denied(&action)),
            ActionError::Restricted(action) => Self::forbidden(denied(action)),
            ActionError::Forbidden(why) => Self::forbidden(why),
            ActionError::Conflict(why) => Self::conflict(why),
            ActionError::Invalid(why) => Self::invalid(why),
            ActionError::LockTimeout => {
                let unavailable = Self::unavailable("another transaction has locked what the request needs");
                Self { lock_timeout: Some(LockTimeoutMarker), ..unavailable }
            }
            ActionError::CutOff => {
                let unavailable = Self::unavailable("the database ended the session and rolled back its transaction");
                Self { lock_timeout: Some(LockTimeoutMarker), ..unavailable }
            }
            ActionError::Unavailable(error) => {
                tracing::debug!(%error, "the database did not answer a request to the API");
                Self::unavailable("the database is busy or cannot be reached")
            }
            ActionError::TestResultUnknown => {
                Self::unavailable("the test message was recorded, but its result could not be read")
            }
            ActionError::Record(error) => Self::internal(&error),
            ActionError::Database(error) => Self::internal(&error),
        }
    }
}

impl From<sqlx::Error> for ApiError {
    fn from(error: sqlx::Error) -> Self {
        ActionError::from(error).into()
    }
}

impl From<ReceiverError> for ApiError {
    fn from(error: ReceiverError) -> Self {
        ActionError::from(error).into()
    }
}

impl From<OperateError> for ApiError {
    fn from(error: OperateError) -> Self {
        ActionError::from(error).into()
    }
}

pub(super) async fn no_such_path() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, "there is no such path; openapi.json lists all")
}

/// Gives the router's and the extractors' own rejections the form of a problem.
pub(super) async fn rejection_to_problem(response: Response) -> Response {
    let status = response.status();
    if status.is_success() || response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind == MEDIA_TYPE) {
        return response;
    }
    let text = to_bytes(response.into_body(), MAX_REJECTION_BYTES).await.unwrap_or_default();
    let detail = match status {
        StatusCode::METHOD_NOT_ALLOWED => "this path does not take the method; Allow lists those that it takes".into(),
        _ if text.is_empty() => "the request is not valid; openapi.json describes it".into(),
        _ => String::from_utf8_lossy(&text),
    };
    ApiError::new(status, detail).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_that_the_server_has_ended_starts_over_and_blames_no_lock() {
        let ApiError { detail, lock_timeout, .. } = sqlx::Error::Io(std::io::ErrorKind::BrokenPipe.into()).into();
        assert!(detail.contains("rolled back") && !detail.contains("lock") && lock_timeout.is_some(), "{detail}");
    }
}
