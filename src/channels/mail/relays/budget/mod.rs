//! Divides one relay's connections and sending rate among all mail, urgent mail first.
//!
//! `admission` decides which attempt goes next. It asks the `wait_queue`, the `connections`, the `logins`, the
//! `throttle`, the `loans` to bulk mail and the `requests` of replicas. This file lets attempts wait for that decision.
//! `shared` has the part of the budget that replicas keep in the database.

mod admission;
mod connections;
mod loans;
mod logins;
mod requests;
mod shared;
#[cfg(test)]
mod simulation;
mod throttle;
mod wait_queue;

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use self::admission::AdmissionControl;
pub(super) use self::admission::{AdmissionDecision, RefusalAction};
pub(crate) use self::loans::OWN_BULK_CONNECTIONS;
use self::shared::SharedBudget;
use self::wait_queue::Ticket;
use super::blame::RefusalTracker;
use crate::model::mutex::IgnorePoison;

/// How often a replica that uses a relay polls for the requests of others.
pub(super) const REPLICA_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often an attempt that waits asks again if nothing changes.
const ADMISSION_RETRY_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct RelayBudget {
    admission: Mutex<AdmissionControl>,
    changed: Notify,
    loans_changed: Notify,
    refusals: Mutex<RefusalTracker>,
    pub(super) shared: SharedBudget,
}

/// An attempt's position in the wait queue, and then its permit. It keeps the position if it needs another connection.
pub(super) struct TicketGuard<'a> {
    pub(super) budget: &'a RelayBudget,
    pub(super) ticket: Ticket,
}

/// A connection that a bulk mail has borrowed.
pub(super) struct LoanGuard<'a>(&'a RelayBudget);

impl RelayBudget {
    pub(super) fn new(relay: String) -> Self {
        Self {
            admission: Mutex::default(),
            changed: Notify::new(),
            loans_changed: Notify::new(),
            refusals: Mutex::default(),
            shared: SharedBudget::new(relay),
        }
    }

    pub(super) fn admission(&self) -> MutexGuard<'_, AdmissionControl> {
        self.admission.locked()
    }

    pub(super) fn refusals(&self) -> MutexGuard<'_, RefusalTracker> {
        self.refusals.locked()
    }

    /// Also wakes the attempts that wait.
    pub(super) fn update_and_notify<T>(&self, change: impl FnOnce(&mut AdmissionControl, Instant) -> T) -> T {
        let result = change(&mut self.admission(), Instant::now());
        self.changed.notify_waiters();
        result
    }

    /// Notes that the relay has accepted a bulk mail whose attempt `began` then, which may earn a loan.
    pub(super) fn observe_bulk_acceptance(&self, began: Instant) {
        let now = Instant::now();
        self.admission().loans.observe_acceptance(now - began, now);
        self.loans_changed.notify_waiters();
    }

    /// Waits beside a send, so it needs no deadline of its own. `urgent` counts the replica's urgent mails in flight.
    pub(super) async fn wait_for_loan(&self, urgent: impl Fn() -> usize) -> LoanGuard<'_> {
        loop {
            let changed = self.loans_changed.notified();
            if self.admission().loans.try_lend(urgent(), Instant::now()) {
                return LoanGuard(self);
            }
            changed.await;
        }
    }
}

impl Drop for LoanGuard<'_> {
    fn drop(&mut self) {
        self.0.admission().loans.end_loan();
        self.0.loans_changed.notify_waiters();
    }
}

impl TicketGuard<'_> {
    /// Waits for the attempt's turn. Returns [`AdmissionDecision::Wait`] if that does not come by `until`, or if the
    /// relay is stopped and another is ready. `idle` counts the kept connections that the attempt could take.
    pub(super) async fn wait_for_admission(&mut self, until: Instant, idle: impl Fn() -> usize) -> AdmissionDecision {
        let Self { budget, ticket } = self;
        loop {
            let changed = budget.changed.notified();
            let now = Instant::now();
            let decision = budget.admission().try_admit(ticket, idle(), now);
            let moves_on = ticket.has_fallback && budget.admission().is_paused(&ticket.mail, now);
            if decision != AdmissionDecision::Wait || moves_on || now >= until {
                budget.changed.notify_waiters();
                return decision;
            }
            let _ = timeout(ADMISSION_RETRY_INTERVAL, changed).await;
        }
    }
}

impl Drop for TicketGuard<'_> {
    fn drop(&mut self) {
        self.budget.update_and_notify(|admission, _| admission.release(&mut self.ticket));
    }
}
