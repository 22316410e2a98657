//! Gives an owner's unfinished deliveries another destination.

use postrider_actors::ChannelName;
use serde_json::json;
use sqlx::PgConnection;

use crate::queue::operate::single::{Operator, note_event};

/// Changes the destination of an owner's pending and failed deliveries, in the caller's transaction, and returns how many
/// had another one. An attempt under way keeps its claim, so its key stays in order. A retry uses the new destination.
pub(crate) async fn redirect(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    destination: &str,
    by: &Operator,
) -> Result<u64, sqlx::Error> {
    let count = sqlx::query(
        "update postrider.deliveries set destination = $3
          where id = any (array(
                select d.id
                  from postrider.deliveries d
                 where d.channel = $1 and d.owner = $2 and d.status in ('pending', 'failed') and d.status <> 'succeeded'
                   and d.destination <> $3
                 order by d.id
                   for no key update))",
    )
    .bind(channel.as_str())
    .bind(owner)
    .bind(destination)
    .persistent(false)
    .execute(&mut *connection)
    .await?
    .rows_affected();
    if count > 0 {
        let what = json!({ "channel": channel.as_str(), "owner": owner, "count": count, "by": by.name() });
        note_event(connection, "deliveries_moved", &what).await?;
    }
    Ok(count)
}
