//! One attempt's requests and reads for a resource. The [planner](super::plan) needs them to try nothing twice.

use std::collections::HashMap;

use postrider_actors::{Outcome, Reason};

use super::content::{DesiredResource, EMAILS_ATTRIBUTE};
use super::remote_ids::RemoteIds;
use super::request::{Answer, Form, Purpose, Reply, Request};
use super::shown::Shown;

#[derive(Debug, Default)]
pub(super) struct Tried {
    /// The one attribute to send, if the attempt only sets a placeholder.
    pub(super) only: Option<&'static str>,
    /// The requests that have not worked, and have no remedy.
    pub(super) refusals: Vec<(Request, Reply)>,
    pub(super) accepted: Vec<Form>,
    pub(super) has_sent_revocation: bool,
    /// The outcome of a PATCH that has named no member, to explain the refusal of one that has.
    pub(super) probe: Option<Outcome>,
    /// The last read, and whether no request has changed the resource since.
    pub(super) copy: Option<Shown>,
    pub(super) is_copy_current: bool,
    /// Whether the last read has shown a group's members, or has searched for them.
    pub(super) has_full_copy: bool,
    /// The results of the reads of single users, by remote id.
    pub(super) users: HashMap<String, UserState>,
    /// The joiners who get a delivery of their own instead of a request.
    pub(super) left_out: RemoteIds,
    /// The forms that carry only the primary address, because the destination has refused more.
    pub(super) primary_only: Vec<Form>,
    /// Whether another client has changed the resource.
    pub(super) was_outdated: bool,
    /// The request that got a 409, until the holder of its name or address has been asked to give that up.
    pub(super) conflict: Option<(Request, Reply)>,
    pub(super) had_conflict: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum UserState {
    /// She exists, or cannot be read.
    Present,
    Gone,
    /// Her id may be someone else's.
    Unproven,
}

impl Tried {
    /// Prepares a repeat of the request, if its refusal has a remedy that is yet to be tried. Returns whether it has.
    pub(super) fn find_remedy(&mut self, request: &Request, reply: &Reply, desired: &DesiredResource) -> bool {
        let has_addresses = request.form == Form::Put || request.names(EMAILS_ATTRIBUTE);
        match reply.status {
            400 if has_addresses && desired.has_secondary_emails() && !self.primary_only.contains(&request.form) => {
                self.primary_only.push(request.form);
            }
            409 if request.purpose == Purpose::Change && self.only.is_none() && !self.had_conflict => {
                self.conflict = Some((request.clone(), reply.clone()));
                self.had_conflict = true;
            }
            412 if !self.was_outdated => (self.was_outdated, self.copy) = (true, None),
            _ => return false,
        }
        true
    }

    pub(super) fn note_reply(&mut self, request: Request, reply: Reply) {
        self.has_sent_revocation |= request.purpose == Purpose::Revoke;
        self.is_copy_current &= !matches!(reply.answer, Answer::Accepted | Answer::Pending);
        self.is_copy_current &= !request.may_be_applied_in_part(reply.answer);

        if reply.answer == Answer::Accepted && !self.accepted.contains(&request.form) {
            self.accepted.push(request.form);
        }
        if !reply.answer.is_done() && !request.is_split_by(reply.answer) {
            self.refusals.push((request, reply));
        }
    }

    pub(super) fn note_read(&mut self, shown: Shown) {
        self.copy = Some(shown);
        self.is_copy_current = true;
    }

    /// The refusals of requests with one of these purposes.
    pub(super) fn refusals_of(&self, purposes: &[Purpose]) -> impl Iterator<Item = &(Request, Reply)> + Clone {
        self.refusals.iter().filter(move |(request, _)| purposes.contains(&request.purpose))
    }

    /// The joiners who were refused because they are members already, unless `shown` says otherwise. A group
    /// that is empty looks like one that hides its members, so there a conflict of another kind is mistaken for this.
    pub(super) fn members_already(&self, shown: &Shown) -> RemoteIds {
        let duplicates = self.refusals_of(&[Purpose::Join]).filter(|(request, reply)| {
            request.form == Form::Add && reply.outcome == Outcome::failed(Reason::Uniqueness)
        });
        let ids = duplicates.flat_map(|(request, _)| request.ids.iter());
        ids.filter(|id| shown.members.is_empty() || shown.members.contains(id)).collect()
    }

    /// Whether a read with a search may show members whom no read has shown yet. A failed read is not repeated.
    pub(super) fn may_find_members(&self) -> bool {
        !self.has_full_copy && self.copy.as_ref().is_none_or(|copy| copy.failure.is_none())
    }

    /// The last read, if another would show no more.
    pub(super) fn current_full_copy(&self) -> Option<&Shown> {
        self.copy.as_ref().filter(|_| self.is_copy_current && self.has_full_copy)
    }

    pub(super) fn has_accepted_patch(&self) -> bool {
        self.accepted.iter().any(|form| form.is_patch())
    }

    /// Whether the destination has shown that it takes no PATCH, or else no PUT, for this resource.
    pub(super) fn lacks_method(&self, is_patch: bool) -> bool {
        self.refusals.iter().any(|(request, reply)| match is_patch {
            true => reply.answer == Answer::NoPatch,
            false => request.form == Form::Put && reply.answer == Answer::Unsupported,
        })
    }
}
