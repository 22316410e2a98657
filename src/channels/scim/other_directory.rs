//! Finds the deliveries that need another directory than this process has.
//!
//! `postrider serve` reads the reference tables, and a host on the same queue may read its own. To each of them, the
//! other's accounts look deleted, so the wrong one would delete an account at its destination.
//! [`origin`](crate::channels::origin) has the marks that all channels share.

use postrider_actors::Lease;
use sqlx::PgConnection;
use uuid::Uuid;

use super::subject::Subject;
use super::synchronise::SynchronisationRequested;
use crate::channels::origin::{both_directories_mark, host_directory_mark, needs_other_directory};
use crate::identity::ReferenceDirectory;
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::ids::{AccountId, DestinationId, GroupId};
use crate::model::directory::DirectoryTables;
use crate::model::event::Event;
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
        return needs_host_tables(connection, reads, lease, is_wanted).await;
    }
    // A host's directory may send every subject that it has.
    Ok(!is_wanted && needs_reference_tables(connection, directory, lease, destination, subject).await?)
}

/// Whether a process with the reference tables must leave the delivery to a host with its own.
async fn needs_host_tables(
    connection: &mut PgConnection,
    reads: &Reads,
    lease: &Lease,
    is_in_reference: bool,
) -> Result<bool, sqlx::Error> {
    // Only the host can look into both tables.
    if !is_in_reference && reads.is_served_by_host(&lease.delivery.channel) {
        return Ok(true);
    }
    Ok(Origin::read(connection, lease).await?.needs_host(is_in_reference))
}

/// Whether a subject that the host's `directory` does not want is in the reference tables instead. If it is not, the
/// host may delete it at the destination.
async fn needs_reference_tables(
    connection: &mut PgConnection,
    directory: &dyn ProvisioningDirectory,
    lease: &Lease,
    destination: DestinationId,
    subject: Subject,
) -> Result<bool, sqlx::Error> {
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

/// The facts that show whether a delivery is about the host's own tables.
#[derive(Default, sqlx::FromRow)]
struct Origin {
    has_host_mark: bool,
    has_host_sent: bool,
    /// Whether a synchronisation has recorded it. That goes by the links, which do not say whose their subjects are.
    is_synchronisation: bool,
    /// Whether the host has also recorded a waiting change of the subject with a function of the reference domain.
    has_reference_change: bool,
}

impl Origin {
    async fn read(connection: &mut PgConnection, lease: &Lease) -> Result<Self, sqlx::Error> {
        sqlx::query_as(
            "select (d.metadata @> $2) is true as has_host_mark,
                    exists (select from postrider.channels c where c.name = 'scim' and 'host' = any (c.served_from))
                        as has_host_sent,
                    exists (select from postrider.events e where e.id = d.event_id and e.kind = $4)
                        as is_synchronisation,
                    (d.metadata @> $2) is true
                    and exists (select from postrider.deliveries other
                                 where other.channel = 'scim' and other.owner = d.owner and other.subject = d.subject
                                   and other.status = 'pending' and other.metadata @> $3) as has_reference_change
               from postrider.deliveries d
              where d.id = $1",
        )
        .bind(lease.delivery.id.as_uuid())
        .bind(host_directory_mark())
        .bind(both_directories_mark())
        .bind(SynchronisationRequested::KIND)
        .fetch_optional(connection)
        .await
        .map(Option::unwrap_or_default)
    }

    /// Whether a process with the reference tables must leave the delivery alone.
    const fn needs_host(&self, is_in_reference: bool) -> bool {
        match (self.has_host_sent, is_in_reference) {
            // An old copy must not overwrite the host's data.
            (true, true) => self.has_host_mark,
            (true, false) => self.has_host_mark || self.is_synchronisation,
            // The host may be a wrapper that only records. A deletion must not wait behind that host's earlier change.
            (false, true) => false,
            (false, false) => self.has_host_mark && !self.has_reference_change,
        }
    }
}

/// Whether a host provisions from its own tables, so that the reference tables would show its accounts as deleted. If
/// it has not sent yet, it is known by an unfinished change whose subject the reference tables lack.
///
/// # Errors
/// The database failed.
pub async fn has_host_directory(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    sqlx::query_scalar(
        "select exists (select from postrider.channels c where c.name = 'scim' and 'host' = any (c.served_from))
             or exists (select from postrider.deliveries d
                         where d.channel = 'scim' and d.status in ('pending', 'failed') and d.metadata @> $1
                           and not exists (select from postrider_identity.accounts a
                                            where a.id = (d.payload #>> '{subject,id}')::uuid)
                           and not exists (select from postrider_identity.groups g
                                            where g.id = (d.payload #>> '{subject,id}')::uuid))",
    )
    .bind(host_directory_mark())
    .persistent(false)
    .fetch_one(connection)
    .await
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
