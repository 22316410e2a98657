//! Records events and mail for callers without access to the database. The SQL functions do the work, in a transaction of the
//! API's own.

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

use super::call::Call;
use super::connections::Borrowed;
use super::openapi::Route;
use super::problem::Refusal;
use super::tokens::Permission;

const OUTSIDE: &str = "This happens outside your own transaction, so a rollback of yours does not undo it. Call it after your \
                       commit, and repeat it with the same Idempotency-Key until you get an answer.";

/// The paths of these routes.
pub(super) const PATHS: [&str; 2] = [event::PATH, mail::PATH];

pub(super) fn routes() -> Vec<UtoipaMethodRouter> {
    let route = |path, id, summary, permission| {
        Route::new(Post, path, id, summary).described(OUTSIDE).needs(permission).repeatable()
    };
    vec![
        route(event::PATH, "send_event", "Record an event for a customer's endpoints", Permission::Events)
            .body::<event::NewEvent>()
            .answers::<event::RecordedEvent>(202)
            .to(event::record),
        route(mail::PATH, "send_mail", "Record a mail", Permission::Mail)
            .body::<mail::NewMail>()
            .answers::<mail::RecordedMail>(202)
            .to(mail::record),
    ]
}

/// The most bytes of a body, if the token may record at this path.
pub(super) fn largest_body(path: &str, permissions: &[Permission]) -> Option<usize> {
    match path {
        event::PATH if permissions.contains(&Permission::Events) => Some(event::LARGEST_BODY),
        mail::PATH if permissions.contains(&Permission::Mail) => Some(mail::LARGEST_BODY),
        _ => None,
    }
}

type Accepted<T> = Result<(StatusCode, Json<T>), Refusal>;

/// The transaction of one recording. It gives way, because it can lock ordering keys and dedup keys that the host's
/// transactions need too.
struct Recording<'a> {
    call: &'a Call,
    transaction: Borrowed<Transaction<'static, Postgres>>,
}

impl<'a> Recording<'a> {
    async fn begin(call: &'a Call) -> Result<Self, Refusal> {
        Ok(Self { call, transaction: call.begin_giving_way().await? })
    }

    /// The answer to an earlier request with the same key.
    async fn earlier<T: DeserializeOwned>(&mut self) -> Result<Option<(StatusCode, Json<T>)>, Refusal> {
        let Some(stored) = self.call.once.begin(&mut self.transaction).await? else { return Ok(None) };
        let answer = serde_json::from_str(&stored).map_err(|error| Refusal::internal(&error))?;
        Ok(Some((StatusCode::ACCEPTED, Json(answer))))
    }

    /// Stores the answer for repeats, so it must hold nothing secret.
    async fn commit<T: Serialize>(mut self, answer: T) -> Accepted<T> {
        let stored = serde_json::to_string(&answer).map_err(|error| Refusal::internal(&error))?;
        self.call.once.finish(&mut self.transaction, &stored).await?;
        self.transaction.commit().await?;
        Ok((StatusCode::ACCEPTED, Json(answer)))
    }
}

/// A malformed header starts no trace, as W3C Trace Context asks.
fn traceparent(headers: &HeaderMap) -> Option<TraceParent> {
    headers.get("traceparent")?.to_str().ok()?.parse().ok()
}

fn seconds(count: u32) -> Duration {
    Duration::from_secs(count.into())
}
