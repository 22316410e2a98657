//! Counts pending deliveries through an index.

use postrider_actors::{ChannelName, PendingCount};
use sqlx::PgConnection;

use crate::queue::rows::{from_micros, parse_channel_name};

pub(in crate::queue) async fn count_pending(
    connection: &mut PgConnection,
    channels: &[ChannelName],
) -> Result<Vec<PendingCount>, sqlx::Error> {
    let names: Vec<&str> = channels.iter().map(ChannelName::as_str).collect();
    let rows: Vec<(String, i64, i64)> = sqlx::query_as(
        "select c.name, waiting.pending,
                coalesce((extract(epoch from pg_catalog.statement_timestamp() - waiting.oldest) * 1000000)::bigint, 0)
           from pg_catalog.unnest($1::text[]) as c (name)
          cross join lateral (
                select pg_catalog.count(*) as pending, pg_catalog.min(d.status_since) as oldest
                  from postrider.deliveries d
                 where d.channel = c.name and d.status = 'pending') waiting",
    )
    .bind(names)
    .fetch_all(connection)
    .await?;
    rows.into_iter()
        .map(|(channel, pending, oldest_micros)| {
            Ok(PendingCount {
                channel: parse_channel_name(&channel)?,
                pending: u64::try_from(pending).unwrap_or(0),
                oldest_age: from_micros(oldest_micros),
            })
        })
        .collect()
}
