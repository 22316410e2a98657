//! The order in which waiting attempts get a relay: by priority, and then by arrival.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use tokio::time::Instant;

use crate::channels::mail::relays::timing::{MailProfile, Priority};

/// An attempt's position in the wait queue.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ticket {
    pub(super) mail: MailProfile,
    /// A later relay is likely to accept the mail now.
    pub(super) has_fallback: bool,
    pub(super) number: u64,
    /// When the attempt came to this relay.
    pub(super) since: Instant,
    /// `None` while the attempt waits.
    pub(super) permit: Option<ConnectionPermit>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct ConnectionPermit {
    pub(super) began: Instant,
    pub(super) is_connected: bool,
}

/// The least goes first.
type TicketRank = (Priority, Option<Reverse<Instant>>, u64);

impl Ticket {
    /// Of recent mail the youngest goes first, because a reset may have waited for a slot behind a batch.
    fn rank(&self) -> TicketRank {
        let recorded = self.mail.recorded_at.filter(|_| self.mail.priority == Priority::Recent);
        (self.mail.priority, recorded.map(Reverse), self.number)
    }
}

#[derive(Default)]
pub(super) struct WaitQueue {
    waiting: BTreeMap<TicketRank, Ticket>,
}

impl WaitQueue {
    pub(super) fn insert(&mut self, ticket: &Ticket) {
        self.waiting.insert(ticket.rank(), *ticket);
    }

    pub(super) fn remove(&mut self, ticket: &Ticket) {
        self.waiting.remove(&ticket.rank());
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// The next of the attempts that `may_begin`. An earlier urgent mail to the same recipient takes the place of a
    /// later one.
    pub(super) fn next_eligible(&self, may_begin: impl Fn(&&Ticket) -> bool) -> Option<&Ticket> {
        let ready = self.waiting.values().filter(&may_begin);
        ready.map(|ticket| self.first_urgent_to(ticket.mail.recipient_hash).unwrap_or(ticket)).find(&may_begin)
    }

    fn first_urgent_to(&self, recipient: u64) -> Option<&Ticket> {
        let tickets = self.waiting.values();
        tickets
            .filter(|ticket| ticket.mail.is_urgent() && ticket.mail.recipient_hash == recipient)
            .min_by_key(|ticket| ticket.number)
    }
}
