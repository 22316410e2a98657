//! Decides which attempt may use a relay next, and passes each result to the parts that learn from it. It reads no clock and does no
//! I/O.

use std::time::Duration;

use postrider_actors::Reason;
use tokio::time::Instant;

use super::connections::Connections;
use super::line::{Line, Ticket, Turn};
use super::logins::Logins;
use super::requests::{ASKED_FOR, OpenRequests, Requests};
use super::throttle::Throttle;
use crate::channels::mail::relays::attempt::{Candidate, Priority};
use crate::channels::mail::relays::hint::Hint;
use crate::channels::mail::relays::judge::{Refused, Step};
use crate::channels::mail::relays::limit::{Limit, RELAY_BUSY};

/// Urgent mail that has waited for this long is held up.
const HELD_UP_AFTER: Duration = Duration::from_secs(1);
/// A 4xx in unknown words counts as a limit when so many bulk mails in a row have got it. Fewer may be to one greylisting domain.
const BULK_IN_A_ROW: usize = 16;
/// The time until a refused urgent mail is back: after a deferral and the next poll, and after the first backoff.
const BACK_SOON: Duration = Duration::from_millis(1500);
const BACK_AFTER_BACKOFF: Duration = Duration::from_secs(10);
/// The time from the end of a deferral until all replicas know that the mail is held up again.
const UNTIL_ASKED_AGAIN: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Decision {
    Go,
    Wait,
    /// The connection that the attempt waited for could not be opened.
    Failed(Refused),
    /// There is no connection, and the next login is due after this time.
    NoLogin(Refused, Duration),
}

/// The next step for an attempt that the relay has refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Advice {
    /// Only a further connection was refused, so the mail waits for one that works.
    StayInLine,
    /// The mail has met a limit. It comes back soon, and this costs no attempt.
    Defer,
    /// The attempt counts.
    Count,
}

/// One replica's knowledge of one relay. Every `idle` counts the kept connections.
#[derive(Default)]
pub(crate) struct Admission {
    line: Line,
    tickets: u64,
    pub(crate) connections: Connections,
    logins: Logins,
    throttle: Option<Throttle>,
    pub(crate) requests: OpenRequests,
    /// The last try to open a connection, if it failed.
    failure: Option<(Instant, Refused)>,
    /// The bulk mails that the relay has put off since it last accepted a mail.
    bulk_put_off: usize,
    last_bulk_put_off: Option<Instant>,
}

impl Admission {
    pub(crate) fn ticket(&mut self, mail: Candidate, has_other: bool, now: Instant) -> Ticket {
        self.tickets += 1;
        Ticket { mail, has_other, number: self.tickets, since: now, turn: None }
    }

    /// Puts the attempt in line until it gets its turn or [leaves](Self::leave).
    pub(crate) fn ask(&mut self, ticket: &mut Ticket, idle: usize, now: Instant) -> Decision {
        self.line.join(ticket);
        let login_wait = self.logins.wait(now).filter(|_| idle == 0);
        if let Some((until, refused)) = login_wait.filter(|_| self.connections.connected == 0) {
            return Decision::NoLogin(refused, until - now);
        }
        if let Some((_, refused)) = self.failure.filter(|(at, _)| *at > ticket.since) {
            return Decision::Failed(refused);
        }
        let mail = ticket.mail;
        let is_held_up = mail.is_urgent() && now - ticket.since >= HELD_UP_AFTER;
        if login_wait.is_some() || self.connections.are_full(is_held_up, now) || self.is_slowed(&mail, now) {
            if is_held_up {
                self.requests.ask_for_priority(now + ASKED_FOR);
            }
            return Decision::Wait;
        }
        // At a relay that is slow to greet, urgent mail cannot wait for the connections to double.
        let opens_its_own = is_held_up && !ticket.has_other && !self.logins.are_refused();
        let gets_connection = idle > 0 || self.connections.may_open_another() || opens_its_own;
        let fits = !mail.priority.is_large() || self.connections.have_room_for_large(now);
        let next = self.line.next(|other| !self.is_slowed(&other.mail, now));
        if !gets_connection || !fits || next.is_none_or(|next| next.number != ticket.number) {
            return Decision::Wait;
        }
        self.line.leave(ticket);
        ticket.turn = Some(self.connections.begin(mail.priority.is_large(), now));
        if let Some(throttle) = self.throttle.as_mut().filter(|throttle| throttle.binds(&mail)) {
            throttle.probe_began(now);
        }
        Decision::Go
    }

    /// Takes the attempt out of the line, or ends its turn.
    pub(crate) fn leave(&mut self, ticket: &mut Ticket) {
        self.line.leave(ticket);
        if let Some(turn) = ticket.turn.take() {
            self.connections.end(turn, ticket.mail.priority.is_large());
        }
    }

    fn throttle_of(&self, mail: &Candidate) -> Option<Throttle> {
        self.throttle.filter(|throttle| throttle.binds(mail))
    }

    /// Whether such mail waits for the next probe at this time, or gives way to urgent mail.
    pub(crate) fn is_stopped(&self, mail: &Candidate, at: Instant) -> bool {
        let gives_way = !mail.is_urgent() && self.requests.gives_way_until > Some(at);
        gives_way || self.throttle_of(mail).is_some_and(|throttle| throttle.stops_until(mail) > at)
    }

    fn is_slowed(&self, mail: &Candidate, now: Instant) -> bool {
        let is_full = self.throttle_of(mail).is_some_and(|throttle| self.connections.in_use() >= throttle.window(now));
        !mail.passes_throttle && (is_full || self.is_stopped(mail, now))
    }

    /// The reason why a mail has not got its turn.
    pub(crate) fn reason_to_wait(&self, mail: &Candidate, now: Instant) -> Reason {
        match self.throttle_of(mail).filter(|_| self.is_slowed(mail, now)) {
            Some(throttle) => throttle.why.reported_reason(),
            None if self.connections.are_full(false, now) || self.is_stopped(mail, now) => {
                Reason::declared(&RELAY_BUSY)
            }
            None => Reason::Timeout,
        }
    }

    pub(crate) fn connected(&mut self, ticket: &mut Ticket, is_new: bool) {
        let Some(turn) = &mut ticket.turn else { return };
        self.connections.connected(turn);
        self.failure = None;
        if is_new {
            self.logins.accepted();
        }
    }

    pub(crate) fn accepted(&mut self, ticket: &Ticket) {
        let Some(turn) = ticket.turn else { return };
        self.connections.accepted_from = self.connections.accepted_from.max(Some(turn.began));
        self.bulk_put_off = 0;
        if let Some(throttle) = &mut self.throttle {
            throttle.accepted(turn.began);
        }
    }

    /// Notes a refusal during the attempt's turn.
    pub(crate) fn refused(&mut self, ticket: &Ticket, why: Refused, idle: usize, now: Instant) -> Advice {
        let Some(turn) = ticket.turn else { return Advice::Count };
        if why.step == Step::Login && why.code().is_some() && why.limit() != Some(Limit::Connections) {
            self.logins.refused(why, now);
            if why.limit().is_some() {
                return Advice::StayInLine;
            }
        }
        if self.may_be_one_too_many(turn, why) {
            if self.connections.was_one_too_many(turn, idle, now) {
                return if turn.is_connected { Advice::Defer } else { Advice::StayInLine };
            }
            if why.limit().is_some() || why.code() == Some(421) {
                self.requests.ask_for_connection(now);
            }
        }
        if why.is_senders_limit() {
            return self.met_limit(&ticket.mail, why, now);
        }
        if !turn.is_connected {
            self.failure = Some((now, why));
        } else if why.is_4xx() && !why.names_mailbox() && why.hint != Some(Hint::Greylisted) {
            return self.put_off(&ticket.mail, why, now);
        } else if let Some(throttle) = &mut self.throttle {
            throttle.probe_bounced();
        }
        Advice::Count
    }

    /// A relay need not say that it has too many connections.
    fn may_be_one_too_many(&self, turn: Turn, why: Refused) -> bool {
        match why.reason {
            _ if why.is_senders_limit() => why.limit() == Some(Limit::Connections),
            _ if turn.is_connected => false,
            Reason::Dns | Reason::Secret | Reason::Protocol => false,
            // A silent relay is down, unless the other connections have worked meanwhile.
            Reason::Timeout => self.connections.accepted_from >= Some(turn.began),
            _ => true,
        }
    }

    /// Urgent mail uses no attempt for its first try or for a probe. In a backoff, it would miss the relay's next share.
    fn met_limit(&mut self, mail: &Candidate, why: Refused, now: Instant) -> Advice {
        let is_probe = self.throttle.is_some_and(|throttle| throttle.keeps_share_for(mail));
        self.slow_down(mail, why, now);
        if !mail.is_urgent() {
            Advice::Defer
        } else if mail.is_first_try || is_probe {
            self.requests.ask_for_priority(now + BACK_SOON);
            Advice::Defer
        } else {
            self.requests.ask_for_priority(now + BACK_AFTER_BACKOFF);
            Advice::Count
        }
    }

    /// Returns the wait of a mail that goes back to the queue for at most `longest`. If the relay's next share is kept for this
    /// mail, it comes back for the next probe, and bulk mail gives way until then.
    pub(crate) fn defer(&mut self, ticket: &Ticket, longest: Duration, now: Instant) -> Duration {
        let mail = &ticket.mail;
        let Some(throttle) = self.throttle.filter(|throttle| throttle.keeps_share_for(mail)) else { return longest };
        // Such a mail goes to the next relay, or is back within the time that `met_limit` has asked for.
        if ticket.has_other || (mail.priority == Priority::Fresh && mail.is_first_try) {
            return longest;
        }
        let wait = longest.min(throttle.stops_until(mail) - now);
        self.requests.ask_for_priority(now + wait + UNTIL_ASKED_AGAIN);
        wait
    }

    /// Notes a 4xx in unknown words. It may be a limit or concern only this mail, so it holds up no urgent mail.
    fn put_off(&mut self, mail: &Candidate, why: Refused, now: Instant) -> Advice {
        let may_be_bulks_doing = self.last_bulk_put_off.is_some_and(|at| now - at < BACK_AFTER_BACKOFF);
        if mail.priority == Priority::Fresh && mail.is_first_try && may_be_bulks_doing {
            self.requests.ask_for_priority(now + BACK_SOON);
            return Advice::Defer;
        }
        // The retries of greylisted mail come in a row by themselves.
        if !mail.is_urgent() && !mail.is_retry {
            self.last_bulk_put_off = Some(now);
            self.bulk_put_off += 1;
            if self.bulk_put_off >= BULK_IN_A_ROW {
                self.slow_down(mail, why, now);
            }
        }
        Advice::Count
    }

    fn slow_down(&mut self, mail: &Candidate, why: Refused, now: Instant) {
        self.throttle = Some(Throttle::after(self.throttle, mail, why, self.connections.in_use(), now));
    }

    pub(crate) fn is_in_use(&self) -> bool {
        self.connections.in_use() > 0 || !self.line.is_empty()
    }

    /// Follows the requests of all replicas. Returns how many of the `idle` connections to close.
    pub(crate) fn hear(&mut self, requests: Requests, idle: usize, now: Instant) -> usize {
        self.requests.give_way(now + requests.priority);
        let held = self.connections.connected + idle;
        let is_wanted = !requests.connection.is_zero();
        if is_wanted && held > 1 && self.requests.grant_connection(now) {
            self.connections.allow(held - 1, now);
        }
        // The last connection is given up only for urgent mail.
        if !requests.priority.is_zero() && (is_wanted || !self.is_in_use()) {
            return idle;
        }
        self.connections.surplus(idle, now).min(idle)
    }
}
