//! Decides which attempt may use a relay next, and passes each result to the parts that learn from it. It reads no
//! clock and does no I/O.

use std::time::Duration;

use postrider_actors::Reason;
use tokio::time::Instant;

use super::connections::ConnectionLimiter;
use super::loans::BulkLoans;
use super::logins::LoginBackoff;
use super::requests::{MIN_REQUEST_LIFETIME, ReplicaRequestTracker, ReplicaRequests};
use super::throttle::Throttle;
use super::wait_queue::{ConnectionPermit, Ticket, WaitQueue};
use crate::channels::mail::relays::hint::RefusalHint;
use crate::channels::mail::relays::judge::{RelaySendError, SmtpStep};
use crate::channels::mail::relays::limit::RelayLimit;
use crate::channels::mail::relays::timing::{MailProfile, Priority};
use crate::model::error_kinds::RELAY_BUSY;

/// Urgent mail that has waited for this long is stalled.
const URGENT_STALL_THRESHOLD: Duration = Duration::from_secs(1);
/// A 4xx in unknown words counts as a limit when so many bulk mails in a row have got it. Fewer may be to one
/// greylisting domain.
const BULK_DEFERRALS_BEFORE_THROTTLE: usize = 16;
/// The time until a refused urgent mail is back: after a deferral and the next poll, and after the first backoff.
const PRIORITY_WINDOW_AFTER_DEFERRAL: Duration = Duration::from_millis(1500);
const PRIORITY_WINDOW_AFTER_BACKOFF: Duration = Duration::from_secs(10);
/// The time from the end of a deferral until all replicas know that the mail is stalled again.
const PRIORITY_RENEWAL_MARGIN: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AdmissionDecision {
    Admit,
    Wait,
    /// The connection that the attempt waited for could not be opened.
    Failed(RelaySendError),
    /// There is no connection, and the next login is due after this time.
    LoginPaused(RelaySendError, Duration),
}

/// The next step for an attempt that the relay has refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RefusalAction {
    /// Only a further connection was refused, so the mail waits for one that works.
    KeepWaiting,
    /// The mail has met a limit. It comes back soon, and this costs no attempt.
    Defer,
    /// The attempt counts.
    CountAttempt,
}

/// One replica's knowledge of one relay. Every `idle` counts the kept connections.
#[derive(Default)]
pub(crate) struct AdmissionControl {
    wait_queue: WaitQueue,
    issued_tickets: u64,
    pub(crate) connections: ConnectionLimiter,
    pub(crate) loans: BulkLoans,
    logins: LoginBackoff,
    throttle: Option<Throttle>,
    pub(crate) requests: ReplicaRequestTracker,
    /// The last try to open a connection, if it failed.
    last_connect_error: Option<(Instant, RelaySendError)>,
    /// The bulk mails that the relay has deferred since it last accepted a mail.
    bulk_deferrals: usize,
    last_bulk_deferral: Option<Instant>,
}

impl AdmissionControl {
    pub(crate) fn issue_ticket(&mut self, mail: MailProfile, has_fallback: bool, now: Instant) -> Ticket {
        self.issued_tickets += 1;
        Ticket { mail, has_fallback, number: self.issued_tickets, since: now, permit: None }
    }

    /// Queues the attempt until it gets its turn or [is released](Self::release).
    pub(crate) fn try_admit(&mut self, ticket: &mut Ticket, idle: usize, now: Instant) -> AdmissionDecision {
        self.wait_queue.insert(ticket);
        // While logins are paused, only a kept connection or one in use can carry the mail. Without either, the attempt
        // does not wait.
        let login_wait = self.logins.blocked_until(now).filter(|_| idle == 0);
        if let Some((until, error)) = login_wait.filter(|_| self.connections.connected == 0) {
            return AdmissionDecision::LoginPaused(error, until - now);
        }
        // Attempts that were already waiting when a connection failed to open share its error.
        if let Some((_, error)) = self.last_connect_error.filter(|(at, _)| *at > ticket.since) {
            return AdmissionDecision::Failed(error);
        }

        let mail = ticket.mail;
        let is_stalled = mail.is_urgent() && now - ticket.since >= URGENT_STALL_THRESHOLD;
        if login_wait.is_some() || self.connections.is_full(is_stalled, now) || self.is_throttled(&mail, now) {
            if is_stalled {
                self.requests.request_priority(now + MIN_REQUEST_LIFETIME);
            }
            return AdmissionDecision::Wait;
        }
        if !is_stalled && self.loans.is_at_connection_limit(self.connections.in_use()) {
            return AdmissionDecision::Wait;
        }

        // If the relay is slow to greet, urgent mail cannot wait until the number of connections has doubled.
        let may_open_extra_connection = is_stalled && !ticket.has_fallback && !self.logins.is_failing();
        let gets_connection = idle > 0 || self.connections.can_open_another() || may_open_extra_connection;
        let has_room = !mail.priority.is_large() || self.connections.has_room_for_large_mail(now);
        let next = self.wait_queue.next_eligible(|other| !self.is_throttled(&other.mail, now));
        if !gets_connection || !has_room || next.is_none_or(|next| next.number != ticket.number) {
            return AdmissionDecision::Wait;
        }

        self.wait_queue.remove(ticket);
        ticket.permit = Some(self.connections.acquire(mail.priority.is_large(), now));
        if let Some(throttle) = self.throttle.as_mut().filter(|throttle| throttle.applies_to(&mail)) {
            throttle.observe_probe_start(now);
        }
        AdmissionDecision::Admit
    }

    /// Gives an attempt the connection on which its envelope has been sent.
    pub(crate) fn admit_follower(&mut self, ticket: &mut Ticket, now: Instant) {
        ticket.permit = Some(self.connections.acquire(ticket.mail.priority.is_large(), now));
    }

    /// Whether no learned limit would stop a further mail. Only then may an attempt get a connection without asking
    /// here.
    pub(crate) fn has_spare_capacity(&self, mail: &MailProfile, now: Instant) -> bool {
        let mail = MailProfile { bypasses_throttle: false, ..*mail };
        !self.connections.is_full(false, now) && !self.is_throttled(&mail, now) && !self.logins.is_failing()
    }

    /// Takes the attempt out of the wait queue, or ends its turn.
    pub(crate) fn release(&mut self, ticket: &mut Ticket) {
        self.wait_queue.remove(ticket);
        if let Some(permit) = ticket.permit.take() {
            self.connections.release(permit, ticket.mail.priority.is_large());
        }
    }

    fn throttle_for(&self, mail: &MailProfile) -> Option<Throttle> {
        self.throttle.filter(|throttle| throttle.applies_to(mail))
    }

    /// Whether such mail waits for the next probe at this time, or gives way to urgent mail.
    pub(crate) fn is_paused(&self, mail: &MailProfile, at: Instant) -> bool {
        let gives_way = !mail.is_urgent() && self.requests.only_urgent_until > Some(at);
        gives_way || self.throttle_for(mail).is_some_and(|throttle| throttle.paused_until(mail) > at)
    }

    fn is_throttled(&self, mail: &MailProfile, now: Instant) -> bool {
        let is_full =
            self.throttle_for(mail).is_some_and(|throttle| self.connections.in_use() >= throttle.max_in_flight(now));
        !mail.bypasses_throttle && (is_full || self.is_paused(mail, now))
    }

    /// The reason why a mail has not got its turn.
    pub(crate) fn reason_to_wait(&self, mail: &MailProfile, now: Instant) -> Reason {
        match self.throttle_for(mail).filter(|_| self.is_throttled(mail, now)) {
            Some(throttle) => throttle.error.reported_reason(),
            None if self.connections.is_full(false, now) || self.is_paused(mail, now) => Reason::declared(&RELAY_BUSY),
            None => Reason::Timeout,
        }
    }

    pub(crate) fn observe_connection(&mut self, ticket: &mut Ticket, is_new: bool) {
        let Some(permit) = &mut ticket.permit else { return };
        self.connections.mark_connected(permit);
        self.last_connect_error = None;
        if is_new {
            self.logins.reset();
        }
    }

    pub(crate) fn observe_acceptance(&mut self, ticket: &Ticket) {
        let Some(permit) = ticket.permit else { return };
        self.connections.last_accepted_start = self.connections.last_accepted_start.max(Some(permit.began));
        self.bulk_deferrals = 0;
        if let Some(throttle) = &mut self.throttle {
            throttle.observe_acceptance(permit.began);
        }
    }

    /// Notes a refusal during the attempt's turn.
    pub(crate) fn observe_refusal(
        &mut self,
        ticket: &Ticket,
        error: RelaySendError,
        idle: usize,
        now: Instant,
    ) -> RefusalAction {
        let Some(permit) = ticket.permit else { return RefusalAction::CountAttempt };
        self.loans.observe_refusal(error, now);

        if error.step == SmtpStep::Login && error.code().is_some() && error.limit() != Some(RelayLimit::Connections) {
            self.logins.observe_refusal(error, now);
            if error.limit().is_some() {
                return RefusalAction::KeepWaiting;
            }
        }

        if self.is_possible_connection_limit(permit, error) {
            if self.connections.try_lower_ceiling(permit, idle, now) {
                self.loans.observe_limit(now);
                return if permit.is_connected { RefusalAction::Defer } else { RefusalAction::KeepWaiting };
            }
            // This replica has no other connection, so it asks the other replicas to give one up.
            if error.limit().is_some() || error.code() == Some(421) {
                self.requests.request_connection(now);
            }
        }

        if error.is_sender_limit() {
            return self.handle_sender_limit(&ticket.mail, error, now);
        }
        if !permit.is_connected {
            self.last_connect_error = Some((now, error));
        } else if error.is_4xx() && !error.is_about_mailbox() && error.hint != Some(RefusalHint::Greylisted) {
            return self.handle_unknown_4xx(&ticket.mail, error, now);
        } else if let Some(throttle) = &mut self.throttle {
            throttle.observe_inconclusive_probe();
        }
        RefusalAction::CountAttempt
    }

    /// A relay need not say that it has too many connections.
    fn is_possible_connection_limit(&self, permit: ConnectionPermit, error: RelaySendError) -> bool {
        match error.reason {
            _ if error.is_sender_limit() => error.limit() == Some(RelayLimit::Connections),
            _ if permit.is_connected => false,
            Reason::Dns | Reason::Secret | Reason::Protocol => false,
            // A silent relay is down, unless the other connections have worked meanwhile.
            Reason::Timeout => self.connections.last_accepted_start >= Some(permit.began),
            _ => true,
        }
    }

    /// Urgent mail uses no attempt for its first try or for a probe. In a backoff, it would miss the relay's next
    /// share.
    fn handle_sender_limit(&mut self, mail: &MailProfile, error: RelaySendError, now: Instant) -> RefusalAction {
        let is_probe = self.throttle.is_some_and(|throttle| throttle.is_quota_reserved_for(mail));
        self.apply_throttle(mail, error, now);
        if !mail.is_urgent() {
            RefusalAction::Defer
        } else if mail.is_first_try || is_probe {
            self.requests.request_priority(now + PRIORITY_WINDOW_AFTER_DEFERRAL);
            RefusalAction::Defer
        } else {
            self.requests.request_priority(now + PRIORITY_WINDOW_AFTER_BACKOFF);
            RefusalAction::CountAttempt
        }
    }

    /// Returns the wait of a mail that goes back to the queue for at most `max_wait`. If the relay's next share is kept
    /// for this mail, it comes back for the next probe, and bulk mail gives way until then.
    pub(crate) fn defer(&mut self, ticket: &Ticket, max_wait: Duration, now: Instant) -> Duration {
        let mail = &ticket.mail;
        let Some(throttle) = self.throttle.filter(|throttle| throttle.is_quota_reserved_for(mail)) else {
            return max_wait;
        };
        // Such a mail goes to the next relay, or is back within the time that `handle_sender_limit` has asked for.
        if ticket.has_fallback || (mail.priority == Priority::Fresh && mail.is_first_try) {
            return max_wait;
        }
        let wait = max_wait.min(throttle.paused_until(mail) - now);
        self.requests.request_priority(now + wait + PRIORITY_RENEWAL_MARGIN);
        wait
    }

    /// Notes a 4xx in unknown words. It may be a limit or concern only this mail, so it holds up no urgent mail.
    fn handle_unknown_4xx(&mut self, mail: &MailProfile, error: RelaySendError, now: Instant) -> RefusalAction {
        let may_be_bulks_doing = self.last_bulk_deferral.is_some_and(|at| now - at < PRIORITY_WINDOW_AFTER_BACKOFF);
        if mail.priority == Priority::Fresh && mail.is_first_try && may_be_bulks_doing {
            self.requests.request_priority(now + PRIORITY_WINDOW_AFTER_DEFERRAL);
            return RefusalAction::Defer;
        }
        // The retries of greylisted mail come in a row by themselves.
        if !mail.is_urgent() && !mail.is_retry {
            self.last_bulk_deferral = Some(now);
            self.bulk_deferrals += 1;
            if self.bulk_deferrals >= BULK_DEFERRALS_BEFORE_THROTTLE {
                self.apply_throttle(mail, error, now);
                self.loans.observe_message_limit(now);
            }
        }
        RefusalAction::CountAttempt
    }

    fn apply_throttle(&mut self, mail: &MailProfile, error: RelaySendError, now: Instant) {
        self.throttle = Some(Throttle::from_refusal(self.throttle, mail, error, self.connections.in_use(), now));
    }

    pub(crate) fn is_in_use(&self) -> bool {
        self.connections.in_use() > 0 || !self.wait_queue.is_empty()
    }

    /// Follows the requests of all replicas. Returns how many of the `idle` connections to close.
    pub(crate) fn apply_replica_requests(&mut self, requests: ReplicaRequests, idle: usize, now: Instant) -> usize {
        self.requests.pause_non_urgent_mail(now + requests.priority);
        if requests != ReplicaRequests::default() {
            self.loans.observe_limit(now);
        }
        let open = self.connections.connected + idle;
        let is_wanted = !requests.connection.is_zero();
        if is_wanted && open > 1 && self.requests.try_yield_connection(now) {
            self.connections.set_ceiling(open - 1, now);
        }
        // The last connection is given up only for urgent mail.
        if !requests.priority.is_zero() && (is_wanted || !self.is_in_use()) {
            return idle;
        }
        self.connections.surplus(idle, now).max(self.loans.surplus(open, now)).min(idle)
    }
}
