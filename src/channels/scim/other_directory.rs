//! Finds the deliveries that need another directory than this process has. The wrong one would delete an account at its
//! destination. [`origin`](crate::channels::origin) has the rule that all channels share.

use std::collections::HashSet;

use postrider_actors::Lease;
use sqlx::PgConnection;
use uuid::Uuid;

use super::subject::Subject;
use crate::channels::origin::{filter_needing_host_directory, needs_host_directory, needs_other_directory};
use crate::identity::ReferenceDirectory;
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::ids::{AccountId, DestinationId, GroupId};
use crate::model::directory::DirectoryTables;
use crate::queue::Reads;

/// Whether another process must send the delivery. `is_wanted` says that `directory` has `subject` for this
/// destination.
pub(super) async fn needs_other_tables(
    connection: &mut PgConnection,
    directory: &dyn ProvisioningDirectory,
    reads: &Reads,
    lease: &Lease,
    destination: DestinationId,
    subject: Subject,
    is_wanted: bool,
) -> Result<bool, sqlx::Error> {
    if directory.reads_reference_tables() {
        // `scim sync` records deliveries without the mark for the host's accounts. Only the host can look into both
        // tables.
        if !is_wanted && reads.is_served_by_host(&lease.delivery.channel) {
            return Ok(true);
        }
        // Even if these tables have the account, an old copy must not overwrite the host's data.
        return needs_host_directory(connection, lease).await;
    }
    if is_wanted {
        return Ok(false);
    }

    let is_in_reference = match subject {
        Subject::User(account) => {
            needs_other_directory(connection, lease, DirectoryTables::Host, move |connection| {
                ReferenceDirectory.user(connection, destination, account)
            })
            .await?
        }
        Subject::Group(group) => {
            needs_other_directory(connection, lease, DirectoryTables::Host, move |connection| {
                ReferenceDirectory.group(connection, destination, group)
            })
            .await?
        }
    };

    // A directory that lists the subject has chosen to keep it from this destination.
    Ok(is_in_reference && !has_subject(connection, directory, subject.id()).await?)
}

/// The host's deliveries among `deliveries` whose subjects `directory` does not know. A comparison with it cannot
/// replace them.
pub(super) async fn filter_unknown_subjects(
    connection: &mut PgConnection,
    directory: &dyn ProvisioningDirectory,
    deliveries: &[Uuid],
) -> Result<HashSet<Uuid>, sqlx::Error> {
    let mut unknown = HashSet::new();
    if !directory.reads_reference_tables() {
        return Ok(unknown);
    }
    for (delivery, subject) in filter_needing_host_directory(connection, deliveries).await? {
        let Some(subject) = subject.and_then(|subject| subject.parse().ok()) else { continue };
        if !has_subject(connection, directory, subject).await? {
            unknown.insert(delivery);
        }
    }
    Ok(unknown)
}

/// Whether `directory` has an account or a group with this id, for any destination.
async fn has_subject(
    connection: &mut PgConnection,
    directory: &dyn ProvisioningDirectory,
    id: Uuid,
) -> Result<bool, sqlx::Error> {
    let previous = id.as_u128().checked_sub(1).map(Uuid::from_u128);
    if directory.accounts(connection, previous.map(AccountId), 1).await?.contains(&AccountId(id)) {
        return Ok(true);
    }
    Ok(directory.groups(connection, previous.map(GroupId), 1).await?.contains(&GroupId(id)))
}
