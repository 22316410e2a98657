//! Waits for a message's turn at one relay, and offers the message.

use std::sync::Arc;
use std::time::Duration;

use postrider_actors::Reason;
use tokio::time::{Instant, timeout_at};

use super::budget::{AdmissionDecision, RefusalAction, RelayBudget, TicketGuard};
use super::deadline::AttemptDeadline;
use super::hint::RefusalHint;
use super::judge::{Blame, RefusalVerdict, RelaySendError, SmtpStep, is_session_failure};
use super::limit::RelayLimit;
use super::line::Position;
use super::pool::PooledConnection;
use super::relay_order::DEMOTION_PERIOD;
use super::send::Smtp;
use super::session::RelaySession;
use super::sharing::ConnectionLine;
use super::smtp::connection::SmtpConnection;
use super::smtp::envelope::{Envelope, EnvelopeTimeouts};
use super::timing::MailProfile;
use crate::channels::mail::Message;
use crate::model::cause::ErrorCause;
use crate::model::error_kinds::{BULK_LIMIT, RELAY_BUSY};
use crate::model::receipt::ProviderMessageId;
use crate::outbound::set_receipt;
use crate::queue::{MEDIUM_BODY_BYTES, READ_RETRY_DELAY};
use crate::telemetry::metrics::{self, RelayList};

/// The longest that an attempt waits for admission. It waits even at a long stop, because a backlog would otherwise be
/// claimed, rendered and deferred at full speed.
const MAX_ADMISSION_WAIT: Duration = Duration::from_millis(3500);
/// Exim leaves the later messages of a connection for its next queue run, up to 30 minutes away
/// (`smtp_accept_queue_per_connection`).
const MAX_MESSAGES_PER_EXIM_SESSION: u32 = 10;
/// Postfix slows a session down from its tenth error on, and a refusal in a group of commands counts as up to three.
/// fail2ban also bans a client for such errors.
const MAX_REFUSALS_PER_SESSION: u32 = 3;
/// The wait of a message whose turn did not come.
const BUSY_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The wait of bulk mail above the day's limit, which is counted by the hour.
const BULK_LIMIT_RETRY_DELAY: Duration = Duration::from_secs(3600);

type Pooled = PooledConnection<RelaySession>;

/// A message at one relay.
pub(super) struct RelayAttempt<'a> {
    pub(super) smtp: &'a Smtp,
    pub(super) relay: usize,
    pub(super) budget: &'a RelayBudget,
    pub(super) message: &'a Message,
    pub(super) deadline: &'a AttemptDeadline<'a>,
    pub(super) mail: MailProfile,
    /// The time for a new connection, and that for the envelope.
    pub(super) time_budget: Duration,
    /// A later relay is likely to accept the message now.
    pub(super) has_fallback: bool,
}

#[derive(Clone, Copy)]
pub(super) enum RelayOutcome {
    Accepted,
    Refused(RelaySendError, RefusalVerdict),
    /// The relay is at a limit or was not asked. It may accept the message after this time.
    Deferred(Reason, Option<ErrorCause>, Duration),
    /// The relay was not asked, because a login has failed with this error. The next may begin after this time.
    LoginPaused(RelaySendError, Duration),
    /// The refusal may be a limit or the mail's own. So the mail comes back after this time, and goes to no other
    /// relay.
    DeferredWithoutFailover(Reason, Duration),
}

impl RelayOutcome {
    /// The wait, if the relay works and is only at a limit.
    pub(super) fn throttled_delay(&self) -> Option<Duration> {
        match *self {
            Self::Deferred(reason, None | Some(ErrorCause::ConfiguredRateLimit), wait) if reason != Reason::Timeout => {
                Some(wait)
            }
            Self::LoginPaused(error, wait) if error.cause.is_none() => Some(wait),
            _ => None,
        }
    }

    /// If no relay has taken the message, the result with the least rank is that of the attempt.
    pub(super) fn rank(&self) -> OutcomeRank {
        match *self {
            Self::Refused(_, RefusalVerdict::UnsupportedMessage)
            | Self::Accepted
            | Self::DeferredWithoutFailover(..) => OutcomeRank::Last,
            Self::Refused(error, _) if error.step >= SmtpStep::Mail => OutcomeRank::RefusedMail,
            Self::Refused(error, _) if error.needs_operator_fix() => OutcomeRank::NeedsOperator,
            Self::Refused(..) => OutcomeRank::NoSession,
            Self::Deferred(.., wait) | Self::LoginPaused(_, wait) => {
                self.throttled_delay().map_or(OutcomeRank::NotAsked(wait), OutcomeRank::Throttled)
            }
        }
    }
}

/// Among outcomes of one rank, the shortest wait comes first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum OutcomeRank {
    /// Without a backoff, this relay would be offered the mail as often as another defers it.
    RefusedMail,
    /// A spare that is down must not put mail into a backoff while it waits for its turn at a relay that works.
    Throttled(Duration),
    NeedsOperator,
    NoSession,
    NotAsked(Duration),
    /// A message fails as unsupported only if it fits no relay.
    Last,
}

/// The terms of one turn at the relay.
#[derive(Clone, Copy)]
struct Offer<'a> {
    uses_pool: bool,
    /// The mail has not needed a new connection yet.
    is_first: bool,
    position: Option<&'a Position<'a, Pooled>>,
}

impl Offer<'_> {
    fn pause_pairs(self) {
        if let Some(position) = self.position {
            position.pause_pairs();
        }
    }
}

/// The end of one turn at the relay.
enum OfferOutcome {
    Done(RelayOutcome),
    /// The relay has refused a further connection, so the message waits for a pooled one.
    NeedsPooledConnection,
    /// The pooled connection has ended, or may have carried all that the relay allows in a session.
    NeedsNewConnection,
    /// The mail led or followed another, and the relay may have refused it only for that.
    FailedInPair,
}

impl RelayAttempt<'_> {
    /// Tries the relay, unless bulk mail has reached its limit for a day there.
    pub(super) async fn run(&self) -> RelayOutcome {
        let shared = &self.budget.shared;
        let context = self.deadline.context;
        let mut reserved = None;
        if context.info().is_bulk
            && let Some(max_per_day) = self.smtp.bulk_per_day
            && let Some(reads) = context.database()
        {
            match shared.reserve_bulk_quota(reads, max_per_day).await {
                Ok(Some(hour)) => reserved = Some((reads, hour)),
                Ok(None) => return RelayOutcome::Deferred(Reason::declared(&BULK_LIMIT), None, BULK_LIMIT_RETRY_DELAY),
                Err(reason) => return RelayOutcome::Deferred(reason, None, READ_RETRY_DELAY),
            }
        }

        let outcome = self.wait_and_offer().await;

        let relay_may_have_mail = matches!(
            outcome,
            RelayOutcome::Accepted
                | RelayOutcome::Refused(RelaySendError { cause: Some(ErrorCause::NoReplyAfterData), .. }, _)
        );
        if !relay_may_have_mail && let Some((reads, hour)) = reserved {
            shared.release_bulk_quota(reads, hour).await;
        }
        outcome
    }

    fn rate_interval(&self) -> Option<Duration> {
        self.smtp.relays[self.relay].rate().interval().or(self.smtp.rate.interval())
    }

    /// Waits until the stated rate allows a message.
    async fn wait_for_rate_limit(&self, until: Instant) -> Result<(), RelayOutcome> {
        let Some(interval) = self.rate_interval() else { return Ok(()) };
        let Some(reads) = self.deadline.context.database() else { return Ok(()) };
        match self.budget.shared.wait_for_turn(reads, interval, self.mail.priority, until).await {
            Ok(false) if !self.budget.shared.is_at_rate(self.mail.priority) => {
                Err(RelayOutcome::Deferred(Reason::Database, None, BUSY_RETRY_DELAY))
            }
            Ok(false) => Err(RelayOutcome::Deferred(
                Reason::declared(&RELAY_BUSY),
                Some(ErrorCause::ConfiguredRateLimit),
                BUSY_RETRY_DELAY,
            )),
            Err(reason) if !self.mail.is_urgent() => Err(RelayOutcome::Deferred(reason, None, READ_RETRY_DELAY)),
            Ok(true) | Err(_) => Ok(()),
        }
    }

    /// The time to wait for admission, and for a pooled connection to show that it is still there.
    fn short_timeout(&self) -> Duration {
        self.time_budget * 3 / 8
    }

    /// `None` if the mail neither leads nor follows. At a stated rate, the saved time would gain nothing.
    fn line(&self) -> Option<Arc<ConnectionLine>> {
        let takes_part = !self.mail.priority.is_bulk() && self.rate_interval().is_none();
        let slots = self.deadline.context.slots_to_exceed().filter(|_| takes_part)?;
        Some(self.smtp.coordinator.line(slots, self.relay))
    }

    /// Returns the connection on which a leader has sent this mail's envelope, if one has.
    async fn wait_in_line(&self, position: Option<&Position<'_, Pooled>>) -> Option<Pooled> {
        position?.wait(&Envelope::of(self.message), self.mail.priority, || self.deadline.context.release_slot()).await
    }

    /// Waits for the mail's turn and offers it. Offers it again if only the connection may have been at fault, and
    /// defers it if no turn comes in time.
    async fn wait_and_offer(&self) -> RelayOutcome {
        let budget = self.budget;
        let ticket = budget.admission().issue_ticket(self.mail, self.has_fallback, Instant::now());
        let mut guard = TicketGuard { budget, ticket };

        // Two mails can form a pair: the leader sends the follower's envelope behind its own content, and then hands
        // its connection over (line.rs).
        let line = self.line();
        let position = line.as_ref().map(|line| line.position(self.deadline.slot_held_until()));
        let mut leaders_connection = self.wait_in_line(position.as_ref()).await;
        let admit_by = self.deadline.step_deadline(self.short_timeout().min(MAX_ADMISSION_WAIT));
        if let Err(outcome) = self.wait_for_rate_limit(admit_by).await {
            return outcome;
        }

        let mut offer = Offer { uses_pool: true, is_first: true, position: position.as_ref() };
        let mut has_failed_in_pair = false;
        while Instant::now() <= admit_by + self.time_budget {
            match self.wait_for_admission(&mut guard, offer, leaders_connection.is_some(), admit_by).await {
                AdmissionDecision::Admit => {}
                AdmissionDecision::Wait => break,
                AdmissionDecision::Failed(error) => return RelayOutcome::Refused(error, RefusalVerdict::TryNextRelay),
                AdmissionDecision::LoginPaused(error, pause) => return RelayOutcome::LoginPaused(error, pause),
            }

            let offered = self.offer_message(&mut guard, offer, leaders_connection.take()).await;
            budget.update_and_notify(|admission, _| admission.release(&mut guard.ticket));
            // The relay has accepted the mail that failed in a pair, so it may not understand pairs.
            if has_failed_in_pair && matches!(offered, OfferOutcome::Done(RelayOutcome::Accepted)) {
                offer.pause_pairs();
            }

            has_failed_in_pair |= matches!(offered, OfferOutcome::FailedInPair);
            offer.uses_pool = match offered {
                OfferOutcome::Done(outcome) => return outcome,
                OfferOutcome::NeedsPooledConnection => true,
                OfferOutcome::NeedsNewConnection | OfferOutcome::FailedInPair => false,
            };
            offer.is_first &= offer.uses_pool;
        }
        self.defer(&guard)
    }

    async fn wait_for_admission(
        &self,
        guard: &mut TicketGuard<'_>,
        offer: Offer<'_>,
        is_follower: bool,
        until: Instant,
    ) -> AdmissionDecision {
        if is_follower {
            self.budget.admission().admit_follower(&mut guard.ticket, Instant::now());
            return AdmissionDecision::Admit;
        }
        let idle = move || if offer.uses_pool { self.smtp.coordinator.pool.idle_count(self.relay) } else { 0 };
        guard.wait_for_admission(until, idle).await
    }

    /// The outcome of a mail whose turn has not come.
    fn defer(&self, guard: &TicketGuard<'_>) -> RelayOutcome {
        let mut admission = self.budget.admission();
        let now = Instant::now();
        let stays_stopped = admission.is_paused(&self.mail, now + BUSY_RETRY_DELAY);
        let max_wait = if stays_stopped { self.deadline.context.info().throttled_delay() } else { BUSY_RETRY_DELAY };
        let wait = admission.defer(&guard.ticket, max_wait, now);
        RelayOutcome::Deferred(admission.reason_to_wait(&self.mail, now), None, wait)
    }

    /// Offers the message over a connection. It prefers the one that the previous message has handed over, then a
    /// pooled one, then a new one.
    async fn offer_message(
        &self,
        guard: &mut TicketGuard<'_>,
        offer: Offer<'_>,
        leaders_connection: Option<Pooled>,
    ) -> OfferOutcome {
        let began = Instant::now();
        let is_follower = leaders_connection.is_some();
        let acquired = match leaders_connection {
            Some(pooled) => Ok(pooled),
            None => self.acquire_connection(offer.uses_pool).await,
        };
        let mut pooled = match acquired {
            Ok(pooled) => pooled,
            Err(error) => return self.handle_refusal(guard, error),
        };
        guard
            .budget
            .update_and_notify(|admission, _| admission.observe_connection(&mut guard.ticket, !pooled.is_reused()));

        // A leader frees its slot, so that another mail is claimed and waits in line to follow.
        let leader = offer.position.filter(|position| offer.is_first && position.may_lead() && self.can_lead(&pooled));
        let mut follower = None;
        let next_commands = |connection: &SmtpConnection| {
            let leader = leader?;
            self.deadline.context.release_slot();
            let (next, commands) = leader.take_follower(|envelope| connection.command_group(envelope))?;
            follower = Some(next);
            Some(commands)
        };

        let timeouts = self.envelope_timeouts(&pooled);
        let connector = &self.smtp.connector;
        let sending = pooled.connection.send_message(connector, self.message, timeouts, self.deadline, next_commands);
        let result = self.demote_relay_if_slow(sending).await;

        let is_leader = follower.is_some();
        let offered = match result {
            Ok(provider_message_id) => self.handle_acceptance(guard, provider_message_id, began),
            Err(error) => self.handle_send_error(guard, offer, &mut pooled, error, is_leader, is_follower),
        };

        // A follower that gets no connection is dropped here, so that it does not wait while the connection closes.
        let is_accepted = matches!(offered, OfferOutcome::Done(RelayOutcome::Accepted));
        let follower = follower.filter(|_| is_accepted);
        if let Some(leader) = leader
            && let Some(follower) = follower
        {
            pooled.messages += 1;
            leader.hand_over(follower, pooled);
        } else if pooled.connection.is_reusable() {
            let is_replaced = matches!(offered, OfferOutcome::NeedsNewConnection | OfferOutcome::FailedInPair);
            self.release_or_close(pooled, is_replaced).await;
        }
        offered
    }

    /// Decides whether an error on an open connection counts as a refusal, or the mail gets another offer.
    fn handle_send_error(
        &self,
        guard: &TicketGuard<'_>,
        offer: Offer<'_>,
        pooled: &mut Pooled,
        error: RelaySendError,
        is_leader: bool,
        is_follower: bool,
    ) -> OfferOutcome {
        if error.reason == Reason::Database {
            return OfferOutcome::Done(RelayOutcome::Deferred(error.reason, None, BUSY_RETRY_DELAY));
        }
        if error.may_be_caused_by_pair(is_leader, is_follower) {
            return OfferOutcome::FailedInPair;
        }

        let was_closed_in_pool = pooled.is_reused() && error.is_stale;
        let has_carried_mail = pooled.messages > pooled.refusals;
        if was_closed_in_pool || (offer.is_first && has_carried_mail && error.is_possible_session_limit()) {
            return OfferOutcome::NeedsNewConnection;
        }

        // The mail is in doubt, so it cannot show by a second offer whether the pair was the cause.
        if is_leader && error.code().is_none() {
            offer.pause_pairs();
        }
        pooled.refusals += 1;
        self.handle_refusal(guard, error)
    }

    fn envelope_timeouts(&self, pooled: &Pooled) -> EnvelopeTimeouts {
        let reply = self.smtp.connector.stage_timeouts.reply;
        let first_reply = if pooled.is_reused() { reply.min(self.short_timeout()) } else { reply };
        EnvelopeTimeouts { first_reply, reply, deadline: self.deadline.step_deadline(self.time_budget) }
    }

    /// Whether mail and connection can take a follower. A mail with files would keep the follower waiting.
    fn can_lead(&self, pooled: &Pooled) -> bool {
        matches!(&pooled.connection, RelaySession::Smtp(connection) if connection.can_lead())
            && self.message.bytes().len() <= MEDIUM_BODY_BYTES as usize
            && self.smtp.coordinator.pool.allows_another(pooled)
            && !is_worn_out(pooled)
            && self.budget.admission().has_spare_capacity(&self.mail, Instant::now())
    }

    fn handle_acceptance(
        &self,
        guard: &TicketGuard<'_>,
        provider_message_id: Option<ProviderMessageId>,
        began: Instant,
    ) -> OfferOutcome {
        set_receipt(self.smtp.relays[self.relay].to_string(), provider_message_id);
        guard.budget.admission().observe_acceptance(&guard.ticket);
        guard.budget.refusals().observe_acceptance(&self.mail, began);
        self.smtp.relay_order.mark_healthy(self.relay);
        OfferOutcome::Done(RelayOutcome::Accepted)
    }

    async fn release_or_close(&self, pooled: Pooled, is_replaced: bool) {
        let coordinator = &self.smtp.coordinator;
        let idle = coordinator.pool.idle_count(self.relay);
        let is_done = is_replaced
            || is_worn_out(&pooled)
            || self.budget.admission().connections.surplus(idle, Instant::now()) > 0;
        let unwanted = if is_done { Some(pooled.connection) } else { coordinator.pool.release(self.relay, pooled) };
        if let Some(connection) = unwanted {
            connection.quit().await;
        }
    }

    async fn acquire_connection(&self, uses_pool: bool) -> Result<Pooled, RelaySendError> {
        let Smtp { coordinator, connector, relays, .. } = self.smtp;
        let relay = self.relay;
        for expired in coordinator.pool.evict(relay, 0) {
            expired.quit().await;
        }
        if uses_pool && let Some(kept) = coordinator.pool.acquire(relay) {
            return Ok(kept);
        }

        let connection =
            RelaySession::open(connector, &relays[relay], self.deadline.step_deadline(self.time_budget)).await?;
        metrics::count_relay_connection(self.smtp.list, relay);
        Ok(PooledConnection::new(connection))
    }

    fn handle_refusal(&self, guard: &TicketGuard<'_>, mut error: RelaySendError) -> OfferOutcome {
        let blame = guard.budget.refusals().observe_refusal(&error, &self.mail, Instant::now());
        // The retries of one mail come in a row by themselves.
        error.affects_other_mail = blame == Blame::Relay || (blame == Blame::Unclear && !self.mail.is_retry);

        let idle = self.smtp.coordinator.pool.idle_count(self.relay);
        let action =
            guard.budget.update_and_notify(|admission, now| admission.observe_refusal(&guard.ticket, error, idle, now));
        if action == RefusalAction::KeepWaiting {
            return OfferOutcome::NeedsPooledConnection;
        }

        error.cause = error.cause.or_else(|| infer_cause(error, blame));
        let may_be_due_to_loans = guard.budget.admission().loans.may_have_caused(error, Instant::now());
        let verdict = match error.verdict(blame) {
            RefusalVerdict::Bounce if may_be_due_to_loans => RefusalVerdict::Retry,
            verdict => verdict,
        };
        self.demote_relay_if_at_fault(error, blame, verdict);

        let wait = self.deadline.context.info().throttled_delay();
        OfferOutcome::Done(match (action, verdict) {
            (RefusalAction::Defer, RefusalVerdict::TryNextRelay) => {
                let wait = guard.budget.admission().defer(&guard.ticket, wait, Instant::now());
                RelayOutcome::Deferred(error.reported_reason(), None, wait)
            }
            (RefusalAction::Defer, _) => RelayOutcome::DeferredWithoutFailover(error.reported_reason(), wait),
            _ => RelayOutcome::Refused(error, verdict),
        })
    }

    /// Lets other messages try the relay last if the refusal suggests that they would fail there too.
    fn demote_relay_if_at_fault(&self, error: RelaySendError, blame: Blame, verdict: RefusalVerdict) {
        let is_broken =
            !error.is_unsupported_message() && (error.step < SmtpStep::Mail || is_session_failure(error.reason));
        // Putting a spare last sends no mail past a filter, so a doubt is enough for that.
        let refuses_all = blame != Blame::Mail && (verdict == RefusalVerdict::TryNextRelay || self.relay > 0);
        let passes_soon = error.limit().is_some_and(|limit| limit != RelayLimit::Quota);

        if (is_broken || refuses_all) && !passes_soon && self.smtp.relay_order.mark_failed(self.relay) {
            let reason = error.reported_reason();
            let cause = error.reported_cause().map(ErrorCause::message);
            tracing::warn!(
                relay = self.relay,
                %reason,
                cause,
                bulk = (self.smtp.list == RelayList::Bulk).then_some(true),
                "a mail relay failed; for 30 s the other relays are tried first"
            );
        }
    }

    /// Lets other messages try the relay last while it takes longer than usual for this one.
    async fn demote_relay_if_slow<T>(&self, transacting: impl Future<Output = T>) -> T {
        let mut transacting = std::pin::pin!(transacting);
        let mut until = Instant::now() + self.deadline.base_timeout;
        loop {
            if let Ok(end) = timeout_at(until, &mut transacting).await {
                return end;
            }
            if self.smtp.relay_order.mark_failed(self.relay) {
                tracing::info!(relay = self.relay, "a mail relay is slow to take a message, so it is tried last");
            }
            until = Instant::now() + DEMOTION_PERIOD / 2;
        }
    }
}

/// The likely cause of a refusal whose reply names none.
fn infer_cause(error: RelaySendError, blame: Blame) -> Option<ErrorCause> {
    let is_unexplained = matches!(error.hint, None | Some(RefusalHint::RelayFault | RefusalHint::PerhapsNoMailbox));
    if blame == Blame::Relay && is_unexplained {
        Some(ErrorCause::RefusesAll)
    } else if error.step == SmtpStep::EndOfData && error.is_permanent() && error.hint.is_none() {
        Some(ErrorCause::ContentRefused)
    } else {
        None
    }
}

/// Whether the message that the connection carries now must be its last, for the relay's sake.
fn is_worn_out(pooled: &Pooled) -> bool {
    let RelaySession::Smtp(connection) = &pooled.connection else { return false };
    pooled.refusals >= MAX_REFUSALS_PER_SESSION
        || (connection.client.stream.is_exim && pooled.messages + 1 >= MAX_MESSAGES_PER_EXIM_SESSION)
}
