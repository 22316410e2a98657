//! Lets an owner fetch its deliveries, instead of having Postrider send them. The owner reads the deliveries in order
//! and reports which ones it has accepted.
//!
//! A host needs this module only for a channel of its own whose receivers poll.
//!
//! This works only for deliveries without an ordering key. If a channel of your own uses it, create an index like
//! `deliveries_to_fetch` of identity migration 4.

use postrider_actors::{ChannelName, DeliveryId, Reason};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::queue::is_held;
use crate::queue::restore::read_restore;

/// A pending delivery that its owner can fetch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Waiting {
    /// The id that [`settle`] takes.
    pub id: DeliveryId,
    /// The channel's payload as JSON text.
    pub payload: String,
}

/// Selects which of an owner's deliveries to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Which {
    /// All of them.
    All,
    /// Only those whose subject is the owner itself.
    AboutOwner,
}

/// Reads up to `limit` pending deliveries of a channel for `owner`, the oldest first. Reading changes nothing, so the
/// next call returns the same ones until they are settled. There are none while the owner or the channel is held.
///
/// # Errors
/// The database failed.
pub async fn waiting(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    which: Which,
    limit: u32,
) -> Result<Vec<Waiting>, sqlx::Error> {
    if is_held(connection, channel, Some(owner)).await? || is_held(connection, channel, None).await? {
        return Ok(Vec::new());
    }
    // The channel has no hold until a sender has noticed the restore.
    if read_restore(connection).await?.is_some() {
        return Ok(Vec::new());
    }

    let select = match which {
        Which::All => {
            "select d.id, d.payload::text from postrider.deliveries d
              where d.channel = $1 and d.owner = $2 and d.status = 'pending' and d.ordering_key is null
              order by d.id
              limit $3"
        }
        Which::AboutOwner => {
            "select d.id, d.payload::text from postrider.deliveries d
              where d.channel = $1 and d.owner = $2 and d.subject = $2 and d.status = 'pending' and d.ordering_key is null
              order by d.id::text collate \"C\" -- no index has this order, so the planner takes the one with the subject
              limit $3"
        }
    };
    let rows: Vec<(Uuid, String)> =
        sqlx::query_as(select).bind(channel.as_str()).bind(owner).bind(i64::from(limit)).fetch_all(connection).await?;
    Ok(rows.into_iter().map(|(id, payload)| Waiting { id: DeliveryId::from_uuid(id), payload }).collect())
}

/// Ends deliveries that `owner` has fetched: one without a reason succeeds, one with a reason fails. Skips deliveries
/// that are not pending or belong to another owner. Also skips those that another session has locked, and the owner
/// fetches these again. Rows are locked in the order of their ids.
///
/// # Errors
/// The database failed.
pub async fn settle(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    results: &[(DeliveryId, Option<Reason>)],
) -> Result<(), sqlx::Error> {
    settle_and_list_failed(connection, channel, owner, results).await.map(drop)
}

/// Like [`settle`], and returns the deliveries that this call has marked as failed.
pub(crate) async fn settle_and_list_failed(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    results: &[(DeliveryId, Option<Reason>)],
) -> Result<Vec<(DeliveryId, Reason)>, sqlx::Error> {
    if results.is_empty() {
        return Ok(Vec::new());
    }

    let ids: Vec<Uuid> = results.iter().map(|(id, _)| id.as_uuid()).collect();
    let reasons: Vec<Option<String>> =
        results.iter().map(|(_, reason)| reason.map(|reason| reason.to_string())).collect();
    let settled_indexes: Vec<i64> = sqlx::query_scalar(
        "with settled as materialized (
             select d.id, said.reason, said.nth
               from unnest($3::uuid[], $4::text[]) with ordinality as said (id, reason, nth)
               join postrider.deliveries d on d.id = said.id
              where d.channel = $1 and d.owner = $2 and d.status = 'pending' and d.ordering_key is null
              order by d.id
                for update of d skip locked)
         update postrider.deliveries d
            set status = case when s.reason is null then 'succeeded' else 'failed' end,
                status_since = pg_catalog.statement_timestamp(), claim_token = null, last_error = s.reason
           from settled s
          where d.id = s.id
      returning s.nth - 1",
    )
    .bind(channel.as_str())
    .bind(owner)
    .bind(ids)
    .bind(reasons)
    .fetch_all(connection)
    .await?;

    let settled_results = settled_indexes.iter().filter_map(|index| results.get(usize::try_from(*index).ok()?));
    let failed: Vec<_> = settled_results.filter_map(|(id, reason)| Some((*id, (*reason)?))).collect();
    crate::telemetry::metrics::count_fetched(channel, settled_indexes.len() - failed.len(), failed.len());
    Ok(failed)
}
