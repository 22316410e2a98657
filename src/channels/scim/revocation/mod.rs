//! A destination may answer 200 and leave a user's access as it was, and so may a proxy before it. So a *revocation* is
//! sent and then checked: the disabling of a user, the deletion of a user or group, and the removal of members.
//!
//! [`decide`] chooses each step. The link's `keeps_access` names the remote ids that are still in doubt, from before
//! the first request until there is evidence. Operators are shown those ids if the delivery fails.

mod decision;
mod evidence;
mod requests;

use std::time::Duration;

use postrider_actors::{Outcome, Reason};

pub(super) use self::decision::{Answer, Form, Progress, Target};
use self::decision::{Evidence, Step, decide};
use super::content::ACTIVE_ATTRIBUTE;
use super::links::{RemoteObservation, ResourceLink};
use super::provision::{Provisioner, StepResult, ensure_success};
use super::remote_ids::RemoteIds;
use super::update::Update;
use crate::model::error_kinds::{ACCESS_REMAINS, WAITING_FOR_EVIDENCE};
use crate::outbound::set_last_code;

/// The time that a destination's reads get to catch up with a request that it has accepted.
const READ_LAG: Duration = Duration::from_secs(10);

/// The outcome if every form was tried in vain.
pub(super) const GIVEN_UP: Outcome = Outcome::failed(Reason::declared(&ACCESS_REMAINS));

/// The part of a revocation's state that ends with the attempt.
struct Revocation {
    target: Target,
    evidence: Option<Evidence>,
    has_sent: bool,
    /// Whether the id of a deleted resource may have passed to a stranger, who must get no request.
    may_be_stranger: bool,
    /// The first refusal in this attempt.
    refusal: Option<Outcome>,
}

impl Provisioner<'_> {
    /// Ends the access of `target`, if any is to end. Returns the attempt's outcome if the revocation is unfinished or
    /// has failed; other changes may still be sent then. An error ends the attempt at once.
    pub(super) async fn revoke(&mut self, update: &mut Update, target: Target) -> StepResult<Option<Outcome>> {
        let forms = target.forms(self.method.setting());
        if !self.begin_revocation(update, target, &forms) {
            return Ok(None);
        }

        let mut revocation =
            Revocation { target, evidence: None, has_sent: false, may_be_stranger: false, refusal: None };
        loop {
            let is_hopeless = revocation.may_be_stranger || was_given_up(&update.link);
            match decide(&forms, &update.link.revocation, revocation.evidence, is_hopeless) {
                Step::Send(form) => {
                    update.link.revocation.was_repeated = false;
                    self.send_form(update, &mut revocation, form).await?;
                }
                Step::Repeat(form) => {
                    forget_unproven_requests(update, target);
                    self.send_form(update, &mut revocation, form).await?;
                }
                // The queue counts attempts against a rate limit, so the read needs an attempt of its own.
                Step::Read if revocation.has_sent && self.has_rate_limit => {
                    return Ok(Some(wait_for_evidence(Duration::ZERO)));
                }
                Step::Read => self.read_evidence(update, &mut revocation).await?,
                Step::Wait => {
                    update.link.revocation.may_lag = false;
                    self.note_link(update);
                    return Ok(Some(wait_for_evidence(READ_LAG)));
                }
                Step::Succeed => return self.finish_revocation(update, &revocation).await.map(|()| None),
                Step::Fail => return Ok(Some(self.give_up(update, &revocation))),
            }
        }
    }

    /// Notes in the link whose access is to end, and returns whether there is any.
    fn begin_revocation(&mut self, update: &mut Update, target: Target, forms: &[Form]) -> bool {
        let in_doubt = find_access_to_end(update, target);
        let link = &mut update.link;
        if in_doubt.is_empty() {
            if !link.keeps_access.is_empty() {
                link.end_revocation();
                self.note_link(update);
            }
            return false;
        }

        if link.keeps_access.is_empty() || link.revocation.is_deletion != target.is_deletion() {
            *link.revocation = Progress { is_deletion: target.is_deletion(), ..Progress::default() };
        }
        let has_new_leavers = !in_doubt.without(&link.keeps_access).is_empty();
        let progress = &mut *link.revocation;
        if has_new_leavers || progress.last.is_some_and(|(form, _)| !forms.contains(&form)) {
            progress.last = None;
            progress.was_refused = false;
        }
        progress.may_lag |= self.is_retry && progress.last.is_none_or(|(_, answer)| answer == Answer::Pending);
        link.keeps_access = in_doubt;

        // A comparison marks the members that it has found there, and its repair tries every form again.
        link.revocation.given_up.retain(|id| !link.dirty.members.contains(id));
        self.is_revocation |= self.visited.first() == Some(&update.content.subject);
        true
    }

    async fn finish_revocation(&mut self, update: &mut Update, revocation: &Revocation) -> StepResult<()> {
        let link = &mut update.link;
        let is_still_there = link.revocation.was_refused && revocation.evidence != Some(Evidence::Gone);
        link.members = link.members.without(&link.keeps_access);
        link.dirty.members = link.dirty.members.without(&link.keeps_access);
        link.end_revocation();
        self.note_link(update);

        if revocation.target.is_deletion() {
            // The user is only disabled, because the destination has refused the deletion. An operator must learn that.
            if is_still_there {
                ensure_success(&self.peer.delete(update.content.subject, &update.link.remote_id).await?)?;
            }
            self.observe(RemoteObservation::Gone(update.content.subject));
        }
        Ok(())
    }

    /// The outcome after the last form. If a refusal may be temporary, the next attempt begins with the first form.
    fn give_up(&mut self, update: &mut Update, revocation: &Revocation) -> Outcome {
        let link = &mut update.link;
        let temporary_error = link.revocation.passing_error.take().and_then(|error| error.parse().ok());
        link.revocation.last = None;
        link.revocation.was_refused = false;
        if temporary_error.is_none() {
            link.revocation.given_up = link.keeps_access.iter().map(str::to_owned).collect();
        }
        self.note_link(update);

        // An attempt that has progressed is repeated without a wait, and would send the same requests.
        self.has_progressed = false;
        if let Some(reason) = temporary_error {
            // This adds the Retry-After of a status that the operator has named.
            return match self.peer.retry_if_configured(Outcome::failed(reason)) {
                retry @ Outcome::Retry { .. } => retry,
                _ => Outcome::retry(reason),
            };
        }

        let reason = revocation.refusal.and_then(|refusal| match refusal {
            Outcome::Failed { reason } | Outcome::Retry { reason, .. } => Some(reason),
            _ => None,
        });
        if let Some(Reason::Code(status)) = reason {
            set_last_code(Some(status));
        }
        tracing::warn!(
            destination = %self.destination.id,
            kind = update.content.subject.kind(),
            subject = %update.content.subject.id(),
            refusal = reason.map(tracing::field::display),
            "a destination has refused or ignored each request to take access away; `deliveries summary` names the users"
        );
        GIVEN_UP
    }
}

/// The remote ids of the members who left, or the own id of a disabled or deleted resource.
fn find_access_to_end(Update { content, link, .. }: &Update, target: Target) -> RemoteIds {
    if target.is_members() {
        return content.leavers(link);
    }

    let is_confirmed = content.is_attribute_in_sync(ACTIVE_ATTRIBUTE, link) && link.keeps_access.is_empty();
    if target.is_deletion() || (content.is_disabled() && !is_confirmed) {
        return [link.remote_id.as_str()].into_iter().collect();
    }
    RemoteIds::default()
}

/// Whether an earlier delivery has tried every form for all the access that is left.
fn was_given_up(link: &ResourceLink) -> bool {
    let given_up: RemoteIds = link.revocation.given_up.iter().map(String::as_str).collect();
    link.keeps_access.without(&given_up).is_empty()
}

/// Takes back what the link has noted for requests that only a proxy may have seen.
fn forget_unproven_requests(update: &mut Update, target: Target) {
    let link = &mut update.link;
    if target.is_members() {
        link.members = link.members.union(&link.keeps_access);
    }
    if let Some((Form::Change, _)) = link.revocation.last {
        *link = link.clone().invalidate_with_etag(None);
    }
    link.revocation.is_unproven = false;
    link.revocation.was_repeated = true;
}

const fn wait_for_evidence(wait: Duration) -> Outcome {
    Outcome::Deferred { reason: Reason::declared(&WAITING_FOR_EVIDENCE), wait }
}
