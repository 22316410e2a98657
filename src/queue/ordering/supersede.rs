//! Cancels deliveries that a newer one makes pointless.

use chrono::{DateTime, Utc};
use postrider_actors::{DeliveryId, Reason};
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use crate::queue::ordering::cancel::{SuccessorAges, cancel_and_unblock, select_ids};
use crate::queue::pooler::statement;

/// The columns that decide which deliveries are older.
#[derive(sqlx::FromRow)]
struct SupersedingDelivery {
    channel: String,
    owner: String,
    subject: Option<String>,
    ordering_key: Option<String>,
    ordinal: Option<i64>,
    created_at: DateTime<Utc>,
}

/// Cancels the waiting deliveries that `newer` replaces: the older ones with the same channel, owner and subject.
/// Returns how many; each gets `superseded` as its last error. Skips deliveries that are being attempted or that
/// another session has locked. If two deliveries share an ordering key, the one with the earlier place is older,
/// otherwise the one that was recorded earlier.
///
/// Call it in the transaction that records `newer`, after [`Recorder::record`](crate::Recorder::record). That
/// transaction has already locked the ordering key, and the deliveries behind the cancelled ones go on when it commits.
///
/// It reads all pending deliveries of the owner. If owners of your channel have many of them, create an index:
/// `create index on postrider.deliveries (owner, subject) where channel = '…' and status = 'pending'`.
///
/// # Errors
/// The database failed.
pub async fn supersede(connection: &mut PgConnection, newer: DeliveryId) -> Result<u64, sqlx::Error> {
    let mut transaction = Connection::begin(connection).await?;
    let found: Option<SupersedingDelivery> = statement::query_as(
        "select d.channel, d.owner, d.subject, d.ordering_key, d.ordinal, d.created_at
           from postrider.deliveries d
          where d.id = $1",
    )
    .bind(newer.as_uuid())
    .fetch_optional(&mut *transaction)
    .await?;
    let Some(SupersedingDelivery { channel, owner, subject: Some(subject), ordering_key, ordinal, created_at }) = found
    else {
        return Ok(0);
    };

    // The parameters describe `newer`: its id, channel, owner, subject, ordering key, ordinal and time of recording.
    let older = select_ids(
        "select d.id from postrider.deliveries d
          where d.channel = $2 and d.owner = $3 and d.subject = $4 and d.id <> $1
            -- Planner hint: `<> 'succeeded'` repeats the condition of the index deliveries_by_owner.
            and d.status = 'pending' and d.status <> 'succeeded'
            and (d.claim_token is null or d.due_at <= pg_catalog.statement_timestamp())
            and case when d.ordering_key = $5 then d.ordinal < $6 else (d.created_at, d.id) < ($7, $1) end
          order by d.id
            for no key update skip locked",
    );
    let older = older.bind(newer.as_uuid()).bind(channel).bind(owner).bind(subject);
    let older = older.bind(ordering_key).bind(ordinal).bind(created_at);

    let cancelled =
        cancel_and_unblock(&mut transaction, older, Some(Reason::Superseded), SuccessorAges::Continue).await?;
    transaction.commit().await?;
    Ok(cancelled.len() as u64)
}

/// Cancels those of `ids` that wait behind the head of their key, or have failed and left it. Call it in a transaction.
/// It waits for no lock: it skips a locked delivery, and postpones the update of a locked key.
pub(crate) async fn supersede_by_ids(transaction: &mut PgConnection, ids: &[Uuid]) -> Result<(), sqlx::Error> {
    if ids.is_empty() {
        return Ok(());
    }

    let idle = select_ids(
        "select d.id from postrider.deliveries d
          -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
          where d.id = any ($1)
            and (d.status = 'pending' and not d.claimable and not d.parked and d.claim_token is null
                 or d.status = 'failed' and d.ordering_key is null) is true
          order by d.id
            for no key update skip locked",
    );
    cancel_and_unblock(transaction, idle.bind(ids), Some(Reason::Superseded), SuccessorAges::Continue).await.map(drop)
}
