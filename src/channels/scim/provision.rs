//! Brings a subject's resource at a destination up to date: links it, and then takes the [planner's](super::plan) steps
//! until none is left. Each attempt runs it once for its subject.

use std::time::Duration;

use postrider_actors::{ErrorKind, Lease, Outcome, QueueError, Reason};
use tokio::time::Instant;
use uuid::Uuid;

use super::backlog::{Pending, has_pending_delivery};
use super::content::DesiredResource;
use super::destinations::{ChangeMethod, ScimDestination};
use super::group_refresh::FollowUp;
use super::known::Known;
use super::open_link::OpenLink;
use super::peer::ScimPeer;
use super::plan::{self, GIVEN_UP, Situation, Step};
use super::quirks::DestinationQuirks;
use super::request::{Answer, Purpose, Reply};
use super::response::ScimResponse;
use super::subject::Subject;
use super::subject_state::{DesiredAndLink, read_subject_state};
use super::tried::Tried;
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::ids::DestinationId;
use crate::model::error_kinds::WAITING_FOR_MEMBERS;
use crate::outbound::set_last_code;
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
    /// Whether the destination gets only its [assigned](super::assignment) groups.
    pub(super) is_assigned: bool,
    /// The subject's wanted state and its link, so that they are read only once.
    pub(super) state: DesiredAndLink,
}

/// One attempt at one destination.
pub(super) struct Provisioner<'a> {
    pub(super) directory: &'a dyn ProvisioningDirectory,
    pub(super) reads: &'a Reads,
    pub(super) lease: &'a Lease,
    pub(super) settings: &'a AttemptSettings,
    pub(super) peer: ScimPeer<'a>,
    pub(super) destination: ScimDestination,
    pub(super) method: ChangeMethod,
    pub(super) is_assigned: bool,
    /// See [`DestinationQuirks::declared_patch`].
    pub(super) declared_patch: Option<Option<bool>>,
    pub(super) clock: Clock,
    /// The host's own id of the delivery's subject, if the delivery is about its removal.
    pub(super) removed_external_id: Option<String>,
    /// The links of the subject and of the holders of its name. They are stored whatever the attempt's outcome is.
    pub(super) links: Vec<OpenLink>,
    pub(super) follow_up: FollowUp,
    /// The subject whose resource this attempt has created last.
    pub(super) created: Option<Subject>,
    /// Subjects that this attempt has started on. Each is brought up to date only once.
    pub(super) visited: Vec<Subject>,
    /// Those of `visited` that held a name or an address, and that this attempt has finished with.
    pub(super) updated_holders: Vec<Subject>,
    /// Whether a part of the work is done, such as some of a group's members, so that another attempt can go on from
    /// there.
    pub(super) has_progressed: bool,
    /// Whether a conflict may come from an address whose holder cannot be found, and may give it up soon.
    pub(super) may_lack_address: bool,
}

/// The change of one linked resource.
pub(super) struct Change<'a> {
    pub(super) desired: &'a DesiredResource,
    /// The index in [`Provisioner::links`].
    pub(super) link: usize,
    pub(super) tried: Tried,
}

impl<'a> Change<'a> {
    pub(super) fn new(desired: &'a DesiredResource, link: usize) -> Self {
        Self { desired, link, tried: Tried::default() }
    }
}

/// The database's time in seconds, counted on from the last statement that has returned it.
pub(super) struct Clock(i64, Instant);

impl Clock {
    pub(super) fn at(seconds: i64) -> Self {
        Self(seconds, Instant::now())
    }

    pub(super) fn now(&self) -> i64 {
        self.0.saturating_add_unsigned(self.1.elapsed().as_secs())
    }
}

impl<'a> Provisioner<'a> {
    pub(super) fn new(
        directory: &'a dyn ProvisioningDirectory,
        reads: &'a Reads,
        peer: ScimPeer<'a>,
        lease: &'a Lease,
        settings: &'a AttemptSettings,
        (destination, method, is_assigned): (ScimDestination, ChangeMethod, bool),
        removed_external_id: Option<String>,
    ) -> Self {
        let declared_patch = match destination.patches {
            Some(true) => Some(Some(true)),
            // A destination may have got PATCH since, so it is asked again when its quirks have ended.
            Some(false) => peer.quirks().declared_patch,
            None => peer.quirks().declared_patch.filter(Option::is_none),
        };

        Self {
            directory,
            reads,
            lease,
            settings,
            peer,
            destination,
            method,
            is_assigned,
            declared_patch,
            clock: Clock::at(0),
            removed_external_id,
            links: Vec::new(),
            follow_up: FollowUp::default(),
            created: None,
            visited: Vec::new(),
            updated_holders: Vec::new(),
            has_progressed: false,
            may_lack_address: false,
        }
    }

    /// Brings the resource of `subject` to its wanted state: creates, updates or deletes it, or does nothing.
    pub(super) async fn reconcile(&mut self, subject: Subject, mut state: DesiredAndLink) -> StepResult<()> {
        self.visited.push(subject);
        if Box::pin(self.resolve_shared_members(&state)).await? {
            state = self.read_state(subject).await?;
        }

        let (content, link) = state;
        let desired = &content.unwrap_or_else(|| DesiredResource::for_removed(subject));
        let mut change = None;
        if let Some(link) = link {
            let opened = change.insert(Change::new(desired, self.open_stored_link(&link, desired).await?));
            if !Box::pin(self.prove_link(opened, &link)).await? {
                change = None;
            } else if self.visited.len() == 1 {
                // The link of a name's holder keeps its marks for a delivery of its own.
                self.links[opened.link].attribute_marks = link.dirty.attributes.len();
            }
        }

        // A group waits for members that are on their way. Members who left do not stay in it meanwhile.
        let may_wait = self.lease.age < MEMBER_WAIT_TIMEOUT;
        let lacks_members = may_wait && self.has_pending_delivery(&desired.missing, Pending::OnItsWay).await?;
        let only_adds_members = |known: &Known| known.keeps_access().is_empty() && known.differing(desired).is_empty();
        if lacks_members && change.as_ref().is_none_or(|change| only_adds_members(self.known(change))) {
            return Err(self.defer(&WAITING_FOR_MEMBERS));
        }

        match Box::pin(self.link_and_converge(desired, change)).await {
            Ok(()) | Err(GIVEN_UP) if lacks_members => Err(self.defer(&WAITING_FOR_MEMBERS)),
            result => result,
        }
    }

    /// Changes the linked resource. If there is none, or the destination has lost it, finds or creates one first.
    async fn link_and_converge(&mut self, desired: &DesiredResource, linked: Option<Change<'_>>) -> StepResult<()> {
        if let Some(mut change) = linked {
            self.converge(&mut change).await?;
            if !self.close_if_gone(&change).await? || desired.is_removed {
                return Ok(());
            }
        }

        let Some(link) = Box::pin(self.find_or_create(desired)).await? else { return Ok(()) };
        let mut change = Change::new(desired, link);
        self.converge(&mut change).await?;

        // An old search has found a deleted resource, or the destination does not know its new one everywhere yet.
        let is_lost = self.close_if_gone(&change).await? && !desired.needs_no_resource();
        if is_lost { Err(Outcome::retry(Reason::NoTarget)) } else { Ok(()) }
    }

    /// Takes the planner's steps until none is left. It succeeds too if the resource is gone.
    pub(super) async fn converge(&mut self, change: &mut Change<'_>) -> StepResult<()> {
        loop {
            self.leave_out_lost_joiners(change);
            let step = plan::next(&Situation {
                desired: change.desired,
                known: &self.links[change.link].known,
                tried: &change.tried,
                quirks: DestinationQuirks { declared_patch: self.declared_patch, ..self.peer.quirks() },
                method: self.method,
                has_rate_limit: self.settings.has_rate_limit,
                is_retry: self.is_retry(),
                now: self.clock.now(),
            });

            match step {
                Step::Send(request) => Box::pin(self.send(change, request)).await?,
                Step::Read(read) => Box::pin(self.read(change, read)).await?,
                Step::ResolveConflict => Box::pin(self.free_name(change)).await?,
                Step::End { outcome, has_given_up } => return self.end(change, outcome, has_given_up),
            }
        }
    }

    /// Lets the request be repeated if its conflict can be resolved, and otherwise notes it as refused.
    async fn free_name(&mut self, change: &mut Change<'_>) -> StepResult<()> {
        let Some((request, reply)) = change.tried.conflict.take() else { return Ok(()) };
        // A placeholder changes the resource.
        change.tried.is_copy_current = false;

        match self.resolve_conflict(change.desired, Some(change.link), reply.outcome).await {
            Err(outcome @ (Outcome::Failed { .. } | Outcome::Deferred { .. })) => {
                change.tried.note_reply(request, Reply { answer: Answer::Refused, outcome, ..reply });
                Ok(())
            }
            result => result.map(drop),
        }
    }

    fn end(&mut self, change: &Change<'_>, outcome: Outcome, has_given_up: bool) -> StepResult<()> {
        if change.tried.only.is_none() {
            let is_final = matches!(outcome, Outcome::Succeeded | Outcome::Failed { .. });
            if is_final && self.known(change).has_hidden_members() {
                tracing::warn!(
                    destination = %self.destination.id,
                    group = %change.desired.subject.id(),
                    "a group's members can be neither read nor replaced, so it may keep some who do not belong; \
                     check it at the destination"
                );
            }
            let given_up_by = has_given_up.then_some(self.lease.delivery.id.as_uuid());
            self.known(change).finish(is_final, given_up_by);
        }

        match outcome {
            Outcome::Succeeded => return Ok(()),
            GIVEN_UP => self.report_remaining_access(change),
            Outcome::Retry { reason, .. } => {
                // An attempt that has progressed is repeated without a wait, and would send the same requests.
                self.has_progressed = false;
                // This adds the Retry-After of a status that the operator has named.
                if let retry @ Outcome::Retry { .. } = self.peer.retry_if_configured(Outcome::failed(reason)) {
                    return Err(retry);
                }
            }
            _ => {}
        }
        Err(outcome)
    }

    fn report_remaining_access(&self, change: &Change<'_>) {
        let reason = change.tried.refusals_of(&[Purpose::Revoke]).find_map(|(_, reply)| match reply.outcome {
            Outcome::Failed { reason } | Outcome::Retry { reason, .. } => Some(reason),
            _ => None,
        });
        if let Some(Reason::Code(status)) = reason {
            set_last_code(Some(status));
        }
        tracing::warn!(
            destination = %self.destination.id,
            kind = change.desired.subject.kind(),
            subject = %change.desired.subject.id(),
            refusal = reason.map(tracing::field::display),
            "a destination has refused or ignored each request to take access away; `deliveries summary` names the users"
        );
    }

    pub(super) fn known(&mut self, change: &Change<'_>) -> &mut Known {
        &mut self.links[change.link].known
    }

    pub(super) const fn is_retry(&self) -> bool {
        self.lease.attempt > 1
    }

    pub(super) fn declares_patch(&self) -> bool {
        self.declared_patch == Some(Some(true))
    }

    /// Whether the operator lets a name alone link an account that the destination has already.
    pub(super) fn links_by_name(&self) -> bool {
        self.settings.linking_by_name.contains(&self.destination.id)
    }

    /// The outcome for a delivery that waits for another one of the destination. It is soon looked at again, and later
    /// more and more seldom.
    pub(super) fn defer(&self, why: &'static ErrorKind) -> Outcome {
        let (min, max) = DEFERRAL_DELAY_BOUNDS;
        Outcome::Deferred { reason: Reason::declared(why), wait: (self.lease.age / 4).clamp(min, max) }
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

pub(super) fn is_gone(response: &ScimResponse) -> bool {
    matches!(response.status(), 404 | 410)
}
