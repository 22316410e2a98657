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

use super::call::Call;
use super::limits::{BODY_TIMEOUT, LARGEST_BODY, REQUEST_TIMEOUT};
use super::once::Once;
use super::problem::{LockTimeout, Refusal, as_problem};
use super::tokens::{self, Found};
use super::{Api, DOCUMENT, record};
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
    let token = match tokens::find(&api.connections.pool, &text).await? {
        Found::Valid(token) => token,
        found => {
            api.limits.check_rate(None)?;
            return without_token(api, request, next, found).await;
        }
    };
    api.limits.check_rate(Some(&token))?;
    let _of_customer = token.customer.as_deref().map(|customer| api.limits.enter_as(customer)).transpose()?;
    if token.is_read_only && !request.method().is_safe() {
        return Err(Refusal::lacks_right("this token is read-only"));
    }
    // The paths are named here, so that a new route is closed to such a token.
    let path = request.uri().path();
    if token.is_send_only && !record::PATHS.contains(&path) && path != DOCUMENT {
        return Err(Refusal::lacks_right("this token only sends; use another one to read or change anything"));
    }
    let (mut head, body) = request.into_parts();
    let largest = record::largest_body(head.uri.path(), &token.permissions).unwrap_or(LARGEST_BODY);
    let declared = body.size_hint().upper().and_then(|bytes| usize::try_from(bytes).ok());
    let _of_memory = api.limits.make_room(declared.unwrap_or(largest).min(largest)).await?;
    let body = read(body, largest).await?;
    let once = Once::of(&text, &head, &body)?;
    head.extensions.insert(Call { api: Arc::clone(api), token, once, body_bytes: body.len() });
    let mut retries = LockRetries::default();
    loop {
        let response = next.clone().run(Request::from_parts(head.clone(), Body::from(body.clone()))).await;
        if response.extensions().get::<LockTimeout>().is_none() || !retries.wait().await {
            return Ok(response);
        }
    }
}

async fn without_token(api: &Api, request: Request, next: Next, found: Found) -> Result<Response, Refusal> {
    if !tokens::any_exists(&api.connections.pool).await? {
        let why = "the API is off, because no token exists; create one with `postrider tokens add NAME`";
        return Err(Refusal::new(StatusCode::NOT_FOUND, why));
    }
    if request.uri().path() == DOCUMENT {
        return Ok(next.run(request).await);
    }
    Err(match (bearer(request.headers()), found) {
        (None, _) => Refusal::no_token("the token is missing; send it as `Authorization: Bearer TOKEN`"),
        (_, Found::Expired) => Refusal::invalid_token("the token has expired; get a new one"),
        _ => Refusal::invalid_token("the token is wrong, revoked or long expired; get a new one"),
    })
}

fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    Some(token.trim()).filter(|token| scheme.eq_ignore_ascii_case("bearer") && !token.is_empty())
}

/// Reads the whole body now, so that a slow client never holds a database connection.
async fn read(body: Body, largest: usize) -> Result<Bytes, Refusal> {
    let late =
        |_| Refusal::new(StatusCode::REQUEST_TIMEOUT, format!("the body did not arrive within {BODY_TIMEOUT:?}"));
    timeout(BODY_TIMEOUT, to_bytes(body, largest)).await.map_err(late)?.map_err(|error| {
        if error.into_inner().is::<LengthLimitError>() {
            Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, format!("the body has more than {largest} bytes"))
        } else {
            Refusal::new(StatusCode::BAD_REQUEST, "the body is incomplete; send the request again")
        }
    })
}
