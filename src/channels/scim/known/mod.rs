//! Remembers the state of a resource at a destination, and which parts of it are unknown. Nothing here does I/O.
//!
//! The attributes and members that a request names are unknown from [`Known::before`] until a credible answer or a
//! read. The link is stored in between, so that outlasts a crash. Joiners are the wanted members who are not known to
//! be in the group. Leavers are those who may be in it and are not wanted.

mod evidence;
mod progress;

use std::collections::BTreeSet;
use std::mem::take;

use sqlx::types::Json;
use uuid::Uuid;

pub(super) use self::progress::{Evidence, MAX_READ_LAG, MAX_REFUSED_MEMBERS, Progress, Revocation};
use super::content::{ACTIVE_ATTRIBUTE, AttributeDigests, DesiredResource, digest_of, last_digest, make_unknown};
use super::dirty::{ALL_ATTRIBUTES, ID_ATTRIBUTE, MEMBERS_ATTRIBUTE};
use super::done::Done;
use super::ended_access::{EndedAccess, Ending};
use super::links::ResourceLink;
use super::member_list::MemberListStatus;
use super::paging::PagingState;
use super::remote_ids::RemoteIds;
use super::request::{Answer, Form, Purpose, Reply, Request};
use super::subject::Subject;

/// After so many failed readings of a group's members, they count as hidden.
const MAX_READ_FAILURES: u32 = 3;

#[derive(Debug, Clone)]
pub(super) struct Known {
    subject: Subject,
    remote_id: String,
    etag: Option<String>,
    /// The digest of each attribute's last confirmed value, or one that [is unknown](make_unknown).
    attributes: AttributeDigests,
    /// The users who were in the group at the last sight.
    members: RemoteIds,
    /// The users who may or may not be in it. This overrules `members`.
    unknown: RemoteIds,
    /// How far the members have been read, if the group may have any others.
    unread: Option<PagingState>,
    missing: Vec<Uuid>,
    /// The ids whose access is to end and has not been seen to: of leavers, or of this resource.
    keeps_access: RemoteIds,
    progress: Progress,
    /// The request that has no answer yet, and its time.
    in_flight: Option<(Request, i64)>,
    is_gone: bool,
    /// The ends of access that are confirmed, and have no entry yet.
    ended: Vec<EndedAccess>,
    /// All that the destination has accepted during this attempt.
    done: BTreeSet<Done>,
    /// Whether the user was known to be disabled at the attempt's start.
    was_disabled: bool,
    /// She was, and no comparison has doubted that. A new entry would say that her access had lasted until now.
    is_only_resent: bool,
}

impl Known {
    /// Opens a link for an attempt that is to reach `desired`. `now` is in the database's seconds, here and below.
    pub(super) fn new(link: &ResourceLink, desired: &DesiredResource, now: i64) -> Self {
        let was_disabled = link.was_sent(ACTIVE_ATTRIBUTE, false);
        let mut known = Self {
            subject: desired.subject,
            remote_id: link.remote_id.clone(),
            etag: link.etag.clone(),
            attributes: link.content.0.clone(),
            members: link.members.clone(),
            unknown: link.dirty.members.clone(),
            unread: link.unread_members.clone().map(|paging| paging.0),
            missing: desired.missing.clone(),
            keeps_access: RemoteIds::default(),
            progress: link.revocation.0.clone(),
            in_flight: None,
            is_gone: false,
            ended: Vec::new(),
            done: BTreeSet::new(),
            was_disabled,
            is_only_resent: was_disabled && !link.dirty.attributes.iter().any(|mark| mark == ACTIVE_ATTRIBUTE),
        };
        known.apply_marks(&link.dirty.attributes);

        // A request to end this access may have worked, and the host may want the access again.
        if known.is_revoking_members() {
            known.unknown = known.unknown.union(&link.keeps_access);
        } else if !link.keeps_access.is_empty() {
            known.forget_existence();
        }

        known.find_access_to_end(&link.keeps_access, desired, now);
        known
    }

    /// Opens the link of a resource that was created with the attributes of `desired`, and without members.
    pub(super) fn created(remote_id: String, etag: Option<String>, desired: &DesiredResource, now: i64) -> Self {
        let link = ResourceLink::with_unknown_content(remote_id, etag);
        Self { attributes: desired.digests(), done: [Done::Created].into(), ..Self::new(&link, desired, now) }
    }

    /// Opens the new link to a resource that the destination had already.
    pub(super) fn adopted(link: &ResourceLink, desired: &DesiredResource, now: i64) -> Self {
        Self { done: [Done::Linked].into(), ..Self::new(link, desired, now) }
    }

    fn apply_marks(&mut self, marks: &[String]) {
        for (name, digest) in &mut self.attributes {
            if marks.iter().any(|mark| mark == name || mark == ALL_ATTRIBUTES || mark == ID_ATTRIBUTE) {
                make_unknown(name, digest);
            }
        }
        if marks.iter().any(|mark| mark == MEMBERS_ATTRIBUTE) {
            self.unread = Some(PagingState::default());
        }
        if !marks.is_empty() {
            self.etag = None;
        }
    }

    /// Sets `keeps_access`. A revocation begins anew if that has an id which `earlier` lacks.
    fn find_access_to_end(&mut self, earlier: &RemoteIds, desired: &DesiredResource, now: i64) {
        self.keeps_access = if desired.is_removed || (desired.is_disabled() && !self.has(desired, ACTIVE_ATTRIBUTE)) {
            [self.remote_id.as_str()].into_iter().collect()
        } else {
            let possible_members = self.members.union(&self.unknown).union(&self.progress.may_have_joined);
            possible_members.without(&desired.members).without(&desired.unproven_members)
        };

        if self.progress.are_reads_fresh(now) {
            self.progress.left = RemoteIds::default();
        }
        // A link of the last release has no time.
        let is_continued = self.progress.revocation.is_deletion == desired.is_removed && self.progress.accepted_at != 0;
        let is_new = earlier.is_empty() || !is_continued;
        if is_new || self.keeps_access.is_empty() {
            self.progress.revocation = Revocation { is_deletion: desired.is_removed, ..Revocation::default() };
        }

        let has_new_leavers =
            !self.keeps_access.is_empty() && (is_new || !self.keeps_access.without(earlier).is_empty());
        // If a destination ignores the first form, a leaver each minute puts off the next. The summary names them all.
        if has_new_leavers {
            self.progress.accepted_at = now;
        }
        let revocation = &mut self.progress.revocation;
        if has_new_leavers || revocation.last.is_none() {
            revocation.restart();
        }
        revocation.given_up = revocation.given_up.filter(|id| self.keeps_access.contains(id));

        if self.is_revoking_members() {
            self.unknown = self.unknown.union(&self.keeps_access);
        }
        if self.keeps_access.is_empty() {
            self.settle_emptying(&RemoteIds::default());
        }
    }

    /// The link to store. A request without an answer counts as one that may have been carried out.
    pub(super) fn to_link(&self) -> ResourceLink {
        let mut known = self.clone();
        known.give_up_on_answer();

        let Self { remote_id, etag, attributes, members, unknown, unread, missing, keeps_access, mut progress, .. } =
            known;
        if keeps_access.is_empty() {
            progress.revocation = Revocation::default();
            progress.accepted_at =
                if progress.left.is_empty() && !progress.was_missing { 0 } else { progress.accepted_at };
        }
        let mut link = ResourceLink::with_unknown_content(remote_id, etag);
        link.dirty.members = unknown;
        let (content, revocation, unread_members) = (Json(attributes), Json(progress), unread.map(Json));
        ResourceLink { content, members, missing, unread_members, keeps_access, revocation, ..link }
    }

    pub(super) fn before(&mut self, request: &Request, now: i64) {
        self.give_up_on_answer();
        if request.purpose == Purpose::Revoke {
            self.progress.revocation.note_request(request.form);
        }
        self.in_flight = Some((request.clone(), now));
    }

    /// Notes that the last request was not carried out.
    pub(super) fn withdraw(&mut self) {
        self.in_flight = None;
    }

    pub(super) fn after(&mut self, request: &Request, reply: &Reply, desired: &DesiredResource, now: i64) {
        self.in_flight = matches!(reply.answer, Answer::Accepted | Answer::Pending | Answer::ServerError)
            .then(|| (request.clone(), now));
        self.give_up_on_answer();

        if reply.answer == Answer::Accepted {
            self.etag.clone_from(&reply.etag);
            // Only evidence confirms a disabling.
            let is_confirmed = |name: &&String| request.purpose != Purpose::Revoke || *name != ACTIVE_ATTRIBUTE;
            request.attributes.iter().filter(is_confirmed).for_each(|name| self.confirm_attribute(name, desired));
            self.note_accepted(request);
        }

        // A destination that forbids the request itself would refuse the removals too, and raise a false alarm.
        if request.may_be_applied_in_part(reply.answer) && !reply.forbids_request() {
            let ours = request.ids.without(&self.progress.to_restore);
            self.progress.may_have_joined = self.progress.may_have_joined.union(&ours);
        }

        let is_split = !request.ids.is_empty() && self.progress.adjust_batch_size(request, reply.answer);
        match request.purpose {
            Purpose::Revoke if !is_split => {
                let has_ended = self.progress.revocation.note_reply(request, reply, &self.keeps_access);
                self.progress.batch_size.take_if(|_| has_ended);
            }
            Purpose::Join if reply.answer == Answer::Accepted => self.confirm_members(&request.ids),
            Purpose::ReplaceMembers if reply.answer == Answer::Accepted => self.unread = None,
            _ => {}
        }
    }

    /// A revocation counts only with its evidence.
    fn note_accepted(&mut self, request: &Request) {
        if request.purpose == Purpose::Join {
            self.done.insert(Done::AddedMembers);
        }
        if request.purpose == Purpose::Change {
            let is_enabling = |name: &String| self.was_disabled && name == ACTIVE_ATTRIBUTE;
            let done =
                request.attributes.iter().map(|name| if is_enabling(name) { Done::Enabled } else { Done::Updated });
            self.done.extend(done.collect::<Vec<_>>());
        }
    }

    /// Makes all unknown that the request in flight names.
    pub(super) fn give_up_on_answer(&mut self) {
        let Some((request, time)) = self.in_flight.take() else { return };
        self.etag = None;
        request.attributes.iter().for_each(|name| self.forget_attribute(name));

        if request.purpose != Purpose::Revoke {
            self.unknown = self.unknown.union(&request.ids.without(&self.progress.to_restore));
            return;
        }
        if request.form == Form::Delete {
            self.forget_existence();
        }
        if request.form == Form::MemberValue {
            let foreign = request.list.without(&self.members).without(&self.unknown);
            self.progress.to_restore = self.progress.to_restore.union(&foreign);
            self.progress.may_be_emptied = true;
        }
        self.progress.left = self.progress.left.union(&self.keeps_access);
        self.progress.accepted_at = time;
        self.progress.revocation.may_lag = true;
    }

    fn forget_attribute(&mut self, name: &str) {
        make_unknown(name, self.attributes.entry(name.to_owned()).or_default());
    }

    /// The request for one harmless attribute shows whether the resource is still there.
    fn forget_existence(&mut self) {
        self.forget_attribute(if self.is_group() { self.subject.name_attribute() } else { ACTIVE_ATTRIBUTE });
    }

    /// Notes that another client has changed the resource in an unknown way.
    pub(super) fn forget_attributes(&mut self) {
        self.apply_marks(&[ALL_ATTRIBUTES.to_owned()]);
    }

    fn confirm_attribute(&mut self, name: &str, desired: &DesiredResource) {
        match desired.attributes().get(name) {
            Some(value) => self.attributes.insert(name.to_owned(), digest_of(value)),
            None => self.attributes.remove(name),
        };
    }

    pub(super) fn confirm_members(&mut self, ids: &RemoteIds) {
        self.members = self.members.union(&ids.without(&self.progress.to_restore));
        self.unknown = self.unknown.without(ids);
        self.progress.may_have_joined = self.progress.may_have_joined.without(ids);
        self.progress.left = self.progress.left.without(ids);
        self.progress.to_restore = self.progress.to_restore.without(ids);
    }

    /// Notes that these users have no access by this group, or are no longer Postrider's concern.
    pub(super) fn forget_members(&mut self, ids: &RemoteIds) {
        self.members = self.members.without(ids);
        self.unknown = self.unknown.without(ids);
        self.progress.may_have_joined = self.progress.may_have_joined.without(ids);
        self.keeps_access = self.keeps_access.without(ids);
    }

    /// Notes that these leavers are no longer in the group.
    pub(super) fn confirm_leavers(&mut self, ids: &RemoteIds, is_read_back: bool) {
        if !ids.is_empty() {
            self.ended.push(EndedAccess { ending: Ending::LeftGroup(ids.clone()), is_read_back });
            self.done.insert(Done::RemovedMembers);
        }
        self.forget_members(ids);
    }

    /// Notes that the resource is deleted. With a group, all its memberships end.
    fn confirm_deletion(&mut self, is_read_back: bool) {
        let ending =
            if self.is_group() { Ending::LeftGroup(self.members.union(&self.unknown)) } else { Ending::Deleted };
        self.ended.push(EndedAccess { ending, is_read_back });
        self.done.insert(Done::Deleted);
    }

    fn confirm_disabling(&mut self, is_read_back: bool) {
        if !self.is_only_resent {
            self.ended.push(EndedAccess { ending: Ending::Disabled, is_read_back });
        }
        self.done.insert(Done::Disabled);
    }

    /// Notes that the destination has shown the resource to be gone.
    pub(super) fn note_deleted(&mut self) {
        if self.is_revoking_members() {
            self.confirm_leavers(&self.keeps_access.clone(), true);
        } else if !self.keeps_access.is_empty() {
            self.confirm_deletion(true);
        }
        self.note_gone();
    }

    pub(super) const fn done(&self) -> &BTreeSet<Done> {
        &self.done
    }

    pub(super) fn ended(&self) -> &[EndedAccess] {
        &self.ended
    }

    pub(super) fn clear_ended(&mut self) {
        self.ended.clear();
    }

    /// Keeps a joiner whom the destination has lost in the link, so that her restoration finds the group.
    pub(super) fn await_member(&mut self, id: &str) {
        let lost = RemoteIds::from_iter([id]);
        self.unknown = self.unknown.union(&lost.without(&self.progress.to_restore));
        self.progress.may_have_joined = self.progress.may_have_joined.without(&lost);
    }

    pub(super) fn note_gone(&mut self) {
        self.in_flight = None;
        self.is_gone = true;
    }

    /// Notes whether a read has failed in a way that may be about this resource alone.
    pub(super) fn note_read(&mut self, has_failed: bool) {
        self.progress.has_failed_read = has_failed;
    }

    /// Notes that a proxy has answered a read. It may have answered a repeated request too.
    pub(super) fn note_proxy(&mut self) {
        self.progress.revocation.was_repeated = false;
    }

    /// Returns the position of the next page of members, and the members on earlier pages. The attempt may run out of
    /// time, and a first page may be too large for any attempt. So it counts as failed until it has arrived.
    pub(super) fn before_page(&mut self) -> (PagingState, RemoteIds) {
        let paging = self.unread.clone().unwrap_or_default();
        if paging.is_at_start() {
            self.unknown = self.unknown.union(&self.members);
            self.unread = Some(PagingState::with_failures(paging.failures + 1));
        }
        (paging, self.members.clone())
    }

    /// Makes the reading of members begin again, after `failures` failed ones.
    pub(super) fn restart_pages(&mut self, failures: u32) {
        self.unknown = self.unknown.union(&self.members);
        self.unread = Some(PagingState::with_failures(failures));
    }

    /// Notes the members on all pages so far. Those who are not wanted become leavers after the last page.
    pub(super) fn after_page(
        &mut self,
        (status, paging): (MemberListStatus, PagingState),
        shown: RemoteIds,
        desired: &DesiredResource,
        now: i64,
    ) {
        // A search is also empty if the destination does not know its filter.
        if matches!(status, MemberListStatus::EmptyOrHidden | MemberListStatus::Refused) || shown.is_empty() {
            return self.restart_pages(MAX_READ_FAILURES);
        }

        self.unknown = self.unknown.without(&shown).union(&self.progress.left.filter(|id| shown.contains(id)));
        self.members = shown;
        self.unread = (status == MemberListStatus::Partial).then_some(paging);
        let earlier = take(&mut self.keeps_access);
        self.find_access_to_end(&earlier, desired, now);
    }

    /// Ends a change that has no step left. `given_up_by` is the delivery, if it has tried every form of a revocation.
    pub(super) fn finish(&mut self, is_final: bool, given_up_by: Option<Uuid>) {
        (self.progress.batch_size, self.progress.was_member_refused) = (None, false);
        if is_final {
            self.unread = None;
            (self.progress.has_failed_read, self.progress.was_missing) = (false, false);
            self.progress.to_restore = RemoteIds::default();
        }

        let revocation = &mut self.progress.revocation;
        if given_up_by.is_some() {
            if revocation.passing_error.is_none() {
                (revocation.given_up, revocation.given_up_by) = (self.keeps_access.clone(), given_up_by);
            }
            revocation.restart();
        }
    }

    pub(super) const fn subject(&self) -> Subject {
        self.subject
    }

    pub(super) fn remote_id(&self) -> &str {
        &self.remote_id
    }

    pub(super) fn etag(&self) -> Option<&str> {
        self.etag.as_deref()
    }

    pub(super) const fn is_gone(&self) -> bool {
        self.is_gone
    }

    pub(super) const fn is_group(&self) -> bool {
        matches!(self.subject, Subject::Group(_))
    }

    pub(super) const fn is_revoking_members(&self) -> bool {
        self.is_group() && !self.progress.revocation.is_deletion
    }

    pub(super) const fn keeps_access(&self) -> &RemoteIds {
        &self.keeps_access
    }

    pub(super) const fn progress(&self) -> &Progress {
        &self.progress
    }

    pub(super) const fn members(&self) -> &RemoteIds {
        &self.members
    }

    pub(super) const fn unknown_members(&self) -> &RemoteIds {
        &self.unknown
    }

    pub(super) const fn has_missing_members(&self) -> bool {
        !self.missing.is_empty()
    }

    /// Whether the group may have any members, and a reading may still show them.
    pub(super) fn has_unread_members(&self) -> bool {
        self.unread.as_ref().is_some_and(|paging| paging.failures < MAX_READ_FAILURES)
    }

    /// Whether the group may have any members, and no reading shows them.
    pub(super) fn has_hidden_members(&self) -> bool {
        self.unread.is_some() && !self.has_unread_members()
    }

    pub(super) fn joiners(&self, desired: &DesiredResource) -> RemoteIds {
        let joiners = desired.members.without(&self.members.without(&self.unknown));
        if self.progress.may_be_emptied { joiners } else { joiners.union(&self.progress.to_restore) }
    }

    /// Whether the resource is known to have the wanted value of `attribute`.
    pub(super) fn has(&self, desired: &DesiredResource, attribute: &str) -> bool {
        desired
            .attributes()
            .get(attribute)
            .is_some_and(|value| self.attributes.get(attribute) == Some(&digest_of(value)))
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.attributes.get(ACTIVE_ATTRIBUTE) == Some(&digest_of(&true.into()))
    }

    /// The attributes that are unknown or different, and then those that the host has dropped.
    pub(super) fn differing(&self, desired: &DesiredResource) -> Vec<String> {
        let changed = desired.attributes().keys().filter(|name| !self.has(desired, name));
        changed
            .chain(self.attributes.keys().filter(|name| !desired.attributes().contains_key(*name)))
            .cloned()
            .collect()
    }

    /// Whether `value` is the last confirmed one of an identifying attribute. `None` if none was ever confirmed.
    pub(super) fn was_sent(&self, attribute: &str, value: &str) -> Option<bool> {
        let sent = last_digest(&self.attributes, attribute)?;
        Some([value.to_owned(), value.to_lowercase()].into_iter().any(|value| digest_of(&value.into()) == sent))
    }
}
