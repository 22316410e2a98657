//! Inserts an event and its deliveries in the caller's transaction.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, DeliveryId};
use sqlx::postgres::PgArguments;
use sqlx::{Arguments, PgConnection, Postgres, QueryBuilder};
use uuid::Uuid;

use crate::model::delivery::NewDelivery;
use crate::model::delivery::metadata::Metadata;
use crate::queue::pooler::statement;
use crate::queue::record::deduplicate::insert_once;
use crate::queue::rows::interval;

/// The most rows of one INSERT. A larger fan-out takes several, so that no statement grows without bound.
pub(in crate::queue) const ROWS: usize = 1000;

/// A delivery and its channel.
pub(in crate::queue) type Row<'a> = &'a (ChannelName, NewDelivery);

pub(crate) struct NewEvent<'a> {
    pub(crate) id: Uuid,
    pub(crate) kind: &'a str,
    /// JSON text.
    pub(crate) payload: &'a str,
}

/// Inserts an event and its `deliveries`. Those with the same ordering key are sent in the order that they have here.
/// The event and the first [`ROWS`] deliveries share a statement. Returns an id for each delivery. If a waiting
/// delivery stands for it, this is the id of that one.
pub(crate) async fn insert_event(
    connection: &mut PgConnection,
    event: &NewEvent<'_>,
    deliveries: &[(ChannelName, NewDelivery)],
) -> Result<Vec<DeliveryId>, sqlx::Error> {
    let (once, plain) = by_dedup_key(deliveries);
    let places = draw_ordinals(&mut *connection, &plain).await?;
    let first = plain.len().min(ROWS);
    let mut ids = insert_rows(&mut *connection, event.id, Some(event), &plain[..first], &places[..first]).await?;
    for (rows, places) in plain[first..].chunks(ROWS).zip(places[first..].chunks(ROWS)) {
        ids.extend(insert_rows(&mut *connection, event.id, None, rows, places).await?);
    }
    if once.is_empty() {
        return Ok(ids);
    }
    let (mut plain_ids, mut once_ids) = (ids.into_iter(), insert_once(connection, event.id, &once).await?.into_iter());
    let next = |(_, delivery): Row<'_>| match delivery.dedup_key {
        Some(_) => once_ids.next().map(|placed| placed.id),
        None => plain_ids.next(),
    };
    Ok(deliveries.iter().filter_map(next).collect())
}

/// Inserts more `deliveries` of an event that is already recorded; returns how many were new. They have no ordering
/// key.
pub(crate) async fn insert_more(
    connection: &mut PgConnection,
    event: Uuid,
    deliveries: &[(ChannelName, NewDelivery)],
) -> Result<u64, sqlx::Error> {
    let (once, plain) = by_dedup_key(deliveries);
    let mut inserted = 0;
    for rows in plain.chunks(ROWS) {
        let places = vec![Place::default(); rows.len()];
        inserted += insert_rows(&mut *connection, event, None, rows, &places).await?.len() as u64;
    }
    let once = insert_once(connection, event, &once).await?;
    Ok(inserted + once.iter().filter(|placed| placed.is_new).count() as u64)
}

/// Splits deliveries into those with a dedup key and those without.
fn by_dedup_key(deliveries: &[(ChannelName, NewDelivery)]) -> (Vec<Row<'_>>, Vec<Row<'_>>) {
    deliveries.iter().partition(|(_, delivery)| delivery.dedup_key.is_some())
}

/// A delivery's place in its ordering key.
#[derive(Debug, Clone, Copy, Default)]
struct Place {
    ordinal: Option<i64>,
    waits: bool,
    held_until: Option<DateTime<Utc>>,
}

#[derive(sqlx::FromRow)]
struct Drawn {
    channel: String,
    ordering_key: String,
    last_ordinal: i64,
    waits: bool,
    held_until: Option<DateTime<Utc>>,
}

/// Draws the next ordinals of each key. The key's row stays locked until the caller's transaction ends, so ordinal
/// order is commit order. Keys are locked in sorted order, so two calls that share keys cannot deadlock.
async fn draw_ordinals(connection: &mut PgConnection, deliveries: &[Row<'_>]) -> Result<Vec<Place>, sqlx::Error> {
    let mut places = vec![Place::default(); deliveries.len()];
    let mut by_key: BTreeMap<(&str, &str), Vec<usize>> = BTreeMap::new();
    for (index, (channel, delivery)) in deliveries.iter().enumerate() {
        if let Some(key) = &delivery.ordering_key {
            by_key.entry((channel.as_str(), key.as_str())).or_default().push(index);
        }
    }
    if by_key.is_empty() {
        return Ok(places);
    }
    let channels: Vec<&str> = by_key.keys().map(|(channel, _)| *channel).collect();
    let keys: Vec<&str> = by_key.keys().map(|(_, key)| *key).collect();
    let counts: Vec<i64> = by_key.values().map(|indexes| indexes.len() as i64).collect();
    let drawn: Vec<Drawn> = statement::query_as(
        "select k.channel, k.ordering_key, p.last_ordinal, p.waits, p.held_until
           from unnest($1::text[], $2::text[], $3::bigint[]) as k (channel, ordering_key, added)
          cross join lateral postrider.draw_ordinals(k.channel, k.ordering_key, k.added) p",
    )
    .bind(channels)
    .bind(keys)
    .bind(counts)
    .fetch_all(connection)
    .await?;
    for Drawn { channel, ordering_key, last_ordinal, waits, held_until } in drawn {
        let indexes = by_key.get(&(channel.as_str(), ordering_key.as_str())).map(Vec::as_slice).unwrap_or_default();
        let added = indexes.len() as i64;
        for (nth, index) in indexes.iter().enumerate() {
            places[*index] =
                Place { ordinal: Some(last_ordinal - added + 1 + nth as i64), waits: waits || nth > 0, held_until };
        }
    }
    Ok(places)
}

/// The first part of the statement. The rows follow one by one or as arrays.
const INSERT: &str = "
    with event as (
        insert into postrider.events (id, kind, payload)
        select $1, $2, $3::jsonb where $2 is not null)
    insert into postrider.deliveries
           (id, event_id, channel, owner, subject, ordering_key, destination, payload, ordinal, claimable, due_at, ready_at,
            metadata, traceparent, expires_at)
    select n.id, $1, n.channel, n.owner, n.subject, n.ordering_key, n.destination, n.payload::jsonb, n.ordinal, not n.waits,
           greatest(pg_catalog.statement_timestamp() + n.delay, n.held_until),
           greatest(pg_catalog.statement_timestamp() + n.delay, n.held_until),
           n.metadata::jsonb, n.traceparent, pg_catalog.statement_timestamp() + n.max_age
      from ";
const ROWS_OF: &str =
    " as n (id, channel, owner, subject, ordering_key, destination, payload, ordinal, waits, delay, held_until,
                               metadata, traceparent, max_age)";

/// Up to this many rows are passed one by one, which is a quarter less work for PostgreSQL than arrays. More rows are
/// passed as arrays.
pub(in crate::queue) const FEW: usize = 8;

async fn insert_rows(
    connection: &mut PgConnection,
    event: Uuid,
    new: Option<&NewEvent<'_>>,
    rows: &[Row<'_>],
    places: &[Place],
) -> Result<Vec<DeliveryId>, sqlx::Error> {
    let ids: Vec<DeliveryId> = rows.iter().map(|_| DeliveryId::generate()).collect();
    let mut arguments = PgArguments::default();
    arguments.add(event).map_err(sqlx::Error::Encode)?;
    arguments.add(new.map(|event| event.kind)).map_err(sqlx::Error::Encode)?;
    arguments.add(new.map(|event| event.payload)).map_err(sqlx::Error::Encode)?;
    let mut insert = QueryBuilder::<Postgres>::with_arguments(INSERT, arguments);
    let traceparent = |row: &NewDelivery| row.traceparent.map(|parent| parent.to_string());
    if (1..=FEW).contains(&rows.len()) {
        insert.push("(").push_values(rows.iter().zip(places).zip(&ids), |mut one, (((channel, row), place), id)| {
            one.push_bind(id.as_uuid());
            one.push_bind(channel.as_str());
            one.push_bind(&row.owner);
            one.push_bind(&row.subject);
            one.push_bind(&row.ordering_key);
            one.push_bind(&row.destination);
            one.push_bind(row.payload());
            one.push_bind(place.ordinal);
            one.push_bind(place.waits);
            one.push_bind(interval(row.delay));
            one.push_bind(place.held_until);
            one.push_bind(row.metadata.as_ref().map(Metadata::as_json));
            one.push_bind(traceparent(row));
            one.push_bind(row.max_age.map(interval));
        });
        insert.push(")");
    } else {
        let column = |read: fn(&NewDelivery) -> &str| rows.iter().map(|(_, row)| read(row)).collect::<Vec<&str>>();
        let optional =
            |read: fn(&NewDelivery) -> Option<&str>| rows.iter().map(|(_, row)| read(row)).collect::<Vec<_>>();
        let mut all = insert.push("unnest(").separated(", ");
        all.push_bind(ids.iter().map(|id| id.as_uuid()).collect::<Vec<_>>());
        all.push_bind(rows.iter().map(|(channel, _)| channel.as_str()).collect::<Vec<_>>());
        all.push_bind(column(|row| &row.owner));
        all.push_bind(optional(|row| row.subject.as_deref()));
        all.push_bind(optional(|row| row.ordering_key.as_deref()));
        all.push_bind(column(|row| &row.destination));
        all.push_bind(column(|row| row.payload()));
        all.push_bind(places.iter().map(|place| place.ordinal).collect::<Vec<_>>());
        all.push_bind(places.iter().map(|place| place.waits).collect::<Vec<_>>());
        all.push_bind(rows.iter().map(|(_, row)| interval(row.delay)).collect::<Vec<_>>());
        all.push_bind(places.iter().map(|place| place.held_until).collect::<Vec<_>>());
        all.push_bind(optional(|row| row.metadata.as_ref().map(Metadata::as_json)));
        all.push_bind(rows.iter().map(|(_, row)| traceparent(row)).collect::<Vec<_>>());
        all.push_bind(rows.iter().map(|(_, row)| row.max_age.map(interval)).collect::<Vec<_>>());
        all.push_unseparated(")");
    }
    insert.push(ROWS_OF).build().persistent(statement::may_persist()).execute(connection).await?;
    Ok(ids)
}
