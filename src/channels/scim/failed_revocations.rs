//! A failure blocks its ordering key, so an owner whom a destination keeps in a group would lock later leavers in. A
//! failed revocation therefore leaves its key, and stays failed.
//!
//! Each later delivery about the subject tries the revocation again, and its result replaces that failure. An
//! operator's retry first returns to the key, because two attempts on one subject at once could enable a leaver again.

use std::time::Duration;

use postrider_actors::{Attempted, Lease, Outcome, Reason};
use sqlx::PgConnection;
use uuid::Uuid;

use super::destinations::ScimDestination;
use super::dirty::{ALL_ATTRIBUTES, mark_dirty};
use super::order::find_ordering_key;
use super::remote_ids::RemoteIds;
use super::subject::Subject;
use crate::identity::directory::ids::DestinationId;
use crate::model::error_kinds::{EARLIER_EVENT, UNCONFIRMED_DELETION, UNPROVEN_LINK};
use crate::queue::{Effect, TEST_SUBJECT, attach_to_ordering_key, detach_from_ordering_key, supersede_by_ids};

/// These failures leave their key in any case. A link in doubt must not keep a later revocation from being reported.
const DETACHED_ERRORS: [Reason; 2] = [Reason::declared(&UNCONFIRMED_DELETION), Reason::declared(&UNPROVEN_LINK)];

/// The effect of an outcome on the subject's order and on its `earlier_failures`. Most outcomes have none.
pub(super) fn ordering_effect(
    lease: &Lease,
    outcome: Outcome,
    is_revocation: bool,
    earlier_failures: Vec<Uuid>,
) -> Option<Effect> {
    let must_detach = match outcome {
        Outcome::Failed { reason } if is_revocation || DETACHED_ERRORS.contains(&reason) => true,
        Outcome::Succeeded if !earlier_failures.is_empty() => false,
        _ => return None,
    };

    let id = lease.delivery.id;
    Some(Effect::built_in(move |connection| {
        let earlier_failures = earlier_failures.clone();
        Box::pin(async move {
            supersede_by_ids(connection, &earlier_failures).await?;
            if must_detach {
                detach_from_ordering_key(connection, id).await?;
            }
            Ok(())
        })
    }))
}

/// Whether an operator has retried a delivery that had left its key.
pub(super) fn is_retried_without_order(lease: &Lease) -> bool {
    lease.delivery.ordering_key.is_none() && lease.attempt > lease.attempt_since_retry
}

/// Defers the delivery to the end of its subject's line. The dirty mark has its next attempt try each request afresh.
pub(super) fn rejoin_order(lease: &Lease, destination: ScimDestination, subject: Subject) -> Attempted<Effect> {
    let id = lease.delivery.id;
    let effect = Effect::built_in(move |connection| {
        let destination = destination.clone();
        Box::pin(async move {
            let marks = [ALL_ATTRIBUTES.to_owned()];
            mark_dirty(connection, destination.id, subject, &marks, &RemoteIds::default()).await?;

            let key = find_ordering_key(connection, destination, subject).await?;
            Ok(attach_to_ordering_key(connection, id, &key).await?)
        })
    });

    let outcome = Outcome::Deferred { reason: Reason::declared(&EARLIER_EVENT), wait: Duration::ZERO };
    Attempted { outcome, effect: Some(effect) }
}

/// A delivery that has left its key.
#[derive(sqlx::FromRow)]
pub(super) struct DetachedDelivery {
    pub(super) id: Uuid,
    pub(super) subject: Uuid,
    pub(super) has_link: bool,
    /// Whether the subject's link names access that has not been seen to end.
    pub(super) keeps_access: bool,
}

/// Those of `deliveries` that have left their keys.
pub(super) async fn filter_detached(
    connection: &mut PgConnection,
    destination: DestinationId,
    deliveries: &[Uuid],
) -> Result<Vec<DetachedDelivery>, sqlx::Error> {
    sqlx::query_as(
        "with detached as materialized (
             select d.id, d.subject::uuid
               from postrider.deliveries d
              where d.id = any ($2) and d.ordering_key is null and d.subject <> $3)
         select d.id, d.subject, l.subject is not null as has_link, (l.keeps_access <> '{}') is true as keeps_access
           from detached d
           left join postrider_identity.scim_links l on l.destination_id = $1 and l.subject = d.subject",
    )
    .bind(destination)
    .bind(deliveries)
    .bind(TEST_SUBJECT)
    .persistent(false)
    .fetch_all(connection)
    .await
}
