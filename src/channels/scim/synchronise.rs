//! Records a delivery for each account and group that differs from its link, or whose link is marked dirty.

use std::collections::{BTreeSet, HashMap, HashSet};

use postrider_actors::Reason;
use serde::Serialize;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use super::assignment::standing::find_unseen_changes;
use super::assignment::{is_assigned, list_groups, list_members};
use super::content::DesiredResource;
use super::creation::list_possibly_created;
use super::dirty::mark_all_dirty;
use super::links::list_linked_subjects;
use super::subject::Subject;
use super::subject_state::{DesiredAndLink, read_subject_states};
use crate::host::recorder::{RecordError, Recorder};
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::ids::{AccountId, DestinationId, GroupId};
use crate::identity::reference_lookups::{has_lookup, track};
use crate::model::directory::DirectoryTables;
use crate::model::event::Event;
use crate::model::names;
use crate::queue::{InFlightPolicy, cancel_by_ids, unfinished_ids_of_owner, was_ever_served_from};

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
    /// The number of older deliveries that were cancelled, because a new one replaces them or nothing differs.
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

/// Compares all accounts and groups with the links of `destination` and records a delivery for each that differs. A
/// disabled user without a link gets one each time, which searches for that user and creates nothing.
///
/// The new deliveries replace the pending ones of their subjects. A failed delivery stays until the new one has a
/// result. If nothing differs about a subject, its pending and failed deliveries are cancelled.
///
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
    let nothing = Compared { left_alone: &HashSet::new(), gone: &HashSet::new() };
    synchronise_except(connection, recorder, directory, destination, nothing, progress).await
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

/// The findings of a comparison that the links do not show.
#[derive(Clone, Copy)]
pub(super) struct Compared<'a> {
    /// The subjects that need no delivery.
    pub(super) left_alone: &'a HashSet<Uuid>,
    /// The removed subjects that the destination does not have either.
    pub(super) gone: &'a HashSet<Uuid>,
}

/// How a subject's wanted state relates to its link.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    InSync,
    Differs,
    /// It has a link, and is not wanted, or is excluded and may still have access.
    Removed,
    /// It has no link, and is not wanted. Only its own deliveries know whether there is something to delete.
    Unknown,
    /// It has got a new delivery.
    Recorded,
}

impl Verdict {
    fn of(state: &DesiredAndLink) -> Self {
        match state {
            (None, None) => Self::Unknown,
            (None, Some(_)) => Self::Removed,
            (Some(content), None) if is_demo_account(content) => Self::Unknown,
            (Some(content), Some(link)) if !content.needs_delivery(link) => Self::InSync,
            (Some(content), _) if content.is_excluded => Self::Removed,
            (Some(_), _) => Self::Differs,
        }
    }
}

/// Like [`synchronise`], but trusts what is `known`.
pub(super) async fn synchronise_except(
    connection: &mut PgConnection,
    recorder: &Recorder,
    directory: &dyn ProvisioningDirectory,
    destination: DestinationId,
    compared: Compared<'_>,
    progress: &mut (dyn FnMut(Synchronised) + Send),
) -> Result<Synchronised, SynchroniseError> {
    super::check_row_security(connection).await?;
    let channel = names::parse_channel_name(names::SCIM);
    let older_ids = unfinished_ids_of_owner(connection, &channel, &destination.to_string()).await?;

    // A subject with an unfinished delivery may have changed since the comparison.
    let mut verdicts: HashMap<Uuid, Verdict> = compared.left_alone.iter().map(|id| (*id, Verdict::InSync)).collect();
    if !verdicts.is_empty() {
        for older in OlderDelivery::read(connection, &older_ids).await? {
            verdicts.remove(&older.subject);
        }
    }

    let mut counts = Synchronised::default();
    for source in SubjectSource::ALL {
        let mut after = Uuid::nil();
        loop {
            let mut page = source.read_page(connection, directory, destination, after).await?;
            let Some(last) = page.last() else { break };
            after = last.id();

            let has_read_reference =
                judge_page(connection, directory, destination, source, &page, &mut verdicts).await?;
            let listed = page.len();
            let due = source.due_verdict();
            page.retain(|subject| verdicts.get(&subject.id()) == Some(&due));

            // `serve` deletes nothing for a host's directory. But a wrapper that only records leaves all to `serve`.
            let is_left_to_serve = due == Verdict::Removed
                && has_read_reference
                && !directory.reads_reference_tables()
                && !was_ever_served_from(connection, &channel, DirectoryTables::Host).await?;
            let recorder = if is_left_to_serve { &recorder.for_reference_domain() } else { recorder };
            record_page(connection, recorder, destination, source, &page).await?;

            verdicts.extend(page.iter().map(|subject| (subject.id(), Verdict::Recorded)));
            counts.compared += if source == SubjectSource::Gone { page.len() } else { listed } as u64;
            counts.recorded += page.len() as u64;
            progress(counts);
        }
    }

    // A failure may be the only sign that access remains, so a new delivery replaces it only by its result.
    let is_replaced = |older: &OlderDelivery| match verdicts.get(&older.subject) {
        Some(Verdict::InSync) => true,
        Some(Verdict::Recorded) => !older.has_failed,
        _ => compared.gone.contains(&older.subject),
    };
    let mut replaced = OlderDelivery::read(connection, &older_ids).await?;
    replaced.retain(is_replaced);
    let ids = Vec::from_iter(replaced.iter().map(|older| older.id));
    counts.superseded = cancel_by_ids(connection, &channel, &ids, InFlightPolicy::Leave, Reason::Superseded).await?;

    if is_assigned(connection, destination).await? {
        replaced.retain(|older| !older.is_group && verdicts.get(&older.subject) == Some(&Verdict::InSync));
        let mut users = BTreeSet::from_iter(replaced.iter().map(|older| older.subject));
        // No source lists a leaver whose creation had no answer, because she has neither a link nor a group.
        let unlinked = list_possibly_created(connection, destination).await?;
        users.extend(unlinked.into_iter().filter(|id| !verdicts.contains_key(id)));

        let users = Vec::from_iter(users.into_iter().map(|id| Subject::User(AccountId(id))));
        counts.recorded += record_changed_users(connection, recorder, directory, destination, &users).await?;
    }
    Ok(counts)
}

/// Judges `users` again after their deliveries were cancelled. One may have left or joined since her verdict, and her
/// group's attempt records nothing for a user whose delivery waits. If the process dies just then, the next sync
/// finds her. One transaction for both steps would keep hosts waiting for the ordering keys.
async fn record_changed_users(
    connection: &mut PgConnection,
    recorder: &Recorder,
    directory: &dyn ProvisioningDirectory,
    destination: DestinationId,
    users: &[Subject],
) -> Result<u64, SynchroniseError> {
    let mut recorded = 0;
    for page in users.chunks(PAGE_SIZE as usize) {
        let source = SubjectSource::Accounts;
        let mut verdicts = HashMap::new();
        judge_page(connection, directory, destination, source, page, &mut verdicts).await?;

        let is_due = |user: &Subject| matches!(verdicts.get(&user.id()), Some(Verdict::Differs | Verdict::Removed));
        let due = Vec::from_iter(page.iter().copied().filter(is_due));
        record_page(connection, recorder, destination, source, &due).await?;
        recorded += due.len() as u64;
    }
    Ok(recorded)
}

/// Those of `page` that need a delivery.
pub(super) async fn find_due(
    connection: &mut PgConnection,
    directory: &dyn ProvisioningDirectory,
    destination: DestinationId,
    source: SubjectSource,
    mut page: Vec<Subject>,
) -> Result<Vec<Subject>, sqlx::Error> {
    let mut verdicts = HashMap::new();
    judge_page(connection, directory, destination, source, &page, &mut verdicts).await?;
    page.retain(|subject| verdicts.get(&subject.id()) == Some(&source.due_verdict()));
    Ok(page)
}

/// Adds the verdicts that `page` lacks. Returns whether the directory has looked into the reference tables for them.
async fn judge_page(
    connection: &mut PgConnection,
    directory: &dyn ProvisioningDirectory,
    destination: DestinationId,
    source: SubjectSource,
    page: &[Subject],
    verdicts: &mut HashMap<Uuid, Verdict>,
) -> Result<bool, sqlx::Error> {
    // Only a user's own attempt notes her groups, without which her next leaving or joining could be missed.
    for id in find_unseen_changes(connection, destination, page.iter().map(|subject| subject.id()).collect()).await? {
        if verdicts.get(&id) != Some(&Verdict::Recorded) {
            verdicts.insert(id, source.due_verdict());
        }
    }

    let batches = batches_to_read(page.iter().copied().filter(|subject| !verdicts.contains_key(&subject.id())));
    track(async {
        for batch in batches {
            let states = read_subject_states(connection, directory, destination, &batch).await?;
            verdicts.extend(batch.iter().map(|subject| subject.id()).zip(states.iter().map(Verdict::of)));
        }
        Ok(has_lookup())
    })
    .await
}

async fn record_page(
    connection: &mut PgConnection,
    recorder: &Recorder,
    destination: DestinationId,
    source: SubjectSource,
    subjects: &[Subject],
) -> Result<(), SynchroniseError> {
    // Hosts lock groups in the order of their own ids, so a transaction with two groups could deadlock with a login.
    let batch_size = if source == SubjectSource::Groups { 1 } else { usize::MAX };
    for batch in subjects.chunks(batch_size) {
        let mut transaction = Connection::begin(&mut *connection).await?;
        let event = SynchronisationRequested { destination, subjects: batch.to_vec() };
        let recorded = recorder.record(&mut transaction, &event).await?;
        transaction.commit().await?;
        recorded.committed();
    }
    Ok(())
}

/// A delivery from before the synchronisation.
#[derive(sqlx::FromRow)]
struct OlderDelivery {
    id: Uuid,
    subject: Uuid,
    is_group: bool,
    has_failed: bool,
}

impl OlderDelivery {
    /// Leaves out test messages.
    async fn read(connection: &mut PgConnection, ids: &[Uuid]) -> Result<Vec<Self>, sqlx::Error> {
        sqlx::query_as(
            "select d.id, (d.payload #>> '{subject,id}')::uuid as subject, d.status = 'failed' as has_failed,
                    d.payload #>> '{subject,kind}' = 'group' as is_group
               from postrider.deliveries d
              where d.id = any ($1) and d.payload #>> '{subject,id}' is not null
              order by d.id",
        )
        .bind(ids)
        .persistent(false)
        .fetch_all(connection)
        .await
    }
}

/// Divides `subjects` for [`read_subject_states`]: all users together, and each group alone, because it may be large.
pub(super) fn batches_to_read(subjects: impl Iterator<Item = Subject>) -> Vec<Vec<Subject>> {
    let (users, groups): (Vec<_>, Vec<_>) = subjects.partition(|subject| matches!(subject, Subject::User(_)));
    let groups = groups.into_iter().map(|group| vec![group]);
    std::iter::once(users).filter(|users| !users.is_empty()).chain(groups).collect()
}

/// The demo leaves its accounts in the database, and no destination is meant to have them.
pub(super) fn is_demo_account(content: &DesiredResource) -> bool {
    matches!(content.subject, Subject::User(_)) && content.name().starts_with(names::DEMO_NAME_PREFIX)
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

    /// The verdict of the subjects that get their delivery from this source.
    fn due_verdict(self) -> Verdict {
        if self == Self::Gone { Verdict::Removed } else { Verdict::Differs }
    }

    pub(super) async fn read_page(
        self,
        connection: &mut PgConnection,
        directory: &dyn ProvisioningDirectory,
        destination: DestinationId,
        after: Uuid,
    ) -> Result<Vec<Subject>, sqlx::Error> {
        let is_assigned = self != Self::Gone && is_assigned(connection, destination).await?;
        Ok(match self {
            Self::Gone => list_linked_subjects(connection, destination, after, PAGE_SIZE).await?,
            Self::Accounts if is_assigned => list_members(connection, destination, after, PAGE_SIZE).await?,
            Self::Groups if is_assigned => list_groups(connection, destination, after, PAGE_SIZE).await?,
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
