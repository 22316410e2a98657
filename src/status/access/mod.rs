//! Names the users who may still have access at a SCIM destination, and gives the next step.

mod names;

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use serde::Serialize;
use sqlx::PgConnection;
use uuid::Uuid;

use self::names::Names;
use crate::channels::receiver_names;
use crate::channels::scim::assignment::{AssignmentProblem, find_problems};
use crate::channels::scim::remaining_access::{AccessHolder, OverdueChange, find_access_holders};
use crate::model::diagnosis::{AttemptError, DeliverySituation};
use crate::model::error_kinds::{ACCESS_REMAINS, KindTrait, UNCONFIRMED_DELETION, UNPROVEN_LINK};
use crate::model::names::SCIM;
use crate::queue::{Counted, Problem, ProblemState};

/// The summary and the page name this many users and groups in one warning.
const MAX_LISTED: usize = 10;

/// The users who may still have access.
#[derive(Debug, Default)]
pub struct AccessReport {
    /// Known revocations come first.
    pub warnings: Vec<AccessWarning>,
    /// There may be more holders, even if there is no warning.
    pub is_truncated: bool,
    assignments: Vec<AssignmentProblem>,
}

/// The access that may remain at one destination, and that needs the same step.
#[derive(Debug)]
pub struct AccessWarning {
    /// The destination's id.
    pub owner: String,
    /// The destination's name, or else its id.
    pub destination: String,
    /// Whether the changes are known to take access away.
    pub is_certain: bool,
    /// The next step, in sentences.
    pub next_step: &'static str,
    /// Sorted by their words.
    pub holders: Vec<RemainingAccess>,
    is_truncated: bool,
}

/// A user, or the former members of a group, who may still have access.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
pub struct RemainingAccess {
    /// The user and the group in words.
    pub who: String,
    /// The user name, or else your id, or else the id at the destination. Null if all former members of the group are
    /// meant.
    #[cfg_attr(feature = "http", schema(required))]
    pub user: Option<String>,
    /// The group, named in the same way. Null unless the access is a membership.
    #[cfg_attr(feature = "http", schema(required))]
    pub group: Option<String>,
    /// The destination's name, or else its id.
    pub destination: String,
    /// False if a change has not arrived, and Postrider cannot tell whether it takes access away.
    #[serde(rename = "certain")]
    pub is_certain: bool,
    /// The delivery that has not arrived.
    pub delivery: Uuid,
    /// When that delivery was recorded.
    pub since: DateTime<Utc>,
    /// Whether that delivery has failed. Otherwise it still waits.
    #[serde(rename = "failed")]
    pub has_failed: bool,
    /// The last error of that delivery. Null if it has none yet.
    #[cfg_attr(feature = "http", schema(required))]
    pub error: Option<String>,
    /// The next step, in sentences.
    pub next_step: &'static str,
}

impl AccessReport {
    /// Reads the warnings of all destinations, or of `owner`. Call it outside a transaction.
    ///
    /// # Errors
    /// The database failed.
    pub async fn read(connection: &mut PgConnection, owner: Option<&str>) -> Result<Self, sqlx::Error> {
        let found = find_access_holders(connection, owner).await?;
        let is_truncated = found.is_truncated;
        let assignments = find_problems(connection, owner).await?;
        if found.holders.is_empty() {
            return Ok(Self { warnings: Vec::new(), is_truncated, assignments });
        }

        let mut grouped: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for holder in &found.holders {
            let change = &found.changes[holder.change];
            let key = (holder.is_suspicion, change.destination.to_string(), next_step(holder, change));
            grouped.entry(key).or_default().push((holder, change));
        }

        let names = Names::read(connection, &found).await?;
        // A role that may only use the queue sees ids instead.
        let owners = Vec::from_iter(grouped.keys().map(|(_, owner, _)| (SCIM, owner.as_str())));
        let destinations = receiver_names(connection, &owners).await.unwrap_or_default();

        let mut warnings = Vec::new();
        for ((is_suspicion, owner, next_step), holders) in grouped {
            let destination = destinations.get(&(SCIM.to_owned(), owner.clone())).unwrap_or(&owner).clone();
            let holders = holders.into_iter().map(|(holder, change)| describe(holder, change, &names, &destination));
            let mut holders = Vec::from_iter(holders);
            holders.sort_by(|one, other| one.who.cmp(&other.who));

            let is_certain = !is_suspicion;
            warnings.push(AccessWarning { owner, destination, is_certain, next_step, holders, is_truncated });
        }
        Ok(Self { warnings, is_truncated, assignments })
    }

    /// The holders of all warnings.
    pub fn holders(&self) -> impl Iterator<Item = &RemainingAccess> {
        self.warnings.iter().flat_map(|warning| &warning.holders)
    }

    /// Whether the headline warns. A host's ordinary backlog is full of changes that only might take access away.
    pub fn needs_action(&self) -> bool {
        self.holders().any(|holder| holder.is_certain || holder.has_failed)
            || self.assignments.iter().any(|destination| destination.has_overdue_review)
    }

    /// The sentence for a partial search that has found no holder. A warning says so itself.
    pub fn partial_note(&self) -> Option<&'static str> {
        let note = "Too many SCIM changes are overdue to check them all, so users may still have access without being \
                    named here.";
        (self.is_truncated && self.warnings.is_empty()).then_some(note)
    }

    /// Sentences about the destinations whose new groups are overdue, or that get nobody.
    pub fn notes_on_groups(&self) -> Vec<String> {
        let overdue = self.name_destinations(|destination| destination.has_overdue_review).map(|names| {
            format!(
                "New groups have not been applied yet at {names}, so people who are no longer assigned may still have \
                 access there. If the delivery about “assignment” has failed, retry it."
            )
        });
        let emptied = self.name_destinations(|destination| destination.has_no_groups).map(|names| {
            format!("Nobody is sent to {names}, whose groups have all been removed. Assign other groups there.")
        });
        overdue.into_iter().chain(emptied).collect()
    }

    fn name_destinations(&self, has_problem: fn(&AssignmentProblem) -> bool) -> Option<String> {
        let all = Vec::from_iter(self.assignments.iter().filter(|destination| has_problem(destination)));
        let (listed, more) = all.split_at(all.len().min(MAX_LISTED));
        let names = Vec::from_iter(listed.iter().map(|destination| format!("“{}”", destination.name))).join(", ");
        match (listed.len(), more.len()) {
            (0, _) => None,
            (1, _) => Some(format!("the SCIM destination {names}")),
            (_, 0) => Some(format!("the SCIM destinations {names}")),
            (_, more) => Some(format!("the SCIM destinations {names} and {more} more")),
        }
    }

    /// Gives each holder to the one of `problems` that best explains its delivery. Adds a problem without deliveries
    /// if there is none, as just after the end of a hold.
    pub fn assign_to(&self, problems: Vec<Problem>) -> Vec<(Problem, Vec<&RemainingAccess>)> {
        let mut assigned = Vec::from_iter(problems.into_iter().map(|problem| (problem, Vec::new())));
        for warning in &self.warnings {
            for holder in &warning.holders {
                let candidates = assigned.iter_mut().filter(|(problem, _)| warning.may_explain(problem, holder));
                match candidates.min_by_key(|(problem, _)| (problem.error != holder.error, problem.error.is_some())) {
                    Some((_, holders)) => holders.push(holder),
                    None => assigned.push((warning.to_problem(holder), vec![holder])),
                }
            }
        }
        assigned
    }
}

impl AccessWarning {
    /// The holders that a view names.
    pub fn listed(&self) -> &[RemainingAccess] {
        &self.holders[..self.holders.len().min(MAX_LISTED)]
    }

    /// The other holders in words, such as "and 40 more".
    pub fn unlisted(&self) -> Option<String> {
        match self.holders.len().saturating_sub(MAX_LISTED) as u64 {
            0 => self.is_truncated.then(|| "and maybe more".to_owned()),
            least => Some(format!("and {} more", Counted { least, more: self.is_truncated })),
        }
    }

    fn may_explain(&self, problem: &Problem, holder: &RemainingAccess) -> bool {
        problem.channel == SCIM
            && problem.owner.as_ref().is_none_or(|owner| *owner == self.owner)
            && problem.state != ProblemState::Disagreeing
            && (problem.state == ProblemState::Failed) == holder.has_failed
    }

    fn to_problem(&self, holder: &RemainingAccess) -> Problem {
        let routine = holder.error.as_deref().filter(|error| KindTrait::Routine.applies_to(error));
        let situation = routine.map(AttemptError::new).map_or(DeliverySituation::Due, DeliverySituation::Deferred);

        let deliveries = 0;
        let mut problem = Problem::new(SCIM, Some(self.owner.clone()), &situation, deliveries, holder.since);
        problem.state = if holder.has_failed { ProblemState::Failed } else { ProblemState::Late };
        problem.receiver = Some(self.destination.clone());
        problem.cause = "a change that may take access away has not arrived".to_owned();
        problem
    }
}

impl RemainingAccess {
    /// The state of the delivery, such as "failed with 403".
    pub fn delivery_state(&self) -> String {
        match &self.error {
            Some(error) if self.has_failed => format!("failed with {error}"),
            Some(error) => format!("still waits after {error}"),
            None if self.has_failed => "failed".to_owned(),
            None => "still waits".to_owned(),
        }
    }
}

fn next_step(holder: &AccessHolder, change: &OverdueChange) -> &'static str {
    let error = change.error.as_deref();
    match (change.has_failed, holder.is_suspicion) {
        (false, true) => {
            "Check in your own records whether anyone here has left. If that cannot wait for the delivery, end the \
             access at the destination yourself."
        }
        (false, false) => {
            "Postrider sends the change as soon as it can. If that takes too long, end the access at the destination \
             yourself."
        }
        _ if error == Some(ACCESS_REMAINS.name()) => {
            "End the access at the destination, and then retry the delivery. If the access may stay, cancel the \
             delivery."
        }
        _ if error == Some(UNCONFIRMED_DELETION.name()) => {
            "Delete the user or group at the destination if it is there, and then cancel the delivery."
        }
        _ if error == Some(UNPROVEN_LINK.name()) => {
            "Check at the destination who has access, and then repair the link as the error describes."
        }
        _ => {
            "Retry the delivery, which sends the current state. If it fails again, end the access at the destination \
             yourself."
        }
    }
}

fn describe(holder: &AccessHolder, change: &OverdueChange, names: &Names, destination: &str) -> RemainingAccess {
    let subject = names.of_subject(change);
    let (who, user, group) = match holder.member.as_deref().map(|id| names.of_member(change, id)) {
        Some(user) => {
            let who = format!("the user {}, in the group {}", user.words, subject.words);
            (who, Some(user.text), Some(subject.text))
        }
        None if change.is_group => {
            let whom = if holder.is_suspicion { "the group" } else { "former members of the group" };
            (format!("{whom} {}", subject.words), None, Some(subject.text))
        }
        None => (format!("the user {}", subject.words), Some(subject.text), None),
    };

    RemainingAccess {
        who,
        user,
        group,
        destination: destination.to_owned(),
        is_certain: !holder.is_suspicion,
        delivery: change.delivery,
        since: change.created_at,
        has_failed: change.has_failed,
        error: change.error.clone(),
        next_step: next_step(holder, change),
    }
}
