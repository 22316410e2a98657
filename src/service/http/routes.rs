//! The routes for health and for the key set, and the pools of the receivers' routes.

use axum::Router;
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use sqlx::PgPool;

use super::health::{HealthAnswer, Readiness};
use crate::keys::signing::SigningKeys;
use crate::primary::Primary;
use crate::queue;
use crate::service::settings::Settings;

/// How long receivers may cache the key set. A new key must be published for as long before it signs.
const KEY_SET_LIFETIME: &str = "public, max-age=300";

/// Few connections suffice, because each request is short.
const CONNECTIONS: u32 = 2;

/// Creates the pool for unsubscribing or for fetching security events.
pub(crate) fn pool(settings: &Settings, primary: &Primary) -> PgPool {
    queue::pool(primary, settings.queue_timeout, CONNECTIONS)
}

pub(crate) fn key_set(keys: Option<&SigningKeys>) -> Router {
    let set = keys.map_or_else(|| r#"{"keys":[]}"#.to_owned(), |keys| keys.jwks().to_string());
    let headers = [(CONTENT_TYPE, "application/jwk-set+json"), (CACHE_CONTROL, KEY_SET_LIFETIME)];
    Router::new().route("/jwks.json", get((headers, set)))
}

pub(crate) fn health(readiness: Readiness) -> Router {
    Router::new().route("/health/{name}", get(answer)).with_state(readiness)
}

async fn answer(State(readiness): State<Readiness>, Path(name): Path<String>, RawQuery(query): RawQuery) -> Response {
    let HealthAnswer { status, content_type, body } = readiness.answer(&name, &query.unwrap_or_default());
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    (status, [(CONTENT_TYPE, content_type), (CACHE_CONTROL, "no-store")], body).into_response()
}
