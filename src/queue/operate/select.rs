//! Selects deliveries for an operation on many of them.

use chrono::{DateTime, Utc};
use postrider_actors::{DeliveryId, Status};
use sqlx::PgConnection;

use crate::queue::connection::session::database_now;
use crate::queue::inspect::filter::{Filter, Period};
use crate::queue::inspect::search::DeliverySearch;

/// Deliveries as they were at one moment. Operations on them skip each delivery whose status has changed since then. So
/// they can run in batches, and can be repeated if they were interrupted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selected {
    /// The ids, with the longest in their status first.
    pub ids: Vec<DeliveryId>,
    /// When they were selected, by the database's clock.
    pub at: DateTime<Utc>,
    /// More deliveries fit than were selected.
    pub more: bool,
}

/// Selects up to `limit` deliveries that fit `filter`, have one of `statuses` and can still change. This leaves out
/// succeeded deliveries, and cancelled ones with an ordering key. The result is exact, however many there are: without
/// an owner or a key, every delivery of the channel and status is read.
///
/// # Errors
/// The database failed.
pub async fn select(
    connection: &mut PgConnection,
    filter: &Filter,
    statuses: &[Status],
    limit: u32,
) -> Result<Selected, sqlx::Error> {
    select_in(connection, filter, Period::default(), statuses, limit).await
}

/// Like [`select`], but only deliveries that entered their status in this period.
///
/// # Errors
/// The database failed.
pub async fn select_in(
    connection: &mut PgConnection,
    filter: &Filter,
    period: Period,
    statuses: &[Status],
    limit: u32,
) -> Result<Selected, sqlx::Error> {
    DeliverySearch::new(filter.clone(), period).select(connection, statuses, limit).await
}

impl DeliverySearch {
    /// Like [`select`], for the matches of this search. Unlike a page, it never stops early.
    ///
    /// # Errors
    /// The database failed.
    pub async fn select(
        &self,
        connection: &mut PgConnection,
        statuses: &[Status],
        limit: u32,
    ) -> Result<Selected, sqlx::Error> {
        let at = database_now(&mut *connection).await?;
        let query = self.build_query(connection).await?;
        let mut ids = query.find_changeable(connection, statuses, limit.saturating_add(1)).await?;
        let more = ids.len() > limit as usize;
        ids.truncate(limit as usize);
        Ok(Selected { ids: ids.into_iter().map(DeliveryId::from_uuid).collect(), at, more })
    }
}
