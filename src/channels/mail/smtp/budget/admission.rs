//! Decides which attempt may use a relay next. This module reads no clock and does no I/O.
//!
//! Only one attempt opens the first connection. If that fails, the attempts that waited for the connection fail too. Once a
//! connection works, the number of connections can keep doubling. If the relay refuses a new connection while others work, messages
//! queue for the working connections. Repeated failed logins could lock the account, so the pause between logins grows while the
//! relay refuses them.
//!
//! A refusal that looks like a limit may concern only one recipient. So such a refusal stops only bulk mail, unless the relay named
//! the limit before it knew the recipient. The refused message is offered again, and the relay's answer proves or refutes the
//! limit.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use postrider_actors::Reason;
use tokio::time::Instant;

use super::pacer::Pacer;
use crate::channels::mail::smtp::attempt::Priority;
use crate::channels::mail::smtp::judge::{Refused, Ruling, Step};
use crate::channels::mail::smtp::limit::{Limit, RELAY_BUSY};

/// How long a relay's limit of connections is believed, and a quota that many have met.
const LIMITED_FOR: Duration = Duration::from_secs(60);
/// The time from a refused connection to the try for one more.
const UNTIL_ONE_MORE: Duration = Duration::from_secs(10);
/// That time if the last try has not failed, or if urgent mail is held up.
const UNTIL_ONE_MORE_SOON: Duration = Duration::from_secs(2);
/// The pause after the second refused login in a row. It doubles with each further one. The first may be an expired token.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
const LONGEST_PAUSE: Duration = Duration::from_secs(120);
/// So many urgent messages in line are held up. No more refused ones of a priority stay in line, so that slots remain free.
const BACKLOG: usize = 8;
/// The most refused bulk mails in line. That channel has four slots.
const REFUSED_BULK: usize = 2;
/// The time until a refused message is offered again. It doubles with each refusal.
const FIRST_REST: Duration = Duration::from_millis(150);
/// How long bulk mail leaves a quota to a new mail, and how long no refusal is believed after one has misled.
const A_WHILE: Duration = Duration::from_secs(10);
/// Urgent mail that has waited for this long is held up.
const HELD_UP_AFTER: Duration = Duration::from_secs(1);
/// How long a request to the other replicas stands. They look more than once in this time.
const ASKED_FOR: Duration = Duration::from_millis(600);
/// A replica gives up one connection in this time, so that one request does not cost it several.
const BETWEEN_GIFTS: Duration = Duration::from_secs(2);

type Rank = (Priority, Option<Reverse<Instant>>, u64);

/// An attempt's place in line.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ticket {
    pub(crate) priority: Priority,
    number: u64,
    /// Of recent mail the youngest goes first, because a reset may have waited for a slot behind a batch.
    pub(crate) recorded: Option<Reverse<Instant>>,
    pub(super) since: Instant,
    /// The start of the turn, and whether the attempt has a connection. `None` while it has no turn.
    turn: Option<(Instant, bool)>,
    /// A hash of the address.
    recipient: u64,
    /// It is tried once, whatever has been learned.
    insists: bool,
    /// Another relay is likely to accept it now.
    has_other: bool,
    refusals: u32,
    /// The last refusal, and the time of the next offer.
    refused_at: Instant,
    pub(crate) rests_until: Instant,
    /// This message began a stop, so no later one takes its next turn.
    keeps_turn: bool,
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
pub(crate) enum Decision {
    Go,
    /// Ask again after the next change, and at this time at the latest.
    Wait(Option<Instant>),
    /// The connection that the attempt waited for could not be opened.
    Failed(Refused),
    /// There is no connection, and logins pause for this time.
    NoLogin(Refused, Duration),
}

/// One replica's knowledge of one relay. Every `idle` counts the kept connections.
#[derive(Default)]
pub(crate) struct Admission {
    /// The attempts that wait, the next one first, each with the time at which it last joined.
    line: BTreeMap<Rank, (Ticket, Instant)>,
    tickets: u64,
    opening: usize,
    connected: usize,
    /// The attempts among both that send a large mail.
    large: usize,
    ceiling: Option<Ceiling>,
    pacer: Pacer,
    /// The last refusal that counted as a limit.
    last_limit: Option<(Step, Reason)>,
    /// The start of the last message that was accepted.
    accepted_from: Option<Instant>,
    /// The refusals of all mail since the last accepted message.
    in_a_row: usize,
    doubts_until: Option<Instant>,
    /// So many have met a quota that a few accepted messages do not refute it.
    quota_until: Option<Instant>,
    /// The last try to open a connection, if it failed.
    failure: Option<(Instant, Refused)>,
    refused_logins: u32,
    no_login_until: Option<(Instant, Refused)>,
    only_urgent_until: Option<Instant>,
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
    /// The relay has accepted a message since then, so the next try need not wait.
    is_rising: bool,
}

impl Admission {
    pub(crate) fn ticket(
        &mut self,
        priority: Priority,
        recipient: u64,
        insists: bool,
        has_other: bool,
        now: Instant,
    ) -> Ticket {
        self.tickets += 1;
        Ticket {
            priority,
            number: self.tickets,
            recorded: None,
            since: now,
            recipient,
            turn: None,
            insists: insists || priority == Priority::Fresh,
            has_other,
            refusals: 0,
            refused_at: now,
            rests_until: now,
            keeps_turn: false,
        }
    }

    fn waiting(&self) -> impl Iterator<Item = &Ticket> {
        self.line.values().map(|(ticket, _)| ticket)
    }

    fn urgent(&self) -> impl Iterator<Item = &Ticket> {
        self.waiting().take_while(|ticket| ticket.priority.is_urgent())
    }

    /// The attempt whose turn is next. An earlier urgent message to the same recipient takes the place of a later one.
    fn first(&self, now: Instant) -> Option<&Ticket> {
        let is_ready = |ticket: &&Ticket| ticket.keeps_turn || self.held_until(ticket, now) <= now;
        let hers = |recipient| self.urgent().filter(move |one| one.recipient == recipient).min_by_key(|one| one.number);
        self.waiting().filter(is_ready).map(|least| hers(least.recipient).unwrap_or(least)).find(is_ready)
    }

    /// The end of the message's own rest, and of the pause and the rate that bind it.
    fn held_until(&self, ticket: &Ticket, now: Instant) -> Instant {
        let paced = self.pacer.next(ticket.priority.is_urgent(), now).filter(|_| ticket.priority != Priority::Fresh);
        let learned = paced.max(self.paused(ticket.priority, now)).filter(|_| !ticket.insists);
        ticket.rests_until.max(learned.unwrap_or(now))
    }

    /// Puts the attempt in line until it [leaves](Self::leave). After [`Decision::Go`], it counts as opening a connection.
    pub(crate) fn ask(&mut self, ticket: &mut Ticket, idle: usize, now: Instant) -> Decision {
        let (_, joined) = *self.line.entry((ticket.priority, ticket.recorded, ticket.number)).or_insert((*ticket, now));
        self.ceiling.take_if(|ceiling| now - ceiling.found_at >= LIMITED_FOR);
        let no_login = self.no_login_until.filter(|(until, _)| *until > now && idle == 0);
        if let Some((until, refused)) = no_login.filter(|_| self.connected == 0) {
            return Decision::NoLogin(refused, until - now);
        }
        if let Some((_, refused)) = self.failure.filter(|(at, _)| *at > joined) {
            return Decision::Failed(refused);
        }
        let is_urgent = ticket.priority.is_urgent();
        let is_overdue = is_urgent && now - ticket.since >= HELD_UP_AFTER;
        // Recent mail is 2 to 15 s old, so it has waited before this attempt. Older mail may be a batch.
        let is_held_up = is_overdue || ticket.recorded.is_some() || (is_urgent && self.urgent().count() >= BACKLOG);
        let (held, one_more) = (self.held_until(ticket, now), self.one_more_at(is_held_up));
        if held > now {
            self.pacer.is_needed(now);
        }
        if let Some(at) = one_more.max(Some(held)).max(no_login.map(|(until, _)| until)).filter(|at| *at > now) {
            if is_held_up && ticket.rests_until <= now {
                self.wants_priority_until = self.wants_priority_until.max(Some(now + ASKED_FOR));
            }
            return Decision::Wait(Some(at.min(now + ASKED_FOR / 2)));
        }
        // Large mails leave a connection to resets.
        let is_large = ticket.priority.is_large();
        let takes_the_last =
            is_large && self.large > 0 && self.ceiling.is_some_and(|ceiling| self.large + 1 >= ceiling.most);
        // At a relay that is slow to greet, urgent mail cannot wait for the connections to double.
        let opens_its_own = is_overdue && !ticket.has_other && self.refused_logins == 0;
        // Until a message is accepted, the relay may still refuse those that come at once.
        let may_open = if self.accepted_from.is_some() { self.connected } else { self.connected / 2 };
        let must_share = idle == 0 && self.opening >= may_open.max(1) && !opens_its_own;
        if takes_the_last || must_share || self.first(now).is_none_or(|first| first.number != ticket.number) {
            return Decision::Wait(Some(ticket.since + HELD_UP_AFTER).filter(|at| *at > now));
        }
        if let Some(ceiling) = self.ceiling.as_mut().filter(|_| one_more.is_some()) {
            (ceiling.most, ceiling.raised_at, ceiling.is_rising) = (ceiling.most + 1, Some(now), false);
        }
        self.leave(ticket);
        (self.opening, self.large, ticket.turn) =
            (self.opening + 1, self.large + usize::from(is_large), Some((now, false)));
        self.pacer.begin(is_urgent, now);
        Decision::Go
    }

    /// Takes the attempt out of the line, or ends its turn.
    pub(crate) fn leave(&mut self, ticket: &mut Ticket) {
        self.line.remove(&(ticket.priority, ticket.recorded, ticket.number));
        if let Some((_, was_connected)) = ticket.turn.take() {
            self.large -= usize::from(ticket.priority.is_large());
            *(if was_connected { &mut self.connected } else { &mut self.opening }) -= 1;
        }
    }

    /// When to try for another connection, if all that the relay allows are in use.
    fn one_more_at(&self, is_held_up: bool) -> Option<Instant> {
        let ceiling = self.ceiling.filter(|ceiling| self.opening + self.connected >= ceiling.most)?;
        let wait = if is_held_up || ceiling.raised_at.is_some() { UNTIL_ONE_MORE_SOON } else { UNTIL_ONE_MORE };
        Some(ceiling.raised_at.unwrap_or(ceiling.found_at) + if ceiling.is_rising { Duration::ZERO } else { wait })
    }

    /// Until when no such mail may begin.
    pub(crate) fn paused(&self, priority: Priority, now: Instant) -> Option<Instant> {
        let is_urgent = priority.is_urgent();
        let stopped = self.pacer.stop(is_urgent).map(|stop| stop.until(is_urgent));
        stopped.max(self.only_urgent_until.filter(|_| !is_urgent)).filter(|until| *until > now)
    }

    /// The limit that keeps mail waiting. `None` if the relay is only slow.
    pub(crate) fn limit(&self, now: Instant) -> Option<Reason> {
        let is_busy = self.has_ceiling() || self.pacer.next(false, now).is_some() || self.only_urgent_until > Some(now);
        self.pacer.stop(false).map(|stop| stop.why.reason).or(is_busy.then(|| Reason::declared(&RELAY_BUSY)))
    }

    pub(crate) fn connected(&mut self, ticket: &mut Ticket, is_new: bool) {
        (self.opening, self.connected, self.failure) = (self.opening - 1, self.connected + 1, None);
        ticket.turn = ticket.turn.map(|(began, _)| (began, true));
        self.refused_logins = if is_new { 0 } else { self.refused_logins };
    }

    pub(crate) fn accepted(&mut self, ticket: &Ticket, now: Instant) {
        let Some((began, _)) = ticket.turn else { return };
        (self.accepted_from, self.in_a_row) = (self.accepted_from.max(Some(began)), 0);
        self.pacer.accepted(began, ticket.refusals > 0, now);
        self.ceiling.iter_mut().for_each(|ceiling| ceiling.is_rising |= ceiling.raised_at == Some(began));
    }

    /// Notes a refusal during the attempt's turn. Returns whether the message stays in line, to be offered again.
    pub(crate) fn refused(
        &mut self,
        ticket: &mut Ticket,
        why: Refused,
        is_of_all: bool,
        idle: usize,
        now: Instant,
    ) -> bool {
        let (began, is_connected) = ticket.turn.unwrap_or((now, false));
        self.pacer.reached(why.step, began);
        if why.step == Step::Login && why.code().is_some() && why.limit() != Some(Limit::Connections) {
            self.refused_login(why, now);
            if why.limit().is_some() {
                return true;
            }
        }
        if why.limit().is_none() && !is_connected {
            // The relay may not say that it has too many connections. If it is silent, the others must have worked meanwhile.
            let may_be_too_many = !matches!(why.reason, Reason::Dns | Reason::Secret | Reason::Protocol);
            let is_down = why.reason == Reason::Timeout && self.accepted_from < Some(began);
            if may_be_too_many && !is_down && self.was_one_too_many(false, idle, now) {
                return true;
            }
            if why.code() == Some(421) {
                self.want_connection(now);
            }
            self.failure = Some((now, why));
            return false;
        }
        let may_be_a_limit = why.limit().is_some() || why.code().is_some_and(|code| code < 500);
        may_be_a_limit
            && why.ruling(is_of_all) == Ruling::Elsewhere
            && self.believes(ticket, why, is_of_all, now)
            && self.met_limit(ticket, why, idle, now)
    }

    /// Whether the refusal is likely to be a limit for all mail.
    fn believes(&mut self, ticket: &Ticket, why: Refused, is_of_all: bool, now: Instant) -> bool {
        self.in_a_row += usize::from(is_of_all);
        if self.in_a_row >= BACKLOG {
            (self.doubts_until, self.quota_until) =
                (None, (why.limit() == Some(Limit::Quota)).then(|| now + LIMITED_FOR));
        }
        let is_in_force = self.has_ceiling()
            || self.pacer.next(false, now).is_some()
            || (self.quota_until > Some(now) && why.step != Step::Rcpt);
        if why.is_limit_for_all() || (is_in_force && self.last_limit == Some((why.step, why.reason))) {
            return true;
        }
        if ticket.refusals > 0 && self.accepted_from > Some(ticket.refused_at) {
            // Other mail passes, and this one does not.
            self.doubts_until = Some(now + A_WHILE);
        }
        (ticket.refusals > 0 || is_of_all || (why.limit().is_some() && why.step != Step::Rcpt))
            && self.doubts_until < Some(now)
    }

    fn met_limit(&mut self, ticket: &mut Ticket, why: Refused, idle: usize, now: Instant) -> bool {
        self.last_limit = Some((why.step, why.reason));
        let (limit, is_urgent) = (why.limit().unwrap_or(Limit::Rate), ticket.priority.is_urgent());
        // Some relays count connections only while they carry a message, such as Exchange.
        let is_open = why.step >= Step::Mail;
        let is_one_too_many =
            limit == Limit::Connections && self.was_one_too_many(is_open, if is_open { 0 } else { idle }, now);
        if is_one_too_many && why.is_limit_for_all() {
            return true;
        }
        let is_spent = limit == Limit::Quota && ticket.refusals > 0;
        let rest =
            if is_spent { A_WHILE } else { FIRST_REST * (1 << (ticket.refusals + u32::from(!is_urgent)).min(8)) };
        ticket.keeps_turn = ticket.refusals == 0 && !is_one_too_many && self.pacer.stop(false).is_none();
        (ticket.refusals, ticket.refused_at, ticket.rests_until) = (ticket.refusals + 1, now, now + rest);
        if !is_one_too_many {
            self.pacer.refused(why, is_urgent, now);
            if is_urgent && ticket.refusals <= 2 {
                // Other mail has met the quota before this one, so it is hardly one recipient's.
                let is_scarce = limit == Limit::Quota && ticket.insists && !ticket.keeps_turn;
                let until = Some(now + if is_scarce { A_WHILE } else { ASKED_FOR / 2 });
                self.only_urgent_until = self.only_urgent_until.max(until);
                self.wants_priority_until = self.wants_priority_until.max(until);
            }
            if limit == Limit::Connections && why.step != Step::Rcpt {
                self.allow(1, now);
                self.want_connection(now);
            }
        }
        ticket.insists = false;
        let others = self.waiting().filter(|one| one.priority == ticket.priority && one.refusals > 0).count();
        others < if is_urgent { BACKLOG } else { REFUSED_BULK }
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
        self.ceiling = Some(Ceiling { most: most.max(1), found_at: now, raised_at: None, is_rising: false });
    }

    fn want_connection(&mut self, now: Instant) {
        // This replica hears its own request too.
        (self.wants_connection_until, self.gives_none_until) = (Some(now + ASKED_FOR), Some(now + ASKED_FOR * 2));
    }

    fn refused_login(&mut self, refused: Refused, now: Instant) {
        // Logins that were under way together count once.
        if self.no_login_until.is_some_and(|(until, _)| until > now) {
            return;
        }
        let least = if refused.limit().is_some() { 2 } else { 1 };
        self.refused_logins = self.refused_logins.saturating_add(1).max(least);
        // A 4xx that names no limit locks no account, and must not outlast a code.
        let doublings = if refused.code() < Some(500) && refused.limit().is_none() { 1 } else { 8 };
        let pause = self.refused_logins.checked_sub(2).map(|more| FIRST_PAUSE * (1 << more.min(doublings)));
        self.no_login_until = pause.map(|pause| (now + pause.min(LONGEST_PAUSE), refused));
    }

    pub(crate) fn has_ceiling(&self) -> bool {
        self.ceiling.is_some()
    }

    /// The number of connections that must be closed.
    pub(crate) fn surplus(&self, idle: usize) -> usize {
        self.ceiling.map_or(0, |ceiling| (self.connected + idle).saturating_sub(ceiling.most))
    }

    pub(crate) fn is_in_use(&self) -> bool {
        self.opening + self.connected + self.line.len() > 0
    }

    pub(crate) fn requests(&self, now: Instant) -> Requests {
        let left = |until: Option<Instant>| until.map_or(Duration::ZERO, |until| until - now);
        Requests { priority: left(self.wants_priority_until), connection: left(self.wants_connection_until) }
    }

    /// Follows the requests of all replicas. Returns how many of the `idle` connections to close; `unused` of them have
    /// been idle for a while. The last connection is given up only for urgent mail.
    pub(crate) fn hear(&mut self, requests: Requests, idle: usize, unused: usize, now: Instant) -> usize {
        let (is_urgent, is_wanted) = (!requests.priority.is_zero(), !requests.connection.is_zero());
        let held = self.connected + idle;
        if is_urgent {
            self.only_urgent_until = self.only_urgent_until.max(Some(now + requests.priority));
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
