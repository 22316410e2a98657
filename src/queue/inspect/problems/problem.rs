//! Deliveries that have the same problem.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashSet};

use chrono::{DateTime, Utc};
use serde::Serialize;

use crate::model::diagnosis::{
    DelayCause, DeliverySituation, Diagnosis, Finding, Remedy, Severity, URGENT_MAIL_CHANNEL,
};
use crate::model::hold::HoldKind;
use crate::queue::inspect::bounded_count::{Counted, MAX_COUNT};

/// The reason why deliveries do not reach their receiver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ProblemState {
    /// Attempts fail, and more follow.
    Retrying,
    /// No more attempts follow, until an operator retries the deliveries.
    Failed,
    /// An operator holds the owner or the whole channel.
    Held,
    /// The owner is held automatically, because its receiver is gone or keeps failing.
    HeldAutomatically,
    /// Deliveries have been due for over 20 s, and no replica sends in their channel.
    Unserved,
    /// Deliveries have been due for over 20 s, although a replica sends in their channel.
    Late,
    /// Two replicas of the channel have different settings.
    Disagreeing,
    /// The customer holds its endpoint.
    HeldByCustomer,
    /// The receiver's stream is paused.
    Paused,
}

impl ProblemState {
    /// The word for it in metrics and JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Retrying => "retrying",
            Self::Failed => "failed",
            Self::Held => "held",
            Self::HeldAutomatically => "held_automatically",
            Self::Unserved => "unserved",
            Self::Late => "late",
            Self::Disagreeing => "disagreeing",
            Self::HeldByCustomer => "held_by_customer",
            Self::Paused => "paused",
        }
    }
}

/// Something that is wrong now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = DeliveryProblem))]
#[non_exhaustive]
pub struct Problem {
    /// The channel.
    pub channel: String,
    /// The reason why the deliveries do not arrive.
    pub state: ProblemState,
    /// The owner of the deliveries, unless there are many or the whole channel is held.
    #[cfg_attr(feature = "http", schema(required))]
    pub owner: Option<String>,
    /// The receiver's name, if Postrider knows one.
    #[cfg_attr(feature = "http", schema(required))]
    pub receiver: Option<String>,
    /// The error of the last attempt, as a status code or a kind of error.
    #[cfg_attr(feature = "http", schema(required))]
    pub error: Option<String>,
    /// The cause in words.
    pub cause: String,
    /// How many deliveries wait or have failed. No other problem counts them. Counts stop at 10,000.
    pub deliveries: u64,
    /// How many deliveries wait behind these, because they share an ordering key.
    pub blocked: u64,
    /// When it began.
    pub since: DateTime<Utc>,
    /// When the next attempt is made.
    #[cfg_attr(feature = "http", schema(required))]
    pub next_attempt: Option<DateTime<Utc>>,
    /// The reason in words, the party that has the problem, and the next step.
    #[serde(rename = "reason")]
    pub(crate) diagnosis: Diagnosis,
    /// The stored causes of the deliveries' error. `none` stands for the error without a cause.
    #[serde(skip)]
    pub(crate) cause_codes: BTreeSet<String>,
    /// The webhook customer whose hold this is, in whole or in part.
    #[serde(skip)]
    pub(crate) held_customer: Option<String>,
    /// The number of owners.
    #[serde(skip)]
    pub(crate) owners: usize,
    /// When this trouble began. Unlike `since`, it leaves out an earlier wait for a mailbox, and covers the
    /// deliveries that these have replaced.
    #[serde(skip)]
    pub(crate) began_at: DateTime<Utc>,
    /// The last time that a delivery failed, or that one began to fail.
    #[serde(skip)]
    pub(crate) latest: DateTime<Utc>,
    /// The deliveries failed over a day ago.
    #[serde(skip)]
    pub(crate) is_old: bool,
    /// How many of the deliveries are old failures that need no operator.
    #[serde(skip)]
    pub(crate) obsolete: u64,
    /// The count has stopped early.
    #[serde(skip)]
    pub(crate) is_truncated: bool,
}

impl Problem {
    /// The number of deliveries, as [`Counted`] shows it.
    #[doc(hidden)]
    pub fn count(&self) -> Counted {
        let count = Counted::from_count(i64::try_from(self.deliveries).unwrap_or(i64::MAX));
        Counted { more: count.more || self.is_truncated, ..count }
    }

    pub(crate) fn new(
        channel: &str,
        owner: Option<String>,
        situation: &DeliverySituation,
        deliveries: i64,
        since: DateTime<Utc>,
    ) -> Self {
        let diagnosis = situation.diagnose(channel);
        Self::diagnosed(channel, owner, situation, deliveries, since, diagnosis.cause.clone(), diagnosis)
    }

    fn diagnosed(
        channel: &str,
        owner: Option<String>,
        situation: &DeliverySituation,
        deliveries: i64,
        since: DateTime<Utc>,
        cause: String,
        diagnosis: Diagnosis,
    ) -> Self {
        let (state, error) = match situation {
            DeliverySituation::Failed(fault) => (ProblemState::Failed, Some(fault)),
            DeliverySituation::Retrying(fault) if fault.is_receiver_paused() => (ProblemState::Paused, Some(fault)),
            DeliverySituation::Retrying(fault) => (ProblemState::Retrying, Some(fault)),
            DeliverySituation::Held { kind: HoldKind::Operator, .. } | DeliverySituation::Restored => {
                (ProblemState::Held, None)
            }
            DeliverySituation::Held { kind: HoldKind::Customer, .. } => (ProblemState::HeldByCustomer, None),
            DeliverySituation::Held { kind: HoldKind::Automatic, .. } => (ProblemState::HeldAutomatically, None),
            DeliverySituation::Late(DelayCause::Unserved(_)) => (ProblemState::Unserved, None),
            DeliverySituation::SettingMismatch(_) => (ProblemState::Disagreeing, None),
            _ => (ProblemState::Late, None),
        };

        Self {
            channel: channel.to_owned(),
            state,
            owners: usize::from(owner.is_some()),
            owner,
            receiver: None,
            held_customer: None,
            error: error.map(|fault| fault.error.clone()),
            cause,
            cause_codes: error.iter().map(|fault| fault.cause.as_deref().unwrap_or("none").to_owned()).collect(),
            deliveries: deliveries.unsigned_abs(),
            blocked: 0,
            since,
            next_attempt: None,
            diagnosis,
            began_at: since,
            latest: since,
            is_old: false,
            obsolete: 0,
            is_truncated: false,
        }
    }

    /// `None` if the deliveries have no problem, or if a hold or the head of their key counts them.
    pub(super) fn from_finding(
        Finding { group: facts, restrictions: restraint, situation, diagnosis, plain_cause }: Finding,
    ) -> Option<Self> {
        let obsolete = facts.count_obsolete().unsigned_abs();
        let counts = facts.counts;
        let (since, blocked, next_attempt) = match &situation {
            DeliverySituation::Failed(_) => {
                (counts.since, if restraint.held_since.is_some() { 0 } else { counts.blocked }, None)
            }
            DeliverySituation::Retrying(fault) => {
                (counts.since, counts.blocked, (!fault.is_receiver_paused()).then_some(counts.due_at))
            }
            DeliverySituation::Late(_) => (if facts.is_due { counts.due_at } else { counts.since }, 0, None),
            _ => return None,
        };
        let is_retrying = matches!(situation, DeliverySituation::Retrying(_));

        Some(Self {
            began_at: if is_retrying { counts.error_since } else { since },
            blocked: blocked.try_into().unwrap_or(0),
            next_attempt,
            latest: counts.latest,
            is_old: facts.is_old,
            obsolete,
            is_truncated: counts.is_truncated,
            ..Self::diagnosed(
                &facts.channel,
                Some(facts.owner),
                &situation,
                counts.deliveries,
                since,
                plain_cause,
                diagnosis,
            )
        })
    }

    pub(crate) fn is_hold(&self) -> bool {
        matches!(self.state, ProblemState::Held | ProblemState::HeldByCustomer | ProblemState::HeldAutomatically)
    }

    /// Whether the owner is a held customer, and not one of its endpoints.
    #[cfg(feature = "http")]
    pub(crate) fn is_of_whole_customer(&self) -> bool {
        self.owner.is_some() && self.owner == self.held_customer
    }

    /// Whether this is the urgent mail that came with a dump. Its channel still sends new mail.
    pub(crate) fn is_restored_mail(&self) -> bool {
        self.diagnosis.remedy == Some(Remedy::ReleaseRestored) && self.channel == URGENT_MAIL_CHANNEL
    }

    pub(super) fn holds_whole_channel(&self) -> bool {
        self.state == ProblemState::Held && self.owner.is_none() && !self.is_restored_mail()
    }

    /// An old failure still matters while deliveries wait behind it, or while nothing has been delivered since.
    pub(crate) fn is_stale(&self) -> bool {
        self.is_old && self.blocked == 0 && self.diagnosis.severity != Severity::Critical
    }

    /// Adds up `parts`. The sum has the state and the message of the most urgent one.
    ///
    /// A cancel would take the deliveries of all parts, so the sum advises one only if none can be retried. An obsolete
    /// part is therefore the least urgent. And if some failures were not read, the advice is to retry first.
    pub(crate) fn merge<'a>(parts: impl IntoIterator<Item = &'a Self>) -> Option<Self> {
        let parts = Vec::from_iter(parts);
        // The order: not obsolete first, then the most severe, then one that names an error, then the largest.
        let most_urgent = *parts.iter().min_by_key(|part| {
            let Diagnosis { obsolete, severity, names_root_cause, .. } = part.diagnosis;
            (obsolete, severity, part.error.is_none(), !names_root_cause, Reverse(part.deliveries))
        })?;
        let mut diagnosis = most_urgent.diagnosis.clone();
        let worst_severity = parts.iter().map(|part| part.diagnosis.severity).min()?;
        diagnosis.severity = worst_severity;

        let is_truncated = parts.iter().any(|part| part.is_truncated);
        if is_truncated && diagnosis.remedy == Some(Remedy::Cancel) {
            diagnosis.remedy = Some(Remedy::Retry);
            // A retried delivery keeps its error, so a cancel by the same filter would take it too.
            let retry_first =
                " Not all failures were read, so retry first. Then cancel only those whose status is still `failed`.";
            diagnosis.next_step = diagnosis.next_step.map(|step| step + retry_first);
        }

        let named_owners: HashSet<_> = parts.iter().filter_map(|part| part.owner.as_ref()).collect();
        let unnamed_owners: usize = parts.iter().filter(|part| part.owner.is_none()).map(|part| part.owners).sum();
        let has_same_owner = parts.iter().all(|part| part.owner == most_urgent.owner);
        let deliveries: u64 = parts.iter().map(|part| part.deliveries).sum();
        Some(Self {
            owner: most_urgent.owner.clone().filter(|_| has_same_owner),
            cause_codes: parts.iter().flat_map(|part| part.cause_codes.iter().cloned()).collect(),
            owners: named_owners.len() + unnamed_owners,
            deliveries: deliveries.min(MAX_COUNT.unsigned_abs() + 1),
            blocked: parts.iter().map(|part| part.blocked).sum(),
            since: parts.iter().map(|part| part.since).min()?,
            began_at: parts.iter().map(|part| part.began_at).min()?,
            latest: parts.iter().map(|part| part.latest).max()?,
            next_attempt: parts.iter().filter_map(|part| part.next_attempt).min(),
            obsolete: parts.iter().map(|part| part.obsolete).sum(),
            is_truncated,
            diagnosis,
            ..most_urgent.clone()
        })
    }
}

/// The action that ends a problem. A bounce has one too, although its diagnosis advises none.
pub fn remedy_of(problem: &Problem) -> Option<Remedy> {
    // Scripts run this without a look at its plan, so it is never a cancel. A retry skips erased deliveries.
    if problem.diagnosis.remedy == Some(Remedy::Cancel) {
        return Some(Remedy::Retry);
    }
    problem.diagnosis.remedy.or((problem.state == ProblemState::Failed).then_some(Remedy::Retry))
}

/// The next step for a problem that no command of an operator ends.
pub fn next_step(problem: &Problem) -> Option<String> {
    let step = problem
        .diagnosis
        .next_step
        .as_deref()
        .filter(|_| problem.diagnosis.remedy.is_none() && problem.error.is_none())?;
    let (first, rest) = step.trim_end_matches('.').split_at_checked(1)?;
    Some(first.to_ascii_lowercase() + rest)
}
