//! The routes of the metadata and of stream management.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::header::CACHE_CONTROL;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use axum::middleware::{map_response, map_response_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use serde_json::{Value, json};
use sqlx::Connection;

use super::access::{Client, Scope, admit};
use super::acts::Act;
use super::configuration::{Members, POLL, PUSH, status};
use super::refusal::Refusal;
use super::{Management, rows, split_issuer};
use crate::channels::body_limit::name_limit;
use crate::channels::ssf::{Poll, poll};
use crate::receivers::third_party::{self, LockRetries};

const WELL_KNOWN: &str = "/.well-known/ssf-configuration";
const STREAM: &str = "/ssf/stream";
const STATUS: &str = "/ssf/status";
const VERIFY: &str = "/ssf/verify";
const KEYS: &str = "/ssf/jwks.json";
const LARGEST_BODY: usize = 32 * 1024;

type Shared = State<Arc<Management>>;

/// Routes `/.well-known/ssf-configuration` and the paths below `/ssf`, including those for polling. Merge it at the root of
/// a site. Receivers look for the metadata at the issuer's host.
pub fn router(management: Management) -> Router {
    let polling = poll::router(Poll(Arc::clone(&management.poll.0), Some(Arc::clone(&management.tokens))));
    Router::new()
        .route(STREAM, get(read).post(change).patch(change).put(change).delete(change))
        .route(STATUS, get(read).post(change))
        .route(VERIFY, post(change))
        .route_layer(map_response(not_stored))
        .route_layer((DefaultBodyLimit::max(LARGEST_BODY), map_response_with_state(LARGEST_BODY, name_limit)))
        .route(WELL_KNOWN, get(metadata))
        .route(&format!("{WELL_KNOWN}/{{*path}}"), get(metadata))
        .route(KEYS, get(keys))
        .with_state(Arc::new(management))
        .nest("/ssf/poll", polling)
}

async fn not_stored(mut response: Response) -> Response {
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// The issuer's path follows the well-known name. It is compared here, because a route cannot hold every path.
async fn metadata(State(management): Shared, uri: Uri) -> Response {
    let (issuer, url) = (management.issuer(), &management.url);
    if uri.path().strip_prefix(WELL_KNOWN) != Some(split_issuer(issuer).1) {
        return StatusCode::NOT_FOUND.into_response();
    }
    Json(json!({
        "spec_version": "1_0",
        "issuer": issuer,
        "jwks_uri": format!("{url}{KEYS}"),
        "delivery_methods_supported": [PUSH, POLL],
        "configuration_endpoint": format!("{url}{STREAM}"),
        "status_endpoint": format!("{url}{STATUS}"),
        "verification_endpoint": format!("{url}{VERIFY}"),
        "authorization_schemes": [{ "spec_urn": "urn:ietf:rfc:6749" }],
        "default_subjects": "ALL",
    }))
    .into_response()
}

async fn keys(State(management): Shared) -> Response {
    ([(CACHE_CONTROL, "public, max-age=300")], Json(management.poll.0.keys.jwks())).into_response()
}

fn stream_id(uri: &Uri) -> Result<String, Refusal> {
    let mut query = url::form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    let found = query.find(|(name, _)| name == "stream_id");
    found.map(|(_, id)| id.into_owned()).ok_or_else(|| Refusal::invalid("the query needs a stream_id"))
}

async fn read(State(management): Shared, uri: Uri, headers: HeaderMap) -> Result<Json<Value>, Refusal> {
    Refusal::in_time(async {
        let client = admit(&*management.tokens, &headers, Scope::Read).await?;
        let _only_one = management.requests.lock(&client.id).await;
        let mut connection = management.poll.0.pool.acquire().await?;
        Ok(Json(match (uri.path(), stream_id(&uri)) {
            (STATUS, id) => status(&rows::one(&mut connection, &client, &id?).await?),
            (_, Ok(id)) => management.configuration(&rows::one(&mut connection, &client, &id).await?),
            (_, Err(_)) => {
                let streams = rows::all(&mut connection, &client).await?;
                streams.iter().map(|stream| management.configuration(stream)).collect()
            }
        }))
    })
    .await
}

async fn change(
    State(management): Shared,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Refusal> {
    Refusal::in_time(Box::pin(async {
        let client = admit(&*management.tokens, &headers, Scope::Manage).await?;
        let only_one = management.requests.lock(&client.id).await;
        // A statement keeps its connection if the receiver hangs up. In a task of its own, the request keeps its lock as long.
        let changing = tokio::spawn(Refusal::in_time(async move {
            let (_only_one, mut retries) = (only_one, LockRetries::default());
            loop {
                match try_change(&management, &client, &method, &uri, &body).await {
                    Err(Refusal::LockTimeout) if retries.wait().await => {}
                    done => return done,
                }
            }
        }));
        changing.await.unwrap_or_else(|error| Err(Refusal::failed(&error)))
    }))
    .await
}

async fn try_change(
    management: &Management,
    client: &Client,
    method: &Method,
    uri: &Uri,
    body: &[u8],
) -> Result<Response, Refusal> {
    let given = || Members::parse(body);
    let mut connection = management.poll.0.pool.acquire().await?;
    let mut before = Act { management, connection: &mut connection, client };
    match (uri.path(), method.as_str()) {
        (STATUS, _) => before.prepare_status(&given()?).await?,
        (_, "DELETE") => before.prepare_delete(&stream_id(uri)?).await?,
        _ => {}
    }
    let mut transaction = connection.begin_with(third_party::BEGIN).await?;
    // A receiver's changes run one after another in all replicas, so none exceeds its limit of streams.
    sqlx::query(
        "select pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtextextended('postrider.streams of ' || $1, 0))",
    )
    .bind(&client.id)
    .execute(&mut *transaction)
    .await?;
    let mut act = Act { management, connection: &mut transaction, client };
    let response = match (uri.path(), method.as_str()) {
        (STATUS, _) => Json(act.set_status(&given()?).await?).into_response(),
        (VERIFY, _) => act.verify(&given()?).await.map(|()| StatusCode::NO_CONTENT)?.into_response(),
        (_, "POST") => (StatusCode::CREATED, Json(act.create(&given()?).await?)).into_response(),
        (_, "DELETE") => act.delete(&stream_id(uri)?).await.map(|()| StatusCode::NO_CONTENT)?.into_response(),
        _ => Json(act.update(&given()?, method == Method::PUT).await?).into_response(),
    };
    transaction.commit().await?;
    Ok(response)
}
