//! Checks the requests that receivers got: every success was sent, first arrivals are in order, and every repeat has a
//! cause.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use super::Rules;
use super::history::{Answer, Commit, Fate, Fault, Receipt, Scope};
use super::journal::{TransitionKind, classify_transition};
use super::report::{Cause, Report, Violation};
use super::view::{DeliveryLog, HistoryByDelivery};
use crate::outcome::Status;

/// How long after a claim a crash of the database can still lose it: three times PostgreSQL's `wal_writer_delay`, and
/// the time from the claim to its receipt.
const CLAIM_DURABILITY_DELAY: Duration = Duration::from_secs(1);

/// Checks that every request follows from a claim, and that a repeat follows from the request before it.
pub(super) fn check_receipts(view: &HistoryByDelivery<'_>, rules: &Rules, report: &mut Report) {
    for (&delivery, log) in &view.deliveries {
        let mut attempts = HashSet::new();
        let claimed: HashSet<u32> = log
            .transitions
            .iter()
            .filter(|transition| classify_transition(transition) == TransitionKind::Claimed)
            .filter_map(|transition| transition.after)
            .map(|after| after.attempt)
            .collect();
        let forgotten = |attempt| {
            log.receipts
                .iter()
                .any(|receipt| receipt.attempt == attempt && may_have_lost_claim_in_crash(view, log, receipt))
        };
        for receipt in &log.receipts {
            if !claimed.contains(&receipt.attempt) && !forgotten(receipt.attempt) {
                report.violations.push(Violation::SentWithoutClaim { delivery, attempt: receipt.attempt });
            }
            let twice = !attempts.insert((receipt.attempt, receipt.worker));
            if twice && !was_lease_released(log) && !forgotten(receipt.attempt) {
                report.violations.push(Violation::SentTwiceInOneAttempt { delivery, attempt: receipt.attempt });
            }
        }
        if log.receipts.windows(2).any(|pair| pair[0].content != pair[1].content) {
            report.violations.push(Violation::ContentChanged { delivery });
        }
        let answered = |answer| log.receipts.iter().any(|receipt| receipt.answer == answer);
        for transition in &log.transitions {
            match classify_transition(transition) {
                TransitionKind::Ended(Status::Succeeded) if !answered(Answer::Success) => {
                    report.violations.push(Violation::SucceededUnsent { delivery });
                }
                TransitionKind::Ended(Status::Failed) if !answered(Answer::Refuse) && !rules.expires => {
                    report.violations.push(Violation::FailedUnrefused { delivery });
                }
                _ => {}
            }
        }
        for pair in log.receipts.windows(2) {
            explain_repeat(view, rules, log, pair[0], pair[1], report);
        }
    }
}

/// Whether a crash of the database can have undone the claim of this attempt. Only the claim of a delivery without an
/// ordering key can be undone, because its commit does not wait for the disk.
fn may_have_lost_claim_in_crash(view: &HistoryByDelivery<'_>, log: &DeliveryLog<'_>, receipt: &Receipt) -> bool {
    let unordered = log.commit.is_some_and(|commit| commit.key.is_none());
    let crashed = |fault: &Fault| {
        fault.scope == Scope::Database
            && fault.from <= receipt.at + CLAIM_DURABILITY_DELAY
            && fault.until + CLAIM_DURABILITY_DELAY >= receipt.at
    };
    unordered && view.history.faults.iter().any(crashed)
}

fn was_lease_released(log: &DeliveryLog<'_>) -> bool {
    log.transitions.iter().any(|transition| classify_transition(transition) == TransitionKind::LeaseReleased)
}

/// Finds the cause of `next`, the request after `last`.
fn explain_repeat(
    view: &HistoryByDelivery<'_>,
    rules: &Rules,
    log: &DeliveryLog<'_>,
    last: &Receipt,
    next: &Receipt,
    report: &mut Report,
) {
    let delivery = next.delivery;
    let spoilt = |receipt: &Receipt, until, scopes: fn(Scope) -> bool| {
        view.history.faults.iter().any(|fault| {
            let overlaps = fault.from <= until && fault.until + rules.send_timeout >= receipt.at;
            overlaps && fault.scope.covers(receipt.worker) && scopes(fault.scope)
        })
    };
    if next.attempt < last.attempt {
        // The worker began this attempt before its lease ended, and then stood still.
        let stalled = spoilt(next, next.at, |scope| matches!(scope, Scope::Replica(_) | Scope::Sender(_)));
        if stalled {
            report.late_repeats += 1;
        } else {
            report.violations.push(Violation::UnexplainedLateRepeat { delivery, attempt: next.attempt });
        }
        return;
    }
    let cause = match last.answer {
        Answer::Retry => Cause::ReceiverAsked,
        Answer::Nothing => Cause::AnswerLost,
        _ if was_retried_between(log, last.attempt, next.attempt) => Cause::Operator,
        _ if spoilt(last, next.at, |_| true) => Cause::Unrecorded,
        _ => {
            report.violations.push(Violation::UnexplainedRepeat { delivery, attempt: next.attempt });
            return;
        }
    };
    *report.repeats.entry(cause).or_default() += 1;
}

/// Whether an operator retried the delivery after the claim of `last` and before that of `next`.
fn was_retried_between(log: &DeliveryLog<'_>, last: u32, next: u32) -> bool {
    let claims = |attempt| {
        log.transitions.iter().rposition(|transition| {
            classify_transition(transition) == TransitionKind::Claimed
                && transition.after.is_some_and(|after| after.attempt == attempt)
        })
    };
    let (Some(from), Some(to)) = (claims(last), claims(next)) else { return false };
    let between = log.transitions.get(from..to).unwrap_or_default();
    between.iter().any(|transition| classify_transition(transition) == TransitionKind::RetriedByOperator)
}

/// Checks that the deliveries of a key first arrive in commit order.
pub(super) fn check_first_arrival_order(view: &HistoryByDelivery<'_>, report: &mut Report) {
    let mut firsts: BTreeMap<(&str, &str), Vec<(&Receipt, &Commit)>> = BTreeMap::new();
    for log in view.deliveries.values() {
        let (Some(commit), Some(first)) = (log.commit, log.receipts.first()) else { continue };
        if let Some(key) = commit.key.as_deref().filter(|_| commit.fate != Fate::RolledBack) {
            firsts.entry((commit.channel.as_str(), key)).or_default().push((first, commit));
        }
    }
    for arrivals in firsts.values_mut() {
        arrivals.sort_by_key(|(receipt, _)| receipt.at);
        for pair in arrivals.windows(2) {
            if pair[0].1.place > pair[1].1.place {
                report.violations.push(Violation::FirstArrivalOutOfOrder {
                    delivery: pair[1].1.delivery,
                    after: pair[0].1.delivery,
                });
            }
        }
    }
}
