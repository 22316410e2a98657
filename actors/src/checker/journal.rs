//! Checks the changes of the rows: each one is legal, claims follow the order of their key, and all deliveries end.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use super::Rules;
use super::history::{Act, ActResult, DatabaseTime, RowState, Transition};
use super::report::{Report, Violation};
use super::view::HistoryByDelivery;
use crate::ids::{ChannelName, ClaimToken, DeliveryId};
use crate::outcome::{Settled, Status};

/// The meaning of one change of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TransitionKind {
    Inserted,
    Claimed,
    /// Pending again, because the outcome asks for a retry.
    RetryScheduled,
    /// Deferred, or released before the attempt began. The attempt does not count.
    LeaseReleased,
    /// Became the first unfinished delivery of its key.
    Unblocked,
    Ended(Status),
    Cancelled,
    RetriedByOperator,
    Deleted,
    Illegal,
}

pub(super) fn classify_transition(transition: &Transition) -> TransitionKind {
    let (before, after) = match (transition.before, transition.after) {
        (None, Some(after)) => {
            let fresh = after.status == Status::Pending && after.token.is_none() && after.attempt == 0;
            return if fresh { TransitionKind::Inserted } else { TransitionKind::Illegal };
        }
        (Some(before), None) if before.status != Status::Pending => return TransitionKind::Deleted,
        (Some(before), Some(after)) => (before, after),
        _ => return TransitionKind::Illegal,
    };
    match (before.status, after.status) {
        (Status::Pending, Status::Pending) => classify_pending_transition(before, after),
        (Status::Pending, Status::Succeeded | Status::Failed)
            if before.token.is_some() && after.token.is_none() && before.attempt == after.attempt =>
        {
            TransitionKind::Ended(after.status)
        }
        (Status::Pending | Status::Failed, Status::Cancelled) if after.token.is_none() => TransitionKind::Cancelled,
        (Status::Failed | Status::Cancelled, Status::Pending) if after.token.is_none() => {
            TransitionKind::RetriedByOperator
        }
        _ => TransitionKind::Illegal,
    }
}

fn classify_pending_transition(before: RowState, after: RowState) -> TransitionKind {
    let counted = i64::from(after.attempt) - i64::from(before.attempt);
    match (before.token, after.token) {
        (old, Some(new)) if old != Some(new) && counted == 1 => TransitionKind::Claimed,
        (Some(_), None) if counted == 0 => TransitionKind::RetryScheduled,
        (Some(_), None) if counted == -1 => TransitionKind::LeaseReleased,
        (None, None) if counted == 0 && after.claimable && !before.claimable => TransitionKind::Unblocked,
        _ => TransitionKind::Illegal,
    }
}

/// Checks that each change is legal and continues from the state before it.
pub(super) fn check_transitions(view: &HistoryByDelivery<'_>, rules: &Rules, report: &mut Report) {
    let mut tokens: HashSet<ClaimToken> = HashSet::new();
    let mut actions = count_operator_actions(view);
    for (&delivery, log) in &view.deliveries {
        let mut last: Option<RowState> = None;
        for transition in &log.transitions {
            let kind = classify_transition(transition);
            if kind == TransitionKind::Illegal || transition.before != last {
                report.violations.push(Violation::IllegalChange { delivery, change: **transition });
            }
            last = transition.after;
            match kind {
                TransitionKind::Claimed => check_claim(transition, &mut tokens, report),
                TransitionKind::Cancelled => {
                    let by_operator = actions.take(delivery, Act::Cancel);
                    if !by_operator && !rules.abandons {
                        report.violations.push(Violation::NobodyAskedForIt { delivery, act: Act::Cancel });
                    }
                }
                TransitionKind::RetriedByOperator if !actions.take(delivery, Act::Retry) => {
                    report.violations.push(Violation::NobodyAskedForIt { delivery, act: Act::Retry });
                }
                _ => {}
            }
        }
    }
    for (delivery, act) in actions.into_confirmed_without_effect() {
        report.violations.push(Violation::ActWithoutEffect { delivery, act });
    }
}

fn check_claim(transition: &Transition, tokens: &mut HashSet<ClaimToken>, report: &mut Report) {
    let (Some(before), Some(after)) = (transition.before, transition.after) else { return };
    let delivery = transition.delivery;
    if transition.at < before.due {
        report.violations.push(if before.token.is_some() {
            Violation::ClaimedWhileHeld { delivery, early_by: before.due.saturating_sub(transition.at) }
        } else {
            Violation::ClaimedBeforeDue { delivery, early_by: before.due.saturating_sub(transition.at) }
        });
    }
    if !before.claimable {
        report.violations.push(Violation::ClaimedOutOfTurn { delivery });
    }
    if after.token.is_none_or(|token| !tokens.insert(token)) {
        report.violations.push(Violation::TokenUsedTwice { delivery });
    }
}

struct UnmatchedOperatorActions {
    done: BTreeMap<(DeliveryId, u8), usize>,
    unknown: BTreeMap<(DeliveryId, u8), usize>,
}

fn count_operator_actions(view: &HistoryByDelivery<'_>) -> UnmatchedOperatorActions {
    let mut actions = UnmatchedOperatorActions { done: BTreeMap::new(), unknown: BTreeMap::new() };
    for act in &view.history.acts {
        let counted = match act.result {
            ActResult::Done => &mut actions.done,
            ActResult::Unknown => &mut actions.unknown,
            ActResult::Refused => continue,
        };
        *counted.entry((act.delivery, act.act as u8)).or_default() += 1;
    }
    actions
}

impl UnmatchedOperatorActions {
    /// Takes one operator's action that can have made the change. False if none is left.
    fn take(&mut self, delivery: DeliveryId, act: Act) -> bool {
        [&mut self.done, &mut self.unknown].into_iter().any(|actions| {
            let left = actions.get_mut(&(delivery, act as u8)).filter(|left| **left > 0);
            left.is_some_and(|left| {
                *left -= 1;
                true
            })
        })
    }

    fn into_confirmed_without_effect(self) -> impl Iterator<Item = (DeliveryId, Act)> {
        let left = self.done.into_iter().filter(|(_, left)| *left > 0);
        left.map(|((delivery, act), _)| (delivery, if act == Act::Retry as u8 { Act::Retry } else { Act::Cancel }))
    }
}

/// The state of one ordering key while the journal is read.
#[derive(Default)]
struct OrderingKeyState {
    unfinished: BTreeSet<(u64, DeliveryId)>,
    blocked_until: DatabaseTime,
}

/// Checks that a delivery is claimed only after all earlier ones of its key have ended, and after the lease of a
/// cancelled attempt has ended.
pub(super) fn check_claim_order(view: &HistoryByDelivery<'_>, report: &mut Report) {
    let mut keys: HashMap<(&ChannelName, &str), OrderingKeyState> = HashMap::new();
    for transition in &view.history.transitions {
        let delivery = transition.delivery;
        let Some(commit) = view.deliveries.get(&delivery).and_then(|log| log.commit) else { continue };
        let Some(name) = &commit.key else { continue };
        let key = keys.entry((&commit.channel, name)).or_default();
        let own = (commit.place, delivery);
        match classify_transition(transition) {
            TransitionKind::Inserted => {
                if key.unfinished.last().is_some_and(|last| last.0 > commit.place) {
                    report.violations.push(Violation::InsertedOutOfOrder { delivery });
                }
                key.unfinished.insert(own);
            }
            TransitionKind::Claimed => {
                if key.unfinished.first().is_some_and(|head| *head < own) {
                    report.violations.push(Violation::ClaimedOutOfTurn { delivery });
                }
                if transition.at < key.blocked_until {
                    let early_by = key.blocked_until.saturating_sub(transition.at);
                    report.violations.push(Violation::ClaimedUnderAnothersLease { delivery, early_by });
                }
            }
            TransitionKind::Ended(Status::Succeeded) | TransitionKind::Deleted => {
                key.unfinished.remove(&own);
            }
            TransitionKind::Cancelled => {
                key.unfinished.remove(&own);
                if let Some(before) = transition.before.filter(|before| before.token.is_some()) {
                    key.blocked_until = key.blocked_until.max(before.due);
                }
            }
            TransitionKind::RetriedByOperator => {
                key.unfinished.insert(own);
            }
            _ => {}
        }
    }
}

/// Checks that an outcome was written under its token if the worker was told so.
pub(super) fn check_settlements(view: &HistoryByDelivery<'_>, report: &mut Report) {
    let mut written: HashMap<ClaimToken, (DeliveryId, Status)> = HashMap::new();
    for transition in &view.history.transitions {
        let (Some(before), Some(after)) = (transition.before, transition.after) else { continue };
        if let Some(token) = before.token.filter(|_| {
            matches!(
                classify_transition(transition),
                TransitionKind::Ended(_) | TransitionKind::RetryScheduled | TransitionKind::LeaseReleased
            )
        }) {
            written.insert(token, (transition.delivery, after.status));
        }
    }
    for settlement in &view.history.settlements {
        let delivery = settlement.delivery;
        match (settlement.settled, written.get(&settlement.token)) {
            (Settled::Recorded(status), found) if found != Some(&(delivery, status)) => {
                report.violations.push(Violation::RecordedWithoutHolding { delivery });
            }
            // `LeaseLost` proves nothing: if the answer to a recording is lost, the worker records again, and then its
            // token no longer holds the row.
            _ => {}
        }
    }
}

/// Checks that every delivery has ended, or has a reason to wait, at the end of the run.
pub(super) fn check_final_states(view: &HistoryByDelivery<'_>, rules: &Rules, report: &mut Report) {
    let mut heads: HashMap<(&ChannelName, &str), u64> = HashMap::new();
    let states = view.deliveries.values().filter_map(|log| {
        let state = log.transitions.last().and_then(|last| last.after)?;
        Some((log.commit?, state))
    });
    for (commit, state) in states.clone() {
        if let (Some(key), Status::Pending | Status::Failed) = (&commit.key, state.status) {
            let head = heads.entry((&commit.channel, key)).or_insert(commit.place);
            *head = commit.place.min(*head);
        }
    }
    for (commit, state) in states {
        let delivery = commit.delivery;
        *report.ended.entry(state.status).or_default() += 1;
        if state.status != Status::Pending {
            continue;
        }
        let waits = commit.key.as_ref().and_then(|key| heads.get(&(&commit.channel, key.as_str())));
        let overdue = view.history.ended.saturating_sub(state.due);
        if waits.is_some_and(|head| *head < commit.place) {
            continue; // behind an earlier delivery, which is checked itself
        } else if overdue > rules.drained_within {
            report.violations.push(Violation::Stuck { delivery, overdue });
        } else if !state.claimable && rules.drained_within < view.history.ended {
            report.violations.push(Violation::WaitsBehindNothing { delivery });
        }
    }
}
