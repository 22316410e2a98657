//! Updates a resource that the destination has. A change that takes access away goes first, and a refusal of one part
//! does not hold back the others.

use std::mem::take;

use postrider_actors::{Outcome, Reason};

use super::body::{BodyError, BodySelection, ParsedBody};
use super::content::DesiredResource;
use super::destinations::ChangeMethod;
use super::links::{RemoteObservation, ResourceLink};
use super::member_list::is_refusal;
use super::members::NO_TARGET_RETRY;
use super::provision::{Provisioner, StepResult, ensure_success, is_gone};
use super::remote_ids::RemoteIds;
use super::response::ScimResponse;
use super::revocation::Target;
use super::subject::Subject;
use crate::outbound::Method;

/// The update of one resource, as far as it has come.
pub(super) struct Update {
    pub(super) content: DesiredResource,
    pub(super) link: ResourceLink,
    /// Whether the update has ended because the destination no longer has the resource.
    pub(super) is_gone: bool,
    /// The reason why the attributes were not sent, if that was tried already.
    pub(super) refusal: Option<Outcome>,
    /// Whether a group's members travel in the PUT of its attributes.
    puts_members: bool,
    /// Whether another client has changed the resource.
    was_read_again: bool,
}

impl Update {
    pub(super) const fn new(content: DesiredResource, link: ResourceLink) -> Self {
        Self { content, link, is_gone: false, refusal: None, puts_members: false, was_read_again: false }
    }

    /// The members that the destination lacks, or may lack.
    pub(super) fn joiners(&self) -> RemoteIds {
        self.content.members.filter(|id| !self.link.members.contains(id) || self.link.dirty.members.contains(id))
    }

    /// Some destinations list a member twice who is added twice.
    pub(super) fn may_have_a_joiner_already(&self) -> bool {
        self.link.dirty.members.iter().any(|id| self.content.members.contains(id))
    }

    /// Notes that a whole list of members was accepted. Leavers stay in the link until their revocation has succeeded.
    pub(super) fn note_joiners_sent(&mut self) {
        self.link.members = self.link.members.union(&self.content.members);
        self.link.dirty.members = self.link.dirty.members.without(&self.content.members);
    }

    fn needs_request(&self) -> bool {
        let lacks_members = || self.link.unread_members.is_some() || !self.joiners().is_empty();
        !self.content.are_attributes_in_sync(&self.link) || (self.puts_members && lacks_members())
    }
}

/// The result of two parts of an update, if the first has ended with `first`. A part that another attempt can finish
/// counts before one that has failed.
pub(super) fn combine(first: Option<Outcome>, second: StepResult<()>) -> StepResult<()> {
    match (first, second) {
        (None, second) => second,
        (Some(_), Err(retry @ Outcome::Retry { not_before: Some(_), .. })) => Err(retry),
        (Some(Outcome::Failed { .. }), Err(unfinished)) if !is_refusal(unfinished) => Err(unfinished),
        (Some(first), _) => Err(first),
    }
}

impl Provisioner<'_> {
    /// Sends all that differs.
    pub(super) async fn update(&mut self, update: &mut Update) -> StepResult<()> {
        match update.content.subject {
            Subject::User(_) => self.revoke_and_write(update, Target::DisabledUser).await,
            Subject::Group(_) => self.update_group(update).await,
        }
    }

    async fn update_group(&mut self, update: &mut Update) -> StepResult<()> {
        if self.needs_put_for_members().await? {
            self.method.start_with(false);
            update.puts_members = true;
            self.revoke_and_write(update, Target::MembersByPut).await?;

            // The destination may have refused the PUT.
            if !self.method.is_patch() {
                return Ok(());
            }
            update.puts_members = false;
        }

        // The attributes go last, because a PUT of them carries the joiners too. Some destinations would list those
        // twice.
        let members = match self.update_members(update).await {
            Err(outcome) if update.is_gone => return Err(outcome),
            Err(retry @ Outcome::Retry { .. }) if retry != NO_TARGET_RETRY && !is_refusal(retry) => return Err(retry),
            result => result.err(),
        };
        let attributes = self.update_attributes(update).await;

        if take(&mut update.was_read_again) && members.is_none() && attributes.is_ok() {
            update.link.unread_members = Some(Default::default());
            return self.update_members(update).await;
        }
        combine(members, attributes)
    }

    async fn revoke_and_write(&mut self, update: &mut Update, target: Target) -> StepResult<()> {
        let unfinished = Box::pin(self.revoke(update, target)).await?;

        let written = match update.refusal {
            // Retries of a request that the destination does not know would hold up the user's deletion for a day.
            Some(refusal @ Outcome::Retry { reason, .. }) if is_refusal(refusal) => Err(Outcome::failed(reason)),
            Some(refusal) => Err(refusal),
            None => self.update_attributes(update).await,
        };
        combine(unfinished, written)
    }

    /// Whether a group's members must be sent by PUT. The method of users does not say: a destination that refuses the
    /// PATCH of a name may take members by PATCH alone.
    async fn needs_put_for_members(&mut self) -> StepResult<bool> {
        if self.method.setting() != ChangeMethod::Automatic {
            return Ok(!self.method.is_patch());
        }
        self.discover_method().await?;

        let quirks = self.peer.quirks();
        if quirks.refuses_group_patch || self.method.is_patch() {
            return Ok(quirks.refuses_group_patch);
        }
        let declared = match quirks.declared_patch {
            Some(declared) => declared,
            // Members can be sent by name without this response.
            None => self.ask_for_patch().await.unwrap_or(None),
        };
        Ok(declared == Some(false))
    }

    async fn update_attributes(&mut self, update: &mut Update) -> StepResult<()> {
        if update.needs_request() {
            self.write_attributes_with_remedies(update).await?;
        }
        Ok(())
    }

    /// Sends the attributes until the destination takes them, and tries each remedy once. Returns the last response, or
    /// `None` if no attribute differs.
    pub(super) async fn write_attributes_with_remedies(
        &mut self,
        update: &mut Update,
    ) -> StepResult<Option<ScimResponse>> {
        let is_patch_trial = self.begin_patch_trial(update).await;
        let mut had_conflict = false;

        while let Some(response) = self.write_attributes(&update.content, &update.link).await? {
            let outcome = response.outcome();
            match response.status() {
                200..=299 => {
                    self.note_attributes_sent(update, response.etag());
                    return Ok(Some(response));
                }
                404 | 410 => {
                    update.is_gone = true;
                    return Err(outcome);
                }
                412 if !update.was_read_again => self.read_again(update).await?,
                412 => return Err(Outcome::retry(Reason::Code(response.status))),
                // A value that the PATCH refers to may be gone, so send all attributes.
                400 if update.link.is_content_known() && self.method.is_patch() => {
                    update.link = update.link.clone().invalidate();
                }
                status if is_patch_trial && self.method.ends_patch_trial(status, self.is_retry) => {
                    self.method.switch(outcome);
                }
                400 if update.content.has_secondary_emails() => {
                    update.content = update.content.clone().with_primary_email_only();
                }
                // Some destinations demand more of the members in a PUT.
                400 if !update.content.members.is_empty() && self.method.may_switch() => self.method.switch(outcome),
                409 if !had_conflict => {
                    had_conflict = true;
                    self.resolve_conflict(&update.content, Some(&update.link), &response).await?;
                    update.link = update.link.clone().invalidate_with_etag(None);
                }
                // PUT is the usual method here, so its refusal says more than that of the trial.
                _ if is_patch_trial => return Err(outcome),
                _ => return Err(self.method.prefer_first_refusal(outcome)),
            }
        }
        Ok(None)
    }

    fn note_attributes_sent(&mut self, update: &mut Update, etag: Option<String>) {
        update.link = update.content.link_after_update(update.link.clone(), etag);
        if update.puts_members && !self.method.is_patch() {
            update.note_joiners_sent();
            update.link.unread_members = None;
        }

        self.note_link(update);
        self.confirm_method(update.content.subject);
    }

    /// Reads the version of a resource that another client has changed in an unknown way. The next request sends all
    /// attributes that Postrider manages.
    async fn read_again(&mut self, update: &mut Update) -> StepResult<()> {
        update.was_read_again = true;
        update.link = update.link.clone().invalidate_with_etag(None);
        self.note_link(update);

        let current = self.peer.read(update.content.subject, &update.link.remote_id, BodySelection::Nothing).await?;
        if !is_gone(&current) {
            ensure_success(&current)?;
        }
        self.may_be_disabled |= current.shows_disabled_user();
        update.link.etag = current.etag();
        Ok(())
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
        let response = match self.is_sending_revocation {
            true => self.peer.write(method, subject, &link.remote_id, etag, body.into()).await?,
            false => self.peer.write_with_proof(method, subject, &link.remote_id, etag, body.into()).await?,
        };

        // An error of the server, or of a proxy before it, does not say whether the change was made.
        if response.status() < 500 || response.status() == 501 {
            self.unconfirmed_write = None;
        }
        Ok(response)
    }

    /// Reads a resource by its id. `None` if the destination does not have it any longer.
    pub(super) async fn fetch_resource(&self, subject: Subject, id: &str) -> StepResult<Option<ParsedBody>> {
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
        let is_undeclared = self.peer.quirks().declared_patch == Some(None);
        if !is_undeclared && let Some(patches) = self.ask_for_patch().await? {
            self.method.start_with(patches);
            self.observe_patch_support(patches);
            return Ok(());
        }
        // A guess for this attempt. It is not stored, because the declaration may only be missing for now.
        self.method.start_with(false);
        Ok(())
    }

    /// Whether the destination declares support for PATCH. `None` without such a declaration.
    async fn ask_for_patch(&self) -> StepResult<Option<bool>> {
        let declared = self.peer.declares_patch().await?;
        self.peer.update_quirks(|quirks| quirks.declared_patch = Some(declared));
        Ok(declared)
    }

    /// Chooses PATCH although PUT is stored, if the destination declares PATCH and has not refused it recently. Returns
    /// whether it did.
    async fn begin_patch_trial(&mut self, update: &Update) -> bool {
        if !self.method.may_try_patch() || update.puts_members {
            return false;
        }

        let quirks = self.peer.quirks();
        let patches = match (update.content.subject, quirks.patches_users) {
            (Subject::Group(_), _) => quirks.declared_patch == Some(Some(true)) && !quirks.has_needed_put,
            (Subject::User(_), Some(patches)) => patches,
            (Subject::User(_), None) => {
                // The stored method works without this response.
                let Ok(declared) = self.ask_for_patch().await else { return false };
                let patches = declared == Some(true);
                self.peer.update_quirks(|quirks| quirks.patches_users = Some(patches));
                patches
            }
        };
        self.method.start_with(patches);
        patches
    }

    /// Keeps a switch of the method for later attempts, now that it has worked for `subject`.
    fn confirm_method(&mut self, subject: Subject) {
        let Some(patches) = self.method.confirm() else { return };
        self.observe_patch_support(patches);
        self.peer.update_quirks(|quirks| quirks.has_needed_put = !patches);
        if let Subject::User(_) = subject {
            self.peer.update_quirks(|quirks| quirks.patches_users = Some(patches));
        }
    }

    fn observe_patch_support(&mut self, patches: bool) {
        self.observations.retain(|earlier| !matches!(earlier, RemoteObservation::SupportsPatch(_)));
        self.observations.push(RemoteObservation::SupportsPatch(patches));
    }
}
