//! Brings a group's members at a destination up to date. Members are added and removed by name, because some
//! destinations accept a whole list and ignore it. Leavers go first, as a [revocation](super::revocation).
//!
//! A user whose membership is marked dirty is added or removed, whatever the link says.

use std::mem::take;

use postrider_actors::{Outcome, Reason};
use sqlx::types::Json;

use super::body::{BodySelection, ParsedBody};
use super::content::EXTERNAL_ID_ATTRIBUTE;
use super::destinations::ChangeMethod;
use super::links::{RemoteObservation, ResourceLink, subjects_by_remote_id};
use super::member_batches::MemberChange;
use super::member_list::{MemberListStatus, is_refusal, read_all_members, read_members};
use super::paging::{ListError, PagingState};
use super::provision::{Provisioner, StepResult, is_gone, read_error_outcome};
use super::quirks::DestinationQuirks;
use super::remote_ids::RemoteIds;
use super::response::ScimResponse;
use super::revocation::Target;
use super::subject::Subject;
use super::update::{Update, combine};
use crate::outbound::Method;

/// A PATCH sets all members at once only if they are no more than these.
const MAX_MEMBERS_PER_REPLACE: usize = 100;

/// After so many failed readings of a group's members, the group is sent without one.
const MAX_READ_FAILURES: u32 = 3;

/// The outcome if the addition of a member finds no target, although the destination shows the user. Time may help.
pub(super) const NO_TARGET_RETRY: Outcome = Outcome::retry(Reason::NoTarget);

/// Whether these members fit into one PATCH.
pub(super) fn is_small(members: &RemoteIds) -> bool {
    !members.has_more_than(MAX_MEMBERS_PER_REPLACE)
}

/// The result of a joiner's request.
enum Joining {
    Done,
    /// The user exists, so a whole list may get her in.
    Refused(Outcome),
    /// The user is gone, or cannot be read.
    InDoubt(Outcome),
}

impl Provisioner<'_> {
    /// Removes the members who left, and adds those who joined.
    pub(super) async fn update_members(&mut self, update: &mut Update) -> StepResult<()> {
        let is_small = is_small(&update.content.members);
        let are_others_unknown = match update.link.unread_members {
            Some(_) => !self.read_members(update).await?,
            None if is_small && (self.is_retry || update.may_have_a_joiner_already()) => {
                !self.find_unnoted_changes(update).await? && self.is_retry
            }
            None => false,
        };

        let unfinished = Box::pin(self.revoke(update, Target::Members { is_small })).await?;
        let mut added = self.add_members(update).await;

        // Only a whole list can remove members whom Postrider does not know.
        if are_others_unknown && added.is_ok() {
            added = self.replace_unknown_members(update).await;
        }
        combine(unfinished, added)
    }

    /// Reads the members of a group that another client may have filled, and returns whether it shows any. Each page is
    /// noted, so that another attempt can go on from there.
    async fn read_members(&mut self, update: &mut Update) -> StepResult<bool> {
        let Update { content, link, .. } = update;
        let group = content.subject;
        let members_before = link.members.clone();
        // A read that lags may lack a leaver who joined a moment ago.
        link.dirty.members = link.dirty.members.union(&members_before.without(&content.members));

        while let Some(Json(mut paging)) = link.unread_members.clone() {
            let restarted_paging = PagingState::with_failures(paging.failures + 1);
            let link_after_failure = ResourceLink { unread_members: Some(Json(restarted_paging)), ..link.clone() };
            // The attempt may run out of time before there is a response. The first page may be too large for any
            // attempt, so it counts as failed until it has arrived.
            let if_interrupted = if paging.is_at_start() { link_after_failure.clone() } else { link.clone() };
            self.observe(RemoteObservation::Linked(group, if_interrupted));

            let read = match paging.failures >= MAX_READ_FAILURES {
                true => Ok(MemberListStatus::Refused),
                false => read_members(&self.peer, &link.remote_id, &mut paging, &mut link.members).await,
            };
            link.unread_members = match read {
                Ok(MemberListStatus::Partial) => Some(Json(paging)),
                Ok(MemberListStatus::Complete) if !link.members.is_empty() => None,
                // The group's members are unknown, so mark every member in the link as dirty. An empty result counts as
                // unknown, because a search is also empty if the destination does not know its filter.
                Ok(_) => {
                    link.members = link.members.union(&members_before);
                    link.dirty.members = link.dirty.members.union(&link.members);
                    link.unread_members = None;
                    self.note_link(update);
                    return Ok(false);
                }
                Err(ListError::Request(outcome @ Outcome::Retry { .. })) => {
                    self.observe(RemoteObservation::Linked(group, link.clone()));
                    return Err(outcome);
                }
                // A cursor may have expired, so begin again.
                Err(_) => {
                    self.observe(RemoteObservation::Linked(group, link_after_failure));
                    return Err(Outcome::retry(Reason::Protocol));
                }
            };
            self.has_progressed |= link.unread_members.is_some();
        }

        link.dirty.members = link.dirty.members.without(&link.members);
        self.note_link(update);
        Ok(true)
    }

    /// Looks for changes that an earlier attempt has made without noting them. Returns whether the group shows any
    /// members.
    async fn find_unnoted_changes(&mut self, update: &mut Update) -> StepResult<bool> {
        self.peer.allow_time_for_proof();
        let response = self.peer.read(update.content.subject, &update.link.remote_id, BodySelection::Members).await?;
        if response.asks_for_pause() {
            return Err(response.outcome());
        }

        // Ever smaller batches would lead to this probe too, but with more writes, which a rate limit may refuse.
        if is_gone(&response) {
            let probe = self.probe_group(update).await?;
            if probe.asks_for_pause() {
                return Err(probe.outcome());
            }
            self.end_if_group_is_gone(update, &probe).await?;
        }

        // Sending the same attributes again could take a PUT.
        let Update { content, link, .. } = update;
        if let Some(ParsedBody { resource, .. }) = response.resource_with_id(&link.remote_id)
            && resource.name(content.subject) == Some(content.name())
            && resource.external_id.as_ref().is_none_or(|theirs| theirs == content.external_id())
            && content.was_attribute_sent(EXTERNAL_ID_ATTRIBUTE, link)
        {
            *link = content.link_after_update(link.clone(), response.etag());
        }
        let Some(shown) = response.shown_members(&link.remote_id) else {
            self.note_link(update);
            return Ok(false);
        };

        // The destination's administrator may have added users who have no link.
        let unexpected = shown.without(&content.members).without(&link.members);
        let mut added = shown.filter(|id| content.members.contains(id));
        if !unexpected.is_empty() {
            let unexpected: Vec<&str> = unexpected.iter().collect();
            let destination = self.destination.id;
            let reading = self.reads.with_connection(async |connection| {
                subjects_by_remote_id(connection, destination, "user", &unexpected).await
            });
            let linked = reading.await.map_err(read_error_outcome)?;
            added = added.union(&linked.keys().map(String::as_str).collect());
        }

        link.members = link.members.union(&added);
        link.dirty.members = link.dirty.members.without(&added);
        self.note_link(update);
        Ok(true)
    }

    /// Adds the joiners by name, and falls back to a whole list. A refused member does not hold up the others: the
    /// last refusal is returned after all batches.
    async fn add_members(&mut self, update: &mut Update) -> StepResult<()> {
        self.begin_batches(update, MemberChange::Add, update.joiners());

        let mut shown_members = None;
        let mut may_send_list = true;
        let mut last_refusal = None;
        while let Some((first_member, response)) = self.send_next_batch(update).await? {
            let lacks_patch = self.lacks_group_patch(update, &response).await?;
            if lacks_patch || response.status() == 501 {
                self.end_batches(update);
                return self.add_without_names(update, lacks_patch, response.outcome()).await;
            }

            // Some destinations that need PUT fail at a PATCH.
            if response.status() == 500 && self.is_retry && !self.method.is_patch() {
                let is_added = self.add_refused_member(update, &first_member, response.outcome()).await?;
                return if is_added { Ok(()) } else { Err(response.outcome()) };
            }

            let batch_refusal = match self.judge_joining(update, &first_member, &response, &mut shown_members).await? {
                Joining::Done => None,
                Joining::Refused(outcome) if take(&mut may_send_list) => {
                    if self.add_refused_member(update, &first_member, outcome).await? {
                        return Ok(());
                    }
                    Some(outcome)
                }
                Joining::Refused(outcome) | Joining::InDoubt(outcome) => Some(outcome),
            };
            self.finish_batch(update, batch_refusal.is_none());
            self.has_progressed |= batch_refusal.is_none();
            last_refusal = batch_refusal.or(last_refusal);
        }

        self.end_batches(update);
        last_refusal.map_or(Ok(()), Err)
    }

    /// Judges the `response` to an addition. The status of a refusal does not say whether it is about the request or
    /// the user `id`, so the destination is asked what it has. The group's members are read once, into `shown`.
    async fn judge_joining(
        &mut self,
        update: &Update,
        id: &str,
        response: &ScimResponse,
        shown: &mut Option<Option<RemoteIds>>,
    ) -> StepResult<Joining> {
        match response.status() {
            200..=299 => return Ok(Joining::Done),
            400 | 404 | 409 | 410 | 413 | 422 => {}
            // Some destinations that need PUT forbid a PATCH.
            403 if !self.method.is_patch() && is_refusal(response.outcome()) => {}
            _ => return Err(response.outcome()),
        }

        if shown.is_none() {
            *shown = Some(self.find_shown_members(&update.link).await?);
        }
        let is_member_already = match shown {
            Some(Some(members)) => members.contains(id),
            _ => response.error_reason() == Some(Reason::Uniqueness),
        };
        if is_member_already {
            return Ok(Joining::Done);
        }

        let user_response = self.peer.read(Subject::ANY_USER, id, BodySelection::Nothing).await?;
        Ok(match user_response.outcome() {
            // A failure would block later removals from the group. The user's own delivery restores the user instead.
            _ if is_gone(&user_response) && !self.should_await_dirty_members(&update.content) => {
                self.left_out.push(id.to_owned());
                Joining::Done
            }
            _ if is_gone(&user_response) => Joining::InDoubt(response.outcome()),
            retry if user_response.asks_for_pause() => return Err(retry),
            // Another error may be about this user alone.
            retry @ Outcome::Retry { .. } if !is_refusal(retry) => Joining::InDoubt(retry),
            _ if response.is_no_target() => Joining::Refused(NO_TARGET_RETRY),
            _ => Joining::Refused(response.outcome()),
        })
    }

    /// Sends whole lists to get the user `id` in. Returns whether the group then shows all joiners.
    async fn add_refused_member(&mut self, update: &mut Update, id: &str, refusal: Outcome) -> StepResult<bool> {
        // PUT erases more, so a destination that is known to take PATCH gets it only if PATCH cannot find the user.
        let may_put = refusal == NO_TARGET_RETRY || !self.method.is_patch();
        for method in self.list_methods(update, true, may_put) {
            let response = self.send_member_list(update, method).await?;
            if response.outcome() != Outcome::Succeeded {
                continue;
            }

            let shown = match response.shown_members(&update.link.remote_id) {
                Some(shown) => Some(shown),
                None => self.find_shown_members(&update.link).await?,
            };
            if shown.is_some_and(|shown| shown.contains(id) && update.joiners().without(&shown).is_empty()) {
                self.end_batches(update);
                update.note_joiners_sent();
                self.note_link(update);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Sends a whole list to a destination that cannot add members by name.
    async fn add_without_names(&mut self, update: &mut Update, lacks_patch: bool, first: Outcome) -> StepResult<()> {
        let mut refusal = first;
        for method in self.list_methods(update, !lacks_patch, true) {
            let response = self.send_member_list(update, method).await?;
            let shown = response.shown_members(&update.link.remote_id);
            let is_ignored = shown.is_some_and(|shown| update.joiners().iter().all(|id| !shown.contains(id)));

            if response.outcome() == Outcome::Succeeded && !is_ignored {
                if lacks_patch {
                    self.peer.update_quirks(DestinationQuirks::prefer_put_for_groups);
                }
                update.note_joiners_sent();
                self.note_link(update);
                return Ok(());
            }
            if !matches!(response.status(), 200..=299 | 404 | 405 | 501) {
                refusal = response.outcome();
            }
        }
        Err(refusal)
    }

    async fn replace_unknown_members(&mut self, update: &mut Update) -> StepResult<()> {
        // A list would lack the members whose link is in doubt.
        for method in self.list_methods(update, update.content.unproven_members.is_empty(), false) {
            // The next attempt must be a retry, because only that sends the list again.
            let had_progressed = take(&mut self.has_progressed);
            let response = self.send_member_list(update, method).await?;
            self.has_progressed = had_progressed;

            if response.outcome() == Outcome::Succeeded {
                self.note_link(update);
                return Ok(());
            }
        }
        tracing::warn!(
            destination = %self.destination.id,
            group = %update.content.subject.id(),
            "cannot read or replace the members of a group; it may keep some who do not belong"
        );
        Ok(())
    }

    /// The methods that can carry the whole list of members.
    fn list_methods(&self, update: &Update, may_patch: bool, may_put: bool) -> impl Iterator<Item = Method> + use<> {
        let patch = (may_patch && is_small(&update.content.members)).then_some(Method::PATCH);
        let put = (may_put && self.method.setting() != ChangeMethod::Patch).then_some(Method::PUT);
        patch.into_iter().chain(put)
    }

    /// Sends all members with one request. The response is a success, a final refusal or a second 500.
    async fn send_member_list(&mut self, update: &mut Update, method: Method) -> StepResult<ScimResponse> {
        let Update { content, link, .. } = update;
        let body = match method {
            Method::PUT => content.build_put_body(&link.remote_id),
            _ => content.build_member_list_patch(),
        };
        let response = self.send_change(method, content.subject, link, None, body).await?;

        match response.outcome() {
            Outcome::Succeeded => link.etag = response.etag(),
            _ if response.status() == 500 && self.is_retry => {}
            outcome if !is_refusal(outcome) => return Err(outcome),
            _ => {}
        }
        Ok(response)
    }

    /// The members that the group shows, or that a search finds. An empty list proves nothing, because some
    /// destinations never show members.
    async fn find_shown_members(&self, link: &ResourceLink) -> StepResult<Option<RemoteIds>> {
        Ok(self.list_members(link).await?.filter(|members| !members.is_empty()))
    }

    /// Reads the group, and searches for its users if it shows none. `None` if neither gives a whole list.
    pub(super) async fn list_members(&self, link: &ResourceLink) -> StepResult<Option<RemoteIds>> {
        // A very large group must leave the attempt time to go on.
        let time = self.peer.client.total_timeout() / 4;

        match tokio::time::timeout(time, read_all_members(&self.peer, &link.remote_id)).await {
            Ok(Ok((MemberListStatus::Complete, members, false))) => Ok(Some(members)),
            Ok(Err(ListError::Request(retry @ Outcome::Retry { .. }))) if !self.is_retry => Err(retry),
            _ => Ok(None),
        }
    }
}
