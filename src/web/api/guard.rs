//! The checks that every request passes before its handler runs: token, limits, and the size of the body.

use std::sync::Arc;

use axum::body::{Body, Bytes, HttpBody, to_bytes};
use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, CACHE_CONTROL};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http_body_util::LengthLimitError;
use tokio::time::timeout;
use tracing::Instrument;

use super::context::ApiContext;
use super::idempotency::IdempotencyKey;
use super::limits::{BODY_TIMEOUT, MAX_BODY_BYTES};
use super::problem::{ApiError, LockTimeoutMarker, rejection_to_problem};
use super::tokens::{self, TokenLookup};
use super::{Api, OPENAPI_PATH, record};
use crate::customer::ACTION_TIMEOUT;
use crate::receivers::third_party::LockRetries;

pub(super) async fn guard(State(api): State<Arc<Api>>, request: Request, next: Next) -> Response {
    // A statement keeps its connection if the client hangs up. In a task of its own, the request keeps its limits as
    // long.
    let handling = async move { timeout(ACTION_TIMEOUT, authorize_and_run(&api, request, next)).await };
    let mut response = match tokio::spawn(handling.in_current_span()).await {
        Ok(Ok(Ok(response))) => rejection_to_problem(response).await,
        Ok(Ok(Err(error))) => error.into_response(),
        Ok(Err(_)) => ApiError::unavailable("the request took too long, and may have been carried out all the same")
            .into_response(),
        Err(error) => ApiError::internal(&error).into_response(),
    };
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

async fn authorize_and_run(api: &Arc<Api>, request: Request, next: Next) -> Result<Response, ApiError> {
    let _in_flight = api.limits.try_acquire()?;
    let bearer = bearer_token(request.headers()).unwrap_or_default().to_owned();
    // Nothing is cached, so a revocation applies to the next request on every replica.
    let token = match tokens::find(&api.config.connections.pool, &bearer).await? {
        TokenLookup::Valid(token) => token,
        lookup => {
            api.limits.check_rate(None)?;
            return handle_unauthenticated(api, request, next, lookup).await;
        }
    };

    api.limits.check_rate(Some(&token))?;
    let _customer_permit =
        token.customer.as_deref().map(|customer| api.limits.try_acquire_for_customer(customer)).transpose()?;

    if token.is_read_only && !request.method().is_safe() {
        return Err(ApiError::insufficient_scope("this token is read-only"));
    }
    // The paths are named here, so that a new route is closed to such a token.
    let path = request.uri().path();
    if token.is_send_only && !record::PATHS.contains(&path) && path != OPENAPI_PATH {
        return Err(ApiError::insufficient_scope("this token only sends; use another one to read or change anything"));
    }

    let (mut head, body) = request.into_parts();
    let max_bytes = record::max_body_bytes(head.uri.path(), &token.permissions).unwrap_or(MAX_BODY_BYTES);
    let declared = body.size_hint().upper().and_then(|bytes| usize::try_from(bytes).ok());
    let _body_permit = api.limits.acquire_body_permit(declared.unwrap_or(max_bytes).min(max_bytes)).await?;
    let body = read_body(body, max_bytes).await?;
    let idempotency = IdempotencyKey::from_request(&bearer, &head, &body)?;
    head.extensions.insert(ApiContext::new(api, token, idempotency, body.len()));

    // A handler that gave up its wait for a lock starts over, with the same head and body.
    let mut retries = LockRetries::default();
    loop {
        let response = next.clone().run(Request::from_parts(head.clone(), Body::from(body.clone()))).await;
        if response.extensions().get::<LockTimeoutMarker>().is_none() || !retries.wait().await {
            return Ok(response);
        }
    }
}

async fn handle_unauthenticated(
    api: &Api,
    request: Request,
    next: Next,
    lookup: TokenLookup,
) -> Result<Response, ApiError> {
    // The holder of the last token learns that it was revoked. A 404 would say that the receiver is gone.
    let needs_verdict_on_token = !matches!(lookup, TokenLookup::Malformed) && request.uri().path() != OPENAPI_PATH;
    if !needs_verdict_on_token && !tokens::any_exists(&api.config.connections.pool).await? {
        let why = "the API is off, because no token exists; create one with `postrider tokens add NAME`";
        return Err(ApiError::new(StatusCode::NOT_FOUND, why));
    }
    if request.uri().path() == OPENAPI_PATH {
        return Ok(next.run(request).await);
    }
    Err(match (bearer_token(request.headers()), lookup) {
        (None, _) => ApiError::no_token("the token is missing; send it as `Authorization: Bearer TOKEN`"),
        (_, TokenLookup::Expired) => ApiError::invalid_token("the token has expired; get a new one"),
        _ => ApiError::invalid_token("the token is wrong, revoked or long expired; get a new one"),
    })
}

fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    Some(token.trim()).filter(|token| scheme.eq_ignore_ascii_case("bearer") && !token.is_empty())
}

/// Reads the whole body now, so that a slow client never holds a database connection.
async fn read_body(body: Body, max_bytes: usize) -> Result<Bytes, ApiError> {
    let late =
        |_| ApiError::new(StatusCode::REQUEST_TIMEOUT, format!("the body did not arrive within {BODY_TIMEOUT:?}"));
    timeout(BODY_TIMEOUT, to_bytes(body, max_bytes)).await.map_err(late)?.map_err(|error| {
        if error.into_inner().is::<LengthLimitError>() {
            ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, format!("the body has more than {max_bytes} bytes"))
        } else {
            ApiError::new(StatusCode::BAD_REQUEST, "the body is incomplete; send the request again")
        }
    })
}
