//! The order in which waiting attempts get a relay: by priority, and then by arrival.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use tokio::time::Instant;

use crate::channels::mail::relays::attempt::{Candidate, Priority};

/// An attempt's place in line.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ticket {
    pub(super) mail: Candidate,
    /// A later relay is likely to accept the mail now.
    pub(super) has_other: bool,
    pub(super) number: u64,
    /// When the attempt came to this relay.
    pub(super) since: Instant,
    /// `None` while the attempt waits.
    pub(super) turn: Option<Turn>,
}

/// The right to use one connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct Turn {
    pub(super) began: Instant,
    pub(super) is_connected: bool,
}

/// The least goes first.
type Rank = (Priority, Option<Reverse<Instant>>, u64);

impl Ticket {
    /// Of recent mail the youngest goes first, because a reset may have waited for a slot behind a batch.
    fn rank(&self) -> Rank {
        let recorded = self.mail.recorded.filter(|_| self.mail.priority == Priority::Recent);
        (self.mail.priority, recorded.map(Reverse), self.number)
    }
}

#[derive(Default)]
pub(super) struct Line {
    waiting: BTreeMap<Rank, Ticket>,
}

impl Line {
    pub(super) fn join(&mut self, ticket: &Ticket) {
        self.waiting.insert(ticket.rank(), *ticket);
    }

    pub(super) fn leave(&mut self, ticket: &Ticket) {
        self.waiting.remove(&ticket.rank());
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// The next of the attempts that `may_begin`. An earlier urgent mail to the same recipient takes the place of a later one.
    pub(super) fn next(&self, may_begin: impl Fn(&&Ticket) -> bool) -> Option<&Ticket> {
        let ready = self.waiting.values().filter(&may_begin);
        ready.map(|ticket| self.first_urgent_to(ticket.mail.recipient).unwrap_or(ticket)).find(&may_begin)
    }

    fn first_urgent_to(&self, recipient: u64) -> Option<&Ticket> {
        let tickets = self.waiting.values();
        tickets.filter(|one| one.mail.is_urgent() && one.mail.recipient == recipient).min_by_key(|one| one.number)
    }
}
