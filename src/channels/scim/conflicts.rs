//! Finds out who holds a name or an address that another resource needs, and frees it.
//!
//! Each request sends the state at its time, and accounts are sent side by side. So a name that passes from one subject
//! to another may be requested for the new one while the old one still has it at the destination. Many
//! destinations keep addresses unique too.
//!
//! If such a destination cannot search by `emails.value`, the holder stays unknown, and the delivery fails after a few
//! retries.

use std::time::Duration;

use postrider_actors::Outcome;
use sqlx::PgConnection;
use uuid::Uuid;

use super::assignment::standing::find_unseen_changes;
use super::backlog::Pending;
use super::body::SearchFilter;
use super::content::{DesiredResource, Ownership};
use super::links::subjects_by_remote_id;
use super::member_list::{MemberListStatus, read_all_members};
use super::open_link::OpenLink;
use super::paging::ListError;
use super::peer::{FoundResource, SearchError};
use super::plan::GIVEN_UP;
use super::provision::{Change, Provisioner, StepResult, read_error_outcome};
use super::subject::Subject;
use crate::identity::directory::ProvisioningDirectory;
use crate::model::directory::DirectoryTables;
use crate::model::error_kinds::WAITING_FOR_NAME;
use crate::queue::was_ever_served_from;

/// After this age, a subject that waits for a name gives up its own, in case others wait for that one in a circle. The
/// update fails instead if the holder wants the same name and the subject has no placeholder yet.
const RENAME_DEADLOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Clocks differ, so a creation at the destination may seem to precede its POST by so many seconds.
const MAX_CLOCK_SKEW: i64 = 5;

/// A value that a destination may allow only one resource to have.
#[derive(Clone, Copy)]
enum UniqueAttribute {
    Name,
    Address,
}

impl UniqueAttribute {
    const fn attribute(self, subject: Subject) -> &'static str {
        match self {
            Self::Name => subject.name_attribute(),
            Self::Address => "emails",
        }
    }

    /// Whether both subjects want the same value, so that waiting will not free it. This can be wrong if a destination
    /// tells `Ada` from `ada`, or does not store the shared address. A delivery can then fail with 409, and needs a
    /// retry.
    fn is_wanted_by_both(self, one: &DesiredResource, other: &DesiredResource) -> bool {
        let is_same = |one: &str, other: &str| one.to_lowercase() == other.to_lowercase();
        match self {
            Self::Name => is_same(one.name(), other.name()),
            Self::Address => one.addresses().any(|address| other.addresses().any(|theirs| is_same(address, theirs))),
        }
    }

    /// Replaces this value in `content` by one that is made of the subject's id.
    fn with_placeholder(self, content: DesiredResource) -> DesiredResource {
        let id = content.subject.id().to_string();
        match self {
            Self::Name => content.with_name(id),
            Self::Address => content.with_temporary_address(),
        }
    }
}

/// The holder of a name or address that another resource needs.
pub(super) enum NameHolder {
    /// A resource that is linked to no subject, and that the subject may adopt.
    Adoptable(FoundResource),
    /// Another subject, whose resource was out of date. It has been renamed or deleted, so the name is free now.
    Vacated,
    /// Another subject, which a delivery of its own will rename or delete.
    Busy(Subject),
    /// The subject's own resource.
    Itself,
    /// A resource that keeps the name.
    Other,
    /// The destination cannot search by name.
    Unknown,
}

impl Provisioner<'_> {
    /// Finds the cause of a 409 in the name or the addresses, and removes it if it can. Returns a resource
    /// to adopt, or `None` if the request is worth repeating once. `link` is the index of the resource's, if it exists.
    pub(super) async fn resolve_conflict(
        &mut self,
        content: &DesiredResource,
        link: Option<usize>,
        refusal: Outcome,
    ) -> StepResult<Option<FoundResource>> {
        let busy = match (self.find_name_holder(content).await?, link) {
            (NameHolder::Adoptable(found), None) => return Ok(Some(found)),
            (NameHolder::Busy(holder), _) => Some((UniqueAttribute::Name, holder)),
            (NameHolder::Vacated, _) | (NameHolder::Itself, Some(_)) => {
                self.free_addresses(content).await?.map(|holder| (UniqueAttribute::Address, holder))
            }
            // The holder may be the result of an earlier attempt whose response was lost. If the list is too slow or
            // keeps failing, a real conflict is retried until the delivery expires.
            (NameHolder::Unknown, None)
                if self.peer.quirks().ignores_external_ids && self.read_unanswered_posts(content).await?.is_some() =>
            {
                return match self.peer.find_in_list(content.subject, content.external_id()).await {
                    Ok(None) | Err(Outcome::Failed { .. }) => Err(refusal),
                    found_or_retry => found_or_retry,
                };
            }
            (NameHolder::Adoptable(_) | NameHolder::Itself | NameHolder::Other | NameHolder::Unknown, _) => {
                return Err(refusal);
            }
        };
        match (busy, link) {
            (None, _) => Ok(None),
            (Some((unique, holder)), Some(link)) => {
                let can_wait = self.prepare_wait_for_holder(unique, content, link, holder).await?;
                Err(if can_wait { self.defer(&WAITING_FOR_NAME) } else { refusal })
            }
            (Some(_), None) => Err(self.defer(&WAITING_FOR_NAME)),
        }
    }

    /// Brings the holders of `content`'s addresses up to date. Returns the first whose own delivery will do that.
    async fn free_addresses(&mut self, content: &DesiredResource) -> StepResult<Option<Subject>> {
        for address in content.addresses() {
            match self.peer.find(content.subject, SearchFilter::new("emails.value", address)).await {
                Ok(Some(found)) => {
                    if let NameHolder::Busy(holder) =
                        self.resolve_holder(UniqueAttribute::Address, content, found).await?
                    {
                        return Ok(Some(holder));
                    }
                }
                Ok(None) => {}
                Err(SearchError::Unsupported(_)) => {
                    self.may_lack_address = true;
                    break;
                }
                Err(SearchError::Failed(outcome)) => return Err(outcome),
            }
        }
        Ok(None)
    }

    /// Finds the holder of `content`'s name at the destination.
    pub(super) async fn find_name_holder(&mut self, content: &DesiredResource) -> StepResult<NameHolder> {
        let subject = content.subject;
        let preferred = Some(content.external_id());
        match self
            .peer
            .find(subject, SearchFilter { attribute: subject.name_attribute(), value: content.name(), preferred })
            .await
        {
            Err(SearchError::Unsupported(_)) => Ok(NameHolder::Unknown),
            // Another delivery may have deleted or renamed the holder since the name was refused.
            Ok(None) => Ok(NameHolder::Vacated),
            Err(SearchError::Failed(outcome)) => Err(outcome),
            Ok(Some(found)) => self.resolve_holder(UniqueAttribute::Name, content, found).await,
        }
    }

    /// Finds out who owns the resource `found`, which holds a unique value that `content` needs.
    async fn resolve_holder(
        &mut self,
        unique: UniqueAttribute,
        content: &DesiredResource,
        found: FoundResource,
    ) -> StepResult<NameHolder> {
        let subject = content.subject;
        let reading = self.reads.with_connection(async |connection| {
            subjects_by_remote_id(connection, self.destination.id, subject.kind(), &[found.id.as_str()]).await
        });
        let owner_by_link = reading.await.map_err(read_error_outcome)?.into_values().flatten().next();

        // The link of a resource that was created a moment ago may not be written yet.
        let owner_by_external_id = match found.external_id.as_deref() {
            Some(external_id) if owner_by_link.is_none() => {
                let reading = self.reads.with_connection(async |connection| {
                    subject_by_external_id(connection, self.directory, content, external_id).await
                });
                reading.await.map_err(read_error_outcome)?
            }
            _ => None,
        };
        let owner_by_external_id = owner_by_external_id.filter(|owner| *owner != subject);

        match owner_by_link.or(owner_by_external_id) {
            Some(owner) if owner == subject => Ok(NameHolder::Itself),
            // This attempt has finished with the holder. The repeated request shows whether it is still in the way.
            Some(owner) if self.updated_holders.contains(&owner) => Ok(NameHolder::Vacated),
            // This attempt is still working on the holder. If that gives the value up, they wait in a circle.
            Some(owner) if self.visited.contains(&owner) => {
                let (wanted, _) = self.read_state(owner).await?;
                if !wanted.is_some_and(|theirs| unique.is_wanted_by_both(content, &theirs)) {
                    self.write_placeholder(unique, owner).await?;
                }
                Ok(NameHolder::Vacated)
            }
            Some(owner) if self.has_pending_delivery(&[owner.id()], Pending::Any).await? => Ok(NameHolder::Busy(owner)),
            Some(owner) if owner_by_link.is_some() => self.update_holder(unique, content, owner).await,
            // A deletion may have ended after the search was answered, so the name is worth another try.
            Some(_) => Ok(NameHolder::Vacated),
            None if self.can_adopt(content, &found).await? => Ok(NameHolder::Adoptable(found)),
            None => Ok(NameHolder::Other),
        }
    }

    /// Brings a holder up to date that no delivery is about to. `content` needs its `unique` value.
    async fn update_holder(
        &mut self,
        unique: UniqueAttribute,
        content: &DesiredResource,
        holder: Subject,
    ) -> StepResult<NameHolder> {
        let state = self.read_state(holder).await?;
        if state.0.is_none() && self.may_be_in_other_tables().await? {
            return Ok(NameHolder::Other);
        }
        // Only her own attempt notes her groups. If this one enabled her, her next leaving could be missed.
        if self.is_assigned && self.has_unseen_change(holder).await? {
            return Ok(NameHolder::Busy(holder));
        }

        // An excluded holder does not get its new name or address, so it gives up the old one for a placeholder.
        let (wanted, _) = &state;
        let needs_placeholder =
            wanted.as_ref().is_some_and(|theirs| theirs.is_excluded && !unique.is_wanted_by_both(content, theirs));
        match Box::pin(self.reconcile(holder, state)).await {
            // The holder's own delivery has reported that access remains.
            Ok(()) | Err(GIVEN_UP) => {
                if needs_placeholder {
                    self.write_placeholder(unique, holder).await?;
                }
                self.updated_holders.push(holder);
                Ok(NameHolder::Vacated)
            }
            Err(outcome) => Err(outcome),
        }
    }

    async fn has_unseen_change(&self, subject: Subject) -> StepResult<bool> {
        let reading = self.reads.with_own_statements(async |connection| {
            find_unseen_changes(connection, self.destination.id, vec![subject.id()]).await
        });
        Ok(!reading.await.map_err(read_error_outcome)?.is_empty())
    }

    /// Whether a process with another directory has served the channel. That directory's accounts look deleted here.
    async fn may_be_in_other_tables(&self) -> StepResult<bool> {
        let other =
            if self.directory.reads_reference_tables() { DirectoryTables::Host } else { DirectoryTables::Reference };
        let channel = &self.lease.delivery.channel;
        let reading =
            self.reads.with_own_statements(async |connection| was_ever_served_from(connection, channel, other).await);
        reading.await.map_err(read_error_outcome)
    }

    /// Whether a resource with the subject's name is the subject's own, or the result of an earlier creation.
    async fn can_adopt(&mut self, content: &DesiredResource, found: &FoundResource) -> StepResult<bool> {
        let theirs = found.external_id.as_deref();
        let shares_name = found.is_one_of_several;

        // A destination that shows no externalId hides the result of a creation whose response was lost.
        let mut is_own = content.ownership(theirs, &found.emails, shares_name, self.links_by_name()) == Ownership::Own;
        if theirs.is_none() && !shares_name {
            if self.created == Some(content.subject) {
                return Ok(true);
            }
            let first_post = self.read_unanswered_posts(content).await?.map(|posts| posts.first_at);
            let is_new =
                first_post.zip(found.created).is_some_and(|(sent, made)| made.timestamp() >= sent - MAX_CLOCK_SKEW);
            is_own |= is_new && found.emails.is_empty();
        }
        if !is_own || theirs.is_some() || matches!(content.subject, Subject::User(_)) {
            return Ok(is_own);
        }

        // A name proves little about a group, so one with foreign members needs a takeover.
        match read_all_members(&self.peer, &found.id).await {
            Ok((status, members, _)) => {
                Ok(status != MemberListStatus::Refused && members.without(&content.members).is_empty())
            }
            Err(ListError::Request(retry @ Outcome::Retry { .. })) => Err(retry),
            Err(_) => Ok(false),
        }
    }

    /// Returns whether to wait for `holder` to free the value that `content` needs. If `holder` waits in turn for the
    /// one that the resource still has, the resource takes a temporary one.
    async fn prepare_wait_for_holder(
        &mut self,
        unique: UniqueAttribute,
        content: &DesiredResource,
        link: usize,
        holder: Subject,
    ) -> StepResult<bool> {
        let attribute = unique.attribute(content.subject);
        let (wanted, _) = self.read_state(holder).await?;
        let known = &self.links[link].known;
        if known.has(&unique.with_placeholder(content.clone()), attribute) {
            return Ok(true);
        }

        let in_turn = wanted.as_ref().is_some_and(|theirs| known.has(theirs, attribute));
        let has_waited_long = self.lease.age > RENAME_DEADLOCK_TIMEOUT;
        if !in_turn && wanted.is_some_and(|theirs| unique.is_wanted_by_both(content, &theirs)) {
            // Fail after `RENAME_DEADLOCK_TIMEOUT`, because the holder may be waiting for another value of this
            // subject.
            return Ok(!has_waited_long);
        }

        if in_turn || has_waited_long {
            self.write_placeholder(unique, content.subject).await?;
        }
        Ok(true)
    }

    /// Gives a subject a temporary name or address. This breaks a circle: the subject is already on its way to a new
    /// one, which another subject holds.
    async fn write_placeholder(&mut self, unique: UniqueAttribute, subject: Subject) -> StepResult<()> {
        let is_open = |open: &OpenLink| open.known.subject() == subject && !open.known.is_gone();
        let link = self.links.iter().position(is_open);
        let ((Some(content), _), Some(link)) = (self.read_state(subject).await?, link) else { return Ok(()) };

        let desired = unique.with_placeholder(content);
        let mut change = Change::new(&desired, link);
        change.tried.only = Some(unique.attribute(subject));
        Box::pin(self.converge(&mut change)).await
    }
}

/// The subject of the same kind as `content` that an `externalId` would stand for.
pub(super) async fn subject_by_external_id(
    connection: &mut PgConnection,
    directory: &dyn ProvisioningDirectory,
    content: &DesiredResource,
    external_id: &str,
) -> Result<Option<Subject>, sqlx::Error> {
    let subject = content.subject;
    if content.external_id() == subject.id().to_string() {
        return Ok(Uuid::try_parse(external_id).ok().map(|id| Subject::from_kind(subject.kind(), id)));
    }
    Ok(directory.ids_of(connection, external_id).await?.map(|(account, group)| match subject {
        Subject::User(_) => Subject::User(account),
        Subject::Group(_) => Subject::Group(group),
    }))
}
