//! Drafts and the messages composed from them, as they stand on the wire.

mod attachment;
mod body;
mod charset;
mod compose;
pub(super) mod decomposed;
pub(super) mod extra_headers;
pub(super) mod fields;
pub(super) mod header_text;
mod literal_headers;
pub(super) mod raw_mime;
mod seven_bit;
mod unsubscribe;

use std::fmt;

use chrono::{DateTime, Utc};
use postrider_actors::{DeliveryId, Reason};

pub use self::attachment::Attachment;
pub use self::compose::compose;
pub(super) use self::compose::compose_with_extras;
pub use self::header_text::check_header_text;

use crate::identity::email_address::EmailAddress;
use crate::model::error_kinds::{INVALID_HEADER, INVALID_SUBJECT};

/// The most octets in a line, without its end (RFC 5322 2.1.1).
pub(super) const MAX_LINE_BYTES: usize = 998;

/// A sender or the target of replies: an address and a name to show.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mailbox {
    /// The name that mail clients show.
    pub name: Option<String>,
    /// The address.
    pub address: EmailAddress,
}

/// Everything that a message is composed from. Equal drafts give equal bytes, in every attempt and every process.
///
/// `Debug` shows only the delivery, because links in the bodies may be secret.
#[derive(Clone)]
pub struct Draft<'a> {
    /// Gives the Message-ID: `<delivery id@sender's domain>`.
    pub delivery: DeliveryId,
    /// The `Date` header: the time when the delivery was first due, not when it is sent.
    pub date: DateTime<Utc>,
    /// The sender, in `From` and in the envelope.
    pub from: &'a Mailbox,
    /// The target of replies, if it is not the sender.
    pub reply_to: Option<&'a Mailbox>,
    /// The recipient, in `To` and alone in the envelope.
    pub to: &'a EmailAddress,
    /// The subject.
    pub subject: &'a str,
    /// The body in plain text. Line ends may be of any kind.
    pub text: &'a str,
    /// The body in HTML. The caller has escaped every value in it.
    pub html: &'a str,
    /// The one-click unsubscribe link (RFC 8058), for messages that have a subscription: one https URI without a comma.
    pub unsubscribe: Option<&'a str>,
}

impl fmt::Debug for Draft<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Draft").field("delivery", &self.delivery).finish_non_exhaustive()
    }
}

/// The fault of a draft that cannot be composed. It never shows any part of the draft.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ComposeError {
    /// The subject or a name holds a control character or a line break of any script. It is refused, not stripped,
    /// because it may be an attempt to add a header.
    #[error("the subject or a name contains a control character or a line break")]
    HeaderText,
    /// The year is not between 1900 and 9999 (RFC 5322 3.3).
    #[error("the date is outside the years 1900 to 9999")]
    Date,
    /// The unsubscribe link is not exactly one https URI that can stand between `<` and `>` (RFC 8058 3.1, RFC 2369 2).
    #[error("the unsubscribe link is not an https URL")]
    UnsubscribeUri,
    /// A header line would be over 998 octets and cannot be folded (RFC 5322 2.1.1).
    #[error("a header line would be longer than 998 bytes")]
    LineTooLong,
}

impl ComposeError {
    /// The reason that is stored with a delivery. Names were checked with their address, so only a subject has a bad
    /// text.
    pub(super) fn to_reason(self) -> Reason {
        Reason::declared(if self == Self::HeaderText { &INVALID_SUBJECT } else { &INVALID_HEADER })
    }
}

impl From<ComposeError> for Reason {
    fn from(_: ComposeError) -> Self {
        Self::InvalidMessage
    }
}

/// A message with its envelope, ready to be sent. Lines end in CRLF. All bytes of a composed message are 7-bit, except
/// in addresses with a local part that is not ASCII: they stand in the header as they are (RFC 6532 3.2).
#[derive(Clone, PartialEq, Eq)]
pub struct Message {
    from: EmailAddress,
    to: EmailAddress,
    needs_smtputf8: bool,
    bytes: Vec<u8>,
}

impl Message {
    /// The envelope's sender.
    pub fn from(&self) -> &EmailAddress {
        &self.from
    }

    /// The address in `From`. The envelope's sender may be an address for bounces instead.
    pub(super) fn author(&self) -> Option<EmailAddress> {
        let (header, _) = fields::split_message(&self.bytes);
        Some(header.iter().find(|field| field.has_name("From"))?.mailbox()?.address)
    }

    /// The envelope's recipient.
    pub fn to(&self) -> &EmailAddress {
        &self.to
    }

    /// The header and the body, without dot-stuffing.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Adds a header before all others. The caller has folded its value.
    pub(super) fn with_first_header(mut self, name: &str, value: &str) -> Self {
        let field = format!("{name}: {value}\r\n");
        // Otherwise the capacity of a large message would double.
        self.bytes.reserve_exact(field.len());
        self.bytes.splice(..0, field.into_bytes());
        self
    }

    /// Has bounces sent to `address` instead of the sender.
    pub(super) fn with_bounce_address(self, address: &EmailAddress) -> Self {
        Self { from: address.clone(), needs_smtputf8: self.needs_smtputf8 || address.needs_smtputf8(), ..self }
    }

    /// Whether the message can go only to a relay that offers SMTPUTF8 (RFC 6531 3.4).
    pub fn needs_smtputf8(&self) -> bool {
        self.needs_smtputf8
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Message").field("bytes", &self.bytes.len()).finish_non_exhaustive()
    }
}
