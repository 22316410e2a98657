//! Brings a group's members at a destination up to date by PATCH, in requests that destinations accept.
//!
//! Each request only adds or only removes members, and has at most 100 of them. Any of them can be repeated without
//! harm. The members that the destination has after each request are noted, so an interrupted change goes on from there.

use postrider_actors::{Outcome, Reason};
use serde_json::{Value, json};

use super::content::{Content, filter_string, patch_of, remove, set, values};
use super::links::{Learnt, Link};
use super::provision::{Provisioner, Step};
use super::quirks::Quirk;
use super::remote_ids::RemoteIds;
use super::subject::Subject;
use crate::outbound::Method;

/// All members are set at once only if they are no more than these. Otherwise, some would be out of the group for a
/// while.
const SET_AT_ONCE: usize = 100;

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
    /// The members that the destination had.
    before: RemoteIds,
    wanted: RemoteIds,
    /// Whether all members who left are removed.
    are_removed: bool,
    /// Whether all others are added, too.
    is_complete: bool,
    /// The last id that was added or removed, or that the destination refused.
    last: String,
    /// Members that the destination refused to add or to remove.
    refused: Vec<String>,
}

impl MemberChange {
    fn new(group: Subject, before: RemoteIds, wanted: RemoteIds) -> Self {
        Self { group, before, wanted, are_removed: false, is_complete: false, last: String::new(), refused: Vec::new() }
    }

    /// The members to change with the next request.
    fn next(&mut self, quirk: Quirk) -> Option<Change> {
        let missing = |from: &RemoteIds, of: &RemoteIds, last: &str, at_once: usize| -> Vec<String> {
            of.after(last).filter(|id| !from.contains(id)).take(at_once).map(str::to_owned).collect()
        };
        if !self.are_removed {
            let left = missing(&self.wanted, &self.before, &self.last, quirk.removes_at_once);
            if !left.is_empty() {
                return Some(Change::Remove(left));
            }
            (self.are_removed, self.last) = (true, String::new());
        }
        let joined = missing(&self.before, &self.wanted, &self.last, quirk.adds_at_once);
        self.is_complete = joined.is_empty();
        (!joined.is_empty()).then_some(Change::Add(joined))
    }

    fn pass(&mut self, change: &Change, is_refused: bool) {
        self.last = change.ids().last().cloned().unwrap_or_default();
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
    /// Sends the changes of a group's members. `is_certain` says that the destination has exactly the members of `link`.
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
        let members = change.now();
        for fact in &mut self.learnt {
            match fact {
                Learnt::Has(subject, link) if *subject == change.group => link.members = members.clone(),
                _ => {}
            }
        }
        if let Some((subject, link)) = &mut self.unanswered
            && *subject == change.group
        {
            link.members = members;
        }
    }

    async fn change_members(
        &mut self,
        content: &Content,
        mut link: Link,
        is_certain: bool,
        was_changed: bool,
    ) -> Step<bool> {
        let (wanted, quirks, id) = (&content.members, self.peer.quirks, self.destination.id);
        let mut may_set_all = !wanted.is_more_than(SET_AT_ONCE) && !quirks.of(id).sets_no_members;
        if !is_certain && may_set_all {
            may_set_all = false;
            match self.set_members(content, &link).await? {
                Set::Done => return Ok(true),
                Set::Gone => return Ok(false),
                Set::Refused => {}
            }
        }
        if was_changed {
            // Add all of them, whoever is there already.
            link.members = link.members.iter().filter(|id| !wanted.contains(id)).collect();
        }
        let (mut removes_by_value, mut refusal) = (false, None);
        self.member_change = Some(MemberChange::new(content.subject, link.members.clone(), wanted.clone()));
        while let Some(change) = self.member_change.as_mut().and_then(|members| members.next(quirks.of(id))) {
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
                400 | 409 | 413 | 422 | 501 if may_set_all || change.ids().len() > 1 => {
                    if std::mem::take(&mut may_set_all) {
                        match self.set_members(content, &link).await? {
                            Set::Done => return Ok(true),
                            Set::Gone => return Ok(false),
                            Set::Refused => {}
                        }
                    }
                    let fewer = fewer_than(change.ids().len());
                    quirks.note(id, |quirk| match change {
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
                let sent = content.sent(link.remote_id.clone(), answer.etag(), content.members.clone());
                self.learn(Learnt::Has(content.subject, sent));
                self.member_change = None;
                Ok(Set::Done)
            }
            404 | 410 => Ok(Set::Gone),
            400 | 409 | 413 | 422 | 501 => {
                self.peer.quirks.note(self.destination.id, |quirk| quirk.sets_no_members = true);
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
        let (there, wanted) = (set("a b c"), set("c d e f g"));
        let mut members = MemberChange::new(Subject::of("group", Uuid::nil()), there, wanted);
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
}
