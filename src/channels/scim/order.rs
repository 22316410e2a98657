//! The order of deliveries: one ordering key for each account and group at each destination.

use std::collections::HashSet;

use serde::{Deserialize, Serialize};
use sqlx::PgConnection;

use super::destinations::{Recipient, ScimDestination};
use super::subject::Subject;
use crate::channels::origin::with_directory_mark;
use crate::model::delivery::NewDelivery;
use crate::model::directory::DirectoryTables;
use crate::model::event::RecordError;
use crate::model::names;
use crate::queue::pooler::statement;

/// Names the account or group that a destination receives. The attempt reads its current state. If it no longer exists,
/// the destination's resource is deleted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScimPayload {
    /// The account or group.
    pub subject: Subject,
}

/// A [`ScimPayload`] as it is stored. `postrider.remove_account` and `remove_group` add the host's own id, which no
/// table has afterwards.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct StoredPayload {
    pub(super) subject: Subject,
    pub(super) external_id: Option<String>,
}

/// Creates a delivery for each subject of each recipient.
pub(super) async fn new_deliveries(
    connection: &mut PgConnection,
    recipients: &[Recipient],
    tables: DirectoryTables,
) -> Result<Vec<NewDelivery>, RecordError> {
    let shared = find_legacy_key_subjects(connection, recipients).await?;
    let mut deliveries = Vec::new();
    for Recipient { id, base_url, subjects } in recipients {
        let owner = id.to_string();
        for subject in subjects {
            let about = subject.id().to_string();
            let key = ordering_key(&owner, &about, &shared);
            let delivery = NewDelivery::new(&owner, base_url, &ScimPayload { subject: *subject })?;
            deliveries.push(with_directory_mark(delivery.about(about)?.ordered_by(key)?, tables)?);
        }
    }
    Ok(deliveries)
}

/// The key of the next delivery about `subject`. Call it in the transaction that adds the delivery to the key.
pub(super) async fn find_ordering_key(
    connection: &mut PgConnection,
    destination: ScimDestination,
    subject: Subject,
) -> Result<String, sqlx::Error> {
    let owner = destination.id.to_string();
    let shared = find_legacy_key_subjects(connection, &[Recipient::new(destination, vec![subject])]).await?;
    Ok(ordering_key(&owner, &subject.id().to_string(), &shared))
}

fn ordering_key(owner: &str, subject: &str, shared: &HashSet<(String, String)>) -> String {
    let is_shared = !shared.is_empty() && shared.contains(&(owner.to_owned(), subject.to_owned()));
    if is_shared { owner.to_owned() } else { format!("{owner}/{subject}") }
}

/// Finds the destinations and subjects whose next delivery must share the destination's key, as pairs of ids.
///
/// Earlier releases recorded all deliveries of a destination under one key. While a subject has an unfinished
/// delivery under that key, its later deliveries must wait behind that one. The key's row is locked first, so that no
/// other transaction adds to the key or finds it empty meanwhile. Once the key is empty, nothing is locked.
async fn find_legacy_key_subjects(
    connection: &mut PgConnection,
    recipients: &[Recipient],
) -> Result<HashSet<(String, String)>, sqlx::Error> {
    let destination_ids: Vec<String> = recipients.iter().map(|recipient| recipient.id.to_string()).collect();
    let legacy_keys: Vec<String> = statement::query_scalar(
        "select o.ordering_key
           from postrider.delivery_orderings o
          where o.channel = $1 and o.ordering_key = any ($2) and o.unfinished > 0
          order by o.ordering_key
            for update",
    )
    .bind(names::SCIM)
    .bind(destination_ids)
    .fetch_all(&mut *connection)
    .await?;
    if legacy_keys.is_empty() {
        return Ok(HashSet::new());
    }

    let subjects = recipients.iter().flat_map(|recipient| &recipient.subjects);
    let subjects: Vec<String> = subjects.map(|subject| subject.id().to_string()).collect();
    let shared: Vec<(String, String)> = statement::query_as(
        "select distinct d.owner, d.subject
           from postrider.deliveries d
          where d.channel = 'scim' and d.ordering_key = any ($1) and d.owner = any ($1) and d.subject = any ($2)
            and d.status in ('pending', 'failed')",
    )
    .bind(legacy_keys)
    .bind(subjects)
    .persistent(false)
    .fetch_all(connection)
    .await?;
    Ok(shared.into_iter().collect())
}
