//! Brings a subject's resource at a destination up to date: compares the wanted state with the link and sends the
//! differences. Each attempt runs it once for its subject.
//!
//! The result is the same however an earlier attempt ended. Before a resource is created, it is looked up by its
//! `externalId`, and every write contains everything that differs.

use std::time::{Duration, Instant};

use postrider_actors::{ErrorKind, Outcome, QueueError, Reason};
use uuid::Uuid;

use super::body::{BodyError, BodySelection, ParsedBody, SearchFilter};
use super::conflicts::NameHolder;
use super::content::DesiredResource;
use super::destinations::ScimDestination;
use super::links::{RemoteObservation, ResourceLink, has_links, read_link, resolve_members};
use super::members::MemberSync;
use super::method::MethodChoice;
use super::peer::{FoundResource, ScimPeer, SearchError, is_unconfirmed_404};
use super::response::ScimResponse;
use super::subject::Subject;
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::ids::DestinationId;
use crate::model::error_kinds::{WAITING_FOR_MEMBERS, WAITING_FOR_NAME};
use crate::model::names;
use crate::outbound::Method;
use crate::queue::{Reads, has_unblocked_delivery};

/// A step's result, or the outcome that ends the attempt early.
pub(super) type StepResult<T> = Result<T, Outcome>;

/// The longest that a group waits for its members. It is then sent without those that are missing, and again when one
/// of them arrives.
const MEMBER_WAIT_TIMEOUT: Duration = Duration::from_secs(600);
/// The bounds of the wait for another delivery.
const DEFERRAL_DELAY_BOUNDS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(30));

/// One attempt at one destination.
pub(super) struct Provisioner<'a> {
    pub(super) directory: &'a dyn ProvisioningDirectory,
    pub(super) reads: &'a Reads,
    pub(super) peer: ScimPeer<'a>,
    pub(super) destination: ScimDestination,
    pub(super) method: MethodChoice,
    /// Whether the operator lets a name alone link an account that the destination has already.
    pub(super) links_by_name: bool,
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
    /// Whether a part of the work is done, such as some of a group's members, so that another attempt can go on from there.
    pub(super) has_progressed: bool,
    /// The change of a group's members that is being sent.
    pub(super) member_sync: Option<MemberSync>,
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
}

/// One pass over a resource's attributes and members, with the remedies that it has used up.
struct UpdatePass {
    content: DesiredResource,
    link: ResourceLink,
    /// Whether the link had the resource's content when the pass began.
    was_content_known: bool,
    was_read_again: bool,
    had_conflict: bool,
}

impl UpdatePass {
    fn new(content: DesiredResource, link: ResourceLink) -> Self {
        Self { was_content_known: link.is_content_known(), was_read_again: false, had_conflict: false, content, link }
    }
}

enum AttributeUpdate {
    Done(UpdatePass),
    ResourceGone(UpdatePass),
}

impl Provisioner<'_> {
    /// Brings the resource of `subject` to its wanted state: creates, updates or deletes it, or does nothing.
    pub(super) async fn reconcile(&mut self, subject: Subject) -> StepResult<()> {
        self.visited.push(subject);
        let mut state = match self.prefetched_state.take() {
            Some(state) => state,
            None => self.read_state(subject).await?,
        };
        if Box::pin(self.resolve_shared_ids(subject, &state)).await? {
            state = self.read_state(subject).await?;
        }
        let (content, mut link) = state;
        if let Some(dirty) = link.take_if(|link| !link.dirty.attributes.is_empty()) {
            let invalidated = link.insert(dirty.invalidate_dirty_attributes());
            self.observe(RemoteObservation::Linked(subject, invalidated.clone()));
        }
        if self.is_retry {
            link = link.map(ResourceLink::invalidate);
        }
        let Some(content) = content else {
            let remote_id = match link {
                Some(link) => Some(link.remote_id),
                // An earlier attempt may have created it without getting a response.
                None => self.find_by_external_id(subject).await?.map(|found| found.id),
            };
            return match remote_id {
                Some(remote_id) => self.delete(subject, &remote_id).await,
                None => Ok(()),
            };
        };
        // A group waits for members that are on their way. Members who left do not stay in it meanwhile.
        let lacks_members = self.age < MEMBER_WAIT_TIMEOUT && self.has_pending_delivery(&content.missing).await?;
        if lacks_members && link.as_ref().is_none_or(|link| content.only_adds_members(link)) {
            return Err(self.defer(&WAITING_FOR_MEMBERS));
        }
        // An account that arrives finds its groups by this list, so it must be right even if no request follows.
        if let Some(link) = link.as_mut().filter(|link| link.missing != content.missing) {
            link.missing.clone_from(&content.missing);
            self.observe(RemoteObservation::Linked(subject, link.clone()));
        }
        let may_name_lost_member = self.should_await_dirty_members(&content);
        let result = match link {
            Some(link) if content.is_in_sync(&link) => Ok(()),
            Some(link) => self.update(content, link, true).await,
            None => self.create(content).await,
        };
        match result {
            Ok(()) if lacks_members => Err(self.defer(&WAITING_FOR_MEMBERS)),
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
                    if let Some(found) = self.resolve_conflict(&content, None, &response).await? {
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
        // Without an id it could be neither changed nor deleted. Another attempt could create it twice.
        let id = id.ok_or(Outcome::failed(Reason::Protocol))?;
        let link = content.link_after_update(ResourceLink::with_unknown_content(id, None), response.etag());
        self.observe_new_link(subject, link.clone());
        // A new group has no members yet.
        if content.is_in_sync(&link) { Ok(()) } else { self.update(content, link, false).await }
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
            NameHolder::Vacated | NameHolder::Itself | NameHolder::Other => Ok(None),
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
        self.update(content, link, false).await
    }

    /// Updates a resource. `may_create` says that the resource was linked: if the destination has deleted it, it is
    /// created again.
    async fn update(&mut self, content: DesiredResource, link: ResourceLink, may_create: bool) -> StepResult<()> {
        let mut pass = UpdatePass::new(content, link);
        // The method switches only once, so there are at most two passes.
        let result = loop {
            pass = match self.update_attributes(pass, may_create).await? {
                AttributeUpdate::Done(pass) => pass,
                AttributeUpdate::ResourceGone(pass) => return self.recreate(pass.content, pass.link).await,
            };
            let result = self.update_members(&mut pass).await;
            let Some(refusal) = self.find_method_refusal(&pass, result).await? else { break result };
            self.method.switch(refusal);
            pass = UpdatePass::new(pass.content, pass.link.invalidate());
        };
        let is_there = result.map_err(|outcome| self.method.prefer_first_refusal(outcome))?;
        self.confirm_method(pass.content.subject);
        match is_there {
            true => Ok(()),
            false if may_create => self.recreate(pass.content, pass.link).await,
            false => Err(Outcome::failed(Reason::NoTarget)),
        }
    }

    /// Sends the attributes until the destination takes them, and tries each remedy once.
    async fn update_attributes(&mut self, mut pass: UpdatePass, may_create: bool) -> StepResult<AttributeUpdate> {
        let subject = pass.content.subject;
        let is_patch_trial = self.begin_patch_trial(subject).await;
        while let Some(response) = self.write_attributes(&pass.content, &pass.link).await? {
            let outcome = response.outcome();
            match response.status() {
                404 | 410 if may_create && !self.method.has_switched_for_member() => {
                    return Ok(AttributeUpdate::ResourceGone(pass));
                }
                412 if !pass.was_read_again => {
                    pass.was_read_again = true;
                    pass.link = self.read_again(subject, pass.link).await?;
                }
                412 => return Err(Outcome::retry(Reason::Code(response.status))),
                // A value that the PATCH refers to may be gone, so send all attributes.
                400 if pass.link.is_content_known() && self.method.is_patch() => pass.link = pass.link.invalidate(),
                status if is_patch_trial && self.method.ends_patch_trial(status, self.is_retry) => {
                    self.method.switch(outcome);
                }
                400 if pass.content.has_secondary_emails() => pass.content = pass.content.with_primary_email_only(),
                // Some destinations demand more of the members in a PUT.
                400 if !pass.content.members.is_empty() && self.method.may_switch() => self.method.switch(outcome),
                409 if !pass.had_conflict => {
                    pass.had_conflict = true;
                    self.resolve_conflict(&pass.content, Some(&pass.link), &response).await?;
                    pass.link = pass.link.invalidate_with_etag(None);
                }
                _ if outcome == Outcome::Succeeded => {
                    pass.link = if self.method.is_patch() {
                        pass.content.link_after_update(pass.link, response.etag())
                    } else {
                        pass.content.link_after_replace(pass.link.remote_id, response.etag())
                    };
                    self.observe(RemoteObservation::Linked(subject, pass.link.clone()));
                    break;
                }
                // PUT is the usual method here, so its refusal says more than that of the trial.
                _ if is_patch_trial => return Err(outcome),
                _ => return Err(self.method.prefer_first_refusal(outcome)),
            }
        }
        Ok(AttributeUpdate::Done(pass))
    }

    /// Reads the version of a resource that another client has changed in an unknown way. With the returned link, the
    /// next request sends all attributes that Postrider manages.
    async fn read_again(&mut self, subject: Subject, link: ResourceLink) -> StepResult<ResourceLink> {
        self.observe(RemoteObservation::Linked(subject, link.clone().invalidate_with_etag(None)));
        let current = self.peer.read(subject, &link.remote_id, BodySelection::Nothing).await?;
        if !is_gone(&current) {
            ensure_success(&current)?;
        }
        self.may_be_disabled |= current.body.as_ref().is_ok_and(|remote| remote.is_disabled);
        Ok(link.invalidate_with_etag(current.etag()))
    }

    /// Sends a group's members, unless a PUT has carried them. Returns false if the destination finds no such group.
    async fn update_members(&mut self, pass: &mut UpdatePass) -> StepResult<bool> {
        let result = if matches!(pass.content.subject, Subject::Group(_)) && self.method.is_patch() {
            let is_certain = pass.was_content_known && !pass.was_read_again;
            self.reconcile_members(&pass.content, &mut pass.link, is_certain, pass.was_read_again).await
        } else {
            Ok(true)
        };
        self.save_member_progress(Some(&mut pass.link));
        result
    }

    /// The reason to try the other method after this `result` of [`Self::update_members`], if there is one.
    async fn find_method_refusal(&self, pass: &UpdatePass, result: StepResult<bool>) -> StepResult<Option<Outcome>> {
        match result {
            Ok(false) if self.method.may_switch() => {
                let group = self.fetch_resource(pass.content.subject, &pass.link.remote_id).await?;
                Ok(group.map(|_| Outcome::failed(Reason::NoTarget)))
            }
            Err(outcome) if self.method.should_switch_after(outcome) => Ok(Some(outcome)),
            _ => Ok(None),
        }
    }

    /// Creates a resource that the destination has lost.
    async fn recreate(&mut self, content: DesiredResource, link: ResourceLink) -> StepResult<()> {
        self.observe(RemoteObservation::Gone(content.subject));
        self.lost.extend(matches!(content.subject, Subject::User(_)).then_some(link.remote_id));
        Box::pin(self.create(content)).await
    }

    /// Sends the attributes that differ. If the destination refuses the method for a resource that it has, the other
    /// method is tried once. `None` if no attribute differs.
    pub(super) async fn write_attributes(
        &mut self,
        content: &DesiredResource,
        link: &ResourceLink,
    ) -> StepResult<Option<ScimResponse>> {
        let Some(response) = self.write_once(content, link).await? else { return Ok(None) };
        let is_refused = match response.status() {
            405 | 501 => self.method.may_switch(),
            404 => self.method.may_switch() && self.fetch_resource(content.subject, &link.remote_id).await?.is_some(),
            _ => false,
        };
        if !is_refused {
            return Ok(Some(response));
        }
        self.method.switch(response.outcome());
        self.write_once(content, link).await
    }

    /// Uses PATCH if the destination supports it, so that attributes of other clients are kept.
    async fn write_once(&mut self, content: &DesiredResource, link: &ResourceLink) -> StepResult<Option<ScimResponse>> {
        self.discover_method().await?;
        let (method, body) = match self.method.is_patch() {
            true => match content.build_patch_body(link) {
                Some(patch) => (Method::PATCH, patch.to_string()),
                None => return Ok(None),
            },
            false => (Method::PUT, content.build_put_body(&link.remote_id)),
        };
        self.send_change(method, content.subject, link, link.etag.as_deref(), body).await.map(Some)
    }

    /// Sends a change of a resource.
    pub(super) async fn send_change(
        &mut self,
        method: Method,
        subject: Subject,
        link: &ResourceLink,
        etag: Option<&str>,
        body: String,
    ) -> StepResult<ScimResponse> {
        self.unconfirmed_write = Some((subject, link.clone()));
        let response = self.peer.write(method, subject, &link.remote_id, etag, body).await?;
        // An error of the server, or of a proxy before it, does not say whether the change was made.
        if response.status() < 500 {
            self.unconfirmed_write = None;
        }
        Ok(response)
    }

    async fn delete(&mut self, subject: Subject, remote_id: &str) -> StepResult<()> {
        let response = self.peer.delete(subject, remote_id).await?;
        // A destination without DELETE may answer 404 too. Others only disable accounts that are deleted.
        let is_gone = match response.status() {
            404 => self.fetch_resource(subject, remote_id).await?.is_none_or(|remote| remote.is_disabled),
            status => status == 410,
        };
        if !is_gone {
            ensure_success(&response)?;
        }
        self.observe(RemoteObservation::Gone(subject));
        Ok(())
    }

    /// Reads a resource by its id. `None` if the destination does not have it any longer.
    async fn fetch_resource(&self, subject: Subject, id: &str) -> StepResult<Option<ParsedBody>> {
        let response = self.peer.read(subject, id, BodySelection::Nothing).await?;
        match response.outcome() {
            Outcome::Succeeded => {
                let body = response.body.map_err(BodyError::outcome)?;
                let is_it = body.resource.id.as_ref().is_some_and(|theirs| theirs.eq_ignore_ascii_case(id));
                Ok(is_it.then_some(body))
            }
            outcome @ Outcome::Retry { .. } => Err(outcome),
            _ => Ok(None),
        }
    }

    /// Asks the destination for its method, unless one is known.
    async fn discover_method(&mut self) -> StepResult<()> {
        if self.method.is_known() {
            return Ok(());
        }
        if !self.peer.quirks().is_patch_undeclared() {
            if let Some(patches) = self.peer.declares_patch().await? {
                self.method.start_with(patches);
                self.observe_patch_support(patches);
                return Ok(());
            }
            self.peer.update_quirks(|quirks| quirks.undeclared_at = Some(Instant::now()));
        }
        // A guess for this attempt. It is not stored, because the declaration may only be missing for now.
        self.method.start_with(false);
        Ok(())
    }

    /// Chooses PATCH for a user although PUT is stored, if the destination declares PATCH and has not refused it for a
    /// user. Returns whether it did.
    async fn begin_patch_trial(&mut self, subject: Subject) -> bool {
        if !self.method.may_try_patch() || matches!(subject, Subject::Group(_)) {
            return false;
        }
        if self.peer.quirks().patches_users.is_none() {
            // The stored method works without this response.
            let Ok(declared) = self.peer.declares_patch().await else { return false };
            self.peer.update_quirks(|quirks| quirks.patches_users = Some(declared == Some(true)));
        }
        self.method.start_with(self.peer.quirks().patches_users == Some(true));
        self.method.is_patch()
    }

    /// Keeps a switch of the method for later attempts, now that it has worked for `subject`.
    fn confirm_method(&mut self, subject: Subject) {
        let Some(patches) = self.method.confirm() else { return };
        self.observe_patch_support(patches);
        if let Subject::User(_) = subject {
            self.peer.update_quirks(|quirks| quirks.patches_users = Some(patches));
        }
    }

    fn observe_patch_support(&mut self, patches: bool) {
        self.observations.retain(|earlier| !matches!(earlier, RemoteObservation::SupportsPatch(_)));
        self.observations.push(RemoteObservation::SupportsPatch(patches));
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
    pub(super) async fn has_pending_delivery(&self, subjects: &[Uuid]) -> StepResult<bool> {
        if subjects.is_empty() {
            return Ok(false);
        }
        let subjects: Vec<String> = subjects.iter().map(Uuid::to_string).collect();
        let channel = names::parse_channel_name(names::SCIM);
        let owner = self.destination.id.to_string();
        self.reads
            .with_connection(async |connection| has_unblocked_delivery(connection, &channel, &owner, &subjects).await)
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

/// The wanted state of a subject at a destination, and the link with its last known state.
pub(super) type DesiredAndLink = (Option<DesiredResource>, Option<ResourceLink>);

/// Reads the wanted state and the link.
pub(super) async fn read_subject_state(
    connection: &mut sqlx::PgConnection,
    directory: &dyn ProvisioningDirectory,
    destination: DestinationId,
    subject: Subject,
) -> Result<DesiredAndLink, sqlx::Error> {
    let content = match subject {
        Subject::User(account) => match directory.user(connection, destination, account).await? {
            Some(user) => {
                let others = directory.user_attributes(connection, destination, account).await?;
                Some(DesiredResource::from_user(subject, user, others))
            }
            None => None,
        },
        Subject::Group(group) => match directory.group(connection, destination, group).await? {
            Some(group) => {
                let members = resolve_members(connection, destination, &group.members).await?;
                Some(DesiredResource::from_group(subject, group.name, members))
            }
            None => None,
        },
    };
    let content = match content {
        Some(content) => Some(content.with_external_id(directory.external_id(connection, subject.id()).await?)),
        None => None,
    };
    Ok((content, read_link(connection, destination, subject).await?))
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
