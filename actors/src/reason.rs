//! Errors of attempts, as they are stored: reply codes, the kinds that every channel knows, and the kinds that a
//! channel declares. None of them can hold text from a peer.

use std::fmt;
use std::str::FromStr;
use std::sync::Mutex;

use crate::mutex::lock;

/// An error kind that a channel declares, as a constant: a name, which is stored, and its meaning for operators.
///
/// ```
/// use postrider_actors::{ErrorKind, Outcome, Reason};
///
/// const CARD_DECLINED: ErrorKind = ErrorKind::new("card_declined", "the bank declined the card");
///
/// assert_eq!(Reason::declared(&CARD_DECLINED).to_string(), "card_declined");
/// let outcome = Outcome::failed(Reason::declared(&CARD_DECLINED));
/// # let _ = outcome;
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ErrorKind {
    name: &'static str,
    meaning: &'static str,
}

impl ErrorKind {
    /// The longest name that the database stores.
    const MAX_NAME_BYTES: usize = 40;

    /// Declares a kind. `meaning` completes a sentence such as "It failed at 03:12: the bank declined the card."
    ///
    /// # Panics
    /// If `name` is not made of 1 to 40 lower-case letters, digits and underscores, beginning with a letter. In a
    /// constant, this fails the build.
    pub const fn new(name: &'static str, meaning: &'static str) -> Self {
        assert!(
            Self::is_valid_name(name),
            "an error kind has a name of 1 to 40 characters of a-z, 0-9 and _, a letter first"
        );
        Self { name, meaning }
    }

    const fn is_valid_name(text: &str) -> bool {
        let bytes = text.as_bytes();
        if bytes.is_empty() || bytes.len() > Self::MAX_NAME_BYTES || !bytes[0].is_ascii_lowercase() {
            return false;
        }
        let mut at = 1;
        while at < bytes.len() {
            if !(bytes[at].is_ascii_lowercase() || bytes[at].is_ascii_digit() || bytes[at] == b'_') {
                return false;
            }
            at += 1;
        }
        true
    }

    /// The kind that a process without the channel's code reads from a row. Each name is kept until the process ends,
    /// so there is a limit to how many are read.
    fn intern(name: &str) -> Option<&'static Self> {
        const MAX_INTERNED_KINDS: usize = 1_000;
        static INTERNED_KINDS: Mutex<Vec<&'static ErrorKind>> = Mutex::new(Vec::new());
        let mut interned = lock(&INTERNED_KINDS);
        if let Some(kind) = interned.iter().find(|kind| kind.name == name) {
            return Some(kind);
        }
        if !Self::is_valid_name(name) || interned.len() >= MAX_INTERNED_KINDS {
            return None;
        }
        let kind: &'static Self = Box::leak(Box::new(Self { name: name.to_owned().leak(), meaning: "" }));
        interned.push(kind);
        Some(kind)
    }

    /// The name in rows, metrics and the command line.
    pub const fn name(&self) -> &'static str {
        self.name
    }

    /// The meaning of the error, for operators.
    pub const fn meaning(&self) -> &'static str {
        self.meaning
    }
}

/// The code of an answer: a three-digit reply code of HTTP (RFC 9110 15) or SMTP (RFC 5321 4.2), 100 to 999. A channel
/// can give it a kind, which is then stored instead of the number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ReplyCode {
    number: u16,
    kind: Option<&'static ErrorKind>,
}

impl ReplyCode {
    /// Wraps a number that a peer sent; `None` unless it has three digits.
    pub const fn new(code: u16) -> Option<Self> {
        if code >= 100 && code <= 999 { Some(Self { number: code, kind: None }) } else { None }
    }

    /// Adds the kind of error that the channel recognised in the answer.
    pub const fn with_kind(self, kind: &'static ErrorKind) -> Self {
        Self { kind: Some(kind), ..self }
    }

    /// The code as a number.
    pub const fn get(self) -> u16 {
        self.number
    }

    /// The kind that the channel declared, if any.
    pub const fn kind(self) -> Option<&'static ErrorKind> {
        self.kind
    }
}

/// Why an attempt did not succeed: a reply code, a kind from this list or a kind that the channel declares, never text
/// from a peer.
///
/// `Display` gives the text that is stored as `last_error` and shown to operators. [`FromStr`] reads reply codes and
/// the kinds of this list back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Reason {
    /// The peer answered with this code.
    Code(ReplyCode),
    /// An error of a kind that the channel declares, without a reply code.
    Declared(&'static ErrorKind),
    /// The name did not resolve: SERVFAIL, timeout, NXDOMAIN or no address.
    Dns,
    /// There was no connection, or it broke before an answer: refused, reset, unreachable, closed.
    Connection,
    /// The attempt ran out of time.
    Timeout,
    /// The TLS handshake or the certificate failed.
    Tls,
    /// The answer did not follow the protocol, or its head was over the limit.
    Protocol,
    /// The destination is not allowed, because of its scheme, spelling or address.
    RefusedDestination,
    /// No signing key is configured for the algorithm that the receiver registered, or the key could not sign.
    SigningKey,
    /// No configured link key derives the token whose digest the host's row holds, or this replica has no link keys.
    LinkKey,
    /// No mail system accepts the address.
    InvalidAddress,
    /// The message cannot be built, because no mail system accepts one of its lines, headers or links.
    InvalidMessage,
    /// The recipient's local part is not ASCII, and the relay does not offer SMTPUTF8 (RFC 6531 3.2).
    Smtputf8,
    /// SCIM `invalidFilter` (RFC 7644 3.12): the destination cannot search by the attribute that was used.
    InvalidFilter,
    /// SCIM `tooMany`: the search matched more resources than the destination returns.
    TooMany,
    /// SCIM `uniqueness`: another resource already has a value that must be unique.
    Uniqueness,
    /// SCIM `mutability`: the request changes an attribute that the destination does not let it change.
    Mutability,
    /// SCIM `invalidSyntax`: the destination does not understand the request.
    InvalidSyntax,
    /// SCIM `invalidPath`: the path of a change matches no attribute.
    InvalidPath,
    /// SCIM `noTarget`: the path of a change matches no value.
    NoTarget,
    /// SCIM `invalidValue`: a value is missing or not allowed.
    InvalidValue,
    /// SCIM `invalidVers`: the destination speaks another version of the protocol.
    InvalidVersion,
    /// SCIM `sensitive`: the request would put sensitive data into a URL.
    Sensitive,
    /// The send could not read the host's tables.
    Database,
    /// This release does not know the form of the payload. A newer replica will.
    UnreadablePayload,
    /// The delivery was past its channel's maximum age and failed unsent.
    Expired,
    /// The delivery waited behind a failed one of its ordering key, and cleanup abandoned the key.
    Abandoned,
    /// A newer delivery about the same subject replaces this one.
    Superseded,
    /// The transport panicked.
    Panicked,
    /// The secret for the receiver is missing or not usable; see `postrider::keys::secrets`.
    Secret,
    /// The receiver is paused, so the delivery waits.
    ReceiverPaused,
    /// The receiver was disabled and takes no more deliveries.
    ReceiverDisabled,
    /// The receiver was removed.
    ReceiverRemoved,
    /// The receiver has to fetch the delivery and has not done so yet.
    Unfetched,
    /// Security event token refused with `invalid_request` (RFC 8935 2.4): it is malformed, or does not fit its event
    /// type.
    InvalidRequest,
    /// Refused with `invalid_key`: the receiver does not know the signing key, or the key is revoked.
    InvalidKey,
    /// Refused with `invalid_issuer`: the receiver expects another issuer.
    InvalidIssuer,
    /// Refused with `invalid_audience`: the token is not for this receiver.
    InvalidAudience,
    /// Refused with `authentication_failed`: the receiver could not authenticate the sender.
    AuthenticationFailed,
    /// Refused with `access_denied`: the sender is not allowed to send to this receiver.
    AccessDenied,
    /// Refused with `invalid_state`: the receiver did not ask for a verification with this state (OpenID SSF 1.0,
    /// Verification).
    InvalidState,
}

impl Reason {
    /// The attempt was aborted because its sender died. The receiver may have the message.
    pub const SENDER_DIED: Self =
        Self::declared(&ErrorKind::new("sender_died", "the actor that was sending it died; the log says why"));

    /// The attempt's effect failed, so its outcome was not recorded. The receiver may have the message.
    pub const EFFECT_FAILED: Self = Self::declared(&ErrorKind::new(
        "effect_failed",
        "the outcome cannot be recorded because the channel's effect fails, so the message is sent again and again; \
         find the cause in the log, and fix the effect",
    ));

    const STORED_NAMES: [(Self, &'static str); 41] = [
        (Self::Dns, "dns"),
        (Self::Connection, "connection"),
        (Self::Timeout, "timeout"),
        (Self::Tls, "tls"),
        (Self::Protocol, "protocol"),
        (Self::RefusedDestination, "refused_destination"),
        (Self::SigningKey, "signing_key"),
        (Self::LinkKey, "link_key"),
        (Self::InvalidAddress, "invalid_address"),
        (Self::InvalidMessage, "invalid_message"),
        (Self::Smtputf8, "smtputf8"),
        (Self::InvalidFilter, "invalid_filter"),
        (Self::TooMany, "too_many"),
        (Self::Uniqueness, "uniqueness"),
        (Self::Mutability, "mutability"),
        (Self::InvalidSyntax, "invalid_syntax"),
        (Self::InvalidPath, "invalid_path"),
        (Self::NoTarget, "no_target"),
        (Self::InvalidValue, "invalid_value"),
        (Self::InvalidVersion, "invalid_version"),
        (Self::Sensitive, "sensitive"),
        (Self::Database, "database"),
        (Self::UnreadablePayload, "unreadable_payload"),
        (Self::Expired, "expired"),
        (Self::Abandoned, "abandoned"),
        (Self::Superseded, "superseded"),
        (Self::Panicked, "panicked"),
        (Self::SENDER_DIED, "sender_died"),
        (Self::EFFECT_FAILED, "effect_failed"),
        (Self::Secret, "secret"),
        (Self::ReceiverPaused, "receiver_paused"),
        (Self::ReceiverDisabled, "receiver_disabled"),
        (Self::ReceiverRemoved, "receiver_removed"),
        (Self::Unfetched, "unfetched"),
        (Self::InvalidRequest, "invalid_request"),
        (Self::InvalidKey, "invalid_key"),
        (Self::InvalidIssuer, "invalid_issuer"),
        (Self::InvalidAudience, "invalid_audience"),
        (Self::AuthenticationFailed, "authentication_failed"),
        (Self::AccessDenied, "access_denied"),
        (Self::InvalidState, "invalid_state"),
    ];

    /// An error of a kind that the channel declares.
    pub const fn declared(kind: &'static ErrorKind) -> Self {
        Self::Declared(kind)
    }

    /// Reads a stored error back, also one whose kind another program declared. It is for operators' tools; a transport
    /// must not pass it text from a peer.
    ///
    /// # Errors
    /// `text` cannot be a stored error.
    pub fn stored(text: &str) -> Result<Self, UnknownReason> {
        text.parse().or_else(|unknown| ErrorKind::intern(text).map(Self::declared).ok_or(unknown))
    }
}

/// The names under which the engine's own reasons are stored.
pub fn stored_reason_names() -> impl Iterator<Item = &'static str> {
    Reason::STORED_NAMES.into_iter().map(|(_, name)| name)
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Declared(kind) | Self::Code(ReplyCode { kind: Some(kind), .. }) => f.write_str(kind.name),
            Self::Code(code) => write!(f, "{}", code.number),
            _ => {
                let stored = Self::STORED_NAMES.iter().find(|(reason, _)| reason == self);
                f.write_str(stored.map_or("unknown", |(_, name)| name))
            }
        }
    }
}

/// The error for stored text that is neither a reply code nor a known kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected a status code such as 503, or a kind of error such as timeout")]
pub struct UnknownReason;

impl FromStr for Reason {
    type Err = UnknownReason;

    fn from_str(text: &str) -> Result<Self, UnknownReason> {
        if let Some((reason, _)) = Self::STORED_NAMES.iter().find(|(_, name)| *name == text) {
            return Ok(*reason);
        }
        let code = text.parse().ok().and_then(ReplyCode::new).ok_or(UnknownReason)?;
        Ok(Self::Code(code))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const MAILBOX_FULL: ErrorKind = ErrorKind::new("mailbox_full", "the mailbox is full");

    #[test]
    fn a_declared_kind_is_stored_by_its_name_and_keeps_the_code_of_the_answer() {
        let reason = Reason::Code(ReplyCode::new(552).unwrap().with_kind(&MAILBOX_FULL));
        assert_eq!(reason.to_string(), "mailbox_full");
        assert!(matches!(reason, Reason::Code(code) if code.get() == 552 && code.kind() == Some(&MAILBOX_FULL)));
    }

    #[test]
    fn a_kind_without_an_answer_has_no_code() {
        let reason = Reason::declared(&MAILBOX_FULL);
        assert_eq!(reason, Reason::Declared(&MAILBOX_FULL));
        assert_eq!(reason.to_string(), "mailbox_full");
    }

    #[test]
    fn only_operators_tools_read_kinds_that_this_program_does_not_know() {
        assert_eq!("mailbox_full".parse::<Reason>(), Err(UnknownReason));
        assert_eq!(Reason::stored("mailbox_full").unwrap().to_string(), "mailbox_full");
        assert_eq!(Reason::stored("timeout"), Ok(Reason::Timeout));
        for text in ["", "User unknown", "9lives", "_x", &"x".repeat(41)] {
            assert_eq!(Reason::stored(text), Err(UnknownReason), "{text}");
        }
    }

    #[test]
    #[should_panic(expected = "a letter first")]
    fn a_name_that_the_database_would_refuse_is_refused_at_once() {
        let _ = ErrorKind::new("Mailbox full", "the mailbox is full");
    }
}
