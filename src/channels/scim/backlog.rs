//! Each change records a delivery, so a group that 2,500 people join has 2,500 in line. But every attempt sends the
//! subject's current state, so the last one is enough. An attempt cancels those between itself and the last at once.

use std::collections::HashSet;

use postrider_actors::Delivery;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use crate::identity::directory::ids::DestinationId;
use crate::queue::supersede_by_ids;

/// The most deliveries that one attempt looks at. The next attempt goes on from there.
const MAX_READ_DELIVERIES: i64 = 10_000;
/// The most deliveries that one transaction cancels. An attempt that runs out of time keeps the earlier batches.
const CANCEL_BATCH_SIZE: usize = 1000;
/// The most subjects that one search for pending deliveries names or returns.
const PENDING_BATCH_SIZE: usize = 1000;

/// The other unfinished deliveries about the subject of an attempt.
#[derive(Debug, Default, sqlx::FromRow)]
pub(super) struct Backlog {
    /// Whether a delivery waits behind this one that the same replicas can send.
    pub(super) has_newer: bool,
    /// Whether another delivery of the ordering key has ended since this one was recorded.
    pub(super) has_waited: bool,
    /// The waiting deliveries that a later one replaces.
    replaced: Vec<Uuid>,
    /// The [failed deliveries](super::failed_revocations) that the result of this one replaces.
    pub(super) failures: Vec<Uuid>,
}

impl Backlog {
    /// Reads the backlog of `delivery`. In the statement, `$1` is its id, `$2` its owner, `$3` its subject and `$4` its
    /// ordering key. `$5` limits how many newer deliveries are read. `$6` says that the subject `is_known`: the host
    /// wants it, or it has a link.
    pub(super) async fn read(
        connection: &mut PgConnection,
        delivery: &Delivery,
        is_known: bool,
    ) -> Result<Self, sqlx::Error> {
        // Every row of `delivery_releases` has `due_at = '-infinity'`. The condition only lets the statement use the
        // indexes.
        sqlx::query_as(
            "with own as (
                 select d.ordinal, d.created_at, d.payload, d.metadata -> 'directory' as directory
                   from postrider.deliveries d
                  where d.id = $1),
             newer as materialized (
                 select d.id, d.ordinal, d.payload, d.metadata -> 'directory' as directory
                   from postrider.deliveries d
                  where d.channel = 'scim' and d.owner = $2 and d.subject = $3 and d.status = 'pending'
                    and d.ordering_key = $4 and d.ordinal > (select own.ordinal from own)
                  order by d.ordinal
                  limit $5)
             select exists (select from newer, own where newer.directory is not distinct from own.directory) as has_newer,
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
                    -- Without the host's id from a failed removal, this delivery cannot search for an unknown subject.
                    array(select d.id from postrider.deliveries d
                           where d.channel = 'scim' and d.owner = $2 and d.subject = $3 and d.status = 'failed'
                             and ($6 or d.payload <@ (select own.payload from own))) as failures",
        )
        .bind(delivery.id.as_uuid())
        .bind(&delivery.owner)
        .bind(&delivery.subject)
        .bind(&delivery.ordering_key)
        .bind(MAX_READ_DELIVERIES)
        .bind(is_known)
        .persistent(false) // a plan from the time of a small table could read all deliveries of the owner
        .fetch_one(connection)
        .await
    }

    /// Reads only the failures of a subject that the host wants. That statement takes much less time to plan.
    pub(super) async fn read_failures(connection: &mut PgConnection, delivery: &Delivery) -> Result<Self, sqlx::Error> {
        let failures = sqlx::query_scalar(
            "select d.id from postrider.deliveries d
              where d.channel = 'scim' and d.owner = $1 and d.subject = $2 and d.status = 'failed'",
        );
        let failures = failures.bind(&delivery.owner).bind(&delivery.subject).persistent(false);
        Ok(Self { failures: failures.fetch_all(connection).await?, ..Self::default() })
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

/// The pending deliveries about other subjects that an attempt waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pending {
    /// All of them. An attempt must not write to a name's holder while the holder's own attempt may begin.
    Any,
    /// Those that will probably arrive soon. After an error about its subject, a delivery may take a day, so a group is
    /// sent without that member. A rate limit or a busy replica delays all deliveries alike.
    OnItsWay,
}

/// Whether `destination` has such a delivery about one of `subjects`.
pub(super) async fn has_pending_delivery(
    connection: &mut PgConnection,
    destination: DestinationId,
    subjects: &[Uuid],
    which: Pending,
) -> Result<bool, sqlx::Error> {
    // A group may lack many members for good, such as its disabled ones, while few deliveries are pending.
    if subjects.len() > PENDING_BATCH_SIZE {
        let pending = list_pending_subjects(connection, destination, None, which, PENDING_BATCH_SIZE).await?;
        let ids: HashSet<Uuid> = pending.iter().filter_map(|subject| subject.parse().ok()).collect();
        let is_found = subjects.iter().any(|subject| ids.contains(subject));
        if is_found || pending.len() < PENDING_BATCH_SIZE {
            return Ok(is_found);
        }
    }

    for batch in subjects.chunks(PENDING_BATCH_SIZE) {
        if !list_pending_subjects(connection, destination, Some(batch), which, 1).await?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The subjects of up to `limit` such deliveries, in any order. Without `among`, every subject counts.
async fn list_pending_subjects(
    connection: &mut PgConnection,
    destination: DestinationId,
    among: Option<&[Uuid]>,
    which: Pending,
    limit: usize,
) -> Result<Vec<String>, sqlx::Error> {
    sqlx::query_scalar(
        "select d.subject from postrider.deliveries d
          where d.channel = 'scim' and d.owner = $1 and d.status = 'pending' and d.subject is not null
            and ($2::text[] is null or d.subject = any ($2))
            -- In the key that earlier releases gave a whole destination, it may wait behind this very attempt.
            and case when $3 then d.claimable or d.ordering_key <> d.owner
                     else d.claimable
                          and (d.last_error is null or d.last_error in ('429', 'database', 'replica_overloaded')) end
          limit $4",
    )
    .bind(destination.to_string())
    .bind(among.map(|subjects| subjects.iter().map(Uuid::to_string).collect::<Vec<_>>()))
    .bind(which == Pending::Any)
    .bind(i64::try_from(limit).unwrap_or(i64::MAX))
    .persistent(false)
    .fetch_all(connection)
    .await
}
