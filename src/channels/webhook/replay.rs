//! Sends the messages of a period again, for a receiver that missed or lost them.

use chrono::{DateTime, Utc};
use postrider_actors::DeliveryId;
use sqlx::PgConnection;
use uuid::Uuid;

use super::EndpointId;
use crate::queue::{Operator, Period, retry_all};

/// How many messages one statement sends again.
const BATCH: i64 = 1_000;

/// Sends the messages of a period again that an endpoint did not accept. They keep their ids. Returns how many there are.
///
/// # Errors
/// The database failed. Some may have been sent again; call it again for the others.
pub async fn replay_refused(
    connection: &mut PgConnection,
    endpoint: EndpointId,
    period: Period,
    by: &Operator,
) -> Result<usize, sqlx::Error> {
    let (mut after, mut sent) = (Uuid::nil(), 0);
    loop {
        let found: Vec<(Uuid, DateTime<Utc>)> = sqlx::query_as(
            "select d.id, pg_catalog.statement_timestamp()
               from postrider.deliveries d
              where d.channel = 'webhook' and d.owner = $1 and d.id > $2
                and (d.status = 'failed' or (d.status = 'cancelled' and d.ordering_key is null))
                and d.created_at >= coalesce($3, '-infinity'::timestamptz) and d.created_at < coalesce($4, pg_catalog.statement_timestamp())
              order by d.id
              limit $5",
        )
        .bind(endpoint.to_string())
        .bind(after)
        .bind(period.since)
        .bind(period.until)
        .bind(BATCH)
        .fetch_all(&mut *connection)
        .await?;
        let Some((last, selected_at)) = found.last().copied() else { return Ok(sent) };
        let ids: Vec<DeliveryId> = found.into_iter().map(|(id, _)| DeliveryId::from_uuid(id)).collect();
        sent += retry_all(&mut *connection, &ids, selected_at, by).await?.done.len();
        after = last;
    }
}

/// Sends the messages of a period again that an endpoint accepted, for a receiver that lost its data. They get new ids, so
/// that it does not ignore them. Returns how many there are.
///
/// # Errors
/// The database failed. Some may have been sent again.
pub async fn replay_accepted(
    connection: &mut PgConnection,
    endpoint: EndpointId,
    period: Period,
) -> Result<usize, sqlx::Error> {
    // Copies are recorded later than this, so they are not copied again.
    let now = crate::queue::now(&mut *connection).await?;
    let (mut after, mut sent) = (Uuid::nil(), 0);
    loop {
        let copied: Vec<Uuid> = sqlx::query_scalar(
            "select c.id
               from (select d.id, d.destination, d.payload, d.subject, d.ordering_key
                       from postrider.deliveries d
                      where d.channel = 'webhook' and d.owner = $1 and d.id > $2 and d.status = 'succeeded'
                        and d.created_at >= coalesce($3, '-infinity'::timestamptz) and d.created_at < $4
                      order by d.id
                      limit $5) c
              where postrider.enqueue('webhook', $1, c.destination, c.payload, subject => c.subject,
                                      ordering_key => c.ordering_key) is not null
              order by c.id",
        )
        .bind(endpoint.to_string())
        .bind(after)
        .bind(period.since)
        .bind(period.until.map_or(now, |until| until.min(now)))
        .bind(BATCH)
        .fetch_all(&mut *connection)
        .await?;
        let Some(last) = copied.last() else { return Ok(sent) };
        sent += copied.len();
        after = *last;
    }
}
