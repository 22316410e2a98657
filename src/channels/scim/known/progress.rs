//! The part of a link that says how far a change has come. It is stored in the column `revocation`.

use postrider_actors::{Outcome, Reason};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::channels::scim::member_list::is_refusal;
use crate::channels::scim::remote_ids::RemoteIds;
use crate::channels::scim::request::{Answer, Form, Reply, Request};
use crate::channels::scim::shown::Source;

/// A destination's reads are taken to be younger than so many seconds: a minute, and a margin.
pub(in crate::channels::scim) const MAX_READ_LAG: i64 = 65;
/// A form ends if the destination refuses this many members and has accepted none. It probably refuses all.
pub(in crate::channels::scim) const MAX_REFUSED_MEMBERS: usize = 10;
/// The size of the requests after the first refusal. Microsoft Entra ID adds no more members at once.
const SMALL_BATCH_SIZE: usize = 20;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::channels::scim) struct Progress {
    #[serde(flatten)]
    pub revocation: Revocation,
    /// When a revocation began, or one of its requests may last have been carried out, in the database's seconds.
    pub accepted_at: i64,
    /// The ids that may have lost their access since then. A read that still shows one of them proves nothing.
    pub left: RemoteIds,
    /// Whether a [`Form::MemberValue`] may have removed all members.
    pub may_be_emptied: bool,
    /// The destination's own members from before that request. They are added again.
    pub to_restore: RemoteIds,
    /// The joiners of requests that [may be applied in part](Request::may_be_applied_in_part), unless the request was
    /// forbidden. Each stays until she is known to be in the group or out of it, and gets a removal if she leaves.
    pub may_have_joined: RemoteIds,
    /// The most members in one request, after a refusal of more.
    pub batch_size: Option<usize>,
    pub was_member_refused: bool,
    pub has_failed_read: bool,
    /// Whether the last read has lacked the resource.
    pub was_missing: bool,
}

/// How far the requests have come that end the access in a link's `keeps_access`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::channels::scim) struct Revocation {
    pub is_deletion: bool,
    /// The current form, and its worst answer. A repair or a retry removes this, to begin again.
    pub last: Option<(Form, Answer)>,
    pub sent_forms: Vec<Form>,
    pub accepted_forms: Vec<Form>,
    /// The ids for which the current form is done, by the destination's word.
    pub asked: RemoteIds,
    /// Whether a request may have been carried out, so that a read may not show it yet.
    pub may_lag: bool,
    pub is_unproven: bool,
    /// Whether the form was sent again for that reason. Some destinations always confirm with an empty 200.
    pub was_repeated: bool,
    /// The error of the first refusal of a form that the destination knows.
    pub refusal: Option<String>,
    /// The error of a refusal that may pass. The revocation then ends with a retry, and not with a failure.
    pub passing_error: Option<String>,
    /// Where the destination has shown the access. It then has to show its end too.
    pub shown_by: Option<Source>,
    /// The ids for which the delivery `given_up_by` has tried every form.
    pub given_up: RemoteIds,
    pub given_up_by: Option<Uuid>,
    /// The ids for which this attempt's form was refused, and its worst answer so far.
    #[serde(skip)]
    pub refused: RemoteIds,
    #[serde(skip)]
    pub worst: Option<Answer>,
    /// The remaining access, as this attempt has seen it since its last request.
    #[serde(skip)]
    pub evidence: Option<Evidence>,
    /// Whether this attempt has seen a leaver in the group.
    #[serde(skip)]
    pub was_leaver_shown: bool,
    /// Whether the id of a deleted resource may have passed to a stranger, who must get no request.
    #[serde(skip)]
    pub may_be_stranger: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::channels::scim) enum Evidence {
    Remains,
    /// SCIM answers, but hides `active` or the members, or refuses the read.
    Hidden,
    /// No request has worked, and yet the read shows no access. It may be older than the access.
    TooEarly,
}

impl Progress {
    pub(in crate::channels::scim) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether each read is newer than the revocation's requests, and than the access that they end.
    pub(in crate::channels::scim) const fn are_reads_fresh(&self, now: i64) -> bool {
        now - self.accepted_at >= MAX_READ_LAG
    }

    /// Makes the next requests smaller after a refusal of several members, and returns whether it was one.
    pub(super) fn adjust_batch_size(&mut self, request: &Request, answer: Answer) -> bool {
        if request.is_split_by(answer) {
            self.batch_size = Some(if request.ids.has_more_than(SMALL_BATCH_SIZE) { SMALL_BATCH_SIZE } else { 1 });
            return true;
        }

        // A refused member explains the refusals of larger requests, so they show no limit of the destination.
        if answer == Answer::Accepted && self.was_member_refused {
            self.batch_size = None;
        }
        self.was_member_refused = answer != Answer::Accepted;
        false
    }
}

impl Revocation {
    pub(super) fn restart(&mut self) {
        self.last = None;
        self.sent_forms.clear();
        self.refusal = None;
        self.passing_error = None;
    }

    pub(super) fn note_request(&mut self, form: Form) {
        self.evidence = None;
        if self.last == Some((form, Answer::Pending)) {
            return;
        }

        self.was_repeated = self.sent_forms.contains(&form);
        self.sent_forms.extend((!self.was_repeated).then_some(form));
        self.last = Some((form, Answer::Pending));
        (self.asked, self.refused, self.worst, self.is_unproven) = Default::default();
    }

    /// Notes the reply about some of the ids in `keeps_access`. Returns whether the form has ended.
    pub(super) fn note_reply(&mut self, request: &Request, reply: &Reply, keeps_access: &RemoteIds) -> bool {
        // A form that has worked for others is supported, so the refusal is about these ids.
        let has_worked = !self.asked.is_empty();
        let answer = if has_worked && reply.answer.is_about_form() { Answer::Refused } else { reply.answer };
        self.worst = self.worst.max(Some(answer));

        if answer.is_done() {
            self.asked = self.asked.union(&request.ids);
            self.is_unproven |= reply.is_unproven;
        } else {
            self.refused = self.refused.union(&request.ids);
            self.note_refusal(request.form, answer, reply.outcome);
        }
        if answer == Answer::Accepted && !self.accepted_forms.contains(&request.form) {
            self.accepted_forms.push(request.form);
        }

        let is_useless =
            self.asked.is_empty() && (answer.is_about_form() || self.refused.has_more_than(MAX_REFUSED_MEMBERS - 1));
        let has_ended = is_useless || self.unasked(keeps_access).is_empty();
        if has_ended {
            self.last = self.worst.map(|worst| (request.form, worst));
        }
        has_ended
    }

    fn note_refusal(&mut self, form: Form, answer: Answer, outcome: Outcome) {
        let (Outcome::Failed { reason } | Outcome::Retry { reason, .. }) = outcome else { return };
        if !is_refusal(outcome) {
            self.passing_error = Some(reason.to_string());
        }

        if answer.is_about_form() {
            // So an earlier request of this form was not carried out either, even if it got no answer.
            self.may_lag = !self.accepted_forms.is_empty();
        } else if form == Form::Delete || !self.is_deletion {
            // A deletion fails for a refusal of its own, and not for one of the forms that stand in for it.
            self.refusal.get_or_insert_with(|| reason.to_string());
        }
    }

    /// The ids that the current form has yet to name.
    pub(in crate::channels::scim) fn unasked(&self, keeps_access: &RemoteIds) -> RemoteIds {
        keeps_access.without(&self.asked).without(&self.refused)
    }

    /// The ids for which the destination's word counts, if it hides the result.
    pub(super) fn believed(&self) -> RemoteIds {
        // A destination that will not remove a member by name may accept a whole list, and keep that member.
        let is_list = matches!(self.last, Some((Form::MemberList | Form::Put, _)))
            && self.sent_forms.contains(&Form::MemberFilter);
        let is_credible = !(is_list && self.refusal.is_some() || self.needs_repeat());
        if is_credible { self.asked.clone() } else { RemoteIds::default() }
    }

    pub(in crate::channels::scim) const fn needs_repeat(&self) -> bool {
        self.is_unproven && !self.was_repeated
    }

    /// The last form and its answer, if it has one for each id.
    pub(in crate::channels::scim) fn answered(&self) -> Option<(Form, Answer)> {
        self.last.filter(|(_, answer)| *answer != Answer::Pending)
    }

    pub(in crate::channels::scim) fn refusal(&self) -> Option<Reason> {
        self.refusal.as_ref()?.parse().ok()
    }

    pub(in crate::channels::scim) fn passing_error(&self) -> Option<Reason> {
        self.passing_error.as_ref()?.parse().ok()
    }
}
