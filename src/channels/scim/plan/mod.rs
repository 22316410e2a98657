//! Chooses the next request for a linked resource, without I/O or a clock.
//!
//! A change has four parts: access ends, members join, hidden members are replaced, and attributes change. They are
//! taken in this order, and a part that fails or waits holds up no other.

mod change;
mod join;
mod revoke;

use std::time::Duration;

use postrider_actors::{Outcome, Reason};

pub(super) use self::revoke::GIVEN_UP;
use super::content::DesiredResource;
use super::destinations::ChangeMethod;
use super::known::{Known, MAX_READ_LAG};
use super::member_list::is_refusal;
use super::quirks::DestinationQuirks;
use super::remote_ids::RemoteIds;
use super::request::{Answer, Form, Purpose, Request};
use super::tried::Tried;
use crate::model::error_kinds::WAITING_FOR_EVIDENCE;

/// No receiver with a documented limit for all requests allows fewer members in one, except Microsoft Entra ID.
const MAX_MEMBERS_PER_PATCH: usize = 100;
/// The seconds that reads get to catch up before a form that can do no harm.
const USUAL_READ_LAG: i64 = 10;

/// All that the choice depends on.
pub(super) struct Situation<'a> {
    pub(super) desired: &'a DesiredResource,
    pub(super) known: &'a Known,
    pub(super) tried: &'a Tried,
    pub(super) quirks: DestinationQuirks,
    /// The operator's choice.
    pub(super) method: ChangeMethod,
    /// Whether the operator limits the rate of the destination's attempts.
    pub(super) has_rate_limit: bool,
    pub(super) is_retry: bool,
    /// The database's time, in seconds.
    pub(super) now: i64,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Send(Request),
    Read(Read),
    /// Have the holder of a name or an address give it up.
    ResolveConflict,
    /// Nothing is left to try in this attempt. `has_given_up` says that each form of a revocation was in vain.
    End {
        outcome: Outcome,
        has_given_up: bool,
    },
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Read {
    /// Whether the destination declares PATCH.
    Methods,
    /// If it is a group that shows no members, `may_search` allows a search for them.
    Resource {
        may_search: bool,
    },
    MemberPage,
    User(String),
}

impl Step {
    const DONE: Self = Self::end(Outcome::Succeeded);

    const fn end(outcome: Outcome) -> Self {
        Self::End { outcome, has_given_up: false }
    }

    fn wait(seconds: i64) -> Self {
        let wait = Duration::from_secs(seconds.clamp(0, MAX_READ_LAG).unsigned_abs());
        Self::end(Outcome::Deferred { reason: Reason::declared(&WAITING_FOR_EVIDENCE), wait })
    }
}

pub(super) fn next(situation: &Situation<'_>) -> Step {
    let Situation { desired, known, tried, quirks, method, .. } = situation;
    if known.is_gone() {
        return Step::DONE;
    }
    if tried.conflict.is_some() {
        return Step::ResolveConflict;
    }

    let parts: &[fn(&Situation<'_>) -> Step] = if tried.only.is_some() {
        &[change::next]
    } else if desired.is_removed {
        &[revoke::next]
    } else if known.has_unread_members() {
        return Step::Read(Read::MemberPage);
    } else {
        &[revoke::next, join::next, join::replace_hidden_members, change::next]
    };

    let needs_methods = *method == ChangeMethod::Automatic && quirks.declared_patch.is_none() && !desired.is_removed;
    let (mut outcome, mut has_given_up) = (Outcome::Succeeded, false);
    for part in parts {
        match part(situation) {
            Step::End { outcome: later, has_given_up: gives_up } => {
                outcome = combine(outcome, later);
                has_given_up |= gives_up;
            }
            _ if needs_methods => return Step::Read(Read::Methods),
            step => return step,
        }
    }
    Step::End { outcome, has_given_up }
}

/// A part that another attempt can finish counts before one that has failed. Otherwise the first counts.
fn combine(first: Outcome, second: Outcome) -> Outcome {
    match (first, second) {
        (Outcome::Succeeded, _) => second,
        (Outcome::Failed { .. }, Outcome::Retry { .. } | Outcome::Deferred { .. }) if !is_refusal(second) => second,
        _ => first,
    }
}

impl Situation<'_> {
    /// A group gets PATCH even without a declaration, because some destinations accept a whole list and ignore it.
    fn prefers_patch(&self) -> bool {
        match self.method {
            ChangeMethod::Automatic if self.avoids_blind_put() => true,
            ChangeMethod::Automatic if self.known.is_group() => {
                !self.quirks.refuses_group_patch && self.quirks.declared_patch != Some(Some(false))
            }
            ChangeMethod::Automatic => self.quirks.patches_users.unwrap_or(self.declares_patch()),
            method => method == ChangeMethod::Patch,
        }
    }

    /// Whether a user who cannot be read gets a PATCH before the PUT that a destination without a declaration gets.
    fn avoids_blind_put(&self) -> bool {
        let is_unread = self.tried.copy.as_ref().is_some_and(|copy| copy.attributes.is_none() && !copy.is_gone);
        let is_undeclared = self.quirks.declared_patch == Some(None) && self.quirks.patches_users.is_none();
        is_unread && is_undeclared && !self.known.is_group()
    }

    fn declares_patch(&self) -> bool {
        self.quirks.declared_patch == Some(Some(true))
    }

    /// Those of `forms` that the operator's method and the group's size allow.
    fn usable(&self, forms: &[Form]) -> Vec<Form> {
        let is_usable = |form: &Form| match self.method {
            _ if *form == Form::MemberList && !self.is_small() => false,
            ChangeMethod::Automatic => true,
            ChangeMethod::Patch => *form != Form::Put,
            ChangeMethod::Put => !form.is_patch(),
        };
        forms.iter().copied().filter(is_usable).collect()
    }

    fn is_small(&self) -> bool {
        !self.desired.members.has_more_than(MAX_MEMBERS_PER_PATCH)
    }

    /// The first of `ids`, as many as one request of this form may have.
    fn batch(&self, form: Form, ids: &RemoteIds) -> RemoteIds {
        let size = self.known.progress().batch_size.or(form.is_by_name().then_some(MAX_MEMBERS_PER_PATCH));
        size.map_or_else(|| ids.clone(), |size| ids.iter().take(size).collect())
    }

    /// Whether the last read has shown all that a whole list or a PUT would otherwise erase.
    fn can_keep_the_rest(&self) -> bool {
        let Some(copy) = &self.tried.copy else { return true };
        let shows_members = !copy.members.is_empty() || self.known.members().is_empty();
        (copy.attributes.is_some() && shows_members) || self.may_be_too_new() || self.avoids_blind_put()
    }

    /// Whether the last read has lacked the resource, and a later one may still show it.
    fn may_be_too_new(&self) -> bool {
        self.tried.copy.as_ref().is_some_and(|copy| copy.is_missing) && !self.known.progress().are_reads_fresh(self.now)
    }

    /// Waits for reads that may be `lag` seconds old. They are repeated sooner, at growing intervals.
    fn wait_for_reads(&self, lag: i64) -> Step {
        let waited = self.now - self.known.progress().accepted_at;
        Step::wait(waited.min(lag - waited).max(USUAL_READ_LAG))
    }

    /// Completes `request`. A form that can erase needs a read first, so that it keeps what is not ours.
    fn send(&self, mut request: Request) -> Step {
        let Self { desired, known, tried, .. } = self;
        let needs_members = request.form.can_erase() && known.is_group();
        let Some(copy) = tried.copy.as_ref().filter(|_| tried.has_full_copy || !needs_members) else {
            // In an outage, the read ends the attempt before each member has got a request.
            let may_be_outage = tried.refusals.iter().any(|(_, reply)| reply.answer == Answer::ServerError);
            let needs_read =
                request.form.can_erase() || tried.was_outdated || (may_be_outage && request.form.is_by_name());
            return if needs_read { Step::Read(Read::Resource { may_search: true }) } else { Step::Send(request) };
        };

        if let Some(failure) = copy.failure.filter(|_| request.form.can_erase() && request.purpose != Purpose::Revoke) {
            return Step::end(failure);
        }
        if request.form.can_erase() && self.may_be_too_new() {
            return self.wait_for_reads(MAX_READ_LAG);
        }
        if request.form == Form::Put && copy.attributes.is_none() {
            request.attributes = known.differing(desired);
        }
        if needs_members {
            let progress = known.progress();
            let ours = match request.purpose {
                Purpose::ReplaceMembers => desired.members.clone(),
                _ => known.members().without(&known.members().without(&desired.members)),
            };
            let joiners = request.ids.without(known.keeps_access());
            // An old read may still show those who have left.
            let others = copy.members.without(known.keeps_access()).without(&progress.left);
            request.list = ours.union(&joiners).union(&others).union(&progress.to_restore).without(&tried.left_out);
        }
        Step::Send(request)
    }
}

#[cfg(test)]
mod tests;
