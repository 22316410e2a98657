//! The result of a check: violations, and counts that show how much the run tested.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use super::history::{Act, Answer, Fate, History, Transition};
use crate::ids::DeliveryId;
use crate::outcome::Status;

/// Why a receiver got a delivery again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Cause {
    /// The receiver asked for another attempt.
    ReceiverAsked,
    /// The receiver's answer was lost.
    AnswerLost,
    /// A fault hit the worker or its database before the outcome was written.
    Unrecorded,
    /// An operator retried it.
    Operator,
}

/// A broken promise of the queue.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs)] // the fields are named for what they hold
pub enum Violation {
    /// The delivery was committed, but its row was never there.
    Lost { delivery: DeliveryId },
    /// The transaction was rolled back, but the delivery exists or was sent.
    RolledBackYetThere { delivery: DeliveryId },
    /// No host recorded this delivery, or it was sent without a row.
    Phantom { delivery: DeliveryId },
    /// The life of a delivery does not allow this change.
    IllegalChange { delivery: DeliveryId, change: Transition },
    /// Another worker's lease had not ended.
    ClaimedWhileHeld { delivery: DeliveryId, early_by: Duration },
    /// The delivery was not due yet.
    ClaimedBeforeDue { delivery: DeliveryId, early_by: Duration },
    /// An earlier delivery of its key was unfinished.
    ClaimedOutOfTurn { delivery: DeliveryId },
    /// An earlier delivery of the key was cancelled during an attempt, and the lease of that attempt had not ended.
    ClaimedUnderAnothersLease { delivery: DeliveryId, early_by: Duration },
    /// The delivery got a place before an existing one of its key.
    InsertedOutOfOrder { delivery: DeliveryId },
    /// The claim did not write a fresh token.
    TokenUsedTwice { delivery: DeliveryId },
    /// No operator asked for this change.
    NobodyAskedForIt { delivery: DeliveryId, act: Act },
    /// The operator was told that the act was done, but no such change was made.
    ActWithoutEffect { delivery: DeliveryId, act: Act },
    /// The worker was told that its outcome was written, but its token did not hold the row.
    RecordedWithoutHolding { delivery: DeliveryId },
    /// The delivery was due, or held past its lease, long after every fault had ended.
    Stuck { delivery: DeliveryId, overdue: Duration },
    /// No earlier delivery of its key is unfinished, but it did not become claimable.
    WaitsBehindNothing { delivery: DeliveryId },
    /// No claim has this attempt number.
    SentWithoutClaim { delivery: DeliveryId, attempt: u32 },
    /// One claim led to two requests.
    SentTwiceInOneAttempt { delivery: DeliveryId, attempt: u32 },
    /// A repeat had other content than the first message.
    ContentChanged { delivery: DeliveryId },
    /// The delivery succeeded, but no receiver accepted it.
    SucceededUnsent { delivery: DeliveryId },
    /// The delivery failed, but no receiver refused it and it had not expired.
    FailedUnrefused { delivery: DeliveryId },
    /// The receiver accepted the delivery and no fault explains why it came again.
    UnexplainedRepeat { delivery: DeliveryId, attempt: u32 },
    /// An earlier attempt arrived after a later one, but its worker had not stood still.
    UnexplainedLateRepeat { delivery: DeliveryId, attempt: u32 },
    /// The delivery first arrived after one of its key that was committed later.
    FirstArrivalOutOfOrder { delivery: DeliveryId, after: DeliveryId },
    /// There were too few faults of this kind to prove anything.
    Vacuous { fault: String, hits: usize, wanted: usize },
}

impl Violation {
    /// The name of the violation, without its fields.
    pub fn kind(&self) -> String {
        let shown = format!("{self:?}");
        shown.split([' ', '{']).next().unwrap_or_default().to_owned()
    }
}

/// The violations and counts of one run.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// Every broken promise; empty after a good run.
    pub violations: Vec<Violation>,
    /// Deliveries whose transaction was committed.
    pub committed: usize,
    /// Deliveries whose transaction was rolled back.
    pub rolled_back: usize,
    /// Deliveries whose host does not know how the transaction ended.
    pub unknown: usize,
    /// The last status of deliveries that still have a row, counted.
    pub ended: BTreeMap<Status, usize>,
    /// Requests that receivers got.
    pub receipts: usize,
    /// Requests that were answered with success.
    pub successes: usize,
    /// Requests after the first one of a delivery, by cause. Late repeats are counted separately.
    pub repeats: BTreeMap<Cause, usize>,
    /// Requests of an earlier attempt after a later one, each by a worker that had stood still.
    pub late_repeats: usize,
    /// Retries and cancels by operators.
    pub acts: usize,
    /// Injected faults by kind.
    pub faults: BTreeMap<String, usize>,
}

impl Report {
    pub(super) fn new(history: &History) -> Self {
        let fates = |fate| history.commits.iter().filter(|commit| commit.fate == fate).count();
        let mut faults = BTreeMap::new();
        for fault in &history.faults {
            *faults.entry(fault.kind.clone()).or_default() += 1;
        }
        Self {
            committed: fates(Fate::Committed),
            rolled_back: fates(Fate::RolledBack),
            unknown: fates(Fate::Unknown),
            receipts: history.receipts.len(),
            successes: history.receipts.iter().filter(|receipt| receipt.answer == Answer::Success).count(),
            acts: history.acts.len(),
            faults,
            ..Self::default()
        }
    }

    /// True if no promise was broken.
    pub fn is_clean(&self) -> bool {
        self.violations.is_empty()
    }

    fn count_violations(&self, kinds: &[&str]) -> usize {
        self.violations.iter().filter(|violation| kinds.contains(&violation.kind().as_str())).count()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { committed, rolled_back, unknown, receipts, successes, acts, .. } = self;
        writeln!(f, "deliveries    {committed} committed, {rolled_back} rolled back, {unknown} of unknown fate")?;
        let ended: Vec<String> = self.ended.iter().map(|(status, count)| format!("{count} {status}")).collect();
        writeln!(f, "ended         {}", ended.join(", "))?;
        writeln!(f, "receipts      {receipts}, of which {successes} answered with success; {acts} operators' acts")?;
        let repeats: Vec<String> = self.repeats.iter().map(|(cause, count)| format!("{count} {cause:?}")).collect();
        writeln!(
            f,
            "repeats       {}; {} late, each by a worker that had stood still",
            repeats.join(", "),
            self.late_repeats
        )?;
        let faults: Vec<String> = self.faults.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
        writeln!(f, "faults        {}", faults.join(", "))?;
        let lost = self.count_violations(&["Lost", "Stuck", "WaitsBehindNothing", "SucceededUnsent"]);
        let disorder = self.count_violations(&[
            "FirstArrivalOutOfOrder",
            "ClaimedOutOfTurn",
            "ClaimedUnderAnothersLease",
            "InsertedOutOfOrder",
        ]);
        let unexplained =
            self.count_violations(&["UnexplainedRepeat", "UnexplainedLateRepeat", "SentTwiceInOneAttempt"]);
        let other = self.violations.len() - lost - disorder - unexplained;
        writeln!(f, "losses {lost}, disorder {disorder}, unexplained repeats {unexplained}, other violations {other}")?;
        for violation in self.violations.iter().take(20) {
            writeln!(f, "  {violation:?}")?;
        }
        match self.violations.len().saturating_sub(20) {
            0 => Ok(()),
            more => writeln!(f, "  and {more} more"),
        }
    }
}
