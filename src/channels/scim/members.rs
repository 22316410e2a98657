//! Brings a group's members at a destination up to date by PATCH, in requests that destinations accept.
//!
//! Each request only adds or only removes members, and has at most 100 of them. Any of them can be repeated without
//! harm. The members that the destination has after each request are noted, so an interrupted change goes on from there.
//! A user whose membership is in doubt is added or removed, whatever the link says.
//!
//! The status of a refusal does not say whether it is about the group, the request or one member: Microsoft Entra ID
//! answers 404 both if the group is gone and if a member has left already. So the destination is asked what it has.

use std::mem::{replace, take};

use postrider_actors::{Outcome, Reason};
use serde_json::{Value, json};
use sqlx::types::Json;

use super::answer::Answer;
use super::body::Keep;
use super::content::{Content, filter_string, patch_of, remove, set, values};
use super::links::{Learnt, Link};
use super::member_list::{MemberList, read_all_members, read_members};
use super::paging::{Paging, Unlisted};
use super::provision::{Provisioner, Step, is_gone};
use super::quirks::Quirk;
use super::remote_ids::RemoteIds;
use super::subject::Subject;
use crate::outbound::Method;

/// All members are set at once only if they are no more than these. Otherwise, some would be out of the group for a
/// while.
const SET_AT_ONCE: usize = 100;

/// After so many failed readings of a group's members, the group is sent without one.
const FAILED_READINGS: u32 = 3;

/// The outcome if a change of a member finds no target, although the destination shows one. PUT may help, or time.
pub(super) const CONTRADICTED: Outcome = Outcome::retry(Reason::NoTarget);

/// Members to add or to remove with one request.
#[derive(Debug, PartialEq, Eq)]
struct Change {
    removes: bool,
    ids: Vec<String>,
}

/// A change of a group's members, and how far it has come. The ids are taken in their order.
pub(super) struct MemberChange {
    group: Subject,
    /// The members that the destination had, or may have had.
    before: RemoteIds,
    /// Those of them that it may not have had.
    doubted: RemoteIds,
    wanted: RemoteIds,
    /// Whether all members who left are removed.
    are_removed: bool,
    /// Whether all others are added, too.
    is_complete: bool,
    /// The last id that was added or removed, or that the destination refused.
    last: String,
    /// Members that the destination refused to add or to remove.
    refused: Vec<String>,
    /// The members of the request that is being sent.
    asked: Vec<String>,
}

impl MemberChange {
    fn new(group: Subject, link: &Link, wanted: RemoteIds) -> Self {
        let (before, doubted) = (link.members.with(&link.doubts.members), link.doubts.members.clone());
        let (last, refused, asked) = Default::default();
        Self { group, before, doubted, wanted, are_removed: false, is_complete: false, last, refused, asked }
    }

    /// The members to change with the next request.
    fn next(&mut self, quirk: Quirk) -> Option<Change> {
        if !self.are_removed {
            let left = self.before.after(&self.last).filter(|id| !self.wanted.contains(id));
            self.asked = left.take(quirk.removes_at_once).map(str::to_owned).collect();
            if !self.asked.is_empty() {
                return Some(Change { removes: true, ids: self.asked.clone() });
            }
            (self.are_removed, self.last) = (true, String::new());
        }
        let joined = self.wanted.after(&self.last).filter(|id| !self.before.contains(id) || self.doubted.contains(id));
        self.asked = joined.take(quirk.adds_at_once).map(str::to_owned).collect();
        self.is_complete = self.asked.is_empty();
        (!self.is_complete).then(|| Change { removes: false, ids: self.asked.clone() })
    }

    /// Goes on behind the members of the last request.
    fn pass(&mut self, is_refused: bool) {
        self.last = self.asked.last().cloned().unwrap_or_default();
        self.refused.extend(self.asked.drain(..).filter(|_| is_refused));
    }

    /// The members that the destination has now.
    fn now(&self) -> RemoteIds {
        if self.is_complete && self.refused.is_empty() {
            return self.wanted.clone();
        }
        let is_refused = |id: &str| self.refused.iter().any(|refused| refused == id);
        let stays = |id: &&str| self.wanted.contains(id) || is_refused(id) || (!self.are_removed && **id > *self.last);
        let last_added = if self.are_removed { &*self.last } else { "" };
        let joined = self.wanted.iter().take_while(|id| *id <= last_added).filter(|id| !is_refused(id));
        self.before.iter().filter(stays).chain(joined).collect()
    }

    /// The users whose membership is in doubt now. A request without an answer may have been carried out.
    fn doubted_now(&self) -> RemoteIds {
        let has_passed = |id: &str| match self.wanted.contains(id) {
            true => self.are_removed && id <= &*self.last,
            false => self.are_removed || id <= &*self.last,
        };
        let stays = |id: &&str| !has_passed(id) || self.refused.iter().any(|refused| refused == id);
        self.doubted.iter().filter(stays).chain(self.asked.iter().map(String::as_str)).collect()
    }
}

impl Change {
    /// The request. Some destinations take removed members only as a list of values, which RFC 7644 does not define.
    fn request(&self, removes_by_value: bool) -> Value {
        let one = |id: &String| remove(&format!("members[value eq {}]", filter_string(id)));
        let op = if self.removes { "remove" } else { "add" };
        patch_of(match self.removes && !removes_by_value {
            true => self.ids.iter().map(one).collect(),
            false => vec![json!({ "op": op, "path": "members", "value": values(&self.ids) })],
        })
    }
}

impl Provisioner<'_> {
    /// Notes the members that the destination has after a change, also if it was interrupted, and sets them in `held`.
    pub(super) fn note_members(&mut self, held: Option<&mut Link>) {
        let Some(change) = self.member_change.take() else { return };
        let now = (change.now(), change.doubted_now());
        let learnt = self.learnt.iter_mut().filter_map(|fact| match fact {
            Learnt::Has(subject, link) if *subject == change.group => Some(link),
            _ => None,
        });
        let unanswered = self.unanswered.as_mut().filter(|(subject, _)| *subject == change.group);
        for link in learnt.chain(unanswered.map(|(_, link)| link)).chain(held) {
            (link.members, link.doubts.members) = now.clone();
        }
    }

    /// Sends the changes of a group's members. `is_certain` says that no unnoted request has changed them.
    /// Returns false if no PATCH finds the group.
    ///
    /// If the destination refuses a change that is still needed, all members are set at once, if they are few. If it
    /// refuses that too, it gets smaller changes. So a single member that it refuses does not keep out the others.
    pub(super) async fn bring_members(
        &mut self,
        content: &Content,
        link: &mut Link,
        is_certain: bool,
        was_changed: bool,
    ) -> Step<bool> {
        let wanted = &content.members;
        let mut may_set_all = !wanted.is_more_than(SET_AT_ONCE) && !self.peer.quirk().sets_no_members;
        let is_unknown = !is_certain || link.unread_members.is_some();
        if is_unknown && take(&mut may_set_all) && self.set_members(content, link).await? {
            return Ok(true);
        }
        if was_changed {
            link.doubts.members = link.doubts.members.with(wanted);
        }
        self.read_members(content.subject, link).await?;
        self.learn(Learnt::Has(content.subject, link.clone()));
        let (mut removes_by_value, mut was_sought, mut shown, mut refusal) = (false, false, None, None);
        let (may_leave_out, mut sizes) = (!self.waits_for_doubted(content), self.peer.quirk());
        self.member_change = Some(MemberChange::new(content.subject, link, wanted.clone()));
        while let Some(change) = self.member_change.as_mut().and_then(|members| members.next(sizes)) {
            let request = change.request(removes_by_value).to_string();
            let answer = self.change(Method::PATCH, content.subject, link, None, request).await?;
            if is_gone(&answer) && !replace(&mut was_sought, true) && !self.finds_group(content, link).await? {
                return Ok(false);
            }
            let is_done = match (answer.status(), &*change.ids) {
                (200..=299, _) => {
                    link.etag = answer.etag();
                    true
                }
                (400 | 404 | 409 | 410 | 422, [id]) => {
                    self.is_moot(link, id, change.removes, &answer, &mut shown).await?
                }
                (400 | 404 | 409 | 410 | 413 | 422 | 501, ids) if may_set_all || ids.len() > 1 => false,
                _ => return Err(answer.outcome()),
            };
            let refused = match &*change.ids {
                _ if is_done => None,
                _ if take(&mut may_set_all) && self.set_members(content, link).await? => return Ok(true),
                [_] if change.removes && !finds_no_target(&answer) && !removes_by_value => {
                    removes_by_value = true;
                    continue;
                }
                [id] => {
                    removes_by_value = false;
                    let user = self.peer.read(Subject::ANY_USER, id, Keep::Nothing).await?;
                    match user.outcome() {
                        // A deleted user has no access, even if the group still lists her.
                        _ if is_gone(&user) && change.removes => None,
                        // A failure would block later removals from the group. The user's own delivery restores her instead.
                        _ if is_gone(&user) && may_leave_out && answer.status() < 500 => {
                            self.left_out.push(id.clone());
                            None
                        }
                        _ if is_gone(&user) => Some(answer.outcome()),
                        retry @ Outcome::Retry { not_before: Some(_), .. } => return Err(retry),
                        retry @ Outcome::Retry { .. } if matches!(user.status(), 429 | 503) => return Err(retry),
                        // Another error may be about this user alone. A 501 would be taken for a refusal of PATCH.
                        retry @ Outcome::Retry { .. } if user.status() != 501 => Some(retry),
                        _ if finds_no_target(&answer) => Some(CONTRADICTED),
                        _ => Some(answer.outcome()),
                    }
                }
                ids => {
                    let fewer = if ids.len() > 20 { 20 } else { 1 };
                    self.peer.note_quirk(|quirk| match change.removes {
                        true => quirk.removes_at_once = fewer,
                        false => quirk.adds_at_once = fewer,
                    });
                    *(if change.removes { &mut sizes.removes_at_once } else { &mut sizes.adds_at_once }) = fewer;
                    continue;
                }
            };
            // A refused member explains the refusals of larger requests, so later attempts need not keep them small.
            if answer.outcome() != Outcome::Succeeded {
                self.peer.note_quirk(Quirk::forget_limits);
            }
            self.member_change.iter_mut().for_each(|members| members.pass(refused.is_some()));
            self.learn(Learnt::Has(content.subject, link.clone()));
            self.has_advanced |= refused.is_none();
            refusal = refused.or(refusal);
        }
        // The limits may come from a member whose refusal ended an earlier attempt, so they end with the change.
        self.peer.note_quirk(Quirk::forget_limits);
        refusal.map_or(Ok(true), Err)
    }

    /// Whether a PATCH that names no member finds the group. A GET would not show that the destination knows PATCH.
    async fn finds_group(&mut self, content: &Content, link: &mut Link) -> Step<bool> {
        let request = patch_of(vec![set(content.subject.name_attribute(), content.name().into())]).to_string();
        let answer = self.change(Method::PATCH, content.subject, link, None, request).await?;
        match answer.outcome() {
            Outcome::Succeeded => link.etag = answer.etag(),
            outcome @ Outcome::Retry { .. } => return Err(outcome),
            _ => {}
        }
        Ok(!is_gone(&answer))
    }

    /// Whether the refused change of the member `id` is not needed. The members that the destination shows decide, and are
    /// read once into `shown`. An empty list proves nothing, because some destinations never show members.
    async fn is_moot(
        &self,
        link: &Link,
        id: &str,
        removes: bool,
        answer: &Answer,
        shown: &mut Option<RemoteIds>,
    ) -> Step<bool> {
        if shown.is_none() {
            // A very large group must leave the attempt time to go on.
            let time = self.peer.client.total_timeout() / 4;
            *shown = Some(match tokio::time::timeout(time, read_all_members(&self.peer, &link.remote_id)).await {
                Ok(Ok((MemberList::Complete, there, false))) => there,
                Ok(Err(Unlisted::Unanswered(retry @ Outcome::Retry { .. }))) if !self.is_repeated => return Err(retry),
                _ => RemoteIds::default(),
            });
        }
        Ok(match shown.as_ref().filter(|there| !there.is_empty()) {
            Some(there) => there.contains(id) != removes,
            None if removes => finds_no_target(answer),
            None => answer.kind() == Some(Reason::Uniqueness),
        })
    }

    /// Reads the members of a group that another client may have filled. Each page is noted, so that another attempt can
    /// go on from there.
    async fn read_members(&mut self, group: Subject, link: &mut Link) -> Step<()> {
        while let Some(Json(mut paging)) = link.unread_members.clone() {
            let anew = Paging::after_failures(paging.failures + 1);
            let failed = Link { unread_members: Some(Json(anew)), ..link.clone() };
            // The attempt may run out of time before there is an answer. The first may be too large for any attempt.
            self.learn(Learnt::Has(group, if paging.is_at_start() { &failed } else { &*link }.clone()));
            let read = match paging.failures >= FAILED_READINGS {
                true => Ok(MemberList::Refused),
                false => read_members(&self.peer, &link.remote_id, &mut paging, &mut link.members).await,
            };
            link.unread_members = match read {
                Ok(MemberList::Partial) => Some(Json(paging)),
                Ok(MemberList::Complete) => None,
                Ok(MemberList::Unshown | MemberList::Refused) => {
                    let (destination, group) = (self.destination.id, group.id());
                    tracing::warn!(%destination, %group, "cannot read or replace the members of a group; it may keep some who do not belong");
                    link.doubts.members = link.doubts.members.with(&link.members);
                    None
                }
                Err(Unlisted::Unanswered(outcome @ Outcome::Retry { .. })) => {
                    self.learn(Learnt::Has(group, link.clone()));
                    return Err(outcome);
                }
                // A cursor may have expired, so begin again.
                Err(_) => {
                    self.learn(Learnt::Has(group, failed));
                    return Err(Outcome::retry(Reason::Protocol));
                }
            };
            self.has_advanced |= link.unread_members.is_some();
        }
        Ok(())
    }

    /// Replaces all members with one request. False if the destination does not take such a request, or refuses a member.
    async fn set_members(&mut self, content: &Content, link: &Link) -> Step<bool> {
        let request = patch_of(vec![set("members", values(content.members.iter()))]).to_string();
        let answer = self.change(Method::PATCH, content.subject, link, None, request).await?;
        match answer.status() {
            200..=299 => {
                self.learn(Learnt::Has(content.subject, content.sent_whole(link.remote_id.clone(), answer.etag())));
                self.member_change = None;
                self.peer.note_quirk(Quirk::forget_limits);
                return Ok(true);
            }
            404 | 410 => {}
            400 | 409 | 413 | 422 | 501 => self.peer.note_quirk(|quirk| quirk.sets_no_members = true),
            _ => return Err(answer.outcome()),
        }
        Ok(false)
    }
}

fn finds_no_target(answer: &Answer) -> bool {
    is_gone(answer) || answer.kind() == Some(Reason::NoTarget)
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn change(text: &str) -> Change {
        Change { removes: text.starts_with('-'), ids: text[1..].split_whitespace().map(str::to_owned).collect() }
    }

    fn set(text: &str) -> RemoteIds {
        text.split_whitespace().collect()
    }

    #[test]
    fn members_leave_first_and_refused_ones_are_left_out() {
        let quirk = Quirk { removes_at_once: 1, adds_at_once: 2, ..Quirk::default() };
        let link = Link { members: set("a b c"), ..Link::unknown(String::new(), None) };
        let mut members = MemberChange::new(Subject::of("group", Uuid::nil()), &link, set("c d e f g"));
        let steps =
            [("-a", true, "a b c"), ("-b", false, "a c"), ("+d e", false, "a c d e"), ("+f g", true, "a c d e")];
        for (expected, is_refused, after) in steps {
            assert_eq!(members.next(quirk), Some(change(expected)));
            members.pass(is_refused);
            assert_eq!(members.now(), set(after));
        }
        assert_eq!((members.next(quirk), members.now()), (None, set("a c d e")));
    }

    #[test]
    fn a_member_is_in_doubt_until_a_request_about_her_is_answered() {
        let quirk = Quirk { removes_at_once: 1, adds_at_once: 1, ..Quirk::default() };
        let mut link = Link { members: set("a b"), ..Link::unknown(String::new(), None) };
        link.doubts.members = set("b x");
        let mut members = MemberChange::new(Subject::of("group", Uuid::nil()), &link, set("a b c"));
        for (expected, unanswered, answered) in [("-x", "b x", "b"), ("+b", "b", ""), ("+c", "c", "")] {
            assert_eq!((members.next(quirk), members.doubted_now()), (Some(change(expected)), set(unanswered)));
            members.pass(false);
            assert_eq!(members.doubted_now(), set(answered));
        }
        assert_eq!((members.next(quirk), members.now()), (None, set("a b c")));
    }
}
