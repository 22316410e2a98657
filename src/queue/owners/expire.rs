//! Fails a held owner's deliveries that are past MAX_AGE, if the hold lets *probes* through: single attempts that test
//! the receiver. Probes are too rare to reach each of these deliveries, so the deliveries fail here without a send.

use std::time::Duration;

use postrider_actors::{ChannelName, DeliveryId, Reason};
use sqlx::PgConnection;

use crate::queue::rows::interval;
use crate::queue::sql::is_ready;

/// The most deliveries of each owner that one call fails.
const BATCH_SIZE: i64 = 1000;

/// Fails the expired deliveries of `owners` without an attempt, the longest ready first, and returns their ids.
///
/// `$3` is the maximum age, `$4` the error to store, and `$5` the limit for each owner.
pub(in crate::queue) async fn fail_expired(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: Vec<&str>,
    max_age: Option<Duration>,
) -> Result<Vec<DeliveryId>, sqlx::Error> {
    let expired = sqlx::query_scalar(concat!(
        "update postrider.deliveries
            set status = 'failed', status_since = statement_timestamp(), last_error = $4, claim_token = null
          where ctid = any (array(
                select old.ctid
                  from unnest($2::text[]) as o (owner)
                 cross join lateral (
                       select d.ctid
                         from postrider.deliveries d
                        where ",
        is_ready!("$1", "o.owner"),
        " and d.due_at <= statement_timestamp()
                          and not exists (select from postrider.channels c where c.name = $1 and c.held_since is not null)
                          and (d.expires_at <= statement_timestamp() or statement_timestamp() - $3 > (
                                  select a from postrider.age_start(since => d.status_since, channel => $1, owner => o.owner) a))
                        order by d.ready_at
                        limit $5
                          for update skip locked) old))
      returning id",
    ))
    .bind(channel.as_str())
    .bind(owners)
    .bind(max_age.map(interval))
    .bind(Reason::Expired.to_string())
    .bind(BATCH_SIZE)
    .fetch_all(connection)
    .await?;
    Ok(expired.into_iter().map(DeliveryId::from_uuid).collect())
}
