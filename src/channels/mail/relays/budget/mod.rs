//! Divides one relay's connections and sending rate among all mail, urgent mail first.
//!
//! `admission` decides which attempt goes next. It asks the `line`, the `connections`, the `logins`, the `throttle` and the
//! `requests` of replicas. This file lets attempts wait for that decision. `shared` has the part of the budget that replicas keep in
//! the database.

mod admission;
mod connections;
mod line;
mod logins;
mod requests;
mod shared;
#[cfg(test)]
mod simulation;
mod throttle;

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use self::admission::Admission;
pub(super) use self::admission::{Advice, Decision};
use self::line::Ticket;
use self::shared::SharedBudget;
use super::blame::Refusals;
use crate::model::mutex::IgnorePoison;

/// How often a replica that uses a relay looks for the requests of others.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(250);
/// How often an attempt that waits asks again if nothing changes.
const ASK_EVERY: Duration = Duration::from_millis(100);

/// The budget of one relay.
pub(super) struct Budget {
    admission: Mutex<Admission>,
    changed: Notify,
    refusals: Mutex<Refusals>,
    pub(super) shared: SharedBudget,
}

/// An attempt's place in line, and then its right to a connection. It keeps the place if it needs another connection.
pub(super) struct Place<'a> {
    pub(super) budget: &'a Budget,
    pub(super) ticket: Ticket,
}

impl Budget {
    pub(super) fn new(relay: String) -> Self {
        Self {
            admission: Mutex::default(),
            changed: Notify::new(),
            refusals: Mutex::default(),
            shared: SharedBudget::new(relay),
        }
    }

    pub(super) fn admission(&self) -> MutexGuard<'_, Admission> {
        self.admission.locked()
    }

    pub(super) fn refusals(&self) -> MutexGuard<'_, Refusals> {
        self.refusals.locked()
    }

    /// Also wakes the attempts that wait.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut Admission, Instant) -> T) -> T {
        let result = change(&mut self.admission(), Instant::now());
        self.changed.notify_waiters();
        result
    }
}

impl Place<'_> {
    /// Waits for the attempt's turn. Returns [`Decision::Wait`] if that does not come by `until`, or if the relay is stopped and
    /// another is ready. `idle` counts the kept connections that the attempt could take.
    pub(super) async fn admit(&mut self, until: Instant, idle: impl Fn() -> usize) -> Decision {
        let Self { budget, ticket } = self;
        loop {
            let (changed, now) = (budget.changed.notified(), Instant::now());
            let decision = budget.admission().ask(ticket, idle(), now);
            let moves_on = ticket.has_other && budget.admission().is_stopped(&ticket.mail, now);
            if decision != Decision::Wait || moves_on || now >= until {
                budget.changed.notify_waiters();
                return decision;
            }
            let _ = timeout(ASK_EVERY, changed).await;
        }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.budget.change(|admission, _| admission.leave(&mut self.ticket));
    }
}
