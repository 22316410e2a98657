//! Divides one relay's connections and sending rate among all mail, urgent mail first.
//!
//! `admission` decides which attempt goes next, and `pacer` decides when. This file lets attempts wait for those decisions. `shared` has
//! the part of the budget that replicas keep in the database.

mod admission;
mod pacer;
mod shared;
#[cfg(test)]
mod simulation;

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

pub(super) use self::admission::Decision;
use self::admission::{Admission, Ticket};
pub(super) use self::shared::SharedBudget;

/// How often a replica that uses a relay looks for the requests of others.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(250);

/// The budget of one relay in this process.
#[derive(Default)]
pub(super) struct Budget {
    admission: Mutex<Admission>,
    changed: Notify,
}

/// An attempt's place in line, and then its right to a connection. It keeps the place if it meets a limit and asks again.
pub(super) struct Place<'a> {
    pub(super) budget: &'a Budget,
    pub(super) ticket: Ticket,
}

impl Budget {
    pub(super) fn admission(&self) -> MutexGuard<'_, Admission> {
        self.admission.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Also wakes the attempts that wait.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut Admission, Instant) -> T) -> T {
        let result = change(&mut self.admission(), Instant::now());
        self.changed.notify_waiters();
        result
    }
}

impl Place<'_> {
    /// Waits for the attempt's turn, and returns [`Decision::Wait`] if that does not come by `until`, or by `at_a_pause` while
    /// such mail pauses. `idle` counts the kept connections that it could take.
    pub(super) async fn admit(&mut self, until: Instant, at_a_pause: Instant, idle: impl Fn() -> usize) -> Decision {
        let budget = self.budget;
        loop {
            let (changed, now) = (budget.changed.notified(), Instant::now());
            let decision = budget.admission().ask(&mut self.ticket, idle(), now);
            let is_paused =
                self.ticket.rests_until > now || budget.admission().paused(self.ticket.priority, now).is_some();
            let until = if is_paused { until.min(at_a_pause) } else { until };
            match decision {
                Decision::Wait(next) if now < until => {
                    _ = timeout_at(next.map_or(until, |at| at.min(until)), changed).await
                }
                _ => return budget.change(|_, _| decision),
            }
        }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.budget.change(|admission, _| admission.leave(&mut self.ticket));
    }
}
