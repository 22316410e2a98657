//! Shows the incidents of the overview and of the pages of channels and receivers. Each reason is a row with the button
//! that acts on exactly its deliveries.

use serde_json::{Value, json};

use super::context::RequestContext;
use super::fields::{FormField, build_query};
use super::receiver::edit_path;
use super::view::{due_time_view, time_view};
use crate::model::diagnosis::{Remedy, Severity, to_sentence};
use crate::queue::ProblemState;
use crate::queue::inspect::messages::format_timestamp;
use crate::status::{AccessWarning, Incident, IncidentReason, RemainingAccess, StatusReport, total_deliveries};

/// The incidents that fit a screen of 1,280 by 800 pixels. Further ones are folded.
const MAX_VISIBLE_INCIDENTS: usize = 5;
const MAX_COLLAPSED_INCIDENTS: usize = 100;
/// The overview names at most this many replicas with problems.
const MAX_LISTED_REPLICAS: usize = 3;

/// The values of wrong_now.html.hbs. Only the overview has replicas.
pub(super) fn incidents_view(context: &RequestContext, status: &StatusReport, has_replicas: bool) -> Value {
    let to_view = |incidents: &[Incident]| {
        incidents
            .iter()
            .take(MAX_COLLAPSED_INCIDENTS)
            .map(|entry| incident_view(context, status, entry))
            .collect::<Value>()
    };

    // The incidents are sorted with the most severe first, and `Severity` has the same order.
    let count_up_to = |severity| status.incidents.partition_point(|incident| incident.severity <= severity);
    let (wrong, ordinary) = status.incidents.split_at(count_up_to(Severity::Warning));
    let (critical, warnings) = wrong.split_at(count_up_to(Severity::Critical));
    let (first, further) = warnings.split_at(warnings.len().min(MAX_VISIBLE_INCIDENTS));
    let (ordinary, further_ordinary) = ordinary.split_at(ordinary.len().min(MAX_VISIBLE_INCIDENTS));

    let replicas = if has_replicas { &status.replicas[..] } else { &[] };
    let mut ailing = Vec::new();
    let mut recovered = Vec::new();
    for (summary, replica) in replicas.iter().take(MAX_LISTED_REPLICAS) {
        let rows = if status.has_recovered(replica) { &mut recovered } else { &mut ailing };
        rows.push(json!({
            "sentence": summary,
            "replica": replica,
            "step": to_sentence(replica.next_step),
        }));
    }

    let access = &status.access.warnings;
    let is_wrong = !(critical.is_empty() && warnings.is_empty() && replicas.is_empty() && access.is_empty());
    let longest_collapsed_list = further.len().max(further_ordinary.len()).max(status.old.len());
    json!({
        "is_wrong": is_wrong,
        "is_all_well": !has_replicas || status.headline.severity == Severity::Notice,
        "critical": to_view(critical),
        "access": access.iter().map(|warning| access_view(context, warning)).collect::<Value>(),
        "partial_access": status.access.partial_note(),
        "notes_on_groups": status.access.notes_on_groups(),
        "replicas": ailing,
        "recovered_replicas": recovered,
        "further_replicas": replicas.len().saturating_sub(MAX_LISTED_REPLICAS),
        "first": to_view(first),
        "further": to_view(further),
        "further_count": further.len(),
        "ordinary": to_view(ordinary),
        "further_ordinary": to_view(further_ordinary),
        "further_ordinary_count": further_ordinary.len(),
        "old": to_view(&status.old),
        "old_count": total_deliveries(&status.old).to_string(),
        "cut": longest_collapsed_list > MAX_COLLAPSED_INCIDENTS,
    })
}

fn access_view(context: &RequestContext, warning: &AccessWarning) -> Value {
    let holder_view = |holder: &RemainingAccess| {
        let who = context.mask(&holder.who);
        json!({ "who": who, "delivery": holder.delivery, "state": holder.delivery_state() })
    };

    json!({
        "destination": context.mask(&warning.destination),
        "owner": warning.owner,
        "is_certain": warning.is_certain,
        "holders": warning.listed().iter().map(holder_view).collect::<Value>(),
        "unlisted": warning.unlisted(),
        "step": warning.next_step,
        // Many user names are addresses.
        "is_masked": warning.listed().iter().any(|holder| context.mask(&holder.who) != holder.who),
    })
}

fn incident_view(context: &RequestContext, status: &StatusReport, incident: &Incident) -> Value {
    let channel = incident.channel.as_str();
    let owner = incident.owner.as_deref();
    // A link contains the text itself, so a masked owner gets none.
    let linked = owner.filter(|owner| context.mask(owner) == *owner);
    let is_registered = incident.reasons.iter().any(|reason| reason.problem.receiver.is_some());
    let has_page = incident.reasons.iter().all(|reason| !reason.problem.is_of_whole_customer());
    let is_own_page = context.query.get("owner").is_some();
    // Without its owner, a button would act on the whole channel.
    let reasons = incident.reasons.iter().map(|entry| reason_view(context, status, entry, linked, linked == owner));
    json!({
        "channel": channel,
        "whom": context.mask(&incident.affected),
        "role": incident.role,
        "owner": linked,
        "of_receiver": owner.filter(|_| has_page).and_then(|owner| context.receiver_query(owner)),
        "edit": linked.filter(|_| is_registered && !is_own_page).and_then(|owner| edit_path(channel, owner)),
        "rows": incident.reasons.len(),
        "reasons": reasons.collect::<Value>(),
    })
}

fn reason_view(
    context: &RequestContext,
    status: &StatusReport,
    reason: &IncidentReason,
    owner: Option<&str>,
    can_act: bool,
) -> Value {
    let IncidentReason { problem, diagnosis, count_message, cause_filter } = reason;
    let has_failed = problem.state == ProblemState::Failed;

    let field = |name: &str, value: &str| FormField { name: name.to_owned(), value: value.to_owned() };
    let mut fields = vec![field("channel", &problem.channel)];
    let owner_filter = if problem.is_of_whole_customer() { "customer" } else { "owner" };
    fields.extend(owner.map(|owner| field(owner_filter, owner)));
    if let Some(error) = &problem.error {
        fields.push(field("error", error));
        fields.extend(cause_filter.as_deref().map(|causes| field("cause", causes)));
    }
    fields.extend(reason.cancel_until(status.now).map(|end| field("until", &end)));

    let recent = format_timestamp(status.recent);
    let list_query = match has_failed {
        true => {
            let time_filter = if reason.is_old() { "until" } else { "since" };
            build_query(&fields, &[("status", "failed"), (time_filter, &recent)])
        }
        false => build_query(&fields, &[("status", "pending")]),
    };

    let (event, when) = reason.labelled_time();
    json!({
        "severity": if problem.is_stale() { Severity::Notice } else { diagnosis.severity },
        "sentence": context.mask(&diagnosis.sentence),
        "tally": count_message,
        "count": format!("{} {}", problem.count(), if has_failed { "failed" } else { "waiting" }),
        "list": list_query,
        "event": event,
        "when": time_view(when, status.now),
        "next_attempt": problem.next_attempt.map(|next| due_time_view(next, status.now)),
        "step": diagnosis.next_step,
        "error": diagnosis.error,
        "cause": cause_filter,
        // The notice of a held channel has the button that releases it, and asks first.
        "act": diagnosis.remedy.filter(|remedy| match remedy {
            Remedy::Release => owner.is_some(),
            Remedy::Resume | Remedy::ReleaseRestored => false,
            Remedy::Retry | Remedy::Cancel | Remedy::Send => can_act,
        }),
    })
}
