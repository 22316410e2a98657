//! Records events for endpoints, through the same SQL functions that hosts in other languages call.

use std::time::Duration;

use chrono::SecondsFormat;
use postrider_actors::{DeliveryId, TraceParent};
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use super::Endpoint;
use crate::model::names;
use crate::queue::record::{Refusal, Statement};
use crate::queue::{database_now, interval_text};

/// The type of test messages.
const TEST_EVENT_TYPE: &str = "postrider.test";

const SEND_SQL: &str = "select postrider.try_call(parameters => array[$1::pg_catalog.text],
    statement => 'select postrider.call_with_json(''send_webhook'', $1)')::pg_catalog.text as result";

/// Records an event for each endpoint of `owner` that wants its type, in the caller's transaction. Returns how many
/// there are. `event_type` is a name such as `invoice.paid`.
///
/// This is short for [`Outbox::send`](crate::send::Outbox::send) with a [`WebhookEvent`]. That call returns the ids,
/// and tells a refusal from a failure of the database.
///
/// # Errors
/// The type is malformed, the message is over 256 KiB, or the database failed. After a refusal, your transaction is
/// still usable.
pub async fn send(
    connection: &mut PgConnection,
    owner: &str,
    event_type: &str,
    data: &Value,
) -> Result<u64, sqlx::Error> {
    let statement = WebhookEvent::new(owner, event_type, data).into_statement().map_err(Refusal::into_sqlx_error)?;
    let ids = statement.run(connection).await?.map_err(Refusal::into_sqlx_error)?;
    Ok(ids.len() as u64)
}

/// An event for the endpoints of a customer, with the optional arguments of `postrider.send_webhook`.
///
/// ```no_run
/// # async fn host(post: postrider::send::Outbox, transaction: &mut sqlx::PgConnection)
/// # -> Result<(), Box<dyn std::error::Error>> {
/// let data = serde_json::json!({ "invoice": 7 });
/// post.send(transaction, postrider::WebhookEvent::new("acme", "invoice.paid", &data)).await?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
#[doc(alias = "send_webhook")]
pub struct WebhookEvent<'a> {
    owner: &'a str,
    event_type: &'a str,
    data: &'a Value,
    delay: Duration,
    traceparent: Option<TraceParent>,
    reference: Option<String>,
}

impl std::fmt::Debug for WebhookEvent<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WebhookEvent")
            .field("owner", &self.owner)
            .field("event_type", &self.event_type)
            .field("delay", &self.delay)
            .finish_non_exhaustive()
    }
}

impl<'a> WebhookEvent<'a> {
    /// An event for each endpoint of the customer `owner` that wants `event_type`, such as `invoice.paid`.
    ///
    /// ```
    /// use postrider::WebhookEvent;
    ///
    /// #[derive(serde::Serialize)]
    /// struct Paid {
    ///     invoice: i64,
    /// }
    ///
    /// let data = serde_json::to_value(Paid { invoice: 7 })?;
    /// let event = WebhookEvent::new("acme", "invoice.paid", &data);
    /// # Ok::<(), serde_json::Error>(())
    /// ```
    pub fn new(owner: &'a str, event_type: &'a str, data: &'a Value) -> Self {
        Self { owner, event_type, data, delay: Duration::ZERO, traceparent: None, reference: None }
    }

    /// Delays the messages, as [`NewDelivery::after`](crate::NewDelivery::after) does.
    ///
    /// At an ordered endpoint, later messages wait for a delayed one. But a message whose delay reaches the channel's
    /// maximum age, a day by default, takes no place in the order.
    ///
    /// ```
    /// use postrider::WebhookEvent;
    /// use std::time::Duration;
    ///
    /// let data = serde_json::json!({ "invoice": 7 });
    /// let event = WebhookEvent::new("acme", "invoice.paid", &data).after(Duration::from_secs(60));
    /// ```
    #[doc(alias = "delay")]
    pub fn after(self, delay: Duration) -> Self {
        Self { delay, ..self }
    }

    /// Passes the host's trace on to the endpoints, as [`Recorder::within`](crate::Recorder::within) does.
    #[doc(alias = "traceparent")]
    pub fn within(self, traceparent: Option<TraceParent>) -> Self {
        Self { traceparent, ..self }
    }

    /// Adds a few words that support can search for, such as `invoice 7`. Endpoints do not get them.
    ///
    /// ```
    /// use postrider::WebhookEvent;
    ///
    /// let invoice = 7;
    /// let data = serde_json::json!({ "invoice": invoice });
    /// let event = WebhookEvent::new("acme", "invoice.paid", &data).with_reference(format!("invoice {invoice}"));
    /// ```
    pub fn with_reference(self, reference: impl Into<String>) -> Self {
        Self { reference: Some(reference.into()), ..self }
    }

    pub(crate) fn into_statement(self) -> Result<Statement, Refusal> {
        Refusal::check_no_nul([self.owner, self.event_type].into_iter().chain(self.reference.as_deref()))?;
        let arguments = json!({
            "owner": self.owner,
            "type": self.event_type,
            // As text, so that JSON's null does not become SQL's.
            "data": self.data.to_string(),
            "delay": interval_text(self.delay),
            "traceparent": self.traceparent.map(|parent| parent.to_string()),
            "reference": self.reference,
        });
        Statement::new(SEND_SQL, &arguments)
    }
}

/// Records a test message of the type `postrider.test` for one endpoint, whatever types it wants.
///
/// # Errors
/// The database failed.
pub async fn send_test(connection: &mut PgConnection, endpoint: &Endpoint) -> Result<DeliveryId, sqlx::Error> {
    let at = database_now(connection).await?.to_rfc3339_opts(SecondsFormat::Millis, true);
    let message = json!({ "type": TEST_EVENT_TYPE, "timestamp": at, "data": {} });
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
