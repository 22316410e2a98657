//! Writes the result of a comparison to the links, and records the deliveries that follow from them.

use serde_json::json;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use super::error::CompareError;
use super::report::{Action, Comparison, Difference, DoubtedLink, Repaired};
use crate::channels::scim::content::ACTIVE_ATTRIBUTE;
use crate::channels::scim::creation::note_possible_creation;
use crate::channels::scim::dirty::mark_dirty;
use crate::channels::scim::links::{ResourceLink, delete_link, insert_if_absent};
use crate::channels::scim::shared_ids::mark_in_doubt;
use crate::channels::scim::subject::Subject;
use crate::channels::scim::synchronise::{Compared, synchronise_except};
use crate::channels::scim::{Destinations, Scim, Synchronised};
use crate::host::recorder::Recorder;
use crate::identity::directory::ids::DestinationId;
use crate::queue::log_action;
use crate::receivers::ReceiverKind;

/// The number of differences in one transaction.
const BATCH_SIZE: usize = 500;

impl Scim {
    /// Makes the links that `comparison` has planned, records a takeover in the history, and then does all that
    /// [`synchronise`](crate::channels::scim::synchronise()) does. Each difference gets a delivery, in its subject's
    /// order. `recorder` must know this channel.
    ///
    /// It works in short transactions and sends no request. If it is interrupted, compare again. `progress` is called
    /// after each transaction and each page of the directory.
    ///
    /// # Errors
    /// The database failed, or the destination has been removed.
    pub async fn repair(
        &self,
        connection: &mut PgConnection,
        recorder: &Recorder,
        comparison: &Comparison,
        progress: &mut (dyn FnMut(Repaired) + Send),
    ) -> Result<Repaired, CompareError> {
        let id = comparison.destination;
        let mut taken_over = 0;
        withdraw_links(connection, comparison).await?;
        for batch in comparison.differences.chunks(BATCH_SIZE) {
            taken_over += correct_links(connection, comparison, batch).await?;
            progress(Repaired { taken_over, ..Repaired::default() });
        }
        let repaired = |Synchronised { recorded, superseded, .. }| Repaired { recorded, superseded, taken_over };
        let progress = &mut |done| progress(repaired(done));
        let compared = Compared { left_alone: &comparison.left_alone, gone: &comparison.needless_deletions };
        let done = synchronise_except(connection, recorder, &*self.directory, id, compared, progress).await?;
        // Nothing is recorded for a destination that has been removed.
        lock_destination(connection, id).await?;
        Ok(repaired(done))
    }
}

/// Deletes the lost links, and marks those in doubt. This comes before any new link, which may need the id of a lost
/// one. Without a link, an account's groups wait for the account instead of naming its former id.
async fn withdraw_links(connection: &mut PgConnection, comparison: &Comparison) -> Result<(), CompareError> {
    let Comparison { destination, lost_links, doubted_links, .. } = comparison;
    let mut subjects: Vec<&Subject> = lost_links.keys().chain(doubted_links.keys()).collect();
    // All statements lock links in this order.
    subjects.sort_unstable_by_key(|subject| (matches!(subject, Subject::Group(_)), subject.id()));

    for batch in subjects.chunks(BATCH_SIZE) {
        let mut transaction = connection.begin().await?;
        lock_destination(&mut transaction, *destination).await?;
        for &&subject in batch {
            if let Some(remote_id) = lost_links.get(&subject) {
                delete_link(&mut transaction, *destination, subject, remote_id, None).await?;
            } else if let Some(DoubtedLink { remote_id, shows_external_ids }) = doubted_links.get(&subject) {
                mark_in_doubt(&mut transaction, *destination, subject, remote_id, *shows_external_ids).await?;
            }
        }
        transaction.commit().await?;
    }
    Ok(())
}

/// Corrects the links by `differences`, and returns the number of resources taken over. The transaction locks no
/// ordering key, so no login waits for it.
async fn correct_links(
    connection: &mut PgConnection,
    comparison: &Comparison,
    differences: &[Difference],
) -> Result<u64, CompareError> {
    let destination = comparison.destination;
    let mut taken_over = Vec::<Uuid>::new();
    let mut transaction = connection.begin().await?;
    let name = lock_destination(&mut transaction, destination).await?;

    for difference in differences {
        let Some(subject) = difference.id.map(|uuid| Subject::from_kind(difference.kind, uuid)) else { continue };
        match (difference.action, &difference.remote_id) {
            (Action::Link | Action::TakeOver, Some(remote_id)) => {
                let is_new = link_found_resource(&mut transaction, destination, subject, remote_id, difference).await?;
                if is_new && difference.action == Action::TakeOver {
                    taken_over.push(subject.id());
                }
            }
            (Action::Restore, _) => note_possible_creation(&mut transaction, destination, subject).await?,
            // The resource has another id by now.
            (Action::Delete, Some(remote_id)) if comparison.lost_links.contains_key(&subject) => {
                let no_etag = None;
                let link = ResourceLink::with_unknown_content(remote_id.clone(), no_etag);
                insert_if_absent(&mut transaction, destination, subject, &link).await?;
            }
            (Action::Update | Action::Delete, _) if difference.action == Action::Delete || difference.has_details() => {
                let members = difference.members.clone().unwrap_or_default();
                mark_dirty(&mut transaction, destination, subject, &difference.attributes, &members).await?;
            }
            _ => {}
        }
    }

    if let Some(by) = &comparison.takeover_by
        && !taken_over.is_empty()
    {
        // No names and no former ids, so that `erase` has nothing to find here.
        let action = json!({
            "receiver": Destinations::NOUN, "owner": destination, "name": name, "by": by.name(),
            "count": taken_over.len(), "subjects": taken_over,
        });
        log_action(&mut transaction, "receiver_taken_over", &action).await?;
    }
    transaction.commit().await?;
    Ok(taken_over.len() as u64)
}

/// Links `subject` to a resource that the destination has already. Returns false if the subject has a link by now.
async fn link_found_resource(
    connection: &mut PgConnection,
    destination: DestinationId,
    subject: Subject,
    remote_id: &str,
    difference: &Difference,
) -> Result<bool, sqlx::Error> {
    let mut link = ResourceLink::for_adopted_resource(subject, remote_id.to_owned(), None);
    if difference.is_enabled {
        // This spares the search for the groups of a user who is enabled again.
        link = link.with_confirmed(ACTIVE_ATTRIBUTE, true);
    }
    link = if difference.is_named_by_address {
        // The host's name counts as sent, because it would overwrite the address.
        link.with_confirmed(subject.name_attribute(), difference.name.as_str())
    } else {
        // The host may remove the subject before its first delivery, and a later comparison then needs a proof.
        link.with_found(subject.name_attribute(), &difference.name)
    };

    let is_new = insert_if_absent(connection, destination, subject, &link).await?;
    if let Some(members) = &difference.members {
        mark_dirty(connection, destination, subject, &[], members).await?;
    }
    Ok(is_new)
}

/// Returns the destination's name. Its removal, which locks all links in any order, waits until the transaction ends.
async fn lock_destination(connection: &mut PgConnection, id: DestinationId) -> Result<String, CompareError> {
    let lock = "select d.name from postrider_identity.scim_destinations d where d.id = $1 for key share";
    sqlx::query_scalar(lock).bind(id).fetch_optional(connection).await?.ok_or(CompareError::NoDestination)
}
