//! Retries or cancels many deliveries for an operator. Each batch of a [selection](crate::queue::select) is recorded as
//! one event.

use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::{DeliveryId, Status};
use serde_json::json;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use crate::queue::operate::plan::BulkPlanner;
use crate::queue::operate::retry::retry_by_ids;
use crate::queue::operate::single::Operator;
use crate::queue::ordering::cancel::{CancelledDelivery, SuccessorAges, unblock_after_cancel};
use crate::queue::sql::entered_status_at;

/// The result for one batch.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Operated {
    /// The deliveries that were changed. The others were left out, have changed since they were selected, or are locked
    /// by another session.
    pub done: Vec<DeliveryId>,
    /// How many had an attempt in flight, which may still reach the receiver.
    pub under_way: usize,
}

/// Retries those of `ids` that are failed, or cancelled and unordered, and have been so since `selected_at`. They are
/// due at once, and their MAX_AGE and backoff start over. A delay or an own maximum age that has not passed still
/// applies. Skips deliveries that were erased or that another session has locked. Records one `deliveries_retried`
/// event with the operator's name.
///
/// Like `postrider deliveries retry`, it leaves out the deliveries that would do harm: those that a newer message has
/// replaced, those that Postrider itself has cancelled, those past their own maximum age, and hard bounces. To send one
/// of them anyway, call [`retry`](crate::queue::retry).
///
/// # Errors
/// The database failed; nothing was done.
pub async fn retry_all(
    connection: &mut PgConnection,
    ids: &[DeliveryId],
    selected_at: DateTime<Utc>,
    by: &Operator,
) -> Result<Operated, sqlx::Error> {
    let include = [];
    let planner = BulkPlanner::for_retry(vec![Status::Failed, Status::Cancelled], &include, Duration::MAX);
    let plan = Box::pin(planner.plan_ids(connection, ids)).await?;
    retry_batch(connection, &plan.ids, selected_at, by).await
}

/// Like [`retry_all`], for a caller that has already decided which deliveries to leave out.
pub(crate) async fn retry_batch(
    connection: &mut PgConnection,
    ids: &[DeliveryId],
    selected_at: DateTime<Utc>,
    by: &Operator,
) -> Result<Operated, sqlx::Error> {
    let mut transaction = Connection::begin(connection).await?;
    let retried = retry_by_ids(&mut transaction, &to_uuids(ids), Some(selected_at), by).await?;
    log_batch(&mut transaction, "deliveries_retried", &retried, 0, by).await?;
    transaction.commit().await?;
    Ok(Operated { done: retried.into_iter().map(DeliveryId::from_uuid).collect(), under_way: 0 })
}

/// Cancels those of `ids` that are pending or failed and have been so since `selected_at`, each as
/// [`cancel`](crate::queue::cancel) does. Skips deliveries that another session has locked. Records one
/// `deliveries_cancelled` event with the operator's name.
///
/// # Errors
/// The database failed; nothing was done.
pub async fn cancel_all(
    connection: &mut PgConnection,
    ids: &[DeliveryId],
    selected_at: DateTime<Utc>,
    by: &Operator,
) -> Result<Operated, sqlx::Error> {
    let mut transaction = Connection::begin(connection).await?;
    // A login may need one of these rows, so one statement both locks and cancels them.
    let cancel = sqlx::query_as(concat! {
        "select c.id, c.channel, c.ordering_key, c.leased_until
           from postrider.cancel_deliveries(reason => null, ids => array(
                    select d.id from postrider.deliveries d
                     -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
                     where d.id = any ($1) and ", entered_status_at!(), " <= $2 and (d.status in ('pending', 'failed')) is true
                     order by d.id
                       for no key update skip locked)) c"
    });
    let cancel = cancel.bind(to_uuids(ids)).bind(selected_at).persistent(false);
    let cancelled: Vec<CancelledDelivery> = cancel.fetch_all(&mut *transaction).await?;
    let under_way = cancelled.iter().filter(|delivery| delivery.leased_until.is_some()).count();
    let mut done: Vec<Uuid> = cancelled.iter().map(|delivery| delivery.id).collect();
    done.sort_unstable();
    log_batch(&mut transaction, "deliveries_cancelled", &done, under_way, by).await?;
    unblock_after_cancel(&mut transaction, &cancelled, SuccessorAges::Restart).await?;
    transaction.commit().await?;
    Ok(Operated { done: done.into_iter().map(DeliveryId::from_uuid).collect(), under_way })
}

fn to_uuids(ids: &[DeliveryId]) -> Vec<Uuid> {
    ids.iter().map(|id| id.as_uuid()).collect()
}

async fn log_batch(
    transaction: &mut PgConnection,
    kind: &str,
    ids: &[Uuid],
    under_way: usize,
    by: &Operator,
) -> Result<(), sqlx::Error> {
    if ids.is_empty() {
        return Ok(());
    }
    let payload = json!({ "deliveries": ids, "count": ids.len(), "under_way": under_way });
    by.log_batch(transaction, kind, ids, payload).await
}
