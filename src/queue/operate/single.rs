//! Retries or cancels one delivery for an operator. Operators win: these changes clear the claim, so an attempt in
//! flight cannot overwrite them.

use postrider_actors::{DeliveryId, Status};
use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use crate::queue::operate::action_log::{BatchedAction, add_receiver_names, log_action};
use crate::queue::operate::bulk_action::BulkAction;
use crate::queue::operate::retry::retry_by_ids;
use crate::queue::operate::retry_risk::find_handed_over;
use crate::queue::ordering::cancel::{SuccessorAges, cancel_without_unblocking, unblock_after_cancel};
use crate::queue::owners::probes::make_next_probe;

/// The operator's name for the event that records an operation: a login name or the like, at most 200 characters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operator {
    name: String,
    /// Set while the operator's changes are the batches of one action.
    action: Option<Box<BatchedAction>>,
}

impl Operator {
    /// Names an operator; `None` if the name is empty, too long or contains control characters.
    pub fn new(name: impl Into<String>) -> Option<Self> {
        let name = name.into();
        let fits = !name.is_empty() && name.chars().count() <= 200 && !name.chars().any(char::is_control);
        fits.then_some(Self { name, action: None })
    }

    /// Names a part of the software that acts for itself.
    pub(crate) fn from_static(constant: &'static str) -> Self {
        Self { name: constant.to_owned(), action: None }
    }

    /// The name as events record it.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns a copy for one action. The history shows all its batches as one entry. An action that has begun already
    /// goes on.
    pub(crate) fn with_action(&self, action: BatchedAction) -> Self {
        Self { name: self.name.clone(), action: self.action.clone().or_else(|| Some(Box::new(action))) }
    }

    /// Logs a change of many deliveries, as a batch of the present action if there is one. `payload` has their number
    /// in `count`. The entry names the receivers of `deliveries`, which may be left empty if `payload` names the owner.
    pub(super) async fn log_batch(
        &self,
        transaction: &mut PgConnection,
        kind: &str,
        deliveries: &[Uuid],
        mut payload: Value,
    ) -> Result<(), sqlx::Error> {
        payload["by"] = self.name().into();
        match &self.action {
            Some(action) => action.log_batch(transaction, kind, deliveries, payload).await,
            None => {
                let payload = add_receiver_names(&mut *transaction, deliveries, payload).await?;
                log_action(transaction, kind, &payload).await
            }
        }
    }
}

/// An operation that failed. Nothing changed.
#[derive(Debug, thiserror::Error)]
pub enum OperateError {
    /// There is no such delivery: it was never recorded, was deleted by age, or was abandoned with its key.
    #[error("there is no delivery {0}")]
    NotFound(DeliveryId),
    /// The delivery's status does not allow the operation.
    #[error("delivery {id} {}", refusal_message(*.status, *.ordered, .wish))]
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

/// An operation on one delivery. The released error holds it as text.
#[derive(Clone, Copy, PartialEq)]
enum Operation {
    Retry,
    RetryErased,
    RetryHandedOver,
    Cancel,
}

impl Operation {
    const fn participle(self) -> &'static str {
        match self {
            Self::Retry => "retried",
            Self::RetryErased => "retried after its erasure",
            Self::RetryHandedOver => "retried for another customer",
            Self::Cancel => "cancelled",
        }
    }

    fn parse(participle: &str) -> Option<Self> {
        [Self::Retry, Self::RetryErased, Self::RetryHandedOver, Self::Cancel]
            .into_iter()
            .find(|operation| operation.participle() == participle)
    }
}

fn refusal_message(status: Status, ordered: bool, wish: &str) -> String {
    let operation = Operation::parse(wish);
    match status {
        _ if operation == Some(Operation::RetryErased) => {
            "cannot be retried, because its content was erased: record it again".to_owned()
        }
        _ if operation == Some(Operation::RetryHandedOver) => {
            "cannot be retried, because its endpoint has another customer than its subject: record it again".to_owned()
        }
        Status::Cancelled if operation == Some(Operation::Cancel) => format!("is already {status}"),
        Status::Succeeded | Status::Failed => format!("has {status}, so it cannot be {wish}"),
        Status::Cancelled if ordered => format!("is {status} and has an ordering key, so it cannot be {wish}"),
        _ => format!("is {status}, so it cannot be {wish}"),
    }
}

/// Locks the delivery. Returns its status, and whether it has an ordering key.
pub(super) async fn lock_delivery(
    connection: &mut PgConnection,
    id: DeliveryId,
) -> Result<(Status, bool), OperateError> {
    let lock = "select d.status, d.ordering_key is not null from postrider.deliveries d where d.id = $1 for update";
    let found: Option<(String, bool)> = sqlx::query_as(lock).bind(id.as_uuid()).fetch_optional(connection).await?;
    let (status, ordered) = found.ok_or(OperateError::NotFound(id))?;
    let status = status.parse().map_err(sqlx::Error::decode)?;
    Ok((status, ordered))
}

/// Retries a failed delivery, or a cancelled one without an ordering key. It is due at once, and its MAX_AGE and
/// backoff start over. It goes to the current URL of a registered receiver. Records a `delivery_retried` event with the
/// operator's name. In a restored database, a delivery that came with the dump waits for
/// [`release_restored`](crate::queue::release_restored).
///
/// This takes anybody's delivery. For a customer's request, use [`Customer::resend`](crate::Customer::resend).
///
/// # Errors
/// There is no such delivery, its status does not allow a retry, its content was erased, another customer would get it,
/// or the database failed.
pub async fn retry(connection: &mut PgConnection, id: DeliveryId, by: &Operator) -> Result<(), OperateError> {
    let mut transaction = Connection::begin(connection).await?;
    let (status, ordered) = lock_delivery(&mut transaction, id).await?;
    if retry_by_ids(&mut transaction, &[id.as_uuid()], None, by).await?.is_empty() {
        // The row is locked, so nothing else keeps a delivery of a fitting status from its retry.
        let operation = if !BulkAction::Retry.allows(status, ordered) {
            Operation::Retry
        } else if find_handed_over(&mut transaction, &[id.as_uuid()]).await?.is_empty() {
            Operation::RetryErased
        } else {
            Operation::RetryHandedOver
        };
        return Err(OperateError::NotAllowed { id, status, ordered, wish: operation.participle() });
    }
    make_next_probe(&mut transaction, id).await?;
    log_delivery_action(&mut transaction, "delivery_retried", id, by).await?;
    transaction.commit().await?;
    Ok(())
}

/// Cancels a pending or failed delivery. One with an ordering key cannot be retried afterwards. An attempt in flight
/// may still reach the receiver, but its outcome is discarded, and the key's next delivery waits until the attempt's
/// lease ends. Records a `delivery_cancelled` event with the operator's name.
///
/// This takes anybody's delivery. For a customer's request, use [`Customer::cancel`](crate::Customer::cancel).
///
/// # Errors
/// There is no such delivery, its status does not allow a cancel, or the database failed.
pub async fn cancel(connection: &mut PgConnection, id: DeliveryId, by: &Operator) -> Result<(), OperateError> {
    let mut transaction = Connection::begin(connection).await?;
    let (status, ordered) = lock_delivery(&mut transaction, id).await?;
    let cancelled = cancel_without_unblocking(&mut transaction, &[id.as_uuid()], None).await?;
    if cancelled.is_empty() {
        return Err(OperateError::NotAllowed { id, status, ordered, wish: Operation::Cancel.participle() });
    }
    log_delivery_action(&mut transaction, "delivery_cancelled", id, by).await?;
    unblock_after_cancel(&mut transaction, &cancelled, SuccessorAges::Restart).await?;
    transaction.commit().await?;
    Ok(())
}

pub(super) async fn log_delivery_action(
    connection: &mut PgConnection,
    kind: &str,
    id: DeliveryId,
    by: &Operator,
) -> Result<(), sqlx::Error> {
    let payload = json!({ "delivery": id.to_string(), "by": by.name() });
    let payload = add_receiver_names(&mut *connection, &[id.as_uuid()], payload).await?;
    log_action(connection, kind, &payload).await
}
