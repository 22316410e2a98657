//! Brings back the deliveries that release 0.1.0 moved out of the due index while their owner had to wait.
//!
//! There can be millions, too many for a migration, so cleanup brings them back in batches. Once back in the index,
//! they wait for their owner like any other delivery.

use sqlx::PgConnection;

/// Returns how many it has brought back, `limit` at most.
pub(super) async fn unpark_legacy_deliveries(
    connection: &mut PgConnection,
    channel: &str,
    limit: i64,
) -> Result<u64, sqlx::Error> {
    let unparked = sqlx::query(
        "update postrider.deliveries set claimable = true, parked = false
          where id = any (array(
                select d.id
                  from postrider.deliveries d
                 where d.channel = $1 and d.status = 'pending' and d.parked and not d.claimable
                 order by d.owner, d.claimable
                 limit $2
                   for no key update skip locked))",
    );
    Ok(unparked.bind(channel).bind(limit).execute(connection).await?.rows_affected())
}
