//! Recognises a relay's limit at its first refusal. If the words are unknown, urgent mail follows the plain rule.
//!
//! A reply code alone does not identify a limit: SES answers 454 for its rate limit, for its quota and for a fault. So
//! the text of a reply is compared with known phrases, and then discarded. tests/data/smtp_limits.csv has the replies
//! and their sources.
//!
//! A reply about a recipient's own quota can look like the relay's limit. If urgent messages to two people keep getting
//! one, they can stop bulk mail for over an hour, unless an operator cancels them. A run of unknown 4xx replies stops
//! bulk mail too, so a list that is sorted by domain can stall behind one domain.

use postrider_actors::ErrorKind;

use crate::model::error_kinds::{RELAY_BUSY, SENDING_LIMIT, TOO_MANY_LOGINS};

/// A limit that a reply names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RelayLimit {
    /// Messages in a second or a minute.
    Rate,
    /// A rate that may also be that of one mailbox or domain.
    UnknownRate,
    /// Connections, or messages at once.
    Connections,
    Logins,
    /// Messages in an hour, a day or a month.
    Quota,
}

/// A line names a limit if it has all phrases of a row. The first such row counts.
const LIMIT_PHRASES: &[(&[&str], RelayLimit)] = &[
    (&["daily ", " quota"], RelayLimit::Quota),
    (&["daily ", " limit"], RelayLimit::Quota),
    (&["sending quota"], RelayLimit::Quota),
    (&["storedrv.submission", "quotaexceeded"], RelayLimit::Quota),
    (&["credits exceeded"], RelayLimit::Quota),
    (&["limited to", "messages / hour"], RelayLimit::Quota),
    (&["limit exceeded, try again after"], RelayLimit::Rate),
    (&["not allowed to send", " limit"], RelayLimit::Quota),
    (&["too many login"], RelayLimit::Logins),
    (&["too many auth"], RelayLimit::Logins),
    (&["too many", " connections"], RelayLimit::Connections),
    (&["too many", " sessions"], RelayLimit::Connections),
    (&["concurrent connections"], RelayLimit::Connections),
    (&["thread limit"], RelayLimit::Connections),
    (&["too much load"], RelayLimit::Connections),
    (&["server busy"], RelayLimit::Connections),
    (&["try again later, closing connection"], RelayLimit::Connections),
    (&["sending rate"], RelayLimit::Rate),
    (&["submission rate"], RelayLimit::Rate),
    (&["relay limit"], RelayLimit::Rate),
    (&["throttling failure"], RelayLimit::Rate),
    (&["too much mail from"], RelayLimit::Rate),
    (&["too many recipients from"], RelayLimit::Rate),
    (&["too many messages from"], RelayLimit::Rate),
    (&["too many", " per second"], RelayLimit::Rate),
    (&["rate limit"], RelayLimit::UnknownRate),
];

impl RelayLimit {
    /// The limit that one line of a refusal names. `text` is in lower case.
    pub(super) fn from_reply_text(text: &str) -> Option<Self> {
        LIMIT_PHRASES
            .iter()
            .find(|(phrases, _)| phrases.iter().all(|phrase| text.contains(phrase)))
            .map(|(_, limit)| *limit)
    }

    pub(super) const fn error_kind(self) -> &'static ErrorKind {
        match self {
            Self::Rate | Self::UnknownRate | Self::Connections => &RELAY_BUSY,
            Self::Logins => &TOO_MANY_LOGINS,
            Self::Quota => &SENDING_LIMIT,
        }
    }
}
