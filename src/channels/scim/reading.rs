//! Makes a read that the planner has chosen, and notes what it shows.

use postrider_actors::{Outcome, Reason};

use super::body::{BodyError, BodySelection};
use super::content::EXTERNAL_ID_ATTRIBUTE;
use super::link_proof::is_numbered_id;
use super::member_list::{MemberListStatus, is_refusal, read_all_members, read_members};
use super::paging::ListError;
use super::peer::{NOT_SCIM_RETRY, equality_filter};
use super::plan::Read;
use super::provision::{Change, Provisioner, StepResult, is_gone};
use super::remote_ids::RemoteIds;
use super::request::{Answer, Form, Purpose};
use super::shown::{Shown, Source};
use super::subject::Subject;
use super::tried::UserState;
use crate::model::http_statuses::is_gateway_timeout;

impl Provisioner<'_> {
    pub(super) async fn read(&mut self, change: &mut Change<'_>, read: Read) -> StepResult<()> {
        match read {
            Read::Methods => self.read_methods().await,
            Read::MemberPage => self.read_member_page(change).await,
            Read::User(id) => self.read_user(change, id).await,
            Read::Resource { may_search } => {
                let mut shown = self.read_resource(change, BodySelection::Whole).await?;
                if may_search
                    && self.known(change).is_revoking_members()
                    && shown.members.is_empty()
                    && !shown.is_gone
                    && let Some(members) = self.search_members(change).await?
                {
                    (shown.source, shown.members) = (Source::Search, members);
                }
                change.tried.has_full_copy = may_search || !shown.members.is_empty();
                self.note_shown(change, shown);
                Ok(())
            }
        }
    }

    pub(super) fn note_shown(&mut self, change: &mut Change<'_>, shown: Shown) {
        let now = self.clock.now();
        self.confirm_duplicates(change, &shown);
        self.known(change).observe(&shown, change.desired, now);
        change.tried.note_read(shown);
    }

    /// Counts the joiners who were refused as duplicates as members, unless `shown` says otherwise.
    pub(super) fn confirm_duplicates(&mut self, change: &Change<'_>, shown: &Shown) {
        let joiners = self.known(change).joiners(change.desired);
        let duplicates = change.tried.members_already(shown).filter(|id| joiners.contains(id));
        self.known(change).confirm_members(&duplicates);

        // The first attempt must count, because only a retry restores a lost joiner while members are dirty.
        self.has_progressed |= self.is_retry() && !duplicates.is_empty();
    }

    async fn read_methods(&mut self) -> StepResult<()> {
        let declared = match self.peer.declares_patch().await {
            Ok(declared) => {
                self.peer.update_quirks(|quirks| quirks.declared_patch = Some(declared));
                declared
            }
            // A destination whose method is stored has worked without this response.
            Err(_) if self.destination.patches.is_some() => None,
            Err(outcome) => return Err(outcome),
        };
        self.declared_patch = Some(declared);
        Ok(())
    }

    /// Reads the resource. If that fails in two attempts and the destination answers others, the change goes on without
    /// it. A group can be too large for any attempt.
    pub(super) async fn read_resource(
        &mut self,
        change: &Change<'_>,
        selection: BodySelection<'_>,
    ) -> StepResult<Shown> {
        self.peer.allow_time_for_proof();
        let is_last_try = self.known(change).progress().has_failed_read && self.peer.is_alive().await?;
        // The attempt may run out of time before there is a response.
        self.known(change).note_read(true);

        let read = self.read_once(change, selection).await;
        let has_failed = read.as_ref().is_err_and(|outcome| is_about_the_read(*outcome));
        self.known(change).note_read(has_failed);
        if read.as_ref().is_err_and(|outcome| *outcome == NOT_SCIM_RETRY) {
            self.known(change).note_proxy();
        }
        if has_failed && is_last_try { Ok(Shown { failure: read.err(), ..Shown::default() }) } else { read }
    }

    async fn read_once(&self, change: &Change<'_>, selection: BodySelection<'_>) -> StepResult<Shown> {
        let known = &self.links[change.link].known;
        let (subject, id, revocation) = (known.subject(), known.remote_id(), &known.progress().revocation);

        // A proxy may have taken over since an earlier attempt, but its 404 is no JSON.
        let was_deleted = revocation.last == Some((Form::Delete, Answer::Accepted)) && !revocation.is_unproven;
        if was_deleted {
            self.peer.expect_missing(id);
        }
        let mut response = self.peer.read(subject, id, selection).await?;
        if was_deleted && !change.tried.has_sent_revocation && response.status() == 404 && response.body.is_err() {
            response = self.peer.read(subject, id, selection).await?;
        }
        if is_gone(&response) || response.is_empty_list() {
            return Ok(Shown::gone());
        }

        let (is_resource, etag) = (response.resource_with_id(id).is_some(), response.etag());
        match (response.status(), response.outcome(), response.body) {
            (_, Outcome::Succeeded, Ok(body)) if is_resource => Ok(Shown::from_body(Source::Read, body, etag)),
            (204, ..) | (_, Outcome::Succeeded, Err(BodyError::TooLarge)) => Ok(Shown::default()),
            (_, Outcome::Succeeded, Ok(_) | Err(BodyError::Invalid)) => Err(NOT_SCIM_RETRY),
            (_, Outcome::Succeeded, Err(error)) => Err(error.outcome()),
            (_, outcome, _) if !is_refusal(outcome) => Err(outcome),
            _ if revocation.is_unproven && !self.peer.is_alive().await? => Err(NOT_SCIM_RETRY),
            _ => self.search_resource(change, selection).await,
        }
    }

    /// Looks for the resource in a search, at a destination that refuses to read single ones.
    async fn search_resource(&self, change: &Change<'_>, selection: BodySelection<'_>) -> StepResult<Shown> {
        let (desired, id) = (change.desired, self.links[change.link].known.remote_id());
        let filters = [
            ("id", id),
            (EXTERNAL_ID_ATTRIBUTE, desired.external_id()),
            (desired.subject.name_attribute(), desired.name()),
        ];

        // A new name finds nothing, but the first page of a small destination has every resource.
        let queries = filters.map(|(attribute, value)| equality_filter(attribute, value));

        let mut is_missing = false;
        for query in queries.iter().map(String::as_str).chain(["count=100"]) {
            let list = match self.peer.query_whole(desired.subject, query).await?.into_body() {
                Ok(list) => list,
                Err(outcome) if is_refusal(outcome) || outcome == BodyError::Invalid.outcome() => continue,
                Err(outcome) => return Err(outcome),
            };
            if let Some(body) = list.listed_resource(id, selection) {
                let etag = body.resource.version.clone();
                return Ok(Shown::from_body(Source::Read, body, etag));
            }
            is_missing |= list.listed == 0;
        }
        Ok(Shown { is_missing, ..Shown::default() })
    }

    /// Whether a read finds the resource, after a change has not.
    pub(super) async fn exists(&self, change: &Change<'_>) -> StepResult<bool> {
        let id = self.links[change.link].known.remote_id();
        let response = self.peer.read(change.desired.subject, id, BodySelection::Nothing).await?;
        match (response.outcome(), &response.body) {
            (Outcome::Succeeded, Err(error)) => Err(error.outcome()),
            (retry @ Outcome::Retry { .. }, _) => Err(retry),
            _ => Ok(response.resource_with_id(id).is_some()),
        }
    }

    /// Searches for the group's users. `None` if that gives no whole list.
    async fn search_members(&self, change: &Change<'_>) -> StepResult<Option<RemoteIds>> {
        if self.peer.quirks().lacks_member_search {
            return Ok(None);
        }

        // A very large group must leave the attempt time to go on.
        let time = self.peer.client.total_timeout() / 4;
        let search = read_all_members(&self.peer, self.links[change.link].known.remote_id());
        match tokio::time::timeout(time, search).await {
            Ok(Ok((MemberListStatus::Complete, members, false))) => Ok(Some(members)),
            Ok(Err(ListError::Request(retry @ Outcome::Retry { .. }))) if !self.is_retry() => Err(retry),
            _ => Ok(None),
        }
    }

    /// Reads the next members of a group that another client may have filled. Another attempt can go on from there.
    async fn read_member_page(&mut self, change: &Change<'_>) -> StepResult<()> {
        let (mut paging, mut members) = self.known(change).before_page();
        let (failures, is_first_page) = (paging.failures, paging.is_at_start());
        let id = self.links[change.link].known.remote_id();

        match read_members(&self.peer, id, &mut paging, &mut members).await {
            Ok(status) => {
                self.has_progressed |= status == MemberListStatus::Partial;
                let now = self.clock.now();
                self.known(change).after_page((status, paging), members, change.desired, now);
                Ok(())
            }
            Err(ListError::Request(retry @ Outcome::Retry { .. })) => {
                if is_first_page {
                    self.known(change).restart_pages(failures);
                }
                Err(retry)
            }
            // A cursor may have expired, so begin again.
            Err(_) => {
                self.known(change).restart_pages(failures + 1);
                Err(Outcome::retry(Reason::Protocol))
            }
        }
    }

    /// Reads a leaver who seems to remain, a joiner who was refused, or one whose id may be a stranger's.
    async fn read_user(&mut self, change: &mut Change<'_>, id: String) -> StepResult<()> {
        self.peer.allow_time_for_proof();
        let response = self.peer.read(Subject::ANY_USER, &id, BodySelection::Nothing).await?;
        if response.asks_for_pause() {
            return Err(response.outcome());
        }

        let is_leaver = self.known(change).keeps_access().contains(&id);
        let state = match response.resource_with_id(&id) {
            _ if is_gone(&response) => UserState::Gone,
            Some(user) if !is_leaver && is_numbered_id(&id) && !self.is_own_user(&id, &user.resource).await? => {
                UserState::Unproven
            }
            _ => UserState::Present,
        };

        if is_leaver && state == UserState::Gone {
            let is_read_back = true;
            self.known(change).confirm_leavers(&[id.as_str()].into_iter().collect(), is_read_back);
            self.has_progressed = true;
        }
        change.tried.users.insert(id, state);
        Ok(())
    }

    /// Leaves the joiners whom the destination has lost to deliveries of their own, which restore them.
    ///
    /// That marks their memberships. If the group's delivery for those marks restored them again, that could go on for
    /// ever, without any wait. A deferred attempt does not make the next one a retry. So if it has left members dirty,
    /// a lost joiner fails the delivery.
    pub(super) fn leave_out_lost_joiners(&mut self, change: &mut Change<'_>) {
        if !self.links[change.link].may_restore_members && !self.is_retry() {
            return;
        }

        // A new user may be missing in an old read, so she is lost only if she was refused too.
        let tried = &change.tried;
        let was_refused = |id: &str| {
            let mut refusals = tried.refusals_of(&[Purpose::Join]);
            refusals.any(|(request, reply)| reply.answer == Answer::Refused && request.ids.contains(id))
        };
        let is_lost = |(id, state): &(&String, &UserState)| match state {
            UserState::Present => false,
            UserState::Gone => was_refused(id),
            UserState::Unproven => true,
        };
        let lost: RemoteIds = tried.users.iter().filter(is_lost).map(|(id, _)| id.as_str()).collect();

        for id in lost.without(&change.tried.left_out).iter() {
            self.known(change).await_member(id);
            self.follow_up.lost_users.push(id.to_owned());
        }
        change.tried.left_out = lost;
    }
}

/// Whether a destination that is running may fail this read in every attempt.
fn is_about_the_read(outcome: Outcome) -> bool {
    match outcome {
        Outcome::Retry { reason: Reason::Code(status), not_before: None } => {
            status.get() == 500 || is_gateway_timeout(status.get())
        }
        outcome => outcome == Outcome::retry(Reason::Timeout),
    }
}
