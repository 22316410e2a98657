//! `postrider deliveries summary`: lists what is wrong now, with the command that helps.

use std::fmt::Write;

use chrono::SecondsFormat;
use postrider::internal::diagnosis::{
    AccessWarning, Incident, IncidentReason, RemainingAccess, Remedy, SentAnnouncement, Severity, StatusReport,
    announcements_in_progress, cause_filter, read_status, remedy_of,
};
use postrider::internal::inspect::ReplicaTrouble;
use postrider::internal::messages::ago;
use postrider::queue::{self, Problem, ProblemState};
use serde::Serialize;
use sqlx::PgConnection;

use super::names::OwnerLabels;
use super::remedy::format_command;
use super::table::{self, terminal_width};
use super::{hold, query_failure};
use crate::failure::Failure;
use crate::json::to_json;
use crate::shell::{escape_controls, shell_quote};
use crate::stderr::print_stderr;
use crate::suggestions::{append_database_flags, database_flags};

/// The output of `--json`. docs/cli.md documents its fields.
#[derive(Serialize)]
struct ProblemJson<'a> {
    #[serde(flatten)]
    problem: &'a Problem,
    /// The command that helps once the cause is gone.
    command: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    may_have_access: Vec<AccessJson<'a>>,
}

#[derive(Serialize)]
struct AccessJson<'a> {
    #[serde(flatten)]
    holder: &'a RemainingAccess,
    /// There may be more holders than the output has.
    capped: bool,
}

pub(super) async fn summary(connection: &mut PgConnection, json: bool) -> Result<String, Failure> {
    // A fault shows among the problems only when deliveries are late and no other replica sends them.
    let faults = queue::replicas(connection).await.map_err(query_failure("reading the replicas"))?.faults();
    faults.iter().for_each(|fault| print_stderr(escape_controls(fault)));
    // The problems list each held channel, but not the command that releases all mail.
    hold::print_hold_notices(connection, |notice| notice.channel.is_none()).await?;

    let only_channel = None;
    let only_owner = None;
    let status =
        read_status(connection, only_channel, only_owner).await.map_err(query_failure("looking for problems"))?;
    let notes_on_groups = Vec::from_iter(status.access.notes_on_groups().iter().map(|note| escape_controls(note)));
    if json {
        notes_on_groups.into_iter().for_each(print_stderr);
        return render_json(&status);
    }

    let access = &status.access.warnings;
    let announcements =
        announcements_in_progress(connection).await.map_err(query_failure("reading the announcements"))?;
    let has_scim_notes = !access.is_empty() || !notes_on_groups.is_empty();
    if status.incidents.is_empty() && status.old.is_empty() && status.replicas.is_empty() && !has_scim_notes {
        print_stderr(&status.headline.text);
        let is_healthy = faults.is_empty() && status.headline.severity == Severity::Notice;
        print_stderr(format!(
            "{}no delivery is retried, failed, held or late",
            if is_healthy { "nothing is wrong: " } else { "" }
        ));
        announcements.iter().for_each(|announcement| print_stderr(render_announcement(announcement).trim_end()));
        return Ok(String::new());
    }

    let incidents = || status.incidents.iter().chain(&status.old);
    let problems = incidents().flat_map(|incident| &incident.reasons).map(|reason| &reason.problem);
    let names = problems
        .filter_map(|problem| Some(((problem.channel.clone(), problem.owner.clone()?), problem.receiver.clone()?)))
        .collect();
    let labels = OwnerLabels::from_names(connection, names).await;

    let mut blocks = vec![format!("{}\n", status.headline.text)];
    blocks.extend(incidents().map(|incident| render_incident(incident, &status, &labels)));
    // Insert the replicas among the incidents, which are sorted with the most severe first. Fill the later position
    // first, so that the earlier one stays valid. `1 +` skips the headline.
    for (has_recovered, after_severity) in [(true, Severity::Warning), (false, Severity::Critical)] {
        let position = 1 + status.incidents.partition_point(|incident| incident.severity <= after_severity);
        let replicas = status.replicas.iter().filter(|(_, replica)| status.has_recovered(replica) == has_recovered);
        blocks.splice(position..position, replicas.map(|(sentence, replica)| render_replica(Some(sentence), replica)));
    }
    // Only an outage is more urgent than access that remains.
    let position = 1 + status.incidents.partition_point(|incident| incident.severity <= Severity::Critical);
    blocks.splice(position..position, access.iter().map(render_access_warning));
    let notes = status.access.partial_note().into_iter().chain(notes_on_groups.iter().map(String::as_str));
    blocks.extend(notes.map(|note| format!("scim:\n{}", wrap_indented("", note))));

    let reasons = status.incidents.iter().flat_map(|incident| &incident.reasons);
    let mut reasons = reasons.filter(|reason| reason.diagnosis.severity != Severity::Notice);
    blocks.extend(
        reasons.find_map(|reason| reason.diagnosis.how_to_read_refusal()).map(|how| append_database_flags(&how) + "\n"),
    );
    blocks.extend(announcements.iter().map(render_announcement));
    Ok(blocks.join("\n"))
}

fn render_access_warning(warning: &AccessWarning) -> String {
    let destination = escape_controls(&warning.destination);
    let mut text = if warning.is_certain {
        format!("scim: these may still have access at {destination}\n")
    } else {
        format!("scim: changes of these have not arrived at {destination}, and may be ones that take access away\n")
    };

    for holder @ RemainingAccess { who, delivery, .. } in warning.listed() {
        text += &wrap_indented("- ", &escape_controls(&format!("{who}: {delivery} {}", holder.delivery_state())));
    }
    text.extend(warning.unlisted().map(|more| format!("  {more}; --json lists up to 1,000\n")));

    text + &wrap_indented("next: ", warning.next_step)
}

fn render_announcement(SentAnnouncement { id, subject, created_by, .. }: &SentAnnouncement) -> String {
    let about = wrap_indented(
        "",
        &escape_controls(&format!("{created_by} has sent “{subject}”, and some of its e-mails still wait.")),
    );
    let command = format!("postrider deliveries cancel --announcement {id}{}", database_flags());
    format!("an announcement is going out:\n{about}  if it is wrong, withdraw it:\n  {command}\n")
}

fn render_json(status: &StatusReport) -> Result<String, Failure> {
    if let Some(error) = &status.naming_error {
        print_stderr(format!("receivers are shown by their ids, because their names could not be read: {error}"));
    }
    // Scripts rely on a channel in each element of the array, and a replica has none.
    status.replicas.iter().for_each(|(_, replica)| print_stderr(render_replica(None, replica).trim_end()));
    if let Some(note) = status.access.partial_note() {
        print_stderr(note);
    }

    let capped = status.access.is_truncated;
    let problems = status.access.assign_to(status.problems.clone());
    let problems = problems.iter().map(|(problem, holders)| ProblemJson {
        problem,
        command: suggest_command_for_json(problem, &status.problems),
        may_have_access: holders.iter().map(|holder| AccessJson { holder, capped }).collect(),
    });
    to_json(&problems.collect::<Vec<_>>())
}

/// Scripts expect a command for every problem, also if none helps.
fn suggest_command_for_json(problem: &Problem, all: &[Problem]) -> String {
    let channel = &problem.channel;
    let owner = problem.owner.as_deref();
    match remedy_of(problem) {
        Some(remedy) => {
            format_command(remedy, channel, owner, problem.error.as_deref(), cause_filter(problem, all).as_deref())
        }
        None if problem.state == ProblemState::Disagreeing => "postrider doctor".to_owned(),
        None => {
            let owner_flag = owner.map(|owner| format!(" --owner {}", shell_quote(owner))).unwrap_or_default();
            format!("postrider deliveries list --status pending --channel {channel}{owner_flag}")
        }
    }
}

fn render_replica(sentence: Option<&str>, replica: &ReplicaTrouble) -> String {
    let problems = sentence.into_iter().chain(replica.problems.iter().map(String::as_str));
    let problems: String = problems.map(|problem| format!("  {}\n", escape_controls(problem))).collect();
    format!("{}:\n{problems}  next: {}\n", escape_controls(&replica.name), replica.next_step)
}

fn render_incident(incident: &Incident, status: &StatusReport, labels: &OwnerLabels) -> String {
    let now = status.now;
    let recent_since = status.recent.to_rfc3339_opts(SecondsFormat::Secs, true);
    let has_old_reasons =
        status.incidents.iter().chain(&status.old).flat_map(|other| &other.reasons).any(IncidentReason::is_old);

    let Incident { channel, owner, affected, role, .. } = incident;
    let affected = role.map_or_else(|| affected.to_lowercase(), |role| format!("{role} {}", escape_controls(affected)));
    let urgency = match incident.severity {
        Severity::Critical => " (DOWN)",
        _ if incident.reasons.iter().all(|reason| reason.is_old() && reason.problem.blocked == 0) => " (old)",
        Severity::Notice => " (ordinary or on purpose)",
        _ => "",
    };

    let owner = owner.as_deref().map(|owner| labels.get(channel, owner));

    let mut text = format!("{channel}: {affected}{urgency}\n");
    for reason in &incident.reasons {
        let diagnosis = &reason.diagnosis;
        let (event, when) = reason.labelled_time();
        let next = reason.problem.next_attempt.filter(|next| *next > now);
        let next = next.map(|next| format!(" The next attempt is {}.", ago(next, now))).unwrap_or_default();
        text += &wrap_indented("", &escape_controls(&diagnosis.sentence));
        text += &wrap_indented("", &format!("{} {event} {}.{next}", reason.count_message, ago(when, now)));
        text.extend(diagnosis.next_step.iter().map(|step| wrap_indented("next: ", &append_database_flags(step))));

        if let Some(remedy) = diagnosis.advised_remedy() {
            let causes = reason.cause_filter.as_deref();
            let command = format_command(remedy, channel, owner, diagnosis.error.as_deref(), causes);
            // The suggested command must select only the deliveries that this reason counts.
            let period = match remedy {
                Remedy::Retry | Remedy::Cancel if reason.is_old() => format!(" --until {recent_since}"),
                Remedy::Retry | Remedy::Cancel if has_old_reasons => format!(" --since {recent_since}"),
                _ => String::new(),
            };
            let end = reason.cancel_until(now).map(|end| format!(" --until {end}")).unwrap_or_default();
            let _ = writeln!(text, "  then: {command}{period}{end}{}", database_flags());
        }
    }
    text
}

/// Indents `text` below a heading, after `label`. A pipe gets one line.
fn wrap_indented(label: &str, text: &str) -> String {
    let indent = 2 + label.len();
    let lines = table::wrap(text.trim(), terminal_width().unwrap_or(usize::MAX).saturating_sub(indent));
    format!("  {label}{}\n", lines.join(&format!("\n{:indent$}", "")))
}
