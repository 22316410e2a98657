//! Decides how many connections bulk mail may borrow at one relay, beside the four that its slots give it.
//!
//! Four connections leave room for a reset at almost any relay, but a newsletter then takes hours. More connections
//! harm no reset only if the relay has room to spare. So they are lent one by one while the relay is no slower with
//! them, and none is lent for a time after any refusal that may be a limit.
//!
//! A relay may enforce its limit with a 5xx in unknown words. So a refusal that the loans may have caused is retried.
//! A replica that has lent nothing does not know of another's loans, but replicas share a newsletter, and so they
//! usually lend at the same time.

use std::time::Duration;

use tokio::time::Instant;

use crate::channels::mail::relays::hint::RefusalHint;
use crate::channels::mail::relays::judge::RelaySendError;
use crate::channels::mail::relays::limit::RelayLimit;

/// The default slots of the channel `announcement`.
pub(crate) const OWN_BULK_CONNECTIONS: usize = 4;
/// Each urgent mail in flight takes the place of one loan.
const MAX_LOANS: usize = 14;
/// The connections of both mail channels with their default slots. If `email` has more, its further mail waits up to a
/// second for the loans to end.
const MAX_CONNECTIONS: usize = 36;

/// The mails before the first loan. They show the relay's usual latency, and meet a low limit with few mails in flight.
const WARM_UP_CREDIT: usize = 100;
/// A relay's latency shows a loan only one mail later, so the loans must grow slowly.
const CREDIT_PER_LOAN: usize = 4;
const MAX_CREDIT: usize = WARM_UP_CREDIT + MAX_LOANS * CREDIT_PER_LOAN;
const SLOW_MAIL_PENALTY: usize = 2;
/// The credit ends if the relay accepts no bulk mail for this long.
const CREDIT_LIFETIME: Duration = Duration::from_secs(2);

/// Allows for jitter at a relay that answers at once.
const LATENCY_SLACK: Duration = Duration::from_millis(50);
/// A slower relay gets no loans. If they reach a limit that is not known yet, a reset waits for the end of one mail.
const MAX_LATENCY: Duration = Duration::from_secs(1);

const PAUSE_AFTER_LIMIT: Duration = Duration::from_secs(600);
/// The limit may count by the minute or the hour, and resets wait until then each time that loans use it up.
const PAUSE_AFTER_MESSAGE_LIMIT: Duration = Duration::from_secs(24 * 3600);
/// Any other failure may be a limit in unknown words, or concern only one mail.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(60);
/// A limit that slides lets single messages through, so an accepted mail does not show that it is over. If the relay
/// refuses all mail for longer, `blame.rs` keeps that mail.
const REFUSAL_DOUBT_DURATION: Duration = Duration::from_secs(120);
/// The borrowed connections become idle within this time after a pause has begun.
const CLOSING_PERIOD: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct BulkLoans {
    lent: usize,
    /// Each mail that the relay accepts in its usual time adds one.
    credit: usize,
    /// A moving average from the warm-up.
    usual_latency: Duration,
    last_accepted_at: Option<Instant>,
    /// Until then, a refusal may be due to the loans.
    refusals_doubted_until: Option<Instant>,
    paused_until: Option<Instant>,
    closing_until: Option<Instant>,
}

impl BulkLoans {
    fn current_credit(&self, now: Instant) -> usize {
        let is_recent = self.last_accepted_at.is_some_and(|at| now - at < CREDIT_LIFETIME);
        if is_recent { self.credit } else { 0 }
    }

    /// Lends a connection if one is free beside the replica's `urgent` mails in flight.
    pub(crate) fn try_lend(&mut self, urgent: usize, now: Instant) -> bool {
        let earned = self.current_credit(now).saturating_sub(WARM_UP_CREDIT) / CREDIT_PER_LOAN;
        let lends = self.lent < earned && self.lent + urgent < MAX_LOANS;
        self.lent += usize::from(lends);
        lends
    }

    pub(crate) fn end_loan(&mut self) {
        self.lent -= 1;
    }

    /// Whether the relay may be under the load of loans now. Each loan ends with its mail, so the credit counts too.
    fn is_lending(&self, now: Instant) -> bool {
        self.lent > 0 || self.current_credit(now) > WARM_UP_CREDIT
    }

    /// Whether the loans may have caused a refusal that has been observed.
    pub(in crate::channels::mail::relays) fn may_have_caused(&self, error: RelaySendError, now: Instant) -> bool {
        !error.is_about_mailbox() && self.refusals_doubted_until > Some(now)
    }

    /// Notes a bulk mail that the relay has accepted after `latency`.
    pub(crate) fn observe_acceptance(&mut self, latency: Duration, now: Instant) {
        if self.paused_until > Some(now) {
            return;
        }

        let credit = self.current_credit(now);
        if credit == 0 {
            self.usual_latency = latency;
        } else if credit < WARM_UP_CREDIT {
            self.usual_latency = (self.usual_latency * 7 + latency) / 8;
        }

        let is_usual = latency <= (self.usual_latency * 5 / 4 + LATENCY_SLACK).min(MAX_LATENCY);
        self.credit = if is_usual { (credit + 1).min(MAX_CREDIT) } else { credit.saturating_sub(SLOW_MAIL_PENALTY) };
        self.last_accepted_at = Some(now);
    }

    pub(super) fn observe_refusal(&mut self, error: RelaySendError, now: Instant) {
        if error.is_about_mailbox() {
            return;
        }
        if error.is_permanent() && self.is_lending(now) {
            self.refusals_doubted_until = Some(now + REFUSAL_DOUBT_DURATION);
        }

        // Each long list has some addresses that are greylisted or dead.
        let names_recipient = matches!(error.hint, Some(RefusalHint::Greylisted | RefusalHint::PerhapsNoMailbox));
        if error.is_sender_limit() && !matches!(error.limit(), Some(RelayLimit::Connections | RelayLimit::Logins)) {
            self.observe_message_limit(now);
        } else if error.is_sender_limit() {
            self.observe_limit(now);
        } else if !names_recipient || error.affects_other_mail {
            self.pause(PAUSE_AFTER_FAILURE, now);
        }
    }

    /// Notes that this replica or another has met a limit of the relay.
    pub(super) fn observe_limit(&mut self, now: Instant) {
        self.pause(PAUSE_AFTER_LIMIT, now);
    }

    pub(super) fn observe_message_limit(&mut self, now: Instant) {
        self.pause(PAUSE_AFTER_MESSAGE_LIMIT, now);
    }

    fn pause(&mut self, time: Duration, now: Instant) {
        if self.credit > WARM_UP_CREDIT {
            self.closing_until = Some(now + CLOSING_PERIOD);
        }
        self.credit = 0;
        self.paused_until = self.paused_until.max(Some(now + time));
    }

    /// Whether a burst of mail must take over the borrowed connections as they come free, instead of opening more.
    pub(super) fn is_at_connection_limit(&self, in_use: usize) -> bool {
        self.lent > 0 && in_use >= MAX_CONNECTIONS
    }

    /// How many of the `open` connections to close, so that the resets of other replicas find room again.
    pub(super) fn surplus(&self, open: usize, now: Instant) -> usize {
        if self.closing_until > Some(now) { open.saturating_sub(OWN_BULK_CONNECTIONS) } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::channels::mail::relays::judge::{SmtpStep, classify_unexpected_reply};

    const USUAL: Duration = Duration::from_millis(100);

    fn accept_many(loans: &mut BulkLoans, latency: Duration, now: Instant) {
        for _ in 0..MAX_CREDIT {
            loans.observe_acceptance(latency, now);
        }
    }

    fn count_loans(loans: &mut BulkLoans, urgent: usize, now: Instant) -> usize {
        let count = (0..100).filter(|_| loans.try_lend(urgent, now)).count();
        loans.lent = 0;
        count
    }

    #[test]
    fn each_urgent_mail_takes_the_place_of_a_loan() {
        let loans = &mut BulkLoans::default();
        let now = Instant::now();
        assert_eq!(count_loans(loans, 0, now), 0);

        accept_many(loans, USUAL, now);
        assert_eq!([0, 1, 14, 80].map(|urgent| count_loans(loans, urgent, now)), [14, 13, 0, 0]);
    }

    #[test]
    fn a_slow_or_silent_relay_gets_no_loans() {
        let loans = &mut BulkLoans::default();
        let now = Instant::now();
        accept_many(loans, USUAL, now);
        assert_eq!(count_loans(loans, 0, now + Duration::from_secs(2)), 0);

        accept_many(loans, Duration::from_millis(1500), now);
        assert_eq!(count_loans(loans, 0, now), 0);
    }

    #[test]
    fn a_relay_that_slows_down_under_the_loans_gets_few() {
        let loans = &mut BulkLoans::default();
        let now = Instant::now();
        let workers = 4;
        let mut max_in_flight = 0;
        for _ in 0..2000 {
            let in_flight = OWN_BULK_CONNECTIONS + count_loans(loans, 0, now);
            loans.observe_acceptance(USUAL.mul_f64(in_flight as f64 / f64::from(workers)), now);
            max_in_flight = max_in_flight.max(in_flight);
        }
        assert_eq!(max_in_flight, 8);
    }

    #[test]
    fn only_a_refusal_under_loans_is_doubted_and_only_for_two_minutes() {
        let loans = &mut BulkLoans::default();
        let now = Instant::now();
        let refusal = |hint| RelaySendError::new(SmtpStep::Rcpt, classify_unexpected_reply(550), hint);
        loans.observe_refusal(refusal(Some(RefusalHint::PerhapsNoMailbox)), now);
        assert!(!loans.may_have_caused(refusal(None), now));

        accept_many(loans, USUAL, now);
        loans.observe_refusal(refusal(None), now);
        assert!(!loans.may_have_caused(refusal(Some(RefusalHint::NoMailbox)), now));
        let is_doubted = |seconds| loans.may_have_caused(refusal(None), now + Duration::from_secs(seconds));
        assert_eq!([119, 120].map(is_doubted), [true, false]);
    }

    #[test]
    fn a_refused_recipient_ends_the_loans_unless_the_reply_names_the_mailbox() {
        let now = Instant::now();
        for (code, hint, expected) in [
            (450, None, 0),
            (550, None, 0),
            (450, Some(RefusalHint::NoMailbox), 14),
            (450, Some(RefusalHint::Greylisted), 14),
            (550, Some(RefusalHint::PerhapsNoMailbox), 14),
        ] {
            let loans = &mut BulkLoans::default();
            accept_many(loans, USUAL, now);
            loans.observe_refusal(RelaySendError::new(SmtpStep::Rcpt, classify_unexpected_reply(code), hint), now);
            assert_eq!(count_loans(loans, 0, now), expected, "{code} {hint:?}");
        }
    }

    #[test]
    fn a_pause_of_the_loans_ends_while_no_mail_is_sent() {
        let [rate, connections] = [RelayLimit::Rate, RelayLimit::Connections].map(RefusalHint::Limit).map(Some);
        for (code, hint, expected) in [
            (454, rate, [0, 0, 0, 0, 14]),
            (421, connections, [0, 0, 14, 14, 14]),
            (454, Some(RefusalHint::Limit(RelayLimit::Logins)), [0, 0, 14, 14, 14]),
            (451, None, [0, 14, 14, 14, 14]),
            (452, Some(RefusalHint::MailboxFull), [14; 5]),
            (550, Some(RefusalHint::NoMailbox), [14; 5]),
            (554, None, [0, 14, 14, 14, 14]),
        ] {
            let counts = [59, 599, 600, 86_399, 86_400].map(|seconds| {
                let loans = &mut BulkLoans::default();
                let start = Instant::now();
                let error = RelaySendError::new(SmtpStep::EndOfData, classify_unexpected_reply(code), hint);
                loans.observe_refusal(error, start);

                let later = start + Duration::from_secs(seconds);
                accept_many(loans, USUAL, later);
                count_loans(loans, 0, later)
            });
            assert_eq!(counts, expected, "{code}");
        }
    }
}
