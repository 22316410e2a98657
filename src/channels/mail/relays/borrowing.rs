//! Lets a newsletter use connections that urgent mail leaves idle.
//!
//! An attempt that gets a loan gives its slot to the next mail. More slots would do that too, but at a relay without
//! room their mail would be claimed and rendered only to wait and be deferred. `budget::loans` decides.

use std::future::pending;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::time::Instant;

use super::budget::RelayBudget;
use super::send::Smtp;
use super::timing::AttemptContext;

/// The slots limit the memory, so a larger message keeps its own.
const MAX_BORROWING_BYTES: usize = 256 * 1024;

/// The part that one attempt has in the loans.
pub(super) enum LoanRole<'a> {
    /// It counts among the replica's urgent mail until it drops.
    Urgent(&'a AtomicUsize),
    /// It may borrow at the relay that it tries first.
    Borrower { budget: &'a RelayBudget, urgent: &'a AtomicUsize, began: Instant },
    /// Bulk mail that stays in its slot.
    Bystander,
}

impl<'a> LoanRole<'a> {
    pub(super) fn begin(smtp: &'a Smtp, bytes: usize, context: &dyn AttemptContext) -> Self {
        let urgent = &*smtp.urgent_in_flight;
        if !context.info().is_bulk {
            urgent.fetch_add(1, Ordering::Relaxed);
            return Self::Urgent(urgent);
        }

        match smtp.relay_order.order().first() {
            Some(&relay) if bytes <= MAX_BORROWING_BYTES && context.slots_to_exceed().is_some() => {
                Self::Borrower { budget: &smtp.coordinator.budgets[relay], urgent, began: Instant::now() }
            }
            _ => Self::Bystander,
        }
    }

    /// Waits for a loan, and holds it. This never returns; the caller drops it when the attempt ends.
    pub(super) async fn release_slot_when_granted<T>(&self, context: &dyn AttemptContext) -> T {
        let Self::Borrower { budget, urgent, .. } = self else { return pending().await };
        let _loan = budget.wait_for_loan(|| urgent.load(Ordering::Relaxed)).await;
        context.release_slot();
        pending().await
    }

    pub(super) fn observe_acceptance(&self) {
        if let Self::Borrower { budget, began, .. } = self {
            budget.observe_bulk_acceptance(*began);
        }
    }
}

impl Drop for LoanRole<'_> {
    fn drop(&mut self) {
        if let Self::Urgent(count) = self {
            count.fetch_sub(1, Ordering::Relaxed);
        }
    }
}
