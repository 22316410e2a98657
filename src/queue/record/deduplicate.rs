//! Inserts deliveries that have a dedup key. A delivery is left out if another one with its key still waits for its
//! attempt.

use std::collections::BTreeMap;

use postrider_actors::DeliveryId;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::model::delivery::metadata::Metadata;
use crate::queue::pooler::statement;
use crate::queue::record::insert::{FEW, ROWS, Row};
use crate::queue::rows::interval;

/// The row that stands for a delivery: a new one, or one with the same dedup key that was already waiting.
#[derive(Debug, Clone, Copy)]
pub(in crate::queue) struct Placed {
    pub(in crate::queue) id: DeliveryId,
    pub(in crate::queue) is_new: bool,
}

/// Inserts each of `rows` unless a delivery with the same dedup key is waiting. The rows have a dedup key and no
/// ordering key. A waiting delivery that is found cannot be claimed until the caller's transaction ends. A duplicate is
/// never an error.
pub(in crate::queue) async fn insert_once(
    connection: &mut PgConnection,
    event: Uuid,
    rows: &[Row<'_>],
) -> Result<Vec<Placed>, sqlx::Error> {
    // Sorted by key, so that concurrent calls that share keys wait for each other in the same order.
    let mut by_key: BTreeMap<(&str, &str), Vec<usize>> = BTreeMap::new();
    for (nth, (channel, delivery)) in rows.iter().enumerate() {
        by_key.entry((channel.as_str(), delivery.dedup_key.as_deref().unwrap_or_default())).or_default().push(nth);
    }
    let by_key: Vec<Vec<usize>> = by_key.into_values().collect();
    let mut placed = BTreeMap::new();
    for group in by_key.chunks(ROWS) {
        let firsts: Vec<Row<'_>> = group.iter().map(|same_key| rows[same_key[0]]).collect();
        for (nth, found) in place_all(&mut *connection, event, &firsts).await? {
            let Some((first, others)) = group.get(nth).and_then(|same_key| same_key.split_first()) else {
                continue;
            };
            placed.insert(*first, found);
            placed.extend(others.iter().map(|other| (*other, Placed { is_new: false, ..found })));
        }
    }
    Ok(placed.into_values().collect())
}

/// Places all `rows`, usually in one try. A try misses a key if another host committed a delivery with that key, or an
/// attempt of such a delivery began, at the same moment. Then all rows start over from the savepoint: if this
/// transaction kept a later key while it waits for an earlier one, it might wait for ever.
async fn place_all(
    connection: &mut PgConnection,
    event: Uuid,
    rows: &[Row<'_>],
) -> Result<Vec<(usize, Placed)>, sqlx::Error> {
    let holds_others = rows.len() > 1;
    loop {
        if holds_others {
            sqlx::raw_sql("savepoint postrider_once").execute(&mut *connection).await?;
        }
        let placed = place(&mut *connection, event, rows).await?;
        let all = placed.len() == rows.len();
        if holds_others {
            let end = if all { "release postrider_once" } else { "rollback to postrider_once; release postrider_once" };
            sqlx::raw_sql(end).execute(&mut *connection).await?;
        }
        if all {
            return Ok(placed);
        }
    }
}

/// Looks up and inserts in one statement. The answer lacks each row that was neither found nor inserted.
async fn place(
    connection: &mut PgConnection,
    event: Uuid,
    rows: &[Row<'_>],
) -> Result<Vec<(usize, Placed)>, sqlx::Error> {
    let ids: Vec<Uuid> = rows.iter().map(|_| DeliveryId::generate().as_uuid()).collect();
    let found: Vec<(i64, Uuid, bool)> = sqlx::query_as(
        "with wanted as materialized (
             select w.nth, w.id, w.channel, w.dedup_key, w.owner, w.subject, w.destination, w.payload, w.metadata, w.delay,
                    w.traceparent, w.max_age, f.waiting, f.free_token
               from unnest($2::uuid[], $3::text[], $4::text[], $5::text[], $6::text[], $7::text[], $8::text[],
                           $9::text[], $10::interval[], $11::text[], $12::interval[]) with ordinality
                    as w (id, channel, dedup_key, owner, subject, destination, payload, metadata, delay, traceparent,
                          max_age, nth)
              cross join lateral postrider.find_duplicate(w.channel, w.dedup_key) f),
         inserted as (
             insert into postrider.deliveries
                    (id, event_id, channel, owner, subject, destination, payload, metadata, dedup_key, dedup_after, due_at,
                     ready_at, traceparent, expires_at)
             select w.id, $1, w.channel, w.owner, w.subject, w.destination, w.payload::jsonb, w.metadata::jsonb, w.dedup_key,
                    w.free_token,
                    pg_catalog.statement_timestamp() + w.delay, pg_catalog.statement_timestamp() + w.delay, w.traceparent,
                    pg_catalog.statement_timestamp() + w.max_age
               from wanted w
              where w.waiting is null
              order by w.nth
                 on conflict do nothing
          returning id)
         select w.nth, w.waiting, false from wanted w where w.waiting is not null
          union all
         select w.nth, w.id, true from wanted w join inserted on inserted.id = w.id",
    )
    .bind(event)
    .bind(ids)
    .bind(rows.iter().map(|(channel, _)| channel.as_str()).collect::<Vec<_>>())
    .bind(rows.iter().map(|(_, row)| row.dedup_key.as_deref()).collect::<Vec<_>>())
    .bind(rows.iter().map(|(_, row)| row.owner.as_str()).collect::<Vec<_>>())
    .bind(rows.iter().map(|(_, row)| row.subject.as_deref()).collect::<Vec<_>>())
    .bind(rows.iter().map(|(_, row)| row.destination.as_str()).collect::<Vec<_>>())
    .bind(rows.iter().map(|(_, row)| row.payload()).collect::<Vec<_>>())
    .bind(rows.iter().map(|(_, row)| row.metadata.as_ref().map(Metadata::as_json)).collect::<Vec<_>>())
    .bind(rows.iter().map(|(_, row)| interval(row.delay)).collect::<Vec<_>>())
    .bind(rows.iter().map(|(_, row)| row.traceparent.map(|parent| parent.to_string())).collect::<Vec<_>>())
    .bind(rows.iter().map(|(_, row)| row.max_age.map(interval)).collect::<Vec<_>>())
    // For a few rows, a cached plan is good enough.
    .persistent(rows.len() <= FEW && statement::may_persist())
    .fetch_all(connection)
    .await?;
    let placed = |(nth, id, is_new): (i64, Uuid, bool)| {
        let id = DeliveryId::from_uuid(id);
        Some((usize::try_from(nth).ok()?.checked_sub(1)?, Placed { id, is_new }))
    };
    Ok(found.into_iter().filter_map(placed).collect())
}
