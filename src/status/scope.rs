//! Limits the command or the button of a row in the summary to the deliveries that the row counts.

use chrono::{DateTime, SecondsFormat, SubsecRound, TimeDelta, Utc};

use super::{Incident, IncidentReason};
use crate::model::diagnosis::Remedy;
use crate::queue::inspect::problems::overlap::{cannot_be_told_apart, cause_filter};

/// Gives each row the filter that it needs. If no filter is enough, the row advises no cancel, because that can be
/// final.
pub(super) fn separate_commands<'a>(incidents: impl Iterator<Item = &'a mut Incident>) {
    // There may be thousands of holds, and they have no error.
    let reasons = incidents.flat_map(|incident| &mut incident.reasons);
    let rows = Vec::from_iter(reasons.filter(|row| !row.problem.cause_codes.is_empty()));
    let problems = Vec::from_iter(rows.iter().map(|row| row.problem.clone()));
    for (index, row) in rows.into_iter().enumerate() {
        row.cause_filter = cause_filter(&row.problem, &problems);
        let mut others = problems[..index].iter().chain(&problems[index + 1..]);
        let diagnosis = &mut row.diagnosis;
        if diagnosis.remedy == Some(Remedy::Cancel) && others.any(|other| cannot_be_told_apart(&row.problem, other)) {
            diagnosis.remedy = None;
            let advice = " Other failures match the same filters, so cancel these by their ids.";
            diagnosis.next_step.get_or_insert_default().push_str(advice);
        }
    }
}

impl IncidentReason {
    /// The value of the filter `until` that keeps an advised cancel away from deliveries that fail after `now`. Old
    /// failures need none, because their period ends earlier.
    pub fn cancel_until(&self, now: DateTime<Utc>) -> Option<String> {
        if self.diagnosis.remedy != Some(Remedy::Cancel) || self.is_old() {
            return None;
        }
        let next_second = self.problem.latest.trunc_subsecs(0) + TimeDelta::seconds(1);
        let end = if next_second <= now { next_second } else { self.problem.latest + TimeDelta::microseconds(1) };
        Some(end.to_rfc3339_opts(SecondsFormat::AutoSi, true))
    }
}
