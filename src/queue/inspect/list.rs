//! Reads deliveries as operators see them, and lists those that match a filter.

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, DeliveryId, Status};
use serde::Serialize;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::model::error_kinds::KindTrait;
use crate::queue::inspect::filter::{Filter, Period};
use crate::queue::inspect::search::{DeliverySearch, SearchPage, first_id_at};
use crate::queue::restore::mail::own_due_at;
use crate::queue::sql::{entered_status_at, is_paced};

/// Statements that read the latest deliveries of each channel and status stop after this many.
pub(in crate::queue) const SCAN_LIMIT: i64 = 20_000;

/// The parameters of [`list`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listing {
    /// Only of this status.
    pub status: Option<Status>,
    /// Only of this channel, whether it is registered here or not.
    pub channel: Option<ChannelName>,
    /// The most deliveries to list.
    pub limit: u32,
}

/// A delivery as operators see it, without its payload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, sqlx::FromRow)]
pub struct DeliveryRow {
    /// The delivery's id, a UUIDv7.
    pub id: Uuid,
    /// Its channel.
    pub channel: String,
    /// pending, succeeded, failed or cancelled.
    pub status: String,
    /// When it entered that status. While it is pending: when it was created or last retried by an operator.
    pub status_since: DateTime<Utc>,
    /// The receiver or tenant that it belongs to.
    pub owner: String,
    /// The thing that it is about.
    pub subject: Option<String>,
    /// Its ordering key.
    pub ordering_key: Option<String>,
    /// The place in that key.
    pub ordinal: Option<i64>,
    /// The destination, in the channel's own form.
    pub destination: String,
    /// False while it waits behind the first delivery of its key, or in the lane of its owner.
    pub claimable: bool,
    /// It waits in the lane of its owner. The owner is held, was asked to wait, or has as many attempts in flight as it
    /// may.
    pub in_lane: bool,
    /// The earliest start of the next attempt; `None` unless it is pending, claimable and not being attempted.
    pub due_at: Option<DateTime<Utc>>,
    /// The end of the current attempt's lease.
    pub leased_until: Option<DateTime<Utc>>,
    /// Attempts so far.
    pub attempts: i32,
    /// The last error, as a status code or a kind of error. A success has one only if it was
    /// [not sent](Self::not_sent).
    pub last_error: Option<String>,
    /// When it was recorded.
    pub created_at: DateTime<Utc>,
    /// While this delivery waits, no other is recorded with the same key.
    pub dedup_key: Option<String>,
    /// The host's notes for operators, as a JSON object.
    pub metadata: Option<serde_json::Value>,
}

impl DeliveryRow {
    /// The caller's words for the search, such as `invoice 7`: the member `reference` of its metadata.
    pub fn reference(&self) -> Option<&str> {
        self.metadata.as_ref()?.get("reference")?.as_str()
    }

    /// Says in words why it succeeded without a send. `None` if it was sent, or has not succeeded.
    pub fn not_sent(&self) -> Option<&str> {
        let error = self.last_error.as_deref().filter(|_| self.status == Status::Succeeded.as_str())?;
        Some(KindTrait::NotSent.meaning_of(error).unwrap_or(error))
    }
}

/// Whether a delivery `d` waits for its owner's lane.
macro_rules! waits_in_lane {
    () => {
        concat! {
            "(d.status = 'pending' and d.claim_token is null
              and d.claimable and d.due_at <= pg_catalog.statement_timestamp() and ", is_paced!("d.channel", "d.owner"), ")"
        }
    };
}

/// The columns of a [`DeliveryRow`], from a delivery `d`.
macro_rules! delivery_row_columns {
    () => {
        concat! {
            "d.id, d.channel, d.status, ", entered_status_at!(), " as status_since,
             d.owner, d.subject, d.ordering_key, d.ordinal, d.destination,
             (d.claimable and not ", waits_in_lane!(), ") or d.claim_token is not null as claimable,
             ", waits_in_lane!(), " as in_lane, d.attempt as attempts, d.last_error, d.created_at, d.dedup_key,
             -- Earlier releases stored numbers and depths that serde_json cannot read. One such row must not break a list.
             case when d.metadata @? 'strict $.** ? (@.type() == \"number\" && @.abs() > 1.7976931348623157e308)'
                    or d.metadata @? 'strict $.**{127} ? (@.type() == \"object\" || @.type() == \"array\")'
                  then pg_catalog.jsonb_build_object('unreadable', d.metadata::text) else d.metadata end as metadata,
             case when d.status = 'pending' and d.claimable and d.claim_token is null
                  then ", own_due_at!(), " end as due_at,
             case when d.claim_token is not null then d.due_at end as leased_until"
        }
    };
}

pub(crate) const DELIVERY_ROW_COLUMNS_SQL: &str = delivery_row_columns!();

/// Lists deliveries, the newest first.
///
/// # Errors
/// The database failed.
pub async fn list(connection: &mut PgConnection, listing: &Listing) -> Result<Vec<DeliveryRow>, sqlx::Error> {
    let Listing { status, channel, limit } = listing.clone();
    let filter = Filter { status, channel, ..Filter::default() };
    // The result cannot say that it is incomplete, so the search goes on until it is not.
    let search = DeliverySearch::new(filter, Period::default()).for_up_to(std::time::Duration::MAX);
    search.page(connection, None, limit).await.map(|page| page.rows)
}

/// The last row of a page. The next page begins behind it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cursor {
    /// When that row entered its status.
    pub status_since: DateTime<Utc>,
    /// The id of that row.
    pub id: Uuid,
}

impl Cursor {
    /// The period and the id that a cursor stands for. Callers also make cursors of a time alone: with the highest id
    /// from [`Found::back_to`], and with the lowest id for the end of a period.
    pub(crate) fn search_bounds(cursor: Option<Self>) -> (Period, Option<Uuid>) {
        match cursor {
            Some(Self { status_since, id }) if id.is_max() => (Period::default(), Some(first_id_at(status_since))),
            Some(Self { status_since, id }) if id.is_nil() => (Period { since: None, until: Some(status_since) }, None),
            cursor => (Period::default(), cursor.map(|cursor| cursor.id)),
        }
    }
}

/// The result of a search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// The newest first.
    pub rows: Vec<DeliveryRow>,
    /// Deliveries that were recorded before this time were not all searched; `None`: all were, or the list is full.
    pub back_to: Option<DateTime<Utc>>,
}

impl Found {
    /// The cursor of the next page, or `None` if the list has ended. Use it on a result of [`page`], or of
    /// `Customer::deliveries`.
    ///
    /// A page can be short or empty although more follow, because a search may [stop early](Self::back_to). So go on
    /// until this returns `None`. The last page is always empty.
    ///
    /// ```
    /// use postrider::queue::{self, Filter};
    ///
    /// # async fn print_all(connection: &mut sqlx::PgConnection) -> Result<(), sqlx::Error> {
    /// let mut after = None;
    /// loop {
    ///     let found = queue::page(connection, &Filter::default(), after, 50).await?;
    ///     for row in &found.rows {
    ///         println!("{} {}", row.id, row.status);
    ///     }
    ///     after = found.next_cursor();
    ///     if after.is_none() {
    ///         break;
    ///     }
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// The cursor does not keep an upper bound on the time that an earlier cursor with the nil id has set.
    pub fn next_cursor(&self) -> Option<Cursor> {
        // A short page does not end the list: it lacks the deliveries that changed their status while it was read.
        match self.back_to {
            Some(back_to) => Some(Cursor { status_since: back_to, id: Uuid::max() }),
            None => self.rows.last().map(|last| Cursor { status_since: last.status_since, id: last.id }),
        }
    }

    pub(crate) fn from_page(page: SearchPage) -> Self {
        Self { rows: page.rows, back_to: page.back_to }
    }
}

/// Lists up to `limit` deliveries that match `filter`, the newest first. Indexes find all deliveries of an owner, and
/// the pending and failed ones of an ordering key. Other searches may stop early, and then set [`Found::back_to`].
///
/// # Errors
/// The database failed.
pub async fn search(connection: &mut PgConnection, filter: &Filter, limit: u32) -> Result<Found, sqlx::Error> {
    search_in(connection, filter, Period::default(), limit).await
}

/// Lists like [`search`], but only deliveries that entered their status in this period.
///
/// # Errors
/// The database failed.
pub async fn search_in(
    connection: &mut PgConnection,
    filter: &Filter,
    period: Period,
    limit: u32,
) -> Result<Found, sqlx::Error> {
    DeliverySearch::new(filter.clone(), period).first(connection, limit).await.map(Found::from_page)
}

/// Lists the deliveries behind a row that match `filter`, the newest first. No change of status makes the pages skip or
/// repeat a delivery. [`Found::next_cursor`] returns the `after` of the next page.
///
/// # Errors
/// The database failed.
pub async fn page(
    connection: &mut PgConnection,
    filter: &Filter,
    after: Option<Cursor>,
    limit: u32,
) -> Result<Found, sqlx::Error> {
    let (period, after) = Cursor::search_bounds(after);
    DeliverySearch::new(filter.clone(), period).page(connection, after, limit).await.map(Found::from_page)
}

/// The latest change of status beyond the latest [`SCAN_LIMIT`] deliveries of a channel and status, if there is one.
pub(in crate::queue) async fn read_scan_cutoff(
    connection: &mut PgConnection,
    channels: &[String],
    statuses: &[Status],
) -> Result<Option<DateTime<Utc>>, sqlx::Error> {
    let statuses: Vec<&str> = statuses.iter().copied().map(Status::as_str).collect();
    sqlx::query_scalar(
        "select pg_catalog.max(beyond.status_since)
           from pg_catalog.unnest($1::text[]) as c (name)
          cross join pg_catalog.unnest($2::text[]) as s (status)
          cross join lateral (
                select d.status_since
                  from postrider.deliveries d
                 where d.channel = c.name and d.status = s.status
                 order by d.status_since desc, d.id desc
                offset $3
                 limit 1) beyond",
    )
    .bind(channels)
    .bind(statuses)
    .bind(SCAN_LIMIT)
    .fetch_one(connection)
    .await
}

/// Reads one delivery; `None` if there is no such delivery.
///
/// # Errors
/// The database failed.
pub async fn get(connection: &mut PgConnection, id: DeliveryId) -> Result<Option<DeliveryRow>, sqlx::Error> {
    sqlx::query_as(concat!("select ", delivery_row_columns!(), " from postrider.deliveries d where d.id = $1"))
        .bind(id.as_uuid())
        .fetch_optional(connection)
        .await
}

/// Reads those of `ids` that exist, in any order.
pub(super) async fn get_by_ids(connection: &mut PgConnection, ids: &[Uuid]) -> Result<Vec<DeliveryRow>, sqlx::Error> {
    let read = sqlx::query_as(concat!(
        "select ",
        delivery_row_columns!(),
        " from postrider.deliveries d where d.id = any ($1)"
    ));
    read.bind(ids).persistent(false).fetch_all(connection).await
}
