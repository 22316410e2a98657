//! Sends one form of a revocation, and sorts the response into an [`Answer`].

use postrider_actors::{Outcome, Reason};
use serde_json::json;

use super::Revocation;
use super::decision::{Answer, Evidence, Form, Target};
use crate::channels::scim::content::{ACTIVE_ATTRIBUTE, build_patch, replace_operation};
use crate::channels::scim::links::RemoteObservation;
use crate::channels::scim::member_batches::MemberChange;
use crate::channels::scim::member_list::is_refusal;
use crate::channels::scim::provision::{Provisioner, StepResult};
use crate::channels::scim::quirks::DestinationQuirks;
use crate::channels::scim::response::ScimResponse;
use crate::channels::scim::update::Update;
use crate::outbound::Method;

/// A form ends if the destination refuses this many members and has accepted none. It probably refuses all.
const MAX_REFUSED_LEAVERS: usize = 10;

/// The result of a form, which can take several requests.
struct Sent {
    answer: Answer,
    /// The last response, if it was a success.
    success: Option<ScimResponse>,
}

impl From<Answer> for Sent {
    fn from(answer: Answer) -> Self {
        Self { answer, success: None }
    }
}

impl Provisioner<'_> {
    /// Sends `form`, and takes the evidence from its response if that has any.
    pub(super) async fn send_form(
        &mut self,
        update: &mut Update,
        revocation: &mut Revocation,
        form: Form,
    ) -> StepResult<()> {
        let previous_request = update.link.revocation.last.replace((form, Answer::Pending));
        self.note_link(update);

        revocation.has_sent = true;
        self.is_sending_revocation = true;
        let sent = match form {
            Form::Change => self.send_usual_change(update, revocation).await,
            Form::Delete => self.send_deletion(update, revocation).await,
            Form::Active | Form::ActiveWithoutPath | Form::MemberList | Form::Put => {
                self.send_single_change(update, revocation, form).await
            }
            Form::MemberFilter => self.send_removals(update, revocation, MemberChange::RemoveByFilter).await,
            Form::MemberValue => self.send_removals(update, revocation, MemberChange::RemoveByValue).await,
        };
        self.is_sending_revocation = false;
        let Sent { answer, success } = sent?;

        let progress = &mut update.link.revocation;
        progress.last = Some((form, answer));
        // A deletion fails for a refusal of its own, and not for one of the forms that stand in for it.
        progress.was_refused |=
            matches!(answer, Answer::Refused | Answer::ServerError) && (form == Form::Delete || !progress.is_deletion);
        if let Some(response) = success {
            self.take_evidence_from(&response, update, revocation).await?;
        }
        self.note_link(update);

        let lacked_patch = matches!(previous_request, Some((Form::MemberValue, Answer::NoPatch)));
        if lacked_patch && answer == Answer::Accepted && revocation.evidence != Some(Evidence::Remains) {
            self.peer.update_quirks(DestinationQuirks::prefer_put_for_groups);
        }
        Ok(())
    }

    async fn send_usual_change(&mut self, update: &mut Update, revocation: &mut Revocation) -> StepResult<Sent> {
        // An earlier request may have carried `active` in vain.
        update.link.content.remove(ACTIVE_ATTRIBUTE);

        match self.write_attributes_with_remedies(update).await {
            // The attempt has switched to PATCH, which carries no members.
            Ok(_) if revocation.target.is_members() && self.method.is_patch() => Ok(Answer::Unsupported.into()),
            Ok(Some(response)) => Ok(accept(update, revocation, response)),
            Ok(None) => Ok(Answer::Unsupported.into()),
            Err(outcome) if update.is_gone => Err(outcome),
            Err(outcome) => {
                update.refusal = Some(outcome);
                self.sort_refusal(update, revocation, outcome).map(Sent::from)
            }
        }
    }

    async fn send_deletion(&mut self, update: &mut Update, revocation: &mut Revocation) -> StepResult<Sent> {
        let response = self.peer.delete(update.content.subject, &update.link.remote_id).await?;

        match response.status() {
            200..=299 => Ok(accept(update, revocation, response)),
            // A destination without DELETE may answer 404 too, so only 410 needs no read.
            status @ (404 | 410) => {
                revocation.evidence = (status == 410).then_some(Evidence::Gone);
                Ok(Answer::NotFound.into())
            }
            _ => self.sort_refusal(update, revocation, response.outcome()).map(Sent::from),
        }
    }

    async fn send_single_change(
        &mut self,
        update: &mut Update,
        revocation: &mut Revocation,
        form: Form,
    ) -> StepResult<Sent> {
        let (method, body) = match form {
            Form::Put => (Method::PUT, update.content.build_put_body(&update.link.remote_id)),
            Form::MemberList => (Method::PATCH, update.content.build_member_list_patch()),
            Form::ActiveWithoutPath => {
                let operation = json!({ "op": "replace", "value": { ACTIVE_ATTRIBUTE: false } });
                (Method::PATCH, build_patch(vec![operation]).to_string())
            }
            _ => (Method::PATCH, build_patch(vec![replace_operation(ACTIVE_ATTRIBUTE, false.into())]).to_string()),
        };
        let is_patch = method == Method::PATCH;
        let response = self.send_change(method, update.content.subject, &update.link, None, body).await?;

        if response.outcome() == Outcome::Succeeded {
            update.link.etag = response.etag();
            update.content.note_sent(ACTIVE_ATTRIBUTE, &mut update.link);
            return Ok(accept(update, revocation, response));
        }
        let answer = self.sort_refusal(update, revocation, response.outcome())?;
        Ok(if is_patch && response.status() == 405 { Answer::NoPatch } else { answer }.into())
    }

    /// Removes the leavers by name. A leaver whom the destination refuses does not keep the others in the group.
    async fn send_removals(
        &mut self,
        update: &mut Update,
        revocation: &mut Revocation,
        change: MemberChange,
    ) -> StepResult<Sent> {
        let link = &update.link;
        let leavers = link.keeps_access.filter(|id| link.members.contains(id) || link.dirty.members.contains(id));
        self.begin_batches(update, change, leavers);

        let mut answers = Vec::new();
        let mut success = None;
        while let Some((first_leaver, response)) = self.send_next_batch(update).await? {
            let has_worked = answers.iter().any(|answer| matches!(answer, Answer::Accepted | Answer::NotFound));
            // A repair also removes users who may never have been members, and some destinations refuse that. If
            // members are hidden, a plain 400 to the filter itself looks the same, and the manual says so.
            let may_be_non_member = !update.link.members.contains(&first_leaver);
            let sent = match response.outcome() {
                Outcome::Succeeded => accept(update, revocation, response),
                outcome if self.lacks_group_patch(update, &response).await? => {
                    self.sort_refusal(update, revocation, outcome)?;
                    Answer::NoPatch.into()
                }
                outcome if response.is_no_target() || (may_be_non_member && is_about_value(outcome)) => {
                    revocation.evidence = None;
                    Answer::NotFound.into()
                }
                outcome => self.sort_refusal(update, revocation, outcome)?.into(),
            };

            let is_done = matches!(sent.answer, Answer::Accepted | Answer::NotFound);
            self.finish_batch(update, is_done);
            self.has_progressed |= is_done && !update.link.revocation.is_unproven;
            // A form that has worked for an earlier batch is supported, so the refusal is about these leavers.
            answers.push(if has_worked && sent.answer == Answer::Unsupported { Answer::Refused } else { sent.answer });
            success = sent.success;

            let is_form_unsupported = matches!(sent.answer, Answer::Unsupported | Answer::NoPatch);
            if !has_worked && !is_done && (is_form_unsupported || answers.len() >= MAX_REFUSED_LEAVERS) {
                break;
            }
        }
        self.end_batches(update);

        // The form is only as good as its worst answer.
        let worst_first =
            [Answer::ServerError, Answer::Refused, Answer::NoPatch, Answer::Unsupported, Answer::Accepted];
        let answer = worst_first.into_iter().find(|worst| answers.contains(worst)).unwrap_or(Answer::NotFound);
        Ok(Sent { answer, success })
    }

    /// The answer that `outcome` stands for. An outcome that says nothing about this request ends the attempt.
    fn sort_refusal(
        &mut self,
        update: &mut Update,
        revocation: &mut Revocation,
        outcome: Outcome,
    ) -> StepResult<Answer> {
        let status = match outcome {
            Outcome::Failed { reason: Reason::Code(code) } | Outcome::Retry { reason: Reason::Code(code), .. } => {
                code.get()
            }
            _ => 0,
        };
        let answer = match outcome {
            // The destination was not asked.
            Outcome::Failed { reason: Reason::RefusedDestination } => return Err(outcome),
            _ if matches!(status, 405 | 501) => Answer::Unsupported,
            Outcome::Failed { reason: Reason::InvalidPath | Reason::InvalidFilter } => Answer::Unsupported,
            // The usual change is deferred while another resource has its name.
            Outcome::Failed { .. } | Outcome::Deferred { .. } => Answer::Refused,
            Outcome::Retry { not_before: None, .. } if status == 500 && self.is_retry => Answer::ServerError,
            _ => return Err(outcome),
        };

        // The next request would hide that this one may have been carried out.
        if let Some((subject, link)) = self.unconfirmed_write.take() {
            self.observe(RemoteObservation::Linked(subject, link.invalidate_with_etag(None)));
            update.link = update.link.clone().invalidate_with_etag(None);
        }
        revocation.refusal.get_or_insert(outcome);
        if let retry @ Outcome::Retry { reason, .. } = self.peer.retry_if_configured(outcome)
            && !is_refusal(retry)
        {
            update.link.revocation.passing_error = Some(reason.to_string());
        }
        Ok(answer)
    }
}

/// Whether `outcome` may only mean that the user is no member.
fn is_about_value(outcome: Outcome) -> bool {
    match outcome {
        Outcome::Failed { reason: Reason::Code(status) } => matches!(status.get(), 400 | 409 | 422),
        outcome => outcome == Outcome::failed(Reason::InvalidValue),
    }
}

/// Notes a success. It outdates the evidence so far.
fn accept(update: &mut Update, revocation: &mut Revocation, response: ScimResponse) -> Sent {
    let link = &mut update.link;
    let is_scim = response.status() == 204 || response.resource_with_id(&link.remote_id).is_some();
    link.revocation.is_unproven |= !is_scim;
    link.revocation.may_lag = true;
    revocation.evidence = None;

    // The response to a DELETE may show the resource as it was before.
    let is_outdated = matches!(link.revocation.last, Some((Form::Delete, _)))
        && (revocation.target == Target::DeletedGroup || !response.shows_disabled_user());
    Sent { answer: Answer::Accepted, success: (!is_outdated).then_some(response) }
}
