//! Reads a hint from the words of a reply or from its enhanced status code (RFC 3463). A hint lets Postrider react at
//! the first refusal. Without a hint, Postrider judges a refusal by the SMTP step at which it came, and by the relay's
//! replies to other mail.

use std::ops::RangeInclusive;

use postrider_actors::ErrorKind;
use postrider_actors::internal::EnhancedStatus;

use super::judge::SmtpStep;
use super::limit::RelayLimit;
use crate::model::error_kinds::{MAILBOX_FULL, RELAYING_DENIED, SENDER_REFUSED};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RefusalHint {
    /// The recipient's mailbox takes no message at the moment.
    MailboxFull,
    /// This sender has used up what the relay lets it send.
    Limit(RelayLimit),
    /// The relay does not let this login, address or machine send.
    SenderRefused,
    /// The relay takes mail from this client only for its own domains.
    RelayingDenied,
    /// The relay has a fault of its own, such as a full disk.
    RelayFault,
    /// The address is dead, however many others are too.
    NoMailbox,
    /// The usual words for a dead address, without its enhanced code. Some relays refuse all mail with them.
    PerhapsNoMailbox,
    /// The relay defers each new address, and accepts a later try.
    Greylisted,
    /// The relay's extensions rule this message out.
    UnsupportedMessage,
}

/// The words of Postfix, Exim, Sendmail, Stalwart, Exchange and Amazon SES, for replies whose codes say too little.
const HINT_PHRASES: &[(&str, RefusalHint)] = &[
    ("relay access denied", RefusalHint::RelayingDenied),
    ("relay not permitted", RefusalHint::RelayingDenied),
    ("relay not allowed", RefusalHint::RelayingDenied),
    ("remote domains not supported", RefusalHint::RelayingDenied),
    ("relaying denied", RefusalHint::RelayingDenied),
    ("unable to relay", RefusalHint::RelayingDenied),
    ("4.3.0 ", RefusalHint::RelayFault),
    ("service unavailable - try again", RefusalHint::RelayFault),
    ("temporary service failure", RefusalHint::RelayFault),
    ("sending paused", RefusalHint::SenderRefused),
    ("sender verify failed", RefusalHint::SenderRefused),
    ("sender address rejected", RefusalHint::SenderRefused),
    // Microsoft 365 accepts the login of an application without rights to the mailbox, and refuses each message.
    ("mailbox logon failure", RefusalHint::SenderRefused),
    ("sendasdenied", RefusalHint::SenderRefused),
    ("unrouteable address", RefusalHint::NoMailbox),
];

/// These count only if the reply has no other hint. The first is RFC 5321's text for any 550.
const WEAK_HINT_PHRASES: &[(&str, RefusalHint)] = &[
    ("mailbox unavailable", RefusalHint::PerhapsNoMailbox),
    ("no such user", RefusalHint::PerhapsNoMailbox),
    ("unknown user", RefusalHint::PerhapsNoMailbox),
    ("user unknown", RefusalHint::PerhapsNoMailbox),
    ("greylist", RefusalHint::Greylisted),
    ("graylist", RefusalHint::Greylisted),
];
/// A reply with one of these words may be about more than its recipient.
const NON_MAILBOX_KEYWORDS: [&str; 4] = ["relay", "sender", "limit", "quota"];

/// Looks for the weak phrases in all lines of one refusal.
#[derive(Default)]
pub(super) struct WeakHintScanner {
    found: Option<RefusalHint>,
    has_non_mailbox_keyword: bool,
}

impl WeakHintScanner {
    pub(super) fn scan_line(&mut self, line: &[u8]) {
        let line = String::from_utf8_lossy(line).to_ascii_lowercase();
        let found = WEAK_HINT_PHRASES.iter().find(|(phrase, _)| line.contains(phrase));
        self.found = found.map(|(_, hint)| *hint).or(self.found);
        self.has_non_mailbox_keyword |= NON_MAILBOX_KEYWORDS.iter().any(|word| line.contains(word));
    }

    pub(super) fn hint(&self) -> Option<RefusalHint> {
        self.found.filter(|hint| *hint != RefusalHint::PerhapsNoMailbox || !self.has_non_mailbox_keyword)
    }
}

impl RefusalHint {
    /// Whether the hint means anything in a reply with this code, at this step.
    pub(super) fn applies_to(self, step: SmtpStep, code: u16) -> bool {
        match self {
            Self::PerhapsNoMailbox => step == SmtpStep::Rcpt && code >= 500,
            Self::Greylisted => step >= SmtpStep::Rcpt && code < 500,
            _ => true,
        }
    }

    /// The hint in the words of one line of a refusal.
    pub(super) fn from_reply_text(text: &[u8]) -> Option<Self> {
        let text = String::from_utf8_lossy(text).to_ascii_lowercase();
        let known = HINT_PHRASES.iter().find(|(phrase, _)| text.contains(phrase)).map(|(_, hint)| *hint);
        // Postfix also says "Sender address rejected" for a greylist among its sender restrictions.
        let is_greylisted =
            WEAK_HINT_PHRASES.iter().any(|(phrase, hint)| *hint == Self::Greylisted && text.contains(phrase));
        let known = known.filter(|hint| *hint != Self::SenderRefused || !is_greylisted);
        RelayLimit::from_reply_text(&text).map(Self::Limit).or(known)
    }

    /// The error that is stored in place of the code.
    pub(super) fn error_kind(self, step: SmtpStep) -> Option<&'static ErrorKind> {
        match self {
            Self::MailboxFull if step >= SmtpStep::Rcpt => Some(&MAILBOX_FULL),
            Self::Limit(limit) => Some(limit.error_kind()),
            Self::SenderRefused if step >= SmtpStep::Mail => Some(&SENDER_REFUSED),
            Self::RelayingDenied => Some(&RELAYING_DENIED),
            _ => None,
        }
    }
}

/// Subject, details and hint.
///
/// Sources: RFC 3463 3; "Gmail SMTP errors and codes" (support.google.com/a/answer/3726730); "Email non-delivery
/// reports in Exchange Online" and "Continuous Error Throttling for SMTP AUTH Submissions" (Microsoft Learn).
///
/// 5.7.1 is not here. Google uses it for a daily limit too, but everyone uses it for spam, so its words decide.
const ENHANCED_STATUS_HINTS: [(u16, RangeInclusive<u16>, RefusalHint); 18] = [
    (1, 1..=3, RefusalHint::NoMailbox),
    (1, 10..=10, RefusalHint::NoMailbox),
    // Sender address or domain not accepted. At Microsoft 365, 5.1.8 also blocks an account that sent spam.
    (1, 7..=8, RefusalHint::SenderRefused),
    // Microsoft 365: recipients in a day.
    (1, 90..=90, RefusalHint::Limit(RelayLimit::Quota)),
    // Mailbox full.
    (2, 2..=2, RefusalHint::MailboxFull),
    // Microsoft 365: the recipient gets too many messages in this hour.
    (2, 121..=122, RefusalHint::MailboxFull),
    // Microsoft 365: the login may not send as this address, or is slowed down after too many other refusals.
    (2, 252..=252, RefusalHint::SenderRefused),
    (2, 251..=255, RefusalHint::Limit(RelayLimit::Quota)),
    (3, 1..=1, RefusalHint::RelayFault),
    // Google: the daily limit of the account. In RFC 3463, a congestion.
    (4, 5..=5, RefusalHint::Limit(RelayLimit::Quota)),
    // Microsoft 365: may not send as this address; no connector fits this machine.
    (7, 60..=60, RefusalHint::SenderRefused),
    (7, 64..=64, RefusalHint::SenderRefused),
    // Microsoft 365: the organization's recipients in a day.
    (7, 232..=233, RefusalHint::Limit(RelayLimit::Quota)),
    // Microsoft 365: the account is banned.
    (7, 501..=503, RefusalHint::SenderRefused),
    // Microsoft 365: too many messages from this network; the account is banned.
    (7, 508..=508, RefusalHint::Limit(RelayLimit::Quota)),
    (7, 511..=511, RefusalHint::SenderRefused),
    // Microsoft 365: the address of this machine is banned.
    (7, 606..=649, RefusalHint::SenderRefused),
    // Microsoft 365: the organization sends too much, or from a domain that is not registered.
    (7, 700..=750, RefusalHint::SenderRefused),
];

/// Reads the enhanced status code at the start of a line's text. `None` if there is none, or if its class is not that
/// of the basic code `code`.
pub(super) fn parse_enhanced_status(code: u16, text: &[u8]) -> Option<EnhancedStatus> {
    let word = text.split(|byte| *byte == b' ').next()?;
    let mut parts = std::str::from_utf8(word).ok()?.split('.').map(parse_status_number);
    let class = parts.next()??;
    let subject = parts.next()??;
    let detail = parts.next()??;
    (parts.next().is_none() && class == code / 100).then_some(EnhancedStatus { subject, detail })
}

pub(super) fn hint_of_status(status: EnhancedStatus) -> Option<RefusalHint> {
    let is_it = |(subject, details, _): &&(u16, RangeInclusive<u16>, RefusalHint)| {
        *subject == status.subject && details.contains(&status.detail)
    };
    ENHANCED_STATUS_HINTS.iter().find(is_it).map(|(.., hint)| *hint)
}

/// One to three digits (RFC 3463 2).
fn parse_status_number(text: &str) -> Option<u16> {
    let is_number = (1..=3).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_number { text.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hint(code: u16, text: &str) -> Option<RefusalHint> {
        hint_of_status(parse_enhanced_status(code, text.as_bytes())?)
    }

    #[test]
    fn a_code_counts_only_at_the_start_whole_and_with_the_class_of_the_reply() {
        assert_eq!(hint(552, "5.2.2 The account is over quota"), Some(RefusalHint::MailboxFull));
        assert_eq!(hint(552, "5.2.2"), Some(RefusalHint::MailboxFull));
        assert_eq!(hint(452, "4.2.2 The account is over quota"), Some(RefusalHint::MailboxFull));
        assert_eq!(hint(550, "5.7.705 Access denied, tenant has exceeded threshold"), Some(RefusalHint::SenderRefused));
        for text in [
            "",
            "full",
            "4.2.2 full",
            "<a@b.example>: 5.2.2 full",
            "5.2.2.1 full",
            "5.2 full",
            "5.2.2: full",
            "5.2.0002 full",
            "5..2 full",
            "5.2.+2 full",
        ] {
            assert_eq!(hint(552, text), None, "{text}");
        }
    }

    #[test]
    fn a_rejected_sender_is_named_unless_it_is_only_greylisted() {
        let rejected = |why: &str| {
            RefusalHint::from_reply_text(format!("<a@b.example>: Sender address rejected: {why}").as_bytes())
        };
        assert_eq!(rejected("not owned by user post"), Some(RefusalHint::SenderRefused));
        assert_eq!(rejected("User unknown in virtual mailbox table"), Some(RefusalHint::SenderRefused));
        assert_eq!(rejected("Greylisted for 300 seconds"), None);
        assert_eq!(rejected("Graylisted, try again later"), None);
    }

    #[test]
    fn dead_address_codes_give_a_hint_and_policy_codes_give_none() {
        for text in ["5.1.1", "5.1.2", "5.1.10"] {
            assert_eq!(hint(550, text), Some(RefusalHint::NoMailbox), "{text}");
        }
        for text in ["5.2.1", "5.2.3", "5.4.1", "5.7.1", "5.7.26", "5.7.504", "5.7.509"] {
            assert!(parse_enhanced_status(550, text.as_bytes()).is_some(), "{text}");
            assert_eq!(hint(550, text), None, "{text}");
        }
    }
}
