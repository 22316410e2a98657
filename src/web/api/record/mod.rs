//! Records events and mail for callers without access to the database. The SQL functions do the work, in a transaction
//! of the API's own.

mod bounded;
mod event;
mod mail;

use std::time::Duration;

use axum::Json;
use axum::http::{HeaderMap, StatusCode};
use postrider_actors::TraceParent;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sqlx::{Postgres, Transaction};
use utoipa::openapi::HttpMethod::Post;
use utoipa_axum::router::UtoipaMethodRouter;

use super::context::ApiContext;
use super::openapi::RouteBuilder;
use super::problem::ApiError;
use super::tokens::Permission;
use crate::customer::ConnectionWithPermit;

const OUTSIDE_TRANSACTION_DESCRIPTION: &str = "This happens outside your own transaction, so a rollback of yours does not undo it. Call it after your \
                       commit, and repeat it with the same Idempotency-Key until you get an answer other than 408, 429 or 5xx.";

/// The paths of these routes.
pub(super) const PATHS: [&str; 2] = [event::PATH, mail::PATH];

pub(super) fn routes() -> Vec<UtoipaMethodRouter> {
    let route = |path, id, summary, permission| {
        RouteBuilder::new(Post, path, id, summary)
            .description(OUTSIDE_TRANSACTION_DESCRIPTION)
            .requires(permission)
            .idempotent()
    };
    vec![
        route(event::PATH, "send_event", "Record an event for a customer's endpoints", Permission::Events)
            .body::<event::NewEvent>()
            .response::<event::RecordedEvent>(202)
            .handler(event::record),
        route(mail::PATH, "send_mail", "Record a mail", Permission::Mail)
            .body::<mail::NewMail>()
            .response::<mail::RecordedMail>(202)
            .handler(mail::record),
    ]
}

/// The maximum size of a body, if the token may record at this path.
pub(super) fn max_body_bytes(path: &str, permissions: &[Permission]) -> Option<usize> {
    match path {
        event::PATH if permissions.contains(&Permission::Events) => Some(event::MAX_BODY_BYTES),
        mail::PATH if permissions.contains(&Permission::Mail) => Some(mail::MAX_BODY_BYTES),
        _ => None,
    }
}

type AcceptedResponse<T> = Result<(StatusCode, Json<T>), ApiError>;

/// The transaction of one recording. Its lock timeout is short, because it can lock ordering keys and dedup keys that
/// the host's transactions need too.
struct RecordTransaction<'a> {
    context: &'a ApiContext,
    transaction: ConnectionWithPermit<Transaction<'static, Postgres>>,
}

impl<'a> RecordTransaction<'a> {
    async fn begin(context: &'a ApiContext) -> Result<Self, ApiError> {
        Ok(Self { context, transaction: context.begin_with_short_lock_timeout().await? })
    }

    /// The response to an earlier request with the same key.
    async fn stored_response<T: DeserializeOwned>(&mut self) -> Result<Option<(StatusCode, Json<T>)>, ApiError> {
        let Some(stored) = self.context.idempotency.reserve(&mut self.transaction).await? else { return Ok(None) };
        let response = serde_json::from_str(&stored).map_err(|error| ApiError::internal(&error))?;
        Ok(Some((StatusCode::ACCEPTED, Json(response))))
    }

    /// Stores the response for repeats, so it must hold nothing secret.
    async fn commit<T: Serialize>(mut self, response: T) -> AcceptedResponse<T> {
        let stored = serde_json::to_string(&response).map_err(|error| ApiError::internal(&error))?;
        self.context.idempotency.store_result(&mut self.transaction, &stored).await?;
        self.transaction.commit().await?;
        Ok((StatusCode::ACCEPTED, Json(response)))
    }
}

/// A malformed header starts no trace, as W3C Trace Context asks.
fn traceparent(headers: &HeaderMap) -> Option<TraceParent> {
    headers.get("traceparent")?.to_str().ok()?.parse().ok()
}

fn seconds(count: u32) -> Duration {
    Duration::from_secs(count.into())
}
