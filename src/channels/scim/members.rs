//! Brings a group's members at a destination up to date by PATCH, in requests that destinations accept.
//!
//! Each request only adds or only removes members, and has at most 100 of them. Any of them can be repeated without
//! harm. The members that the destination has after each request are noted, so an interrupted change goes on from there.
//! A user whose membership is in doubt is added or removed, whatever the link says.

use postrider_actors::{Outcome, Reason};
use serde_json::{Value, json};
use sqlx::types::Json;

use super::content::{Content, filter_string, patch_of, remove, set, values};
use super::links::{Learnt, Link};
use super::member_list::{MemberList, read_members};
use super::paging::{Paging, Unlisted};
use super::provision::{Provisioner, Step};
use super::quirks::Quirk;
use super::remote_ids::RemoteIds;
use super::subject::Subject;
use crate::outbound::Method;

/// All members are set at once only if they are no more than these. Otherwise, some would be out of the group for a
/// while.
const SET_AT_ONCE: usize = 100;

/// After so many failed readings of a group's members, the group is sent without one.
const FAILED_READINGS: u32 = 3;

/// The next smaller number of members to try if a destination refuses a request with `refused` members.
const fn fewer_than(refused: usize) -> usize {
    if refused > 20 { 20 } else { 1 }
}

/// Members to change with one request.
#[derive(Debug, PartialEq, Eq)]
enum Change {
    Add(Vec<String>),
    Remove(Vec<String>),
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
                return Some(Change::Remove(self.asked.clone()));
            }
            (self.are_removed, self.last) = (true, String::new());
        }
        let joined = self.wanted.after(&self.last).filter(|id| !self.before.contains(id) || self.doubted.contains(id));
        self.asked = joined.take(quirk.adds_at_once).map(str::to_owned).collect();
        self.is_complete = self.asked.is_empty();
        (!self.is_complete).then(|| Change::Add(self.asked.clone()))
    }

    fn pass(&mut self, change: &Change, is_refused: bool) {
        self.last = change.ids().last().cloned().unwrap_or_default();
        self.asked.clear();
        if is_refused {
            self.refused.extend_from_slice(change.ids());
        }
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
        let of_list = |op: &str, ids: &[String]| json!({ "op": op, "path": "members", "value": values(ids) });
        patch_of(match self {
            Self::Add(ids) => vec![of_list("add", ids)],
            Self::Remove(ids) if removes_by_value => vec![of_list("remove", ids)],
            Self::Remove(ids) => {
                ids.iter().map(|id| remove(&format!("members[value eq {}]", filter_string(id)))).collect()
            }
        })
    }

    fn ids(&self) -> &[String] {
        let (Self::Add(ids) | Self::Remove(ids)) = self;
        ids
    }
}

impl Provisioner<'_> {
    /// Sends the changes of a group's members. `is_certain` says that no unnoted request has changed them.
    /// Returns false if the group is not there any longer.
    ///
    /// If the destination refuses a change of several members, all members are set at once, if they are few. If it
    /// refuses that too, it gets smaller changes. So a single member that it refuses does not keep out the others.
    pub(super) async fn bring_members(
        &mut self,
        content: &Content,
        link: Link,
        is_certain: bool,
        was_changed: bool,
    ) -> Step<bool> {
        let brought = self.change_members(content, link, is_certain, was_changed).await;
        self.note_members();
        brought
    }

    /// Notes the members that the destination has after a change, also if it was interrupted.
    pub(super) fn note_members(&mut self) {
        let Some(change) = self.member_change.take() else { return };
        let now = (change.now(), change.doubted_now());
        for fact in &mut self.learnt {
            match fact {
                Learnt::Has(subject, link) if *subject == change.group => {
                    (link.members, link.doubts.members) = now.clone()
                }
                _ => {}
            }
        }
        if let Some((subject, link)) = &mut self.unanswered
            && *subject == change.group
        {
            (link.members, link.doubts.members) = now;
        }
    }

    async fn change_members(
        &mut self,
        content: &Content,
        mut link: Link,
        is_certain: bool,
        was_changed: bool,
    ) -> Step<bool> {
        let wanted = &content.members;
        let mut may_set_all = !wanted.is_more_than(SET_AT_ONCE) && !self.peer.quirk().sets_no_members;
        if (!is_certain || link.unread_members.is_some()) && may_set_all {
            may_set_all = false;
            match self.set_members(content, &link).await? {
                Set::Done => return Ok(true),
                Set::Gone => return Ok(false),
                Set::Refused => {}
            }
        }
        if was_changed {
            link.doubts.members = link.doubts.members.with(wanted);
        }
        self.read_members(content.subject, &mut link).await?;
        self.learn(Learnt::Has(content.subject, link.clone()));
        let (mut removes_by_value, mut refusal) = (false, None);
        self.member_change = Some(MemberChange::new(content.subject, &link, wanted.clone()));
        while let Some(change) = self.member_change.as_mut().and_then(|members| members.next(self.peer.quirk())) {
            let request = change.request(removes_by_value).to_string();
            let answer = self.change(Method::PATCH, content.subject, &link, None, request).await?;
            match answer.status() {
                200..=299 => {
                    self.pass(&change, false);
                    link.etag = answer.etag();
                    self.learn(Learnt::Has(content.subject, link.clone()));
                    self.has_advanced = true;
                }
                404 | 410 => return Ok(false),
                // Some destinations refuse to add a member whom the group has already.
                400 | 409
                    if matches!(&change, Change::Add(ids) if ids.len() == 1)
                        && answer.kind() == Some(Reason::Uniqueness) =>
                {
                    self.pass(&change, false);
                }
                400 | 409 | 413 | 422 | 501 if may_set_all || change.ids().len() > 1 => {
                    if std::mem::take(&mut may_set_all) {
                        match self.set_members(content, &link).await? {
                            Set::Done => return Ok(true),
                            Set::Gone => return Ok(false),
                            Set::Refused => {}
                        }
                    }
                    let fewer = fewer_than(change.ids().len());
                    self.peer.note_quirk(|quirk| match change {
                        Change::Add(_) => quirk.adds_at_once = fewer,
                        Change::Remove(_) => quirk.removes_at_once = fewer,
                    });
                }
                400 | 409 | 422 => match change {
                    Change::Remove(_) if answer.kind() == Some(Reason::NoTarget) => self.pass(&change, false),
                    Change::Remove(_) if !removes_by_value => removes_by_value = true,
                    Change::Add(_) | Change::Remove(_) => {
                        self.pass(&change, true);
                        refusal = Some(answer.outcome());
                    }
                },
                _ => return Err(answer.outcome()),
            }
        }
        refusal.map_or(Ok(true), |refusal: Outcome| Err(refusal))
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

    fn pass(&mut self, change: &Change, is_refused: bool) {
        if let Some(members) = &mut self.member_change {
            members.pass(change, is_refused);
        }
    }

    /// Replaces all members with one request.
    async fn set_members(&mut self, content: &Content, link: &Link) -> Step<Set> {
        let request = patch_of(vec![set("members", values(content.members.iter()))]).to_string();
        let answer = self.change(Method::PATCH, content.subject, link, None, request).await?;
        match answer.status() {
            200..=299 => {
                let sent = content.sent_whole(link.remote_id.clone(), answer.etag());
                self.learn(Learnt::Has(content.subject, sent));
                self.member_change = None;
                Ok(Set::Done)
            }
            404 | 410 => Ok(Set::Gone),
            400 | 409 | 413 | 422 | 501 => {
                self.peer.note_quirk(|quirk| quirk.sets_no_members = true);
                Ok(Set::Refused)
            }
            _ => Err(answer.outcome()),
        }
    }
}

/// The answer to a request that sets all members.
enum Set {
    Done,
    Gone,
    /// The destination does not take such a request, or refuses a member.
    Refused,
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn ids(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    fn set(text: &str) -> RemoteIds {
        text.split_whitespace().collect()
    }

    #[test]
    fn members_leave_first_and_refused_ones_are_left_out() {
        let quirk = Quirk { removes_at_once: 1, adds_at_once: 2, ..Quirk::default() };
        let link = Link { members: set("a b c"), ..Link::unknown(String::new(), None) };
        let mut members = MemberChange::new(Subject::of("group", Uuid::nil()), &link, set("c d e f g"));
        for (expected, is_refused, after) in [
            (Change::Remove(ids("a")), true, "a b c"),
            (Change::Remove(ids("b")), false, "a c"),
            (Change::Add(ids("d e")), false, "a c d e"),
            (Change::Add(ids("f g")), true, "a c d e"),
        ] {
            let change = members.next(quirk).unwrap();
            assert_eq!(change, expected);
            members.pass(&change, is_refused);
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
        for (expected, unanswered, answered) in
            [(Change::Remove(ids("x")), "b x", "b"), (Change::Add(ids("b")), "b", ""), (Change::Add(ids("c")), "c", "")]
        {
            let change = members.next(quirk).unwrap();
            assert_eq!((&change, members.doubted_now()), (&expected, set(unanswered)));
            members.pass(&change, false);
            assert_eq!(members.doubted_now(), set(answered));
        }
        assert_eq!((members.next(quirk), members.now()), (None, set("a b c")));
    }
}
