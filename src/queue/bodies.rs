//! Reads content that is stored apart from its payload, and deletes it when no delivery needs it.

use std::future::poll_fn;
use std::time::{Duration, Instant};

use postrider_actors::QueueError;
use sqlx::{PgConnection, Row};
use uuid::Uuid;

use crate::queue::Reads;

/// The bytes of one result row. A connection keeps a buffer of this size.
const CHUNK_BYTES: i32 = 1 << 20;
/// A pass of cleanup begins no further batch after this long.
const CLEANUP_TIME_BUDGET: Duration = Duration::from_secs(5);

impl Reads {
    /// Returns the content of a body, or `None` if it was erased. Other transports get the connection between two
    /// reads.
    pub(crate) async fn read_body(&self, id: Uuid) -> Result<Option<Vec<u8>>, QueueError> {
        let mut content = Vec::new();
        loop {
            let known_bytes = content.len();
            match self.with_connection(async |connection| read_next_chunk(connection, id, &mut content).await).await {
                Ok(None) => return self.require_visible(&["bodies"]).await.map(|()| None),
                Ok(Some(true)) => return Ok(Some(content)),
                Ok(Some(false)) => {}
                // A compressed body may be too large for one statement. Starting over would never get further.
                Err(_) if content.len() > known_bytes => {}
                Err(error) => return Err(error),
            }
        }
    }
}

/// Appends the next part of a body to `content`. Returns whether it is complete, or `None` if the body is gone.
///
/// The server unpacks a compressed value from its start for each `substring`. So one statement reads all parts of such
/// a body.
async fn read_next_chunk(
    connection: &mut PgConnection,
    id: Uuid,
    content: &mut Vec<u8>,
) -> Result<Option<bool>, sqlx::Error> {
    let parts = sqlx::query(
        "select substring(r.content from generate_series(1, greatest(octet_length(r.content), 1), $3) for $3), r.is_last
           from (select case when pg_column_compression(b.content) is null then substring(b.content from $2::integer for $3)
                             else substring(b.content from $2) end as content,
                        pg_column_compression(b.content) is not null or octet_length(b.content) < $2 + $3 as is_last
                   from postrider.bodies b
                  where b.id = $1
                 -- Planner hint: with the offset, the content is unpacked once, not for each part.
                 offset 0) r",
    );
    let from = i32::try_from(content.len() + 1).unwrap_or(i32::MAX);
    let mut parts = parts.bind(id).bind(from).bind(CHUNK_BYTES).fetch(connection);
    let mut is_complete = None;
    while let Some(part) = poll_fn(|context| parts.as_mut().poll_next(context)).await.transpose()? {
        content.extend_from_slice(part.try_get(0)?);
        is_complete = Some(part.try_get(1)?);
    }
    Ok(is_complete)
}

/// Deletes the unneeded bodies of `events`, in a transaction that has deleted deliveries of them.
pub(super) async fn delete_unused_in_transaction(
    connection: &mut PgConnection,
    events: &[Uuid],
) -> Result<(), sqlx::Error> {
    if !events.is_empty() {
        sqlx::query("select postrider.release_bodies($1)").bind(events).persistent(false).execute(connection).await?;
    }
    Ok(())
}

/// Deletes the unneeded bodies of `events`, after the deletion of their deliveries has committed. Leaves the events in
/// the list for which it had no time.
pub(super) async fn delete_unused_in_batches(
    connection: &mut PgConnection,
    events: &mut Vec<Uuid>,
    batch_size: usize,
) -> Result<(), sqlx::Error> {
    events.sort_unstable();
    events.dedup();
    let began = Instant::now();
    while !events.is_empty() && began.elapsed() < CLEANUP_TIME_BUDGET {
        let rest = events.len().saturating_sub(batch_size);
        sqlx::query("select postrider.forget_bodies($1)").bind(&events[rest..]).execute(&mut *connection).await?;
        events.truncate(rest);
    }
    Ok(())
}

/// Scans one batch of bodies `from` this id on, and deletes those that no delivery needs. A crash, an earlier release
/// or a `delete` by hand leaves such bodies. After the last batch, the walk starts over. Returns whether it should go
/// on at once.
pub(super) async fn delete_next_orphans(
    connection: &mut PgConnection,
    from: &mut Uuid,
    batch_size: usize,
) -> Result<bool, sqlx::Error> {
    let (forgotten, next): (i64, Option<Uuid>) = sqlx::query_as(
        "select postrider.forget_bodies(w.ids[:$2]), w.ids[$2 + 1]
           from (select array(select b.id from postrider.bodies b where b.id >= $1 order by b.id limit $2::integer + 1)
                 -- Planner hint: with the offset, the array is built once, not for each use.
                 offset 0) as w (ids)",
    )
    .bind(*from)
    .bind(batch_size as i32)
    .fetch_one(connection)
    .await?;
    *from = next.unwrap_or_default();
    Ok(forgotten > 0 && next.is_some())
}
