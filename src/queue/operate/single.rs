//! Retries or cancels one delivery for an operator. Operators win: these changes clear the claim, so an attempt in
//! flight cannot overwrite them.

use chrono::{DateTime, Utc};
use postrider_actors::{DeliveryId, Status};
use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use crate::queue::ordering::unblock::{EndedOrdered, release};
use crate::queue::record::insert::{NewEvent, insert_event};

/// The operator's name for the event that records an operation: a login name or the like, at most 200 characters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operator(String);

impl Operator {
    /// Names an operator; `None` if the name is empty, too long or contains control characters.
    pub fn new(name: impl Into<String>) -> Option<Self> {
        let name = name.into();
        let fits = !name.is_empty() && name.chars().count() <= 200 && !name.chars().any(char::is_control);
        fits.then_some(Self(name))
    }

    /// Names a part of the software that acts for itself.
    pub(crate) fn named(constant: &'static str) -> Self {
        Self(constant.to_owned())
    }

    /// The name as events record it.
    pub fn name(&self) -> &str {
        &self.0
    }
}

/// An operation that failed. Nothing changed.
#[derive(Debug, thiserror::Error)]
pub enum OperateError {
    /// There is no such delivery: it was never recorded, was deleted by age, or was abandoned with its key.
    #[error("there is no delivery {0}")]
    NotFound(DeliveryId),
    /// The delivery's status does not allow the operation.
    #[error("delivery {id} {}", refusal(*.status, *.ordered, .wish))]
    NotAllowed {
        /// The delivery's id.
        id: DeliveryId,
        /// The delivery's status.
        status: Status,
        /// Whether it has an ordering key.
        ordered: bool,
        /// The operation, as a participle such as "retried".
        wish: &'static str,
    },
    /// The database failed.
    #[error("database error")]
    Database(#[from] sqlx::Error),
}

fn refusal(status: Status, ordered: bool, wish: &str) -> String {
    match ordered {
        _ if status.as_str() == wish => format!("is already {status}"),
        true => format!("is {status} and has an ordering key, so it cannot be {wish}"),
        false => format!("is {status}, so it cannot be {wish}"),
    }
}

#[derive(sqlx::FromRow)]
struct CurrentState {
    status: String,
    channel: String,
    ordering_key: Option<String>,
    leased_until: Option<DateTime<Utc>>,
}

impl CurrentState {
    fn status(&self) -> Result<Status, sqlx::Error> {
        self.status.parse().map_err(|error| sqlx::Error::Decode(Box::new(error)))
    }
}

async fn lock(connection: &mut PgConnection, id: DeliveryId) -> Result<CurrentState, OperateError> {
    let found: Option<CurrentState> = sqlx::query_as(
        "select d.status, d.channel, d.ordering_key,
                case when d.claim_token is not null and d.due_at > pg_catalog.statement_timestamp() then d.due_at end as leased_until
           from postrider.deliveries d
          where d.id = $1
            for update",
    )
    .bind(id.as_uuid())
    .fetch_optional(connection)
    .await?;
    found.ok_or(OperateError::NotFound(id))
}

/// Retries a failed delivery, or a cancelled one without an ordering key. It is due at once, and its MAX_AGE and
/// backoff start over. Records a `delivery_retried` event with the operator's name.
///
/// # Errors
/// There is no such delivery, its status does not allow a retry, or the database failed.
pub async fn retry(connection: &mut PgConnection, id: DeliveryId, by: &Operator) -> Result<(), OperateError> {
    let mut transaction = Connection::begin(connection).await?;
    let found = lock(&mut transaction, id).await?;
    let (status, ordered) = (found.status()?, found.ordering_key.is_some());
    let allowed = status == Status::Failed || (status == Status::Cancelled && !ordered);
    if !allowed {
        return Err(OperateError::NotAllowed { id, status, ordered, wish: "retried" });
    }
    sqlx::query(
        "update postrider.deliveries
            set status = 'pending', status_since = pg_catalog.statement_timestamp(), due_at = pg_catalog.statement_timestamp(),
                ready_at = pg_catalog.statement_timestamp(), claimable = true, claim_token = null, attempts_at_retry = attempt,
                dedup_key = null, dedup_after = null, expires_at = null
          where id = $1",
    )
    .bind(id.as_uuid())
    .execute(&mut *transaction)
    .await?;
    note(&mut transaction, "delivery_retried", id, by).await?;
    transaction.commit().await?;
    Ok(())
}

/// Cancels a pending or failed delivery. One with an ordering key cannot be retried afterwards. An attempt in flight
/// may still reach the receiver, but its outcome is discarded, and the key's next delivery waits until the attempt's
/// lease ends. Records a `delivery_cancelled` event with the operator's name.
///
/// # Errors
/// There is no such delivery, its status does not allow a cancel, or the database failed.
pub async fn cancel(connection: &mut PgConnection, id: DeliveryId, by: &Operator) -> Result<(), OperateError> {
    let mut transaction = Connection::begin(connection).await?;
    let found = lock(&mut transaction, id).await?;
    let status = found.status()?;
    if !matches!(status, Status::Pending | Status::Failed) {
        let ordered = found.ordering_key.is_some();
        return Err(OperateError::NotAllowed { id, status, ordered, wish: "cancelled" });
    }
    sqlx::query(
        "update postrider.deliveries
            set status = 'cancelled', status_since = pg_catalog.statement_timestamp(), claim_token = null
          where id = $1",
    )
    .bind(id.as_uuid())
    .execute(&mut *transaction)
    .await?;
    if let Some(ordering_key) = found.ordering_key {
        let ended = EndedOrdered::cancelled(&found.channel, &ordering_key, found.leased_until);
        release(&mut transaction, &[ended]).await?;
    }
    note(&mut transaction, "delivery_cancelled", id, by).await?;
    transaction.commit().await?;
    Ok(())
}

async fn note(connection: &mut PgConnection, kind: &str, id: DeliveryId, by: &Operator) -> Result<(), sqlx::Error> {
    note_event(connection, kind, &json!({ "delivery": id.to_string(), "by": by.name() })).await
}

/// Records an operator's action as an event.
pub(crate) async fn note_event(connection: &mut PgConnection, kind: &str, what: &Value) -> Result<(), sqlx::Error> {
    let payload = what.to_string();
    let event = NewEvent { id: Uuid::now_v7(), kind, payload: &payload };
    insert_event(connection, &event, &[]).await.map(drop)
}
