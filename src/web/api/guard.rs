//! The checks that every request passes before its handler runs: token, limits, and the size of the body.

use std::sync::Arc;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, CACHE_CONTROL};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http_body_util::LengthLimitError;
use tokio::time::timeout;
use tracing::Instrument;

use super::call::Call;
use super::limits::{BODY_TIMEOUT, LARGEST_BODY, REQUEST_TIMEOUT};
use super::once::Once;
use super::problem::{LockTimeout, Refusal, as_problem};
use super::{Api, DOCUMENT, tokens};
use crate::receivers::third_party::LockRetries;

pub(super) async fn guard(State(api): State<Arc<Api>>, request: Request, next: Next) -> Response {
    // A statement keeps its connection if the client hangs up. In a task of its own, the request keeps its limits as long.
    let answering = async move { timeout(REQUEST_TIMEOUT, admit(&api, request, next)).await };
    let mut response = match tokio::spawn(answering.in_current_span()).await {
        Ok(Ok(Ok(response))) => as_problem(response).await,
        Ok(Ok(Err(refusal))) => refusal.into_response(),
        Ok(Err(_)) => Refusal::unavailable("the request took too long").into_response(),
        Err(error) => Refusal::internal(&error).into_response(),
    };
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

async fn admit(api: &Arc<Api>, request: Request, next: Next) -> Result<Response, Refusal> {
    let _under_way = api.limits.enter()?;
    let text = bearer(request.headers()).unwrap_or_default().to_owned();
    // Nothing is cached, so a revocation applies to the next request on every replica.
    let token = if tokens::is_well_formed(&text) { tokens::find(&api.connections.pool, &text).await? } else { None };
    api.limits.check_rate(token.as_ref())?;
    let Some(token) = token else { return without_token(api, request, next).await };
    let _of_customer = token.customer.as_deref().map(|customer| api.limits.enter_as(customer)).transpose()?;
    if token.is_read_only && !request.method().is_safe() {
        return Err(Refusal::forbidden("this token is read-only"));
    }
    let (mut head, body) = request.into_parts();
    let body = read(body).await?;
    let once = Once::of(&text, &head, &body)?;
    head.extensions.insert(Call { api: Arc::clone(api), token, once });
    let mut retries = LockRetries::default();
    loop {
        let response = next.clone().run(Request::from_parts(head.clone(), Body::from(body.clone()))).await;
        if response.extensions().get::<LockTimeout>().is_none() || !retries.wait().await {
            return Ok(response);
        }
    }
}

async fn without_token(api: &Api, request: Request, next: Next) -> Result<Response, Refusal> {
    if !tokens::any_exists(&api.connections.pool).await? {
        let why = "the API is off, because no token exists; create one with `postrider tokens add NAME`";
        return Err(Refusal::new(StatusCode::NOT_FOUND, why));
    }
    if request.uri().path() == DOCUMENT {
        return Ok(next.run(request).await);
    }
    let why = "the token is missing, wrong or revoked; send it as `Authorization: Bearer TOKEN`";
    Err(Refusal::new(StatusCode::UNAUTHORIZED, why))
}

fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// Reads the whole body now, so that a slow client never holds a database connection.
async fn read(body: Body) -> Result<Bytes, Refusal> {
    let late =
        |_| Refusal::new(StatusCode::REQUEST_TIMEOUT, format!("the body did not arrive within {BODY_TIMEOUT:?}"));
    timeout(BODY_TIMEOUT, to_bytes(body, LARGEST_BODY)).await.map_err(late)?.map_err(|error| {
        if error.into_inner().is::<LengthLimitError>() {
            Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, format!("the body has more than {LARGEST_BODY} bytes"))
        } else {
            Refusal::new(StatusCode::BAD_REQUEST, "the body is incomplete; send the request again")
        }
    })
}
