//! Waits for a message's turn at one relay, and offers the message.

use std::time::Duration;

use postrider_actors::Reason;
use tokio::time::{Instant, timeout_at};

use super::attempt::Candidate;
use super::budget::{Advice, Budget, Decision, Place};
use super::envelope::Limits;
use super::hint::Hint;
use super::judge::{Blame, Refused, Ruling, Step, is_of_the_session};
use super::limit::{BULK_LIMIT, Limit, RELAY_BUSY};
use super::pool::PooledConnection;
use super::relay_order::TRIED_LAST;
use super::send::Smtp;
use super::session::Session;
use super::term::Term;
use crate::channels::mail::Message;
use crate::model::cause::ErrorCause;
use crate::queue::READ_RETRY_DELAY;
use crate::telemetry::metrics;

/// The longest that an attempt waits in line. It waits even at a long stop, because a backlog would otherwise be claimed, rendered
/// and deferred at full speed.
const IN_LINE: Duration = Duration::from_millis(3500);
/// Exim leaves the later messages of a connection for its next queue run, up to 30 minutes away (`smtp_accept_queue_per_connection`).
const MESSAGES_AT_EXIM: u32 = 10;
/// Postfix slows a session down from its tenth error on, and a refusal in a group of commands counts as up to three.
const MOST_REFUSALS: u32 = 3;
/// The wait of a message whose turn did not come.
const WHILE_BUSY: Duration = Duration::from_secs(1);
/// The wait of bulk mail above the day's limit, which is counted by the hour.
const WHILE_CAPPED: Duration = Duration::from_secs(3600);

/// A message at one relay.
pub(super) struct Visit<'a> {
    pub(super) smtp: &'a Smtp,
    pub(super) relay: usize,
    pub(super) budget: &'a Budget,
    pub(super) message: &'a Message,
    pub(super) term: &'a Term<'a>,
    pub(super) mail: Candidate,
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
    Waits(Reason, Option<ErrorCause>, Duration),
    /// The refusal may be a limit or the mail's own. So the mail comes back after this time, and goes to no other relay.
    ComesBack(Reason, Duration),
}

impl Tried {
    /// The wait, if the relay works and is only at a limit.
    pub(super) fn wait_for_turn(&self) -> Option<Duration> {
        match *self {
            Self::Waits(reason, None | Some(ErrorCause::ConfiguredRateLimit), wait) if reason != Reason::Timeout => {
                Some(wait)
            }
            _ => None,
        }
    }

    /// If no relay has taken the message, the result with the least rank is that of the attempt.
    pub(super) fn rank(&self) -> (u8, Duration) {
        match *self {
            Self::Refused(_, Ruling::Unfit) | Self::Accepted | Self::ComesBack(..) => (5, Duration::ZERO),
            // Without a backoff, this relay would be offered the mail as often as another defers it.
            Self::Refused(why, _) if why.step >= Step::Mail => (0, Duration::ZERO),
            // A spare that is down must not put mail into a backoff while it waits for its turn at a relay that works.
            Self::Waits(.., wait) => (if self.wait_for_turn().is_some() { 1 } else { 4 }, wait),
            Self::Refused(why, _) => (if why.wants_mending() { 2 } else { 3 }, Duration::ZERO),
        }
    }
}

/// The end of one turn at the relay.
enum Offered {
    Done(Tried),
    /// The relay has refused a further connection, so the message waits for a kept one.
    NeedsKeptConnection,
    /// The kept connection has ended, or may have carried all that the relay allows in a session.
    NeedsNewConnection,
}

impl Visit<'_> {
    /// Tries the relay, unless bulk mail has reached its limit for a day there.
    pub(super) async fn run(&self) -> Tried {
        let (shared, context) = (&self.budget.shared, self.term.context);
        let mut counted = None;
        if let (true, Some(most), Some(reads)) = (context.facts().is_bulk, self.smtp.bulk_per_day, context.database()) {
            match shared.count_bulk(reads, most).await {
                Ok(Some(hour)) => counted = Some((reads, hour)),
                Ok(None) => return Tried::Waits(Reason::declared(&BULK_LIMIT), None, WHILE_CAPPED),
                Err(reason) => return Tried::Waits(reason, None, READ_RETRY_DELAY),
            }
        }
        let tried = self.wait_and_offer().await;
        let may_have_it = matches!(
            tried,
            Tried::Accepted | Tried::Refused(Refused { cause: Some(ErrorCause::NoReplyAfterData), .. }, _)
        );
        if let Some((reads, hour)) = counted.filter(|_| !may_have_it) {
            shared.uncount_bulk(reads, hour).await;
        }
        tried
    }

    /// Waits until the stated rate allows a message.
    async fn turn(&self, until: Instant) -> Result<(), Tried> {
        let (Some(interval), Some(reads)) = (self.smtp.rate.interval(), self.term.context.database()) else {
            return Ok(());
        };
        match self.budget.shared.turn(reads, interval, self.mail.priority, until).await {
            Ok(false) => {
                Err(Tried::Waits(Reason::declared(&RELAY_BUSY), Some(ErrorCause::ConfiguredRateLimit), WHILE_BUSY))
            }
            Err(reason) if !self.mail.is_urgent() => Err(Tried::Waits(reason, None, READ_RETRY_DELAY)),
            Ok(true) | Err(_) => Ok(()),
        }
    }

    /// The time to wait in line, and for a kept connection to show that it is still there.
    fn a_moment(&self) -> Duration {
        self.share * 3 / 8
    }

    async fn wait_and_offer(&self) -> Tried {
        let budget = self.budget;
        let ticket = budget.admission().ticket(self.mail, self.has_other, Instant::now());
        let mut place = Place { budget, ticket };
        let admit_by = self.term.limit(self.a_moment().min(IN_LINE));
        if let Err(tried) = self.turn(admit_by).await {
            return tried;
        }
        let (mut takes_kept, mut is_first_offer) = (true, true);
        while Instant::now() <= admit_by + self.share {
            let idle = move || if takes_kept { self.smtp.sharing.pool.idle(self.relay) } else { 0 };
            match place.admit(admit_by, idle).await {
                Decision::Go => {}
                Decision::Wait => break,
                Decision::Failed(refused) => return Tried::Refused(refused, Ruling::Elsewhere),
                Decision::NoLogin(refused, rest) => return Tried::Waits(refused.reason, refused.cause, rest),
            }
            let offered = self.offer(&mut place, takes_kept, is_first_offer).await;
            budget.change(|admission, _| admission.leave(&mut place.ticket));
            takes_kept = match offered {
                Offered::Done(tried) => return tried,
                Offered::NeedsKeptConnection => true,
                Offered::NeedsNewConnection => false,
            };
            is_first_offer &= takes_kept;
        }
        let mut admission = budget.admission();
        let now = Instant::now();
        let stays_stopped = admission.is_stopped(&self.mail, now + WHILE_BUSY);
        let longest = if stays_stopped { self.term.context.facts().wait_at_limit() } else { WHILE_BUSY };
        let wait = admission.defer(&place.ticket, longest, now);
        Tried::Waits(admission.reason_to_wait(&self.mail, now), None, wait)
    }

    /// Offers the message over a kept connection, or else over a new one.
    async fn offer(&self, place: &mut Place<'_>, takes_kept: bool, is_first_offer: bool) -> Offered {
        let began = Instant::now();
        let mut lent = match self.connection(takes_kept).await {
            Ok(lent) => lent,
            Err(refused) => return self.refused(place, refused),
        };
        place.budget.change(|admission, _| admission.connected(&mut place.ticket, !lent.was_kept()));
        let reply = self.smtp.opener.stages.reply;
        let first_reply = if lent.was_kept() { reply.min(self.a_moment()) } else { reply };
        let limits = Limits { first_reply, reply, begin_by: self.term.limit(self.share) };
        let offered = match self.watched(lent.connection.transact(self.message, limits, self.term)).await {
            Ok(()) => {
                place.budget.admission().accepted(&place.ticket);
                place.budget.refusals().accepted(&self.mail, began);
                self.smtp.relay_order.accepted(self.relay);
                Offered::Done(Tried::Accepted)
            }
            Err(refused) if lent.was_kept() && refused.is_stale => Offered::NeedsNewConnection,
            Err(refused) if is_first_offer && lent.messages > lent.refusals && refused.may_be_sessions_limit() => {
                Offered::NeedsNewConnection
            }
            Err(refused) => {
                lent.refusals += 1;
                self.refused(place, refused)
            }
        };
        if lent.connection.can_go_on() {
            self.keep_or_close(lent, matches!(offered, Offered::NeedsNewConnection)).await;
        }
        offered
    }

    async fn keep_or_close(&self, lent: PooledConnection<Session>, is_replaced: bool) {
        let (sharing, relay) = (&self.smtp.sharing, self.relay);
        let is_worn_out = match &lent.connection {
            Session::Smtp(connection) => {
                lent.refusals >= MOST_REFUSALS
                    || (connection.client.stream.is_exim && lent.messages + 1 >= MESSAGES_AT_EXIM)
            }
            Session::Api(_) => false,
        };
        let is_done = is_replaced
            || is_worn_out
            || self.budget.admission().connections.surplus(sharing.pool.idle(relay), Instant::now()) > 0;
        let unwanted = if is_done { Some(lent.connection) } else { sharing.pool.give_back(relay, lent) };
        if let Some(connection) = unwanted {
            connection.quit().await;
        }
    }

    async fn connection(&self, takes_kept: bool) -> Result<PooledConnection<Session>, Refused> {
        let (Smtp { sharing, opener, relays, .. }, relay) = (self.smtp, self.relay);
        for expired in sharing.pool.shed(relay, 0) {
            expired.quit().await;
        }
        if takes_kept && let Some(kept) = sharing.pool.take(relay) {
            return Ok(kept);
        }
        let connection = Session::open(opener, &relays[relay], self.term.limit(self.share)).await?;
        metrics::count_relay_connection(relay);
        Ok(PooledConnection::fresh(connection))
    }

    fn refused(&self, place: &Place<'_>, mut refused: Refused) -> Offered {
        let blame = place.budget.refusals().refused(&refused, &self.mail, Instant::now());
        // The retries of one mail come in a row by themselves.
        refused.is_common = blame == Blame::Relay || (blame == Blame::Unclear && !self.mail.is_retry);
        let idle = self.smtp.sharing.pool.idle(self.relay);
        let advice = place.budget.change(|admission, now| admission.refused(&place.ticket, refused, idle, now));
        if advice == Advice::StayInLine {
            return Offered::NeedsKeptConnection;
        }
        if blame == Blame::Relay && matches!(refused.hint, None | Some(Hint::RelayFault | Hint::PerhapsNoMailbox)) {
            refused.cause.get_or_insert(ErrorCause::RefusesAll);
        } else if refused.step == Step::Dot && refused.is_final() && refused.hint.is_none() {
            refused.cause.get_or_insert(ErrorCause::ContentRefused);
        }
        let is_broken = !refused.is_unfit() && (refused.step < Step::Mail || is_of_the_session(refused.reason));
        let ruling = refused.ruling(blame);
        // Putting a spare last sends no mail past a filter, so a doubt is enough for that.
        let refuses_all = blame != Blame::Mail && (ruling == Ruling::Elsewhere || self.relay > 0);
        let passes_soon = refused.limit().is_some_and(|limit| limit != Limit::Quota);
        if (is_broken || refuses_all) && !passes_soon && self.smtp.relay_order.failed(self.relay) {
            let (reason, cause) = (refused.reported_reason(), refused.reported_cause().map(ErrorCause::message));
            tracing::warn!(relay = self.relay, %reason, cause, "a mail relay failed; for 30 s the other relays are tried first");
        }
        let wait = self.term.context.facts().wait_at_limit();
        Offered::Done(match (advice, ruling) {
            (Advice::Defer, Ruling::Elsewhere) => {
                let wait = place.budget.admission().defer(&place.ticket, wait, Instant::now());
                Tried::Waits(refused.reported_reason(), None, wait)
            }
            (Advice::Defer, _) => Tried::ComesBack(refused.reported_reason(), wait),
            _ => Tried::Refused(refused, ruling),
        })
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
