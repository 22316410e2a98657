//! Offers a message to one relay, and repeats the offer while the relay refuses it because of a short-lived limit.

use std::cmp::Reverse;
use std::time::Duration;

use postrider_actors::Reason;
use tokio::time::{Instant, timeout_at};

use super::attempt::Priority;
use super::budget::{Decision, Place};
use super::connection::Connection;
use super::envelope::Limits;
use super::hint::Hint;
use super::judge::{Refused, Ruling, Step, is_of_the_session};
use super::limit::{BULK_LIMIT, Limit, RELAY_BUSY};
use super::pool::PooledConnection;
use super::relay_order::TRIED_LAST;
use super::send::Smtp;
use super::term::Term;
use super::wire::written;
use crate::channels::mail::Message;
use crate::model::cause::Cause;
use crate::queue::UNTIL_READABLE;
use crate::telemetry::metrics;

/// The longest that an attempt waits at a paused relay. It waits even if the pause is longer, because a backlog would
/// otherwise be claimed, rendered and deferred at full speed.
const AT_A_PAUSE: Duration = Duration::from_secs(3);
/// The wait of a message whose turn did not come.
const WHILE_BUSY: Duration = Duration::from_secs(1);
/// The wait of bulk mail above the day's limit, which is counted by the hour.
pub(super) const WHILE_CAPPED: Duration = Duration::from_secs(3600);

/// A message at one relay.
pub(super) struct Visit<'a> {
    pub(super) smtp: &'a Smtp,
    pub(super) relay: usize,
    pub(super) message: &'a Message,
    pub(super) term: &'a Term<'a>,
    pub(super) priority: Priority,
    /// A hash of the address.
    pub(super) recipient: u64,
    /// The time for a new connection, and that for the envelope.
    pub(super) share: Duration,
    /// A later relay is likely to accept the message now.
    pub(super) has_other: bool,
}

#[derive(Clone, Copy)]
pub(super) enum Tried {
    Accepted,
    Refused(Refused, Ruling),
    /// The relay is at a limit or was not asked. It may accept the message after this time.
    Waits(Reason, Option<Cause>, Duration),
}

impl Tried {
    /// Whether the relay works, and has only put the message off.
    pub(super) fn has_reached(&self) -> bool {
        matches!(self, Self::Waits(_, None, _))
            || matches!(self, Self::Refused(why, _) if why.step >= Step::Mail && !why.is_final())
    }
}

impl Visit<'_> {
    /// Tries the relay, unless bulk mail has reached its limit for a day there.
    pub(super) async fn run(&self) -> Tried {
        let (shared, context) = (&self.smtp.sharing.shared[self.relay], self.term.context);
        let mut counted = None;
        if let (true, Some(most), Some(reads)) = (context.facts().is_bulk, self.smtp.bulk_per_day, context.database()) {
            match shared.count_bulk(reads, most).await {
                Ok(Some(hour)) => counted = Some((reads, hour)),
                Ok(None) => return Tried::Waits(Reason::declared(&BULK_LIMIT), None, WHILE_CAPPED),
                Err(reason) => return Tried::Waits(reason, None, UNTIL_READABLE),
            }
        }
        let tried = self.wait_and_offer().await;
        let may_have_it =
            matches!(tried, Tried::Accepted | Tried::Refused(Refused { cause: Some(Cause::Unanswered), .. }, _));
        if let Some((reads, hour)) = counted.filter(|_| !may_have_it) {
            shared.uncount_bulk(reads, hour).await;
        }
        tried
    }

    /// Waits until the stated rate allows a message.
    async fn turn(&self, until: Instant) -> Result<(), Tried> {
        let (Some(per_second), Some(reads)) = (self.smtp.per_second, self.term.context.database()) else {
            return Ok(());
        };
        match self.smtp.sharing.shared[self.relay].turn(reads, per_second, self.priority, until).await {
            Ok(false) => Err(Tried::Waits(Reason::declared(&RELAY_BUSY), None, WHILE_BUSY)),
            Err(reason) if !self.priority.is_urgent() => Err(Tried::Waits(reason, None, UNTIL_READABLE)),
            Ok(true) | Err(_) => Ok(()),
        }
    }

    /// The time to wait in line, and for a kept connection to show that it is still there.
    fn a_moment(&self) -> Duration {
        self.share * 3 / 8
    }

    async fn wait_and_offer(&self) -> Tried {
        let (budget, facts, now) = (&self.smtp.sharing.budgets[self.relay], self.term.context.facts(), Instant::now());
        let ticket =
            budget.admission().ticket(self.priority, self.recipient, facts.is_last_chance(), self.has_other, now);
        let (mut place, admit_by) = (Place { budget, ticket }, self.term.limit(self.a_moment()));
        let age = facts.age.filter(|_| self.priority == Priority::Recent);
        place.ticket.recorded = age.and_then(|age| now.checked_sub(age)).map(Reverse);
        let at_a_pause = if self.has_other { now } else { now + AT_A_PAUSE };
        // `met` is the last limit that the message has met.
        let (mut met, mut takes_kept, mut needs_turn) = (None::<Refused>, true, true);
        loop {
            if needs_turn && let Err(tried) = self.turn(admit_by).await {
                return met.map_or(tried, |met| self.given_up(met, true));
            }
            let idle = move || if takes_kept { self.smtp.sharing.pool.idle(self.relay) } else { 0 };
            match (place.admit(admit_by, at_a_pause, idle).await, met) {
                (Decision::Go, _) => {}
                (Decision::Failed(refused), _) => return Tried::Refused(refused, Ruling::Elsewhere),
                (Decision::NoLogin(refused, rest), _) => return Tried::Waits(refused.reason, refused.cause, rest),
                (Decision::Wait(_), Some(met)) => return self.given_up(met, true),
                (Decision::Wait(_), None) => {
                    let (admission, now) = (budget.admission(), Instant::now());
                    let wait =
                        admission.paused(self.priority, now + WHILE_BUSY).map_or(WHILE_BUSY, |_| facts.wait_at_limit());
                    return Tried::Waits(admission.limit(now).unwrap_or(Reason::Timeout), None, wait);
                }
            }
            let offered = self.offer(&mut place, takes_kept).await;
            budget.change(|admission, _| admission.leave(&mut place.ticket));
            match offered {
                Ok(tried) => return tried,
                Err(None) => (takes_kept, needs_turn) = (false, false),
                Err(Some(refused)) if Instant::now() > admit_by + self.share => return self.given_up(refused, true),
                Err(Some(refused)) => {
                    (takes_kept, needs_turn) = (true, refused.step >= Step::Mail);
                    met = Some(refused).filter(|_| needs_turn || refused.limit().is_some());
                }
            }
        }
    }

    /// A limit by its name costs no attempt, unless the mail would then come back to a crowded line again and again.
    fn given_up(&self, refused: Refused, was_in_line: bool) -> Tried {
        if refused.limit().is_some() && (was_in_line || self.priority == Priority::Fresh) {
            return Tried::Waits(refused.reason, None, self.term.context.facts().wait_at_limit());
        }
        Tried::Refused(refused, Ruling::Elsewhere)
    }

    /// Offers the message once, over a kept connection or else a new one. An error asks for another offer: after this refusal,
    /// or else over a new connection, because the kept one had ended.
    async fn offer(&self, place: &mut Place<'_>, takes_kept: bool) -> Result<Tried, Option<Refused>> {
        let (Smtp { sharing, relay_order, opener, .. }, relay, began) = (self.smtp, self.relay, Instant::now());
        let mut lent = match self.connection(takes_kept).await {
            Ok(lent) => lent,
            Err(refused) => return self.refused(place, refused, false),
        };
        place.budget.change(|admission, _| admission.connected(&mut place.ticket, !lent.was_kept()));
        let reply = opener.stages.reply;
        let first_reply = if lent.was_kept() { reply.min(self.a_moment()) } else { reply };
        let limits = || Limits { first_reply, reply, begin_by: self.term.limit(self.share) };
        let tried = match self.watched(lent.connection.transact(self.message, limits(), self.term)).await {
            Ok(()) => {
                place.budget.admission().accepted(&place.ticket, Instant::now());
                relay_order.accepted(relay, written(self.message.to()).to_string(), began);
                Ok(Tried::Accepted)
            }
            Err(refused) if lent.was_kept() && refused.is_stale => Err(None),
            Err(refused) => {
                let mut is_of_all = refused.may_be_of_all() && relay_order.refused(relay, &refused, self.recipient);
                // A list may have many dead addresses in a row.
                if is_of_all
                    && refused.step == Step::Rcpt
                    && lent.connection.can_go_on()
                    && lent
                        .connection
                        .accepts_another(&written(self.message.from()), relay_order.welcome(relay), limits())
                        .await
                {
                    is_of_all = false;
                    relay_order.passed(relay, Step::Rcpt, Instant::now());
                }
                self.refused(place, refused, is_of_all)
            }
        };
        if lent.connection.can_go_on() {
            let is_surplus = place.budget.admission().surplus(sharing.pool.idle(relay)) > 0;
            match if is_surplus { Some(lent.connection) } else { sharing.pool.give_back(relay, lent) } {
                Some(done) if !is_surplus && place.budget.admission().has_ceiling() => {
                    sharing.closing[relay].begin(done)
                }
                Some(done) => done.quit().await,
                None => {}
            }
        }
        tried
    }

    async fn connection(&self, takes_kept: bool) -> Result<PooledConnection<Connection>, Refused> {
        let (Smtp { sharing, opener, relays, .. }, relay) = (self.smtp, self.relay);
        if takes_kept {
            let taken = sharing.pool.take(relay);
            for connection in taken.expired {
                connection.quit().await;
            }
            if let Some(kept) = taken.usable {
                return Ok(kept);
            }
        }
        let _ = timeout_at(self.term.limit(self.a_moment()), sharing.closing[relay].one_has_ended()).await;
        let connection = opener.open(&relays[relay], self.term.limit(self.share)).await?;
        metrics::count_relay_connection(relay);
        Ok(PooledConnection::fresh(connection))
    }

    fn refused(&self, place: &mut Place<'_>, mut refused: Refused, is_of_all: bool) -> Result<Tried, Option<Refused>> {
        let (Smtp { sharing, relay_order, .. }, relay) = (self.smtp, self.relay);
        refused.cause = refused.cause.or((is_of_all && refused.limit().is_none()).then_some(Cause::RefusesAll));
        let idle = sharing.pool.idle(relay);
        let stays =
            place.budget.change(|admission, now| admission.refused(&mut place.ticket, refused, is_of_all, idle, now));
        // Bulk mail may be refused as spam, and a limit that passes soon is no failure.
        let refuses_all = is_of_all && (self.priority.is_urgent() || refused.step == Step::Mail);
        let is_broken = !stays && (refused.step < Step::Mail || is_of_the_session(refused.reason));
        let has_failed = match refused.limit() {
            Some(limit) => matches!(limit, Limit::Logins | Limit::Quota) && (refuses_all || refused.step < Step::Mail),
            None => refuses_all || (is_broken && refused.hint != Some(Hint::Unfit)),
        };
        if has_failed && relay_order.failed(relay) {
            let (reason, cause) = (refused.reason, refused.cause.map(Cause::words));
            tracing::warn!(relay, %reason, cause, "a mail relay failed; for 30 s the other relays are tried first");
        }
        match refused.ruling(is_of_all) {
            _ if stays => Err(Some(refused)),
            Ruling::Elsewhere => Ok(self.given_up(refused, false)),
            ruling => Ok(Tried::Refused(refused, ruling)),
        }
    }

    /// Lets other messages try the relay last while it takes longer than usual for this one.
    async fn watched<T>(&self, transacting: impl Future<Output = T>) -> T {
        let mut transacting = std::pin::pin!(transacting);
        let mut until = Instant::now() + self.term.setting;
        loop {
            if let Ok(end) = timeout_at(until, &mut transacting).await {
                return end;
            }
            if self.smtp.relay_order.failed(self.relay) {
                tracing::info!(relay = self.relay, "a mail relay is slow to take a message, so it is tried last");
            }
            until = Instant::now() + TRIED_LAST / 2;
        }
    }
}
