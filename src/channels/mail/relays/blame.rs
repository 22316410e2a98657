//! Finds out whether a relay refuses all mail, from refusals that do not say so. It reads no clock, and asks the relay nothing.
//!
//! One refusal may be about its recipient or its message. Three in a row are about the relay, if the three mails have neither their
//! call nor their recipient in common. If the words suggest a dead address, the refusals must also outlast a burst.
//!
//! A needless retry costs less than a lost mail, so these doubtful cases keep the mail:
//!
//! - OpenSMTPD has the same words for a dead address and for a refusal to relay. There, a third dead address in a row goes to the
//!   spare, or is retried before it fails.
//! - If the relay refuses the recipients of one call before it has seen the message, they are retried from the third on.
//! - A second mail to a mailbox that keeps naming a quota may look like the relay's limit.
//! - A limit may let single messages through. So for two minutes after three refused messages in a row, a refused message is retried
//!   even after a success. So is a recipient who is refused in unknown words, if the relay had refused all new mail for a minute.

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
/// Bots sign up with many dead addresses at once. Such a burst usually ends within this time.
const BURST: Duration = Duration::from_secs(60);
/// The words for a dead address are about the relay only after this time. It leaves a code time to reach the spare.
const SEEMS_DEAD_FOR: Duration = Duration::from_secs(120);
/// A streak of such words can outlast an accepted mail to a domain that may be the relay's own, but only for this long after its
/// latest refusal. Otherwise it would never end if all users share one domain. Time alone ends no streak.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);

/// The refusals since a relay last accepted a mail.
#[derive(Default)]
pub(super) struct Refusals {
    /// By their step, and by whether they were final.
    streaks: BTreeMap<(Step, bool), Streak>,
    accepted_at: Option<Instant>,
    doubts_until: BTreeMap<Step, Instant>,
}

struct Streak {
    since: Instant,
    refused_at: Instant,
    /// The witnesses, and the mails that are too weak to be one.
    mails: usize,
    witnesses: Vec<Candidate>,
    /// The domain of the latest mail, if it got the words for a dead address.
    refused_domain: Option<u64>,
    /// The only domain for which the relay has accepted mail meanwhile.
    local_domain: Option<u64>,
}

impl Streak {
    /// Notes an accepted mail. A server that does not relay calls outside addresses dead, and still accepts its own domain.
    fn outlasts(&mut self, accepted: &Candidate, began: Instant) -> bool {
        let is_other_domain = self.refused_domain.is_some_and(|domain| domain != accepted.domain);
        let may_be_local = is_other_domain && *self.local_domain.get_or_insert(accepted.domain) == accepted.domain;
        may_be_local && self.witnesses.len() == WITNESSES && began < self.refused_at + FORGOTTEN_AFTER
    }
}

impl Refusals {
    pub(super) fn refused(&mut self, why: &Refused, mail: &Candidate, now: Instant) -> Blame {
        if why.code().is_none() || why.names_mailbox() || why.is_unfit() {
            return Blame::Mail;
        }
        let seems_dead = why.hint == Some(Hint::PerhapsNoMailbox);
        // The retries of a few bad addresses come in a row on any quiet night, and a newsletter may be spam.
        let was_overtaken = mail.is_retry && self.accepted_at > mail.recorded;
        let is_weak_witness = was_overtaken || (mail.priority.is_bulk() && why.is_final());
        let new = Streak {
            since: now,
            refused_at: now,
            mails: 0,
            witnesses: Vec::new(),
            refused_domain: None,
            local_domain: None,
        };
        let Streak { since, refused_at, mails, witnesses, refused_domain, .. } =
            self.streaks.entry((why.step, why.is_final())).or_insert(new);
        *refused_at = now;
        *refused_domain = seems_dead.then_some(mail.domain);

        let is_other_person = witnesses.iter().all(|other| other.recipient != mail.recipient);
        let is_independent = is_other_person && witnesses.iter().all(|other| other.call != mail.call);
        // Before the dot the relay has seen no content, so the recipients of one call raise a doubt too.
        *mails += usize::from((is_other_person && why.step < Step::Dot) || is_independent || is_weak_witness);
        if is_independent && !is_weak_witness && witnesses.len() < WITNESSES {
            witnesses.push(*mail);
        }
        let may_be_burst = seems_dead && now - *since < SEEMS_DEAD_FOR;
        let blame = if witnesses.len() == WITNESSES && !may_be_burst {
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

    /// An accepted mail refutes the refusals from before it `began`.
    pub(super) fn accepted(&mut self, mail: &Candidate, began: Instant) {
        self.streaks.retain(|_, streak| streak.since > began || streak.outlasts(mail, began));
        self.accepted_at = Some(began);
    }
}
