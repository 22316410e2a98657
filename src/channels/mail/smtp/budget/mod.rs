//! Shares what one relay allows among all mail, urgent mail first.
//!
//! `law` and `pacer` decide, this file lets attempts wait for their decisions, and `shared` has the part that replicas keep
//! in the database.

mod law;
mod pacer;
mod shared;
#[cfg(test)]
mod simulation;
mod witnesses;

use std::hash::{BuildHasher, RandomState};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use postrider_actors::Reason;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use self::law::{Decision, Law, Requests, Ticket};
pub(super) use self::shared::SharedBudget;
use super::judge::{Refused, is_of_the_login};
use super::limit::Limit;
use super::patience::Priority;
use crate::outbound::{last_tls_fault, note_tls_fault};

/// How often a replica that uses a relay looks for the requests of others.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The longest that an attempt waits at a paused relay. It waits even if the pause is longer, because a backlog would
/// otherwise be claimed, rendered and deferred at full speed.
const AT_A_PAUSE: Duration = Duration::from_secs(3);
/// So many recipients in a row must meet a quota at RCPT before it stops the relay. No known provider names its own there.
const FOR_A_QUOTA_AT_RCPT: usize = 8;

/// The budget of one relay in this process.
#[derive(Default)]
pub(super) struct Budget {
    law: Mutex<Law>,
    changed: Notify,
    hasher: RandomState,
}

/// Why an attempt may not use the relay.
pub(super) enum NotAdmitted {
    /// The connection that it waited for could not be opened.
    Failed(Reason),
    /// Logins pause for this time.
    NoLogin(Reason, Duration),
    /// The attempt's turn did not come in time, because of this limit or a slow relay.
    NoTurn(Option<Limit>),
}

/// An attempt's place in line. It keeps the place if it meets a limit and asks again.
pub(super) struct Place<'a> {
    budget: &'a Budget,
    ticket: Ticket,
}

/// The right to send one message, over a kept connection or a new one.
pub(super) struct Permit<'a> {
    budget: &'a Budget,
    ticket: Ticket,
    began: Instant,
    is_connected: bool,
}

impl Budget {
    pub(super) fn place(&self, priority: Priority, recipient: &str) -> Place<'_> {
        Place { budget: self, ticket: self.law().ticket(priority, self.hasher.hash_one(recipient), Instant::now()) }
    }

    pub(super) fn is_paused(&self, priority: Priority) -> bool {
        self.law().paused(priority, Instant::now()).is_some()
    }

    pub(super) fn is_in_use(&self) -> bool {
        self.law().is_in_use()
    }

    pub(super) fn requests(&self) -> Requests {
        self.law().requests(Instant::now())
    }

    /// See [`Law::hear`].
    pub(super) fn hear(&self, requests: Requests, idle: usize, unused: usize) -> usize {
        self.change(|law, now| law.hear(requests, idle, unused, now))
    }

    fn law(&self) -> MutexGuard<'_, Law> {
        self.law.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change<T>(&self, change: impl FnOnce(&mut Law, Instant) -> T) -> T {
        let result = change(&mut self.law(), Instant::now());
        self.changed.notify_waiters();
        result
    }
}

impl<'a> Place<'a> {
    /// Waits for the attempt's turn. `idle` counts the kept connections that it could take. If it `has_other` relays to
    /// go to, it does not wait at a paused one.
    pub(super) async fn admit(
        &self,
        until: Instant,
        has_other: bool,
        idle: impl Fn() -> usize,
    ) -> Result<Permit<'a>, NotAdmitted> {
        let (budget, Ticket { priority, since, .. }) = (self.budget, self.ticket);
        let at_a_pause = until.min(if has_other { since } else { since + AT_A_PAUSE });
        loop {
            let (changed, now) = (budget.changed.notified(), Instant::now());
            let decision = budget.law().ask(self.ticket, idle(), now);
            let next = match decision {
                Decision::Go => {
                    budget.changed.notify_waiters();
                    return Ok(Permit { budget, ticket: self.ticket, began: now, is_connected: false });
                }
                Decision::Failed(reason, fault) => {
                    note_tls_fault(fault.or_else(last_tls_fault));
                    return Err(NotAdmitted::Failed(reason));
                }
                Decision::NoLogin(reason, rest) => return Err(NotAdmitted::NoLogin(reason, rest)),
                Decision::Wait(next) => next,
            };
            let until = if budget.is_paused(priority) { at_a_pause } else { until };
            if now >= until {
                return Err(NotAdmitted::NoTurn(budget.law().limit(priority, now)));
            }
            let _ = timeout_at(next.map_or(until, |next| next.min(until)), changed).await;
        }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.budget.change(|law, _| law.leave(self.ticket));
    }
}

impl Permit<'_> {
    /// Notes that the attempt has a connection.
    pub(super) fn connected(&mut self, is_new: bool) {
        self.is_connected = true;
        self.budget.change(|law, _| law.connected(is_new));
    }

    /// Notes that the message met no limit.
    pub(super) fn accepted(&self) {
        self.budget.law().accepted(self.ticket, self.began, Instant::now());
    }

    /// Whether the refusal names a limit that is likely to be the recipient's alone.
    pub(super) fn is_alone_with(&self, refused: Refused) -> bool {
        let least = match refused.limit() {
            Some(Limit::Quota) if refused.is_at_rcpt => FOR_A_QUOTA_AT_RCPT,
            Some(_) => 1,
            None => return false,
        };
        !self.budget.law().believes(self.ticket, least)
    }

    /// Notes that the relay named a limit. `idle` counts the kept connections that it may have counted.
    pub(super) fn met(&self, limit: Limit, reason: Reason, idle: usize) {
        self.budget.change(|law, now| match limit {
            Limit::Connections if law.was_one_too_many(self.is_connected, idle, now) => {}
            Limit::Logins if !self.is_connected => law.refused_login(reason, now),
            _ => law.stop(limit, self.ticket.priority, now),
        });
    }

    /// Notes a failure that may mean too many connections, although the relay does not say so. False if there is no other.
    pub(super) fn was_one_too_many(&self, idle: usize) -> bool {
        self.budget.change(|law, now| law.was_one_too_many(self.is_connected, idle, now))
    }

    /// Notes that no connection could be opened.
    pub(super) fn failed(self, reason: Reason) {
        self.budget.change(|law, now| {
            law.failed(reason, last_tls_fault().filter(|_| reason == Reason::Tls), now);
            match reason {
                Reason::Code(code) if is_of_the_login(code) => law.refused_login(reason, now),
                Reason::Code(code) if code.get() == 421 => law.want_connection(now),
                _ => {}
            }
        });
    }

    /// Whether its connection is over the limit, and must be closed.
    pub(super) fn is_surplus(&self, idle: usize) -> bool {
        self.budget.law().surplus(idle) > 0
    }

    pub(super) fn are_connections_limited(&self) -> bool {
        self.budget.law().has_ceiling()
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.budget.change(|law, _| law.ended(self.ticket.priority, self.is_connected));
    }
}
