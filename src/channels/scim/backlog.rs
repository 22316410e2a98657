//! Each change records a delivery, so a group that 2,500 people join has 2,500 in line. But every attempt sends the
//! subject's current state, so the last one is enough. An attempt cancels those between itself and the last at once.

use postrider_actors::Delivery;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use crate::queue::supersede_by_ids;

/// The most deliveries that one attempt looks at. The next attempt goes on from there.
const MAX_READ_DELIVERIES: i64 = 10_000;
/// The most deliveries that one transaction cancels. An attempt that runs out of time keeps the earlier batches.
const CANCEL_BATCH_SIZE: usize = 1000;

/// The other unfinished deliveries about the subject of an attempt.
#[derive(Debug, Default, sqlx::FromRow)]
pub(super) struct Backlog {
    /// Whether a delivery waits behind this one.
    pub(super) has_newer: bool,
    /// Whether another delivery of the ordering key has ended since this one was recorded.
    pub(super) has_waited: bool,
    /// The waiting deliveries that a later one replaces.
    replaced: Vec<Uuid>,
    /// The [failed revocations](super::failed_revocations).
    pub(super) failures: Vec<Uuid>,
}

impl Backlog {
    /// Reads the backlog of `delivery`. In the statement, `$1` is its id, `$2` its owner, `$3` its subject and `$4` its
    /// ordering key. `$5` limits how many newer deliveries are read.
    pub(super) async fn read(connection: &mut PgConnection, delivery: &Delivery) -> Result<Self, sqlx::Error> {
        // Every row of `delivery_releases` has `due_at = '-infinity'`. The condition only lets the statement use the
        // indexes.
        sqlx::query_as(
            "with own as (select d.ordinal, d.created_at from postrider.deliveries d where d.id = $1),
             newer as materialized (
                 select d.id, d.ordinal, d.payload, d.metadata -> 'directory' as directory
                   from postrider.deliveries d
                  where d.channel = 'scim' and d.owner = $2 and d.subject = $3 and d.status = 'pending'
                    and d.ordering_key = $4 and d.ordinal > (select own.ordinal from own)
                  order by d.ordinal
                  limit $5)
             select exists (select from newer) as has_newer,
                    exists (select from postrider.delivery_orderings o
                             where o.channel = 'scim' and o.ordering_key = $4
                               and o.released_at > (select own.created_at from own))
                    -- A delivery has ended, but the release of its key was postponed, so `released_at` lags behind.
                    or exists (select from postrider.delivery_releases r
                                where r.channel = 'scim' and r.ordering_key = $4 and r.due_at = '-infinity')
                        as has_waited,
                    -- Only a later delivery with the same payload and directory replaces one. The payload matters
                    -- because that of a removal carries the host's id.
                    array(select n.id
                            from (select id, lead(id) over (partition by payload, directory order by ordinal) as later
                                    from newer) n
                           where n.later is not null) as replaced,
                    -- A failed revocation has left its ordering key, so it has no ordinal.
                    array(select d.id from postrider.deliveries d
                           where d.channel = 'scim' and d.owner = $2 and d.subject = $3 and d.status = 'failed'
                             and d.ordinal is null) as failures",
        )
        .bind(delivery.id.as_uuid())
        .bind(&delivery.owner)
        .bind(&delivery.subject)
        .bind(&delivery.ordering_key)
        .bind(MAX_READ_DELIVERIES)
        .persistent(false) // a plan from the time of a small table could read all deliveries of the owner
        .fetch_one(connection)
        .await
    }

    /// This is right whatever becomes of the attempt, so it needs no claim token.
    pub(super) async fn cancel_replaced(&self, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
        for batch in self.replaced.chunks(CANCEL_BATCH_SIZE) {
            let mut transaction = connection.begin().await?;
            supersede_by_ids(&mut transaction, batch).await?;
            transaction.commit().await?;
        }
        Ok(())
    }
}
