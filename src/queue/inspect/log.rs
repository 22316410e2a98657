//! Lists the deliveries of some owners in pages.

use postrider_actors::{ChannelName, Status};
use sqlx::PgConnection;

use crate::queue::inspect::filter::Filter;
use crate::queue::inspect::list::{Cursor, DeliveryRow};
use crate::queue::inspect::search::{DeliverySearch, SearchTerm};

/// The deliveries of some owners, the newest first.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Log {
    /// The channel of the owners.
    pub channel: ChannelName,
    /// The owners.
    pub owners: Vec<String>,
    /// Only deliveries with this status.
    pub status: Option<Status>,
}

impl Log {
    /// All deliveries of `owners`.
    pub fn of(channel: ChannelName, owners: Vec<String>) -> Self {
        Self { channel, owners, status: None }
    }

    /// Returns up to `limit` deliveries behind `after`, and the cursor of the next page. The list ends only if there is
    /// no cursor: a page can be short or empty before.
    ///
    /// # Errors
    /// The database failed.
    pub async fn page(
        &self,
        connection: &mut PgConnection,
        after: Option<Cursor>,
        limit: u32,
    ) -> Result<(Vec<DeliveryRow>, Option<Cursor>), sqlx::Error> {
        let filter = Filter { channel: Some(self.channel.clone()), status: self.status, ..Filter::default() };
        let (period, after) = Cursor::search_bounds(after);
        let search = DeliverySearch::new(filter, period).with_term(SearchTerm::from_owners(self.owners.clone()));
        let page = search.page(connection, after, limit).await?;
        let status_since = page.back_to.or(page.rows.last().map(|row| row.status_since)).unwrap_or_default();
        Ok((page.rows, page.next.map(|id| Cursor { status_since, id })))
    }
}
