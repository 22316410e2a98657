//! Records SCIM changes in a process that has no SCIM channel, for a replica that has one.

use std::sync::Arc;

use sqlx::PgConnection;

use super::{Scim, SynchronisationRequested};
use crate::channels::origin::with_directory_mark;
use crate::host::channel::Channel;
use crate::identity::ReferenceDirectory;
use crate::identity::directory::events::{AccountChanged, AccountDisabled, AccountPurged, GroupChanged};
use crate::model::delivery::NewDelivery;
use crate::model::directory::DirectoryTables;
use crate::model::event::{Event, Occurred, RecordError};
use crate::queue::pooler::statement;

/// The tables of the identity schema that [`deliveries_for_event`] reads.
pub(crate) const TABLES: &[&str] = &[
    "accounts",
    "group_members",
    "groups",
    "scim_assignments",
    "scim_creations",
    "scim_destinations",
    "scim_links",
    "scim_seen_members",
];

/// Whether any destination could get a delivery for `event`.
pub(crate) fn concerns_destinations(event: &Occurred<'_>) -> bool {
    let kinds = [
        AccountChanged::KIND,
        AccountDisabled::KIND,
        AccountPurged::KIND,
        GroupChanged::KIND,
        SynchronisationRequested::KIND,
    ];
    kinds.contains(&event.kind())
}

/// The deliveries of `event`. Another process may provision from the host's own tables. A subject that the reference
/// tables lack is then marked as the host's, or `serve` could delete it at the destination.
pub(crate) async fn deliveries_for_event(
    connection: &mut PgConnection,
    event: &Occurred<'_>,
) -> Result<Vec<NewDelivery>, RecordError> {
    let deliveries = Scim::recording(Arc::new(ReferenceDirectory)).deliveries(connection, event).await?;
    // Of the reference domain's functions, only `account_changed` takes a subject without reading it.
    let has_reference_subject = event.is_from_reference_domain && event.kind() != AccountChanged::KIND;
    if deliveries.is_empty() || has_reference_subject {
        return Ok(deliveries);
    }

    let find = statement::query_scalar(
        "select distinct s.id
           from pg_catalog.unnest($1::text[]) s (id)
          where exists (select from postrider.channels c where c.name = 'scim' and 'host' = any (c.served_from))
            and not exists (select from postrider_identity.accounts a where a.id = s.id::uuid)
            and not exists (select from postrider_identity.groups g where g.id = s.id::uuid)",
    );
    let subjects = Vec::from_iter(deliveries.iter().filter_map(|delivery| delivery.subject.clone()));
    let hosts_subjects: Vec<String> = find.bind(subjects).fetch_all(connection).await?;

    let mark = |delivery: NewDelivery| {
        let is_hosts = delivery.subject.as_ref().is_some_and(|subject| hosts_subjects.contains(subject));
        let tables = if is_hosts { DirectoryTables::Host } else { DirectoryTables::Reference };
        Ok(with_directory_mark(delivery, tables)?)
    };
    deliveries.into_iter().map(mark).collect()
}
