//! Records a delivery for each account and group that differs from its link, or whose link is marked dirty.

use std::collections::HashSet;

use postrider_actors::Reason;
use serde::Serialize;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use super::dirty::mark_all_dirty;
use super::failed_revocations::filter_detached;
use super::links::{last_deliveries_without_link, list_linked_subjects, read_delivery_subjects};
use super::other_directory::filter_unknown_subjects;
use super::subject::Subject;
use super::subject_state::read_subject_state;
use crate::host::recorder::{RecordError, Recorder};
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::ids::DestinationId;
use crate::model::event::Event;
use crate::model::names;
use crate::queue::{InFlightPolicy, cancel_by_ids, unfinished_ids_of_owner};

/// The number of subjects that are read and recorded at a time.
const PAGE_SIZE: u32 = 500;

/// Asks to bring these subjects up to date at one destination.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct SynchronisationRequested {
    pub(crate) destination: DestinationId,
    pub(crate) subjects: Vec<Subject>,
}

impl Event for SynchronisationRequested {
    const KIND: &'static str = "synchronisation_requested";
}

/// The result of a synchronisation, or its progress so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Synchronised {
    /// The number of accounts and groups compared, including those to be removed there.
    pub compared: u64,
    /// The number of deliveries recorded, one for each subject that differs.
    pub recorded: u64,
    /// The number of older deliveries that were cancelled because the new ones replace them, including failed ones.
    pub superseded: u64,
}

/// A synchronisation that stopped early. The deliveries recorded so far are sent, and it can be run again.
#[derive(Debug, thiserror::Error)]
pub enum SynchroniseError {
    /// The database failed.
    #[error("database error")]
    Database(#[from] sqlx::Error),
    /// The differences could not be recorded.
    #[error(transparent)]
    Record(#[from] RecordError),
}

/// Compares all accounts and groups with the links of `destination` and records a delivery for each that differs. Then
/// it cancels the destination's deliveries from before that wait or have failed, because the new ones replace them. It
/// keeps the last one about a subject that is gone here and was never known to be there. It also keeps a failed change
/// that takes access away, until the new delivery has a result.
/// `recorder` must know the channel [`Scim`](crate::channels::Scim). `progress` is called after each page.
///
/// It sends no request, so it does not see changes made at the destination. [`Scim::compare`](super::Scim::compare)
/// does.
///
/// Each page is a transaction of its own. If the synchronisation is interrupted, nothing is lost; run it again.
///
/// # Errors
/// See [`SynchroniseError`].
pub async fn synchronise(
    connection: &mut PgConnection,
    recorder: &Recorder,
    directory: &dyn ProvisioningDirectory,
    destination: DestinationId,
    progress: &mut (dyn FnMut(Synchronised) + Send),
) -> Result<Synchronised, SynchroniseError> {
    synchronise_except(connection, recorder, directory, destination, HashSet::new(), HashSet::new(), progress).await
}

/// Like [`synchronise`], but sends every account and group again, whatever was sent before. This repairs a destination
/// that cannot be [compared](super::Scim::compare), at the cost of at least one request for each.
///
/// # Errors
/// See [`SynchroniseError`].
pub async fn resend(
    connection: &mut PgConnection,
    recorder: &Recorder,
    directory: &dyn ProvisioningDirectory,
    destination: DestinationId,
    progress: &mut (dyn FnMut(Synchronised) + Send),
) -> Result<Synchronised, SynchroniseError> {
    let mut after = Uuid::nil();
    loop {
        let page = list_linked_subjects(connection, destination, after, PAGE_SIZE).await?;
        let Some(last) = page.last() else { break };
        after = last.id();
        mark_all_dirty(connection, destination, &page).await?;
    }
    synchronise(connection, recorder, directory, destination, progress).await
}

/// Like [`synchronise`], but does not compare the accounts again that were found `equal` a while ago. The older
/// deliveries about the subjects in `replaced` are cancelled even if these get no new one.
pub(super) async fn synchronise_except(
    connection: &mut PgConnection,
    recorder: &Recorder,
    directory: &dyn ProvisioningDirectory,
    destination: DestinationId,
    mut equal: HashSet<Uuid>,
    mut replaced: HashSet<Uuid>,
    progress: &mut (dyn FnMut(Synchronised) + Send),
) -> Result<Synchronised, SynchroniseError> {
    super::check_row_security(connection).await?;
    let channel = names::parse_channel_name(names::SCIM);
    let mut older_deliveries = unfinished_ids_of_owner(connection, &channel, &destination.to_string()).await?;
    if !equal.is_empty() {
        // A subject with an unfinished delivery may have changed since, and that delivery will be cancelled.
        for subject in read_delivery_subjects(connection, &older_deliveries).await? {
            equal.remove(&subject);
        }
    }

    let mut counts = Synchronised::default();
    for source in SubjectSource::ALL {
        let mut after = Uuid::nil();
        loop {
            let page = source.read_page(connection, directory, destination, after).await?;
            let Some(last) = page.last() else { break };
            after = last.id();

            let mut subjects = Vec::new();
            for subject in page {
                let differs = !equal.contains(&subject.id())
                    && needs_sync(connection, directory, destination, subject, source).await?;
                subjects.extend(differs.then_some(subject));
                counts.compared += u64::from(differs || source != SubjectSource::Gone);
            }

            // Hosts lock groups in the order of their own ids, so a transaction with two groups could deadlock with a
            // login.
            let batch_size = if source == SubjectSource::Groups { 1 } else { usize::MAX };
            for batch in subjects.chunks(batch_size) {
                counts.recorded += batch.len() as u64;
                replaced.extend(batch.iter().map(|subject| subject.id()));
                let mut transaction = Connection::begin(&mut *connection).await?;
                let event = SynchronisationRequested { destination, subjects: batch.to_vec() };
                let recorded = recorder.record(&mut transaction, &event).await?;
                transaction.commit().await?;
                recorded.committed();
            }
            progress(counts);
        }
    }

    // A failed revocation is the only sign that access remains, so only the result of a newer delivery ends it.
    // The failed delivery is detached: it has left its ordering key.
    let mut undecided = HashSet::new();
    for detached in filter_detached(connection, destination, &older_deliveries).await? {
        if detached.keeps_access || (!detached.has_link && !replaced.contains(&detached.subject)) {
            undecided.insert(detached.id);
        }
    }
    older_deliveries.retain(|id| !undecided.contains(id));

    // Nothing replaces the deletion of a resource whose id was never noted.
    let unlinked = last_deliveries_without_link(connection, destination, &older_deliveries).await?;
    let unreplaced_deletions: HashSet<Uuid> =
        unlinked.into_iter().filter(|(_, subject)| !replaced.contains(subject)).map(|(id, _)| id).collect();
    let of_unknown_subjects = filter_unknown_subjects(connection, directory, &older_deliveries).await?;
    older_deliveries.retain(|id| !unreplaced_deletions.contains(id) && !of_unknown_subjects.contains(id));
    counts.superseded =
        cancel_by_ids(connection, &channel, &older_deliveries, InFlightPolicy::Leave, Reason::Superseded).await?;
    Ok(counts)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SubjectSource {
    /// Subjects that the destination has but should not have.
    Gone,
    Accounts,
    Groups,
}

impl SubjectSource {
    /// Subjects that no longer exist here come first, because they must lose their access.
    pub(super) const ALL: [Self; 3] = [Self::Gone, Self::Accounts, Self::Groups];

    pub(super) async fn read_page(
        self,
        connection: &mut PgConnection,
        directory: &dyn ProvisioningDirectory,
        destination: DestinationId,
        after: Uuid,
    ) -> Result<Vec<Subject>, sqlx::Error> {
        use crate::identity::directory::ids::{AccountId, GroupId};
        Ok(match self {
            Self::Gone => list_linked_subjects(connection, destination, after, PAGE_SIZE).await?,
            Self::Accounts => {
                let accounts = directory.accounts(connection, Some(AccountId(after)), PAGE_SIZE).await?;
                accounts.into_iter().map(Subject::User).collect()
            }
            Self::Groups => {
                let groups = directory.groups(connection, Some(GroupId(after)), PAGE_SIZE).await?;
                groups.into_iter().map(Subject::Group).collect()
            }
        })
    }
}

async fn needs_sync(
    connection: &mut PgConnection,
    directory: &dyn ProvisioningDirectory,
    destination: DestinationId,
    subject: Subject,
    source: SubjectSource,
) -> Result<bool, sqlx::Error> {
    let (content, link) = read_subject_state(connection, directory, destination, subject).await?;
    Ok(match (content, link) {
        (None, link) => link.is_some(),
        (Some(_), _) if source == SubjectSource::Gone => false,
        (Some(content), Some(link)) => link.is_shared || content.has_missing_members() || !content.is_in_sync(&link),
        (Some(_), None) => true,
    })
}
