//! Lists the channels that have deliveries.

use sqlx::PgConnection;

/// Lists every channel that has rows, registered here or not. It steps from name to name through the index.
///
/// It steps backwards, and so meets each channel's latest success first. At the other end are the entries of the rows
/// that cleanup has deleted, which stay while an older snapshot is open.
///
/// # Errors
/// The database failed.
pub async fn channels_with_rows(connection: &mut PgConnection) -> Result<Vec<String>, sqlx::Error> {
    let mut channels = sqlx::query_scalar(
        "with recursive step (channel) as (
             (select d.channel from postrider.deliveries d order by d.channel desc limit 1)
             union all
             select (select d.channel from postrider.deliveries d where d.channel < step.channel order by d.channel desc limit 1)
               from step where step.channel is not null)
         select step.channel from step where step.channel is not null",
    )
    .fetch_all(connection)
    .await?;
    channels.reverse();
    Ok(channels)
}
