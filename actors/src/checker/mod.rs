//! Checks the history of a run: no delivery is lost, none is out of order, and every repeat has a cause.
//!
//! A host does not need this module. It serves Postrider's own tests.
//!
//! Needs the feature `model`.
//!
//! The simulation and the chaos run call [`check`] at their end. It is a pure function of a [`History`] and knows only
//! what the queue promises, not how the queue works.

mod history;
mod journal;
mod repeats;
mod report;
#[cfg(test)]
mod tests;
mod view;

use std::collections::BTreeMap;
use std::time::Duration;

pub use history::{
    Act, ActResult, Answer, Commit, DatabaseTime, Fate, Fault, History, Moment, OperatorAct, Receipt, RowState, Scope,
    Settlement, Transition, Worker,
};
pub use report::{Cause, Report, Violation};

use view::HistoryByDelivery;

/// The limits and exceptions that apply to a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rules {
    /// The time limit of one attempt. A fault that ended up to this long before a receipt can still explain a repeat.
    pub send_timeout: Duration,
    /// At the end of the run, no delivery may have been due, or held past its lease, for longer than this.
    pub drained_within: Duration,
    /// Whether deliveries may pass the maximum age, and so fail without a refusal.
    pub expires: bool,
    /// Whether cleanup may abandon keys, and so cancel the deliveries behind an old failure.
    pub abandons: bool,
    /// The least number of faults of each kind. A run with fewer proves nothing.
    pub wanted_faults: BTreeMap<String, usize>,
}

/// Reports every promise that the run broke, with its counts.
pub fn check(history: &History, rules: &Rules) -> Report {
    let view = HistoryByDelivery::new(history);
    let mut report = Report::new(history);
    view::check_existence(&view, &mut report);
    journal::check_transitions(&view, rules, &mut report);
    journal::check_claim_order(&view, &mut report);
    journal::check_settlements(&view, &mut report);
    journal::check_final_states(&view, rules, &mut report);
    repeats::check_receipts(&view, rules, &mut report);
    repeats::check_first_arrival_order(&view, &mut report);
    for (kind, wanted) in &rules.wanted_faults {
        let hits = report.faults.get(kind).copied().unwrap_or(0);
        if hits < *wanted {
            report.violations.push(Violation::Vacuous { fault: kind.clone(), hits, wanted: *wanted });
        }
    }
    report
}
