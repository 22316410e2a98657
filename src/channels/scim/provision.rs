//! Brings a subject's resource at a destination up to date: compares the wanted state with the link and sends the
//! differences. Each attempt runs it once for its subject.
//!
//! The result is the same however an earlier attempt ended. Before a resource is created, it is looked up by its
//! `externalId`, and every write contains everything that differs.

use std::time::Duration;

use postrider_actors::{ErrorKind, Lease, Outcome, QueueError, Reason};
use uuid::Uuid;

use super::backlog::{Pending, has_pending_delivery};
use super::body::SearchFilter;
use super::conflicts::NameHolder;
use super::content::{ACTIVE_ATTRIBUTE, DesiredResource, EXTERNAL_ID_ATTRIBUTE, is_enabled};
use super::destinations::{ChangeMethod, ScimDestination};
use super::links::{RemoteObservation, ResourceLink, has_links};
use super::member_batches::MemberBatches;
use super::method::MethodChoice;
use super::peer::{FoundResource, ScimPeer, SearchError, is_unconfirmed_404};
use super::response::ScimResponse;
use super::revocation::{GIVEN_UP, Target};
use super::subject::Subject;
use super::subject_state::{DesiredAndLink, read_subject_state};
use super::update::Update;
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::ids::DestinationId;
use crate::model::error_kinds::{WAITING_FOR_MEMBERS, WAITING_FOR_NAME};
use crate::queue::Reads;

/// A step's result, or the outcome that ends the attempt early.
pub(super) type StepResult<T> = Result<T, Outcome>;

/// The longest that a group waits for its members. It is then sent without those that are missing, and again when one
/// of them arrives.
const MEMBER_WAIT_TIMEOUT: Duration = Duration::from_secs(600);
/// The bounds of the wait for another delivery.
const DEFERRAL_DELAY_BOUNDS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(30));

/// The operator's settings that an attempt needs.
pub(crate) struct AttemptSettings {
    pub(super) linking_by_name: Vec<DestinationId>,
    pub(super) has_rate_limit: bool,
}

/// The values that an attempt reads before its first request.
pub(super) struct StartingPoint {
    pub(super) destination: ScimDestination,
    pub(super) method: ChangeMethod,
    /// The subject's wanted state and its link, so that they are read only once.
    pub(super) state: DesiredAndLink,
}

/// One attempt at one destination.
pub(super) struct Provisioner<'a> {
    pub(super) directory: &'a dyn ProvisioningDirectory,
    pub(super) reads: &'a Reads,
    pub(super) peer: ScimPeer<'a>,
    pub(super) destination: ScimDestination,
    pub(super) method: MethodChoice,
    /// Whether the operator lets a name alone link an account that the destination has already.
    pub(super) links_by_name: bool,
    /// Whether the operator limits the rate of the destination's attempts.
    pub(super) has_rate_limit: bool,
    /// The host's own id of the delivery's subject, if the delivery is about its removal.
    pub(super) removed_external_id: Option<String>,
    /// The subject whose resource this attempt has created last.
    pub(super) created: Option<Subject>,
    /// The age of the delivery.
    pub(super) age: Duration,
    /// Whether it was attempted before. That attempt may have changed the resource without noting it.
    pub(super) is_retry: bool,
    /// These are stored whatever the attempt's outcome is.
    pub(super) observations: Vec<RemoteObservation>,
    /// Subjects that this attempt has started on. Each is brought up to date only once.
    pub(super) visited: Vec<Subject>,
    /// Those of `visited` that held a name or an address, and that this attempt has finished with.
    pub(super) updated_holders: Vec<Subject>,
    /// Whether a part of the work is done, such as some of a group's members, so that another attempt can go on from
    /// there.
    pub(super) has_progressed: bool,
    /// The change of a group's members that is being sent.
    pub(super) member_sync: Option<MemberBatches>,
    /// The subject's state as it was first read, until it is used.
    pub(super) prefetched_state: Option<DesiredAndLink>,
    /// The resource that a request without a response may have changed.
    pub(super) unconfirmed_write: Option<(Subject, ResourceLink)>,
    /// Whether the destination has an account that it did not have before.
    pub(super) has_arrived: bool,
    /// Whether a conflict may come from an address whose holder cannot be found, and may give it up soon.
    pub(super) may_lack_address: bool,
    /// The remote ids of accounts that the destination has lost.
    pub(super) lost: Vec<String>,
    /// The remote ids of joiners that the group was sent without, because the destination has lost them.
    pub(super) left_out: Vec<String>,
    /// The subjects whose resource this attempt has created or found.
    pub(super) newly_linked: Vec<Subject>,
    /// The remote ids that several accounts were linked to. The memberships of these ids have been marked dirty.
    pub(super) reassigned: Vec<String>,
    /// Whether the account may have been disabled at the destination before this attempt.
    pub(super) may_be_disabled: bool,
    /// Whether the delivery's subject is to lose access, or some of its members are.
    pub(super) is_revocation: bool,
    /// Whether the current request belongs to a revocation, which checks its result by itself.
    pub(super) is_sending_revocation: bool,
}

impl<'a> Provisioner<'a> {
    pub(super) fn new(
        directory: &'a dyn ProvisioningDirectory,
        reads: &'a Reads,
        peer: ScimPeer<'a>,
        lease: &Lease,
        settings: &AttemptSettings,
        StartingPoint { destination, method, state }: StartingPoint,
        removed_external_id: Option<String>,
    ) -> Self {
        let (_, link) = &state;
        let may_be_disabled = link.as_ref().is_some_and(|link| !is_enabled(link));

        Self {
            directory,
            reads,
            peer,
            method: MethodChoice::new(method, destination.patches),
            links_by_name: settings.linking_by_name.contains(&destination.id),
            destination,
            has_rate_limit: settings.has_rate_limit,
            removed_external_id,
            created: None,
            age: lease.age,
            is_retry: lease.attempt > 1,
            prefetched_state: Some(state),
            observations: Vec::new(),
            visited: Vec::new(),
            updated_holders: Vec::new(),
            has_progressed: false,
            unconfirmed_write: None,
            member_sync: None,
            has_arrived: false,
            may_lack_address: false,
            lost: Vec::new(),
            left_out: Vec::new(),
            newly_linked: Vec::new(),
            reassigned: Vec::new(),
            may_be_disabled,
            is_revocation: false,
            is_sending_revocation: false,
        }
    }

    /// Brings the resource of `subject` to its wanted state: creates, updates or deletes it, or does nothing.
    pub(super) async fn reconcile(&mut self, subject: Subject) -> StepResult<()> {
        self.visited.push(subject);
        let mut state = match self.prefetched_state.take() {
            Some(state) => state,
            None => self.read_state(subject).await?,
        };
        let is_state_outdated = Box::pin(self.resolve_shared_ids(subject, &state)).await?;
        if is_state_outdated {
            state = self.read_state(subject).await?;
        }

        let (content, mut link) = state;
        if let Some(dirty_link) = link.take_if(|link| !link.dirty.attributes.is_empty()) {
            let invalidated = link.insert(dirty_link.invalidate_dirty_attributes());
            self.observe(RemoteObservation::Linked(subject, invalidated.clone()));
        }
        // An earlier attempt may have changed the resource without noting it in the link.
        if self.is_retry {
            link = link.map(ResourceLink::invalidate);
        }
        let Some(content) = content else { return self.delete(subject, link).await };

        // A group waits for members that are on their way. Members who left do not stay in it meanwhile.
        let lacks_members =
            self.age < MEMBER_WAIT_TIMEOUT && self.has_pending_delivery(&content.missing, Pending::OnItsWay).await?;
        if lacks_members && link.as_ref().is_none_or(|link| content.only_adds_members(link)) {
            return Err(self.defer(&WAITING_FOR_MEMBERS));
        }

        // An account that arrives finds its groups by `missing`, so that list must be right even if no request follows.
        if let Some(link) = link.as_mut().filter(|link| link.missing != content.missing) {
            link.missing.clone_from(&content.missing);
            self.observe(RemoteObservation::Linked(subject, link.clone()));
        }

        let may_name_lost_member = self.should_await_dirty_members(&content);
        let result = match link {
            Some(link) if content.is_in_sync(&link) => Ok(()),
            Some(link) => Box::pin(self.update_or_restore(content, link)).await,
            None => Box::pin(self.create(content)).await,
        };
        match result {
            Ok(()) | Err(GIVEN_UP) if lacks_members => Err(self.defer(&WAITING_FOR_MEMBERS)),
            Err(GIVEN_UP) => result,
            // The destination may have refused a member whose own delivery is about to restore that user.
            Err(Outcome::Failed { .. }) if may_name_lost_member => Err(self.defer(&WAITING_FOR_MEMBERS)),
            result => result,
        }
    }

    /// Whether a member whom the destination refuses may be restored soon, by her own delivery.
    pub(super) fn should_await_dirty_members(&self, content: &DesiredResource) -> bool {
        content.has_dirty_members && self.age < MEMBER_WAIT_TIMEOUT
    }

    /// Creates the resource, unless the destination has it already.
    async fn create(&mut self, mut content: DesiredResource) -> StepResult<()> {
        let subject = content.subject;
        match self.find_to_adopt(&content).await {
            Ok(Some(found)) => return self.adopt(content, found).await,
            Ok(None) => {}
            // An empty destination may answer 404 to every GET. Only its first resource can show that it is running.
            Err(outcome) if is_unconfirmed_404(outcome) && !self.has_links().await? => {}
            Err(outcome) => return Err(outcome),
        }

        let mut had_conflict = false;
        let response = loop {
            let response = self.peer.create(subject, &content.build_create_body()).await?;
            match response.status() {
                400 if content.has_secondary_emails() => content = content.with_primary_email_only(),
                409 if !had_conflict => {
                    had_conflict = true;
                    let no_link = None;
                    if let Some(found) = self.resolve_conflict(&content, no_link, &response).await? {
                        return self.adopt(content, found).await;
                    }
                }
                _ => break response,
            }
        };
        ensure_success(&response)?;
        self.created = Some(subject);

        let id = match response.resource_id() {
            Some(id) => Some(id),
            None => self.find_to_adopt(&content).await?.map(|found| found.id),
        };
        // Without an id, the resource could be neither changed nor deleted, and a retry could create it twice.
        let id = id.ok_or(Outcome::failed(Reason::Protocol))?;

        let no_etag = None;
        let mut link = content.link_after_update(ResourceLink::with_unknown_content(id, no_etag), response.etag());
        // Some destinations enable each new user.
        if content.is_disabled() && response.body.is_ok_and(|body| body.is_active == Some(true)) {
            link.content.remove(ACTIVE_ATTRIBUTE);
        }
        self.observe_new_link(subject, link.clone());

        // A new group has no members yet.
        if content.is_in_sync(&link) { Ok(()) } else { self.update(&mut Update::new(content, link)).await }
    }

    async fn has_links(&self) -> StepResult<bool> {
        let destination = self.destination.id;
        self.reads
            .with_connection(async |connection| has_links(connection, destination).await)
            .await
            .map_err(read_error_outcome)
    }

    /// Finds a resource that is the subject's own, by its `externalId` or else by its name.
    async fn find_to_adopt(&mut self, content: &DesiredResource) -> StepResult<Option<FoundResource>> {
        let subject = content.subject;
        if !self.peer.quirks().ignores_external_ids {
            match self.peer.find(subject, SearchFilter::new("externalId", content.external_id())).await {
                Ok(found) => return Ok(found),
                Err(SearchError::Failed(outcome)) => return Err(outcome),
                Err(SearchError::Unsupported(_)) => {
                    self.peer.update_quirks(|quirks| quirks.ignores_external_ids = true)
                }
            }
        }
        match self.find_name_holder(content).await? {
            NameHolder::Adoptable(found) => Ok(Some(found)),
            NameHolder::Busy(_) => Err(self.defer(&WAITING_FOR_NAME)),
            NameHolder::Vacated | NameHolder::Itself | NameHolder::Other | NameHolder::Unknown => Ok(None),
        }
    }

    /// Finds the resource that was created for `subject`, whose name may not be known any longer.
    async fn find_by_external_id(&self, subject: Subject) -> StepResult<Option<FoundResource>> {
        let removed_as = self.removed_external_id.clone().filter(|_| self.visited.first() == Some(&subject));
        let external_id = removed_as.unwrap_or_else(|| subject.id().to_string());
        match self.peer.find(subject, SearchFilter::new("externalId", &external_id)).await {
            Err(SearchError::Unsupported(_)) => self.peer.find_in_list(subject, &external_id).await,
            found => Ok(found?),
        }
    }

    /// Links a resource that exists already, and updates it.
    async fn adopt(&mut self, content: DesiredResource, found: FoundResource) -> StepResult<()> {
        let link = ResourceLink::for_adopted_resource(content.subject, found.id, found.etag);
        self.observe_new_link(content.subject, link.clone());
        self.update(&mut Update::new(content, link)).await
    }

    /// Updates a linked resource, or creates it again if the destination has lost it.
    async fn update_or_restore(&mut self, content: DesiredResource, link: ResourceLink) -> StepResult<()> {
        let mut update = Update::new(content, link);
        let result = self.update(&mut update).await;
        if !update.is_gone {
            return result;
        }

        let Update { content, link, .. } = update;
        self.member_sync = None;
        self.observe(RemoteObservation::Gone(content.subject));
        self.lost.extend(matches!(content.subject, Subject::User(_)).then_some(link.remote_id));
        self.create(content).await
    }

    /// Deletes the resource of a subject that the host has removed.
    async fn delete(&mut self, subject: Subject, link: Option<ResourceLink>) -> StepResult<()> {
        let link = match link {
            Some(link) => link,
            // An earlier attempt may have created it without getting a response.
            None => {
                let Some(found) = self.find_by_external_id(subject).await? else { return Ok(()) };
                self.newly_linked.push(subject);
                let external_id = found.external_id.unwrap_or_default();
                ResourceLink::with_unknown_content(found.id, None).with_found(EXTERNAL_ID_ATTRIBUTE, &external_id)
            }
        };

        let target = match subject {
            Subject::User(_) => Target::DeletedUser,
            Subject::Group(_) => Target::DeletedGroup,
        };
        let mut update = Update::new(DesiredResource::for_removed(subject), link);
        Box::pin(self.revoke(&mut update, target)).await?.map_or(Ok(()), Err)
    }

    /// Notes the link of an update as it is now.
    pub(super) fn note_link(&mut self, update: &Update) {
        self.observe(RemoteObservation::Linked(update.content.subject, update.link.clone()));
    }

    fn observe_new_link(&mut self, subject: Subject, link: ResourceLink) {
        self.observe(RemoteObservation::Linked(subject, link));
        self.newly_linked.push(subject);
        self.has_arrived |= matches!(subject, Subject::User(_));
    }

    /// Notes a fact about a subject's resource. It replaces earlier ones about the same subject.
    pub(super) fn observe(&mut self, observation: RemoteObservation) {
        if let RemoteObservation::Linked(subject, _) | RemoteObservation::Gone(subject) = observation {
            self.observations.retain(|earlier| match earlier {
                RemoteObservation::Linked(of, _) | RemoteObservation::Gone(of) => *of != subject,
                RemoteObservation::SupportsPatch(_) => true,
            });
        }
        self.observations.push(observation);
    }

    /// The outcome for a delivery that waits for another one of the destination. It is soon looked at again, and later
    /// more and more seldom.
    pub(super) fn defer(&self, why: &'static ErrorKind) -> Outcome {
        let (min, max) = DEFERRAL_DELAY_BOUNDS;
        Outcome::Deferred { reason: Reason::declared(why), wait: (self.age / 4).clamp(min, max) }
    }

    /// Whether a delivery to this destination about one of `subjects` is being sent or will be.
    pub(super) async fn has_pending_delivery(&self, subjects: &[Uuid], which: Pending) -> StepResult<bool> {
        if subjects.is_empty() {
            return Ok(false);
        }
        self.reads
            .with_own_statements(async |connection| {
                has_pending_delivery(connection, self.destination.id, subjects, which).await
            })
            .await
            .map_err(read_error_outcome)
    }

    /// Reads the wanted state and the link. The connection is released when it returns.
    pub(super) async fn read_state(&self, subject: Subject) -> StepResult<DesiredAndLink> {
        let read = self.reads.with_connection(async |connection| {
            read_subject_state(connection, self.directory, self.destination.id, subject).await
        });
        self.reads.with_visibility_checks(super::REQUIRED_TABLES, read).await.map_err(read_error_outcome)
    }
}

pub(super) fn read_error_outcome(error: QueueError) -> Outcome {
    crate::queue::defer_after_read_error("the account or group", None, &error)
}

pub(super) fn ensure_success(response: &ScimResponse) -> StepResult<()> {
    match response.outcome() {
        Outcome::Succeeded => Ok(()),
        outcome => Err(outcome),
    }
}

pub(super) fn is_gone(response: &ScimResponse) -> bool {
    matches!(response.status(), 404 | 410)
}
