//! Finds out whether a relay refuses all mail, from refusals that do not say so. It reads no clock, and asks the relay nothing.
//!
//! One refusal may be about its recipient or its message. Three in a row are about the relay, if the three mails have neither their
//! call nor their recipient in common. If the words suggest a dead address, the three must not belong to one burst either.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::attempt::Candidate;
use super::hint::Hint;
use super::judge::{Blame, Refused, Step};

const WITNESSES: usize = 3;
/// A limit that slides lets single messages through, and a refusal to relay lets local mail through.
/// So the doubt about a 5xx outlasts a success for this long.
const DOUBT_LASTS: Duration = Duration::from_secs(120);
/// Bots sign up with many dead addresses at once. Those that were recorded within this time are one witness.
const BURST: Duration = Duration::from_secs(60);
/// The times of recording are derived from ages, so those of one batch differ by up to this much.
const SAME_MOMENT: Duration = Duration::from_secs(1);

/// The refusals since a relay last accepted a mail.
#[derive(Default)]
pub(super) struct Refusals {
    /// By their step, and by whether they were final.
    streaks: BTreeMap<(Step, bool), Streak>,
    accepted_at: Option<Instant>,
    /// When the newest of the accepted mails was recorded.
    newest_accepted: Option<Instant>,
    doubts_until: BTreeMap<Step, Instant>,
}

struct Streak {
    since: Instant,
    /// The witnesses, and the mails that are too weak to be one.
    mails: usize,
    witnesses: Vec<Candidate>,
}

impl Refusals {
    pub(super) fn refused(&mut self, why: &Refused, mail: &Candidate, now: Instant) -> Blame {
        if why.code().is_none() || why.names_mailbox() || why.is_unfit() {
            return Blame::Mail;
        }
        let seems_dead = why.hint == Some(Hint::PerhapsNoMailbox);
        // A relay can begin to refuse all mail in the middle of a newsletter, which newer mail has long overtaken.
        if seems_dead && mail.is_retry && mail.is_urgent() && self.has_accepted_newer_than(mail) {
            return Blame::Mail;
        }
        // The retries of a few bad addresses come in a row on any quiet night, and a newsletter may be spam.
        let was_overtaken = mail.is_retry && self.accepted_at > mail.recorded;
        let is_weak_witness = was_overtaken || (mail.priority.is_bulk() && why.is_final());
        let new = Streak { since: now, mails: 0, witnesses: Vec::new() };
        let Streak { since, mails, witnesses } = self.streaks.entry((why.step, why.is_final())).or_insert(new);

        let is_other_person = witnesses.iter().all(|other| other.recipient != mail.recipient);
        let is_same_burst = |other: &Candidate| {
            seems_dead && other.recorded.is_some() && other.age(now).abs_diff(mail.age(now)) < BURST
        };
        let is_independent =
            is_other_person && witnesses.iter().all(|other| other.call != mail.call && !is_same_burst(other));
        // Before the dot the relay has seen no content, so the recipients of one call raise a doubt too.
        *mails += usize::from((is_other_person && why.step < Step::Dot) || is_independent || is_weak_witness);
        if is_independent && !is_weak_witness && witnesses.len() < WITNESSES {
            witnesses.push(*mail);
        }
        let blame = if witnesses.len() == WITNESSES {
            Blame::Relay
        } else if *mails >= WITNESSES {
            Blame::Unclear
        } else {
            Blame::Mail
        };
        if why.is_final() && !seems_dead {
            let leaves_doubt = match why.step {
                Step::Dot => blame != Blame::Mail,
                // A burst of dead addresses, or its retries, must not keep later ones from failing.
                Step::Rcpt => blame == Blame::Relay && !mail.is_retry && now - *since >= BURST,
                _ => false,
            };
            if leaves_doubt {
                self.doubts_until.insert(why.step, now + DOUBT_LASTS);
            } else if blame == Blame::Mail && self.doubts_until.get(&why.step) > Some(&now) {
                return Blame::Unclear;
            }
        }
        blame
    }

    fn has_accepted_newer_than(&self, mail: &Candidate) -> bool {
        mail.recorded.is_some_and(|recorded| self.newest_accepted > Some(recorded + SAME_MOMENT))
    }

    /// An accepted mail refutes the refusals from before it `began`.
    pub(super) fn accepted(&mut self, mail: &Candidate, began: Instant) {
        self.streaks.retain(|_, streak| streak.since > began);
        self.accepted_at = Some(began);
        self.newest_accepted = self.newest_accepted.max(mail.recorded);
    }
}
