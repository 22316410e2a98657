//! Reads the state of each channel, at a cost that does not grow with the queue.

use chrono::{DateTime, Utc};
use sqlx::{PgConnection, Row};

use crate::queue::inspect::bounded_count::{Counted, MAX_COUNT};

/// The state of a channel at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChannelOverview {
    /// The channel's name.
    pub channel: String,
    /// Deliveries that wait or are being attempted.
    pub pending: Counted,
    /// When the oldest of them was created, reached the end of its delay, or was last retried by an operator. Those
    /// that are still delayed do not count.
    pub oldest_pending: Option<DateTime<Utc>>,
    /// Deliveries that failed and have not been retried or cancelled yet.
    pub failed: Counted,
    /// Those of them that failed within the last hour.
    pub failed_lately: Counted,
    /// Deliveries that succeeded within the last hour.
    pub succeeded_lately: Counted,
    /// Owners that are held, by an operator or automatically.
    pub held: Counted,
}

/// Reads the state of `channels`, whether they have rows or not. Each count reads at most 10,001 entries of an index.
///
/// # Errors
/// The database failed.
pub async fn overview(connection: &mut PgConnection, channels: &[String]) -> Result<Vec<ChannelOverview>, sqlx::Error> {
    let mut overviews = Vec::new();
    for channel in channels {
        // `held` counts a held customer by the holds of its endpoints, if it has any.
        let row = sqlx::query(
            "select (select pg_catalog.count(*) from (
                        select from postrider.deliveries d where d.channel = $1 and d.status = 'pending' limit $2) w) as pending,
                    (select d.status_since
                       from postrider.deliveries d
                      where d.channel = $1 and d.status = 'pending' and d.status_since <= pg_catalog.statement_timestamp()
                      order by d.status_since
                      limit 1) as oldest_pending,
                    (select pg_catalog.count(*) from (
                        select from postrider.deliveries d where d.channel = $1 and d.status = 'failed' limit $2) w) as failed,
                    (select pg_catalog.count(*) from (
                        select from postrider.deliveries d
                         where d.channel = $1 and d.status = 'failed'
                           and d.status_since > pg_catalog.statement_timestamp() - interval '1 hour' limit $2) w) as failed_lately,
                    (select pg_catalog.count(*) from (
                        select from postrider.deliveries d
                         where d.channel = $1 and d.status = 'succeeded'
                           and d.status_since > pg_catalog.statement_timestamp() - interval '1 hour' limit $2) w) as succeeded_lately,
                    (select pg_catalog.count(*) from (
                        select from postrider.delivery_holds h
                         where h.channel = $1
                           and not exists (select from postrider.delivery_holds part
                                            where part.customer = h.owner and part.channel = h.channel)
                         limit $2) c) as held",
        )
        .bind(channel)
        .bind(MAX_COUNT + 1)
        .persistent(false)
        .fetch_one(&mut *connection)
        .await?;

        let counted = |column: &str| row.try_get(column).map(Counted::from_count);
        overviews.push(ChannelOverview {
            channel: channel.clone(),
            pending: counted("pending")?,
            oldest_pending: row.try_get("oldest_pending")?,
            failed: counted("failed")?,
            failed_lately: counted("failed_lately")?,
            succeeded_lately: counted("succeeded_lately")?,
            held: counted("held")?,
        });
    }
    Ok(overviews)
}
