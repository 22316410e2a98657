//! Records events for endpoints, through the same SQL functions that hosts in other languages call.

use std::time::Duration;

use chrono::SecondsFormat;
use postrider_actors::{DeliveryId, TraceParent};
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use super::Endpoint;
use crate::model::names;
use crate::queue::pooler::statement;
use crate::queue::{interval, now};

/// The type of test messages.
const TEST: &str = "postrider.test";

/// Records an event for each endpoint of `owner` that wants its type, in the caller's transaction. Returns how many
/// there are. `event_type` is a name such as `invoice.paid`.
///
/// # Errors
/// The type is malformed, the message is over 256 KiB, or the database failed.
pub async fn send(
    connection: &mut PgConnection,
    owner: &str,
    event_type: &str,
    data: &Value,
) -> Result<u64, sqlx::Error> {
    WebhookEvent::new(owner, event_type, data).send(connection).await
}

/// An event for [`send`], with the optional arguments of `postrider.send_webhook`.
#[derive(Clone, Copy)]
pub struct WebhookEvent<'a> {
    owner: &'a str,
    event_type: &'a str,
    data: &'a Value,
    delay: Duration,
    traceparent: Option<TraceParent>,
    reference: Option<&'a str>,
}

impl<'a> WebhookEvent<'a> {
    /// Takes the arguments of [`send`].
    pub fn new(owner: &'a str, event_type: &'a str, data: &'a Value) -> Self {
        Self { owner, event_type, data, delay: Duration::ZERO, traceparent: None, reference: None }
    }

    /// Delays the messages, as [`NewDelivery::after`](crate::NewDelivery::after) does.
    pub fn after(self, delay: Duration) -> Self {
        Self { delay, ..self }
    }

    /// Passes the host's trace on to the endpoints, as [`Recorder::within`](crate::Recorder::within) does.
    pub fn within(self, traceparent: Option<TraceParent>) -> Self {
        Self { traceparent, ..self }
    }

    /// Adds a few words that support can search for, such as `invoice 7`. Endpoints do not get them.
    pub fn with_reference(self, reference: &'a str) -> Self {
        Self { reference: Some(reference), ..self }
    }

    /// Records the event, as [`send`] does.
    ///
    /// # Errors
    /// Those of [`send`].
    pub async fn send(self, connection: &mut PgConnection) -> Result<u64, sqlx::Error> {
        let recorded: i64 = statement::query_scalar(
            "select postrider.send_webhook(
                 owner => $1, type => $2, data => $3, delay => $4, traceparent => $5, reference => $6)",
        )
        .bind(self.owner)
        .bind(self.event_type)
        .bind(self.data)
        .bind(interval(self.delay))
        .bind(self.traceparent.map(|parent| parent.to_string()))
        .bind(self.reference)
        .fetch_one(connection)
        .await?;
        Ok(u64::try_from(recorded).unwrap_or_default())
    }
}

/// Records a test message of the type `postrider.test` for one endpoint, whatever types it wants.
///
/// # Errors
/// The database failed.
pub async fn send_test(connection: &mut PgConnection, endpoint: &Endpoint) -> Result<DeliveryId, sqlx::Error> {
    let at = now(connection).await?.to_rfc3339_opts(SecondsFormat::Millis, true);
    let message = json!({ "type": TEST, "timestamp": at, "data": {} });
    let id: Uuid = sqlx::query_scalar(
        "select postrider.enqueue(channel => $1, owner => $2, destination => $3, payload => $4, subject => $5)",
    )
    .bind(names::WEBHOOK)
    .bind(endpoint.id.to_string())
    .bind(&endpoint.url)
    .bind(message)
    .bind(&endpoint.owner)
    .fetch_one(connection)
    .await?;
    Ok(DeliveryId::from_uuid(id))
}
