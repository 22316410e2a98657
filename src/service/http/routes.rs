//! The routes for health and for the key set, and the pools of the receivers' routes.

use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::Router;
use sqlx::PgPool;

use super::health::{Check, Readiness};
use crate::keys::signing::SigningKeys;
use crate::primary::Primary;
use crate::queue;
use crate::service::settings::Settings;

/// How long receivers may cache the key set. A new key must be published for as long before it signs.
const KEY_SET_LIFETIME: &str = "public, max-age=300";

/// Few connections suffice, because each request is short.
const CONNECTIONS: u32 = 2;

/// Creates the pool for unsubscribing or for fetching security events, and adds it to `pools`.
pub(crate) fn pool(settings: &Settings, primary: &Primary, pools: &mut Vec<PgPool>) -> PgPool {
    let pool = queue::pool(primary, settings.queue_timeout, CONNECTIONS);
    pools.push(pool.clone());
    pool
}

pub(crate) fn key_set(keys: Option<&SigningKeys>) -> Router {
    let set = keys.map_or_else(|| r#"{"keys":[]}"#.to_owned(), |keys| keys.jwks().to_string());
    let headers = [(CONTENT_TYPE, "application/jwk-set+json"), (CACHE_CONTROL, KEY_SET_LIFETIME)];
    Router::new().route("/jwks.json", get((headers, set)))
}

pub(crate) fn health(readiness: Readiness) -> Router {
    Router::new()
        .route("/health/live", get(live))
        .route("/health/ready", get(ready))
        .route("/health/actors", get(actors))
        .with_state(readiness)
}

async fn live(State(readiness): State<Readiness>) -> Response {
    match readiness.dead() {
        None => say(StatusCode::OK, "alive\n".to_owned()),
        Some(why) => say(StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
    }
}

/// The reasons why this process is not ready, one a line. With `?verbose`, all conditions.
async fn ready(State(readiness): State<Readiness>, RawQuery(query): RawQuery) -> Response {
    let checks = readiness.checks();
    let is_ready = checks.iter().all(|check| check.wrong.is_none());
    let status = if is_ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let verbose = query.is_some_and(|query| query.split('&').any(|word| word == "verbose"));
    let line = |check: &Check| match &check.wrong {
        Some(wrong) if verbose => Some(format!("[-] {wrong}\n")),
        Some(wrong) => Some(format!("{wrong}\n")),
        None => verbose.then(|| format!("[+] {}\n", check.well)),
    };
    let mut text: String = checks.iter().filter_map(line).collect();
    if is_ready {
        text.push_str("ready\n");
    }
    say(status, text)
}

async fn actors(State(readiness): State<Readiness>) -> Response {
    ([(CACHE_CONTROL, "no-store")], Json(readiness.report())).into_response()
}

fn say(status: StatusCode, text: String) -> Response {
    (status, [(CACHE_CONTROL, "no-store")], text).into_response()
}
