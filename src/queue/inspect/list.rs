//! Lists deliveries, with the latest change of status first.

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, DeliveryId, Status};
use serde::Serialize;
use sqlx::postgres::PgArguments;
use sqlx::{Arguments, PgConnection};
use uuid::Uuid;

use crate::queue::inspect::filter::{Filter, Period, fits};
use crate::queue::rows::interval;
use crate::queue::sql::is_paced;

/// If no index can find the deliveries, this many of each channel and status are searched.
pub(in crate::queue) const LOOKED_AT: i64 = 20_000;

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
    /// It waits in the lane of its owner. The owner is held, was asked to wait, or has as many attempts under way as it
    /// may.
    pub in_lane: bool,
    /// The earliest start of the next attempt; `None` unless it is pending, claimable and not being attempted.
    pub due_at: Option<DateTime<Utc>>,
    /// The end of the current attempt's lease.
    pub leased_until: Option<DateTime<Utc>>,
    /// Attempts so far.
    pub attempts: i32,
    /// The last error, as a status code or a kind of error.
    pub last_error: Option<String>,
    /// When it was recorded.
    pub created_at: DateTime<Utc>,
    /// While this delivery waits, no other is recorded with the same key.
    pub dedup_key: Option<String>,
    /// The host's notes for operators, as a JSON object.
    pub metadata: Option<serde_json::Value>,
}

/// The stored columns of a delivery `d` that the columns of a [`DeliveryRow`] are made from.
macro_rules! stored {
    () => {
        "d.id, d.channel, d.status, d.status_since, d.owner, d.subject, d.ordering_key, d.ordinal, d.destination,
         d.claimable, d.parked, d.attempt, d.last_error, d.created_at, d.dedup_key, d.metadata, d.claim_token, d.due_at"
    };
}

/// Whether a delivery `d` waits for its owner's lane.
macro_rules! in_lane {
    () => {
        concat! {
            "(d.status = 'pending' and d.claim_token is null
              and case when not d.claimable then d.parked
                       else d.due_at <= pg_catalog.statement_timestamp() and ", is_paced!("d.channel", "d.owner"), " end)"
        }
    };
}

/// The columns of a [`DeliveryRow`], from a delivery `d`.
macro_rules! columns {
    () => {
        concat! {
            "d.id, d.channel, d.status, d.status_since, d.owner, d.subject, d.ordering_key, d.ordinal, d.destination,
             (d.claimable and not ", in_lane!(), ") or d.claim_token is not null as claimable,
             ", in_lane!(), " as in_lane, d.attempt as attempts, d.last_error, d.created_at, d.dedup_key,
             -- Earlier releases stored numbers and depths that serde_json cannot read. One such row must not break a list.
             case when d.metadata @? 'strict $.** ? (@.type() == \"number\" && @.abs() > 1.7976931348623157e308)'
                    or d.metadata @? 'strict $.**{127} ? (@.type() == \"object\" || @.type() == \"array\")'
                  then pg_catalog.jsonb_build_object('unreadable', d.metadata::text) else d.metadata end as metadata,
             case when d.status = 'pending' and d.claimable and d.claim_token is null then d.due_at end as due_at,
             case when d.claim_token is not null then d.due_at end as leased_until"
        }
    };
}

/// Lists deliveries. Each channel and status is read in the order of the index, and no further than the limit.
///
/// # Errors
/// The database failed.
pub async fn list(connection: &mut PgConnection, listing: &Listing) -> Result<Vec<DeliveryRow>, sqlx::Error> {
    let Listing { status, channel, limit } = listing.clone();
    let filter = Filter { status, channel, ..Filter::default() };
    search(connection, &filter, limit).await.map(|found| found.rows)
}

/// The last row of a page. The next page begins behind it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cursor {
    /// When that row entered its status.
    pub status_since: DateTime<Utc>,
    /// The id of that row.
    pub id: Uuid,
}

/// The result of a search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// The latest change of status first.
    pub rows: Vec<DeliveryRow>,
    /// Deliveries that changed their status before this time were not all searched; `None`: all were.
    pub back_to: Option<DateTime<Utc>>,
}

/// Lists up to `limit` deliveries that match `filter`. Indexes find an owner's deliveries that have not succeeded, and
/// the pending and failed deliveries of an ordering key. Of all others, only the latest 20,000 of each channel and
/// status are searched.
///
/// # Errors
/// The database failed.
pub async fn search(connection: &mut PgConnection, filter: &Filter, limit: u32) -> Result<Found, sqlx::Error> {
    page(connection, filter, None, limit).await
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
    let after = period.until.map(|until| Cursor { status_since: until, id: Uuid::nil() });
    let mut found = page(connection, filter, after, limit).await?;
    if let Some(since) = period.since {
        found.rows.retain(|row| row.status_since >= since);
        found.back_to = found.back_to.filter(|back_to| *back_to > since);
    }
    Ok(found)
}

/// Lists like [`search`], but begins behind a row. Each page costs the same, however many came before it. If
/// [`Found::back_to`] says how far back the search went, a cursor made from it goes on from there.
///
/// # Errors
/// The database failed.
pub async fn page(
    connection: &mut PgConnection,
    filter: &Filter,
    after: Option<Cursor>,
    limit: u32,
) -> Result<Found, sqlx::Error> {
    let channels = filter.channels(&mut *connection).await?;
    let after = match after {
        Some(after) => Some(after),
        None => begin(&mut *connection, filter).await?,
    };
    let (indexed, others) = filter.by_index();
    let mut rows = Vec::new();
    if !indexed.is_empty() {
        rows = by_index(&mut *connection, filter, &channels, &indexed, (after, limit)).await?;
    }
    let mut back_to = None;
    if !others.is_empty() {
        let looked_at = if filter.is_narrow() { LOOKED_AT } else { i64::from(limit) };
        rows.extend(latest(&mut *connection, filter, &channels, &others, (looked_at, limit), after).await?);
        if filter.is_narrow() {
            back_to = end_of_look(&mut *connection, &channels, &others, after).await?;
        }
    }
    rows.sort_unstable_by_key(|row| std::cmp::Reverse((row.status_since, row.id)));
    rows.truncate(limit as usize);
    // If the list is full before it reaches that time, nothing is missing from it.
    let reaches =
        |end: &DateTime<Utc>| rows.len() < limit as usize || rows.last().is_some_and(|row| row.status_since < *end);
    let back_to = back_to.filter(reaches);
    Ok(Found { rows, back_to })
}

/// Finds deliveries by owner or ordering key.
async fn by_index(
    connection: &mut PgConnection,
    filter: &Filter,
    channels: &[String],
    statuses: &[Status],
    (after, limit): (Option<Cursor>, u32),
) -> Result<Vec<DeliveryRow>, sqlx::Error> {
    let mut arguments = filter.arguments(channels, statuses)?;
    arguments.add(i64::from(limit)).map_err(sqlx::Error::Encode)?;
    add_cursor(&mut arguments, after)?;
    let found = sqlx::query_as_with(
        concat!(
            "select ",
            columns!(),
            "  from postrider.deliveries d
              where d.channel = any ($1) and d.status = any ($2) and d.status <> 'succeeded' and",
            fits!(),
            "   and ($9::timestamptz is null or (d.status_since, d.id) < ($9, $10::uuid))
              order by d.status_since desc, d.id desc
              limit $8"
        ),
        arguments,
    );
    found.persistent(false).fetch_all(connection).await
}

/// Reads each channel and status in the order of its index, up to `looked_at` deliveries.
async fn latest(
    connection: &mut PgConnection,
    filter: &Filter,
    channels: &[String],
    statuses: &[Status],
    (looked_at, limit): (i64, u32),
    after: Option<Cursor>,
) -> Result<Vec<DeliveryRow>, sqlx::Error> {
    let mut arguments = filter.arguments(channels, statuses)?;
    arguments.add(looked_at).map_err(sqlx::Error::Encode)?;
    arguments.add(i64::from(limit)).map_err(sqlx::Error::Encode)?;
    add_cursor(&mut arguments, after)?;
    let found = sqlx::query_as_with(
        concat!(
            "select ",
            columns!(),
            "  from pg_catalog.unnest($1::text[]) as c (name)
              cross join pg_catalog.unnest($2::text[]) as s (status)
              cross join lateral (
                    select ",
            stored!(),
            "         from (select ",
            stored!(),
            "                 from postrider.deliveries d
                             where d.channel = c.name and d.status = s.status
                               and ($10::timestamptz is null or (d.status_since, d.id) < ($10, $11::uuid))
                             order by d.status_since desc, d.id desc
                             limit $8) d
                     where",
            fits!(),
            "        order by d.status_since desc, d.id desc
                     limit $9) d"
        ),
        arguments,
    );
    found.persistent(false).fetch_all(connection).await
}

/// The cursor at which a search for old deliveries can begin. Younger ones need not be looked at.
pub(in crate::queue) async fn begin(
    connection: &mut PgConnection,
    filter: &Filter,
) -> Result<Option<Cursor>, sqlx::Error> {
    let Some(older_than) = filter.older_than else { return Ok(None) };
    let since = sqlx::query_scalar("select pg_catalog.statement_timestamp() - $1").bind(interval(older_than));
    Ok(Some(Cursor { status_since: since.fetch_one(connection).await?, id: Uuid::max() }))
}

pub(in crate::queue) fn add_cursor(arguments: &mut PgArguments, after: Option<Cursor>) -> Result<(), sqlx::Error> {
    arguments.add(after.map(|after| after.status_since)).map_err(sqlx::Error::Encode)?;
    arguments.add(after.map(|after| after.id)).map_err(sqlx::Error::Encode)
}

/// The latest change of status that was not searched, if there is one.
pub(in crate::queue) async fn end_of_look(
    connection: &mut PgConnection,
    channels: &[String],
    statuses: &[Status],
    after: Option<Cursor>,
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
                   and ($4::timestamptz is null or (d.status_since, d.id) < ($4, $5::uuid))
                 order by d.status_since desc, d.id desc
                offset $3
                 limit 1) beyond",
    )
    .bind(channels)
    .bind(statuses)
    .bind(LOOKED_AT)
    .bind(after.map(|after| after.status_since))
    .bind(after.map(|after| after.id))
    .fetch_one(connection)
    .await
}

/// Reads one delivery; `None` if there is no such delivery.
///
/// # Errors
/// The database failed.
pub async fn get(connection: &mut PgConnection, id: DeliveryId) -> Result<Option<DeliveryRow>, sqlx::Error> {
    sqlx::query_as(concat!("select ", columns!(), " from postrider.deliveries d where d.id = $1"))
        .bind(id.as_uuid())
        .fetch_optional(connection)
        .await
}

/// Reads those of `ids` that exist, in any order.
pub(super) async fn get_all(connection: &mut PgConnection, ids: &[Uuid]) -> Result<Vec<DeliveryRow>, sqlx::Error> {
    let read = sqlx::query_as(concat!("select ", columns!(), " from postrider.deliveries d where d.id = any ($1)"));
    read.bind(ids).persistent(false).fetch_all(connection).await
}
