//! The routes for health and for the key set, and the pools of the receivers' routes.

use axum::Router;
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use sqlx::PgPool;

use super::health::{HealthAnswer, HealthReporter};
use crate::keys::signing::SigningKeys;
use crate::primary::Primary;
use crate::queue;
use crate::service::settings::Settings;

/// How long receivers may cache the key set. A new key must be published for as long before it signs.
const JWKS_CACHE_CONTROL: &str = "public, max-age=300";

/// Few connections suffice, because each request is short.
const POOL_SIZE: u32 = 2;

/// Creates the pool for unsubscribing or for fetching security events.
pub(crate) fn build_pool(settings: &Settings, primary: &Primary) -> PgPool {
    queue::pool(primary, settings.queue_timeout, POOL_SIZE)
}

pub(crate) fn jwks_router(keys: Option<&SigningKeys>) -> Router {
    let set = keys.map_or_else(|| r#"{"keys":[]}"#.to_owned(), |keys| keys.jwks().to_string());
    let headers = [(CONTENT_TYPE, "application/jwk-set+json"), (CACHE_CONTROL, JWKS_CACHE_CONTROL)];
    Router::new().route("/jwks.json", get((headers, set)))
}

pub(crate) fn health_router(readiness: HealthReporter) -> Router {
    Router::new().route("/health/{name}", get(handle_health)).with_state(readiness)
}

async fn handle_health(
    State(readiness): State<HealthReporter>,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
) -> Response {
    let HealthAnswer { status, content_type, body } = readiness.respond(&name, &query.unwrap_or_default());
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    (status, [(CONTENT_TYPE, content_type), (CACHE_CONTROL, "no-store")], body).into_response()
}
