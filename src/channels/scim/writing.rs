//! Sends a request that the planner has chosen, and sorts the response into an [`Answer`].

use postrider_actors::{Outcome, Reason};

use super::known::Known;
use super::member_list::is_refusal;
use super::provision::{Change, Provisioner, StepResult, is_gone};
use super::request::{Answer, Form, Purpose, Reply, Request};
use super::request_body::build_body;
use super::response::ScimResponse;
use super::shown::{Shown, Source};
use crate::outbound::Method;

impl Provisioner<'_> {
    pub(super) async fn send(&mut self, change: &mut Change<'_>, request: Request) -> StepResult<()> {
        let response = self.write(change, &request).await?;
        change.tried.is_copy_current &= !response.may_follow_success;

        let mut reply = to_reply(&response, self.known(change));
        if change.tried.find_remedy(&request, &reply, change.desired) {
            if reply.status == 412 {
                self.known(change).forget_attributes();
            }
            return Ok(());
        }

        let Some(answer) = self.sort(change, &request, &response).await? else {
            self.known(change).note_deleted();
            return Ok(());
        };
        reply.answer = answer;
        let shown = find_shown(&request, response, self.known(change));
        self.adjust_reply(change, &request, &mut reply, shown.as_ref());

        let now = self.clock.now();
        self.known(change).after(&request, &reply, change.desired, now);
        if let Some(shown) = shown {
            self.known(change).observe(&shown, change.desired, now);
        }
        if reply.answer == Answer::Accepted {
            self.learn_method(change, request.form);
        }

        let is_split = request.is_split_by(reply.answer);
        let is_part = request.form.is_by_name() && !(request.purpose == Purpose::Revoke && reply.is_unproven);
        self.has_progressed |= reply.answer.is_done() && is_part && !is_split;
        change.tried.note_reply(request, reply);

        if answer == Answer::Refused
            && let Some(copy) = change.tried.current_full_copy()
        {
            self.confirm_duplicates(change, copy);
        }
        Ok(())
    }

    /// Stores the link with all unknown that the request names, and then sends it.
    async fn write(&mut self, change: &Change<'_>, request: &Request) -> StepResult<ScimResponse> {
        let now = self.clock.now();
        self.known(change).before(request, now);
        if let Err(outcome) = self.store_before_request(change, request).await {
            self.known(change).withdraw();
            return Err(outcome);
        }

        let Change { desired, tried, link } = change;
        let known = &self.links[*link].known;
        let (subject, id) = (desired.subject, known.remote_id());
        let body = build_body(request, desired, known, tried).into();
        let etag = match (request.form, &tried.copy) {
            (Form::Put, Some(copy)) if tried.is_copy_current => copy.etag.as_deref(),
            (Form::Patch, Some(copy)) if tried.is_copy_current && tried.was_outdated => copy.etag.as_deref(),
            (Form::Patch | Form::Put, _) => known.etag(),
            _ => None,
        };

        let method = if request.form == Form::Put { Method::PUT } else { Method::PATCH };
        let response = match (request.form, request.purpose) {
            (Form::Delete, _) => self.peer.delete(subject, id).await?,
            // A revocation checks its result by itself.
            (_, Purpose::Revoke) => self.peer.write(method, subject, id, etag, body).await?,
            _ => self.peer.write_with_proof(method, subject, id, etag, body).await?,
        };
        if response.may_follow_success {
            self.known(change).give_up_on_answer();
        } else if response.is_conclusive() {
            self.known(change).withdraw();
        }
        Ok(response)
    }

    /// The answer that `response` stands for, or `None` if the resource is gone. A response that says nothing about
    /// this request ends the attempt.
    async fn sort(
        &mut self,
        change: &mut Change<'_>,
        request: &Request,
        response: &ScimResponse,
    ) -> StepResult<Option<Answer>> {
        let (form, outcome) = (request.form, response.outcome());
        let lacks_method = if form.is_patch() { Answer::NoPatch } else { Answer::Unsupported };

        // Microsoft Entra ID answers 404 if a member has left already. A destination that does not declare PATCH may
        // refuse the method with any status. A PATCH that names no member tells these apart.
        let is_unclear = is_gone(response) || (matches!(response.status(), 400 | 403 | 422) && !self.declares_patch());
        let is_about_members = form.is_by_name()
            && (!is_unclear || !is_refusal(outcome) || !self.is_probe_refused_alike(change, response).await?);

        let is_removal = request.purpose == Purpose::Revoke && form.is_by_name();
        // A repair also removes users who may never have been members, and some destinations refuse that. If members
        // are hidden, a plain 400 to the filter itself looks the same, so the manual asks for a check by hand.
        let may_be_non_member = request.ids.iter().all(|id| !self.links[change.link].known.members().contains(id));
        let was_read = change.tried.copy.as_ref().is_some_and(|copy| copy.resource.is_some() || copy.is_gone);
        Ok(Some(match (response.status(), outcome) {
            (200..=299, _) => Answer::Accepted,
            (410, _) if !is_about_members => return Ok(None),
            // A destination without DELETE may answer 404 too, so a read follows.
            (404, _) if form == Form::Delete => Answer::NotFound,
            (404, _) if !is_about_members && !self.exists(change).await? => return Ok(None),
            (404, _) if !is_about_members => lacks_method,
            (405 | 415, _) => lacks_method,
            _ if form.is_by_name() && !is_about_members => Answer::NoPatch,
            _ if is_removal && (response.is_no_target() || (may_be_non_member && is_about_value(outcome))) => {
                Answer::NotFound
            }
            (412, _) if was_read => return Err(Outcome::retry(Reason::Code(response.status))),
            (501, _) => Answer::Unsupported,
            (_, Outcome::Failed { reason: Reason::InvalidPath | Reason::InvalidFilter })
                if request.purpose == Purpose::Revoke =>
            {
                Answer::Unsupported
            }
            (_, Outcome::Failed { .. }) => Answer::Refused,
            (500, Outcome::Retry { not_before: None, .. }) if self.is_retry() => Answer::ServerError,
            _ => return Err(outcome),
        }))
    }

    /// Whether a PATCH of the group's name is refused as `response` was. It is sent once in an attempt at most.
    async fn is_probe_refused_alike(&mut self, change: &mut Change<'_>, response: &ScimResponse) -> StepResult<bool> {
        if change.tried.has_accepted_patch() {
            return Ok(false);
        }
        if change.tried.probe.is_none() {
            let attributes = vec![change.desired.subject.name_attribute().to_owned()];
            let request = Request { attributes, ..Request::new(Purpose::Change, Form::Patch) };
            let probe = self.write(change, &request).await?;
            let (reply, now) = (to_reply(&probe, self.known(change)), self.clock.now());

            match reply.outcome {
                Outcome::Succeeded => self.known(change).after(&request, &reply, change.desired, now),
                outcome if !is_refusal(outcome) => return Err(outcome),
                _ => {}
            }
            change.tried.probe = Some(reply.outcome);
        }
        Ok(change.tried.probe == Some(response.outcome()))
    }

    /// Corrects a reply where its status alone would mislead.
    fn adjust_reply(&self, change: &Change<'_>, request: &Request, reply: &mut Reply, shown: Option<&Shown>) {
        let members = shown.map(|shown| &shown.members).filter(|members| !members.is_empty());
        let is_ignored = members.is_some_and(|members| request.ids.iter().all(|id| !members.contains(id)));

        match (request.purpose, reply.answer) {
            (Purpose::JoinRefused, Answer::Accepted) => reply.answer = Answer::Pending,
            (Purpose::Join, Answer::Accepted) if is_ignored => {
                (reply.answer, reply.outcome) = (Answer::Pending, Outcome::retry(Reason::Protocol));
            }
            // The read that has shown the resource may be old.
            (_, answer) if answer.is_about_form() && reply.status == 404 && !change.desired.is_removed => {
                if let Outcome::Failed { reason } = reply.outcome {
                    reply.outcome = Outcome::retry(reason);
                }
            }
            (Purpose::Revoke, _) => reply.outcome = self.peer.retry_if_configured(reply.outcome),
            _ => {}
        }
    }

    /// Lets later attempts begin with the method that has worked. A refusal of the other alone may come from an outage.
    fn learn_method(&self, change: &Change<'_>, form: Form) {
        if form == Form::Delete || !change.tried.lacks_method(!form.is_patch()) {
            return;
        }
        self.peer.update_quirks(|quirks| match self.links[change.link].known.is_group() {
            true => quirks.refuses_group_patch = !form.is_patch(),
            false => quirks.patches_users = Some(form.is_patch()),
        });
    }
}

/// The reply for a success. A refusal needs another answer.
fn to_reply(response: &ScimResponse, known: &Known) -> Reply {
    Reply {
        answer: Answer::Accepted,
        status: response.status(),
        outcome: response.outcome(),
        etag: response.etag(),
        is_unproven: response.outcome() == Outcome::Succeeded
            && response.status() != 204
            && response.resource_with_id(known.remote_id()).is_none(),
    }
}

/// The resource in a successful response, if the request needs evidence.
fn find_shown(request: &Request, response: ScimResponse, known: &Known) -> Option<Shown> {
    // The response to a DELETE may show the resource as it was before.
    let is_outdated = request.form == Form::Delete && (known.is_group() || !response.shows_disabled_user());
    let needs_evidence = request.purpose != Purpose::Change && request.form != Form::Add;
    response.resource_with_id(known.remote_id()).filter(|_| needs_evidence && !is_outdated)?;
    Some(Shown::from_body(Source::Response, response.body.ok()?, None))
}

/// Whether `outcome` may only mean that the user is no member.
fn is_about_value(outcome: Outcome) -> bool {
    match outcome {
        Outcome::Failed { reason: Reason::Code(status) } => matches!(status.get(), 400 | 409 | 422),
        outcome => outcome == Outcome::failed(Reason::InvalidValue),
    }
}
