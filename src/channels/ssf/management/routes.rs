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

use super::access::{AuthorizedClient, Scope, authorize};
use super::actions::StreamEditor;
use super::configuration::{POLL_METHOD_URI, PUSH_METHOD_URI, RequestFields, status_json};
use super::refusal::StreamRequestError;
use super::{Management, rows, split_issuer};
use crate::channels::body_limit::add_limit_message;
use crate::channels::ssf::{Poll, poll};
use crate::receivers::third_party::{self, LockRetries};

const METADATA_PATH: &str = "/.well-known/ssf-configuration";
const STREAM_PATH: &str = "/ssf/stream";
const STATUS_PATH: &str = "/ssf/status";
const VERIFY_PATH: &str = "/ssf/verify";
const JWKS_PATH: &str = "/ssf/jwks.json";
const MAX_BODY_BYTES: usize = 32 * 1024;

type ManagementState = State<Arc<Management>>;

/// Routes `/.well-known/ssf-configuration` and the paths below `/ssf`, including those for polling. Merge it at the
/// root of a site. Receivers look for the metadata at the issuer's host.
pub fn router(management: Management) -> Router {
    let polling = poll::router(Poll(Arc::clone(&management.poll.0), Some(Arc::clone(&management.tokens))));
    Router::new()
        .route(
            STREAM_PATH,
            get(handle_read).post(handle_change).patch(handle_change).put(handle_change).delete(handle_change),
        )
        .route(STATUS_PATH, get(handle_read).post(handle_change))
        .route(VERIFY_PATH, post(handle_change))
        .route_layer(map_response(add_no_store_header))
        .route_layer((
            DefaultBodyLimit::max(MAX_BODY_BYTES),
            map_response_with_state(MAX_BODY_BYTES, add_limit_message),
        ))
        .route(METADATA_PATH, get(get_metadata))
        .route(&format!("{METADATA_PATH}/{{*path}}"), get(get_metadata))
        .route(JWKS_PATH, get(get_jwks))
        .with_state(Arc::new(management))
        .nest("/ssf/poll", polling)
}

async fn add_no_store_header(mut response: Response) -> Response {
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// The issuer's path follows the well-known name. It is compared here, because a route cannot hold every path.
async fn get_metadata(State(management): ManagementState, uri: Uri) -> Response {
    let issuer = management.issuer();
    let url = &management.url;
    if uri.path().strip_prefix(METADATA_PATH) != Some(split_issuer(issuer).1) {
        return StatusCode::NOT_FOUND.into_response();
    }
    Json(json!({
        "spec_version": "1_0",
        "issuer": issuer,
        "jwks_uri": format!("{url}{JWKS_PATH}"),
        "delivery_methods_supported": [PUSH_METHOD_URI, POLL_METHOD_URI],
        "configuration_endpoint": format!("{url}{STREAM_PATH}"),
        "status_endpoint": format!("{url}{STATUS_PATH}"),
        "verification_endpoint": format!("{url}{VERIFY_PATH}"),
        "authorization_schemes": [{ "spec_urn": "urn:ietf:rfc:6749" }],
        "default_subjects": "ALL",
    }))
    .into_response()
}

async fn get_jwks(State(management): ManagementState) -> Response {
    ([(CACHE_CONTROL, "public, max-age=300")], Json(management.poll.0.keys.jwks())).into_response()
}

fn stream_id(uri: &Uri) -> Result<String, StreamRequestError> {
    let mut query = url::form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    let found = query.find(|(name, _)| name == "stream_id");
    found.map(|(_, id)| id.into_owned()).ok_or_else(|| StreamRequestError::invalid("the query needs a stream_id"))
}

async fn handle_read(
    State(management): ManagementState,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Json<Value>, StreamRequestError> {
    StreamRequestError::with_timeout(async {
        let client = authorize(&*management.tokens, &headers, Scope::Read).await?;
        let _guard = management.client_locks.lock(&client.id).await;
        let mut connection = management.poll.0.pool.acquire().await?;
        Ok(Json(match (uri.path(), stream_id(&uri)) {
            (STATUS_PATH, id) => status_json(&rows::get_stream(&mut connection, &client, &id?).await?),
            (_, Ok(id)) => management.configuration_json(&rows::get_stream(&mut connection, &client, &id).await?),
            (_, Err(_)) => {
                let streams = rows::list_streams(&mut connection, &client).await?;
                streams.iter().map(|stream| management.configuration_json(stream)).collect()
            }
        }))
    })
    .await
}

async fn handle_change(
    State(management): ManagementState,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, StreamRequestError> {
    StreamRequestError::with_timeout(Box::pin(async {
        let client = authorize(&*management.tokens, &headers, Scope::Manage).await?;
        let guard = management.client_locks.lock(&client.id).await;
        // A statement keeps its connection if the receiver hangs up. In a task of its own, the request keeps its lock
        // as long.
        let changing = tokio::spawn(StreamRequestError::with_timeout(async move {
            let _guard = guard;
            let mut retries = LockRetries::default();
            loop {
                match try_change(&management, &client, &method, &uri, &body).await {
                    Err(StreamRequestError::LockTimeout) if retries.wait().await => {}
                    done => return done,
                }
            }
        }));
        changing.await.unwrap_or_else(|error| Err(StreamRequestError::log_internal(&error)))
    }))
    .await
}

async fn try_change(
    management: &Management,
    client: &AuthorizedClient,
    method: &Method,
    uri: &Uri,
    body: &[u8],
) -> Result<Response, StreamRequestError> {
    let parse_body = || RequestFields::parse(body);
    let mut connection = management.poll.0.pool.acquire().await?;

    // Before a stream is disabled or deleted, cancel most of a large backlog in short transactions of its own.
    let mut preparer = StreamEditor { management, connection: &mut connection, client };
    match (uri.path(), method.as_str()) {
        (STATUS_PATH, _) => preparer.prepare_status_change(&parse_body()?).await?,
        (_, "DELETE") => preparer.prepare_delete(&stream_id(uri)?).await?,
        _ => {}
    }

    let mut transaction = connection.begin_with(third_party::BEGIN_SQL).await?;
    // A receiver's changes run one after another in all replicas, so none exceeds its limit of streams.
    sqlx::query(
        "select pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtextextended('postrider.streams of ' || $1, 0))",
    )
    .bind(&client.id)
    .execute(&mut *transaction)
    .await?;

    let mut editor = StreamEditor { management, connection: &mut transaction, client };
    let response = match (uri.path(), method.as_str()) {
        (STATUS_PATH, _) => Json(editor.set_status(&parse_body()?).await?).into_response(),
        (VERIFY_PATH, _) => {
            editor.request_verification(&parse_body()?).await.map(|()| StatusCode::NO_CONTENT)?.into_response()
        }
        (_, "POST") => (StatusCode::CREATED, Json(editor.create(&parse_body()?).await?)).into_response(),
        (_, "DELETE") => editor.delete(&stream_id(uri)?).await.map(|()| StatusCode::NO_CONTENT)?.into_response(),
        _ => Json(editor.update(&parse_body()?, method == Method::PUT).await?).into_response(),
    };
    transaction.commit().await?;
    Ok(response)
}
