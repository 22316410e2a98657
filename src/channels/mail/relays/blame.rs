//! Finds out whether a relay refuses all mail, from refusals that do not say so. It reads no clock, and asks the relay
//! nothing.
//!
//! One refusal may be about its recipient or its message. Three in a row are about the relay, if the three mails have
//! neither their call nor their recipient in common. If the words suggest a dead address, the refusals must also
//! outlast a burst.
//!
//! A needless retry costs less than a lost mail, so these doubtful cases keep the mail:
//!
//! - OpenSMTPD has the same words for a dead address and for a refusal to relay. There, a third dead address in a row
//!   goes to the spare, or is retried before it fails.
//! - If the relay refuses the recipients of one call before it has seen the message, they are retried from the third
//!   on.
//! - A second mail to a mailbox that keeps naming a quota may look like the relay's limit.
//! - A limit may let single messages through. So for two minutes after three refused messages in a row, a refused
//!   message is retried even after a success. So is a recipient who is refused in unknown words, if the relay had
//!   refused all new mail for a minute.
//!
//! These wrong guesses remain:
//!
//! - Three spam messages in a row look like a suspended account, so a burst of spam reaches the spare.
//! - A bare 550 may mean a dead address, or a server that has stopped relaying. Refused mail goes to the spare after
//!   two minutes without a success. On a quiet night, or if all users share one domain, dead addresses get there too.
//! - A server that has stopped relaying looks healthy if it accepts two domains of its own. Mail to other domains may
//!   then fail without being offered to the spare.
//! - A spare that is set up wrongly can keep mail from later spares.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::hint::RefusalHint;
use super::judge::{Blame, RelaySendError, SmtpStep};
use super::timing::MailProfile;

const MIN_INDEPENDENT_REFUSALS: usize = 3;
/// A limit that slides lets single messages through, and a refusal to relay lets local mail through.
/// So the doubt about a 5xx outlasts a success for this long.
const UNCLEAR_BLAME_WINDOW: Duration = Duration::from_secs(120);
/// Bots sign up with many dead addresses at once. Such a burst usually ends within this time.
const DEAD_ADDRESS_BURST_WINDOW: Duration = Duration::from_secs(60);
/// The words for a dead address are about the relay only after this time. It leaves a code time to reach the spare.
const DEAD_ADDRESS_BLAME_DELAY: Duration = Duration::from_secs(120);
/// A streak of such words can outlast an accepted mail to a domain that may be the relay's own, but only for this long
/// after its latest refusal. Otherwise it would never end if all users share one domain. Time alone ends no streak.
const STREAK_EXPIRY: Duration = Duration::from_secs(600);

/// The refusals since a relay last accepted a mail.
#[derive(Default)]
pub(super) struct RefusalTracker {
    /// By their step, and by whether they were final.
    streaks: BTreeMap<(SmtpStep, bool), RefusalStreak>,
    accepted_at: Option<Instant>,
    unclear_until: BTreeMap<SmtpStep, Instant>,
}

struct RefusalStreak {
    since: Instant,
    refused_at: Instant,
    /// The witnesses, and the mails that are too weak to be one.
    mails: usize,
    /// The refused mails that count as evidence against the relay. No two have the same call or recipient.
    witnesses: Vec<MailProfile>,
    /// The domain of the latest mail, if it got the words for a dead address.
    refused_domain: Option<u64>,
    /// The only domain for which the relay has accepted mail meanwhile.
    local_domain: Option<u64>,
}

impl RefusalStreak {
    const fn new(now: Instant) -> Self {
        Self { since: now, refused_at: now, mails: 0, witnesses: Vec::new(), refused_domain: None, local_domain: None }
    }

    /// Counts a refused mail, unless it only repeats a witness, and keeps it as a witness if it is independent. A weak
    /// one always counts, but is not kept.
    fn count(&mut self, mail: &MailProfile, step: SmtpStep, is_weak_witness: bool) {
        let is_other_person = self.witnesses.iter().all(|other| other.recipient_hash != mail.recipient_hash);
        let is_independent = is_other_person && self.witnesses.iter().all(|other| other.call_id != mail.call_id);

        // Before the end of data the relay has seen no content, so different recipients of one call count too.
        let is_before_content = step < SmtpStep::EndOfData;
        if is_independent || is_weak_witness || (is_other_person && is_before_content) {
            self.mails += 1;
        }
        if is_independent && !is_weak_witness && self.witnesses.len() < MIN_INDEPENDENT_REFUSALS {
            self.witnesses.push(*mail);
        }
    }

    fn blame(&self, may_be_burst: bool) -> Blame {
        if self.witnesses.len() == MIN_INDEPENDENT_REFUSALS && !may_be_burst {
            Blame::Relay
        } else if self.mails >= MIN_INDEPENDENT_REFUSALS {
            Blame::Unclear
        } else {
            Blame::Mail
        }
    }

    /// Notes an accepted mail. A server that does not relay calls outside addresses dead, and still accepts its own
    /// domain. So its streak ends only with mail to the domain that it refused last, to a second domain, or after
    /// [`STREAK_EXPIRY`].
    fn survives_acceptance(&mut self, accepted: &MailProfile, began: Instant) -> bool {
        let is_other_domain = self.refused_domain.is_some_and(|domain| domain != accepted.domain_hash);
        let may_be_local =
            is_other_domain && *self.local_domain.get_or_insert(accepted.domain_hash) == accepted.domain_hash;
        may_be_local && self.witnesses.len() == MIN_INDEPENDENT_REFUSALS && began < self.refused_at + STREAK_EXPIRY
    }
}

impl RefusalTracker {
    /// Adds a refusal to its streak, and returns whose fault it seems to be.
    pub(super) fn observe_refusal(&mut self, error: &RelaySendError, mail: &MailProfile, now: Instant) -> Blame {
        if error.code().is_none() || error.is_about_mailbox() || error.is_unsupported_message() {
            return Blame::Mail;
        }

        let address_seems_dead = error.hint == Some(RefusalHint::PerhapsNoMailbox);
        let is_weak_witness = self.is_weak_witness(error, mail);
        let streak = self.streaks.entry((error.step, error.is_permanent())).or_insert(RefusalStreak::new(now));
        streak.refused_at = now;
        streak.refused_domain = address_seems_dead.then_some(mail.domain_hash);
        streak.count(mail, error.step, is_weak_witness);

        let streak_age = now - streak.since;
        let may_be_burst = address_seems_dead && streak_age < DEAD_ADDRESS_BLAME_DELAY;
        let blame = streak.blame(may_be_burst);
        if address_seems_dead || !error.is_permanent() {
            return blame;
        }

        // A success ends the streak, but the doubt about a 5xx must outlast it.
        let leaves_doubt = match error.step {
            SmtpStep::EndOfData => blame != Blame::Mail,
            // A burst of dead addresses, or its retries, must not keep later ones from failing.
            SmtpStep::Rcpt => blame == Blame::Relay && !mail.is_retry && streak_age >= DEAD_ADDRESS_BURST_WINDOW,
            _ => false,
        };
        if leaves_doubt {
            self.unclear_until.insert(error.step, now + UNCLEAR_BLAME_WINDOW);
        }

        let is_in_doubt = self.unclear_until.get(&error.step).is_some_and(|until| now < *until);
        if blame == Blame::Mail && is_in_doubt { Blame::Unclear } else { blame }
    }

    /// Whether the mail itself is a likely cause. A retry is, if the relay has accepted other mail since it was
    /// recorded: the retries of a few bad addresses come in a row on any quiet night. A newsletter may be spam.
    fn is_weak_witness(&self, error: &RelaySendError, mail: &MailProfile) -> bool {
        let was_overtaken = mail.is_retry && self.accepted_at > mail.recorded_at;
        was_overtaken || (mail.priority.is_bulk() && error.is_permanent())
    }

    /// An accepted mail refutes the refusals from before it `began`.
    pub(super) fn observe_acceptance(&mut self, mail: &MailProfile, began: Instant) {
        self.streaks.retain(|_, streak| streak.since > began || streak.survives_acceptance(mail, began));
        self.accepted_at = Some(began);
    }
}
