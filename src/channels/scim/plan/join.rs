//! Adds a group's joiners. A joiner whom the destination refuses holds up no other.

use postrider_actors::{Outcome, Reason};

use super::{Read, Situation, Step};
use crate::channels::scim::known::MAX_REFUSED_MEMBERS;
use crate::channels::scim::link_proof::is_numbered_id;
use crate::channels::scim::member_list::is_refusal;
use crate::channels::scim::remote_ids::RemoteIds;
use crate::channels::scim::request::{Answer, Form, Purpose, Reply, Request};
use crate::channels::scim::tried::UserState;
use crate::model::error_kinds::UNPROVEN_LINK;

const PURPOSES: &[Purpose] = &[Purpose::Join, Purpose::JoinRefused];
/// The most joiners with numbered ids who are read first. More reads may outlast each attempt, or the destination's
/// rate limit.
const MAX_JOINERS_TO_PROVE: usize = 3;

pub(super) fn next(situation: &Situation<'_>) -> Step {
    let Situation { desired, known, tried, .. } = situation;
    let joiners = known.joiners(desired).without(&tried.left_out);
    if joiners.is_empty() {
        return Step::DONE;
    }

    // Some destinations list a member twice who is added twice.
    let may_be_member = |id: &str| known.unknown_members().contains(id) && !known.progress().left.contains(id);
    if tried.copy.is_none() && situation.is_small() && joiners.iter().any(may_be_member) {
        return Step::Read(Read::Resource { may_search: false });
    }
    // A refused joiner may be a member already, and so may the others. An attempt can be too short to send each.
    let has_refused_joiner = tried.refusals_of(&[Purpose::Join]).any(|(_, reply)| reply.answer == Answer::Refused);
    if situation.is_retry && has_refused_joiner && tried.may_find_members() {
        return Step::Read(Read::Resource { may_search: true });
    }
    if !joiners.has_more_than(MAX_JOINERS_TO_PROVE)
        && let Some(id) = joiners.iter().find(|id| is_numbered_id(id) && !tried.users.contains_key(*id))
    {
        return Step::Read(Read::User(id.to_owned()));
    }

    let unproven = tried.users.iter().filter(|(_, state)| **state == UserState::Unproven);
    let proven = joiners.without(&unproven.map(|(id, _)| id.as_str()).collect());
    let forms: &[Form] =
        if situation.prefers_patch() { &[Form::Add, Form::MemberList, Form::Put] } else { &[Form::Put, Form::Add] };
    let forms = situation.usable(forms);
    let find_step = |is_patient| forms.iter().find_map(|form| try_form(situation, *form, &proven, is_patient));
    find_step(false).or_else(|| find_step(true)).unwrap_or_else(|| Step::end(refusal(situation)))
}

/// The next step with this form. After its refusals, the destination is asked what it has: a refused joiner may be a
/// member already, or may be gone. Unless it `is_patient`, a few refusals of any kind give the next form its turn.
fn try_form(situation: &Situation<'_>, form: Form, joiners: &RemoteIds, is_patient: bool) -> Option<Step> {
    let tried = situation.tried;
    let refusals = tried.refusals_of(PURPOSES).filter(|(request, _)| request.form == form);
    let passed: RemoteIds = refusals.clone().flat_map(|(request, _)| request.ids.iter()).collect();
    let waiting = joiners.without(&passed);

    let is_unsupported = refusals.clone().any(|(_, reply)| reply.answer.is_about_form());
    let may_be_about_all =
        refusals.clone().filter(|(_, reply)| !is_patient || matches!(reply.status, 403 | 500)).count();
    let is_useless = !tried.accepted.contains(&form) && (is_unsupported || may_be_about_all >= MAX_REFUSED_MEMBERS);
    if !waiting.is_empty() && !is_useless {
        let purpose = find_purpose(situation, form)?;
        let ids = if purpose == Purpose::Join { situation.batch(form, &waiting) } else { waiting };
        return Some(situation.send(Request { ids, ..Request::new(purpose, form) }));
    }

    if is_unsupported || !passed.iter().any(|id| joiners.contains(id)) {
        return None;
    }
    if !tried.is_copy_current || tried.may_find_members() {
        return Some(Step::Read(Read::Resource { may_search: true }));
    }
    let mut refused =
        refusals.filter(|(_, reply)| reply.answer == Answer::Refused).flat_map(|(request, _)| request.ids.iter());
    let unread = refused.find(|id| joiners.contains(id) && !tried.users.contains_key(*id));
    unread.map(|id| Step::Read(Read::User(id.to_owned())))
}

/// The purpose of a request of this form, if one is worth its risk.
fn find_purpose(situation: &Situation<'_>, form: Form) -> Option<Purpose> {
    let tried = situation.tried;
    if form.is_patch() && tried.refusals_of(PURPOSES).any(|(_, reply)| reply.answer == Answer::NoPatch) {
        return None;
    }

    let mut by_name = tried
        .refusals_of(PURPOSES)
        .filter(|(request, reply)| request.form == Form::Add && !reply.answer.is_about_form());
    if form == Form::Add || by_name.clone().next().is_none() {
        return Some(Purpose::Join);
    }
    // A destination that declares PATCH gets a PUT only if PATCH cannot find the user.
    let may_help = form != Form::Put || !situation.declares_patch() || by_name.any(|(_, reply)| is_no_target(reply));
    (may_help && situation.can_keep_the_rest()).then_some(Purpose::JoinRefused)
}

fn is_no_target(reply: &Reply) -> bool {
    matches!(reply.status, 404 | 410) || reply.outcome == Outcome::failed(Reason::NoTarget)
}

/// The outcome for the joiners who are left. Time may help one who is not found although the destination shows her.
fn refusal(Situation { desired, known, tried, .. }: &Situation<'_>) -> Outcome {
    let joiners = known.joiners(desired).without(&tried.left_out);
    let open =
        tried.refusals_of(&[Purpose::Join]).filter(|(request, _)| request.ids.iter().any(|id| joiners.contains(id)));

    let judge = |(request, reply): &(Request, Reply)| {
        let is_present = request.ids.iter().all(|id| tried.users.get(id) == Some(&UserState::Present));
        let is_unfound = reply.answer == Answer::Refused && is_no_target(reply) && is_present;
        let outcome = if is_unfound { Outcome::retry(Reason::NoTarget) } else { reply.outcome };
        (outcome, (is_refusal(outcome), reply.answer.is_about_form()))
    };
    // A 404 to PATCH may be a proxy's, so it counts before a refusal of PUT. If the destination always answers so, a
    // refused joiner is retried until the maximum age.
    let first = open.map(judge).min_by_key(|(_, rank)| *rank);
    first.map_or(Outcome::failed(Reason::declared(&UNPROVEN_LINK)), |(outcome, _)| outcome)
}

/// Only a whole list can remove members whom no read shows. An operator has asked for that, by a takeover or a repair.
pub(super) fn replace_hidden_members(situation: &Situation<'_>) -> Step {
    let Situation { desired, known, tried, .. } = situation;
    if let Some((_, reply)) = tried.refusals_of(&[Purpose::ReplaceMembers]).next() {
        return if reply.answer == Answer::ServerError { Step::end(reply.outcome) } else { Step::DONE };
    }

    // A list would lack the members whose link is in doubt.
    let is_needed = known.has_hidden_members() && desired.unproven_members.is_empty();
    let form = if situation.prefers_patch() { Form::MemberList } else { Form::Put };
    match situation.usable(&[form]).is_empty() || !is_needed {
        true => Step::DONE,
        false => situation.send(Request::new(Purpose::ReplaceMembers, form)),
    }
}
