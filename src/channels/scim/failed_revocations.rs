//! A failed delivery leaves its ordering key, so it blocks nothing. It stays failed until the result of a later
//! delivery about the subject replaces it.
//!
//! An operator's retry first returns to the key, because two attempts on one subject at once could enable a leaver
//! again.

use std::time::Duration;

use postrider_actors::{Attempted, Lease, Outcome, Reason};
use uuid::Uuid;

use super::destinations::ScimDestination;
use super::order::find_ordering_key;
use super::subject::Subject;
use crate::model::error_kinds::EARLIER_EVENT;
use crate::queue::{Effect, attach_to_ordering_key, supersede_by_ids};

/// The effect that replaces the subject's `earlier_failures` with a final outcome. Most outcomes need none.
pub(super) fn replace_failures(outcome: Outcome, earlier_failures: Vec<Uuid>) -> Option<Effect> {
    if earlier_failures.is_empty() || !matches!(outcome, Outcome::Succeeded | Outcome::Failed { .. }) {
        return None;
    }

    Some(Effect::built_in(move |connection| {
        let earlier_failures = earlier_failures.clone();
        Box::pin(async move { Ok(supersede_by_ids(connection, &earlier_failures).await?) })
    }))
}

/// Defers the delivery to the end of its subject's line. Its next attempt tries each form of a revocation afresh.
pub(super) fn rejoin_order(lease: &Lease, destination: ScimDestination, subject: Subject) -> Attempted<Effect> {
    let id = lease.delivery.id;
    let effect = Effect::built_in(move |connection| {
        let destination = destination.clone();
        Box::pin(async move {
            let forget_tried_forms = sqlx::query(
                "update postrider_identity.scim_links l set revocation = l.revocation - 'last' - 'given_up'
                  where l.destination_id = $1 and l.subject = $2",
            );
            forget_tried_forms.bind(destination.id).bind(subject.id()).execute(&mut *connection).await?;

            let key = find_ordering_key(connection, destination, subject).await?;
            Ok(attach_to_ordering_key(connection, id, &key).await?)
        })
    });

    let outcome = Outcome::Deferred { reason: Reason::declared(&EARLIER_EVENT), wait: Duration::ZERO };
    Attempted { outcome, effect: Some(effect) }
}
