//! A destination may answer 200 and leave a user's access as it was, and so may a proxy before it. So a *revocation* is
//! sent and then checked: the disabling of a user, the deletion of a user or group, and the removal of members.

use postrider_actors::{Outcome, Reason};

use super::{Read, Situation, Step, USUAL_READ_LAG};
use crate::channels::scim::content::ACTIVE_ATTRIBUTE;
use crate::channels::scim::known::{Evidence, MAX_READ_LAG};
use crate::channels::scim::request::{Answer, Form, Purpose, Request};
use crate::channels::scim::shown::Source;
use crate::channels::scim::tried::UserState;
use crate::model::error_kinds::ACCESS_REMAINS;

/// The outcome if every form was tried in vain.
pub(in crate::channels::scim) const GIVEN_UP: Outcome = Outcome::failed(Reason::declared(&ACCESS_REMAINS));

/// The search for deleted users among the leavers who remain ends after this many users who exist.
const MAX_EXISTING_USERS_READ: usize = 3;

pub(super) fn next(situation: &Situation<'_>) -> Step {
    let Situation { known, tried, now, .. } = situation;
    let revocation = &known.progress().revocation;
    if known.keeps_access().is_empty() {
        // The user is only disabled, because the destination has refused the deletion. An operator must learn that.
        let refusal = revocation.refusal().filter(|_| revocation.is_deletion).map(Outcome::failed);
        return refusal
            .map_or(Step::DONE, |failure| Step::end(revocation.passing_error().map_or(failure, Outcome::retry)));
    }

    let forms = forms(situation);
    let (form, answer) = match revocation.last.filter(|(form, _)| forms.contains(form)) {
        Some((form, Answer::Pending)) => return send(situation, form),
        Some(last) => last,
        None => return forms.first().map_or(give_up(situation), |form| send(situation, *form)),
    };

    let next_form = next_form(situation, &forms, answer);
    let waited = now - known.progress().accepted_at;
    let lag = if next_form.is_none_or(Form::can_erase) { MAX_READ_LAG } else { USUAL_READ_LAG };
    // The backoff since the first 500 was the wait. If this is an outage, the next form fails without harm now.
    let may_lag = revocation.may_lag && waited < lag && answer != Answer::ServerError;
    let is_ready = |form: &Form| !may_lag || revocation.accepted_forms.contains(form);
    if let Some(next_form) = next_form.filter(|form| answer.is_about_form() && is_ready(form)) {
        return send(situation, next_form);
    }

    let Some(evidence) = revocation.evidence else {
        // The queue counts attempts against a rate limit, so the read needs an attempt of its own.
        if tried.has_sent_revocation && situation.has_rate_limit {
            return Step::wait(0);
        }
        // A leaver who is refused may have left already, and only a search can show that if the group does not.
        let may_search = revocation.shown_by.map_or(!answer.is_done(), |source| source != Source::Read);
        return Step::Read(Read::Resource { may_search });
    };
    if revocation.needs_repeat() {
        return send(situation, form);
    }
    if let Some(id) = find_unread_leaver(situation).filter(|_| answer != Answer::Accepted || waited >= USUAL_READ_LAG) {
        return Step::Read(Read::User(id));
    }

    // An earlier delivery has tried every form for these ids, so they get one form and no wait.
    let is_hopeless = revocation.may_be_stranger || known.keeps_access().without(&revocation.given_up).is_empty();
    match (evidence, next_form) {
        (Evidence::TooEarly, _) => Step::wait(MAX_READ_LAG - waited),
        _ if is_hopeless => give_up(situation),
        (Evidence::Remains, _) if may_lag => situation.wait_for_reads(lag),
        (_, Some(next_form)) => send(situation, next_form),
        (_, None) => give_up(situation),
    }
}

/// The forms that can end the access, from the first to try to the last.
fn forms(situation: &Situation<'_>) -> Vec<Form> {
    use Form::*;

    situation.usable(match (situation.desired.is_removed, situation.known.is_group(), situation.prefers_patch()) {
        (true, true, _) => &[Delete],
        (true, false, _) => &[Delete, Active, ActiveWithoutPath],
        (false, false, true) => &[Active, ActiveWithoutPath, Put],
        (false, false, false) => &[Put, Active, ActiveWithoutPath],
        (false, true, true) => &[MemberFilter, MemberValue, MemberList, Put],
        (false, true, false) => &[Put, MemberFilter, MemberValue],
    })
}

fn next_form(situation: &Situation<'_>, forms: &[Form], answer: Answer) -> Option<Form> {
    let revocation = &situation.known.progress().revocation;
    let was_accepted = !revocation.accepted_forms.is_empty();
    let is_forbidden = matches!(revocation.refusal(), Some(Reason::Code(status)) if status.get() == 403);
    // Nothing shows what a form would erase, and the destination knows one that erases nothing.
    let would_erase = !situation.can_keep_the_rest() && (was_accepted || revocation.refusal.is_some());

    let is_worth_a_try = |form: &Form| match (form, answer) {
        // A 500 does not say that the filter is unknown, so it is no reason to risk an emptied group.
        (Form::MemberValue, Answer::ServerError) => false,
        // A destination that refuses every other path may still remove members by value.
        (Form::MemberValue, _) => !(would_erase && (was_accepted || is_forbidden)),
        (Form::MemberList | Form::Put, _) if would_erase => false,
        (_, Answer::NoPatch) => !form.is_patch(),
        _ => true,
    };
    let untried = forms.iter().copied().filter(|form| !revocation.sent_forms.contains(form));
    // A destination that has accepted a form is likely to be strict, so the removal by value comes last.
    untried.filter(is_worth_a_try).min_by_key(|form| was_accepted && *form == Form::MemberValue)
}

/// A deleted user has no access, even if the group still lists her.
fn find_unread_leaver(Situation { known, tried, .. }: &Situation<'_>) -> Option<String> {
    let leavers = known.keeps_access().iter().filter(|_| known.is_revoking_members());
    let existing = leavers.filter(|id| tried.users.get(*id) != Some(&UserState::Gone));
    existing.take(MAX_EXISTING_USERS_READ).find(|id| !tried.users.contains_key(*id)).map(str::to_owned)
}

fn send(situation: &Situation<'_>, form: Form) -> Step {
    let known = situation.known;
    let revocation = &known.progress().revocation;
    let mut request = Request::new(Purpose::Revoke, form);
    request.ids = known.keeps_access().clone();

    if form.is_by_name() {
        let unasked = revocation.unasked(&request.ids);
        let is_continued = revocation.last == Some((form, Answer::Pending)) && !unasked.is_empty();
        let waiting = if is_continued { unasked } else { request.ids };

        // Refusals of earlier leavers can end a form, so a new one comes first.
        let new = waiting.without(&revocation.given_up);
        let is_split = known.progress().batch_size.is_some();
        request.ids = situation.batch(form, if is_split && !new.is_empty() { &new } else { &waiting });
    } else if !known.is_group() && form != Form::Delete {
        request.attributes.push(ACTIVE_ATTRIBUTE.to_owned());
    }
    situation.send(request)
}

fn give_up(situation: &Situation<'_>) -> Step {
    let outcome = situation.known.progress().revocation.passing_error().map_or(GIVEN_UP, Outcome::retry);
    Step::End { outcome, has_given_up: true }
}
