//! Shows the incidents of the overview and of the pages of channels and receivers. Each reason is a row with the button that
//! acts on exactly its deliveries.

use serde_json::{Value, json};

use super::fields::{Field, query};
use super::receiver::edit_path;
use super::view::{time, upcoming};
use super::visit::Visit;
use crate::model::diagnosis::{Remedy, Severity, to_sentence};
use crate::queue::ProblemState;
use crate::queue::messages::format_timestamp;
use crate::status::{Incident, Reason, Status, total};

/// The incidents that fit a screen of 1,280 by 800 pixels. Further ones are folded.
const VISIBLE: usize = 5;
/// The most incidents of a fold.
const FOLDED: usize = 100;
/// The most replicas in trouble that the overview names.
const NAMED_REPLICAS: usize = 3;

/// The values of the template `wrong_now`. Only the overview has replicas.
pub(super) fn wrong_now(visit: &Visit, status: &Status, has_replicas: bool) -> Value {
    let shown = |incidents: &[Incident]| {
        incidents.iter().take(FOLDED).map(|one| incident(visit, status, one)).collect::<Value>()
    };
    let up_to = |severity| status.incidents.partition_point(|incident| incident.severity <= severity);
    let (wrong, ordinary) = status.incidents.split_at(up_to(Severity::Warning));
    let (critical, wrong) = wrong.split_at(up_to(Severity::Critical));
    let (first, further) = wrong.split_at(wrong.len().min(VISIBLE));
    let (ordinary, further_ordinary) = ordinary.split_at(ordinary.len().min(VISIBLE));
    let replicas = if has_replicas { &status.replicas[..] } else { &[] };
    let named = replicas.iter().take(NAMED_REPLICAS).map(
        |(short, replica)| json!({ "sentence": short, "replica": replica, "step": to_sentence(replica.next_step) }),
    );
    json!({
        "is_wrong": !(critical.is_empty() && wrong.is_empty() && replicas.is_empty()),
        "is_all_well": !has_replicas || status.headline.severity == Severity::Notice,
        "critical": shown(critical),
        "replicas": named.collect::<Value>(),
        "further_replicas": replicas.len().saturating_sub(NAMED_REPLICAS),
        "first": shown(first),
        "further": shown(further),
        "further_count": further.len(),
        "ordinary": shown(ordinary),
        "further_ordinary": shown(further_ordinary),
        "further_ordinary_count": further_ordinary.len(),
        "old": shown(&status.old),
        "old_count": total(&status.old).to_string(),
        "cut": further.len().max(further_ordinary.len()).max(status.old.len()) > FOLDED,
    })
}

fn incident(visit: &Visit, status: &Status, incident: &Incident) -> Value {
    let (channel, owner) = (incident.channel.as_str(), incident.owner.as_deref());
    // A link contains the text itself, so a masked owner gets none.
    let linked = owner.filter(|owner| visit.shown(owner) == *owner);
    let is_registered = incident.reasons.iter().any(|reason| reason.problem.receiver.is_some());
    let is_own_page = visit.query.get("owner").is_some();
    // Without its owner, a button would act on the whole channel.
    let reasons = incident.reasons.iter().map(|one| reason(visit, status, one, linked, linked == owner));
    json!({
        "channel": channel,
        "whom": visit.shown(&incident.whom),
        "role": incident.role,
        "owner": linked,
        "of_receiver": owner.and_then(|owner| visit.of_receiver(owner)),
        "edit": linked.filter(|_| is_registered && !is_own_page).and_then(|owner| edit_path(channel, owner)),
        "rows": incident.reasons.len(),
        "reasons": reasons.collect::<Value>(),
    })
}

fn reason(visit: &Visit, status: &Status, reason: &Reason, owner: Option<&str>, can_act: bool) -> Value {
    let Reason { problem, diagnosis, tally } = reason;
    let has_failed = problem.state == ProblemState::Failed;
    let field = |name: &str, value: &str| Field { name: name.to_owned(), value: value.to_owned() };
    let mut fields = vec![field("channel", &problem.channel)];
    fields.extend(owner.map(|owner| field("owner", owner)));
    fields.extend(problem.error.as_deref().map(|error| field("error", error)));
    let recent = format_timestamp(status.recent);
    let list = match has_failed {
        true => query(&fields, &[("status", "failed"), (if reason.is_old() { "until" } else { "since" }, &recent)]),
        false => query(&fields, &[("status", "pending")]),
    };
    let (event, when) = reason.when();
    json!({
        "severity": if problem.is_stale() { Severity::Notice } else { diagnosis.severity },
        "sentence": visit.shown(&diagnosis.sentence),
        "tally": tally,
        "count": format!("{} {}", problem.count(), if has_failed { "failed" } else { "waiting" }),
        "list": list,
        "event": event,
        "when": time(when, status.now),
        "next_attempt": problem.next_attempt.map(|next| upcoming(next, status.now)),
        "step": diagnosis.next_step,
        "error": diagnosis.error,
        // The notice of a held channel has the button that releases it, and asks first.
        "act": diagnosis.remedy.filter(|remedy| match remedy {
            Remedy::Release => owner.is_some(),
            Remedy::Resume => false,
            Remedy::Retry | Remedy::Cancel | Remedy::Send => can_act,
        }),
    })
}
