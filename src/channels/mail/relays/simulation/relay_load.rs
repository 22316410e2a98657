//! Judges the load on the relay and the spare, beside the plain rule.

use std::collections::BTreeSet;
use std::time::Duration;

use postrider_actors::{Backoff, Outcome};

use super::queue::{AttemptTrace, RunResult};
use super::relays::Transaction;
use super::world::{MailFate, MailKind, RelayAction, SessionStep, World};

/// Probes at growing intervals are so many in a fault of 15 minutes, the longest.
const MAX_PROBES: usize = 20;
/// Waits that begin at an hour and double give so many tries in a day.
const MAX_LATE_TRIES: u32 = 9;
/// A mail that is accepted so soon after a refusal was in flight before it.
const IN_FLIGHT_WINDOW: Duration = Duration::from_millis(200);
/// The manual lets three refusals in a row affect other mail for this long.
const REFUSAL_STREAK_WINDOW: Duration = Duration::from_secs(120);

/// The tries until one comes after `time`, if each backoff has its mean length.
fn expected_tries_within(time: Duration) -> usize {
    let mut tries = 1;
    let mut waited = Duration::ZERO;
    while waited < time {
        waited += Backoff::default().wait(tries, 0.5);
        tries += 1;
    }
    tries as usize
}

impl World {
    /// The promise to the relays that Postrider has broken, and the details.
    pub(super) fn find_load_violation(&self, ours: &RunResult, plain: &RunResult) -> Option<(&'static str, String)> {
        for index in 0..self.mails.len() {
            if let Some(promise) = ours.observed[index].abuse.or_else(|| self.find_load_violation_for_mail(index, ours))
            {
                return Some((promise, format!("{:?}\n{:?}", self.mails[index], ours.attempts[index])));
            }
        }
        // The plain rule gives a mail up at a 5xx. If Postrider doubts that 5xx, `find_load_violation_for_mail` bounds the tries.
        let is_compared = |mail: usize| !matches!(plain.attempts[mail].last().unwrap().outcome, Outcome::Failed { .. });
        let tries = |log: &Vec<Transaction>| log.iter().filter(|offer| is_compared(offer.mail)).count();
        let max_tries = ours.logs.iter().map(tries).max().unwrap();
        // Each attempt of the plain rule connects, so it is a try even if the relay refuses its login.
        let of_plain: usize =
            (0..self.mails.len()).filter(|mail| is_compared(*mail)).map(|mail| plain.attempts[mail].len()).sum();
        (max_tries > 2 * of_plain + MAX_PROBES)
            .then(|| ("a relay gets too many tries", format!("{max_tries} against {of_plain}")))
    }

    fn find_load_violation_for_mail(&self, index: usize, ours: &RunResult) -> Option<&'static str> {
        let (mail, bounces) = (self.mails[index], ours.observed[index].bounces);
        let tries = |relay: usize| ours.logs[relay].iter().filter(move |offer| offer.mail == index);
        let first = &self.relays[0];
        let is_sound = first.faults.is_empty() && first.rate.is_none() && first.greets_after.is_zero();
        let was_refused = mail.fate != MailFate::Welcome && tries(0).next().is_some();
        // A kept connection that ends may only have been idle, so that offer uses no attempt.
        let answered = tries(0).filter(|offer| offer.action != RelayAction::HangUp).count();
        let retries =
            ours.attempts[index].iter().filter(|attempt| !matches!(attempt.outcome, Outcome::Deferred { .. }));
        let usual =
            retries.count().max(expected_tries_within(ours.attempts[index].last().unwrap().ended - mail.recorded));
        let is_too_often = answered > 2 * (usual + 1) || tries(0).count() > 2 * (ours.attempts[index].len() + 1);
        match mail.fate {
            _ if mail.kind != MailKind::Newsletter && is_too_often => {
                Some("a mail is offered more often than its backoff allows")
            }
            MailFate::Unwanted(_, reply) if reply.contains("5.1.1") && bounces > 1 => {
                Some("a hard bounce is tried again")
            }
            _ if !is_sound || self.has_met_refusal_streak(index, ours, |mail| self.call_id(mail)) => None,
            _ if was_refused && self.relays.len() > 1 && tries(1).next().is_some() => {
                Some("the spare gets mail that a working relay has refused")
            }
            // The relay has seen no content, so three recipients of one call look like a refusal of all mail too.
            MailFate::Unwanted(SessionStep::Rcpt, _)
                if mail.kind != MailKind::Newsletter && self.has_met_refusal_streak(index, ours, |mail| mail) =>
            {
                None
            }
            MailFate::Unwanted(_, reply) if reply.starts_with('5') => {
                let has_newsletter =
                    self.mails.iter().any(|other| other.kind == MailKind::Newsletter && other.fate == mail.fate);
                let is_doubted = has_newsletter && mail.kind != MailKind::Newsletter;
                (!is_doubted && bounces > if has_newsletter { MAX_LATE_TRIES } else { 1 })
                    .then_some("unwanted mail is offered too often")
            }
            _ => None,
        }
    }

    /// The stated limit: whether this mail had an attempt just when the first relay had refused three witnesses in a row, without
    /// naming the mailbox. A 5xx of bulk mail shows nothing.
    fn has_met_refusal_streak(&self, index: usize, ours: &RunResult, witness_of: impl Fn(usize) -> usize) -> bool {
        let mut in_a_row = Vec::<&Transaction>::new();
        ours.logs[0].iter().any(|offer| {
            match offer.action {
                RelayAction::Refuse(reply) if reply.contains(".1.") => {}
                RelayAction::Refuse(reply)
                    if reply.starts_with('5') && self.mails[offer.mail].kind == MailKind::Newsletter => {}
                RelayAction::Refuse(_) => in_a_row.push(offer),
                _ => in_a_row.retain(|refused| offer.at - refused.at < IN_FLIGHT_WINDOW),
            }
            let witnesses: BTreeSet<_> = in_a_row.iter().map(|refused| witness_of(refused.mail)).collect();
            let is_near =
                |attempt: &AttemptTrace| attempt.ended >= offer.at && attempt.began <= offer.at + REFUSAL_STREAK_WINDOW;
            witnesses.len() >= 3 && ours.attempts[index].iter().any(is_near)
        })
    }
}
