//! Sends the attributes that are unknown or different. One that the destination refuses holds up no other.

use postrider_actors::Outcome;

use super::{Read, Situation, Step};
use crate::channels::scim::content::ACTIVE_ATTRIBUTE;
use crate::channels::scim::member_list::is_refusal;
use crate::channels::scim::request::{Answer, Form, Purpose, Reply, Request};

pub(super) fn next(situation: &Situation<'_>) -> Step {
    let Situation { desired, known, tried, .. } = situation;
    let mut names = known.differing(desired);
    names.retain(|name| match tried.only {
        Some(only) => name == only,
        None => desired.manages(name) && (name != ACTIVE_ATTRIBUTE || !desired.is_disabled()),
    });
    if names.is_empty() {
        return Step::DONE;
    }

    // The destination may have chosen the user's address as her name, and a short one would overwrite that address.
    let is_renamed = names.iter().any(|name| name == known.subject().name_attribute());
    // If a user returns within a minute, a read tells whether the reads of her groups can be trusted.
    let is_back = names.iter().any(|name| name == ACTIVE_ATTRIBUTE) && !known.progress().left.is_empty();
    if tried.copy.is_none() && (is_back || (is_renamed && desired.has_short_name())) {
        return Step::Read(Read::Resource { may_search: false });
    }

    let send = |form, attributes| situation.send(Request { attributes, ..Request::new(Purpose::Change, form) });
    let forms = if situation.prefers_patch() { [Form::Patch, Form::Put] } else { [Form::Put, Form::Patch] };
    let mut refusals: Vec<(Form, &Reply)> = Vec::new();
    for form in situation.usable(&forms) {
        match tried.refusals_of(&[Purpose::Change]).find(|(request, _)| request.form == form) {
            Some((_, reply)) => refusals.push((form, reply)),
            None if refusals.iter().all(|refusal| may_other_method_help(situation, *refusal)) => {
                return send(form, names);
            }
            None => {}
        }
    }

    // A refusal of a known method says the most, and a lasting one says more than a passing one.
    let rank = |(_, reply): &(Form, &Reply)| match reply.answer {
        Answer::Refused => 0,
        _ if !is_refusal(reply.outcome) => 1,
        _ => 2,
    };
    let Some((form, reply)) = refusals.into_iter().min_by_key(rank) else { return Step::DONE };
    match find_attribute_to_send_alone(situation, form, reply, &names) {
        Some(name) => send(form, vec![name.clone()]),
        None => Step::end(reply.outcome),
    }
}

fn may_other_method_help(situation: &Situation<'_>, (form, reply): (Form, &Reply)) -> bool {
    match (form, reply.status) {
        _ if reply.answer.is_about_form() => true,
        // Some destinations demand more of the members in a PUT.
        (Form::Put, status) => status == 400 && situation.known.is_group(),
        // Many destinations know only some paths.
        (_, 400 | 422 | 500) => situation.can_keep_the_rest(),
        (_, status) => status == 403 && !situation.declares_patch() && situation.can_keep_the_rest(),
    }
}

/// An attribute that the refusal of the whole change may have kept back. `active` is always worth a request.
fn find_attribute_to_send_alone<'a>(
    situation: &Situation<'_>,
    form: Form,
    reply: &Reply,
    names: &'a [String],
) -> Option<&'a String> {
    let tried = situation.tried;
    let was_read = tried.copy.as_ref().is_some_and(|copy| copy.attributes.is_some());
    if reply.answer.is_about_form() || (form == Form::Put && !was_read) {
        return None;
    }

    let is_about_one = match reply.outcome {
        Outcome::Failed { .. } | Outcome::Deferred { .. } => matches!(reply.status, 400 | 409 | 422),
        // The read has shown that the 500 is no outage.
        _ => reply.answer == Answer::ServerError && was_read,
    };
    let was_sent_alone = |name: &String| {
        let mut refusals = tried.refusals_of(&[Purpose::Change]);
        refusals.any(|(request, _)| request.form == form && request.attributes == std::slice::from_ref(name))
    };
    names.iter().find(|name| (is_about_one || *name == ACTIVE_ATTRIBUTE) && !was_sent_alone(name))
}
