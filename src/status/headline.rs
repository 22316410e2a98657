//! Says whether resets and logouts are being delivered, and gives the evidence.

use chrono::{DateTime, TimeDelta, Utc};
use serde::Serialize;

use super::AccessReport;
use crate::model::diagnosis::{
    ChannelOutcomes, DeliveryHealth, LOGIN_CRITICAL_CHANNELS, Severity, describe_restore, to_sentence,
};
use crate::model::names;
use crate::model::policy::MAIL_CHANNELS;
use crate::queue::QueueSnapshot;
use crate::queue::inspect::messages::{ago, format_duration};
use crate::queue::inspect::problems::ChannelVerdict;

/// Says whether resets and logouts are being delivered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Headline {
    /// A few sentences. The words may change.
    pub text: String,
    /// `critical` if resets or logouts are stopped, and `notice` if all are being delivered.
    pub severity: Severity,
}

impl Headline {
    pub(super) fn from_snapshot(
        QueueSnapshot { context, verdicts, .. }: &QueueSnapshot,
        access: &AccessReport,
    ) -> Self {
        let mut clauses = Vec::new();
        for nouns @ (channel, ..) in LOGIN_CRITICAL_CHANNELS {
            if let Some(verdict) = verdicts.get(channel) {
                clauses.extend(login_channel_clauses(nouns, verdict, context.now));
            }
        }

        if let Some(why) = context.why_stopped() {
            clauses.push((Severity::Critical, why));
        } else if !context.has_replicas() {
            clauses.extend(context.why_unserved(names::EMAIL).map(|why| (Severity::Warning, why.message)));
        } else if clauses.is_empty() {
            clauses.push((Severity::Notice, "this database has no e-mails and no logouts".to_owned()));
        }

        if context.restore.is_some() {
            clauses.push((Severity::Warning, describe_restore()));
        }

        let warnings = verdicts.iter().filter_map(|(channel, verdict)| channel_warning(channel, verdict));
        clauses.extend(warnings.map(|warning| (Severity::Warning, warning)));
        // The headline also reaches logs and monitors, so it has no names.
        if access.needs_action() {
            let clause = "users may still have access at a SCIM destination, because a change has not arrived";
            clauses.push((Severity::Warning, clause.to_owned()));
        }

        // `Severity` sorts the most severe first.
        clauses.sort_by_key(|(severity, _)| *severity);
        let severity = clauses.first().map_or(Severity::Notice, |(severity, _)| *severity);
        // Drop the notices if there is a problem: they would be shown in its colour, and distract from it.
        clauses.retain(|(clause_severity, _)| *clause_severity != Severity::Notice || severity == Severity::Notice);
        let sentences: Vec<_> = clauses.iter().map(|(_, clause)| to_sentence(clause)).collect();
        Self { text: sentences.join(" "), severity }
    }
}

/// Says how a channel that logins depend on is doing, also if it is well.
fn login_channel_clauses(
    (channel, singular, plural): (&str, &str, &str),
    verdict: &ChannelVerdict,
    now: DateTime<Utc>,
) -> Vec<(Severity, String)> {
    let outcomes = &verdict.outcomes;
    let delivered_ratio = format_delivered_ratio(outcomes, now);
    let last_delivered = ago(outcomes.delivered.last_at.min(now), now);
    let label = success_label(channel);
    let verb = label.to_ascii_lowercase();

    let clause = match verdict.health {
        DeliveryHealth::Sending => format!("the last {singular} was {verb} {last_delivered}; {delivered_ratio}"),
        DeliveryHealth::Quiet if outcomes.due_count() == 0 => format!("no {singular} was due in the last hour"),
        DeliveryHealth::Quiet => {
            format!("no {singular} was {verb} in the last hour; {} bounced or still waiting", outcomes.due_count())
        }
        DeliveryHealth::Degraded if outcomes.due_count() == 0 => {
            format!("some {plural} are not being delivered. The latest ones have failed")
        }
        DeliveryHealth::Degraded => format!("some {plural} are not being delivered. {label}: {delivered_ratio}"),
        DeliveryHealth::Idle => format!("no replica sends {plural}"),
        DeliveryHealth::Held => format!("{plural} are not being delivered, because they are held"),
        DeliveryHealth::Down => format!("{plural} are not being delivered"),
    };
    let mut clauses = vec![(verdict.health.severity_for_logins(), clause)];

    if outcomes.hanging > 0 {
        let count = outcomes.hanging;
        let mails = if count == 1 { "e-mail" } else { "e-mails" };
        let clause = format!("the mail relay has not answered {count} {mails} yet; check its log and its load");
        clauses.push((Severity::Warning, clause));
    }
    if verdict.health == DeliveryHealth::Down
        && let Some(fault) = &outcomes.ended_link_error
    {
        clauses.push((Severity::Critical, format!("a reset link has ended unsent, because {fault}")));
    }
    clauses
}

/// Names any other trouble of a channel that is serious enough for the headline.
fn channel_warning(channel: &str, verdict: &ChannelVerdict) -> Option<String> {
    let is_login_critical = LOGIN_CRITICAL_CHANNELS.iter().any(|(critical, ..)| *critical == channel);
    match verdict.health {
        DeliveryHealth::Down if !is_login_critical => {
            Some(format!("nothing is being delivered in the channel {channel}"))
        }
        // Simple channels carry sign-in codes. Elsewhere, one receiver's problem is ordinary.
        DeliveryHealth::Degraded if verdict.has_account_problems && verdict.outcomes.is_widely_affected() => {
            Some(format!("some messages in the channel {channel} are not being delivered"))
        }
        _ => None,
    }
}

/// A mail is only called accepted, because its arrival is unknown.
pub(crate) fn success_label(channel: &str) -> &'static str {
    if MAIL_CHANNELS.contains(&channel) { "Accepted" } else { "Delivered" }
}

/// Such as "212 of 214 in the last hour".
pub(crate) fn format_delivered_ratio(outcomes: &ChannelOutcomes, now: DateTime<Utc>) -> String {
    let period = now - outcomes.delivered.counted_since;
    let period = if period < TimeDelta::hours(1) { format_duration(period) } else { "hour".to_owned() };
    format!("{} of {} in the last {period}", outcomes.delivered.count, outcomes.due_count())
}
