//! Decides the next step of a revocation, without I/O or a clock.

use serde::{Deserialize, Serialize};

use crate::channels::scim::destinations::ChangeMethod;

/// The access that is to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::channels::scim) enum Target {
    DisabledUser,
    DeletedUser,
    DeletedGroup,
    /// Members have left a group. Only a small group's members fit into one PATCH.
    Members {
        is_small: bool,
    },
    /// Members have left a group that is sent by PUT.
    MembersByPut,
}

impl Target {
    /// The requests that can end this access, from the first to try to the last. A pinned `method` rules some out.
    pub(super) fn forms(self, method: ChangeMethod) -> Vec<Form> {
        use Form::*;

        let all: &[Form] = match self {
            Self::DisabledUser => &[Change, Active, ActiveWithoutPath, Put],
            Self::DeletedUser => &[Delete, Active, ActiveWithoutPath],
            Self::DeletedGroup => &[Delete],
            Self::Members { is_small: true } => &[MemberFilter, MemberValue, MemberList, Put],
            Self::Members { is_small: false } => &[MemberFilter, MemberValue, Put],
            Self::MembersByPut => &[Change, MemberFilter, MemberValue],
        };
        let is_allowed = |form: &Form| match method {
            ChangeMethod::Automatic => true,
            ChangeMethod::Patch => *form != Put,
            ChangeMethod::Put => matches!(form, Change | Delete),
        };
        all.iter().copied().filter(is_allowed).collect()
    }

    pub(super) const fn is_deletion(self) -> bool {
        matches!(self, Self::DeletedUser | Self::DeletedGroup)
    }

    pub(super) const fn is_members(self) -> bool {
        matches!(self, Self::Members { .. } | Self::MembersByPut)
    }
}

/// A way to ask for a revocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::channels::scim) enum Form {
    /// The request of any other change, with all attributes that differ.
    Change,
    Delete,
    /// A PATCH of `active` alone, which no other attribute can spoil.
    Active,
    /// A PATCH of `active` that has the attribute's name in the value. Some destinations know only this form.
    ActiveWithoutPath,
    /// A PATCH that removes `members[value eq "…"]`.
    MemberFilter,
    /// A PATCH that removes `members` and lists the leavers. RFC 7644 defines no such list, so a strict destination
    /// removes all members.
    MemberValue,
    /// A PATCH that replaces all members.
    MemberList,
    Put,
}

impl Form {
    /// Whether it can erase what the destination's administrator has set.
    const fn erases(self) -> bool {
        matches!(self, Self::MemberValue | Self::MemberList | Self::Put)
    }
}

/// The destination's response to a [`Form`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::channels::scim) enum Answer {
    /// There is none yet, at least for some members.
    Pending,
    Accepted,
    /// The destination finds no such resource or member.
    NotFound,
    Refused,
    /// The destination does not know this form.
    Unsupported,
    /// The destination takes no PATCH for this resource.
    NoPatch,
    /// A second 500, which may be about this request or may be an outage.
    ServerError,
}

/// The state that the destination has shown since the last request that it accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Evidence {
    /// The resource no longer exists.
    Gone,
    Revoked,
    Remains,
    /// SCIM answers, but hides `active` or the members, or refuses the read.
    Hidden,
}

/// A place where a destination shows access.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Source {
    Response,
    Read,
    /// The search for a group's users, at a destination that shows every group as empty.
    Search,
}

/// How far a revocation has come. The link stores it between attempts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::channels::scim) struct Progress {
    pub(super) is_deletion: bool,
    pub(super) last: Option<(Form, Answer)>,
    /// Whether a request may have been carried out since the last wait, so that a read may not show it yet.
    pub(super) may_lag: bool,
    /// Whether a success came without a sign of SCIM, so that a proxy may have sent it.
    pub(super) is_unproven: bool,
    /// Whether the last form was sent again for that reason. Some destinations always confirm with an empty 200.
    pub(super) was_repeated: bool,
    /// Whether the destination has refused a request that it knows.
    pub(super) was_refused: bool,
    /// Where the destination has shown the access. It then has to show its end too.
    pub(super) shown_by: Option<Source>,
    /// The error of a refusal that may pass. The revocation then ends with a retry, and not with a failure.
    pub(super) passing_error: Option<String>,
    /// Whether the last read has failed.
    pub(super) has_failed_read: bool,
    /// The remote ids for which an earlier delivery has tried every form.
    pub(in crate::channels::scim) given_up: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Send(Form),
    /// Send the form once more, now that SCIM is known to answer.
    Repeat(Form),
    Read,
    /// Read again in a later attempt.
    Wait,
    Succeed,
    Fail,
}

/// The next step of a revocation. `is_hopeless` says that no further form is worth its cost.
pub(super) fn decide(forms: &[Form], progress: &Progress, evidence: Option<Evidence>, is_hopeless: bool) -> Step {
    let Some((form, answer)) = progress.last else {
        return forms.first().copied().map_or(Step::Fail, Step::Send);
    };
    let mut later_forms = forms.iter().copied().skip_while(|earlier| *earlier != form).skip(1);
    let next_form = later_forms.find(|next_form| match answer {
        // A destination that refuses every other path may still remove members by value.
        Answer::NoPatch => matches!(next_form, Form::MemberValue | Form::Put),
        // A 500 does not say that the filter is unknown, so it is no reason to risk an emptied group.
        Answer::ServerError => *next_form != Form::MemberValue,
        _ => true,
    });

    // A destination that will not remove a member by name may accept a whole list, and keep that member all the same.
    let is_whole_list = matches!(form, Form::MemberList | Form::Put) && forms.contains(&Form::MemberFilter);
    let is_credible = matches!(answer, Answer::Accepted | Answer::NotFound) && !(is_whole_list && progress.was_refused);
    let is_worth_waiting = match answer {
        Answer::Accepted => progress.may_lag,
        // The backoff since the first 500 was the wait. If this is an outage, the next form fails without harm now.
        Answer::ServerError => false,
        _ => progress.may_lag && next_form.is_none_or(Form::erases),
    };

    match (answer, evidence, next_form) {
        (Answer::Pending, ..) => Step::Send(form),
        (_, Some(Evidence::Gone | Evidence::Revoked), _) => Step::Succeed,
        (Answer::Unsupported | Answer::NoPatch, _, Some(next_form)) => Step::Send(next_form),
        (_, None, _) => Step::Read,
        // The success came without a sign of SCIM, so a proxy may have sent it.
        _ if progress.is_unproven && !progress.was_repeated => Step::Repeat(form),
        (_, Some(Evidence::Hidden), _) if is_credible => Step::Succeed,
        _ if is_hopeless => Step::Fail,
        (_, Some(Evidence::Remains), _) if is_worth_waiting => Step::Wait,
        (.., next_form) => next_form.map_or(Step::Fail, Step::Send),
    }
}

#[cfg(test)]
mod tests {
    use super::Answer::*;
    use super::Evidence::*;
    use super::Form::*;
    use super::*;

    const MEMBERS: Target = Target::Members { is_small: true };

    fn after(form: Form, answer: Answer) -> Progress {
        let was_refused = answer == Refused;
        Progress { last: Some((form, answer)), may_lag: answer == Accepted, was_refused, ..Progress::default() }
    }

    fn step(target: Target, progress: &Progress, evidence: Option<Evidence>) -> Step {
        decide(&target.forms(ChangeMethod::Automatic), progress, evidence, false)
    }

    #[test]
    fn an_accepted_request_succeeds_only_after_a_look_at_its_result() {
        let accepted = after(MemberFilter, Accepted);

        assert_eq!(step(MEMBERS, &Progress::default(), None), Step::Send(MemberFilter));
        assert_eq!(step(MEMBERS, &accepted, None), Step::Read);
        assert_eq!(step(MEMBERS, &accepted, Some(Revoked)), Step::Succeed);
        assert_eq!(step(MEMBERS, &accepted, Some(Hidden)), Step::Succeed);
        assert_eq!(step(MEMBERS, &accepted, Some(Remains)), Step::Wait);
    }

    #[test]
    fn a_form_that_erases_waits_for_reads_that_lag() {
        let lost_response = Progress { may_lag: true, ..after(MemberFilter, NotFound) };
        let waited = Progress { may_lag: false, ..after(ActiveWithoutPath, Accepted) };
        let refused = Progress { may_lag: true, ..after(Change, Refused) };

        assert_eq!(step(MEMBERS, &lost_response, Some(Remains)), Step::Wait);
        assert_eq!(step(Target::DisabledUser, &waited, Some(Remains)), Step::Send(Put));
        assert_eq!(step(Target::DisabledUser, &refused, Some(Remains)), Step::Send(Active));
    }

    #[test]
    fn a_second_500_leads_to_the_next_form_only_if_a_read_works() {
        let failed = Progress { may_lag: true, ..after(MemberFilter, ServerError) };

        assert_eq!(step(MEMBERS, &failed, None), Step::Read);
        assert_eq!(step(MEMBERS, &failed, Some(Revoked)), Step::Succeed);
        assert_eq!(step(MEMBERS, &failed, Some(Remains)), Step::Send(MemberList));
    }

    #[test]
    fn a_whole_list_is_enough_for_hidden_members_only_if_no_member_was_refused() {
        let whole = after(Put, Accepted);

        assert_eq!(step(MEMBERS, &after(MemberFilter, NoPatch), None), Step::Send(MemberValue));
        assert_eq!(step(MEMBERS, &after(MemberValue, NoPatch), None), Step::Send(Put));
        assert_eq!(step(MEMBERS, &whole, Some(Hidden)), Step::Succeed);
        assert_eq!(step(MEMBERS, &Progress { was_refused: true, ..whole }, Some(Hidden)), Step::Fail);
    }

    #[test]
    fn a_success_that_may_be_a_proxys_is_repeated_once() {
        let unproven = Progress { is_unproven: true, ..after(Delete, Accepted) };
        let repeated = Progress { was_repeated: true, ..unproven.clone() };

        assert_eq!(step(Target::DeletedUser, &unproven, Some(Gone)), Step::Succeed);
        assert_eq!(step(Target::DeletedUser, &unproven, Some(Hidden)), Step::Repeat(Delete));
        assert_eq!(step(Target::DeletedUser, &repeated, Some(Hidden)), Step::Succeed);
    }

    #[test]
    fn access_that_was_given_up_gets_one_form_and_no_wait() {
        let forms = MEMBERS.forms(ChangeMethod::Automatic);

        assert_eq!(decide(&forms, &after(MemberFilter, Unsupported), None, true), Step::Send(MemberValue));
        assert_eq!(decide(&forms, &after(MemberValue, Accepted), Some(Remains), true), Step::Fail);
        assert_eq!(decide(&forms, &after(MemberValue, Accepted), Some(Revoked), true), Step::Succeed);
    }

    #[test]
    fn a_pinned_method_rules_out_the_other() {
        assert_eq!(MEMBERS.forms(ChangeMethod::Patch), [MemberFilter, MemberValue, MemberList]);
        assert_eq!(Target::DisabledUser.forms(ChangeMethod::Patch), [Change, Active, ActiveWithoutPath]);
        assert_eq!(Target::MembersByPut.forms(ChangeMethod::Put), [Change]);
        assert_eq!(Target::DeletedUser.forms(ChangeMethod::Put), [Delete]);
    }
}
