//! Judges what the relay and the spare suffer, beside the plain rule.

use std::collections::BTreeSet;
use std::time::Duration;

use postrider_actors::{Backoff, Outcome};

use super::queue::{Run, Tried};
use super::relays::Transaction;
use super::world::{Act, Fate, Kind, Step, World};

/// Probes at growing intervals are so many in a fault of 15 minutes, the longest.
const PROBES: usize = 20;
/// Waits that begin at an hour and double give so many tries in a day.
const LATE_TRIES: u32 = 9;
/// A mail that is accepted so soon after a refusal was under way before it.
const UNDER_WAY: Duration = Duration::from_millis(200);
/// The manual lets three refusals in a row affect other mail for this long.
const AFTER_THREE_REFUSALS: Duration = Duration::from_secs(120);

/// The tries until one comes after `time`, if each backoff has its mean length.
fn usual_tries(time: Duration) -> usize {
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
    pub(super) fn burden(&self, ours: &Run, plain: &Run) -> Option<(&'static str, String)> {
        for index in 0..self.mails.len() {
            if let Some(promise) = ours.seen[index].abuse.or_else(|| self.burden_of_mail(index, ours)) {
                return Some((promise, format!("{:?}\n{:?}", self.mails[index], ours.attempts[index])));
            }
        }
        // The plain rule gives a mail up at a 5xx. If Postrider doubts that 5xx, `burden_of_mail` bounds the tries.
        let is_compared = |mail: usize| !matches!(plain.attempts[mail].last().unwrap().outcome, Outcome::Failed { .. });
        let tries = |log: &Vec<Transaction>| log.iter().filter(|one| is_compared(one.mail)).count();
        let most = ours.logs.iter().map(tries).max().unwrap();
        // Each attempt of the plain rule connects, so it is a try even if the relay refuses its login.
        let of_plain: usize =
            (0..self.mails.len()).filter(|mail| is_compared(*mail)).map(|mail| plain.attempts[mail].len()).sum();
        (most > 2 * of_plain + PROBES).then(|| ("a relay gets too many tries", format!("{most} against {of_plain}")))
    }

    fn burden_of_mail(&self, index: usize, ours: &Run) -> Option<&'static str> {
        let (mail, bounces) = (self.mails[index], ours.seen[index].bounces);
        let tries = |relay: usize| ours.logs[relay].iter().filter(move |one| one.mail == index);
        let first = &self.relays[0];
        let is_sound = first.faults.is_empty() && first.rate.is_none() && first.greets_after.is_zero();
        let was_refused = mail.fate != Fate::Welcome && tries(0).next().is_some();
        // A kept connection that ends may only have been idle, so that offer uses no attempt.
        let answered = tries(0).filter(|one| one.act != Act::HangUp).count();
        let retries = ours.attempts[index].iter().filter(|tried| !matches!(tried.outcome, Outcome::Deferred { .. }));
        let usual = retries.count().max(usual_tries(ours.attempts[index].last().unwrap().ended - mail.recorded));
        let is_too_often = answered > 2 * (usual + 1) || tries(0).count() > 2 * (ours.attempts[index].len() + 1);
        match mail.fate {
            _ if mail.kind != Kind::Newsletter && is_too_often => {
                Some("a mail is offered more often than its backoff allows")
            }
            Fate::Unwanted(_, reply) if reply.contains("5.1.1") && bounces > 1 => Some("a hard bounce is tried again"),
            _ if !is_sound || self.met_three_refusals(index, ours, |mail| self.call_of(mail)) => None,
            _ if was_refused && self.relays.len() > 1 && tries(1).next().is_some() => {
                Some("the spare gets mail that a working relay has refused")
            }
            // The relay has seen no content, so three recipients of one call look like a refusal of all mail too.
            Fate::Unwanted(Step::Rcpt, _)
                if mail.kind != Kind::Newsletter && self.met_three_refusals(index, ours, |mail| mail) =>
            {
                None
            }
            Fate::Unwanted(_, reply) if reply.starts_with('5') => {
                let has_newsletter =
                    self.mails.iter().any(|other| other.kind == Kind::Newsletter && other.fate == mail.fate);
                let is_doubted = has_newsletter && mail.kind != Kind::Newsletter;
                (!is_doubted && bounces > if has_newsletter { LATE_TRIES } else { 1 })
                    .then_some("unwanted mail is offered too often")
            }
            _ => None,
        }
    }

    /// The stated limit: whether this mail had an attempt just when the first relay had refused three witnesses in a row, without
    /// naming the mailbox. A 5xx of bulk mail shows nothing.
    fn met_three_refusals(&self, index: usize, ours: &Run, witness_of: impl Fn(usize) -> usize) -> bool {
        let mut in_a_row = Vec::<&Transaction>::new();
        ours.logs[0].iter().any(|one| {
            match one.act {
                Act::Refuse(reply) if reply.contains(".1.") => {}
                Act::Refuse(reply) if reply.starts_with('5') && self.mails[one.mail].kind == Kind::Newsletter => {}
                Act::Refuse(_) => in_a_row.push(one),
                _ => in_a_row.retain(|refused| one.at - refused.at < UNDER_WAY),
            }
            let witnesses: BTreeSet<_> = in_a_row.iter().map(|refused| witness_of(refused.mail)).collect();
            let is_near = |tried: &Tried| tried.ended >= one.at && tried.began <= one.at + AFTER_THREE_REFUSALS;
            witnesses.len() >= 3 && ours.attempts[index].iter().any(is_near)
        })
    }
}
