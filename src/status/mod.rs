//! Arranges what is wrong now for an operator: a headline, then one incident for each relay, customer or other
//! receiver, the most urgent first. The admin page, the API and `postrider deliveries summary` show this.

mod access;
pub(crate) mod delivery;
mod headline;
pub mod history;
mod nouns;
mod scope;
pub mod search;

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};

use chrono::{DateTime, TimeDelta, Utc};
use sqlx::PgConnection;

pub use self::access::{AccessReport, AccessWarning, RemainingAccess};
pub use self::headline::Headline;
#[cfg(feature = "http")]
pub(crate) use self::headline::{format_delivered_ratio, success_label};
use self::nouns::ChannelNouns;
pub use self::nouns::listed_event_type;
#[cfg(feature = "http")]
pub(crate) use self::nouns::receiver_noun;
use crate::channels::holds::is_mail;
use crate::channels::name_receivers;
use crate::model::boxed::BoxFuture;
use crate::model::diagnosis::{Diagnosis, Party, Severity};
use crate::model::names;
use crate::queue::{Counted, Problem, ProblemState, QueueSnapshot, ReplicaTrouble, read_customer_holds};

/// If more owners than this share an error, they are not told apart.
const MAX_LISTED_OWNERS: usize = 25;
/// An automatic hold is news for this long.
const RECENT_HOLD_WINDOW: TimeDelta = TimeDelta::days(1);
/// A receiver counts as failing now if a delivery failed within this time.
const RECENT_FAILURE_WINDOW: TimeDelta = TimeDelta::hours(1);

/// The current problems, arranged for an operator.
#[derive(Debug)]
pub struct StatusReport {
    /// The database's time.
    pub now: DateTime<Utc>,
    /// Failures before this time are old.
    pub recent: DateTime<Utc>,
    /// Whether resets and logouts are being delivered.
    pub headline: Headline,
    /// The users who may still have access at a SCIM destination, however old the failure is.
    pub access: AccessReport,
    /// The result of [`problems`](crate::queue::problems) at the same moment, with the names of receivers.
    pub problems: Vec<Problem>,
    /// The reason why receivers have only their ids, if their names could not be read.
    pub naming_error: Option<String>,
    /// The most urgent first.
    pub incidents: Vec<Incident>,
    /// Old failures that hold nothing up.
    pub old: Vec<Incident>,
    /// The replicas with problems, each with a summary in one sentence.
    pub replicas: Vec<(&'static str, ReplicaTrouble)>,
    pub(crate) snapshot: QueueSnapshot,
}

impl StatusReport {
    /// Whether the replica's only problem is restarts that are over. Views show it below the problems that last.
    pub fn has_recovered(&self, replica: &ReplicaTrouble) -> bool {
        self.snapshot.context.reports.iter().any(|report| report.id == replica.id && report.has_recovered())
    }
}

/// The problems of one receiver, or one problem that several share.
#[derive(Debug)]
pub struct Incident {
    /// The channel.
    pub channel: String,
    /// The owner, if there is only one and the problem is its own.
    pub owner: Option<String>,
    /// The owner's name, such as `acme`, or else words such as `The mail relay` or `7 people`.
    pub affected: String,
    /// The kind of owner, such as `customer`, if `affected` is a name.
    pub role: Option<&'static str>,
    /// The severity of the first reason.
    pub severity: Severity,
    /// The most urgent first.
    pub reasons: Vec<IncidentReason>,
}

/// The deliveries of an incident that wait or have failed for the same reason.
#[derive(Debug)]
pub struct IncidentReason {
    /// The sum of the deliveries. It has an error only if every delivery has that error.
    pub problem: Problem,
    /// The reason in words.
    pub diagnosis: Diagnosis,
    /// The number of deliveries in words, such as "200 e-mails are waiting."
    pub count_message: String,
    /// The value of the filter `cause`, if the error alone would also select the deliveries of another reason.
    pub cause_filter: Option<String>,
}

/// Reads the status of everything, of one channel, or of one of its owners. The headline covers the whole queue only if
/// neither `channel` nor `owner` is given.
///
/// # Errors
/// The database failed.
pub fn read_status<'a>(
    connection: &'a mut PgConnection,
    channel: Option<&'a str>,
    owner: Option<&'a str>,
) -> BoxFuture<'a, Result<StatusReport, sqlx::Error>> {
    Box::pin(async move {
        let snapshot = QueueSnapshot::take(connection, channel, owner).await?;
        let now = snapshot.context.now;
        let recent = snapshot.context.recent_since;

        // Programs get fewer problems than people. One look-up names the receivers of both lists.
        let mut problems = snapshot.problems();
        let count_for_programs = problems.len();
        let keeps_old_apart = true;
        problems.extend(snapshot.merge_problems(MAX_LISTED_OWNERS, keeps_old_apart));
        let naming_error = name_receivers(connection, &mut problems).await.err().map(|error| error.to_string());
        let (old, mut current) = problems.drain(count_for_programs..).partition(Problem::is_stale);
        if owner.is_none() && channel.is_none_or(|channel| channel == names::WEBHOOK) {
            merge_customer_holds(connection, &mut current).await?;
        }

        let has_scim = channel.is_none_or(|channel| channel == names::SCIM);
        let access = if has_scim { AccessReport::read(connection, owner).await? } else { AccessReport::default() };

        let replicas = snapshot
            .context
            .reports
            .iter()
            .filter_map(|report| Some((report.problem_summary(), report.problem_report()?)))
            .collect();

        let is_of_one_owner = owner.is_some();
        let mut incidents = group_into_incidents(current, is_of_one_owner, now);
        let mut old = group_into_incidents(old, is_of_one_owner, now);
        scope::separate_commands(incidents.iter_mut().chain(&mut old));

        Ok(StatusReport {
            now,
            recent,
            headline: Headline::from_snapshot(&snapshot, &access),
            access,
            problems,
            naming_error,
            incidents,
            old,
            replicas,
            snapshot,
        })
    })
}

/// Replaces the holds of a customer's endpoints with the customer's hold, because one action ends them all.
async fn merge_customer_holds(connection: &mut PgConnection, problems: &mut Vec<Problem>) -> Result<(), sqlx::Error> {
    if !problems.iter().any(Problem::is_hold) {
        return Ok(());
    }

    // A lone endpoint keeps its own hold, which has its name, unless other customers' endpoints have displaced it.
    let listed: HashSet<&String> = problems.iter().filter_map(|problem| problem.held_customer.as_ref()).collect();
    let mut holds = read_customer_holds(connection).await?;
    holds.retain(|(hold, has_several)| *has_several || hold.owner.as_ref().is_none_or(|name| !listed.contains(name)));
    let holds: Vec<Problem> = holds.into_iter().map(|(hold, _)| hold).collect();

    let customers: HashSet<&String> = holds.iter().filter_map(|hold| hold.held_customer.as_ref()).collect();
    problems.retain(|problem| problem.held_customer.as_ref().is_none_or(|customer| !customers.contains(customer)));
    problems.extend(holds);
    Ok(())
}

/// Whether the problem goes on, or ended only just now.
fn is_current(problem: &Problem, now: DateTime<Utc>) -> bool {
    match problem.state {
        ProblemState::Failed => problem.blocked > 0 || problem.latest > now - RECENT_FAILURE_WINDOW,
        ProblemState::HeldAutomatically => problem.since > now - RECENT_HOLD_WINDOW,
        _ => true,
    }
}

/// Lower is more urgent. A problem of a whole channel comes before that of its receivers.
fn urgency_sort_key(problem: &Problem, now: DateTime<Utc>) -> impl Ord + use<> {
    let is_of_all =
        matches!(problem.diagnosis.party, Party::Relay | Party::Service | Party::Operator) && problem.owner.is_none();
    (problem.diagnosis.severity, !is_current(problem, now), !is_of_all, Reverse(problem.deliveries + problem.blocked))
}

fn group_into_incidents(problems: Vec<Problem>, is_of_one_owner: bool, now: DateTime<Utc>) -> Vec<Incident> {
    // An incident is keyed by its channel and by either its owner (`Ok`) or its reason (`Err`). The inner map has its
    // problems by reason.
    let mut grouped: BTreeMap<_, BTreeMap<_, Vec<Problem>>> = BTreeMap::new();
    for problem in problems {
        // Failures with one error share a row, whatever their cause. But bounces must not look like a fault of the
        // relay.
        let reason = match problem.state {
            ProblemState::Failed => (
                Some((problem.is_old, problem.diagnosis.party == Party::Person)),
                problem.error.clone().unwrap_or_default(),
            ),
            _ => (None, problem.diagnosis.sentence.clone()),
        };
        // Mail is grouped by reason, because its recipients share the relay and are too many to list. So is an outage,
        // because no single receiver is to blame for it.
        let is_outage = (problem.diagnosis.severity, problem.diagnosis.party) == (Severity::Critical, Party::Service);
        let is_grouped_by_owner = is_of_one_owner || problem.is_hold() || !(is_mail(&problem.channel) || is_outage);
        let owner_or_reason = problem.owner.clone().filter(|_| is_grouped_by_owner).ok_or(reason.clone());
        grouped.entry((problem.channel.clone(), owner_or_reason)).or_default().entry(reason).or_default().push(problem);
    }

    let to_incident = |reasons: BTreeMap<_, Vec<Problem>>| {
        let reasons =
            reasons.into_values().filter_map(|problems| IncidentReason::from_problems(&problems, is_of_one_owner));
        let mut reasons: Vec<IncidentReason> = reasons.collect();
        // Nothing is sent to a held receiver, whatever else is wrong with it.
        reasons.sort_by_key(|reason| (!reason.problem.is_hold(), urgency_sort_key(&reason.problem, now)));
        let first = &reasons.first()?.problem;
        let (affected, role) = ChannelNouns::for_channel(&first.channel).describe_affected(first);
        let channel = first.channel.clone();
        let owner = first.owner.clone();
        let severity = first.diagnosis.severity;
        Some(Incident { channel, owner, affected, role, severity, reasons })
    };

    let mut incidents: Vec<Incident> = grouped.into_values().filter_map(to_incident).collect();
    incidents.sort_by_key(|incident| incident.reasons.first().map(|first| urgency_sort_key(&first.problem, now)));
    incidents
}

impl IncidentReason {
    fn from_problems(parts: &[Problem], is_of_one_owner: bool) -> Option<Self> {
        let mut problem = Problem::merge(parts)?;
        problem.error = problem.error.filter(|error| parts.iter().all(|part| part.error.as_ref() == Some(error)));
        if problem.diagnosis.party == Party::Relay && !is_of_one_owner && !problem.is_hold() {
            problem.owner = None;
        }
        let count_message = ChannelNouns::for_channel(&problem.channel).count_sentences(&problem);
        Some(Self { diagnosis: problem.diagnosis.clone(), problem, count_message, cause_filter: None })
    }

    /// Whether the deliveries failed before [`StatusReport::recent`].
    pub fn is_old(&self) -> bool {
        self.problem.is_old
    }

    /// The time that says most about the reason, and the words that come before it.
    pub fn labelled_time(&self) -> (&'static str, DateTime<Utc>) {
        match self.problem.state {
            ProblemState::Failed => ("The last one failed", self.problem.latest),
            _ if self.problem.is_hold() => ("The hold began", self.problem.since),
            _ if self.diagnosis.severity == Severity::Notice => ("The wait began", self.problem.since),
            _ => ("The trouble began", self.problem.began_at),
        }
    }
}

/// The number of deliveries in `incidents`.
pub fn total_deliveries(incidents: &[Incident]) -> Counted {
    let counts = incidents.iter().flat_map(|incident| &incident.reasons).map(|reason| reason.problem.count());
    counts
        .fold(Counted::default(), |sum, count| Counted { least: sum.least + count.least, more: sum.more || count.more })
}
