//! Groups the history by delivery, and checks that exactly the committed deliveries exist.

use std::collections::BTreeMap;

use super::history::{Commit, Fate, History, Receipt, Transition};
use super::report::{Report, Violation};
use crate::ids::DeliveryId;

/// Everything that was logged about one delivery.
#[derive(Debug, Default)]
pub(super) struct DeliveryLog<'a> {
    pub(super) commit: Option<&'a Commit>,
    pub(super) transitions: Vec<&'a Transition>,
    /// In the order of arrival.
    pub(super) receipts: Vec<&'a Receipt>,
}

pub(super) struct HistoryByDelivery<'a> {
    pub(super) history: &'a History,
    pub(super) deliveries: BTreeMap<DeliveryId, DeliveryLog<'a>>,
}

impl<'a> HistoryByDelivery<'a> {
    pub(super) fn new(history: &'a History) -> Self {
        let mut deliveries: BTreeMap<DeliveryId, DeliveryLog<'a>> = BTreeMap::new();
        for commit in &history.commits {
            deliveries.entry(commit.delivery).or_default().commit = Some(commit);
        }
        for transition in &history.transitions {
            deliveries.entry(transition.delivery).or_default().transitions.push(transition);
        }
        for receipt in &history.receipts {
            deliveries.entry(receipt.delivery).or_default().receipts.push(receipt);
        }
        deliveries.values_mut().for_each(|log| log.receipts.sort_by_key(|receipt| receipt.at));
        Self { history, deliveries }
    }
}

/// Checks that committed deliveries exist, rolled-back ones never did, and all others were recorded by a host.
pub(super) fn check_existence(view: &HistoryByDelivery<'_>, report: &mut Report) {
    for (&delivery, log) in &view.deliveries {
        let inserted = log.transitions.first().is_some_and(|first| first.before.is_none());
        let seen = inserted || !log.receipts.is_empty();
        let violation = match log.commit.map(|commit| commit.fate) {
            Some(Fate::Committed) if !inserted => Violation::Lost { delivery },
            Some(Fate::RolledBack) if seen => Violation::RolledBackYetThere { delivery },
            Some(Fate::Unknown) if !inserted && seen => Violation::Phantom { delivery },
            None => Violation::Phantom { delivery },
            Some(_) => continue,
        };
        report.violations.push(violation);
    }
}
