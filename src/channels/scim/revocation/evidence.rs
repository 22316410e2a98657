//! Finds out whether access has ended, from the resource in a response or else by one read.

use postrider_actors::{Outcome, Reason};

use super::Revocation;
use super::decision::{Answer, Evidence, Form, Source};
use crate::channels::scim::body::{BodyError, BodySelection, ParsedBody};
use crate::channels::scim::content::EXTERNAL_ID_ATTRIBUTE;
use crate::channels::scim::link_proof::is_unique_id;
use crate::channels::scim::member_list::is_refusal;
use crate::channels::scim::members::is_small;
use crate::channels::scim::peer::NOT_SCIM_RETRY;
use crate::channels::scim::provision::{Provisioner, StepResult, is_gone};
use crate::channels::scim::remote_ids::RemoteIds;
use crate::channels::scim::response::ScimResponse;
use crate::channels::scim::subject::Subject;
use crate::channels::scim::update::Update;

/// The search for deleted users among the members who remain ends after this many users who exist.
const MAX_EXISTING_USERS_READ: usize = 3;

/// The result of a read.
enum Read {
    Gone,
    Refused,
    Resource(Box<ParsedBody>),
}

impl Provisioner<'_> {
    /// Takes the evidence from the resource in a successful response. A response without any leaves it to a read.
    pub(super) async fn take_evidence_from(
        &mut self,
        response: &ScimResponse,
        update: &mut Update,
        revocation: &mut Revocation,
    ) -> StepResult<()> {
        let Some(body) = response.resource_with_id(&update.link.remote_id) else { return Ok(()) };

        if !revocation.target.is_members() {
            revocation.evidence = body.is_active.map(judge_active);
        } else if !body.members.is_empty() {
            revocation.evidence = Some(self.judge_members(update, Some(body.members.clone().into())).await?);
        }

        if revocation.evidence == Some(Evidence::Remains) {
            update.link.revocation.shown_by.get_or_insert(Source::Response);
        }
        Ok(())
    }

    pub(super) async fn read_evidence(&mut self, update: &mut Update, revocation: &mut Revocation) -> StepResult<()> {
        let was_shown = update.link.revocation.shown_by.is_some();
        let evidence = match self.read_resource(update, revocation.has_sent).await? {
            Read::Gone => Evidence::Gone,
            read if revocation.target.is_members() => match self.find_members(update, read).await? {
                None if was_shown => Evidence::Remains,
                shown => self.judge_members(update, shown).await?,
            },
            Read::Refused if was_shown => Evidence::Remains,
            Read::Refused => Evidence::Hidden,
            Read::Resource(body) => {
                if body.is_active == Some(true) {
                    update.link.revocation.shown_by = Some(Source::Read);
                }
                match revocation.target.is_deletion() {
                    true => judge_deleted(update, revocation, &body),
                    // Some destinations leave out a value that is false.
                    false => body.is_active.map_or(Evidence::Hidden, judge_active),
                }
            }
        };

        revocation.evidence = Some(evidence);
        self.note_link(update);
        Ok(())
    }

    /// The members that a group has at the destination, if it shows them. Some destinations show every group as empty,
    /// so an empty list counts only from a source that has shown members before.
    async fn find_members(&mut self, update: &mut Update, read: Read) -> StepResult<Option<RemoteIds>> {
        let progress = &update.link.revocation;
        let shown_by = progress.shown_by;
        let was_accepted = matches!(progress.last, Some((_, Answer::Accepted | Answer::NotFound)));

        if let Read::Resource(body) = read {
            let should_be_empty = shown_by == Some(Source::Response) && update.content.members.is_empty();
            if !body.members.is_empty() || shown_by == Some(Source::Read) || should_be_empty {
                update.link.revocation.shown_by = Some(Source::Read);
                return Ok(Some(body.members.into()));
            }
        }

        // A leaver who is refused may have left already, and only a search can show that here.
        if was_accepted && shown_by.is_none() {
            return Ok(None);
        }
        let found = self.list_members(&update.link).await?;
        let found = found.filter(|members| !members.is_empty() || shown_by == Some(Source::Search));
        if found.is_some() {
            update.link.revocation.shown_by = Some(Source::Search);
        }
        Ok(found)
    }

    /// Reads the resource. A read that fails in two attempts counts as refused if the destination answers others. A
    /// group can be too large for any attempt.
    async fn read_resource(&mut self, update: &mut Update, has_sent: bool) -> StepResult<Read> {
        self.peer.allow_time_for_proof();
        let progress = &mut update.link.revocation;
        let is_last_try = progress.has_failed_read && self.peer.is_alive().await?;
        // The attempt may run out of time before there is a response.
        progress.has_failed_read = true;
        self.note_link(update);

        let read = match self.read_once(update, has_sent).await {
            Err(outcome) if is_last_try && is_about_the_read(outcome) => Read::Refused,
            Err(outcome) => {
                update.link.revocation.has_failed_read = is_about_the_read(outcome);
                // A proxy may have answered the repeated request too.
                update.link.revocation.was_repeated &= outcome != NOT_SCIM_RETRY;
                self.note_link(update);
                return Err(outcome);
            }
            Ok(read) => read,
        };

        update.link.revocation.has_failed_read = false;
        Ok(read)
    }

    async fn read_once(&self, Update { content, link, .. }: &Update, has_sent: bool) -> StepResult<Read> {
        let is_unproven = link.revocation.is_unproven;
        let selection = match content.subject {
            Subject::User(_) => BodySelection::Nothing,
            Subject::Group(_) => BodySelection::Members,
        };

        // A proxy may have taken over since an earlier attempt, but its 404 is no JSON.
        let was_deleted = link.revocation.last == Some((Form::Delete, Answer::Accepted)) && !is_unproven;
        if was_deleted {
            self.peer.expect_missing(&link.remote_id);
        }
        let mut response = self.peer.read(content.subject, &link.remote_id, selection).await?;
        if was_deleted && !has_sent && response.status() == 404 && response.body.is_err() {
            response = self.peer.read(content.subject, &link.remote_id, selection).await?;
        }

        if is_gone(&response) || response.is_empty_list() {
            return Ok(Read::Gone);
        }
        if response.status() == 204 {
            return Ok(Read::Refused);
        }

        let is_resource = response.resource_with_id(&link.remote_id).is_some();
        match (response.outcome(), response.body) {
            (Outcome::Succeeded, Ok(body)) if is_resource => Ok(Read::Resource(Box::new(body))),
            (Outcome::Succeeded, Err(BodyError::TooLarge)) => Ok(Read::Refused),
            (Outcome::Succeeded, Ok(_) | Err(BodyError::Invalid)) => Err(NOT_SCIM_RETRY),
            (Outcome::Succeeded, Err(error)) => Err(error.outcome()),
            (outcome, _) if !is_refusal(outcome) => Err(outcome),
            _ if is_unproven && !self.peer.is_alive().await? => Err(NOT_SCIM_RETRY),
            _ => Ok(Read::Refused),
        }
    }

    /// Corrects the link by the members that the destination has `shown`, and keeps the leavers that it still shows in
    /// `keeps_access`.
    async fn judge_members(&mut self, update: &mut Update, shown: Option<RemoteIds>) -> StepResult<Evidence> {
        let Update { content, link, .. } = update;
        let Some((form, answer)) = link.revocation.last else { return Ok(Evidence::Hidden) };
        // A strict destination ignores the list of leavers in this form, and removes all members.
        let may_be_emptied = form == Form::MemberValue && answer == Answer::Accepted;

        if let Some(shown) = &shown {
            let remaining = link.keeps_access.filter(|id| shown.contains(id));
            let stays = |id: &str| !link.keeps_access.contains(id) && (!may_be_emptied || shown.contains(id));
            // A request with all members has carried the joiners too.
            let arrived = shown.filter(|id| content.members.contains(id));
            link.members = link.members.filter(stays).union(&arrived).union(&remaining);
            link.dirty.members = link.dirty.members.without(&link.keeps_access);
            link.keeps_access = remaining;
        } else if may_be_emptied && is_small(&content.members) {
            link.dirty.members = link.dirty.members.union(&content.members);
        } else if answer == Answer::Refused && !link.revocation.is_unproven {
            // The others were accepted, or are not known to have been members.
            link.dirty.members = link.dirty.members.without(&link.keeps_access);
            link.keeps_access = link.keeps_access.filter(|id| link.members.contains(id));
        }

        let may_only_lag = answer == Answer::Accepted && link.revocation.may_lag;
        if !may_only_lag && (shown.is_some() || answer == Answer::Refused) {
            self.forget_deleted_leavers(update).await?;
        }
        Ok(match shown {
            _ if update.link.keeps_access.is_empty() => Evidence::Revoked,
            Some(_) => Evidence::Remains,
            None => Evidence::Hidden,
        })
    }

    /// A deleted user has no access, even if the group still lists her.
    async fn forget_deleted_leavers(&mut self, update: &mut Update) -> StepResult<()> {
        let mut existing = 0;
        for id in update.link.keeps_access.clone().iter() {
            let user = self.peer.read(Subject::ANY_USER, id, BodySelection::Nothing).await?;
            if user.asks_for_pause() {
                return Err(user.outcome());
            }

            if is_gone(&user) {
                let link = &mut update.link;
                link.keeps_access = link.keeps_access.filter(|other| other != id);
                link.members = link.members.filter(|other| other != id);
                self.note_link(update);
                self.has_progressed = true;
            } else {
                existing += 1;
            }
            if existing == MAX_EXISTING_USERS_READ {
                break;
            }
        }
        Ok(())
    }
}

const fn judge_active(is_active: bool) -> Evidence {
    if is_active { Evidence::Remains } else { Evidence::Revoked }
}

/// Judges a resource that is still there after its deletion. Some destinations only disable a deleted user, and others
/// give the id to the next resource.
fn judge_deleted(update: &Update, revocation: &mut Revocation, body: &ParsedBody) -> Evidence {
    let subject = update.content.subject;
    let link = &update.link;
    let differs = |attribute, theirs: &str| {
        let was_sent = link.was_sent(attribute, theirs) || link.was_sent(attribute, theirs.to_lowercase());
        link.last_digest(attribute).is_some() && !was_sent && !is_unique_id(&link.remote_id)
    };

    let was_deleted = matches!(link.revocation.last, Some((Form::Delete, Answer::Accepted | Answer::NotFound)));
    match (&body.resource.external_id, body.resource.name(subject)) {
        (Some(theirs), _) if differs(EXTERNAL_ID_ATTRIBUTE, theirs) && was_deleted => return Evidence::Gone,
        (Some(theirs), _) => revocation.may_be_stranger = differs(EXTERNAL_ID_ATTRIBUTE, theirs),
        (None, Some(name)) => revocation.may_be_stranger = differs(subject.name_attribute(), name),
        (None, None) => {}
    }

    match (subject, body.is_active) {
        (Subject::User(_), Some(is_active)) => judge_active(is_active),
        _ if matches!(link.revocation.last, Some((Form::Delete, _))) => Evidence::Remains,
        _ => Evidence::Hidden,
    }
}

/// Whether a destination that is running may fail this read in every attempt.
fn is_about_the_read(outcome: Outcome) -> bool {
    match outcome {
        Outcome::Retry { reason: Reason::Code(status), not_before: None } => matches!(status.get(), 500 | 504),
        outcome => outcome == Outcome::retry(Reason::Timeout),
    }
}
