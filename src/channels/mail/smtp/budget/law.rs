//! Decides which attempt may use a relay next. It reads no clock and does no I/O.
//!
//! One attempt opens the first connection, and those that wait for it share its failure. From then on, the connections can
//! double. If the relay refuses one beside others that work, messages queue for those. If it refuses the login, the
//! next logins come ever more rarely, so that the account is not locked.

use std::collections::BTreeMap;
use std::time::Duration;

use postrider_actors::Reason;
use tokio::time::Instant;

use super::pacer::Pacer;
use super::witnesses::Witnesses;
use crate::channels::mail::smtp::limit::Limit;
use crate::channels::mail::smtp::patience::Priority;
use crate::model::tls_fault::TlsFault;

/// How long a relay's limit of connections is believed.
const LIMITED_FOR: Duration = Duration::from_secs(60);
/// The time from a refused connection to the try for one more.
const UNTIL_ONE_MORE: Duration = Duration::from_secs(10);
/// That time if the last try worked, or if urgent mail is held up.
const UNTIL_ONE_MORE_SOON: Duration = Duration::from_secs(2);
/// The pause after the second refused login in a row. It doubles with each further one. The first may be an expired token.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
const LONGEST_PAUSE: Duration = Duration::from_secs(120);
/// So many urgent messages in line keep to a confirmed rate. Fewer go at once.
const BACKLOG: usize = 8;
/// Urgent mail that has waited for this long is held up.
const HELD_UP_AFTER: Duration = Duration::from_secs(1);
/// How long a request to the other replicas stands. They look more than once in this time.
const ASKED_FOR: Duration = Duration::from_millis(600);
/// A replica gives up one connection in this time, so that one request does not cost it several.
const BETWEEN_GIFTS: Duration = Duration::from_secs(2);

/// An attempt's place in line. The least goes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket {
    pub(super) priority: Priority,
    number: u64,
    pub(super) since: Instant,
    /// A hash of the address.
    recipient: u64,
}

/// The requests of replicas to each other, each with the time for which it still stands.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Requests {
    /// Urgent mail waits at a limit, so other mail must pause.
    pub(super) priority: Duration,
    /// A replica gets no connection at all.
    pub(super) connection: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Decision {
    Go,
    /// Ask again after the next change, and at this time at the latest.
    Wait(Option<Instant>),
    /// The connection that the attempt waited for could not be opened.
    Failed(Reason, Option<TlsFault>),
    /// There is no connection, and logins pause for this time.
    NoLogin(Reason, Duration),
}

/// One replica's knowledge of one relay. Every `idle` counts the kept connections.
#[derive(Default)]
pub(super) struct Law {
    /// The attempts that wait, each with the time at which it last joined.
    line: BTreeMap<Ticket, Instant>,
    tickets: u64,
    opening: usize,
    connected: usize,
    /// The attempts among both that send a large mail.
    large: usize,
    ceiling: Option<Ceiling>,
    pacer: Pacer,
    witnesses: Witnesses,
    /// The last try to open a connection, if it failed.
    failure: Option<(Instant, Reason, Option<TlsFault>)>,
    refused_logins: u32,
    no_login_until: Option<(Instant, Reason)>,
    only_urgent_until: Option<(Instant, Limit)>,
    wants_priority_until: Option<Instant>,
    wants_connection_until: Option<Instant>,
    gives_none_until: Option<Instant>,
}

/// The most connections that this replica gets.
#[derive(Clone, Copy)]
struct Ceiling {
    most: usize,
    found_at: Instant,
    raised_at: Option<Instant>,
}

impl Law {
    pub(super) fn ticket(&mut self, priority: Priority, recipient: u64, now: Instant) -> Ticket {
        self.tickets += 1;
        Ticket { priority, number: self.tickets, since: now, recipient }
    }

    fn urgent(&self) -> impl Iterator<Item = &Ticket> {
        self.line.keys().take_while(|ticket| ticket.priority.is_urgent())
    }

    /// The attempt whose turn is next. An earlier urgent message to the same recipient takes the place of a later one.
    fn first(&self) -> Option<&Ticket> {
        let least = self.line.keys().next()?;
        self.urgent()
            .filter(|other| other.recipient == least.recipient)
            .min_by_key(|other| other.number)
            .or(Some(least))
    }

    /// Puts the attempt in line until it [leaves](Self::leave). After [`Decision::Go`], it counts as opening a connection.
    pub(super) fn ask(&mut self, ticket: Ticket, idle: usize, now: Instant) -> Decision {
        let joined = *self.line.entry(ticket).or_insert(now);
        self.ceiling.take_if(|ceiling| now - ceiling.found_at >= LIMITED_FOR);
        let no_login = self.no_login_until.filter(|(until, _)| *until > now && idle == 0);
        if let Some((until, reason)) = no_login.filter(|_| self.connected == 0) {
            return Decision::NoLogin(reason, until - now);
        }
        if let Some((_, reason, fault)) = self.failure.filter(|(at, ..)| *at > joined) {
            return Decision::Failed(reason, fault);
        }
        if self.first() != Some(&ticket) {
            return Decision::Wait(None);
        }
        let has_backlog = self.urgent().count() >= BACKLOG;
        let is_held_up = has_backlog || (ticket.priority.is_urgent() && now - ticket.since >= HELD_UP_AFTER);
        let one_more = self.one_more_at(is_held_up);
        let paced =
            self.pacer.next().filter(|_| !ticket.priority.is_urgent() || (has_backlog && self.pacer.is_confirmed()));
        let paused = self.paused(ticket.priority, now).map(|(until, _)| until);
        if let Some(at) = one_more.max(paced).max(paused).max(no_login.map(|(until, _)| until)).filter(|at| *at > now) {
            if is_held_up {
                self.wants_priority_until = self.wants_priority_until.max(Some(now + ASKED_FOR));
            }
            return Decision::Wait(Some(at.min(now + ASKED_FOR / 2)));
        }
        // Large mails leave a connection to resets.
        let is_large = ticket.priority.is_large();
        let takes_the_last =
            is_large && self.large > 0 && self.ceiling.is_some_and(|ceiling| self.large + 1 >= ceiling.most);
        if takes_the_last || (idle == 0 && self.opening >= self.connected.max(1)) {
            return Decision::Wait(None);
        }
        if let Some(ceiling) = self.ceiling.as_mut().filter(|_| one_more.is_some()) {
            (ceiling.most, ceiling.raised_at) = (ceiling.most + 1, Some(now));
        }
        self.opening += 1;
        self.large += usize::from(is_large);
        self.pacer.begin(now);
        self.leave(ticket);
        Decision::Go
    }

    pub(super) fn leave(&mut self, ticket: Ticket) {
        self.line.remove(&ticket);
    }

    /// When to try for another connection, if all that the relay allows are in use.
    fn one_more_at(&self, is_held_up: bool) -> Option<Instant> {
        let ceiling = self.ceiling.filter(|ceiling| self.opening + self.connected >= ceiling.most)?;
        let wait = if is_held_up || ceiling.raised_at.is_some() { UNTIL_ONE_MORE_SOON } else { UNTIL_ONE_MORE };
        Some(ceiling.raised_at.unwrap_or(ceiling.found_at) + wait)
    }

    /// Until when no such mail may begin, and why.
    pub(super) fn paused(&self, priority: Priority, now: Instant) -> Option<(Instant, Limit)> {
        let stopped = self.pacer.stopped(priority.is_urgent()).map(|(limit, until)| (until, limit));
        let giving_way = self.only_urgent_until.filter(|_| !priority.is_urgent());
        [stopped, giving_way].into_iter().flatten().find(|(until, _)| *until > now)
    }

    /// The limit that keeps such mail waiting. `None` if the relay is only slow.
    pub(super) fn limit(&self, priority: Priority, now: Instant) -> Option<Limit> {
        let paused = self.paused(priority, now).map(|(_, limit)| limit);
        paused
            .or(self.no_login_until.filter(|(until, _)| *until > now).and_then(|(_, why)| Limit::of_session(why)))
            .or(self.ceiling.map(|_| Limit::Connections))
            .or(self.pacer.next().map(|_| Limit::Rate))
    }

    pub(super) fn connected(&mut self, is_new: bool) {
        (self.opening, self.connected, self.failure) = (self.opening - 1, self.connected + 1, None);
        if is_new {
            self.refused_logins = 0;
        }
    }

    pub(super) fn ended(&mut self, priority: Priority, was_connected: bool) {
        self.large -= usize::from(priority.is_large());
        *(if was_connected { &mut self.connected } else { &mut self.opening }) -= 1;
    }

    pub(super) fn accepted(&mut self, ticket: Ticket, began: Instant, now: Instant) {
        self.witnesses.accepted(ticket.recipient);
        self.pacer.accepted(began, now);
    }

    /// See [`Witnesses::believes`].
    pub(super) fn believes(&mut self, ticket: Ticket, least: usize) -> bool {
        self.witnesses.believes(ticket.recipient, ticket.number, least)
    }

    /// Notes that the relay may have too many connections. False if this replica has no other.
    pub(super) fn was_one_too_many(&mut self, is_connected: bool, idle: usize, now: Instant) -> bool {
        let has_others = self.connected + idle > usize::from(is_connected);
        if has_others {
            // Those that are being opened count. Each of them that is refused lowers the ceiling again.
            self.allow(self.opening + self.connected + idle - 1, now);
        }
        has_others
    }

    fn allow(&mut self, most: usize, now: Instant) {
        self.ceiling = Some(Ceiling { most: most.max(1), found_at: now, raised_at: None });
    }

    /// Stops the relay. At [`Limit::Connections`], this replica has none.
    pub(super) fn stop(&mut self, limit: Limit, priority: Priority, now: Instant) {
        self.pacer.refused(limit, now);
        let others_go_on = self.pacer.stopped(false).map_or(now, |(_, until)| until);
        self.give_way(others_go_on, limit);
        if priority.is_urgent() {
            self.wants_priority_until = self.wants_priority_until.max(Some(others_go_on));
        }
        if limit == Limit::Connections {
            self.allow(1, now);
            self.want_connection(now);
        }
    }

    pub(super) fn want_connection(&mut self, now: Instant) {
        // This replica hears its own request too.
        (self.wants_connection_until, self.gives_none_until) = (Some(now + ASKED_FOR), Some(now + ASKED_FOR * 2));
    }

    fn give_way(&mut self, until: Instant, limit: Limit) {
        if self.only_urgent_until.is_none_or(|(known, _)| known < until) {
            self.only_urgent_until = Some((until, limit));
        }
    }

    pub(super) fn failed(&mut self, reason: Reason, fault: Option<TlsFault>, now: Instant) {
        self.failure = Some((now, reason, fault));
    }

    pub(super) fn refused_login(&mut self, reason: Reason, now: Instant) {
        // Logins that were under way together count once.
        if self.no_login_until.is_some_and(|(until, _)| until > now) {
            return;
        }
        let least = if Limit::of_session(reason).is_some() { 2 } else { 1 };
        self.refused_logins = self.refused_logins.saturating_add(1).max(least);
        let pause = self.refused_logins.checked_sub(2).map(|more| FIRST_PAUSE * (1 << more.min(8)));
        self.no_login_until = pause.map(|pause| (now + pause.min(LONGEST_PAUSE), reason));
    }

    pub(super) fn has_ceiling(&self) -> bool {
        self.ceiling.is_some()
    }

    /// The number of connections that must be closed.
    pub(super) fn surplus(&self, idle: usize) -> usize {
        self.ceiling.map_or(0, |ceiling| (self.connected + idle).saturating_sub(ceiling.most))
    }

    pub(super) fn is_in_use(&self) -> bool {
        self.opening + self.connected + self.line.len() > 0
    }

    pub(super) fn requests(&self, now: Instant) -> Requests {
        let left = |until: Option<Instant>| until.map_or(Duration::ZERO, |until| until - now);
        Requests { priority: left(self.wants_priority_until), connection: left(self.wants_connection_until) }
    }

    /// Follows the requests of all replicas. Returns how many of the `idle` connections to close; `unused` of them have
    /// been idle for a while. The last connection is given up only for urgent mail.
    pub(super) fn hear(&mut self, requests: Requests, idle: usize, unused: usize, now: Instant) -> usize {
        let (is_urgent, is_wanted) = (!requests.priority.is_zero(), !requests.connection.is_zero());
        let held = self.connected + idle;
        if is_urgent {
            let limit = self.paused(Priority::Bulk, now).map_or(Limit::Rate, |(_, limit)| limit);
            self.give_way(now + requests.priority, limit);
        }
        if is_wanted && held > 1 && self.gives_none_until.is_none_or(|until| until <= now) {
            self.allow(held - 1, now);
            self.gives_none_until = Some(now + BETWEEN_GIFTS);
        } else if is_wanted && is_urgent && held == 1 && self.requests(now).connection.is_zero() {
            return idle;
        }
        let spare = if is_urgent || self.has_ceiling() { unused.min(held.saturating_sub(1)) } else { 0 };
        self.surplus(idle).max(spare).min(idle)
    }
}
