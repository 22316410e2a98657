//! Brings a group's members at a destination up to date by PATCH, in requests that destinations accept.
//!
//! Each request only adds or only removes members, and has at most 100 of them. Any of them can be repeated without
//! harm. The members that the destination has after each request are noted, so an interrupted change goes on from there.
//! A user whose membership is marked dirty is added or removed, whatever the link says.
//!
//! The status of a refusal does not say whether it is about the group, the request or one member: Microsoft Entra ID
//! answers 404 both if the group is gone and if a member has left already. So the destination is asked what it has.

use std::mem::{replace, take};

use postrider_actors::{Outcome, Reason};
use serde_json::{Value, json};
use sqlx::types::Json;

use super::body::BodySelection;
use super::content::{
    DesiredResource, build_patch, member_values, quote_filter_value, remove_operation, replace_operation,
};
use super::links::{RemoteObservation, ResourceLink};
use super::member_list::{MemberListStatus, read_all_members, read_members};
use super::paging::{ListError, PagingState};
use super::provision::{Provisioner, StepResult, is_gone};
use super::quirks::DestinationQuirks;
use super::remote_ids::RemoteIds;
use super::response::ScimResponse;
use super::subject::Subject;
use crate::outbound::Method;

/// All members are set at once only if they are no more than these. Otherwise, some would be out of the group for a
/// while.
const MAX_MEMBERS_PER_REPLACE: usize = 100;

/// After so many failed readings of a group's members, the group is sent without one.
const MAX_READ_FAILURES: u32 = 3;

/// The outcome if a change of a member finds no target, although the destination shows one. PUT may help, or time.
pub(super) const NO_TARGET_RETRY: Outcome = Outcome::retry(Reason::NoTarget);

/// Members to add or to remove with one request.
#[derive(Debug, PartialEq, Eq)]
struct MemberBatch {
    is_removal: bool,
    ids: Vec<String>,
}

/// A change of a group's members, and how far it has come. The ids are taken in their order.
pub(super) struct MemberSync {
    group: Subject,
    /// The members that the destination had, or may have had.
    before: RemoteIds,
    /// Those of them that it may not have had.
    dirty: RemoteIds,
    wanted: RemoteIds,
    /// Whether all members who left are removed.
    are_removals_done: bool,
    /// Whether all others are added, too.
    is_complete: bool,
    /// The last id that was added or removed, or that the destination refused.
    cursor: String,
    /// Members that the destination refused to add or to remove.
    refused: Vec<String>,
    /// The members of the request that is being sent.
    in_flight: Vec<String>,
}

impl MemberSync {
    fn new(group: Subject, link: &ResourceLink, wanted: RemoteIds) -> Self {
        let (before, dirty) = (link.members.union(&link.dirty.members), link.dirty.members.clone());
        Self {
            group,
            before,
            dirty,
            wanted,
            are_removals_done: false,
            is_complete: false,
            cursor: String::new(),
            refused: Vec::new(),
            in_flight: Vec::new(),
        }
    }

    /// The members to change with the next request.
    fn next_batch(&mut self, quirks: DestinationQuirks) -> Option<MemberBatch> {
        if !self.are_removals_done {
            let left = self.before.after(&self.cursor).filter(|id| !self.wanted.contains(id));
            self.in_flight = left.take(quirks.max_removals).map(str::to_owned).collect();
            if !self.in_flight.is_empty() {
                return Some(MemberBatch { is_removal: true, ids: self.in_flight.clone() });
            }
            (self.are_removals_done, self.cursor) = (true, String::new());
        }
        let joined = self.wanted.after(&self.cursor).filter(|id| !self.before.contains(id) || self.dirty.contains(id));
        self.in_flight = joined.take(quirks.max_additions).map(str::to_owned).collect();
        self.is_complete = self.in_flight.is_empty();
        (!self.is_complete).then(|| MemberBatch { is_removal: false, ids: self.in_flight.clone() })
    }

    /// Goes on behind the members of the last request.
    fn finish_batch(&mut self, is_refused: bool) {
        self.cursor = self.in_flight.last().cloned().unwrap_or_default();
        self.refused.extend(self.in_flight.drain(..).filter(|_| is_refused));
    }

    /// The members that the destination has now.
    fn current_members(&self) -> RemoteIds {
        if self.is_complete && self.refused.is_empty() {
            return self.wanted.clone();
        }
        let is_refused = |id: &str| self.refused.iter().any(|refused| refused == id);
        let stays =
            |id: &&str| self.wanted.contains(id) || is_refused(id) || (!self.are_removals_done && **id > *self.cursor);
        let last_added = if self.are_removals_done { &*self.cursor } else { "" };
        let joined = self.wanted.iter().take_while(|id| *id <= last_added).filter(|id| !is_refused(id));
        self.before.iter().filter(stays).chain(joined).collect()
    }

    /// The users whose membership is uncertain now. A request without a response may have been carried out.
    fn dirty_members(&self) -> RemoteIds {
        let has_passed = |id: &str| match self.wanted.contains(id) {
            true => self.are_removals_done && id <= &*self.cursor,
            false => self.are_removals_done || id <= &*self.cursor,
        };
        let stays = |id: &&str| !has_passed(id) || self.refused.iter().any(|refused| refused == id);
        self.dirty.iter().filter(stays).chain(self.in_flight.iter().map(String::as_str)).collect()
    }
}

impl MemberBatch {
    /// The request. Some destinations take removed members only as a list of values, which RFC 7644 does not define.
    fn to_patch(&self, removes_by_value: bool) -> Value {
        let remove_member = |id: &String| remove_operation(&format!("members[value eq {}]", quote_filter_value(id)));
        let op = if self.is_removal { "remove" } else { "add" };
        build_patch(match self.is_removal && !removes_by_value {
            true => self.ids.iter().map(remove_member).collect(),
            false => vec![json!({ "op": op, "path": "members", "value": member_values(&self.ids) })],
        })
    }
}

impl Provisioner<'_> {
    /// Notes the members that the destination has after a change, also an interrupted one, and sets them in `current_link`.
    pub(super) fn save_member_progress(&mut self, current_link: Option<&mut ResourceLink>) {
        let Some(change) = self.member_sync.take() else { return };
        let now = (change.current_members(), change.dirty_members());
        let observed = self.observations.iter_mut().filter_map(|observation| match observation {
            RemoteObservation::Linked(subject, link) if *subject == change.group => Some(link),
            _ => None,
        });
        let unanswered = self.unconfirmed_write.as_mut().filter(|(subject, _)| *subject == change.group);
        for link in observed.chain(unanswered.map(|(_, link)| link)).chain(current_link) {
            (link.members, link.dirty.members) = now.clone();
        }
    }

    /// Sends the changes of a group's members. `is_certain` says that no unnoted request has changed them.
    /// Returns false if no PATCH finds the group.
    ///
    /// If the destination refuses a change that is still needed, all members are set at once, if they are few. If it
    /// refuses that too, it gets smaller changes: of 20 members, and then of one. So a single member that it refuses does not
    /// keep out the others.
    pub(super) async fn reconcile_members(
        &mut self,
        content: &DesiredResource,
        link: &mut ResourceLink,
        is_certain: bool,
        was_changed: bool,
    ) -> StepResult<bool> {
        let wanted = &content.members;
        let mut may_set_all =
            !wanted.has_more_than(MAX_MEMBERS_PER_REPLACE) && !self.peer.quirks().refuses_member_replace;
        let is_unknown = !is_certain || link.unread_members.is_some();
        if is_unknown && take(&mut may_set_all) && self.replace_members(content, link).await? {
            return Ok(true);
        }
        if was_changed {
            link.dirty.members = link.dirty.members.union(wanted);
        }
        self.read_members(content.subject, link).await?;
        self.observe(RemoteObservation::Linked(content.subject, link.clone()));
        let (mut removes_by_value, mut was_sought, mut remote_members, mut refusal) = (false, false, None, None);
        let (may_leave_out, mut sizes) = (!self.should_await_dirty_members(content), self.peer.quirks());
        self.member_sync = Some(MemberSync::new(content.subject, link, wanted.clone()));
        while let Some(batch) = self.member_sync.as_mut().and_then(|members| members.next_batch(sizes)) {
            let request = batch.to_patch(removes_by_value).to_string();
            let response = self.send_change(Method::PATCH, content.subject, link, None, request).await?;
            if is_gone(&response) && !replace(&mut was_sought, true) && !self.can_patch_group(content, link).await? {
                return Ok(false);
            }
            let is_done = match (response.status(), &*batch.ids) {
                (200..=299, _) => {
                    link.etag = response.etag();
                    true
                }
                (400 | 404 | 409 | 410 | 422, [id]) => {
                    self.is_already_applied(link, id, batch.is_removal, &response, &mut remote_members).await?
                }
                (400 | 404 | 409 | 410 | 413 | 422 | 501, ids) if may_set_all || ids.len() > 1 => false,
                _ => return Err(response.outcome()),
            };
            let refused = match &*batch.ids {
                _ if is_done => None,
                _ if take(&mut may_set_all) && self.replace_members(content, link).await? => return Ok(true),
                [_] if batch.is_removal && !is_no_target(&response) && !removes_by_value => {
                    removes_by_value = true;
                    continue;
                }
                [id] => {
                    removes_by_value = false;
                    let user = self.peer.read(Subject::ANY_USER, id, BodySelection::Nothing).await?;
                    match user.outcome() {
                        // A deleted user has no access, even if the group still lists her.
                        _ if is_gone(&user) && batch.is_removal => None,
                        // A failure would block later removals from the group. The user's own delivery restores her instead.
                        _ if is_gone(&user) && may_leave_out && response.status() < 500 => {
                            self.left_out.push(id.clone());
                            None
                        }
                        _ if is_gone(&user) => Some(response.outcome()),
                        retry @ Outcome::Retry { not_before: Some(_), .. } => return Err(retry),
                        retry @ Outcome::Retry { .. } if matches!(user.status(), 429 | 503) => return Err(retry),
                        // Another error may be about this user alone. A 501 would be taken for a refusal of PATCH.
                        retry @ Outcome::Retry { .. } if user.status() != 501 => Some(retry),
                        _ if is_no_target(&response) => Some(NO_TARGET_RETRY),
                        _ => Some(response.outcome()),
                    }
                }
                ids => {
                    let fewer = if ids.len() > 20 { 20 } else { 1 };
                    self.peer.update_quirks(|quirks| match batch.is_removal {
                        true => quirks.max_removals = fewer,
                        false => quirks.max_additions = fewer,
                    });
                    *(if batch.is_removal { &mut sizes.max_removals } else { &mut sizes.max_additions }) = fewer;
                    continue;
                }
            };
            // A refused member explains the refusals of larger requests, so later attempts need not keep them small.
            if response.outcome() != Outcome::Succeeded {
                self.peer.update_quirks(DestinationQuirks::reset_member_limits);
            }
            self.member_sync.iter_mut().for_each(|members| members.finish_batch(refused.is_some()));
            self.observe(RemoteObservation::Linked(content.subject, link.clone()));
            self.has_progressed |= refused.is_none();
            refusal = refused.or(refusal);
        }
        // The limits may come from a member whose refusal ended an earlier attempt, so they end with the change.
        self.peer.update_quirks(DestinationQuirks::reset_member_limits);
        refusal.map_or(Ok(true), Err)
    }

    /// Whether a PATCH that names no member finds the group. A GET would not show that the destination knows PATCH.
    async fn can_patch_group(&mut self, content: &DesiredResource, link: &mut ResourceLink) -> StepResult<bool> {
        let request =
            build_patch(vec![replace_operation(content.subject.name_attribute(), content.name().into())]).to_string();
        let response = self.send_change(Method::PATCH, content.subject, link, None, request).await?;
        match response.outcome() {
            Outcome::Succeeded => link.etag = response.etag(),
            outcome @ Outcome::Retry { .. } => return Err(outcome),
            _ => {}
        }
        Ok(!is_gone(&response))
    }

    /// Whether the refused change of the member `id` is not needed. The members that the destination shows decide, and are
    /// read once into `remote_members`. An empty list proves nothing, because some destinations never show members.
    ///
    /// Without a list, the refusal decides: `uniqueness` means that an added user is a member already, and `noTarget` or 404
    /// that a removed one has left already.
    async fn is_already_applied(
        &self,
        link: &ResourceLink,
        id: &str,
        is_removal: bool,
        response: &ScimResponse,
        remote_members: &mut Option<RemoteIds>,
    ) -> StepResult<bool> {
        if remote_members.is_none() {
            // A very large group must leave the attempt time to go on.
            let time = self.peer.client.total_timeout() / 4;
            *remote_members =
                Some(match tokio::time::timeout(time, read_all_members(&self.peer, &link.remote_id)).await {
                    Ok(Ok((MemberListStatus::Complete, remote, false))) => remote,
                    Ok(Err(ListError::Request(retry @ Outcome::Retry { .. }))) if !self.is_retry => return Err(retry),
                    _ => RemoteIds::default(),
                });
        }
        Ok(match remote_members.as_ref().filter(|remote| !remote.is_empty()) {
            Some(remote) => remote.contains(id) != is_removal,
            None if is_removal => is_no_target(response),
            None => response.error_reason() == Some(Reason::Uniqueness),
        })
    }

    /// Reads the members of a group that another client may have filled. Each page is noted, so that another attempt can
    /// go on from there.
    async fn read_members(&mut self, group: Subject, link: &mut ResourceLink) -> StepResult<()> {
        while let Some(Json(mut paging)) = link.unread_members.clone() {
            let anew = PagingState::with_failures(paging.failures + 1);
            let failed = ResourceLink { unread_members: Some(Json(anew)), ..link.clone() };
            // The attempt may run out of time before there is a response. The first may be too large for any attempt.
            self.observe(RemoteObservation::Linked(group, if paging.is_at_start() { &failed } else { &*link }.clone()));
            let read = match paging.failures >= MAX_READ_FAILURES {
                true => Ok(MemberListStatus::Refused),
                false => read_members(&self.peer, &link.remote_id, &mut paging, &mut link.members).await,
            };
            link.unread_members = match read {
                Ok(MemberListStatus::Partial) => Some(Json(paging)),
                Ok(MemberListStatus::Complete) => None,
                Ok(MemberListStatus::EmptyOrHidden | MemberListStatus::Refused) => {
                    let (destination, group) = (self.destination.id, group.id());
                    tracing::warn!(
                        %destination,
                        %group,
                        "cannot read or replace the members of a group; it may keep some who do not belong"
                    );
                    link.dirty.members = link.dirty.members.union(&link.members);
                    None
                }
                Err(ListError::Request(outcome @ Outcome::Retry { .. })) => {
                    self.observe(RemoteObservation::Linked(group, link.clone()));
                    return Err(outcome);
                }
                // A cursor may have expired, so begin again.
                Err(_) => {
                    self.observe(RemoteObservation::Linked(group, failed));
                    return Err(Outcome::retry(Reason::Protocol));
                }
            };
            self.has_progressed |= link.unread_members.is_some();
        }
        Ok(())
    }

    /// Replaces all members with one request. False if the destination does not take such a request, or refuses a member.
    async fn replace_members(&mut self, content: &DesiredResource, link: &ResourceLink) -> StepResult<bool> {
        let request =
            build_patch(vec![replace_operation("members", member_values(content.members.iter()))]).to_string();
        let response = self.send_change(Method::PATCH, content.subject, link, None, request).await?;
        match response.status() {
            200..=299 => {
                self.observe(RemoteObservation::Linked(
                    content.subject,
                    content.link_after_replace(link.remote_id.clone(), response.etag()),
                ));
                self.member_sync = None;
                self.peer.update_quirks(DestinationQuirks::reset_member_limits);
                return Ok(true);
            }
            404 | 410 => {}
            400 | 409 | 413 | 422 | 501 => self.peer.update_quirks(|quirks| quirks.refuses_member_replace = true),
            _ => return Err(response.outcome()),
        }
        Ok(false)
    }
}

fn is_no_target(response: &ScimResponse) -> bool {
    is_gone(response) || response.error_reason() == Some(Reason::NoTarget)
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn parse_batch(text: &str) -> MemberBatch {
        MemberBatch {
            is_removal: text.starts_with('-'),
            ids: text[1..].split_whitespace().map(str::to_owned).collect(),
        }
    }

    fn parse_ids(text: &str) -> RemoteIds {
        text.split_whitespace().collect()
    }

    #[test]
    fn members_leave_first_and_refused_ones_are_left_out() {
        let quirks = DestinationQuirks { max_removals: 1, max_additions: 2, ..DestinationQuirks::default() };
        let link =
            ResourceLink { members: parse_ids("a b c"), ..ResourceLink::with_unknown_content(String::new(), None) };
        let mut members = MemberSync::new(Subject::from_kind("group", Uuid::nil()), &link, parse_ids("c d e f g"));
        let steps =
            [("-a", true, "a b c"), ("-b", false, "a c"), ("+d e", false, "a c d e"), ("+f g", true, "a c d e")];
        for (expected, is_refused, after) in steps {
            assert_eq!(members.next_batch(quirks), Some(parse_batch(expected)));
            members.finish_batch(is_refused);
            assert_eq!(members.current_members(), parse_ids(after));
        }
        assert_eq!((members.next_batch(quirks), members.current_members()), (None, parse_ids("a c d e")));
    }

    #[test]
    fn a_member_stays_dirty_until_its_request_gets_a_response() {
        let quirks = DestinationQuirks { max_removals: 1, max_additions: 1, ..DestinationQuirks::default() };
        let mut link =
            ResourceLink { members: parse_ids("a b"), ..ResourceLink::with_unknown_content(String::new(), None) };
        link.dirty.members = parse_ids("b x");
        let mut members = MemberSync::new(Subject::from_kind("group", Uuid::nil()), &link, parse_ids("a b c"));
        for (expected, unanswered, answered) in [("-x", "b x", "b"), ("+b", "b", ""), ("+c", "c", "")] {
            assert_eq!(
                (members.next_batch(quirks), members.dirty_members()),
                (Some(parse_batch(expected)), parse_ids(unanswered))
            );
            members.finish_batch(false);
            assert_eq!(members.dirty_members(), parse_ids(answered));
        }
        assert_eq!((members.next_batch(quirks), members.current_members()), (None, parse_ids("a b c")));
    }
}
