//! Cancels deliveries through `postrider.cancel_deliveries`, and unblocks their keys.
//!
//! A cancel clears the claim, so an attempt in flight cannot overwrite it. That attempt may still reach the receiver,
//! so the next delivery of its key waits until the lease ends.

use chrono::{DateTime, Utc};
use postrider_actors::Reason;
use sqlx::postgres::PgArguments;
use sqlx::query::QueryScalar;
use sqlx::{PgConnection, Postgres};
use uuid::Uuid;

use crate::queue::ordering::unblock::{EndedOrderedDelivery, unblock};

/// The most deliveries that a caller with very many cancels in one transaction.
pub(super) const CANCEL_BATCH_SIZE: u16 = 5000;

/// A delivery that was just cancelled.
#[derive(sqlx::FromRow)]
pub(in crate::queue) struct CancelledDelivery {
    pub(in crate::queue) id: Uuid,
    channel: String,
    ordering_key: Option<String>,
    /// The end of its lease, if an attempt is in flight.
    pub(in crate::queue) leased_until: Option<DateTime<Utc>>,
}

/// A query for the ids of the deliveries to cancel. If its conditions can change, it locks them.
pub(in crate::queue) fn select_ids<'q>(select: &'static str) -> QueryScalar<'q, Postgres, Uuid, PgArguments> {
    // Planned for each call: a channel may have an index of its own.
    sqlx::query_scalar(select).persistent(false)
}

/// Cancels those of `ids` that are unfinished. The caller sees to their keys.
pub(in crate::queue) async fn cancel_without_unblocking(
    transaction: &mut PgConnection,
    ids: &[Uuid],
    reason: Option<Reason>,
) -> Result<Vec<CancelledDelivery>, sqlx::Error> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let cancel = sqlx::query_as(
        "select c.id, c.channel, c.ordering_key, c.leased_until from postrider.cancel_deliveries(ids => $1, reason => $2) c",
    );
    let cancel = cancel.bind(ids).bind(reason.map(|reason| reason.to_string()));
    cancel.persistent(false).fetch_all(transaction).await
}

/// Decides whether the maximum age starts over for the deliveries behind a cancelled one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::queue) enum SuccessorAges {
    Restart,
    Continue,
}

/// Cancels the `chosen` deliveries and unblocks their keys. Call it in a transaction.
pub(in crate::queue) async fn cancel_and_unblock(
    transaction: &mut PgConnection,
    chosen: QueryScalar<'_, Postgres, Uuid, PgArguments>,
    reason: Option<Reason>,
    ages: SuccessorAges,
) -> Result<Vec<CancelledDelivery>, sqlx::Error> {
    let ids = chosen.fetch_all(&mut *transaction).await?;
    let cancelled = cancel_without_unblocking(&mut *transaction, &ids, reason).await?;
    unblock_after_cancel(transaction, &cancelled, ages).await?;
    Ok(cancelled)
}

/// Unblocks the keys of `cancelled`. Hosts then wait for those keys until the commit, so do this last.
pub(in crate::queue) async fn unblock_after_cancel(
    transaction: &mut PgConnection,
    cancelled: &[CancelledDelivery],
    ages: SuccessorAges,
) -> Result<(), sqlx::Error> {
    let ended = cancelled.iter().filter_map(|delivery| {
        let ended = EndedOrderedDelivery::new(&delivery.channel, delivery.ordering_key.as_deref()?);
        Some(EndedOrderedDelivery {
            held_until: delivery.leased_until,
            restarts_ages: ages == SuccessorAges::Restart,
            ..ended
        })
    });
    unblock(transaction, &ended.collect::<Vec<_>>()).await.map(drop)
}
