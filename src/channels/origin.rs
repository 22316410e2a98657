//! Keeps a process from ending a delivery after a lookup in the wrong tables.
//!
//! A host with its own directory and `postrider serve` can share a queue. To each of them, the other's accounts look
//! deleted. So a delivery that is recorded with a host's directory has a mark, and only a host's directory can say that
//! its subject is gone.
//!
//! The mark is in the metadata, because 0.11.0 refuses a payload with an unknown member. A stored delivery without it
//! may be a host's too, so it counts as one of the reference tables only if these have its subject.
//!
//! A host's directory may wrap the reference one. So the deliveries of the reference domain's own functions get another
//! mark, with which any process can end them, except in SCIM. A directory that has itself looked into the reference
//! tables can end a delivery, too.
//!
//! A host waits for `serve` only if that has ever sent in the channel, because the site may have none. `serve` also
//! waits for a host that has not sent yet. Such a host may be a wrapper that only records, so `serve` decides about the
//! accounts that the reference tables have.

use std::time::Duration;

use postrider_actors::{Lease, Outcome, Reason};
use serde_json::{Value, json};
use sqlx::PgConnection;

use crate::identity::{AccountId, reference_lookups};
use crate::model::boxed::BoxFuture;
use crate::model::delivery::metadata::Metadata;
use crate::model::delivery::{InvalidDelivery, NewDelivery};
use crate::model::directory::DirectoryTables;
use crate::model::error_kinds::{LEFT_TO_HOST_ERROR, MISSING_DIRECTORY_ERROR, MISSING_REFERENCE_TABLES_ERROR};
use crate::model::event::Occurred;
use crate::model::names;
use crate::queue::{Reads, was_ever_served_from};

const MIN_DEFERRAL_DELAY: Duration = Duration::from_secs(1);
const MAX_DEFERRAL_DELAY: Duration = Duration::from_secs(60);

/// The metadata of a delivery that was recorded with a host's directory.
pub(crate) fn host_directory_mark() -> Value {
    json!({ "directory": "host" })
}

pub(super) fn both_directories_mark() -> Value {
    json!({ "directory": "both" })
}

/// The tables that can decide about the account or group of `event`, which is recorded with a directory of the tables
/// `own`.
pub(super) fn tables_for_event(event: &Occurred<'_>, own: DirectoryTables) -> DirectoryTables {
    if own == DirectoryTables::Host && event.is_from_reference_domain { DirectoryTables::Both } else { own }
}

/// Notes in `delivery` that its sender must read `tables`.
pub(super) fn with_directory_mark(
    delivery: NewDelivery,
    tables: DirectoryTables,
) -> Result<NewDelivery, InvalidDelivery> {
    match tables {
        DirectoryTables::Reference => Ok(delivery),
        DirectoryTables::Host => Ok(delivery.with_metadata(Metadata::new(&host_directory_mark())?)),
        DirectoryTables::Both => Ok(delivery.with_metadata(Metadata::new(&both_directories_mark())?)),
    }
}

/// Whether a mail or an event that the reference tables know nothing of must wait for a host's directory.
async fn needs_host_directory(connection: &mut PgConnection, lease: &Lease) -> Result<bool, sqlx::Error> {
    if !has_mark(connection, lease, host_directory_mark()).await? {
        return Ok(false);
    }
    if was_ever_served_from(connection, &lease.delivery.channel, DirectoryTables::Host).await? {
        return Ok(true);
    }

    // The owner of a mail is its account. If the reference tables have that, a wrapper's link has merely ended.
    let Ok(owner) = lease.delivery.owner.parse() else { return Ok(true) };
    Ok(!reference_lookups::has_account(connection, AccountId(owner)).await?)
}

async fn has_mark(connection: &mut PgConnection, lease: &Lease, mark: Value) -> Result<bool, sqlx::Error> {
    sqlx::query_scalar("select exists (select from postrider.deliveries d where d.id = $1 and d.metadata @> $2)")
        .bind(lease.delivery.id.as_uuid())
        .bind(mark)
        .fetch_one(connection)
        .await
}

/// Whether a delivery needs other tables than this process's `own`, which lack its subject. `in_reference` looks for
/// the subject in the reference tables. Call this within the same [`reference_lookups::track`] as the directory.
pub(super) async fn needs_other_directory<T>(
    connection: &mut PgConnection,
    lease: &Lease,
    own: DirectoryTables,
    in_reference: impl for<'c> FnOnce(&'c mut PgConnection) -> BoxFuture<'c, Result<Option<T>, sqlx::Error>>,
) -> Result<bool, sqlx::Error> {
    if own == DirectoryTables::Reference {
        return needs_host_directory(connection, lease).await;
    }
    if reference_lookups::has_lookup() || has_mark(connection, lease, host_directory_mark()).await? {
        return Ok(false);
    }
    if !was_ever_served_from(connection, &lease.delivery.channel, DirectoryTables::Reference).await? {
        return Ok(false);
    }
    // In SCIM, a directory with separate tables would delete an account that the reference tables still have.
    if lease.delivery.channel.as_str() != names::SCIM && has_mark(connection, lease, both_directories_mark()).await? {
        return Ok(false);
    }
    match in_reference(connection).await {
        Ok(found) => Ok(found.is_some()),
        // A host with its own tables needs neither the identity schema nor privileges on it.
        Err(sqlx::Error::Database(error)) if matches!(error.code().as_deref(), Some("3F000" | "42P01" | "42501")) => {
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

/// Defers a delivery for a process that reads other tables than this one's `own`.
pub(super) fn defer_to_other_directory(reads: &Reads, lease: &Lease, own: DirectoryTables) -> Outcome {
    if own == DirectoryTables::Reference && reads.is_served_by_host(&lease.delivery.channel) {
        reads.yield_to_host(&lease.delivery.channel);
        return Outcome::Deferred { reason: Reason::declared(&LEFT_TO_HOST_ERROR), wait: MIN_DEFERRAL_DELAY };
    }
    let kind = match own {
        DirectoryTables::Reference => &MISSING_DIRECTORY_ERROR,
        DirectoryTables::Host | DirectoryTables::Both => &MISSING_REFERENCE_TABLES_ERROR,
    };
    // The wait is short at first, because the other process may only be restarting.
    Outcome::Deferred {
        reason: Reason::declared(kind),
        wait: (lease.age / 4).clamp(MIN_DEFERRAL_DELAY, MAX_DEFERRAL_DELAY),
    }
}
