//! Corrects the remembered state by the destination's responses and reads. Any read may be up to a minute old.

use std::mem::take;

use super::{Evidence, Known};
use crate::channels::scim::body::Resource;
use crate::channels::scim::content::{ACTIVE_ATTRIBUTE, DesiredResource, EXTERNAL_ID_ATTRIBUTE, digest_of};
use crate::channels::scim::link_proof::is_unique_id;
use crate::channels::scim::remote_ids::RemoteIds;
use crate::channels::scim::request::Form;
use crate::channels::scim::shown::{Shown, Source};

impl Known {
    pub(in crate::channels::scim) fn observe(&mut self, shown: &Shown, desired: &DesiredResource, now: i64) {
        // A read that is made a minute from now would show a new resource.
        if shown.is_missing && self.progress.accepted_at == 0 {
            self.progress.accepted_at = now;
        }
        self.progress.was_missing = shown.is_missing;

        if self.is_revoking_members() {
            return self.observe_members(shown, desired, now);
        }

        if shown.resource.as_ref().is_some_and(|user| self.is_named_by_address(user, desired)) {
            self.confirm_attribute(self.subject.name_attribute(), desired);
        }
        // Later reads are newer than the disabling too, so they show whether she has lost her groups by it.
        if shown.source == Source::Read && shown.is_active == Some(false) {
            self.progress.left = RemoteIds::default();
        }
        if !self.keeps_access.is_empty() && self.progress.revocation.answered().is_some() {
            self.judge_own_access(shown, now);
        }
    }

    /// Whether the destination has chosen the user's address as her `userName`. A short name would overwrite it there.
    pub(in crate::channels::scim) fn is_named_by_address(&self, user: &Resource, desired: &DesiredResource) -> bool {
        let Some(name) = user.user_name.as_deref().filter(|_| desired.has_short_name()) else { return false };
        let is_address = user.emails.iter().any(|address| address.eq_ignore_ascii_case(name));
        is_address && self.was_sent(self.subject.name_attribute(), name) != Some(true)
    }

    fn observe_members(&mut self, shown: &Shown, desired: &DesiredResource, now: i64) {
        let is_listed = self.is_whole_list(shown, desired);
        if !is_listed && shown.source == Source::Response {
            return;
        }

        let arrived = self.joiners(desired).filter(|id| shown.members.contains(id)).without(&self.progress.left);
        self.confirm_members(&arrived);
        if is_listed {
            self.progress.may_have_joined = self.progress.may_have_joined.filter(|id| shown.members.contains(id));
        }

        // A read without the leavers is newer than the removal by value, if only that can have removed them.
        let absent = self.keeps_access.without(&shown.members);
        let revocation = &mut self.progress.revocation;
        revocation.was_leaver_shown |= absent != self.keeps_access;
        let is_only_cause =
            revocation.was_leaver_shown && revocation.accepted_forms.iter().all(|form| *form == Form::MemberValue);
        let is_newer = shown.source == Source::Response || (absent == self.keeps_access && is_only_cause);
        self.settle_emptying(&if is_newer { shown.members.clone() } else { RemoteIds::default() });

        let are_reads_fresh = self.progress.are_reads_fresh(now);
        let revocation = &mut self.progress.revocation;
        if !shown.members.is_empty() && (shown.source != Source::Response || revocation.shown_by.is_none()) {
            revocation.shown_by = Some(shown.source);
        }
        if revocation.answered().is_none() {
            return;
        }

        // A read from before her joining lacks a leaver too. That misleads only if the removal was ignored as well.
        let (ended, evidence) = if is_listed || shown.is_gone {
            let evidence = if absent == self.keeps_access { Evidence::TooEarly } else { Evidence::Remains };
            (absent.filter(|id| are_reads_fresh || revocation.asked.contains(id)), evidence)
        } else if revocation.shown_by.is_some() {
            (RemoteIds::default(), Evidence::Remains)
        } else {
            (revocation.believed(), Evidence::Hidden)
        };
        revocation.evidence = Some(evidence);
        self.confirm_leavers(&ended.filter(|id| self.keeps_access.contains(id)), evidence != Evidence::Hidden);
    }

    /// Some destinations show every group as empty, so an empty list counts only from a source that has shown members.
    fn is_whole_list(&self, shown: &Shown, desired: &DesiredResource) -> bool {
        let was_read = shown.source != Source::Response && shown.resource.is_some();
        !shown.members.is_empty()
            || match self.progress.revocation.shown_by {
                Some(Source::Read) => was_read,
                Some(Source::Search) => shown.source == Source::Search,
                Some(Source::Response) => was_read && desired.members.is_empty(),
                None => false,
            }
    }

    /// If a request may have emptied the group, makes joiners of all members but those who have `stayed`.
    pub(super) fn settle_emptying(&mut self, stayed: &RemoteIds) {
        if take(&mut self.progress.may_be_emptied) {
            let removed = self.members.without(&self.keeps_access).without(stayed);
            self.unknown = self.unknown.union(&removed);
            self.progress.to_restore = self.progress.to_restore.without(stayed);
            self.progress.left = self.progress.left.union(&removed).union(&self.progress.to_restore);
        }
    }

    /// Judges the result of a disabling or a deletion.
    fn judge_own_access(&mut self, shown: &Shown, now: i64) {
        let is_gone = shown.is_gone || shown.resource.as_ref().is_some_and(|resource| self.is_successor(resource));
        let disabled = digest_of(&false.into());
        let was_disabled = self.attributes.get(ACTIVE_ATTRIBUTE) == Some(&disabled);
        let are_reads_fresh = self.progress.are_reads_fresh(now);
        let is_active = shown.is_active.filter(|_| !self.is_group());
        let revocation = &mut self.progress.revocation;

        let evidence = match (is_active, &shown.resource) {
            _ if is_gone => Evidence::TooEarly,
            (Some(false), _) => Evidence::TooEarly,
            (Some(true), _) => Evidence::Remains,
            _ if shown.source == Source::Response => return,
            (None, Some(_)) if matches!(revocation.last, Some((Form::Delete, _))) => Evidence::Remains,
            (None, None) if revocation.shown_by.is_some() => Evidence::Remains,
            // Some destinations leave out a value that is false.
            (None, _) => Evidence::Hidden,
        };
        revocation.evidence = Some(evidence);
        if is_active == Some(true) {
            revocation.shown_by = Some(shown.source);
        }

        let has_ended = match evidence {
            // A proxy may have answered, and the read may be from an earlier disabling.
            Evidence::TooEarly if revocation.needs_repeat() && !is_gone && !are_reads_fresh => was_disabled,
            Evidence::TooEarly => !revocation.asked.is_empty() || are_reads_fresh || was_disabled,
            Evidence::Hidden => !revocation.believed().is_empty(),
            Evidence::Remains => false,
        };
        if has_ended {
            // A user who is only disabled because her deletion was refused keeps her link.
            self.is_gone = revocation.is_deletion && (is_gone || revocation.refusal.is_none());
            self.keeps_access = RemoteIds::default();
            self.attributes.insert(ACTIVE_ATTRIBUTE.to_owned(), disabled);

            // Some destinations only disable a user whom they are asked to delete.
            let is_read_back = evidence != Evidence::Hidden;
            if is_gone || (self.is_gone && !is_read_back) {
                self.confirm_deletion(is_read_back);
            } else if !self.is_group() {
                self.confirm_disabling(is_read_back);
            }
        }
    }

    /// Whether `resource` has got the id of the deleted one. If that is only possible, it gets no further request.
    fn is_successor(&mut self, resource: &Resource) -> bool {
        if !self.progress.revocation.is_deletion || is_unique_id(&self.remote_id) {
            return false;
        }

        let was_sent = match (&resource.external_id, resource.name(self.subject)) {
            (Some(theirs), _) => self.was_sent(EXTERNAL_ID_ATTRIBUTE, theirs),
            (None, theirs) => theirs.and_then(|name| self.was_sent(self.subject.name_attribute(), name)),
        };
        let revocation = &mut self.progress.revocation;
        revocation.may_be_stranger = was_sent == Some(false);

        let was_deleted = revocation.last.is_some_and(|(form, answer)| form == Form::Delete && answer.is_done());
        revocation.may_be_stranger && was_deleted && resource.external_id.is_some()
    }
}
