//! Retries or cancels many deliveries for an operator. Each batch of a [selection](crate::queue::select) is recorded as
//! one event.

use chrono::{DateTime, Utc};
use postrider_actors::DeliveryId;
use serde_json::json;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use crate::queue::operate::single::{Operator, note_event};
use crate::queue::ordering::unblock::{EndedOrdered, release};

/// The result for one batch.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Operated {
    /// The deliveries that were changed. The others have changed since they were selected, or another session has
    /// locked them.
    pub done: Vec<DeliveryId>,
    /// How many had an attempt under way, which may still reach the receiver.
    pub under_way: usize,
}

/// Retries those of `ids` that are failed, or cancelled and unordered, and have been so since `selected_at`. They are
/// due at once, and their MAX_AGE and backoff start over. Skips deliveries that another session has locked. Records one
/// `deliveries_retried` event with the operator's name.
///
/// # Errors
/// The database failed; nothing was done.
pub async fn retry_all(
    connection: &mut PgConnection,
    ids: &[DeliveryId],
    selected_at: DateTime<Utc>,
    by: &Operator,
) -> Result<Operated, sqlx::Error> {
    let mut transaction = Connection::begin(connection).await?;
    let retried: Vec<Uuid> = sqlx::query_scalar(
        "with chosen as materialized (
             select d.id
               from postrider.deliveries d
              where d.id = any ($1) and d.status_since <= $2
                and (d.status = 'failed' or (d.status = 'cancelled' and d.ordering_key is null))
              order by d.id
                for no key update skip locked)
         update postrider.deliveries d
            set status = 'pending', status_since = pg_catalog.statement_timestamp(), due_at = pg_catalog.statement_timestamp(),
                ready_at = pg_catalog.statement_timestamp(), claimable = true, claim_token = null, attempts_at_retry = d.attempt,
                dedup_key = null, dedup_after = null, expires_at = null
           from chosen c
          where d.id = c.id
      returning d.id",
    )
    .bind(uuids(ids))
    .bind(selected_at)
    .persistent(false)
    .fetch_all(&mut *transaction)
    .await?;
    note(&mut transaction, "deliveries_retried", &retried, by).await?;
    transaction.commit().await?;
    Ok(Operated { done: retried.into_iter().map(DeliveryId::from_uuid).collect(), under_way: 0 })
}

#[derive(sqlx::FromRow)]
struct Chosen {
    id: Uuid,
    channel: String,
    ordering_key: Option<String>,
    leased_until: Option<DateTime<Utc>>,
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
    let chosen: Vec<Chosen> = sqlx::query_as(
        "select d.id, d.channel, d.ordering_key,
                case when d.claim_token is not null and d.due_at > pg_catalog.statement_timestamp() then d.due_at end as leased_until
           from postrider.deliveries d
          where d.id = any ($1) and d.status_since <= $2 and d.status in ('pending', 'failed')
          order by d.id
            for no key update skip locked",
    )
    .bind(uuids(ids))
    .bind(selected_at)
    .persistent(false)
    .fetch_all(&mut *transaction)
    .await?;
    let cancelled: Vec<Uuid> = chosen.iter().map(|one| one.id).collect();
    sqlx::query(
        "update postrider.deliveries
            set status = 'cancelled', status_since = pg_catalog.statement_timestamp(), claim_token = null
          where id = any ($1)",
    )
    .bind(&cancelled)
    .persistent(false)
    .execute(&mut *transaction)
    .await?;
    let under_way = chosen.iter().filter(|one| one.leased_until.is_some()).count();
    let ended: Vec<EndedOrdered> = chosen
        .into_iter()
        .filter_map(|Chosen { channel, ordering_key, leased_until, .. }| {
            Some(EndedOrdered::cancelled(&channel, &ordering_key?, leased_until))
        })
        .collect();
    release(&mut transaction, &ended).await?;
    note(&mut transaction, "deliveries_cancelled", &cancelled, by).await?;
    transaction.commit().await?;
    Ok(Operated { done: cancelled.into_iter().map(DeliveryId::from_uuid).collect(), under_way })
}

fn uuids(ids: &[DeliveryId]) -> Vec<Uuid> {
    ids.iter().map(|id| id.as_uuid()).collect()
}

async fn note(connection: &mut PgConnection, kind: &str, ids: &[Uuid], by: &Operator) -> Result<(), sqlx::Error> {
    if ids.is_empty() {
        return Ok(());
    }
    note_event(connection, kind, &json!({ "deliveries": ids, "by": by.name() })).await
}
